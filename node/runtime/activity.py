"""Lets background tasks sleep while nothing happens, because each wake-up of an idle node costs CPU time."""

import math

import trio

from cluster.raft.ready import LeaderStatus
from cluster.replication.applier import ApplyReport
from cluster.replication.engine import Engine


class Activity:
    """Counts the changes of rows and leaders. A task notes `count`, does its work, and waits for the next."""

    def __init__(self, engine: Engine) -> None:
        self.count = 0
        self._waiting = trio.lowlevel.ParkingLot()
        engine.on_report(self._take_report)
        engine.on_leader_status(self._leader_changed)

    def _take_report(self, report: ApplyReport) -> None:
        if report.indexes:
            self._note()

    def _leader_changed(self, _partition: int, _status: LeaderStatus) -> None:
        self._note()

    def _note(self) -> None:
        self.count += 1
        if self._waiting:
            self._waiting.unpark_all()

    async def wait(self, count: int, timeout_s: float) -> None:
        """Return when there was a change since `count` was noted, or after the timeout."""
        if count == self.count and timeout_s > 0:
            with trio.move_on_after(timeout_s):
                await self._waiting.park()


async def sleep_until_next(interval_s: float) -> None:
    """Sleep until the next multiple of the interval, so that regular tasks share their wake-ups."""
    await trio.sleep_until((math.floor(trio.current_time() / interval_s + 1e-6) + 1) * interval_s)

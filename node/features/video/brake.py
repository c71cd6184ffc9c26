"""Slows workers for videos down while the node has more urgent work.

Requests have priority through the kernel's scheduler, by the workers' policy and niceness (`tasks.py`).
Photos should not wait for them either, so they are stopped while photos are processed. Pauses are
bounded: an `Urgency` says how much of the time a worker runs in any case.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

import trio

from node.blobs.receiver import first_error
from node.images.jobs import R, WorkerJob
from node.images.worker_pool import Pool, Worker

SLICE_S: Final = 0.05  # how long workers run between two checks
PAUSE_S_MIN: Final = 0.05  # shorter ones help nobody
PHOTOS_INTERVAL_S: Final = 0.05


class Urgency(NamedTuple):
    """How much work gives way. In `s` seconds, a worker is paused for at most `pause_s + s × share`."""

    pause_s: float  # the longest pause
    share: float  # of the time


BACKGROUND: Final = Urgency(10.0, 0.8)
AWAITED: Final = Urgency(1.0, 0.5)


class PauseBudget:
    """How long a worker may still be paused."""

    def __init__(self, urgency: Urgency) -> None:
        self.left_s = urgency.pause_s
        self._most_s = urgency.pause_s
        self._gain = urgency.share / (1 - urgency.share)  # seconds of pauses for each second of work

    def ran(self, seconds: float) -> None:
        self.left_s = min(self._most_s, self.left_s + seconds * self._gain)

    def paused(self, seconds: float) -> None:
        self.left_s = max(0.0, self.left_s - seconds)


class Brake:
    """A pool whose workers give way. `has_photos` returns whether photos are being processed."""

    def __init__(self, pool: Pool, has_photos: Callable[[], bool], urgency: Urgency) -> None:
        self._pool = pool
        self._has_photos = has_photos
        self._urgency = urgency

    async def run(self, job: WorkerJob[R], *, alone: bool = False) -> R:
        """Like `Pool.run`, with pauses."""
        result: list[Any] = []
        try:
            async with trio.open_nursery() as nursery:

                def started(worker: Worker) -> None:
                    nursery.start_soon(self._give_way, worker)

                result.append(await self._pool.run(job, alone=alone, started=started))
                nursery.cancel_scope.cancel()
        except BaseExceptionGroup as group:
            raise first_error(group) from group
        done: R = result[0]
        return done

    async def _give_way(self, worker: Worker) -> None:
        budget = PauseBudget(self._urgency)
        while True:
            await trio.sleep(SLICE_S)
            budget.ran(SLICE_S)
            if self._has_photos() and budget.left_s >= PAUSE_S_MIN:
                began = trio.current_time()
                await self._pause(worker, budget.left_s)
                budget.paused(trio.current_time() - began)

    async def _pause(self, worker: Worker, longest_s: float) -> None:
        worker.pause()
        try:
            with trio.move_on_after(longest_s):
                while self._has_photos():
                    await trio.sleep(PHOTOS_INTERVAL_S)
        finally:
            worker.resume()

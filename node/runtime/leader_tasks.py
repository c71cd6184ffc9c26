"""The two forms of work that the leader of a partition does in the background.

`propose_when_due` sends a command when its time has come. A `LeaderTask` wakes when rows of one kind change.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import ClassVar, Final

import msgspec
import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.raft.ready import LeaderStatus
from cluster.raft.roles import Role
from cluster.replication.waiters import Postponed
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.social.feature_levels import level_of
from storage.rows import Reader
from storage.shard import DAMAGE

log = get_logger("partitions")

# The longest sleep of a task while nothing changes. Due times follow the wall clock, which may jump.
IDLE_S_MAX: Final = 30.0

NextTime = Callable[[Reader, int], int | None]  # reads it from the rows of a partition; None: nothing waits


class DueTimes:
    """When something is due in each partition that this node leads. Only partitions that have changed since
    are read again, so it can be asked every second."""

    def __init__(self, database: Database, partitions: Iterable[int], next_ms: NextTime) -> None:
        self._database = database
        self._partitions = tuple(partitions)
        self._next_ms = next_ms
        self._known: dict[int, tuple[int, int | None]] = {}  # by partition: its version, and the time
        self._activity: int | None = None  # its count at the last complete check
        self._next_at_ms: int | None = None  # the earliest time at that check

    @property
    def idle_s(self) -> float:
        """The time in which `due` will return nothing, unless rows or leaders change."""
        if self._activity != self._database.activity.count:
            return 0.0
        return (
            IDLE_S_MAX if self._next_at_ms is None else min(IDLE_S_MAX, (self._next_at_ms - now_ms()) / 1000)
        )

    def due(self) -> list[int]:
        """Return the partitions whose time has come. Those without a majority are left out until it is back,
        because each command would keep the others waiting."""
        database, known, now = self._database, self._known, now_ms()
        self._activity = database.activity.count
        leads, version = database.router.engine.leads, database.version
        led = [partition for partition in self._partitions if leads(partition)]
        changed = [
            partition
            for partition in led
            if partition not in known or known[partition][0] != version(partition)
        ]
        if changed:
            with database.read() as rows:
                for partition in changed:
                    before = version(partition)  # before the rows, which may be newer
                    try:
                        known[partition] = before, self._next_ms(rows, partition)
                    except DAMAGE as damage:  # `shard_watch` reports it, and has it repaired
                        known.pop(partition, None)
                        self._activity = None
                        log.debug("due_time_unreadable", partition=partition, reason=str(damage))
        times = [(partition, known[partition][1]) for partition in led if partition in known]
        self._next_at_ms = min((at_ms for _, at_ms in times if at_ms is not None), default=None)
        due = [partition for partition, at_ms in times if at_ms is not None and at_ms <= now]
        return [partition for partition in due if database.is_reachable(partition)]


async def sleep_until_check(database: Database, interval_s: float, idle_s: float) -> None:
    """Sleep for `interval_s`, or for `idle_s` if that is longer and neither rows nor leaders change."""
    await database.activity.wait(database.activity.count, idle_s - interval_s)
    await trio.sleep(interval_s)


async def propose_when_due(
    database: Database,
    commands: Sequence[tuple[DueTimes, msgspec.Struct]],
    *,
    interval_s: float,
    grows: bool = False,
    is_migration: bool = False,
    done: str,
) -> None:
    """Propose each command in the partitions whose time has come, until cancelled. If a node stops, the next
    leader does it. `done` is the event in the log. A migration is due only after an upgrade, so its checks
    become rarer while they find nothing."""
    pause_s = interval_s
    while True:
        await sleep_until_check(database, pause_s, min(times.idle_s for times, _ in commands))
        known = [entry for entry in commands if database.level >= level_of("command", type(entry[1]))]
        due = [(partition, command) for times, command in known for partition in times.due()]
        is_idle = is_migration and len(known) == len(commands) and not due
        pause_s = min(2 * pause_s, IDLE_S_MAX) if is_idle else interval_s
        for partition, command in due:
            try:
                result = (await database.do(partition, command, int | None, grows=grows)).result
                log.info(done, partition=partition, count=result)
                await database.visible(partition)
            except (Refused, Postponed) as error:
                log.info(
                    "command_postponed",
                    command=type(command).__name__,
                    partition=partition,
                    reason=str(error),
                )  # until the next check


def due_partitions(database: Database, partitions: Iterable[int], next_ms: NextTime) -> list[int]:
    """Return the partitions whose time has come. Reads all of them."""
    return DueTimes(database, partitions, next_ms).due()


class LeaderTask:
    """Wakes `run` through `_woken` when rows of the kind WAKING_KIND change, or this node becomes a
    leader."""

    WAKING_KIND: ClassVar[int]
    _woken: trio.Event

    @property
    def row_kinds(self) -> tuple[int, ...]:
        return (self.WAKING_KIND,)

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        kind = self.WAKING_KIND
        if any(key[2] == kind for key in keys):
            self._woken.set()

    def leader_changed(self, _partition: int, status: LeaderStatus) -> None:
        if status.role is Role.LEADER:  # the death of a node changes many other leaders, too
            self._woken.set()

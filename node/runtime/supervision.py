"""Keeps a failure in a background task from stopping the node.

Such tasks work on what users stored, and the next leader would fail on the same data. So an unexpected error
is logged and counted. A task that works through jobs calls `report` and gives up or postpones that one job;
`supervised` is the last resort around the whole task. Errors of the disk that make further writes unsafe are
not affected: the engine and the blob store stop the node themselves.

A partition that is unreachable must not stop the work on the others, and must not pass for empty:

    skipped = Skipped("expiry")
    for partition in partitions:
        with skipped.if_unavailable(partition):
            …

A task that finds its work in the rows catches up in its next round. Other work waits in a `Backlog`.
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Hashable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final, TypeVarTuple

import trio

from cluster.replication.waiters import Postponed, Stopped
from node.runtime.database import Database
from node.runtime.logs import get_logger
from storage.shard import DAMAGE

log = get_logger("node")

RESTART_S: Final = 1.0  # doubles after each failure in a row
RESTART_S_MAX: Final = 60.0
CATCH_UP_S: Final = 1.0  # between two looks at whether a skipped partition is back
BACKLOG_MAX: Final = 1000  # jobs of one task

failures: Final[Counter[str]] = Counter()  # by task, since the start of the process

Arguments = TypeVarTuple("Arguments")
Task = Callable[..., Awaitable[None]]


def report(task: str, error: Exception, **context: object) -> None:
    """Log and count an unexpected error."""
    failures[task] += 1
    log.error("task_failed", task=task, exc_info=error, **context)


def is_postponed(error: Exception) -> bool:
    """Return whether the error, or all in its group, are caused by the cluster's state and not by a bug. The
    engine reports itself why it has stopped."""
    return BaseExceptionGroup("", [error]).split((Postponed, Stopped))[1] is None


async def supervised[*Arguments](
    run: Callable[[*Arguments], Awaitable[object]], *arguments: *Arguments
) -> None:
    """Run a task until it returns, and start it again after each error."""
    delay_s = RESTART_S
    while True:
        began = trio.current_time()
        try:
            await run(*arguments)
            return
        except Exception as error:  # noqa: BLE001  # reported
            if is_postponed(error):
                log.info("task_postponed", task=run.__qualname__, reason=str(error))
                delay_s = RESTART_S
            else:
                report(run.__qualname__, error)
        if trio.current_time() - began > RESTART_S_MAX:
            delay_s = RESTART_S
        await trio.sleep(delay_s)
        delay_s = min(2 * delay_s, RESTART_S_MAX)


class Skipped(set[int]):
    """The partitions that a task had to leave out in one round."""

    def __init__(self, task: str) -> None:
        super().__init__()
        self._task = task

    @contextmanager
    def if_unavailable(self, partition: int) -> Iterator[None]:
        """End the block quietly if rows cannot be read or written now, and note the partition that is
        missing: this one, or another one that the block needed. `shard_watch` has damaged rows repaired."""
        try:
            yield
        except (Postponed, *DAMAGE) as error:
            self.add(getattr(error, "partition", partition))
            log.debug("partition_skipped", task=self._task, partition=partition, reason=str(error))


Job = Callable[[Skipped], Awaitable[None]]  # notes what it had to leave out, and may run again


@dataclass(slots=True)
class _Waiting:
    job: Job
    skipped: Skipped
    until: float
    retry_at: float = 0.0
    delay_s: float = RESTART_S  # doubles after each attempt, because reachable partitions may be full


class Backlog:
    """Jobs that are in no row and wait for partitions, for at most `life_s`. They end with the process."""

    def __init__(self, database: Database, task: str, life_s: float) -> None:
        self._database = database
        self._task = task
        self._life_s = life_s
        self._waiting: dict[Hashable, _Waiting] = {}
        self._added = trio.Event()

    async def attempt(self, key: Hashable, job: Job) -> bool:
        """Run the job, unless one with this key is waiting. Returns whether it has left out nothing;
        otherwise it runs again when a partition that it needs is reachable."""
        if key in self._waiting:
            return False
        skipped = Skipped(self._task)
        await job(skipped)
        if skipped and len(self._waiting) >= BACKLOG_MAX:
            log.warning("job_dropped", task=self._task, reason=f"{BACKLOG_MAX} jobs wait for partitions")
        elif skipped:
            log.info("job_postponed", task=self._task, partitions=len(skipped))
            self._waiting[key] = _Waiting(job, skipped, trio.current_time() + self._life_s)
            self._added.set()
        return not skipped

    async def run(self) -> None:
        """Run until cancelled."""
        while True:
            if not self._waiting:
                self._added = trio.Event()
                await self._added.wait()
            await trio.sleep(CATCH_UP_S)
            for key, waiting in list(self._waiting.items()):
                now = trio.current_time()
                if now >= waiting.until:
                    log.warning("job_dropped", task=self._task, reason="its partitions did not return")
                    del self._waiting[key]
                elif now >= waiting.retry_at and any(map(self._database.is_reachable, waiting.skipped)):
                    await self._retry(key, waiting)

    async def _retry(self, key: Hashable, waiting: _Waiting) -> None:
        waiting.skipped = Skipped(self._task)
        try:
            await waiting.job(waiting.skipped)
        finally:
            waiting.retry_at = trio.current_time() + waiting.delay_s
            waiting.delay_s = min(2 * waiting.delay_s, RESTART_S_MAX)
            if not waiting.skipped:
                del self._waiting[key]

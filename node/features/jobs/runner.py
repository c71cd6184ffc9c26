"""Decides where and when a job runs. A feature only says which jobs there are, and how to do one.

    `due` or `add` ──▶ waiting ──▶ running `work` ──▶ done
                          ▲              │ raises
                          └── a delay ───┘

A job starts when its time has come, the site is the original, and its partition is reachable. By default it
runs on the partition's leader. Equal jobs never run at the same time on one node.
"""

from collections.abc import Awaitable, Callable, Hashable, Iterable, Mapping
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass
from math import inf
from typing import Final

import trio
from prometheus_client import CollectorRegistry, Counter, Gauge

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.engine import Stopped
from cluster.replication.holdings import partition_of_key
from cluster.replication.waiters import Postponed
from node.features.copies.state import Copies
from node.runtime.backoff import Backoff
from node.runtime.leader_tasks import IDLE_S_MAX
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.supervision import CATCH_UP_S, report
from storage.keys import Key
from storage.rows import Reader
from storage.shard import DAMAGE

POSTPONED: Final = (Postponed, Stopped, Refused, *DAMAGE)  # temporary errors of our own cluster
RETRY: Final = Backoff(first_ms=1000, max_ms=60_000)  # grows only with unexpected errors
JOBS_MAX: Final = 50_000  # of one kind; `add` drops further ones, and has `due` called
START_EVERY_S: Final = 0.002  # a new leader may have thousands of lasting jobs, and requests must go on

log = get_logger("node")


class JobMetrics:
    def __init__(self, registry: CollectorRegistry) -> None:
        self.jobs = Gauge(
            "heliograph_jobs", "Background jobs on this node", ("kind", "state"), registry=registry
        )
        self.overdue = Gauge(
            "heliograph_jobs_overdue", "Waiting jobs whose time has come", ("kind",), registry=registry
        )
        self.runs = Counter(
            "heliograph_job_runs",
            "Runs of jobs that returned or raised",
            ("kind", "outcome"),
            registry=registry,
        )


@dataclass(slots=True)
class _Plan:
    due_ms: float = inf  # of the next run; infinite if none follows the current one
    earliest_ms: int = 0  # the end of the delay before a retry
    failures: int = 0  # unexpected errors in a row
    is_postponed: bool = False  # at its last run; further ones are not logged


class Jobs[Job: Hashable]:
    """The jobs of one kind. A job is any hashable value, and is never logged."""

    def __init__(
        self,
        node: Node,
        name: str,
        *,
        work: Callable[[Job], Awaitable[None]],
        due: Callable[[Reader, int], Mapping[Job, int]] = lambda _rows, _partition: {},
        queue: type[Key] | None = None,
        parallel: int | None = None,
        interval_s: float = 0.0,
        take_over_ms: float = inf,
        lasting: bool = False,
        context: Callable[[], AbstractAsyncContextManager[object]] = nullcontext,
    ) -> None:
        """
        - `work` does a job. It must expect that nothing is left to do, because leaders change.
        - `due` returns the jobs of a partition with their times, Unix ms. Each new leader calls it.
        - `queue` is the key of the rows that `due` reads; it must have no family. With it, `due` is also
          called when these rows change and after each run, and jobs that it omits are dropped. So `work`
          must delete or postpone its rows.
        - `parallel` limits the running jobs. The default is the number of partitions.
        - `interval_s` is the time for which changes are collected before jobs start.
        - `take_over_ms` lets nodes that do not lead the partition run its jobs too, after this delay.
        - A `lasting` job starts again if it returns, and is cancelled when it is dropped or the leadership
          ends. Other jobs finish their run.
        - `context` is entered while the site is the original, around all runs.
        """
        self._node, self._name = node, name
        self._work, self._due, self._context = work, due, context
        self._has_queue, self._is_lasting = queue is not None, lasting
        self._parallel = parallel or node.partitions
        self._interval_s, self._take_over_ms = interval_s, take_over_ms
        self._plans: dict[tuple[int, Job], _Plan] = {}  # by partition and job; includes the running ones
        self._running: dict[tuple[int, Job], trio.CancelScope] = {}
        self._unread: set[int] = set()  # partitions for which `due` must be called
        self._changed, self._ended = trio.Event(), trio.Event()

        node.engine.on_leader_status(lambda partition, _: self.read_again(partition))
        node.engine.on_installed(self.read_again)
        node.engine.holdings.reset_listeners.append(self.read_again)
        if queue is not None:
            node.engine.on_rows(self._queue_changed, queue.KIND)
            node.engine.holdings.row_listeners.add(self._queue_changed, (queue.KIND,))

        metrics = node.get(JobMetrics)
        metrics.jobs.labels(name, "running").set_function(lambda: self.running)
        metrics.jobs.labels(name, "waiting").set_function(lambda: len(self._plans) - self.running)
        metrics.overdue.labels(name).set_function(lambda: len(self._due_at(now_ms())))
        self._runs = {
            outcome: metrics.runs.labels(name, outcome) for outcome in ("done", "postponed", "failed")
        }

    @property
    def running(self) -> int:
        return len(self._running)

    def add(self, partition: int, job: Job, at_ms: int = 0) -> None:
        """Plan a job that is in no queue, if this node runs the partition's jobs. The earliest time wins."""
        due_ms, plan = at_ms + self._delay_ms(partition), self._plans.get((partition, job))
        if due_ms >= (plan.due_ms if plan else inf):
            return
        if plan or len(self._plans) < JOBS_MAX:
            self._plan((partition, job), due_ms)
        else:
            self._unread.add(partition)
        self._changed.set()

    def read_again(self, *partitions: int) -> None:
        """Have `due` called for these partitions, except for the meta group."""
        self._unread.update(number for number in partitions if number < self._node.partitions)
        self._changed.set()

    def _queue_changed(self, keys: Iterable[bytes]) -> None:
        self.read_again(*map(partition_of_key, keys))

    async def run(self) -> None:
        """Run until cancelled."""
        copies = self._node.get(Copies)
        while True:
            await copies.wait_until(is_original=True)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._run_rounds)
                await copies.wait_until(is_original=False)
                nursery.cancel_scope.cancel()

    # --- planning --------------------------------------------------------------------------------------
    async def _run_rounds(self) -> None:
        self.read_again(*range(self._node.partitions))
        async with self._context(), trio.open_nursery() as nursery:
            while True:
                await trio.sleep(self._interval_s)
                self._changed = trio.Event()
                self._read()
                now = now_ms()
                await self._start_due(nursery, now)
                with trio.move_on_after(max(self._idle_s(now) - self._interval_s, 0)):
                    await self._changed.wait()

    def _delay_ms(self, partition: int) -> float:
        """Return how late this node runs the jobs of a partition; infinite if it leaves them to others."""
        return 0 if self._node.engine.leads(partition) else self._take_over_ms

    def _plan(self, key: tuple[int, Job], due_ms: float) -> None:
        plan = self._plans.setdefault(key, _Plan())
        plan.due_ms = max(due_ms, plan.earliest_ms)

    def _drop(self, key: tuple[int, Job]) -> None:
        if key not in self._running:
            del self._plans[key]
            return
        self._plans[key].due_ms = inf
        if self._is_lasting:
            self._running[key].cancel()

    def _read(self) -> None:
        """Make the plans fit the rows. A partition that cannot be read keeps its jobs, and stays unread."""
        unread, self._unread = self._unread, set()
        complete: dict[int, Mapping[Job, int]] = {}  # partitions that have no other jobs than these
        for partition in unread:
            if (delay_ms := self._delay_ms(partition)) == inf:
                complete[partition] = {}
            elif (jobs := self._read_due(partition)) is None:
                self._unread.add(partition)
            else:
                for job, at_ms in jobs.items():
                    self._plan((partition, job), at_ms + delay_ms)
                if self._has_queue:
                    complete[partition] = jobs
        for partition, job in list(self._plans) if complete else ():
            if partition in complete and job not in complete[partition]:
                self._drop((partition, job))

    def _read_due(self, partition: int) -> Mapping[Job, int] | None:
        """Return None if the rows are unreachable or damaged. `shard_watch` has damaged ones repaired."""
        database = self._node.database
        if partition in database.holdings.absent and not database.is_reachable(partition):
            return None  # a read would keep the other partitions waiting
        try:
            with database.read() as rows:
                return self._due(rows, partition)
        except POSTPONED as error:
            log.debug("partition_skipped", task=self._name, partition=partition, reason=str(error))
            return None

    def _idle_s(self, round_ms: int) -> float:
        """Return the time until the next round. Jobs that were due at the last one could not start."""
        times = [plan.due_ms for key, plan in self._plans.items() if key not in self._running]
        if not times and not self._unread:
            return inf
        is_hindered = self._unread or min(times) <= round_ms
        next_ms = min((at_ms for at_ms in times if at_ms > round_ms), default=inf)
        return min(CATCH_UP_S if is_hindered else IDLE_S_MAX, (next_ms - now_ms()) / 1000)

    # --- running ---------------------------------------------------------------------------------------
    def _due_at(self, now: int) -> list[tuple[int, Job]]:
        return [key for key, plan in self._plans.items() if plan.due_ms <= now and key not in self._running]

    async def _start_due(self, nursery: trio.Nursery, now: int) -> None:
        for number, key in enumerate(self._due_at(now)):
            if self.running >= self._parallel:
                if self._is_lasting:
                    log.warning("too_many_jobs", task=self._name, most=self._parallel)
                    return
                self._ended = trio.Event()
                await self._ended.wait()
            partition, _ = key
            if self._delay_ms(partition) == inf:
                self._drop(key)
            elif self._node.database.is_reachable(partition):
                self._plans[key].due_ms, self._running[key] = inf, trio.CancelScope()
                nursery.start_soon(self._run_job, key, number * START_EVERY_S if self._is_lasting else 0)

    async def _run_job(self, key: tuple[int, Job], after_s: float) -> None:
        (partition, job), plan = key, self._plans[key]
        try:
            with self._running[key] as scope:
                await trio.sleep(after_s)
                outcome = await self._attempt(partition, job, plan)
                self._runs[outcome].inc()
                if (outcome != "done" or self._is_lasting) and not scope.cancel_called:
                    plan.due_ms = plan.earliest_ms = now_ms() + RETRY.delay_ms(max(plan.failures, 1))
        finally:
            del self._running[key]
            if plan.due_ms == inf:
                del self._plans[key]
            if self._has_queue and not self._is_lasting:
                self._unread.add(partition)
            self._ended.set()
            self._changed.set()

    async def _attempt(self, partition: int, job: Job, plan: _Plan) -> str:
        """Run a job once, and return the outcome."""
        outcome, began_ms = "done", now_ms()
        try:
            await self._work(job)
            if self._has_queue or self._is_lasting:
                await self._node.database.visible(partition)  # or the next run would repeat this one
        except Exception as error:  # noqa: BLE001  # the other jobs go on
            outcome = "failed" if ExceptionGroup("", [error]).split(POSTPONED)[1] else "postponed"
            if outcome == "failed":
                report(self._name, error, partition=partition)
            elif not plan.is_postponed:
                log.info("job_postponed", task=self._name, partition=partition, reason=str(error))
        earlier = plan.failures if now_ms() - began_ms < RETRY.max_ms else 0
        plan.failures, plan.is_postponed = earlier + 1 if outcome == "failed" else 0, outcome == "postponed"
        return outcome

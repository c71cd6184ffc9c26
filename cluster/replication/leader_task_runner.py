"""Carries out the background tasks of partition leaders that `cluster.replication.leader_tasks` decides on.

Commands for partitions that this node leads are proposed here. Messages for other partitions are sent to the
nodes that lead them.
"""

import math
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, Protocol

import trio

from cluster.clock import now_ms
from cluster.partition.apply import Applied
from cluster.partition.commands import Command, Deliver
from cluster.partition.keys import Head
from cluster.portals import without_portal
from cluster.raft.ready import LeaderStatus, NotLeader
from cluster.raft.roles import Role
from cluster.random_bytes import RandomBytes
from cluster.replication.leader_tasks import ContinueTask, DeliverTask, LeaderTask, LeaderTasks, next_expiry
from cluster.replication.waiters import Overloaded, StorageFull
from storage.shard import Snapshot

EXPIRY_INTERVAL_S: Final = 3600.0  # between two deletions of expired changes and results

DeliverElsewhere = Callable[[int, Deliver], Awaitable[dict[int, int]]]


class Undelivered(Exception):
    """No leader of the destination could be reached. The messages are sent again."""


class Engine(Protocol):
    """The methods of `cluster.replication.engine.Engine` that are used here."""

    level: int

    def leader_status(self, partition: int) -> LeaderStatus: ...

    def submit(
        self,
        partition: int,
        command: Command,
        done: Callable[[Applied], None] | None,
        failed: Callable[[Exception], None] | None = None,
    ) -> None: ...

    def snapshot(self) -> Snapshot: ...

    def head(self, partition: int) -> Head: ...


class LeaderTaskRunner:
    """Starts tasks only while `run` is running."""

    def __init__(self, tasks: LeaderTasks, engine: Engine, delivered_elsewhere: Callable[[], None]) -> None:
        """`delivered_elsewhere` is called after each attempt to deliver messages to another node."""
        self.deliver_elsewhere: DeliverElsewhere = _no_other_node
        self._tasks = tasks
        self._engine = engine
        self._delivered_elsewhere = delivered_elsewhere
        self._nursery: trio.Nursery | None = None
        self._random = RandomBytes()
        self._timer = trio.Event()
        self._timer_at: int | None = None  # the deadline that the timer waits for

    async def run(self) -> None:
        """Run until cancelled."""
        async with trio.open_nursery() as self._nursery:
            try:
                self._nursery.start_soon(self._delete_expired_regularly)
                await self._start_at_deadlines()
            finally:  # A report may arrive after the nursery has closed, and before this task continues.
                self._nursery = None

    async def _start_at_deadlines(self) -> None:
        while True:
            self._timer, self._timer_at = trio.Event(), 0
            self.start_due()
            self._timer_at = deadline = self._tasks.deadline
            with trio.move_on_at(math.inf if deadline is None else (deadline + 1) / 1000):
                await self._timer.wait()

    def start_due(self) -> None:
        """Start the tasks that are due. The engine calls this after every event that may add some."""
        if self._nursery is None:
            return
        engine = self._engine
        for task in self._tasks.due(_monotonic_ms()):
            command = task.command(now_ms(), engine.level, self._random.take(16))
            failed = partial(self._failed, task)
            if not isinstance(task, DeliverTask) or not isinstance(command, Deliver):
                done = partial(self._continued, task) if isinstance(task, ContinueTask) else None
                engine.submit(task.partition, command, done, failed)
            elif engine.leader_status(task.partition).role is Role.LEADER:
                engine.submit(task.partition, command, partial(self._delivered, task), failed)
            else:
                self._nursery.start_soon(self._deliver_elsewhere, task, command)
        deadline = self._tasks.deadline
        if deadline is not None and (self._timer_at is None or deadline < self._timer_at):
            self._timer.set()

    # --- results ---------------------------------------------------------------------------------------
    @without_portal
    async def _deliver_elsewhere(self, task: DeliverTask, command: Deliver) -> None:
        try:
            cursors = await self.deliver_elsewhere(task.partition, command)
        except (NotLeader, Undelivered, Overloaded, StorageFull) as error:
            self._failed(task, error)
        else:
            self._tasks.delivered(task, cursors, _monotonic_ms())
        self.start_due()
        self._delivered_elsewhere()

    def _delivered(self, task: DeliverTask, applied: Applied) -> None:
        self._tasks.delivered(task, applied.cursors, _monotonic_ms())

    def _continued(self, task: ContinueTask, applied: Applied) -> None:
        self._tasks.continued(task, has_work=applied.work)

    def _failed(self, task: LeaderTask, _: Exception) -> None:
        self._tasks.failed(task, _monotonic_ms())

    # --- expiry ----------------------------------------------------------------------------------------
    async def _delete_expired_regularly(self) -> None:
        while True:
            await trio.sleep(EXPIRY_INTERVAL_S)
            self.delete_expired()

    def delete_expired(self) -> None:
        """Delete expired changes and expired results of commands, in all partitions in which this node is
        active."""
        with self._engine.snapshot() as rows:
            for partition in self._tasks.active:
                self._delete_expired_in(partition, rows)

    def _delete_expired_in(self, partition: int, rows: Snapshot) -> None:
        def deleted(_: Applied) -> None:
            with self._engine.snapshot() as rows:
                self._delete_expired_in(partition, rows)

        command = next_expiry(rows, self._engine.head(partition), partition, now_ms())
        if command is not None:
            self._engine.submit(partition, command, deleted)


async def _no_other_node(destination: int, command: Deliver) -> dict[int, int]:
    raise NotLeader(destination, None)


def _monotonic_ms() -> int:
    return int(trio.current_time() * 1000)

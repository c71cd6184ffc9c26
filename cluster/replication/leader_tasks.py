"""Background tasks of partition leaders: deliver messages, continue long work, trim outboxes; pure.

A node accepts commands for a partition as soon as it is elected. It becomes *active* once the entries of all
earlier terms are applied and in an LMDB commit of its shard, because only then do the rows show which
messages and work are unfinished. When it loses the leadership, it drops its tasks, and the next leader finds
them in its own rows. So two leaders may carry out the same task. It takes effect only once, which the cursors
in `cluster.partition.mailbox` ensure.

    for task in tasks.due(now):
        … propose task.command(…) in task.partition, then call tasks.delivered, .continued or .failed …
    … call `due` again after such a call, and at `tasks.deadline` …
"""

from collections import deque
from collections.abc import Iterator, Mapping
from typing import Final

import msgspec

from cluster.partition import change_stream, dedup, mailbox
from cluster.partition.apply import Applied
from cluster.partition.commands import (
    Command,
    Continue,
    Deliver,
    Delivery,
    ForgetChanges,
    ForgetRemembered,
    Trim,
)
from cluster.partition.keys import HEADS, HEADS_PARTITION, Head, HeadKey
from cluster.partition.outbox_relay import OutboxRelay
from cluster.raft.roles import Role
from cluster.replication.multiraft import LeaderChange
from storage.rows import Reader

RETRY_DELAY_MS: Final = 100  # after a task that found no leader
TRIM_DELAY_MS: Final = 10_000  # after a delivery, so that one command trims many messages …
UNTRIMMED_MAX: Final = 2000  # … unless the node has so many, which new leaders would all deliver again


class DeliverTask(msgspec.Struct, frozen=True):
    partition: int  # the destination, which any node may lead
    messages: tuple[Delivery, ...]

    def command(self, now_ms: int, level: int, random: bytes) -> Deliver:
        return Deliver(now_ms, level, random, self.messages)


class ContinueTask(msgspec.Struct, frozen=True):
    partition: int

    def command(self, now_ms: int, level: int, random: bytes) -> Continue:
        return Continue(now_ms, level, random)


class TrimTask(msgspec.Struct, frozen=True):
    partition: int
    cuts: tuple[tuple[int, int], ...]

    def command(self, now_ms: int, level: int, random: bytes) -> Trim:
        return Trim(self.cuts)


LeaderTask = DeliverTask | ContinueTask | TrimTask


class LeaderTasks:
    """The tasks of one node, for all partitions that it leads. `now` is in milliseconds of a monotonic
    clock."""

    def __init__(self) -> None:
        self.outbox_relay = OutboxRelay()
        self._elected: dict[int, LeaderChange] = {}
        self._active: dict[int, int] = {}  # partition: term
        self._working: set[int] = set()  # partitions whose work is being continued, or will be at once
        self._to_continue: deque[int] = deque()
        self._retries: deque[tuple[int, LeaderTask]] = deque()  # when, task; in this order
        self._trim_at: int | None = None
        self._untrimmed = 0  # messages that were delivered since the last trims

    @property
    def idle(self) -> bool:
        return self.outbox_relay.is_idle and not self._working

    @property
    def working(self) -> int:
        """The number of partitions with unfinished work."""
        return len(self._working)

    @property
    def active(self) -> list[int]:
        return list(self._active)

    @property
    def elected(self) -> list[LeaderChange]:
        """The partitions that this node leads without being active yet."""
        return list(self._elected.values())

    def is_active(self, partition: int) -> bool:
        return partition in self._active

    # --- leadership ------------------------------------------------------------------------------------
    def leader_changed(self, change: LeaderChange) -> None:
        """End the tasks of the partition. If this node leads it now, `activate` starts them again."""
        self._elected.pop(change.partition, None)
        self._end(change.partition)
        if change.status.role is Role.LEADER:
            self._elected[change.partition] = change

    def startable(self, indexes: Mapping[int, int]) -> list[LeaderChange]:
        """Return those of `elected` that become active when these indexes are committed to the shards."""
        return [
            change for number, change in self._elected.items() if indexes.get(number, -1) >= change.term_start
        ]

    def activate(self, change: LeaderChange, rows: Reader) -> None:
        """Start the tasks that the committed rows contain."""
        partition = change.partition
        del self._elected[partition]
        self._active[partition] = change.status.term
        head = HEADS.get(rows, HeadKey(HEADS_PARTITION, partition)) or Head()
        if head.outbox_rows:
            self.outbox_relay.add(mailbox.undelivered(rows, partition))
        if head.work_rows:
            self._continue(partition)

    def _end(self, partition: int) -> None:
        if self._active.pop(partition, None) is not None:
            self.outbox_relay.drop_source(partition)
            self._working.discard(partition)

    # --- events ----------------------------------------------------------------------------------------
    def applied(self, applied: Applied) -> None:
        """Add the messages and the work of a command that this node proposed. Those of earlier commands were
        already in the rows when this node became active."""
        if applied.partition not in self._active:
            return
        if applied.sent:
            self.outbox_relay.add(applied.sent)
        if applied.work and applied.partition not in self._working:
            self._continue(applied.partition)

    def delivered(self, task: DeliverTask, cursors: dict[int, int], now: int) -> None:
        """`cursors`: those of the destination's inbox after the delivery."""
        self.outbox_relay.delivered(task.partition, cursors)
        self._trim_later(now)
        self._untrimmed += len(task.messages)
        if self._untrimmed >= UNTRIMMED_MAX:
            self.trim_now()

    def continued(self, task: ContinueTask, *, has_work: bool) -> None:
        """`has_work`: whether the partition has more."""
        partition = task.partition
        if partition in self._working:
            self._working.discard(partition)
            if has_work and partition in self._active:
                self._continue(partition)

    def failed(self, task: LeaderTask, now: int) -> None:
        """Repeat the task later, unless this node has lost the leadership."""
        if not isinstance(task, TrimTask):
            self._retries.append((now + RETRY_DELAY_MS, task))
        elif task.partition in self._active:
            self.outbox_relay.return_trims(task.partition, task.cuts)
            self._trim_later(now)

    def trim_now(self) -> None:
        """Do not wait for more messages to trim."""
        if self._trim_at is not None:
            self._trim_at = 0

    def _trim_later(self, now: int) -> None:
        if self._trim_at is None:
            self._trim_at = now + TRIM_DELAY_MS

    def _continue(self, partition: int) -> None:
        self._working.add(partition)
        self._to_continue.append(partition)

    # --- tasks -----------------------------------------------------------------------------------------
    @property
    def deadline(self) -> int | None:
        """The time at which to call `due`, even if no event happens before; None if there is none."""
        retry_at = self._retries[0][0] if self._retries else None
        if retry_at is None or self._trim_at is None:
            return self._trim_at if retry_at is None else retry_at
        return min(retry_at, self._trim_at)

    def due(self, now: int) -> Iterator[LeaderTask]:
        """Return the tasks to carry out now. There is one delivery at a time per destination, and one
        continuation per partition."""
        while self._retries and self._retries[0][0] <= now:
            task = self._retries.popleft()[1]
            if isinstance(task, ContinueTask):
                self.continued(task, has_work=True)
            else:
                self.outbox_relay.failed(task.partition)
        while (batch := self.outbox_relay.next_batch()) is not None:
            yield DeliverTask(*batch)
        while self._to_continue:
            partition = self._to_continue.popleft()
            if partition in self._working:
                yield ContinueTask(partition)
        if self._trim_at is not None and self._trim_at <= now:
            self._trim_at, self._untrimmed = None, 0
            for source, cuts in self.outbox_relay.trims():
                yield TrimTask(source, cuts)


def next_expiry(rows: Reader, head: Head, partition: int, now_ms: int) -> Command | None:
    """Return a command that deletes expired changes or expired results of commands, or None. Each command
    deletes a limited number, so call this again after it is applied."""
    below = change_stream.first_kept(rows, head, partition, now_ms)
    if below > head.stream_first:
        return ForgetChanges(below)
    return ForgetRemembered(now_ms) if dedup.has_expired(rows, partition, now_ms) else None

"""Applies the commands of one partition: a deterministic state machine with a mailbox; pure.

`Partition.apply` takes the entries of the log one by one and changes rows of an overlay. It uses no clock,
disk or other partition. `Apply` is the interface of the application while a command is applied: rows, new
ids, messages to other partitions, the change stream, and work that continues later.
"""

from collections.abc import Iterable, Iterator
from typing import Final, Protocol

import msgspec
from blake3 import blake3

from cluster.partition import change_stream, commands, dedup, mailbox
from cluster.partition.commands import Accepted, Declined, Delivery, Message, Outcome, Refused
from cluster.partition.keys import HEADS, HEADS_PARTITION, WORK, Head, HeadKey, WorkKey
from cluster.partition.state_digest import StateDigest
from storage.ids import compose, next_minted
from storage.keys import partition_range
from storage.rows import Overlay, Reader, Writer

# An apply blocks all other partitions of its shard, for about 10 ms at this size.
ROWS_PER_APPLY_MAX: Final = 2000
# A delivery accepts no further message after this number of rows. The last message may change as many rows
# again.
DELIVER_ROWS_MAX: Final = 1000
# Of them, for what follows the state machine: the rest of the work, and the result kept for retries.
CLOSING_ROWS: Final = 20
OUTBOX_ROWS_MAX: Final = 100_000  # per partition; above it, commands that send messages are rejected


class Applied(msgspec.Struct):
    """The effects of one entry, for the tasks that wait for it."""

    partition: int
    index: int
    outcome: Outcome
    sent: list[Message]
    changes: list[change_stream.StreamRecord]
    cursors: dict[int, int]  # inbox cursors by source, after a Deliver
    work: bool = False  # the partition has unfinished work
    id: bytes = b""  # id of an Execute


class StateMachine(Protocol):
    """The interface that the application implements. All three methods raise `Refused` to roll back. A
    message or a piece of work that is refused becomes a dead letter. Any other exception is a bug, and stops
    the shard."""

    def execute(self, apply: Apply, body: bytes) -> bytes: ...

    def receive(self, apply: Apply, source: int, body: bytes) -> None: ...

    def continue_work(self, apply: Apply, work: bytes) -> bytes | None:
        """Do a bounded piece of the work and return the rest, or None."""
        ...


class Apply:
    """The interface for a state machine while it applies one command. It may access only the rows of its
    partition."""

    def __init__(
        self, partition: int, head: Head, rows: Overlay, index: int, now: int, level: int, random: bytes
    ) -> None:
        self.partition = partition
        self.index = index  # of the log entry
        self.now = now  # the time in the command, Unix ms; never the clock
        self.level = level
        self.sent: list[Message] = []
        self.changes: list[change_stream.StreamRecord] = []
        self.get = rows.get
        self.put = rows.put
        self._head = head
        self._rows = rows
        self._random = random
        self._random_used = 0

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        return self._rows.get_many(keys)

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        return self._rows.scan(start, stop, reverse=reverse)

    def delete(self, key: bytes) -> None:
        self._rows.delete(key)

    def has_room(self, rows: int) -> bool:
        """Return whether a command or a piece of work may make this many more changes. Otherwise it must
        leave them to work, because an apply with more than ROWS_PER_APPLY_MAX stops every node.

        Writing a row twice counts twice, and a message counts as two. So a command that makes more or fewer
        changes than before needs a new feature level, even if the resulting rows are the same."""
        return self._rows.changed + rows <= ROWS_PER_APPLY_MAX - CLOSING_ROWS

    def random(self, size: int) -> bytes:
        """Return random bytes that are the same on every replica, derived from those in the command."""
        start = self._random_used
        self._random_used += size
        return blake3(self._random).digest(length=self._random_used)[start:]

    def mint(self) -> int:
        """Make a new id, greater than every earlier id of this partition."""
        head = self._head
        time, sequence = next_minted(self.now, head.minted_time, head.minted_sequence)
        head.minted_time, head.minted_sequence = time, sequence
        return compose(time, self.partition, sequence)

    def send(self, destination: int, body: bytes) -> None:
        """Put a message for another partition, or this one, into the outbox. It is delivered exactly once, in
        order."""
        self.sent.append(mailbox.send(self._rows, self._head, self.partition, destination, body))

    def publish(self, body: bytes) -> None:
        """Append to the partition's change stream."""
        self.changes.append(change_stream.append(self._rows, self._head, self.partition, self.now, body))

    def add_work(self, work: bytes) -> None:
        """Store work that is too large for one apply. `continue_work` is called with it until it is
        finished."""
        head = self._head
        WORK.put(self._rows, WorkKey(self.partition, head.work_next), work)
        head.work_next += 1
        head.work_rows += 1

    def give_up(self, work: bytes, code: str, detail: str) -> None:
        """Keep work as a dead letter, with the reason. It only begins if an admin retries the letter."""
        refusal = Refused(code, detail)
        mailbox.add_dead_work(self._rows, self._head, self.partition, self.now, work, refusal)


class Partition:
    """One replica of a partition. Applies entries to its rows, and keeps its head in memory."""

    def __init__(self, number: int, machine: StateMachine, head: Head | None = None) -> None:
        self.number = number
        self.head = head or Head()
        self.last_digest: tuple[int, bytes] | None = None  # index and result of the last `Digest`
        self._machine = machine

    @classmethod
    def load(cls, number: int, machine: StateMachine, rows: Reader) -> Partition:
        return cls(number, machine, HEADS.get(rows, HeadKey(HEADS_PARTITION, number)))

    def reload(self, rows: Reader) -> Partition:
        """Return the partition as its rows are now, after a snapshot has replaced them."""
        return Partition.load(self.number, self._machine, rows)

    def store_head(self, rows: Writer) -> None:
        HEADS.put(rows, HeadKey(HEADS_PARTITION, self.number), self.head)

    def apply(self, rows: Overlay, index: int, term: int, data: bytes) -> Applied:
        """Apply the next entry. The caller stores the head in the same transaction.

        Exceptions of the state machine other than `Refused` are passed on; then the shard must stop.
        """
        if index != self.head.applied + 1:
            raise AssertionError(f"partition {self.number}: entry {index} after {self.head.applied}")
        rows.savepoint()
        applied = self._dispatch(rows, index, commands.decode(data))
        if rows.changed > ROWS_PER_APPLY_MAX:
            raise AssertionError(f"partition {self.number}: entry {index} changed {rows.changed} rows")
        self.head.applied = index
        self.head.term = term
        applied.work = self.head.work_rows > 0
        return applied

    def skip_entry(self, index: int, term: int) -> None:
        """Skip an entry that belongs to Raft (a no-op, or a change of members): only the head changes. The
        caller stores it."""
        if index != self.head.applied + 1:
            raise AssertionError(f"partition {self.number}: entry {index} after {self.head.applied}")
        self.head.applied = index
        self.head.term = term

    # --- one method per command -----------------------------------------------------------------------
    def _dispatch(self, rows: Overlay, index: int, command: commands.Command) -> Applied:
        match command:
            case commands.Execute():
                return self._execute(rows, index, command)
            case commands.Deliver():
                return self._deliver(rows, index, command)
            case commands.Trim():
                mailbox.trim(rows, self.head, self.number, command.cuts)
            case commands.Continue():
                return self._continue(rows, index, command)
            case commands.ForgetChanges():
                change_stream.truncate(rows, self.head, self.number, command.below)
            case commands.ForgetRemembered():
                dedup.delete_expired(rows, self.number, command.now)
            case commands.Digest():
                self.last_digest = index, self.digest(rows)
                return self._applied(index, Accepted(self.last_digest[1]))
            case commands.RetryDeadLetter():
                return self._retry(rows, index, command)
            case commands.DropDeadLetter():
                outcome = mailbox.drop_dead_letter(rows, self.head, self.number, command.number)
                return self._applied(index, outcome)
            case commands.BeginIncarnation():
                mailbox.begin_incarnation(self.head)
            case commands.SkipMessages():
                mailbox.skip(rows, self.number, command.cursors)
        return self._applied(index, Accepted(b""))

    def _applied(self, index: int, outcome: Outcome, apply: Apply | None = None) -> Applied:
        if apply is None:
            return Applied(self.number, index, outcome, [], [], {})
        return Applied(self.number, index, outcome, apply.sent, apply.changes, {})

    def _execute(self, rows: Overlay, index: int, command: commands.Execute) -> Applied:
        if command.scope:
            known = dedup.find_outcome(rows, command)
            if known is not None:
                return self._executed(index, known, command)
        apply = Apply(self.number, self.head, rows, index, command.now, command.level, command.random)
        before = msgspec.structs.astuple(self.head)
        outcome: Outcome
        try:
            outcome = Accepted(self._machine.execute(apply, command.body))
            if apply.sent and self.head.outbox_rows > OUTBOX_ROWS_MAX:
                raise Refused(
                    "unavailable", f"partition {self.number}: {OUTBOX_ROWS_MAX} messages wait already"
                )
        except Refused as refusal:
            self._roll_back(rows, before)
            apply = Apply(self.number, self.head, rows, index, command.now, command.level, command.random)
            outcome = Declined(refusal.code, refusal.detail)
        if command.scope:
            dedup.store_outcome(rows, command, outcome)
        return self._executed(index, outcome, command, apply)

    def _executed(
        self, index: int, outcome: Outcome, command: commands.Execute, apply: Apply | None = None
    ) -> Applied:
        applied = self._applied(index, outcome, apply)
        applied.id = command.id
        return applied

    def _roll_back(self, rows: Overlay, before: tuple[int, ...]) -> None:
        rows.rollback()
        for name, value in zip(Head.__struct_fields__, before, strict=True):
            setattr(self.head, name, value)

    def _deliver(self, rows: Overlay, index: int, command: commands.Deliver) -> Applied:
        total = Applied(self.number, index, Accepted(b""), [], [], {})
        changed = 0
        for number, delivery in enumerate(command.messages):
            if changed + rows.changed > DELIVER_ROWS_MAX:
                break  # the cursors show how many were accepted, and the source sends the rest again
            if mailbox.accept(rows, self.number, delivery, total.cursors):
                changed += rows.changed
                rows.savepoint()
                random = command.random + number.to_bytes(2, "big")
                apply = Apply(self.number, self.head, rows, index, command.now, command.level, random)
                self._receive(rows, apply, delivery)
                total.sent.extend(apply.sent)
                total.changes.extend(apply.changes)
        changed += rows.changed
        if changed > ROWS_PER_APPLY_MAX:
            raise AssertionError(f"partition {self.number}: entry {index} changed {changed} rows")
        return total

    def _receive(self, rows: Overlay, apply: Apply, delivery: Delivery) -> None:
        """Apply a message. That never fails: a refused message becomes a dead letter, and the cursor
        advances."""
        before = msgspec.structs.astuple(self.head)
        try:
            self._machine.receive(apply, delivery.source, delivery.body)
        except Refused as refusal:
            self._roll_back(rows, before)
            apply.sent.clear()
            apply.changes.clear()
            mailbox.add_dead_letter(rows, self.head, self.number, apply.now, delivery, refusal)

    def _continue(self, rows: Overlay, index: int, command: commands.Continue) -> Applied:
        first = next(WORK.scan(rows, self.number), None)
        if first is None:
            return self._applied(index, Accepted(b""))
        key, work = first
        apply = Apply(self.number, self.head, rows, index, command.now, command.level, command.random)
        before = msgspec.structs.astuple(self.head)
        try:
            rest = self._machine.continue_work(apply, work)
        except Refused as refusal:
            # Otherwise it would be retried forever, and block all later work.
            self._roll_back(rows, before)
            apply = Apply(self.number, self.head, rows, index, command.now, command.level, command.random)
            mailbox.add_dead_work(rows, self.head, self.number, command.now, work, refusal)
            rest = None
        if rest is None:
            WORK.delete(rows, key)
            self.head.work_rows -= 1
        else:
            WORK.put(rows, key, rest)
        return self._applied(index, Accepted(b""), apply)

    def _retry(self, rows: Overlay, index: int, command: commands.RetryDeadLetter) -> Applied:
        letter = mailbox.find_dead_letter(rows, self.number, command.number)
        if letter is None:
            detail = f"partition {self.number} has no dead letter {command.number}"
            return self._applied(index, Declined("not_found", detail))
        apply = Apply(self.number, self.head, rows, index, command.now, command.level, command.random)
        before = msgspec.structs.astuple(self.head)
        try:
            if letter.sequence == mailbox.WORK_SEQUENCE:
                apply.add_work(letter.body)
            else:
                self._machine.receive(apply, letter.source, letter.body)
        except Refused as refusal:
            self._roll_back(rows, before)
            return self._applied(index, Declined(refusal.code, refusal.detail))
        mailbox.drop_dead_letter(rows, self.head, self.number, command.number)
        return self._applied(index, Accepted(b""), apply)

    def digest(self, rows: Reader) -> bytes:
        """Return the hash of the state: equal on all replicas at the same index."""
        state = StateDigest(self.head)
        state.add(rows.scan(*partition_range(self.number)))
        return state.digest()

"""Work queues: groups whose members take single records, and confirm them in any order.

A queue has the offset up to which it has handed out the records of each partition. Each of these records that
is not finished has a row, ordered by the time at which it is available again. That time is part of the id
that a worker gets, so a record that somebody else has taken since cannot be confirmed with an old id: it has
one holder at a time, whatever the clocks say.

A record that nobody can finish becomes a dead letter: a message that the partition sends to itself and
refuses. If an admin retries it, the same message is accepted, and the record is back in its queue.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from cluster.partition.keys import DEAD_LETTERS
from node.features.topics.state.offsets import (
    GROUP_ROWS,
    GROUPS,
    KINDS,
    CommitOffsets,
    Group,
    GroupKey,
    GroupKind,
    LogOffset,
    check_name,
    find_group,
    make_group,
    offsets_of,
    own_group,
    put_offset,
)
from node.social.state_machine import encode
from storage.keys import U16, U64, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

KIND: Final = "queue"
TAKEN_MAX: Final = 500  # records in one command; each changes two rows
UNFINISHED_MAX: Final = 10_000  # records of a queue; beyond it, workers only get those that failed before
LETTERS_PER_TAKE_MAX: Final = 20
LETTERS_MAX: Final = 1000  # of a partition; beyond it, records stay in their queue
LETTER_DELAY_MS: Final = 3_600_000  # until the next attempt to make a dead letter
HOLD_MS_MAX: Final = 12 * 3_600_000
DELAY_MS_MAX: Final = 7 * 24 * 3_600_000
REASON_MAX: Final = 500  # characters
DONE: Final = "done"
RETRY: Final = "retry"
GIVE_UP: Final = "give_up"
RELEASE: Final = "release"  # the worker never saw the record, so the attempt does not count
RESULTS: Final = (DONE, RETRY, GIVE_UP, RELEASE)
GIVEN_UP: Final = "given_up"  # the code of dead letters
_TIMES_OUT: Final = "no worker confirmed it in time"

replace = msgspec.structs.replace


# --- rows ----------------------------------------------------------------------------------------------
class QueueKey(Key, kind=0x05, family=GROUP_ROWS):
    group: Id


class UnfinishedKey(Key, kind=0x06, family=GROUP_ROWS):
    group: Id
    at_ms: U64  # when it is available again
    log: U16
    offset: U64


class ReturnedKey(Key, kind=0x07, family=GROUP_ROWS):
    """Its row changes when a record comes back earlier than waiting workers expect."""

    group: Id


class Queue(msgspec.Struct, array_like=True, frozen=True):
    unfinished: int  # rows of UnfinishedKey
    given_up: int  # records that became dead letters
    refused: int  # of them, those whose dead letter exists


class UnfinishedRecord(msgspec.Struct, array_like=True, frozen=True):
    attempts: int
    is_held: bool  # otherwise it waits for its next attempt


class Returned(msgspec.Struct, array_like=True, frozen=True):
    at_ms: int


QUEUES: Final = Table(QueueKey, Codec(Queue))
UNFINISHED_RECORDS: Final = Table(UnfinishedKey, Codec(UnfinishedRecord))
RETURNED: Final = Table(ReturnedKey, Codec(Returned))


# --- commands, all for the partition of the account ------------------------------------------------------
class OpenQueue(msgspec.Struct, array_like=True, frozen=True, tag=935):
    """Creates a queue, unless it exists. Returns the id of its group. Refused `unauthenticated`, `conflict`,
    `invalid_field`."""

    user: int
    topic: int
    topic_name: str
    group: str
    start: tuple[int, ...]  # the offset in each log; empty: the first records


class Available(msgspec.Struct, array_like=True, frozen=True):
    """Records of a log that exist. Those between two of these ranges do not, and are passed over."""

    log: int
    first: int
    next: int


class TakeRecords(msgspec.Struct, array_like=True, frozen=True, tag=936):
    """Takes up to `count` records. Returns them as a tuple of `Taken`. Refused as CommitOffsets, and
    `unavailable` if there are none; such a result is not kept, so a client can repeat the request."""

    user: int
    group: int
    count: int
    hold_ms: int
    attempts_max: int
    available: tuple[Available, ...]  # the log that comes first is emptied first


class Taken(msgspec.Struct, array_like=True, frozen=True):
    log: int
    offset: int
    at_ms: int  # until when the worker has it; part of its id
    attempts: int  # this one included


class Held(msgspec.Struct, array_like=True, frozen=True):
    """Names a record as one worker holds it."""

    log: int
    offset: int
    at_ms: int


class FinishRecords(msgspec.Struct, array_like=True, frozen=True, tag=937):
    """Ends the worker's hold. Returns those that it did not hold any more, of which nothing changed."""

    user: int
    group: int
    records: tuple[Held, ...]
    result: str  # one of RESULTS
    delay_ms: int = 0  # before a retry
    reason: str = ""


class RecordGivenUp(msgspec.Struct, array_like=True, frozen=True, tag=925):
    """Refused, so that it becomes a dead letter. Accepted if an admin retries it."""

    group: int
    number: int  # of the dead letters of its queue
    partition: int
    offset: int
    attempts: int
    reason: str


class LettersMade(msgspec.Struct, array_like=True, frozen=True, tag=926):
    """Follows RecordGivenUp: up to this number, further ones are retries."""

    group: int
    number: int


def open_queue(apply: Apply, command: OpenQueue) -> int:
    existing = find_group(apply, command.user, command.topic, command.group)
    if existing is not None:
        own_group(apply, command.user, existing[0])
        require_queue(existing[1])
        return existing[0]
    check_name(command.group)
    new_id = make_group(
        apply, command.user, KIND, topic=command.topic, topic_name=command.topic_name, name=command.group
    )
    for log, offset in enumerate(command.start):
        put_offset(apply, new_id, LogOffset(command.topic, log, offset))
    return new_id


def require_queue(group: Group) -> None:
    """Raises Refused `conflict`."""
    if group.kind != KIND:
        raise Refused("conflict", f"{group.name} is not a work queue; choose another name")


def read(rows: Reader, group: int) -> Queue:
    return QUEUES.get(rows, QueueKey(group)) or Queue(0, 0, 0)


def take_records(apply: Apply, command: TakeRecords) -> tuple[Taken, ...]:
    if not (1 <= command.count <= TAKEN_MAX and 1000 <= command.hold_ms <= HOLD_MS_MAX):
        raise Refused("invalid_field", f"want 1 to {TAKEN_MAX} records, for 1 second to 12 hours")
    group_id, group = command.group, own_group(apply, command.user, command.group)
    require_queue(group)
    queue = read(apply, group_id)
    chosen: list[tuple[int, int, int]] = []  # log, offset, attempts
    failed: list[tuple[UnfinishedKey, UnfinishedRecord]] = []
    scan = islice(UNFINISHED_RECORDS.scan(apply, group_id), command.count + LETTERS_PER_TAKE_MAX)
    for key, record in list(scan):
        if key.at_ms > apply.now or len(chosen) == command.count:
            break
        if record.attempts < command.attempts_max:
            UNFINISHED_RECORDS.delete(apply, key)
            chosen.append((key.log, key.offset, record.attempts + 1))
        elif len(failed) < LETTERS_PER_TAKE_MAX:
            failed.append((key, record))
    unfinished = queue.unfinished
    offsets = offsets_of(apply, group_id, group.topic)
    for log, first, after in [(run.log, run.first, run.next) for run in command.available]:
        begin = max(first, offsets[log].next if log in offsets else 0)
        count = min(after - begin, command.count - len(chosen), UNFINISHED_MAX - unfinished)
        if count > 0:
            chosen += [(log, offset, 1) for offset in range(begin, begin + count)]
            unfinished += count
            put_offset(apply, group_id, LogOffset(group.topic, log, begin + count))
    if not chosen and not failed:
        if unfinished >= UNFINISHED_MAX and command.available:
            detail = f"{unfinished} records of this queue are taken or wait for a retry; finish some first"
            raise Refused("conflict", detail)
        raise Refused("unavailable", "this queue has no records for you at the moment")
    at_ms = apply.now + command.hold_ms
    for log, offset, attempts in chosen:
        key = UnfinishedKey(group_id, at_ms, log, offset)
        UNFINISHED_RECORDS.put(apply, key, UnfinishedRecord(attempts, True))
    queue = _give_up(apply, group_id, replace(queue, unfinished=unfinished), failed, _TIMES_OUT)
    QUEUES.put(apply, QueueKey(group_id), queue)
    return tuple(Taken(log, offset, at_ms, attempts) for log, offset, attempts in chosen)


def finish_records(apply: Apply, command: FinishRecords) -> tuple[Held, ...]:
    if len(command.records) > TAKEN_MAX or len(command.reason) > REASON_MAX:
        raise Refused("invalid_field", f"want up to {TAKEN_MAX} records, and {REASON_MAX} characters of text")
    if command.result not in RESULTS or not 0 <= command.delay_ms <= DELAY_MS_MAX:
        raise Refused("invalid_field", "delay_s: want 0 seconds to 7 days")
    group_id = command.group
    require_queue(own_group(apply, command.user, group_id))
    lost: list[Held] = []
    failed: list[tuple[UnfinishedKey, UnfinishedRecord]] = []
    queue, finished = read(apply, group_id), 0
    for held in dict.fromkeys(command.records):
        key = UnfinishedKey(group_id, held.at_ms, held.log, held.offset)
        record = UNFINISHED_RECORDS.get(apply, key)
        if record is None or not record.is_held:
            lost.append(held)
        elif command.result == GIVE_UP:
            failed.append((key, record))
        else:
            UNFINISHED_RECORDS.delete(apply, key)
            if command.result == DONE:
                finished += 1
                continue
            attempts = record.attempts - (command.result == RELEASE)
            _return(apply, group_id, apply.now + command.delay_ms, held.log, held.offset, attempts)
    queue = replace(queue, unfinished=queue.unfinished - finished)
    queue = _give_up(apply, group_id, queue, failed, command.reason)
    QUEUES.put(apply, QueueKey(group_id), queue)
    return tuple(lost)


def _return(apply: Apply, group: int, at_ms: int, log: int, offset: int, attempts: int) -> None:
    """Make a record available at this time."""
    key = UnfinishedKey(group, at_ms, log, offset)
    UNFINISHED_RECORDS.put(apply, key, UnfinishedRecord(attempts, False))
    RETURNED.put(apply, ReturnedKey(group), Returned(at_ms))


# --- dead letters ----------------------------------------------------------------------------------------
def _give_up(
    apply: Apply,
    group: int,
    queue: Queue,
    failed: list[tuple[UnfinishedKey, UnfinishedRecord]],
    reason: str,
) -> Queue:
    """Make dead letters of these records."""
    if not failed:
        return queue
    letters = sum(1 for _ in islice(DEAD_LETTERS.scan(apply, apply.partition), LETTERS_MAX))
    number = queue.given_up
    for key, record in failed:
        UNFINISHED_RECORDS.delete(apply, key)
        if letters >= LETTERS_MAX:
            _return(apply, group, apply.now + LETTER_DELAY_MS, key.log, key.offset, record.attempts)
            continue
        letters += 1
        number += 1
        message = RecordGivenUp(group, number, key.log, key.offset, record.attempts, reason)
        apply.send(apply.partition, encode(message))
    if number > queue.given_up:
        apply.send(apply.partition, encode(LettersMade(group, number)))
    return replace(queue, unfinished=queue.unfinished - (number - queue.given_up), given_up=number)


def record_given_up(apply: Apply, _: int, message: RecordGivenUp) -> None:
    group, queue = GROUPS.get(apply, GroupKey(message.group)), read(apply, message.group)
    if group is None:
        return  # the queue was deleted or reset
    if message.number > queue.refused:
        detail = (
            f"work queue {group.name} of topic {group.topic_name}: record {message.offset} of partition "
            f"{message.partition} was given up at attempt {message.attempts}: {message.reason or 'no reason'}"
        )
        raise Refused(GIVEN_UP, detail)
    QUEUES.put(apply, QueueKey(message.group), replace(queue, unfinished=queue.unfinished + 1))
    _return(apply, message.group, apply.now, message.partition, message.offset, 0)


def letters_made(apply: Apply, _: int, message: LettersMade) -> None:
    if GROUPS.has(apply, GroupKey(message.group)):
        queue = replace(read(apply, message.group), refused=message.number)
        QUEUES.put(apply, QueueKey(message.group), queue)


# --- rules of this kind of group -------------------------------------------------------------------------
def check_commit(_: Apply, __: CommitOffsets) -> None:
    raise Refused("conflict", "this group is a work queue: confirm its records one by one")


KINDS[KIND] = GroupKind(check_commit, lambda _apply, _group, _led_since_ms: None)


# --- reads -----------------------------------------------------------------------------------------------
def next_return_ms(rows: Reader, group: int) -> int | None:
    """Return when the next unfinished record is available again."""
    first = next(UNFINISHED_RECORDS.scan(rows, group), None)
    return first[0].at_ms if first else None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    OpenQueue: open_queue,
    TakeRecords: take_records,
    FinishRecords: finish_records,
}
MESSAGES: Final[_Functions] = {RecordGivenUp: record_given_up, LettersMade: letters_made}

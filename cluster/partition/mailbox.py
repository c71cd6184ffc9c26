"""Outbox and inbox: messages between partitions, delivered exactly once and in order per pair; pure.

Each message is a row of the outbox and names the previous sequence sent to the same destination. The
destination accepts a message only if that is the last one it accepted; otherwise it answers with its cursor.
So lost, repeated and reordered messages change nothing.

A source that has lost data begins a new *incarnation*: its sequences continue far above all earlier ones. So
a destination can distinguish the first new message from a message that arrives too early.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from cluster.partition.commands import (
    MESSAGE_BYTES_MAX,
    Accepted,
    Declined,
    Delivery,
    Message,
    Outcome,
    Refused,
)
from cluster.partition.keys import (
    DEAD_LETTERS,
    INBOX_CURSORS,
    OUTBOX,
    OUTBOX_CURSORS,
    DeadLetter,
    DeadLetterKey,
    Head,
    InboxCursor,
    InboxCursorKey,
    OutboxCursor,
    OutboxCursorKey,
    OutboxKey,
    OutboxRow,
)
from storage.rows import Reader, Writer

# The higher bits of a sequence count earlier incarnations, of 2^40 messages each.
INCARNATION_SHIFT: Final = 40
WORK_SEQUENCE: Final = 0  # marks a dead letter that is a piece of work; sequences of messages begin at 1


# --- source ------------------------------------------------------------------------------------------
def send(rows: Writer, head: Head, source: int, destination: int, body: bytes) -> Message:
    """Add a message to the outbox."""
    if len(body) > MESSAGE_BYTES_MAX:
        raise AssertionError(f"a message of {len(body)} bytes: expected at most {MESSAGE_BYTES_MAX}")
    pair = OutboxCursorKey(source, destination)
    last = OUTBOX_CURSORS.get(rows, pair)
    previous = last.sequence if last else 0
    head.sent += 1
    head.outbox_rows += 1
    OUTBOX.put(rows, OutboxKey(source, destination, head.sent), OutboxRow(previous, body))
    OUTBOX_CURSORS.put(rows, pair, OutboxCursor(head.sent))
    return Message(destination, Delivery(source, previous, head.sent, body))


def begin_incarnation(head: Head) -> None:
    """Begin a new incarnation after a loss, so that new messages cannot be mistaken for lost ones."""
    head.sent = head.incarnation << INCARNATION_SHIFT
    head.incarnation += 1


def undelivered(rows: Reader, source: int) -> Iterator[Message]:
    """Iterate over all messages of the outbox, by destination and sequence. The relay of a new leader starts
    with them."""
    for key, row in OUTBOX.scan(rows, source):
        yield Message(key.destination, Delivery(source, row.previous, key.sequence, row.body))


def newest_under_way(
    rows: Reader, sources: Iterable[int], destination: int
) -> Iterator[tuple[int, int, int]]:
    """Yield source, destination and sequence of each source's last message, unless it was accepted."""
    for source in sources:
        sent = OUTBOX_CURSORS.get(rows, OutboxCursorKey(source, destination))
        if sent is not None:
            accepted = INBOX_CURSORS.get(rows, InboxCursorKey(destination, source))
            if accepted is None or accepted.sequence < sent.sequence:
                yield source, destination, sent.sequence


def trim(rows: Writer, head: Head, source: int, sequences: Iterable[tuple[int, int]]) -> None:
    """Delete delivered messages, each given as (destination, sequence), from the outbox. The list of
    sequences saves a scan. Messages that are already deleted are ignored."""
    for destination, sequence in sequences:
        key = OutboxKey(source, destination, sequence)
        if OUTBOX.has(rows, key):
            OUTBOX.delete(rows, key)
            head.outbox_rows -= 1


# --- destination -------------------------------------------------------------------------------------
def accept(rows: Writer, destination: int, delivery: Delivery, cursors: dict[int, int]) -> bool:
    """Advance the cursor and return True if the message is the next one. Sets `cursors[source]` to the
    current cursor.

    The first message of a new incarnation may name a previous one below the cursor: then the source has lost
    the messages in between, which were accepted here.
    """
    pair = InboxCursorKey(destination, delivery.source)
    cursor = INBOX_CURSORS.get(rows, pair)
    last = cursor.sequence if cursor else 0
    renewed = delivery.sequence >> INCARNATION_SHIFT > last >> INCARNATION_SHIFT
    if delivery.previous == last or (renewed and delivery.previous < last):
        cursors[delivery.source] = delivery.sequence
        INBOX_CURSORS.put(rows, pair, InboxCursor(delivery.sequence))
        return True
    cursors[delivery.source] = last
    return False


def skip(rows: Writer, destination: int, cursors: Iterable[tuple[int, int]]) -> None:
    """Move cursors, each given as (source, sequence), past lost messages; never back."""
    for source, sequence in cursors:
        pair = InboxCursorKey(destination, source)
        cursor = INBOX_CURSORS.get(rows, pair)
        if cursor is None or cursor.sequence < sequence:
            INBOX_CURSORS.put(rows, pair, InboxCursor(sequence))


def add_dead_letter(
    rows: Writer, head: Head, destination: int, now: int, delivery: Delivery, refusal: Refused
) -> None:
    """Keep a refused message as a dead letter, which an admin can list, retry or delete."""
    letter = DeadLetter(delivery.source, delivery.sequence, now, refusal.code, refusal.detail, delivery.body)
    DEAD_LETTERS.put(rows, DeadLetterKey(destination, head.dead_next), letter)
    head.dead_next += 1
    head.dead_rows += 1


def add_dead_work(rows: Writer, head: Head, partition: int, now: int, work: bytes, refusal: Refused) -> None:
    """Keep a refused piece of work as a dead letter. A retry makes it work again."""
    letter = DeadLetter(partition, WORK_SEQUENCE, now, refusal.code, refusal.detail, work)
    DEAD_LETTERS.put(rows, DeadLetterKey(partition, head.dead_next), letter)
    head.dead_next += 1
    head.dead_rows += 1


def find_dead_letter(rows: Reader, partition: int, number: int) -> DeadLetter | None:
    return DEAD_LETTERS.get(rows, DeadLetterKey(partition, number))


def drop_dead_letter(rows: Writer, head: Head, partition: int, number: int) -> Outcome:
    key = DeadLetterKey(partition, number)
    if not DEAD_LETTERS.has(rows, key):
        return Declined("not_found", f"partition {partition} has no dead letter {number}")
    DEAD_LETTERS.delete(rows, key)
    head.dead_rows -= 1
    return Accepted(b"")

"""Records as server-sent events; pure.

The id of each event is the position after it. So a client that connects again, to any node, gets the next
record, and none twice.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple

import msgspec

from node.features.topics import positions
from node.features.topics.positions import Position
from node.features.topics.views import RecordView, hide_offsets

CHUNK_BYTES: Final = 48 << 10  # events that are written at once; more only if the last one is large

Seal = Callable[[Position], str]  # makes an id


class RecordEvent(NamedTuple):
    partition: int
    key: str | None
    data: bytes


class Chunk(NamedTuple):
    """Some events, with the positions before and after them."""

    before: Position
    events: list[RecordEvent]
    after: Position


_encode: Final = msgspec.json.Encoder().encode


def chunks(position: Position, records: Iterable[RecordView], seal: Seal | None = None) -> Iterator[Chunk]:
    """Yield the events of records that follow a position. `seal` is needed for built-in topics."""
    before, after = position, dict(position)
    parts = {number: f"{number}:{offset}" for number, offset in position.items()}
    events: list[RecordEvent] = []
    size = 0
    for record in records:
        number, offset = record.partition, record.offset + 1
        after[number] = offset
        parts[number] = f"{number}:{offset}"
        if seal is None:
            id = ",".join(parts.values())
        else:
            id = seal(after)
            (record,) = hide_offsets([record])
        data = b"id: %b\nevent: record\ndata: %b\n\n" % (id.encode(), _on_one_line(_encode(record)))
        events.append(RecordEvent(number, record.key, data))
        size += len(data)
        if size >= CHUNK_BYTES:
            yield Chunk(before, events, before := dict(after))
            events, size = [], 0
    if events:
        yield Chunk(before, events, after)


def id_line(position: Position, seal: Seal | None = None) -> bytes:
    """Return an id without an event: a client that connects again continues there."""
    return b"id: %b\n\n" % (positions.encode(position) if seal is None else seal(position)).encode()


def _on_one_line(data: bytes) -> bytes:
    """JSON without the line breaks that people write between its parts, which would end the event."""
    if b"\n" in data or b"\r" in data:
        return data.replace(b"\n", b" ").replace(b"\r", b" ")
    return data

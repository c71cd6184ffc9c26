"""Built-in topics: what happens in the network, without any row or command of their own.

Their partitions are those of the cluster, and their records are made from the change streams when somebody
reads them (`events.py`). So each reader gets other records, with gaps between the offsets.

There is one topic with all events, `network`, and one for each type, such as `network.liked`: the same
streams under several names.
"""

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterator
from itertools import islice
from typing import Final

import msgspec
import trio

from cluster.partition import change_stream
from cluster.partition.change_stream import RETENTION_MS
from cluster.partition.keys import STREAMS, StreamKey
from node.features.network_topics.events import TYPES, Readership, is_operator, render, type_of
from node.features.topics.batches import SPARSE, Record, Stored, encode_sparse
from node.features.topics.log_reads import Fetched
from node.features.topics.service import Bounds, TopicInfo
from node.features.topics.state.rows import MEMBERS, NETWORK, OWNER, TopicSettings
from node.social import changes
from storage.rows import Reader
from storage.shard import Snapshot

TYPE: Final = "type"  # the header with the type of an event
RECORDS_PER_TURN: Final = 50  # of the event loop: at most 5 ms
RECORDS_MAX: Final = 10_000  # of a stream that one read looks at; if none is for the reader, it ends there
EVENT_BYTES: Final = 100  # of a record besides its value, roughly

_SETTINGS: Final = TopicSettings(MEMBERS, OWNER, (), (), RETENTION_MS, 0, False)


class NetworkTopic:
    """A `BuiltIn` with the events of some types."""

    def __init__(self, read: Callable[[], Snapshot], site: Callable[[], str], types: Collection[str]) -> None:
        """`site`: returns the address of this site, for links."""
        self._read = read
        self._site = site
        self._types = frozenset(types)

    def bounds(self, rows: Reader, number: int) -> Bounds:
        return Bounds(*change_stream.bounds(rows, number))

    def offset_at(self, rows: Reader, number: int, at_ms: int) -> int:
        first, end = self.bounds(rows, number)

        def is_later(offset: int) -> bool:
            change = STREAMS.get(rows, StreamKey(number, offset))
            return change is not None and change.at_ms >= at_ms

        return first + bisect_left(range(first, end), True, key=is_later)

    async def read(self, number: int, offset: int, viewer: int, bytes_max: int) -> Fetched:
        """Read what the viewer may see now: until there is a record, or up to the end."""
        await trio.lowlevel.checkpoint()  # readers ask for many partitions, one after the other
        records: list[tuple[int, Record]] = []
        size = 0
        for _ in range(0, RECORDS_MAX, RECORDS_PER_TURN):
            with self._read() as rows:
                offset = max(offset, self.bounds(rows, number).first)
                reader = Readership(rows, viewer, is_operator(rows, viewer), self._site())
                before = offset
                for place, record in self._records(reader, number, offset):
                    offset = place + 1
                    if record is not None:
                        records.append((place, record))
                        size += len(record.value or b"") + EVENT_BYTES
                        if size >= bytes_max:
                            break
            if size >= bytes_max or offset < before + RECORDS_PER_TURN:
                break
            await trio.lowlevel.checkpoint()
        if not records:
            return Fetched([], offset)
        first = records[0][0]
        data = encode_sparse((place - first, record) for place, record in records)
        return Fetched([Stored(first, len(records), records[0][1].at_ms, SPARSE, data)], offset)

    def _records(self, reader: Readership, number: int, offset: int) -> Iterator[tuple[int, Record | None]]:
        """Yield the next offsets of the stream, with a record where there is one for the reader."""
        scan = STREAMS.scan(reader.rows, number, beyond=StreamKey(number, max(offset, 1) - 1))
        for key, row in islice(scan, RECORDS_PER_TURN):
            change = changes.decode(row.body)
            kind = type_of(change)
            event = render(reader, change, row.at_ms) if kind in self._types else None
            if event is None:
                yield key.offset, None
                continue
            value = msgspec.json.encode(event.value)
            headers = ((TYPE, kind.encode()),)
            yield key.offset, Record(b"%d" % event.account, value, headers, row.at_ms)


def types_in(name: str) -> frozenset[str]:
    """Return the types of events in the built-in topic with this name."""
    return frozenset([name.partition(".")[2]] if "." in name else TYPES)


def network_topics(
    read: Callable[[], Snapshot], site: Callable[[], str], partitions: int
) -> dict[str, TopicInfo]:
    """Return all built-in topics by name."""
    described = {NETWORK: "Everything that happens in the network, as far as you may see it"}
    described |= {f"{NETWORK}.{name}": text for name, text in TYPES.items()}
    return {
        name: TopicInfo(
            id=0,
            name=name,
            description=text,
            owner=0,
            logs=partitions,
            settings=_SETTINGS,
            built_in=NetworkTopic(read, site, types_in(name)),
        )
        for name, text in described.items()
    }

"""Tells the webhooks of built-in topics which records of the change streams may be for them.

All of them follow the same streams, and a like concerns two people. So each record is decoded once, and only
the webhooks that it may concern wake up. The others skip it without reading it.
"""

from collections.abc import Sequence
from typing import Protocol

from cluster.partition.change_stream import StreamRecord
from node.features.network_topics.events import people_of, type_of
from node.social import changes


class StreamReader(Protocol):
    """A webhook that has read everything."""

    @property
    def owner(self) -> int: ...

    def note(self, partition: int, offset: int, kind: str) -> None:
        """Take a record that may be for it."""

    def read_again(self) -> None:
        """Some records may have been missed: compare the positions with `ends` again."""


class StreamWatch:
    def __init__(self, partitions: int) -> None:
        self.ends = [1] * partitions  # of each stream the next offset
        self._readers: dict[int, list[StreamReader]] = {}  # by owner

    def join(self, reader: StreamReader) -> None:
        """Add a reader whose positions are not behind `ends`."""
        self._readers.setdefault(reader.owner, []).append(reader)

    def leave(self, reader: StreamReader) -> None:
        """Does nothing for one that has not joined."""
        others = [other for other in self._readers.pop(reader.owner, ()) if other is not reader]
        if others:
            self._readers[reader.owner] = others

    def changed(self, records: Sequence[StreamRecord]) -> None:
        """Take new records, after their commit."""
        for record in records:
            expected = self.ends[record.partition]
            if record.offset > expected:
                self.read_again()  # before `ends` moves on, because the readers do not know what was missed
            self.ends[record.partition] = max(expected, record.offset + 1)
            if not self._readers:
                continue
            change = changes.decode(record.body)
            kind, people = type_of(change), people_of(change)
            if kind:
                for owner in self._readers if people is None else people:
                    for reader in self._readers.get(owner, ()):
                        reader.note(record.partition, record.offset, kind)

    def installed(self, partition: int, end: int) -> None:
        """A snapshot has replaced the rows of a partition."""
        self.read_again()
        self.ends[partition] = end

    def read_again(self) -> None:
        readers = [reader for readers in self._readers.values() for reader in readers]
        self._readers.clear()
        for reader in readers:
            reader.read_again()

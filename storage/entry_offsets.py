"""Remembers where the entries of each partition are in the journal; pure.

A lagging follower needs some entries of one partition, which are scattered among those of all others.
Searching for them takes a quarter of a second in a full segment, so the offset of each entry is remembered:
four bytes each, 1 MB for a segment. Indexes are consecutive except where a leader was replaced, so only the
first index of each run is stored.
"""

from array import array
from collections.abc import Iterator, Sequence
from typing import Final

from storage.entries import PREFIX_BYTES, Entry, HardState, Record, Truncation

_NO_INDEX: Final = -1
_CUT: Final = -1


class _PartitionOffsets:
    """The entries of one partition in one segment.

    `offsets` has the offset of each entry, in the order of the file. An event (position, index, cut) comes
    before the entry at that position. It means that a run of entries begins with this index or, if `cut`,
    that all earlier entries from this index on are void.
    """

    __slots__ = ("events", "next", "offsets")

    def __init__(self) -> None:
        self.offsets = array("I")  # segments are far smaller than 4 GiB
        self.events: list[tuple[int, int, bool]] = []  # (position, index, cut)
        self.next = _NO_INDEX  # the next index of the current run


class EntryOffsets:
    """The entries of one segment. Add the records in the order of the file."""

    __slots__ = ("_places",)

    def __init__(self) -> None:
        self._places: dict[int, _PartitionOffsets] = {}

    def add(self, records: Sequence[Record], offset: int) -> None:
        """Add consecutive records, the first of which is at `offset`. This is a hot path, so it makes few
        function calls."""
        places = self._places
        for record in records:
            if type(record) is Entry:
                partition, _, index, command = record
                place = places.get(partition)
                if place is None:
                    place = places[partition] = _PartitionOffsets()
                if index != place.next:
                    place.events.append((len(place.offsets), index, False))
                place.next = index + 1
                place.offsets.append(offset)
                offset += PREFIX_BYTES + len(command)
            elif type(record) is HardState:
                offset += PREFIX_BYTES + len(record.vote)
            elif type(record) is Truncation:
                place = places.setdefault(record.partition, _PartitionOffsets())
                place.events.append((len(place.offsets), record.index, True))
                place.next = _NO_INDEX
                offset += PREFIX_BYTES

    def last_indexes(self) -> dict[int, int]:
        """Return the greatest index of each partition in the segment, including void entries."""
        last: dict[int, int] = {}
        for partition, place in self._places.items():
            ends = [index + count - 1 for index, count, _ in _events(place) if count]
            if ends:
                last[partition] = max(ends)
        return last


def find_entries(
    segments: Sequence[EntryOffsets], partition: int, first: int, last: int
) -> Iterator[tuple[int, int]]:
    """Find the current entries `first`, `first + 1`, … up to `last` or the first gap. Entries that later
    records replaced or made void are skipped. Yields (number of the segment, offset)."""
    runs: list[tuple[int, int, int, int]] = []  # latest first: (index, end index, segment, position)
    void_from = last + 1
    for number in range(len(segments) - 1, -1, -1):
        place = segments[number]._places.get(partition)
        if place is None:
            continue
        for index, count, position in _events(place):
            if position == _CUT:
                void_from = min(void_from, index)
            elif first < min(index + count, void_from):
                runs.append((index, min(index + count, void_from), number, position))
    for next_index in range(first, last + 1):
        for index, stop, number, position in runs:
            if index <= next_index < stop:
                yield number, segments[number]._places[partition].offsets[position + next_index - index]
                break
        else:
            return


def _events(place: _PartitionOffsets) -> Iterator[tuple[int, int, int]]:
    """Iterate over runs and cuts, latest first: (first index, number of entries, position) for a run, (index,
    0, _CUT) for a cut."""
    end = len(place.offsets)
    for position, index, cut in reversed(place.events):
        yield (index, 0, _CUT) if cut else (index, end - position, position)
        end = position

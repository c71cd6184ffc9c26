"""Positions in a topic: the next offset of each partition that is read; pure.

As text, a position is `0:42,1:17`: partitions with their next offsets. It is the `next` of a page and the id
of an event, it is the same on all nodes, and people can write one by hand. A page begins with the partition
that comes first, so that partitions with many records take turns.

Offsets of built-in topics would tell how much happens on the site, so their positions are packed as numbers,
which are then encrypted.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

Position = dict[int, int]  # partition → its next offset; the order matters

OFFSET_DIGITS_MAX: Final = 18
_ONE: Final = rf"[0-9]{{1,3}}:[0-9]{{1,{OFFSET_DIGITS_MAX}}}"
_TEXT: Final = re.compile(rf"{_ONE}(?:,{_ONE})*")
_NOT_READ: Final = -1


def encode(position: Mapping[int, int]) -> str:
    return ",".join([f"{number}:{offset}" for number, offset in position.items()])


def decode(text: str, partitions: int) -> Position:
    """Raises ValueError, with a text that describes the expected format."""
    if not _TEXT.fullmatch(text):
        raise ValueError("expected first, now, a time such as 2027-01-15T08:00:00Z, or the `next` of a page")
    pairs = [pair.partition(":") for pair in text.split(",")]
    position = {int(number): int(offset) for number, _, offset in pairs}
    if max(position) >= partitions:
        raise ValueError(f"there is no partition {max(position)}; this topic has {partitions}")
    return position


def pack(position: Mapping[int, int], partitions: int) -> list[int]:
    """Return the first partition, then the offset of each one in the order of their numbers."""
    return [next(iter(position), 0), *(position.get(number, _NOT_READ) for number in range(partitions))]


def unpack(numbers: Sequence[int], partitions: int) -> Position:
    """Raises ValueError for numbers of another topic."""
    if len(numbers) != partitions + 1:
        raise ValueError(f"{len(numbers) - 1} offsets for {partitions} partitions")
    position = {number: offset for number, offset in enumerate(numbers[1:]) if offset != _NOT_READ}
    return begin_with(position, numbers[0])


def begin_with(position: Mapping[int, int], first: int) -> Position:
    """Return the same position, so that the next page begins with the partition `first`, or the one after
    it."""
    return {number: position[number] for number in _in_turn(position, first)}


def _in_turn(numbers: Iterable[int], first: int) -> list[int]:
    return sorted(numbers, key=lambda number: (number < first, number))

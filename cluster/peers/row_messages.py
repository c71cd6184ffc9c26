"""The parts of the messages with which nodes read partitions that others hold (`cluster.row_cache`); pure."""

import msgspec

Rows = list[tuple[bytes, bytes]]
Range = tuple[bytes, bytes, bool, int]  # start, stop, whether it is read from its end, and rows at most


class _Part(msgspec.Struct, array_like=True, frozen=True):
    pass


class Notice(_Part, frozen=True):
    """The changes of a partition after the index `since`, up to `index`. If both are equal, the sender does
    not know what came before."""

    partition: int
    since: int
    index: int
    stream_next: int  # the offset that the next record of the change stream gets
    written: list[bytes] = []  # keys
    carried: list[tuple[bytes, bytes | None]] = []  # further keys, with their new values
    records: list[tuple[int, bytes]] = []  # of the change stream, with their offsets


class Wanted(_Part, frozen=True):
    """Asks for rows as they were at `index`. A holder that cannot show that moment answers with a later
    one."""

    partition: int
    index: int
    keys: list[bytes] = []
    ranges: list[Range] = []
    # With one of these, the answer is for the newest moment, after the holder has waited …
    reaches: int = 0  # … for this index,
    receives: tuple[int, int] | None = None  # … for a message, by source and sequence,
    confirms: bool = False  # … or for all acknowledged writes.


class Found(_Part, frozen=True):
    """Answers the first keys and ranges of a `Wanted`: fewer than all if they are large."""

    index: int  # 0: the receiver does not hold the partition, or lags
    notice: Notice | None = None  # leads from the wanted index to `index`, if they differ
    values: list[bytes | None] = []
    pieces: list[tuple[bytes, bytes, Rows]] = []  # all rows from the first bound up to the second

"""The state of a partition as a stream of bytes, for followers that need entries that the journal no longer
has.

    length u32, big-endian | msgpack array [tag, …fields]

| tag | piece | fields                                                                                  |
|-----|-------|-----------------------------------------------------------------------------------------|
| 1   | Begin | format, partition, index, term, head bin, voters [bin], learners [bin], members_since   |
| 2   | Rows  | [key bin, value bin, key bin, value bin, …], in the order of the keys                   |
| 3   | End   | number of rows, BLAKE3 of all bytes before this piece                                   |

There is one Begin, any number of Rows, and one End. Rows are sent as stored in the shard, with their
checksums, since replicas are equal byte for byte. Files of received states have the same format. Each piece
contains its length, so the stream may be divided anywhere.

Rows contains all rows in the range of the partition, including mailboxes; the head is in Begin.
"""

from collections.abc import Generator, Iterable, Iterator
from operator import lt
from typing import Final

import msgspec
from blake3 import blake3

from cluster.partition.keys import GROUPS, HEADS, HEADS_PARTITION, GroupKey, GroupRow, Head, HeadKey
from cluster.raft.messages import Configuration
from storage.keys import partition_range
from storage.records import RecordDamaged, check_intact
from storage.rows import Reader

FORMAT: Final = 1
# Of rows, unless a single row is longer; with its frame, a piece has less than 256 KiB.
PIECE_BYTES: Final = 240 << 10
PIECE_BYTES_MAX: Final = 32 << 20  # of an accepted piece; rows are much smaller
STATE_BYTES_MAX: Final = 64 << 30  # of one partition, unless the receiver sets a lower limit
DIGEST_BYTES: Final = 32
_LENGTH_BYTES: Final = 4


class StateDamaged(Exception):
    """The bytes are not a complete state of the partition, which is the fault of the sender or the
    network."""


class StateTooLarge(Exception):
    """The state has more bytes than the receiver accepts."""


class StateTooNew(Exception):
    """The format is newer than this program."""


class Begin(msgspec.Struct, array_like=True, frozen=True, tag=1):
    format: int
    partition: int
    index: int  # of the last applied entry
    term: int  # of that entry
    head: bytes  # the row of the head, as stored in the shard
    voters: tuple[bytes, ...]
    learners: tuple[bytes, ...]
    members_since: int  # index of the entry that set these members

    @property
    def configuration(self) -> Configuration:
        return Configuration(self.voters, self.learners)


class Rows(msgspec.Struct, array_like=True, frozen=True, tag=2):
    flat: list[bytes]  # key, value, key, value, …


class End(msgspec.Struct, array_like=True, frozen=True, tag=3):
    rows: int
    digest: bytes


Piece = Begin | Rows | End

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Piece).decode


def state_pieces(rows: Reader, partition: int, founder: Configuration) -> Generator[bytes]:
    """Yield the stream, from one consistent view of a shard's rows. `founder` replaces the members if the
    rows name none yet.

    Raises storage.records.RecordDamaged instead of sending a damaged row.
    """
    hashed = blake3()
    opening = _framed(_begin(rows, partition, founder))
    hashed.update(opening)
    yield opening
    count = size = 0
    flat: list[bytes] = []
    for key, value in rows.scan(*partition_range(partition)):
        check_intact(key, value)
        flat += (key, value)
        count += 1
        size += len(key) + len(value)
        if size >= PIECE_BYTES:
            piece = _framed(Rows(flat))
            hashed.update(piece)
            yield piece
            flat, size = [], 0
    if flat:
        piece = _framed(Rows(flat))
        hashed.update(piece)
        yield piece
    yield _framed(End(count, hashed.digest()))


def _begin(rows: Reader, partition: int, founder: Configuration) -> Begin:
    key = HeadKey(HEADS_PARTITION, partition)
    encoded = key.encode()
    head = rows.get(encoded)
    if head is None:
        head = HEADS.codec.encode(encoded, Head())
    decoded = HEADS.codec.decode(encoded, head)
    group = GROUPS.get(rows, GroupKey(HEADS_PARTITION, partition))
    if group is None:
        group = GroupRow(founder.voters, founder.learners, 0)
    return Begin(
        FORMAT, partition, decoded.applied, decoded.term, head, group.voters, group.learners, group.index
    )


def _framed(piece: Piece) -> bytes:
    body = _encode(piece)
    return len(body).to_bytes(_LENGTH_BYTES, "big") + body


class StateCheck:
    """Checks a stream while it is received, in portions of any size, and returns its pieces. The state is
    complete only when `end` is set."""

    def __init__(self, partition: int, *, bytes_max: int = STATE_BYTES_MAX) -> None:
        self.begin: Begin | None = None
        self.end: End | None = None
        self.received_bytes = 0
        self._partition = partition
        self._bytes_max = bytes_max
        self._buffer = bytearray()
        self._hashed = blake3()
        self._rows = 0
        self._last_key = b""

    def feed(self, data: bytes) -> list[Piece]:
        """Raises StateDamaged, StateTooLarge, StateTooNew; after that it must not be used."""
        self.received_bytes += len(data)
        if self.received_bytes > self._bytes_max:
            raise StateTooLarge(f"the state of partition {self._partition} has over {self._bytes_max} bytes")
        self._buffer += data
        pieces = []
        while (body := self._next()) is not None:
            try:
                piece: Piece = _decode(body)
            except msgspec.DecodeError as error:
                raise self._damaged(f"a piece of {len(body)} bytes cannot be decoded: {error}") from error
            self._take(piece, body)
            pieces.append(piece)
        return pieces

    def finish(self) -> Begin:
        """Return the beginning of the state at the end of the stream. Raises StateDamaged if it is
        incomplete."""
        if self.end is None or self.begin is None or self._buffer:
            raise self._damaged(f"it is cut off after {self.received_bytes} bytes")
        return self.begin

    def _next(self) -> bytes | None:
        if len(self._buffer) < _LENGTH_BYTES:
            return None
        length = int.from_bytes(self._buffer[:_LENGTH_BYTES], "big")
        if length > PIECE_BYTES_MAX:
            raise self._damaged(f"a piece of {length} bytes: expected at most {PIECE_BYTES_MAX}")
        if len(self._buffer) < _LENGTH_BYTES + length:
            return None
        body = bytes(self._buffer[_LENGTH_BYTES : _LENGTH_BYTES + length])
        del self._buffer[: _LENGTH_BYTES + length]
        return body

    def _take(self, piece: Piece, body: bytes) -> None:
        if (self.begin is None) != isinstance(piece, Begin) or self.end is not None:
            raise self._damaged(f"a {type(piece).__name__} piece in the wrong place")
        match piece:
            case Begin():
                self._take_begin(piece)
            case Rows():
                self._take_rows(piece.flat)
            case End():
                if (piece.rows, piece.digest) != (self._rows, self._hashed.digest()):
                    raise self._damaged(f"its {self._rows} rows differ from the {piece.rows} that were sent")
                self.end = piece
        self._hashed.update(len(body).to_bytes(_LENGTH_BYTES, "big") + body)

    def _take_begin(self, begin: Begin) -> None:
        if begin.format > FORMAT:
            raise StateTooNew(f"the state of partition {begin.partition} has format {begin.format}")
        if begin.partition != self._partition:
            raise self._damaged(f"it belongs to partition {begin.partition}")
        try:
            head = HEADS.codec.decode(HeadKey(HEADS_PARTITION, begin.partition).encode(), begin.head)
        except RecordDamaged as error:
            raise self._damaged(str(error)) from error
        if (head.applied, head.term) != (begin.index, begin.term):
            raise self._damaged(f"it has index {begin.index}, but its head {head.applied}")
        self.begin = begin

    def _take_rows(self, flat: list[bytes]) -> None:
        keys = flat[::2]
        first, end = partition_range(self._partition)
        if not keys or len(flat) % 2:
            raise self._damaged(f"a piece with {len(keys)} keys and {len(flat) - len(keys)} values")
        if not (max(first, self._last_key) < keys[0] and keys[-1] < end):
            raise self._damaged(
                f"rows from {keys[0].hex()} to {keys[-1].hex()} are not the next ones of the partition"
            )
        if not all(map(lt, keys, keys[1:])):
            raise self._damaged(f"rows from {keys[0].hex()} to {keys[-1].hex()} are out of order")
        self._rows += len(keys)
        self._last_key = keys[-1]

    def _damaged(self, why: str) -> StateDamaged:
        return StateDamaged(f"the state of partition {self._partition}: {why}")


def read_state(partition: int, data: Iterable[bytes]) -> Iterator[Piece]:
    """Yield the pieces of a stored stream. Raises StateDamaged, at the end at the latest."""
    check = StateCheck(partition)
    for portion in data:
        yield from check.feed(portion)
    check.finish()

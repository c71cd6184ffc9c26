"""How the records of a batch are encoded; pure.

Batches are stored as they were sent. Those of the API are PACKED: msgpack, which is fast to read and write
in Python. Those of Kafka's clients are KAFKA: record batches of version 2, possibly compressed. A batch with
gaps between its offsets, as compaction leaves them, is SPARSE.

PACKED and SPARSE batches are compressed where they arrive, and DEFLATED is added to their format. JSON then
needs a third of the space: in the journal, the rows, the segments and on the way between nodes. `decode`
takes all of them. The size before the compression is stored, too, so that readers can limit what they get.

    data = encode([Record(b"match-7", b'{"goals": 2}')])
    decode(Stored(first=40, count=1, at_ms=…, format=PACKED, data=data))   # [(40, Record(…))]
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

import msgspec
from isal import isal_zlib
from isal.igzip_lib import IsalError

PACKED: Final = 1
KAFKA: Final = 2
SPARSE: Final = 3
DEFLATED: Final = 0x10  # added to the format of a compressed batch

COMPRESSED_BYTES_MIN: Final = 512  # of a batch that is compressed: shorter ones do not get much smaller
COMPRESSION: Final = 1  # of 0 to 3; higher levels save 1 % more of JSON
RECORD_BYTES: Final = 100  # of a record in JSON, besides its content: the names of its fields, and its time
_RAW: Final = -15  # deflate without a checksum, since rows and segments have one


class Record(msgspec.Struct, array_like=True, frozen=True, gc=False):
    key: bytes | None
    value: bytes | None  # None: in a compacted topic, deletes the key
    headers: tuple[tuple[str, bytes], ...] = ()
    at_ms: int = 0  # the time that the writer gave; 0: when it was appended


class Stored(msgspec.Struct, frozen=True):
    """A batch as readers get it."""

    first: int  # the offset of the first record
    count: int  # records; SPARSE batches cover more offsets
    at_ms: int  # when it was appended
    format: int
    data: bytes
    inflated: int = 0  # bytes of the data before it was compressed; 0: it is not


_encode: Final = msgspec.msgpack.Encoder().encode
_decode: Final = msgspec.msgpack.Decoder(list[Record]).decode
_decode_sparse: Final = msgspec.msgpack.Decoder(list[tuple[int, Record]]).decode


def encode(records: Sequence[Record]) -> bytes:
    """Return the data of a PACKED batch."""
    return _encode(records)


def encode_sparse(records: Iterable[tuple[int, Record]]) -> bytes:
    """Return the data of a SPARSE batch. The number of each record is its offset after the first one."""
    return _encode(list(records))


def stored_bytes(batch: Stored) -> int:
    return len(batch.data)


def reader_bytes(batch: Stored) -> int:
    """Roughly what a batch costs those who read its records. A megabyte can be stored in some bytes."""
    return (batch.inflated or len(batch.data)) + RECORD_BYTES * batch.count


class Compressed(NamedTuple):
    format: int
    data: bytes
    inflated: int = 0


def compress(format: int, data: bytes) -> Compressed:
    """Return how to store a batch: compressed, if that saves a tenth."""
    if format in (PACKED, SPARSE) and len(data) >= COMPRESSED_BYTES_MIN:
        deflated = isal_zlib.compress(data, COMPRESSION, _RAW)
        if len(deflated) < len(data) - len(data) // 10:
            return Compressed(format | DEFLATED, deflated, len(data))
    return Compressed(format, data)


def _inflate(data: bytes, size: int) -> bytes:
    """No more than `size` bytes, which a damaged batch could have."""
    try:
        inflated: bytes = isal_zlib.decompressobj(_RAW).decompress(data, max(size, 1))
    except IsalError as error:  # type: ignore[misc]  # the stub declares it as a value
        raise msgspec.DecodeError(str(error)) from None
    return inflated


def decode(batch: Stored) -> Iterator[tuple[int, Record]]:
    """Return the records with their offsets. Raises msgspec.DecodeError for damaged data, which clients can
    send."""
    format, data = batch.format, batch.data
    if format & DEFLATED:
        format, data = format - DEFLATED, _inflate(data, batch.inflated)
    if format == PACKED:
        return zip(range(batch.first, batch.first + batch.count), _decode(data), strict=True)
    if format == SPARSE:
        return ((batch.first + number, record) for number, record in _decode_sparse(data))
    if format == KAFKA:
        # Imported here because it needs libraries that most processes never use.
        from node.features.topics import kafka_batches

        return kafka_batches.decode(data, batch.first, Record)
    raise msgspec.DecodeError(f"a batch of the unknown format {batch.format}")

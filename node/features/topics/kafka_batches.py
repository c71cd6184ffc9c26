"""Record batches of Kafka's clients (version 2 of the format); pure.

They are stored as they came, compressed or not. Only their first offset is written into them when they are
read: it lies outside of the checksum. Records of the API become such batches for Kafka's clients, and the
other way around.

A client can send anything, so a batch is checked once, before it is stored. Reading does not rely on that: it
returns offsets and times within their limits, or an error.

    checked = check(data)                            # raises BadBatch
    check_records(data)                              # the same
    with_offset(data, first=40, epoch=3)                   # the bytes for a client
    decode(data, 40, Record)                         # [(40, Record(…))]
    encode([(40, Record(…))], first=40, end=41, at_ms=…)
"""

import zlib
from collections.abc import Callable, Iterable, Iterator
from struct import Struct, error
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

import msgspec

from cluster.late_imports import LateModule
from node.features.topics.state.logs import BATCH_BYTES_MAX, RECORDS_MAX
from node.features.topics.state.rows import INFLATED_BYTES_MAX
from node.social.people import TIME_MS_MAX

if TYPE_CHECKING:
    import cramjam
    import crc32c
else:
    cramjam = LateModule("cramjam")
    crc32c = LateModule("crc32c")

# First offset, length after this field, epoch, version, checksum, attributes, last offset as a difference to
# the first, first and newest time, producer, its epoch, its sequence, number of records.
_HEADER: Final = Struct(">qiibIhiqqqhii")
_LENGTH_END: Final = 12
_CHECKED_FROM: Final = 21  # the checksum covers everything after it
_OFFSET: Final = Struct(">q")
_EPOCH: Final = Struct(">i")
_EPOCH_AT: Final = 12
_VERSION: Final = 2
_COMPRESSION: Final = 7  # the lowest bits of the attributes
_TIMED_BY_SERVER: Final = 1 << 3  # only servers write this
_TRANSACTIONAL: Final = 1 << 4
_CONTROL: Final = 1 << 5
_LAST_MAX: Final = (1 << 31) - 1  # compaction can leave longer gaps, which clients cross in several steps
_NO_PRODUCER: Final = -1
_SNAPPY_MAGIC: Final = b"\x82SNAPPY\x00"  # of a stream of blocks, which some clients write
_SNAPPY_HEADER: Final = 16
# A megabyte of zeros takes a few bytes: without a limit, one batch could use up the memory. Four times the
# largest record: clients that collect more before they compress it split the batch.
UNPACKED_BYTES_MAX: Final = INFLATED_BYTES_MAX
RECORD_BYTES_MAX: Final = BATCH_BYTES_MAX  # as over HTTP, where the largest record fills a batch
HEADERS_MAX: Final = 100  # of a record
NO_TIME: Final = -1  # instead of the time of a record

# The numbers at the beginning of a record and between its parts, each with seven bits in a byte.
_LENGTH, _TIME, _NUMBER, _KEY, _VALUE, _HEADERS = _FIELDS = range(6)
_ONE_BYTE: Final = 0x7F  # the largest number with so many bytes
_TWO_BYTES: Final = 0x3FFF

_DAMAGE: Final = (error, IndexError, ValueError, zlib.error)


class Fields(Protocol):
    """What a `node.features.topics.batches.Record` has. That module uses this one."""

    @property
    def key(self) -> bytes | None: ...
    @property
    def value(self) -> bytes | None: ...
    @property
    def headers(self) -> tuple[tuple[str, bytes], ...]: ...
    @property
    def at_ms(self) -> int: ...


class BadBatch(Exception):
    """The client sent something else than one intact batch."""


class InvalidRecords(BadBatch):
    """The batch arrived as it was sent, but its records are not as they must be. Sending it again is
    useless."""


class InvalidTime(InvalidRecords):
    """A record has an impossible time."""


class TooLarge(InvalidRecords):
    """The batch, or one of its records, has too many bytes. Smaller batches may work."""


class Checked(NamedTuple):
    records: int
    producer: int  # -1: none, the batch has no sequence
    epoch: int
    sequence: int
    is_transactional: bool
    is_compressed: bool


def check(data: bytes | memoryview) -> Checked:
    """Check everything outside of the records. Raises BadBatch."""
    if len(data) < _HEADER.size:
        raise BadBatch(f"a batch has at least {_HEADER.size} bytes")
    _, length, _, version, checksum, attributes, delta, _, _, producer, epoch, sequence, count = (
        _HEADER.unpack_from(data)
    )
    if version != _VERSION:
        raise BadBatch(f"record batches of version {version} are not supported")
    if length + _LENGTH_END != len(data):
        raise BadBatch("want exactly one batch for each partition")
    if crc32c.crc32c(data[_CHECKED_FROM:]) != checksum:
        raise BadBatch("the checksum does not match")
    if count < 1 or count != delta + 1 or attributes & _CONTROL:
        raise InvalidRecords("want a batch of records without gaps")
    if count > RECORDS_MAX:
        raise TooLarge(f"{count} records: want at most {RECORDS_MAX}")
    if producer >= 0 and (epoch < 0 or sequence < 0):
        raise InvalidRecords("want a sequence from 0 on")
    if attributes & _TIMED_BY_SERVER:
        raise InvalidTime("want the times of the records, not that of the server")
    is_transactional, is_compressed = bool(attributes & _TRANSACTIONAL), bool(attributes & _COMPRESSION)
    return Checked(count, producer, epoch, sequence, is_transactional, is_compressed)


def check_records(data: bytes | memoryview) -> int:
    """Check the records of a batch, after `check`: their offsets have no gaps, and all numbers are within
    their limits. Takes a microsecond for each, and the time to decompress them. Returns how many bytes they
    have then. Raises BadBatch."""
    header = _HEADER.unpack_from(data)
    attributes, first_ms, count = header[5], header[7], header[12]
    try:
        body = _unpack(attributes & _COMPRESSION, bytes(data[_HEADER.size :]))
        _check_records(body, first_ms, count)
    except BadBatch:
        raise
    except (*_DAMAGE, cramjam.DecompressionError) as wrong:
        raise InvalidRecords(f"the records cannot be read: {wrong}") from None
    return len(body)


def _check_records(body: bytes, first_ms: int, count: int) -> None:
    """Numbers keep their sign in the lowest bit here, so this reads nearly all of them without a call."""
    at = end = 0
    for number in range(count):
        for field in _FIELDS:
            value = body[at]
            at += 1
            if value > _ONE_BYTE:
                value += (body[at] << 7) - _ONE_BYTE - 1
                at += 1
                if value > _TWO_BYTES:
                    value, at = _read_unsigned(body, at - 2)
            if field >= _KEY:
                if field == _HEADERS:
                    if value:
                        at = _check_headers(body, at, value)
                elif not value & 1:  # otherwise, there is none
                    at += value >> 1
            elif field == _NUMBER:
                if value != number << 1:
                    raise InvalidRecords("want records whose offsets have no gaps")
            elif field == _TIME:
                if not NO_TIME <= first_ms + ((value >> 1) ^ -(value & 1)) <= TIME_MS_MAX:
                    raise InvalidTime(f"the time of record {number} is not between 1970 and 9999")
            else:
                end = at + (value >> 1)
                if value & 1 or end - at > RECORD_BYTES_MAX:
                    raise TooLarge(f"record {number}: want at most {RECORD_BYTES_MAX} bytes")
                at += 1  # the attributes, which have no meaning yet
        if at != end:
            raise InvalidRecords(f"record {number} has another length than it says")
    if at != len(body):
        raise InvalidRecords(f"there are bytes after the last of {count} records")


def _check_headers(body: bytes, at: int, value: int) -> int:
    """Returns where they end."""
    if value & 1 or value >> 1 > HEADERS_MAX:
        raise InvalidRecords(f"want at most {HEADERS_MAX} headers for each record")
    for _ in range(value >> 1):
        name, at = _read_bytes(body, at)
        if name is None:
            raise InvalidRecords("want headers with names")
        name.decode()
        _, at = _read_bytes(body, at)
    return at


def with_offset(data: bytes, first: int, epoch: int) -> bytearray:
    """Return the batch with the offset that its first record got."""
    placed = bytearray(data)
    _OFFSET.pack_into(placed, 0, first)
    _EPOCH.pack_into(placed, _EPOCH_AT, epoch)
    return placed


# --- writing -------------------------------------------------------------------------------------------
def encode(records: Iterable[tuple[int, Fields]], first: int, end: int, at_ms: int, epoch: int = 0) -> bytes:
    """Return a batch that covers the offsets from `first` to before `end`. `at_ms`: the time of records
    without one."""
    out, count, newest_ms = bytearray(), 0, at_ms
    for offset, record in records:
        record_ms = record.at_ms or at_ms
        newest_ms = max(newest_ms, record_ms)
        count += 1
        body = bytearray(1)  # no attributes
        body += _signed(record_ms - at_ms)
        body += _signed(offset - first)
        _add(body, record.key)
        _add(body, record.value)
        body += _signed(len(record.headers))
        for name, value in record.headers:
            _add(body, name.encode())
            _add(body, value)
        out += _signed(len(body))
        out += body
    head = bytearray(_HEADER.size)
    length = len(head) + len(out) - _LENGTH_END
    _HEADER.pack_into(
        head, 0, first, length, epoch, _VERSION, 0, 0, min(end - first - 1, _LAST_MAX), at_ms, newest_ms,
        _NO_PRODUCER, -1, -1, count,
    )  # fmt: skip
    checksum = crc32c.crc32c(out, crc32c.crc32c(head[_CHECKED_FROM:]))
    head[_CHECKED_FROM - 4 : _CHECKED_FROM] = checksum.to_bytes(4, "big")
    return bytes(head + out)


def _signed(value: int) -> bytes:
    """Return a number of up to 64 bits in groups of seven, the lowest first; its sign is the lowest bit."""
    value = value << 1 if value >= 0 else (-value << 1) - 1
    if value < 0x80:
        return value.to_bytes(1, "big")
    out = bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def _add(body: bytearray, value: bytes | None) -> None:
    if value is None:
        body += _signed(-1)
    else:
        body += _signed(len(value))
        body += value


# --- reading -------------------------------------------------------------------------------------------
def decode[T](data: bytes, first: int, record: Callable[..., T]) -> Iterator[tuple[int, T]]:
    """Yield the records with their offsets, which grow and do not leave the batch. Raises
    msgspec.DecodeError: stored batches may contain anything."""
    try:
        header = _HEADER.unpack_from(data)
        attributes, last, first_ms, count = header[5], header[6], header[7], header[12]
        body = _unpack(attributes & _COMPRESSION, data[_HEADER.size :])
        yield from _records(body, first, last, first_ms, count, record)
    except (*_DAMAGE, cramjam.DecompressionError, BadBatch) as wrong:
        raise msgspec.DecodeError(f"a damaged batch of a Kafka client: {wrong}") from None


def _records[T](
    body: bytes, first: int, last: int, first_ms: int, count: int, record: Callable[..., T]
) -> Iterator[tuple[int, T]]:
    at, before = 0, -1
    for _ in range(count):
        length, at = _read_signed(body, at)
        elapsed_ms, at = _read_signed(body, at + 1)
        number, at = _read_signed(body, at)
        if not before < number <= last or length > RECORD_BYTES_MAX:
            raise ValueError(f"record {number} of {length} bytes after record {before}")
        before = number
        key, at = _read_bytes(body, at)
        value, at = _read_bytes(body, at)
        headers, at = _read_signed(body, at)
        if headers > HEADERS_MAX:
            raise ValueError(f"{headers} headers")
        pairs = []
        for _ in range(headers):
            name, at = _read_bytes(body, at)
            content, at = _read_bytes(body, at)
            pairs.append(((name or b"").decode(), content or b""))
        at_ms = min(max(0, first_ms + elapsed_ms), TIME_MS_MAX)
        yield first + number, record(key, value, tuple(pairs), at_ms)


def _read_signed(body: bytes, at: int) -> tuple[int, int]:
    value = body[at]
    if value > _ONE_BYTE:
        value, at = _read_unsigned(body, at)
    else:
        at += 1
    return (value >> 1) ^ -(value & 1), at


def _read_unsigned(body: bytes, at: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        byte = body[at]
        at += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, at
        shift += 7
        if shift > 63:
            raise ValueError("a number with more than 64 bits")


def _read_bytes(body: bytes, at: int) -> tuple[bytes | None, int]:
    length, at = _read_signed(body, at)
    if length < 0:
        return None, at
    if at + length > len(body):
        raise ValueError("a record that is longer than its batch")
    return body[at : at + length], at + length


def _unpack(compression: int, data: bytes) -> bytes:
    match compression:
        case 0:
            return data
        case 1:
            inflating = zlib.decompressobj(wbits=31)
            unpacked = inflating.decompress(data, UNPACKED_BYTES_MAX)
            if inflating.unconsumed_tail:
                raise _too_large()
            return unpacked
        case 2:
            return _unpack_snappy(data)
        case 3:
            return _bounded(cramjam.lz4.decompress, data)
        case 4:
            return _bounded(cramjam.zstd.decompress, data)
    raise ValueError(f"the unknown compression {compression}")


def _too_large() -> TooLarge:
    return TooLarge(f"want at most {UNPACKED_BYTES_MAX} bytes of records before compression")


def _bounded(decompress: Any, data: bytes) -> bytes:
    try:
        return bytes(decompress(data, max_output_size=UNPACKED_BYTES_MAX))
    except cramjam.OutputLimitExceededError:
        raise _too_large() from None


def _unpack_snappy(data: bytes) -> bytes:
    if not data.startswith(_SNAPPY_MAGIC):
        return _unpack_block(data)
    out, at = bytearray(), _SNAPPY_HEADER
    while at < len(data):
        end = at + 4 + int.from_bytes(data[at : at + 4], "big")
        out += _unpack_block(data[at + 4 : end])
        at = end
        if len(out) > UNPACKED_BYTES_MAX:
            raise _too_large()
    return bytes(out)


def _unpack_block(data: bytes) -> bytes:
    if cramjam.snappy.decompress_raw_len(data) > UNPACKED_BYTES_MAX:
        raise _too_large()
    return bytes(cramjam.snappy.decompress_raw(data))

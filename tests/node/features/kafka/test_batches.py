"""Record batches of Kafka's clients: their checks, and conversion in both directions."""

import random
import zlib
from struct import pack

import cramjam
import msgspec
import pytest
from crc32c import crc32c

from node.features.kafka.stored_batches import for_kafka, kafka_bytes, page_for_kafka
from node.features.topics.batches import (
    KAFKA,
    PACKED,
    SPARSE,
    Record,
    Stored,
    compress,
    decode,
    encode,
    encode_sparse,
)
from node.features.topics.compaction import BatchJoiner
from node.features.topics.kafka_batches import (
    HEADERS_MAX,
    RECORD_BYTES_MAX,
    TIME_MS_MAX,
    UNPACKED_BYTES_MAX,
    BadBatch,
    InvalidRecords,
    InvalidTime,
    TooLarge,
    check,
    check_records,
    with_offset,
)
from node.features.topics.kafka_batches import encode as encode_for_kafka
from node.features.topics.log_reads import Fetched
from node.features.topics.segments import SegmentWriter, decode_batches

RECORDS = (
    Record(b"match-7", b'{"goals": 1}', (("type", b"goal"), ("", b"")), 1_700_000_000_000),
    Record(None, b"x" * 300, (), 1_700_000_000_005),
    Record(b"match-7", None, (), 1_600_000_000_000),
)


def batch(records=RECORDS, first=40):
    return encode_for_kafka(
        zip(range(first, first + len(records)), records, strict=True), first, first + 3, 5
    )


def stored(data, first=40, format=KAFKA):
    return Stored(first, 3, 1_700_000_000_009, format, data)


def varint(value):
    """As in records: the sign is the lowest bit."""
    value, out = value << 1 if value >= 0 else (-value << 1) - 1, bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    return bytes((*out, value))


def record(number, elapsed_ms=0, value=b"x", headers=(), *, length=0):
    body = b"\0" + varint(elapsed_ms) + varint(number) + varint(-1) + varint(len(value)) + value
    body += varint(len(headers)) + b"".join(varint(len(part)) + part for one in headers for part in one)
    return varint(len(body) + length) + body


def made(*records, count=None, first_ms=1_700_000_000_000, attributes=0, delta=None, producer=(-1, -1, -1)):
    """A batch with the right checksum, whatever its records are."""
    count = len(records) if count is None else count
    delta = count - 1 if delta is None else delta
    body = b"".join(records)
    rest = pack(">hiqqqhii", attributes, delta, first_ms, first_ms, *producer, count) + body
    return pack(">qiibI", 0, len(rest) + 9, 0, 2, crc32c(rest)) + rest


def test_records_of_the_api_become_batches_and_back():
    for data, format in ((encode(RECORDS), PACKED), (encode_sparse(enumerate(RECORDS)), SPARSE)):
        found = for_kafka(stored(data, format=format), 43, 7)
        assert check(found).records == 3
        assert list(decode(stored(bytes(found)))) == list(zip(range(40, 43), RECORDS, strict=True))


def test_gaps_of_compaction_remain():
    data = encode_sparse([(1, RECORDS[0]), (4, RECORDS[1])])
    found = for_kafka(Stored(40, 2, 9, SPARSE, data), 48, 0)
    assert [offset for offset, _ in decode(stored(found))] == [41, 44]
    last = int.from_bytes(found[23:27], "big")
    assert 40 + last == 47  # clients continue after it


def test_pages_count_what_batches_have_for_kafka():
    """Those of the API are compressed, and may become a thousand times larger."""
    packed = Stored(0, 1, 9, *compress(PACKED, encode([Record(None, bytes(1 << 20))])))
    assert len(packed.data) < 10_000
    assert len(page_for_kafka(Fetched([packed], 1), 0)) <= kafka_bytes(packed) < 2 << 20
    assert page_for_kafka(Fetched([], 7), 0) == b""


def test_clients_cross_a_very_long_gap_in_steps():
    found = for_kafka(Stored(40, 1, 9, SPARSE, encode_sparse([(0, RECORDS[0])])), 1 << 40, 0)
    assert int.from_bytes(found[23:27], "big") == (1 << 31) - 1


def test_only_the_offset_is_written_into_a_batch():
    data = batch()
    placed = with_offset(data, 1000, 3)
    assert (placed[:8], placed[12:16]) == ((1000).to_bytes(8, "big"), (3).to_bytes(4, "big"))
    assert (placed[8:12], placed[16:]) == (data[8:12], data[16:])
    assert check(placed) == check(data)


def test_damaged_batches_are_rejected():
    data = batch()
    rng = random.Random(5)
    for _ in range(300):
        changed = bytearray(data)
        changed[rng.randrange(16, len(data))] ^= 1 << rng.randrange(8)
        with pytest.raises(BadBatch):
            check(changed)
    for wrong in (b"", data[:-1], data + data, data[:60], bytes(100)):
        with pytest.raises(BadBatch):
            check(wrong)


def test_records_that_make_no_sense_are_errors():
    """Their checksum may be right: clients can send anything."""
    data, rng = batch(), random.Random(6)
    for compression in range(8):
        for _ in range(100):
            body = rng.randbytes(rng.randrange(200))
            wrong = bytearray(data[:61]) + body
            wrong[22] = compression
            try:
                found = list(decode(stored(bytes(wrong))))
            except msgspec.DecodeError:
                continue
            assert len(found) <= 3


INVALID = {
    "offset": (InvalidRecords, lambda: made(record(0), record(1 << 62))),
    "repeated offset": (InvalidRecords, lambda: made(record(0), record(0))),
    "first offset": (InvalidRecords, lambda: made(record(1), record(2))),
    "negative offset": (InvalidRecords, lambda: made(record(-1))),
    "time": (InvalidTime, lambda: made(record(0, 1 << 62))),
    "first time": (InvalidTime, lambda: made(record(0), first_ms=TIME_MS_MAX + 1)),
    "negative time": (InvalidTime, lambda: made(record(0, -2), first_ms=0)),
    "time of the server": (InvalidTime, lambda: made(record(0), attributes=8)),
    "headers": (InvalidRecords, lambda: made(record(0, headers=[(b"a", b"")] * (HEADERS_MAX + 1)))),
    "name of a header": (InvalidRecords, lambda: made(record(0, headers=[(b"\xff", b"")]))),
    "long record": (TooLarge, lambda: made(record(0, value=bytes(RECORD_BYTES_MAX)))),
    "length": (InvalidRecords, lambda: made(record(0, length=1), record(1))),
    "rest": (InvalidRecords, lambda: made(record(0), b"x", count=1)),
    "missing record": (InvalidRecords, lambda: made(record(0), count=2)),
    "gap": (InvalidRecords, lambda: made(record(0), record(2), delta=2)),
    "many records": (TooLarge, lambda: made(count=50_001)),
    "sequence": (InvalidRecords, lambda: made(record(0), producer=(7, 0, -1))),
    "compression": (InvalidRecords, lambda: made(record(0), attributes=7)),
    "damaged compression": (InvalidRecords, lambda: made(record(0), attributes=4)),
}


@pytest.mark.parametrize("name", INVALID)
def test_records_are_checked_before_they_are_stored(name):
    """Their checksum is right. Afterwards, readers get numbers within the limits, or an error."""
    error, make = INVALID[name]
    data = make()
    with pytest.raises(error):
        check(data)
        check_records(data)
    try:
        for offset, found in decode(stored(data)):
            assert 40 <= offset < 43 and 0 <= found.at_ms <= TIME_MS_MAX
    except msgspec.DecodeError:
        pass


def test_good_records_pass():
    packed = zlib.compressobj(wbits=31)
    many = b"".join(record(number, number, b"y" * (number % 200)) for number in range(10_000))
    for data in (
        batch(),
        made(record(0, headers=[(b"a", b"b")] * HEADERS_MAX), record(1, value=bytes(1 << 20))),
        made(record(0), first_ms=-1),  # without a time
        made(packed.compress(many) + packed.flush(), count=10_000, attributes=1),
    ):
        check(data)
        size = check_records(data)
        assert len(list(decode(stored(data)))) == check(data).records
    assert size == len(many)  # readers limit their pages by it


def test_no_stored_batch_stops_the_leader_that_joins_them():
    """Whatever the batches contain, a segment can be made of them, and their readers continue after them."""
    rng = random.Random(7)
    numbers = (0, 1, 2, 3, -1, 199, 1 << 31, 1 << 62, -(1 << 62), (1 << 69) - 1)
    writer = SegmentWriter(0, 0)
    joiner = BatchJoiner(writer.add)
    for first in range(0, 3000, 3):
        records = [record(rng.choice((at, *numbers)), rng.choice(numbers)) for at in range(3)]
        joiner.add(stored(made(*records, first_ms=rng.choice((0, 1 << 62, -(1 << 62)))), first))
    joiner.flush()
    writer.segment(3000, b"", 1)
    found = list(decode_batches(b"".join(writer.parts[1:])))
    assert [one.first for one in found] == sorted({one.first for one in found})
    assert {one.format for one in found} > {KAFKA}


@pytest.mark.parametrize("removed", [None, 120])
def test_a_joined_bomb_can_still_be_read(removed):
    """A short batch may contain as much as readers accept. Joined with others, it would be more."""
    size = (UNPACKED_BYTES_MAX // 4) - 20
    records = [record(at, value=bytes(size)) for at in range(4)]
    bomb = made(bytes(cramjam.zstd.compress(b"".join(records))), count=4, attributes=4)
    check_records(bomb)
    written = []
    joiner = BatchJoiner(written.append, removed and (lambda offset, *_: offset != removed))
    for first in range(0, 120, 3):
        joiner.add(stored(batch(), first))
    joiner.add(stored(bomb, 120))
    joiner.flush()
    offsets = [offset for one in written for offset, _ in decode(one)]
    assert offsets == [offset for offset in range(124) if offset != removed]


def test_a_bomb_uses_no_memory():
    data = bytearray(batch()[:61]) + cramjam.zstd.compress(bytes(UNPACKED_BYTES_MAX + 1))
    data[22] = 4
    with pytest.raises(msgspec.DecodeError):
        list(decode(stored(bytes(data))))

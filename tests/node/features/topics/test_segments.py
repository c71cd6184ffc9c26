"""Segments, retention and compaction, with the commands of the state machine and files in memory."""

import random

import msgspec
import pytest
from blake3 import blake3

from node.features.topics import keeper
from node.features.topics.batches import DEFLATED, KAFKA, PACKED, Record, Stored, compress, decode, encode
from node.features.topics.compaction import BatchJoiner, NewestRecords, mergeable
from node.features.topics.log_reads import offset_since_time, read_batches, read_window, segment_with
from node.features.topics.segments import (
    FILE_BYTES_MAX,
    HEADER,
    SegmentBuilder,
    SegmentDamaged,
    decode_batches,
    offset_since,
    window,
)
from node.features.topics.state import logs
from node.features.topics.state.logs import PRODUCER_KEPT_MS, AppendBatch, Appended, Sequence
from node.features.topics.state.retention import TrimLog
from node.features.topics.state.rows import (
    BATCHES,
    DUE_LOGS,
    INFLATED_BYTES_MAX,
    LOGS,
    MEMBERS,
    PRODUCERS,
    SEGMENTS,
    LogKey,
    TopicSettings,
    log_id,
)
from node.features.topics.state.segments import MarkCompacted, ReplaceSegments, SealSegment
from node.features.topics.state.topics import ChangeTopic, CreateTopic, DeleteTopic
from node.features.topics.state.upkeep import (
    COMPACT_AFTER_MS,
    DAY_MS,
    SEAL_AFTER_MS,
    SPANS,
    due_logs,
    span_ms,
)
from storage.ids import partition_of
from tests.node.social.social_fixture import refused

HOUR_MS = 3_600_000


class TestLog:
    """A log of a topic, whose leader keeps the files of segments in memory."""

    __test__ = False

    def __init__(self, network, owner, *, keep_ms=30 * DAY_MS, keep_bytes=1 << 30, is_compacted=False):
        self.network, self.owner = network, owner
        self.settings = TopicSettings(MEMBERS, MEMBERS, (), (), keep_ms, keep_bytes, is_compacted)
        self.topic = network.run(owner, CreateTopic(owner, "matches", "", 1, self.settings, 10), int)
        network.settle()
        self.id = log_id(self.topic, 0)
        self.files = {}

    @property
    def row(self):
        return LOGS.get(self.network.rows, LogKey(self.id))

    @property
    def is_due(self):
        return self.id in due_logs(self.network.rows, partition_of(self.id), self.network.now)

    def append(self, *records, **how):
        format, data, inflated = compress(PACKED, encode(records))
        command = AppendBatch(self.id, self.owner, len(records), format, data, inflated=inflated, **how)
        return self.network.run(self.id, command, Appended)

    def numbers(self, count, size=10):
        self.append(*(Record(b"%d" % at, b"%0*d" % (size, at)) for at in range(count)))

    def store(self, writer, end):
        content = b"".join(writer.parts)
        assert len(content) == writer.size <= FILE_BYTES_MAX
        digest = blake3(content).digest()
        self.files[digest] = content
        return writer.segment(end, digest, len(self.files))

    def seal(self):
        span = span_ms(self.settings)
        sealed = keeper.build_segment(self.network.rows, self.id, self.row.sealed, span)
        segment = self.store(sealed.writer, sealed.end)
        command = SealSegment(self.id, self.row.sealed, sealed.rows, sealed.row_bytes, segment)
        self.network.run(self.id, command)
        self.network.settle()
        return command

    def segments(self):
        return [(key.first, segment) for key, segment in SEGMENTS.scan(self.network.rows, self.id)]

    def read(self, offset=0, bytes_max=1000):
        """All records from an offset on, as a reader gets them page by page."""
        found = []
        offset = max(offset, self.row.first)
        while offset < self.row.next:
            if offset >= self.row.sealed:
                batches, following = read_batches(self.network.rows, self.id, offset, bytes_max)
            else:
                first, segment = segment_with(self.network.rows, self.id, offset)
                part = window(first, segment, offset, bytes_max)
                batches, following = [], segment.end
                if part is not None:
                    data = self.files[segment.blob][part.position : part.position + part.size]
                    batches, following = read_window(data, part, offset, bytes_max)
            page = [one for batch in batches for one in decode(batch)]
            size = sum(100 + len(record.value or b"") for _, record in page)
            assert len(batches) <= 1 or size <= bytes_max
            found += [one for one in page if one[0] >= offset]
            assert following > offset
            offset = following
        return found

    def check(self):
        """Compare the counts in the row of the log with its other rows."""
        rows = [(key.first, batch) for key, batch in BATCHES.scan(self.network.rows, self.id)]
        assert all(first >= self.row.sealed for first, _ in rows)
        assert (self.row.batches, self.row.batch_bytes) == (
            len(rows),
            sum(len(batch.data) for _, batch in rows),
        )
        segments = self.segments()
        assert self.row.segments == len(segments)
        assert self.row.segment_bytes == sum(segment.size for _, segment in segments)
        ends = [self.row.first, *(segment.end for _, segment in segments)]
        assert [first for first, _ in segments] == ends[:-1] and ends[-1] == self.row.sealed
        due = [
            key.at_ms
            for key, _ in DUE_LOGS.scan(self.network.rows, partition_of(self.id))
            if key.log == self.id
        ]
        assert due == ([self.row.due_ms] if self.row.due_ms else [])


@pytest.fixture
def log(network, ann):
    return TestLog(network, ann)


def test_readers_continue_from_segments_into_rows(log):
    times = []
    for count in (1, 2, 700, 1, 1, 3000, 5):
        log.numbers(count)
        times.append((log.row.newest_ms, log.row.next - count))
        log.network.now += 1000
    log.seal()
    log.numbers(20)
    log.check()
    assert (log.row.sealed, log.row.next, log.row.batches) == (3710, 3730, 1)
    assert [offset for offset, _ in log.read()] == list(range(3730))
    for offset in (0, 1, 2, 3, 500, 703, 3709, 3710, 3729):
        assert log.read(offset)[0] == (offset, log.read()[offset][1])
    for at_ms, first in times[2:]:
        found = offset_since_time(log.network.rows, log.id, log.row, at_ms)
        assert found <= first and first - found <= 5  # short batches were joined
    assert offset_since_time(log.network.rows, log.id, log.row, log.row.newest_ms) == 3710


def test_a_segment_is_only_accepted_for_the_next_rows(log):
    log.numbers(5)
    command = log.seal()
    log.numbers(5)
    refused("conflict", lambda: log.network.run(log.id, command))
    assert len(log.read()) == 10
    log.check()
    log.network.run(log.topic, DeleteTopic(log.owner, log.topic))
    log.network.settle()
    refused("not_found", lambda: log.network.run(log.id, command))
    refused("not_found", lambda: log.network.run(log.id, TrimLog(log.id)))
    assert not log.segments() and not due_logs(log.network.rows, partition_of(log.id), 1 << 62)


def test_readers_get_pages_that_are_short_when_they_are_not_compressed(log):
    """A page of 1 MB could otherwise be a gigabyte of zeros, or millions of empty records."""
    for _ in range(5):
        log.append(*[Record(None, b"0" * 100_000)] * 5)
        log.append(*[Record(None, b"")] * 5000)
    assert log.row.batch_bytes < 50_000
    assert len(log.read(bytes_max=1 << 20)) == 25_025  # checks the size of each page
    log.seal()
    log.check()
    assert [offset for offset, _ in log.read(bytes_max=1 << 20)] == list(range(25_025))


def test_a_batch_that_would_be_too_large_for_its_readers_is_refused(log):
    command = AppendBatch(log.id, log.owner, 1, KAFKA, b"x", inflated=INFLATED_BYTES_MAX)
    log.network.run(log.id, command, Appended)
    for changes in ({"inflated": INFLATED_BYTES_MAX + 1}, {"inflated": -1}, {"count": logs.RECORDS_MAX + 1}):
        wrong = msgspec.structs.replace(command, **changes)
        refused("invalid_field", lambda wrong=wrong: log.network.run(log.id, wrong, Appended))


def test_damage_of_a_file_is_found(log):
    log.numbers(50)
    log.seal()
    content = bytearray(next(iter(log.files.values())))
    assert content.startswith(HEADER)
    assert len(list(decode_batches(bytes(content[len(HEADER) :])))) == 1
    for position in (20, 30, len(content) - 1):
        damaged = bytearray(content)
        damaged[position] ^= 1
        with pytest.raises(SegmentDamaged):
            list(decode_batches(bytes(damaged[len(HEADER) :])))
    with pytest.raises(SegmentDamaged):
        list(decode_batches(bytes(content[len(HEADER) : -1])))


def test_rows_become_due_when_they_fill_a_segment(log):
    value = random.Random(1).randbytes(1 << 20)
    for _ in range(7):
        log.append(Record(None, value))
    assert not log.is_due
    for _ in range(3):
        log.append(Record(None, value))
    assert log.is_due
    log.seal()
    log.check()
    assert not log.is_due and log.row.sealed == 7  # what fits into one file
    log.network.now += SEAL_AFTER_MS  # the others have waited long enough
    assert log.is_due
    log.seal()
    assert log.row.batches == 0


def test_a_segment_covers_only_a_part_of_the_time_for_which_records_are_kept(log):
    log.numbers(5)
    log.seal()
    log.numbers(5)
    log.network.now += 30 * DAY_MS // SPANS - HOUR_MS
    assert not log.is_due
    log.network.now += HOUR_MS
    assert log.is_due
    log.numbers(5)
    log.seal()
    assert log.row.segments == 2 and log.row.batches == 1  # the newest row is too young


def test_writers_wait_when_too_much_is_in_rows(log, monkeypatch):
    monkeypatch.setattr(logs, "WAITING_BYTES_MAX", 5 << 20)
    value = random.Random(1).randbytes(1 << 20)
    for _ in range(5):
        log.append(Record(None, value))
    assert "wait" in refused("rate_limited", lambda: log.append(Record(None, b"x")))
    log.seal()
    log.append(Record(None, b"x"))


@pytest.mark.parametrize("seals", [False, True])
def test_old_records_are_deleted_although_nothing_is_written(log, seals):
    for _ in range(3):
        log.numbers(10)
        if seals:
            log.seal()
        log.network.now += DAY_MS
    log.network.now += 27 * DAY_MS - HOUR_MS
    for left in (20, 10, 0):
        assert not log.is_due
        log.network.now += DAY_MS
        assert log.is_due
        log.network.run(log.id, TrimLog(log.id))
        log.network.settle()
        log.check()
        assert [offset for offset, _ in log.read()] == list(range(30 - left, 30))
    assert log.row.due_ms == 0


@pytest.mark.parametrize("seals", [False, True])
def test_the_oldest_records_are_deleted_when_there_are_too_many(network, ann, seals):
    log, source = TestLog(network, ann, keep_bytes=1 << 20), random.Random(2)
    for _ in range(20):
        log.append(Record(None, source.randbytes(100_000)))
        if seals:
            log.seal()
        if log.is_due:
            network.run(log.id, TrimLog(log.id))
            network.settle()
            assert not log.is_due
        log.check()
        assert log.row.segment_bytes + log.row.batch_bytes < 1_450_000
    assert len(log.read()) >= 10 and log.read()[-1][0] == 19


def test_other_settings_apply_to_old_records(log):
    log.numbers(10)
    log.network.now += 2 * DAY_MS
    assert not log.is_due
    settings = msgspec.structs.replace(log.settings, keep_ms=DAY_MS)
    log.network.run(log.topic, ChangeTopic(log.owner, log.topic, "", settings))
    log.network.settle()
    assert log.is_due


def test_producers_that_write_no_more_are_forgotten(log):
    for producer in range(1, 1201):
        log.append(Record(None, b"x"), sequence=Sequence(producer, 0, 0))
    log.network.now += PRODUCER_KEPT_MS
    log.append(Record(None, b"x"), sequence=Sequence(7, 0, 1))
    assert log.is_due and log.row.producers == 1200
    log.network.run(log.id, TrimLog(log.id))
    log.network.settle()
    assert log.row.producers == 1
    assert [key.producer for key, _ in PRODUCERS.scan(log.network.rows, log.id)] == [7]


def compact(log):
    segments = log.segments()
    newest = NewestRecords(log.network.now - DAY_MS)
    for _, segment in segments:
        newest.add(decode_batches(log.files[segment.blob][len(HEADER) :]))
    builder = SegmentBuilder(segments[0][0], segments[0][1].first_ms)
    joiner = BatchJoiner(builder.add, newest.keeps)
    for _, segment in segments:
        for batch in decode_batches(log.files[segment.blob][len(HEADER) :]):
            joiner.add(batch)
    joiner.flush()
    new = log.store(builder.writers[0], segments[-1][1].end)
    blobs = tuple(segment.blob for _, segment in segments)
    log.network.run(log.id, ReplaceSegments(log.id, segments[0][0], blobs, (new,)))
    log.network.run(log.id, MarkCompacted(log.id, new.end))
    log.network.settle()
    log.check()


def test_compaction_keeps_the_newest_record_of_each_key(network, ann):
    log, source = TestLog(network, ann, is_compacted=True), random.Random(3)
    newest = {}
    for turn in range(30):
        records = []
        for _ in range(source.choice((1, 5, 400))):
            key, value = b"%d" % source.randrange(50), b"%d" % source.randrange(1000)
            value = None if source.random() < 0.1 else value
            newest[key] = log.row.next + len(records), value
            records.append(Record(key, value))
        log.append(*records, Record(None, b"without a key"))
        if turn % 10 == 9:
            log.seal()
    every = dict(log.read())
    compact(log)
    kept = log.read()
    values = {offset: record for offset, record in kept if record.key is not None}
    assert {record.key: (offset, record.value) for offset, record in values.items()} == newest
    assert all(every[offset].value == record.value for offset, record in kept)
    assert sum(record.key is None for _, record in kept) == 30
    log.append(Record(b"0", b"again"))
    network.now += COMPACT_AFTER_MS
    assert log.is_due
    log.seal()
    assert log.is_due
    compact(log)  # also removes deletions that readers had a day to see
    assert not log.is_due
    gone = [key for key, (_, value) in newest.items() if value is None]
    assert gone and not {record.key for _, record in log.read()} & set(gone) - {b"0"}


def test_replaced_segments_must_be_the_present_ones(log):
    for _ in range(3):
        log.numbers(10)
        log.seal()
    first = log.segments()[0][1]
    new = msgspec.structs.replace(first, end=30)
    refused("conflict", lambda: log.network.run(log.id, ReplaceSegments(log.id, 0, (first.blob,), (new,))))
    refused("conflict", lambda: log.network.run(log.id, ReplaceSegments(log.id, 0, (), (new,))))
    refused("conflict", lambda: log.network.run(log.id, ReplaceSegments(log.id, 5, (first.blob,), (first,))))
    log.check()


def test_each_record_is_merged_a_few_times():
    sizes, written, source = [], 0, random.Random(1)
    for _ in range(200):
        sizes.insert(0, source.randint(80, 120))
        if count := mergeable(sizes, 10_000):
            written += sum(sizes[:count])
            sizes[:count] = [sum(sizes[:count])]
    assert len(sizes) < 10 and written < 200 * 100 * 4
    assert mergeable([1, 1, 1], 100) == 0 and mergeable([50, 50, 1, 1, 1], 100) == 0


def test_batches_are_compressed_if_that_saves_space():
    records = [Record(b"match-7", b'{"minute": %d, "type": "goal"}' % at) for at in range(100)]
    format, data, inflated = compress(PACKED, encode(records))
    assert format == PACKED | DEFLATED and len(data) < len(encode(records)) / 3
    assert [record for _, record in decode(Stored(0, 100, 1, format, data, inflated))] == records
    for wrong, size in ((data[:50], inflated), (data, inflated - 1), (data, 0)):
        with pytest.raises(msgspec.DecodeError):
            list(decode(Stored(0, 100, 1, format, wrong, size)))
    noise = random.Random(1).randbytes(5000)
    assert compress(PACKED, noise) == (PACKED, noise, 0)


def test_a_time_finds_its_batch():
    builder = SegmentBuilder(100, 1000)
    for number in range(10):
        builder.add(Stored(100 + 5 * number, 5, 1000 + 10 * number, PACKED, b"x"))
    segment = builder.writers[0].segment(150, bytes(32), 1)
    assert [offset_since(100, segment, 1000 + 10 * number - 1) for number in range(11)] == list(
        range(100, 151, 5)
    )

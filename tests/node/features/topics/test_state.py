"""Topics and logs in the state machine: offsets, access, batches that are sent twice, deletion."""

import msgspec
import pytest

from node.features.deletion.commands import DeleteAccount
from node.features.topics.batches import PACKED, SPARSE, Record, Stored, decode, encode, encode_sparse
from node.features.topics.keyed import murmur2
from node.features.topics.log_reads import offset_at, read_batches
from node.features.topics.state import logs
from node.features.topics.state.logs import AppendBatch, AppendBatches, Appended, AppendOutcome, Sequence
from node.features.topics.state.rows import (
    BATCHES,
    LOGS,
    LOGS_MAX,
    MEMBERS,
    OWN_TOPICS,
    OWNER,
    PRODUCERS,
    TOPICS,
    LogKey,
    ProducerKey,
    TopicKey,
    TopicSettings,
    find_topic,
    log_id,
)
from node.features.topics.state.topics import (
    KEEP_BYTES_MAX,
    ChangeTopic,
    CreateTopic,
    DeleteTopic,
    ResizeTopic,
)
from storage.ids import partition_of
from tests.node.social.media_fixture import all_rows
from tests.node.social.social_fixture import refused

OPEN = TopicSettings(MEMBERS, MEMBERS, (), (), 86_400_000, 1 << 30, False)
CLOSED = TopicSettings(OWNER, OWNER, (), (), 86_400_000, 1 << 30, False)


def create(network, owner, name="matches", settings=OPEN, logs=2, topics_max=10):
    topic = network.run(owner, CreateTopic(owner, name, "", logs, settings, topics_max), int)
    network.settle()
    return topic


def append(network, log, writer, count=1, **how):
    data = encode([Record(None, b"%d" % number) for number in range(count)])
    return network.run(log, AppendBatch(log, writer, count, PACKED, data, **how), Appended).first


def test_offsets_are_dense_and_every_record_is_found(network, ann, bob):
    topic = create(network, ann)
    log = log_id(topic, 1)
    assert [append(network, log, bob, count) for count in (3, 1, 2)] == [0, 3, 4]
    assert LOGS.get(network.rows, LogKey(log)).next == 6
    for offset in range(6):
        found = read_batches(network.rows, log, offset, 1 << 20)
        offsets = [at for batch in found.batches for at, _ in decode(batch)]
        assert offsets[-1] == 5 and offset in offsets and offsets[0] + 3 > offset
        assert found.next == 6
    assert read_batches(network.rows, log, 6, 1 << 20) == ([], 6)
    assert len(read_batches(network.rows, log, 0, 1).batches) == 1


def test_records_are_found_by_time(network, ann):
    log = log_id(create(network, ann), 0)
    times = []
    for _ in range(20):
        append(network, log, ann, 3)
        times.append(LOGS.get(network.rows, LogKey(log)).newest_ms)
        network.now += 7
    for number, at_ms in enumerate(times):
        assert offset_at(network.rows, log, 0, 60, at_ms) == 3 * number
        assert offset_at(network.rows, log, 0, 60, at_ms + 1) == 3 * number + 3


def test_a_conditional_append_needs_the_right_last_offset(network, ann):
    log = log_id(create(network, ann), 0)
    assert append(network, log, ann, 2, expected_last=-1) == 0
    refused("conflict", lambda: append(network, log, ann, expected_last=-1))
    assert append(network, log, ann, expected_last=1) == 2


def test_a_batch_that_a_producer_sends_again_is_appended_once(network, ann):
    log = log_id(create(network, ann), 0)

    def produce(first, count=2, epoch=0):
        return append(network, log, ann, count, sequence=Sequence(7, epoch, first))

    assert [produce(0), produce(0), produce(2), produce(0), produce(2)] == [0, 0, 2, 0, 2]
    refused("conflict", lambda: produce(6))
    assert produce(0, epoch=1) == 4
    refused("conflict", lambda: produce(4))
    for first in (2**31 - 1, 1):  # Kafka's clients begin anew after 31 bits
        append(network, log, ann, 2, sequence=Sequence(8, 0, first))


def test_batches_in_one_command_succeed_or_fail_on_their_own(network, ann, bob):
    log = log_id(create(network, ann, settings=CLOSED), 0)

    def batch(writer, count=2, **how):
        return AppendBatch(log, writer, count, PACKED, encode([Record(None, b"x")] * count), **how)

    sent = Sequence(7, 0, 0)
    batches = (batch(ann), batch(bob), batch(ann, expected_last=0), batch(ann, sequence=sent), batch(ann, 0))
    command = AppendBatches(log, (*batches, batch(ann, sequence=sent), batch(ann, 5)))
    found = network.run(log, command, list[AppendOutcome])
    assert [one.appended.first if one.appended else one.code for one in found] == [
        *(0, "not_found", "conflict", 2, "invalid_field", 2, 4)
    ]
    assert LOGS.get(network.rows, LogKey(log)).next == 9
    assert [row.count for _, row in BATCHES.scan(network.rows, log)] == [2, 2, 5]


def test_a_new_producer_replaces_the_one_that_has_been_silent_for_longest(network, ann, monkeypatch):
    monkeypatch.setattr(logs, "PRODUCERS_MAX", 3)
    log = log_id(create(network, ann), 0)
    for producer in (1, 2, 3, 1, 4, 5):
        network.now += 1000
        known = PRODUCERS.get(network.rows, ProducerKey(log, producer))
        append(network, log, ann, sequence=Sequence(producer, 0, 1 if known else 0))
    assert [key.producer for key, _ in PRODUCERS.scan(network.rows, log)] == [1, 4, 5]
    assert LOGS.get(network.rows, LogKey(log)).producers == 3


def test_only_those_who_may_write_can_append(network, ann, bob):
    topic = create(network, ann, settings=CLOSED)
    log = log_id(topic, 0)
    refused("not_found", lambda: append(network, log, bob))
    readable = TopicSettings(OWNER, OWNER, (bob,), (), 86_400_000, 1 << 30, False)
    network.run(topic, ChangeTopic(ann, topic, "", readable))
    network.settle()
    refused("forbidden", lambda: append(network, log, bob))
    refused("forbidden", lambda: network.run(topic, ChangeTopic(bob, topic, "", OPEN)))
    refused("forbidden", lambda: network.run(topic, DeleteTopic(bob, topic)))


def test_a_topic_does_not_outlive_the_account_that_is_creating_it(network, ann):
    network.run(ann, CreateTopic(ann, "late", "", 1, OPEN, 10), int)
    network.run(ann, DeleteAccount(ann))
    network.continue_work(partition_of(ann))  # the stage that deletes topics; the account's row still exists
    network.settle()
    assert not [*all_rows(network.rows, OWN_TOPICS), *all_rows(network.rows, TOPICS)]


@pytest.mark.parametrize("how", ["topic", "account"])
def test_a_deleted_topic_leaves_no_row(network, ann, how):
    topic = create(network, ann)
    for number in (0, 1):
        append(network, log_id(topic, number), ann, sequence=Sequence(1, 0, 0))
    network.run(ann, DeleteAccount(ann)) if how == "account" else network.run(topic, DeleteTopic(ann, topic))
    network.settle()
    assert TOPICS.get(network.rows, TopicKey(topic)) is None
    assert find_topic(network.rows, partition_of(topic), "matches") is None
    assert not list(OWN_TOPICS.scan(network.rows, ann))
    for number in (0, 1):
        assert not list(BATCHES.scan(network.rows, log_id(topic, number)))
        assert LOGS.get(network.rows, LogKey(log_id(topic, number))) is None


def test_an_account_has_a_limited_number_of_topics(network, ann):
    create(network, ann, "first", topics_max=1)
    second = create(network, ann, "second", topics_max=1)
    assert TOPICS.get(network.rows, TopicKey(second)) is None
    assert len(list(OWN_TOPICS.scan(network.rows, ann))) == 1
    refused("conflict", lambda: create(network, ann, "first"))


def test_the_site_decides_who_creates_topics_and_how_much_they_keep(network, ann):
    def made(name, **limits):
        topic = network.run(ann, CreateTopic(ann, name, "", 2, OPEN, 10, **limits), int)
        network.settle()
        return TOPICS.get(network.rows, TopicKey(topic)) is not None

    size = 2 * OPEN.keep_bytes
    assert made("first", bytes_max=size) and not made("second", bytes_max=2 * size - 1)
    assert not made("third", creators="moderators")
    topic = find_topic(network.rows, partition_of(ann), "first")[0]
    refused("quota_reached", lambda: network.run(ann, ResizeTopic(ann, topic, size + 1, size)))
    network.run(ann, ResizeTopic(ann, topic, 1, size))
    assert made("second", bytes_max=size + 1)


def test_a_topic_cannot_keep_more_than_a_number_can_say(network, ann):
    """The size of all partitions must fit into 64 bits, or no node could apply the command."""
    for keep_bytes in (KEEP_BYTES_MAX + 1, 10**19):
        settings = msgspec.structs.replace(OPEN, keep_bytes=keep_bytes)
        refused("invalid_field", lambda: create(network, ann, settings=settings, logs=LOGS_MAX))  # noqa: B023
    topic = create(
        network, ann, settings=msgspec.structs.replace(OPEN, keep_bytes=KEEP_BYTES_MAX), logs=LOGS_MAX
    )
    assert TOPICS.has(network.rows, TopicKey(topic))


def test_names_are_those_that_other_programs_accept(network, ann):
    for name in ("", "a b", "../x", "ä", "a" * 121, ".x"):
        refused("invalid_field", create, network, ann, name)


def test_batches_with_gaps_keep_the_offsets():
    kept = [(0, Record(b"a", b"1")), (5, Record(b"b", None, (("type", b"x"),), 17))]
    batch = Stored(first=100, count=2, at_ms=1, format=SPARSE, data=encode_sparse(kept))
    assert list(decode(batch)) == [(100, kept[0][1]), (105, kept[1][1])]


def test_keys_are_hashed_as_kafkas_clients_do():
    """Values from the tests of Kafka's clients."""
    known = {b"21": -973932308, b"foobar": -790332482, b"a-little-bit-long-string": -985981536}
    for key, signed in known.items():
        assert murmur2(key) == signed & 0xFFFFFFFF

"""Files of topics in the state machine: the same bytes are one file, limits, expiry, deletion."""

from itertools import count

import msgspec
import pytest

from node.features.deletion.commands import DeleteAccount
from node.features.topics.state import files
from node.features.topics.state.files import (
    DUE_TOPIC_FILES,
    FILES_PER_PIECE,
    TOPIC_FILE_AGES,
    TOPIC_FILE_TOTALS,
    TOPIC_FILES,
    AddTopicFile,
    ExpireTopicFiles,
    TopicFileTotalsKey,
    has_file,
    next_expiry_ms,
)
from node.features.topics.state.rows import OWN_TOPICS, OWNER, TOPICS, TopicSettings
from node.features.topics.state.topics import ChangeTopic, DeleteTopic
from node.social import blob_references as blobs
from node.social.records import BLOB_REFERENCES
from storage.ids import partition_of
from tests.node.features.topics.test_state import CLOSED, OPEN, create
from tests.node.social.media_fixture import JPEG, all_rows, parts
from tests.node.social.social_fixture import refused

HOUR_MS = 3_600_000
numbers = count(1)


def add(network, topic, writer, blob, size=1000):
    number = blobs.PROVISIONAL | next(numbers)
    network.store_blob(blob, number, writer, size, blobs.PART_TYPE)
    return network.run(topic, AddTopicFile(writer, topic, blob, size, number), int)


def references(network, blob):
    network.settle()
    home = blobs.blob_partition(blob)
    return [one.confirmed for _, one in BLOB_REFERENCES.scan(network.rows, home, blob)]


def totals(network, topic):
    found = TOPIC_FILE_TOTALS.get(network.rows, TopicFileTotalsKey(topic))
    return (found.files, found.size) if found else (0, 0)


def expire(network, topic):
    return network.run(topic, ExpireTopicFiles(), int)


def left(network):
    tables = (TOPIC_FILES, TOPIC_FILE_AGES, TOPIC_FILE_TOTALS, DUE_TOPIC_FILES)
    return [key for table in tables for key, _ in all_rows(network.rows, table)]


def test_the_same_bytes_are_one_file_which_is_kept_from_the_last_upload_on(network, ann, bob):
    topic, blob, other = create(network, ann), network.picture(), network.picture()
    first = add(network, topic, ann, blob)
    assert first == network.now + OPEN.keep_ms
    add(network, topic, bob, other, 50)
    network.now += HOUR_MS
    assert add(network, topic, bob, blob) >= first + HOUR_MS
    assert references(network, blob) == [True] and totals(network, topic) == (2, 1050)
    network.now = first + 10_000
    assert next_expiry_ms(network.rows, partition_of(topic)) <= network.now
    assert expire(network, topic) == 1 and expire(network, topic) == 0
    assert has_file(network.rows, topic, blob) and not has_file(network.rows, topic, other)
    assert references(network, other) == [] and totals(network, topic) == (1, 1000)
    network.now += HOUR_MS
    assert expire(network, topic) == 1 and not left(network)


def test_files_are_kept_as_long_as_the_present_settings_say(network, ann):
    topic, blob = create(network, ann), network.picture()
    expires = add(network, topic, ann, blob)
    shorter = TopicSettings(OWNER, OWNER, (), (), HOUR_MS, 1 << 30, False)
    network.run(topic, ChangeTopic(ann, topic, "", shorter))
    assert next_expiry_ms(network.rows, partition_of(topic)) == expires - OPEN.keep_ms + HOUR_MS
    network.now += HOUR_MS
    assert expire(network, topic) == 1 and not left(network)


def test_only_those_who_may_write_add_files_and_only_as_many_as_fit(network, ann, bob, monkeypatch):
    topic, blob = create(network, ann, settings=CLOSED), network.picture()
    refused("not_found", lambda: add(network, topic, bob, blob))
    readable = TopicSettings(OWNER, OWNER, (bob,), (), HOUR_MS, 1 << 20, False)
    network.run(topic, ChangeTopic(ann, topic, "", readable))
    refused("forbidden", lambda: add(network, topic, bob, blob))
    add(network, topic, ann, blob, 2 << 20)  # two partitions of 1 MiB
    refused("quota_reached", lambda: add(network, topic, ann, network.picture(), 1))
    add(network, topic, ann, blob, 2 << 20)
    monkeypatch.setattr(files, "FILES_MAX", 1)
    refused("quota_reached", lambda: add(network, topic, ann, network.picture(), 0))


@pytest.mark.parametrize("how", ["topic", "account"])
def test_a_deleted_topic_leaves_no_file(network, ann, how):
    topic = create(network, ann)
    added = [network.picture() for _ in range(FILES_PER_PIECE + 1)]
    for blob in added:
        add(network, topic, ann, blob)
    network.run(ann, DeleteAccount(ann)) if how == "account" else network.run(topic, DeleteTopic(ann, topic))
    network.settle()
    assert not left(network) and references(network, added[0]) == references(network, added[-1]) == []
    refused("not_found", lambda: add(network, topic, ann, added[0]))


@pytest.mark.parametrize("is_large", [False, True])
def test_a_photo_with_the_same_bytes_keeps_its_type(network, ann, is_large):
    one, *numbers = (blobs.PROVISIONAL | number for number in (1 << 50, 2 << 50))
    if is_large:
        name = network.store_large(parts("a", "b"), one, ann)
        network.store_large(parts("a", "b"), numbers[0], ann, blobs.PART_TYPE)
    else:
        name = network.picture()
        network.store_blob(name, one, ann)
        network.store_blob(name, numbers[0], ann, mime=blobs.PART_TYPE)
    assert blobs.served(network.rows, name).type == JPEG


def test_a_topic_cannot_become_smaller_than_its_files(network, ann):
    topic = create(network, ann)
    settings = TOPICS.get(network.rows, TOPICS.key(topic)).settings

    def resize(keep_bytes):
        network.run(
            topic, ChangeTopic(ann, topic, "", msgspec.structs.replace(settings, keep_bytes=keep_bytes))
        )

    resize(4 << 20)
    network.settle()
    assert OWN_TOPICS.get(network.rows, OWN_TOPICS.key(ann, topic)).size == 8 << 20
    add(network, topic, ann, network.picture(), 3 << 20)
    refused("quota_reached", resize, 1 << 20)
    resize(2 << 20)

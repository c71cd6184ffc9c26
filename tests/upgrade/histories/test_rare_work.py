"""Applies the pieces of work that only large changes leave, and the entries that maintain a partition, so
that they can be recorded. Lower limits make small changes large enough."""

import pytest

from cluster.partition import commands, dedup
from cluster.partition.commands import Accepted, Declined, Deliver, Delivery
from node.features.booking.event_commands import ChangeEvent
from node.features.stories.commands import DeleteStory
from node.features.stories.highlight_commands import DeleteHighlight, SetHighlight
from node.features.topics.batches import Record
from node.features.topics.state import retention, segments
from node.features.topics.state.logs import PRODUCER_KEPT_MS, Sequence
from node.features.topics.state.rows import BATCHES
from node.features.webhooks import commands as webhooks
from node.social import api_keys, media, webhook_rows
from node.social import blob_references as blobs
from node.social.repeated_commands import NoteRequest
from node.social.state_machine import encode
from node.social.story_rows import STORY_MS
from storage.ids import partition_of
from tests.node.features.booking.booking_fixture import Box, terms
from tests.node.features.stories.test_commands import post_story
from tests.node.features.topics.test_segments import TestLog
from tests.node.social.media_fixture import JPEG, parts
from tests.node.social.moderation_fixture import decide
from tests.node.social.social_fixture import refused
from tests.upgrade.histories.test_rare_commands import notified

RANDOM = bytes(16)


@pytest.fixture
def little_room(monkeypatch):
    """An apply stops after its first post or medium, and leaves the messages to their blobs to work."""
    monkeypatch.setattr(media, "RESERVED_ROWS", 1978)


def finish_work(network):
    assert network.working_partitions()
    network.settle()
    network.check()


def test_the_files_of_a_deleted_story_are_released_as_work(network, ann, little_room):
    story = post_story(network, ann)
    finish_work(network)
    network.run(ann, DeleteStory(ann, story))
    finish_work(network)
    assert network.row(story) is None


def test_ended_stories_leave_a_deleted_highlight_as_work(network, ann, little_room):
    stories = tuple(post_story(network, ann) for _ in range(3))
    highlight = network.run(ann, SetHighlight(ann, 0, "Walks", 0, stories))
    network.settle()
    network.now += STORY_MS
    network.run(ann, DeleteHighlight(ann, highlight))
    finish_work(network)
    assert [network.row(story) for story in stories] == [None] * 3


def test_a_decision_about_many_posts_is_carried_out_as_work(network, ann, little_room):
    posts = [network.post(ann) for _ in range(3)]
    network.settle()
    decide(network, ann, "remove", *(("post", post) for post in posts))
    finish_work(network)
    assert not any(network.row(post).published for post in posts)


def test_a_list_takes_over_many_parts_as_work(network, ann, monkeypatch):
    monkeypatch.setattr(blobs, "PARTS_PER_PIECE", 1)
    listed, held = parts("a", "b", "c"), blobs.PROVISIONAL | 1
    for part in listed.parts:
        network.store_blob(part.hash, held, ann, part.size, blobs.PART_TYPE)

    def join(count):
        command = blobs.JoinParts(listed.encode(), ((held, count),), held + 1, 5, ann, JPEG)
        network.run_in(blobs.blob_partition(blobs.list_name(listed.encode())), command)

    refused("invalid_field", join, 2)
    join(3)
    assert network.working_partitions()
    network.settle()
    assert network.dead_letters() == 0


def test_the_rows_of_a_sealed_segment_are_deleted_as_work(network, ann, monkeypatch):
    monkeypatch.setattr(segments, "ROWS_PER_PIECE", 1)
    log = TestLog(network, ann)
    for _ in range(3):
        log.numbers(2)
    log.seal()
    network.settle()
    assert not list(BATCHES.scan(network.rows, log.id))


def test_idle_producers_are_forgotten_as_work(network, ann, monkeypatch):
    monkeypatch.setattr(retention, "PRODUCERS_PER_PIECE", 2)
    log = TestLog(network, ann)
    for producer in (1, 2, 3):
        log.append(Record(None, b"x"), sequence=Sequence(producer, 0, 0))
    network.now += PRODUCER_KEPT_MS
    log.append(Record(None, b"x"), sequence=Sequence(2, 0, 1))
    network.run(log.id, retention.TrimLog(log.id))
    finish_work(network)
    assert log.row.producers == 1


def test_attendees_are_notified_of_a_moved_event(network, ann, bob):
    box = Box(network, ann)
    for user in (ann, bob):
        box.reserve(user)
    box.run(ChangeEvent(ann, box.id, terms(network.now, place="Pier"), None, notifies=True))
    assert "event_moved" in notified(network, bob) and "event_moved" not in notified(network, ann)


def webhook(owner):
    return webhooks.CreateWebhook(owner, "https://hooks.example/", "photos", 77, (0,), (), (), "", 20)


def test_the_webhooks_of_a_deleted_key_end_as_work(network, ann):
    key = network.run(ann, api_keys.MakeApiKey(ann, "script", api_keys.SCOPES[-1]), api_keys.Made).key
    kept = network.run(ann, webhook(ann))
    for _ in range(webhook_rows.ENDED_PER_PIECE + 1):
        network.run(ann, webhooks.WriteWebhookWithKey(key, webhook(ann)))
    network.run(ann, api_keys.DeleteApiKey(ann, key))
    finish_work(network)
    refused("unauthenticated", network.run, ann, webhooks.WriteWebhookWithKey(key, webhook(ann)))
    assert [hook for hook, _ in webhook_rows.webhooks_of(network.rows, ann)] == [kept]


def test_a_record_that_was_given_up_is_delivered_again_or_dropped(network, ann):
    hook, home = network.run(ann, webhook(ann)), partition_of(ann)

    def save(state, put=(), done=(), given_up=(), paused=""):
        return network.run(ann, webhooks.SaveDeliveries(ann, hook, state, (), put, done, given_up, paused))

    def retry(letter):
        return network.apply(
            home, commands.RetryDeadLetter(network.now, network.level, RANDOM, letter)
        ).outcome

    first = webhooks.state_of(network.rows, ann, hook)
    assert save(first, put=((0, 1, webhook_rows.Undelivered(9)),)) and not save(first)
    letters = tuple(webhooks.GivenUp(0, offset, 9, "status 500") for offset in (1, 2, 3))
    assert save(webhooks.state_of(network.rows, ann, hook), (), ((0, 1), (0, 2)), letters, "failing")
    assert retry(1) == Accepted(b"") and retry(1).code == "not_found"
    network.settle()
    assert [offset for _, offset, _ in webhooks.undelivered_of(network.rows, ann, hook)] == [1]
    outcomes = [network.apply(home, commands.DropDeadLetter(2)).outcome for _ in range(2)]
    assert [type(outcome) for outcome in outcomes] == [Accepted, Declined]
    network.run(ann, webhooks.DeleteWebhook(ann, hook))
    retry(3)
    finish_work(network)


def test_a_partition_skips_lost_messages_and_retries_refused_ones(network, ann):
    blob = network.picture()
    home, keep = blobs.blob_partition(blob), encode(blobs.Keep(blob, 5, ann, True))

    def deliver(previous, sequence):
        deliveries = (Delivery(9000, previous, sequence, keep),)
        return network.apply(home, Deliver(network.now, network.level, RANDOM, deliveries)).cursors[9000]

    assert deliver(4, 5) == 0
    for sequence in (4, 2):
        network.apply(home, commands.SkipMessages(((9000, sequence),)))
    assert deliver(4, 5) == 5 and network.dead_letters() == 1
    retry = commands.RetryDeadLetter(network.now, network.level, RANDOM, 1)
    assert network.apply(home, retry).outcome.code == "reference_missing"
    network.store_blob(blob, 5, ann)
    assert network.apply(home, retry).outcome == Accepted(b"")
    assert deliver(3, 1 << 40 | 1) == 1 << 40 | 1  # the source has begun a new incarnation


def test_a_partition_forgets_old_results_and_begins_an_incarnation(network, ann):
    home = partition_of(ann)
    for pause_ms in (1, 1, dedup.RETENTION_MS // 2):
        network.now += pause_ms
        network.run(ann, NoteRequest(ann), scope=ann)
    for _ in range(2):
        network.now += dedup.RETENTION_MS // 2 + 1
        assert dedup.has_expired(network.rows, home, network.now)
        network.apply(home, commands.ForgetRemembered(network.now))
    network.apply(home, commands.BeginIncarnation())
    assert network.head(home).incarnation == 2
    digest = network.digest(home)
    assert network.apply(home, commands.Digest()).outcome == Accepted(digest)

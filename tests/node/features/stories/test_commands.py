"""Stories in the state machine: who sees them, views, reactions, highlights, and what is left of them."""

import pytest

from node.features.accounts.commands import UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows.close_friend_commands import AddCloseFriend
from node.features.follows.commands import Follow, RemoveFollower
from node.features.follows.mute_commands import MuteUser
from node.features.moderation.report_commands import MakeReport
from node.features.notifications.groups import entries_page
from node.features.notifications.reads import notifications_page
from node.features.posts.commands import Created, DeletePost
from node.features.posts.like_commands import Like
from node.features.stories import tray
from node.features.stories.commands import (
    RUNNING_MAX,
    CreateStory,
    DeleteStory,
    EndStories,
    ReactToStory,
    SeeStories,
    next_end_ms,
    view_count,
    view_of,
)
from node.features.stories.highlight_commands import DeleteHighlight, OrderHighlights, SetHighlight
from node.social import blob_references as blobs
from node.social.story_rows import EVIDENCE_MS, STORY_MS, highlights_of, stories_of
from node.social.visibility import find_post, find_story
from storage.ids import partition_of
from tests.node.social.moderation_fixture import decide
from tests.node.social.social_fixture import refused

DAY_MS = STORY_MS


def post_story(network, author, audience="followers", medium=None):
    medium = medium or network.ready_medium(author)
    return network.run(author, CreateStory(author, medium, "hello", audience, None), Created).post


def sees(network, story, viewer):
    return find_story(network.rows, story, viewer, network.now) is not None


def end_all(network):
    """Do what leaders do, in all partitions."""
    for partition in range(256):
        while (at := next_end_ms(network.rows, partition)) is not None and at <= network.now:
            network.run_in(partition, EndStories(), int)
    network.settle()


def rows_naming(network, id_):
    """All rows of the application that contain an id, whatever their kind."""
    marks = id_.to_bytes(8, "big"), ((1 << 64) - 1 - id_).to_bytes(8, "big")
    rows = network.rows.scan(b"", b"\xff" * 512)
    return [key.hex() for key, value in rows if key[2] >= 0x20 and any(mark in key + value for mark in marks)]


@pytest.fixture
def friends(network, ann, bob, cat):
    for viewer in (bob, cat):
        network.run(ann, Follow(ann, viewer))
    network.settle()
    network.run(ann, AddCloseFriend(ann, cat))


def test_the_audience_sees_a_story_and_nobody_else(network, friends, ann, bob, cat):
    dan = network.sign_up("dan", 9)
    for_all, for_cat = post_story(network, ann), post_story(network, ann, "close")
    seen = {
        viewer: [sees(network, one, viewer) for one in (for_all, for_cat)]
        for viewer in (ann, bob, cat, dan, 0)
    }
    assert seen == {ann: [True] * 2, bob: [True, False], cat: [True] * 2, dan: [False] * 2, 0: [False] * 2}
    network.run(bob, BlockUser(bob, ann))
    network.run(ann, RemoveFollower(ann, cat))
    network.settle()
    assert not sees(network, for_all, bob) and not sees(network, for_all, cat)
    network.check()


def test_a_story_is_no_post(network, friends, ann, bob):
    story = post_story(network, ann)
    assert find_post(network.rows, story, ann) is None and find_post(network.rows, story, bob) is None
    refused("not_found", network.run, story, Like(bob, story))
    refused("not_found", network.run, story, DeletePost(ann, story))
    network.settle()
    assert not any(network.medium(ann, one.media).shown for one in network.row(story).media)
    network.check()


def test_a_view_is_counted_once_and_only_for_those_who_may_see_the_story(network, friends, ann, bob, cat):
    dan = network.sign_up("dan", 9)
    story, secret = post_story(network, ann), post_story(network, ann, "close")
    views = tuple((one, viewer) for one in (story, secret) for viewer in (ann, bob, bob, cat, dan))
    for _ in range(2):
        network.run(ann, SeeStories((*views, (12345, bob))))
    assert [view_count(network.rows, one) for one in (story, secret)] == [2, 1]
    assert view_of(network.rows, story, bob) and not view_of(network.rows, secret, bob)
    network.settle()
    network.check()


def test_reactions_are_stored_and_notify_once(network, friends, ann, bob):
    story = post_story(network, ann)
    for reaction in ("🔥", "👏", "", "👏"):
        network.run(story, ReactToStory(bob, story, reaction))
        assert view_of(network.rows, story, bob).reaction == reaction
    assert view_count(network.rows, story) == 1
    refused("invalid_field", network.run, story, ReactToStory(bob, story, "<b>"))
    refused("not_found", network.run, story, ReactToStory(ann, story, "🔥"))
    network.settle()
    network.check()

    def notified():
        single = notifications_page(network.rows, ann, None, 30).notifications
        grouped = [one.newest for one in entries_page(network.rows, ann, None, 30).entries]
        return [[one.text for one in found if one.kind == "story_reaction"] for found in (single, grouped)]

    assert notified() == [["👏"], ["👏"]]
    network.run(story, ReactToStory(bob, story, ""))
    assert notified() == [[], []]


def test_nothing_is_left_of_a_story_after_its_end(network, friends, ann, bob):
    story = post_story(network, ann)
    media = network.row(story).media[0]
    files = {media.original, *(one for pair in media.variants for one in (pair.webp, pair.jpeg))}
    network.run(ann, SeeStories(((story, bob),)))
    network.run(story, ReactToStory(bob, story, "🔥"))
    network.settle()
    network.now += DAY_MS
    assert not sees(network, story, bob) and not sees(network, story, ann)  # although nothing is deleted yet
    refused("not_found", network.run, story, ReactToStory(bob, story, "👏"))
    end_all(network)
    assert not rows_naming(network, story) and not rows_naming(network, media.media)
    network.now += blobs.COLLECT_SOON_AFTER_MS
    for blob in files:
        home = blobs.blob_partition(blob)
        assert blob in blobs.collectable(network.rows, home, network.now)
        network.run_in(home, blobs.Collect(blob))
    network.check()


def test_a_photo_that_a_post_shows_survives_its_story(network, friends, ann):
    medium = network.ready_medium(ann)
    post = network.album(ann, medium).post
    story = post_story(network, ann, medium=medium)
    network.run(ann, DeleteStory(ann, story))
    network.settle()
    assert network.row(post) and network.row(story) is None and network.medium(ann, medium).shown
    network.check()


def test_an_unfinished_story_ends_too(network, ann):
    made = network.promise(ann)
    story = post_story(network, ann, medium=made.media)
    assert network.row(story).status == "pending" and not stories_of(network.rows, ann)
    network.now += DAY_MS + 1
    end_all(network)
    assert not rows_naming(network, story)
    network.check()


def test_the_time_begins_with_the_publication(network, friends, ann, bob):
    medium = network.promise(ann).media
    network.store(ann, medium)
    story = post_story(network, ann, medium=medium)
    network.now += DAY_MS // 2
    network.make_ready(medium)
    network.now += DAY_MS - 10_000
    end_all(network)
    assert sees(network, story, bob)
    network.check()


def test_highlights_keep_stories_until_the_last_one_leaves_them_out(network, friends, ann, bob):
    first, second, third = (post_story(network, ann) for _ in range(3))
    network.run(ann, SeeStories(((first, bob),)))
    best = network.run(ann, SetHighlight(ann, 0, "Best", 0, (second, first)), int)
    more = network.run(ann, SetHighlight(ann, 0, "More", first, (first,)), int)
    network.now += DAY_MS + 1
    end_all(network)
    assert sees(network, first, bob) and sees(network, second, bob) and network.row(third) is None
    assert view_count(network.rows, first) == 0 and not stories_of(network.rows, ann)
    network.run(ann, OrderHighlights(ann, (more,)))
    assert [id for id, _ in highlights_of(network.rows, ann)] == [more, best]
    network.run(ann, SetHighlight(ann, best, "Best", 0, (first,)))
    network.settle()
    assert network.row(second) is None
    network.run(ann, DeleteHighlight(ann, best))
    network.settle()
    assert sees(network, first, bob)
    network.run(ann, DeleteStory(ann, first))
    network.settle()
    assert not highlights_of(network.rows, ann) and not rows_naming(network, first)
    refused("invalid_field", network.run, ann, SetHighlight(ann, 0, "x", 0, (first,)))
    refused("not_found", network.run, ann, DeleteHighlight(ann, more))
    network.check()


def test_moderators_keep_a_reported_story_after_its_end(network, friends, ann, bob):
    by_time, by_author = post_story(network, ann), post_story(network, ann)
    for story in (by_time, by_author):
        network.run(bob, MakeReport(bob, "post", story, "spam", ""))
    network.settle()
    network.run(ann, DeleteStory(ann, by_author))
    network.now += DAY_MS + 1
    end_all(network)
    for story in (by_time, by_author):
        assert not sees(network, story, ann) and not sees(network, story, bob) and network.row(story)
    decide(network, ann, "dismiss", ("post", by_author))
    network.settle()
    assert network.row(by_author) is None and network.row(by_time)
    network.check()
    network.now += EVIDENCE_MS
    end_all(network)
    assert network.row(by_time) is None
    network.check()


def test_a_highlight_does_not_keep_evidence_forever(network, friends, ann, bob):
    story = post_story(network, ann)
    network.run(ann, SeeStories(((story, bob),)))
    network.run(ann, SetHighlight(ann, 0, "Best", 0, (story,)), int)
    network.run(bob, MakeReport(bob, "post", story, "spam", ""))
    network.settle()
    network.run(ann, DeleteStory(ann, story))
    network.settle()
    assert view_of(network.rows, story, bob) is None, "moderators need not know who has seen it"
    network.now += EVIDENCE_MS + 1
    end_all(network)
    assert network.row(story) is None and not highlights_of(network.rows, ann)
    network.check()


def test_a_hidden_story_returns_while_its_time_lasts(network, friends, ann, bob):
    story = post_story(network, ann)
    decide(network, ann, "hide", ("post", story))
    network.settle()
    assert sees(network, story, ann) and not sees(network, story, bob)
    network.check()
    network.run(ann, UpdateProfile(ann, private=True))
    network.settle()
    network.now += DAY_MS + 1
    end_all(network)
    assert not sees(network, story, ann) and network.row(story)
    network.check()


def test_an_author_has_a_limited_number_of_stories(network, ann):
    medium = network.ready_medium(ann)
    for _ in range(RUNNING_MAX):
        post_story(network, ann, medium=medium)
    refused("conflict", post_story, network, ann, medium=medium)


def test_a_deleted_account_takes_its_stories_along(network, friends, ann, bob):
    kept, running = post_story(network, ann), post_story(network, ann)
    network.run(ann, SetHighlight(ann, 0, "Best", 0, (kept,)))
    network.now += DAY_MS // 2
    network.run(ann, SeeStories(((running, bob),)))
    network.now += DAY_MS // 2 + 1
    end_all(network)
    running = post_story(network, ann)
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not rows_naming(network, kept) and not rows_naming(network, running)
    assert partition_of(ann) == 3
    network.check()


def test_hidden_muted_and_seen_stories_crowd_nobody_out_of_the_tray(network, ann, monkeypatch):
    monkeypatch.setattr(tray, "CONSIDERED_MAX", 1)
    monkeypatch.setattr(tray, "AUTHORS_MAX", 2)
    authors = oldest, seen, silent, secret = [network.sign_up(f"author{number}") for number in range(4)]
    for author in authors:
        network.run(author, Follow(author, ann))
    network.run(ann, MuteUser(ann, silent))
    network.settle()
    stories = {}
    for author in (ann, *authors):
        stories[author] = post_story(network, author, "close" if author == secret else "followers")
        network.now += 1000

    def shown():
        return [entry.user for entry in tray.find_authors(network.rows, ann, network.now)]

    assert shown() == [ann, seen]
    network.run(seen, SeeStories(((stories[seen], ann),)))
    assert shown() == [ann, oldest]

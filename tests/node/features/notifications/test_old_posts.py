"""Reactions to posts of any age are notifications, also those from below level 13."""

import random

import pytest

from node.features.deletion.commands import DeleteAccount
from node.features.follows.mute_commands import MuteUser
from node.features.notifications import groups, reads
from node.features.notifications.push_news import find_news
from node.features.notifications.setting_commands import NotificationSettings
from node.features.posts.like_commands import Like
from node.features.weekly_mail.reads import weekly_content
from node.runtime.derived_values import Recorder
from node.social import index_fills, reaction_spans
from node.social.feature_levels import Level
from node.social.reaction_spans import REACTION_SPANS, REACTIONS_FILL, FillReactionSpans
from node.social.session_details import PushSubscription
from storage.ids import partition_of
from tests.node.features.notifications.test_reads import comment, notified


@pytest.fixture(autouse=True)
def low_bounds(monkeypatch):
    monkeypatch.setattr(reads, "POSTS_MAX", 2)
    monkeypatch.setattr(reaction_spans, "SPAN_POSTS_MAX", 2)
    monkeypatch.setattr(index_fills, "STEP_ROWS", 2)


def members_at(network, level):
    """The level of a partition's first account decides whether it needs a fill."""
    network.level = level
    return network.sign_up("ann", partition=3), network.sign_up("bob", partition=200)


def grouped(network, user, limit):
    entries, after = groups.entries_page(network.rows, user, None, limit)
    while after:
        page, after = groups.entries_page(network.rows, user, after, limit)
        entries += page
    return [(entry.newest.kind, entry.newest.user, entry.newest.post) for entry in entries]


@pytest.mark.parametrize("upgraded_at", [0, 12, 24])
def test_every_reaction_is_listed_in_order(network, upgraded_at):
    ann, bob = members_at(network, Level.VERSION_1_2 if upgraded_at else Level.VERSION_1_3)
    posts = [network.import_post(ann, "old", 1_000_000_000_000).post]
    network.start_imported(ann)
    posts += [network.post(ann) for _ in range(7)]
    reactions = [(kind, bob, post) for post in posts for kind in ("like", "comment", "comment")]
    random.Random(upgraded_at).shuffle(reactions)

    def react(part):
        for kind, _, post in part:
            network.run(post, Like(bob, post)) if kind == "like" else comment(network, bob, post)

    react(reactions[:upgraded_at])
    assert (REACTIONS_FILL.next_ms(network.rows, partition_of(ann)) == 0) == bool(upgraded_at)
    network.level = Level.VERSION_1_3
    network.run(ann, FillReactionSpans())
    react(reactions[upgraded_at:])  # while the fill is under way
    network.settle()
    for limit in (1, 5, 100):
        assert notified(network, ann, limit) == grouped(network, ann, limit) == reactions[::-1]
    assert groups.count_unread(network.rows, ann) == len(reactions)
    network.delete(ann, posts[3])
    assert notified(network, ann) == [reaction for reaction in reactions[::-1] if reaction[2] != posts[3]]
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not any(REACTION_SPANS.scan(network.rows, ann))


def test_the_upgrade_sends_nothing_for_old_reactions(network):
    def announced():
        device, now_ms = PushSubscription("", b"", b"", "en", 0), network.now + 1
        pushed = [news.kind for news in find_news(network.rows, ann, device, NotificationSettings(), now_ms)]
        assert pushed[::-1] == [entry.kind for entry in weekly_content(network.rows, (), ann, now_ms)[0]]
        return pushed

    ann, bob = members_at(network, Level.VERSION_1_2)
    old, _, recent = [network.post(ann) for _ in range(3)]
    comment(network, bob, old)
    network.run(recent, Like(bob, recent))
    network.level = Level.VERSION_1_3
    network.run(ann, FillReactionSpans())
    network.settle()
    assert len(notified(network, ann)) == 2 and announced() == ["like"]
    network.run(old, Like(bob, old))
    assert announced() == ["like", "like"]


def test_the_reads_of_a_page_do_not_grow_with_the_posts(network, ann, bob):
    counts = []
    for _ in range(2):
        for _ in range(10):
            comment(network, bob, network.post(ann))
        groups.entries_page(recorder := Recorder(network.rows), ann, None, 3)
        counts.append(len(recorder.keys))
    assert counts[0] == counts[1]


def test_hidden_events_end_neither_the_list_nor_an_entry(network, ann, bob, cat, monkeypatch):
    monkeypatch.setattr(groups, "ENTRIES_READ_MAX", 3)
    monkeypatch.setattr(groups, "CHECKED_MAX", 1)
    post = network.post(ann)
    network.run(post, Like(bob, post))
    for _ in range(7):
        comment(network, cat, post)
    network.run(post, Like(cat, post))
    network.run(ann, MuteUser(ann, cat))
    assert grouped(network, ann, 10) == [("like", bob, post)]

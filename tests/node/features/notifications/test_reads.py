"""Notifications: every event is listed once, newest first, and hidden users are left out."""

from node.features.accounts.commands import Suspend, UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.follows.commands import Accept, Follow, Unfollow
from node.features.notifications import reads as notifications
from node.features.posts import reads as post_pages
from node.features.posts.comment_commands import AddComment, Added, DeleteComment
from node.features.posts.like_commands import Like, Unlike
from storage.ids import time_of


def notified(network, user, limit=100):
    """Return all notifications, read in pages, as (kind, user, post)."""
    found, after = [], None
    while True:
        page = notifications.notifications_page(network.rows, user, after, limit)
        found += page.notifications
        after = page.after
        if after is None:
            assert [one.place for one in found] == sorted({one.place for one in found}, reverse=True)
            return [(one.kind, one.user, one.post) for one in found]


def comment(network, author, post, text="Ah!"):
    return network.run(post, AddComment(author, post, text), Added).comment


def test_every_event_is_listed_once_newest_first(network, ann, bob, cat):
    first, second = network.post(ann), network.post(ann)
    happened = []
    for viewer in (bob, cat):
        network.run(ann, Follow(ann, viewer))
        happened.append(("follow", viewer, 0))
        for post in (second, first):
            network.run(post, Like(viewer, post))
            comment(network, viewer, post)
            happened += [("like", viewer, post), ("comment", viewer, post)]
    comment(network, bob, first)
    happened.append(("comment", bob, first))
    for limit in (1, 2, 3, 11, 100):
        assert notified(network, ann, limit) == happened[::-1]
    assert notified(network, bob) == []


def test_a_comment_is_listed_with_its_text_and_time(network, ann, bob):
    post = network.post(ann)
    comment(network, bob, post, "Where is this?")
    (one,) = notifications.notifications_page(network.rows, ann, None, 10).notifications
    assert one.text == "Where is this?" and time_of(one.place) == network.now


def test_users_are_not_notified_of_their_own_actions(network, ann, bob, monkeypatch):
    post = network.post(ann)
    network.run(post, Like(ann, post))
    assert notified(network, ann) == []
    network.run(post, Like(bob, post))
    for _ in range(5):
        comment(network, ann, post)
    assert notified(network, ann, limit=1) == [("like", bob, post)]
    # The number of rows read for one page is limited too.
    monkeypatch.setattr(post_pages, "ENTRIES_READ_MAX", 3)
    page = notifications.notifications_page(network.rows, ann, None, 1)
    assert page.notifications == () and page.after is not None
    assert notified(network, ann, limit=1) == [("like", bob, post)]


def test_undone_actions_are_not_listed(network, ann, bob):
    post = network.post(ann)
    network.run(ann, Follow(ann, bob))
    network.run(post, Like(bob, post))
    said = comment(network, bob, post)
    assert len(notified(network, ann)) == 3
    network.run(post, DeleteComment(bob, said))
    network.run(post, Unlike(bob, post))
    network.run(ann, Unfollow(ann, bob))
    assert notified(network, ann) == []
    network.run(post, Like(bob, post))
    network.delete(ann, post)
    network.settle()
    assert notified(network, ann) == []


def test_a_follow_request_is_listed_once_it_is_granted(network, ann, bob):
    network.run(ann, UpdateProfile(ann, private=True))
    network.run(ann, Follow(ann, bob))
    assert notified(network, ann) == []
    network.run(ann, Accept(ann, bob))
    assert notified(network, ann) == [("follow", bob, 0)]


def test_hidden_and_suspended_users_are_not_listed(network, ann, bob, cat):
    post = network.post(ann)
    for viewer in (bob, cat):
        network.run(post, Like(viewer, post))
    network.settle()
    network.run(ann, BlockUser(ann, bob))
    network.settle()
    assert notified(network, ann, limit=1) == [("like", cat, post)]
    network.run(cat, Suspend(cat))
    assert notified(network, ann) == []

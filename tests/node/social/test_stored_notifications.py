"""Stored notifications: who gets them, how many are kept, and when they disappear."""

from cluster.partition.commands import Deliver, Delivery
from node.features.accounts.commands import UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows.commands import Accept, Follow, Unfollow
from node.features.notifications import reads as notifications
from node.features.posts.comment_commands import AddComment, Added, DeleteComment
from node.social import stored_notifications
from node.social.changes import Notified, decode
from node.social.state_machine import encode
from node.social.stored_notifications import (
    LIFE_MS,
    READ_STATES,
    STORED_NOTIFICATIONS,
    Notify,
    ReadStateKey,
    Withdraw,
)
from storage.ids import partition_of

ELSEWHERE = 255  # the partition from which messages seem to come


def notified(network, user):
    found = notifications.notifications_page(network.rows, user, None, 100).notifications
    return [(one.kind, one.user, one.post, one.text) for one in found]


def send(network, message):
    """Apply a message as if another partition had sent it."""
    network.settle()
    network.now += 1
    last = getattr(network, "last_sent", 0)
    delivery = Delivery(ELSEWHERE, last, last + 1, encode(message))
    network.last_sent = last + 1
    network.apply(partition_of(message.user), Deliver(network.now, network.level, bytes(16), (delivery,)))


def accepted(network, author, viewer):
    network.run(author, UpdateProfile(author, private=True))
    network.run(author, Follow(author, viewer))
    network.run(author, Accept(author, viewer))
    network.settle()


def test_an_accepted_request_is_notified_until_the_follow_ends(network, ann, bob):
    accepted(network, ann, bob)
    assert notified(network, bob) == [("accepted", ann, 0, "")]
    network.run(ann, Unfollow(ann, bob))
    network.settle()
    assert notified(network, bob) == [] and stored(network, bob) == 0


def stored(network, user):
    rows = len(list(STORED_NOTIFICATIONS.scan(network.rows, user)))
    state = READ_STATES.get(network.rows, ReadStateKey(user))
    assert rows == (state.stored if state else 0)
    return rows


def test_a_mention_shows_the_comment_as_long_as_it_exists(network, ann, bob, cat):
    post = network.post(ann)
    said = network.run(post, AddComment(bob, post, "Look, cat!"), Added).comment
    send(network, Notify(cat, "mention", bob, post, said, ""))
    assert notified(network, cat) == [("mention", bob, post, "Look, cat!")]
    network.run(post, DeleteComment(bob, said))
    assert notified(network, cat) == []
    send(network, Withdraw(cat, said))
    assert stored(network, cat) == 0


def test_who_may_not_see_the_post_is_not_notified(network, ann, bob, cat):
    post = network.post(ann)
    send(network, Notify(cat, "mention", bob, post, 0, ""))
    assert notified(network, cat) == [("mention", bob, post, "")]
    network.run(ann, UpdateProfile(ann, private=True))
    assert notified(network, cat) == []
    network.run(cat, BlockUser(cat, bob))
    send(network, Notify(cat, "mention", bob, post, 0, ""))
    assert stored(network, cat) == 1


def test_number_and_age_are_limited(network, ann, bob, monkeypatch):
    monkeypatch.setattr(stored_notifications, "STORED_MAX", 3)
    for number in range(5):
        send(network, Notify(ann, "share", bob, 0, number + 1, str(number)))
    assert [text for *_, text in notified(network, ann)] == ["4", "3", "2"]
    network.now += LIFE_MS + 1000
    send(network, Notify(ann, "share", bob, 0, 9, "new"))
    assert stored(network, ann) == 1
    network.run(ann, DeleteAccount(ann))
    network.settle()
    send(network, Notify(ann, "share", bob, 0, 9, "late"))
    assert stored(network, ann) == 0


def test_each_notification_is_in_the_change_stream(network, ann, bob):
    accepted(network, ann, bob)
    changes = [decode(one.body) for one in network.changes]
    (place,) = [key.notification for key, _ in STORED_NOTIFICATIONS.scan(network.rows, bob)]
    assert Notified(bob, place) in changes


def test_nothing_is_sent_below_its_level(network, ann, bob):
    network.level = 6
    accepted(network, ann, bob)
    assert notified(network, bob) == []

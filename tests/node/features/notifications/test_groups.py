"""The grouped list of notifications, and what of it was read."""

from node.features.blocks.commands import BlockUser
from node.features.follows.commands import Follow
from node.features.notifications import groups as notification_groups
from node.features.notifications.groups import DAY_MS, count_unread, entries_page
from node.features.notifications.read_mark_commands import ReadNotifications
from node.features.posts.comment_commands import AddComment
from node.features.posts.like_commands import Like


def listed(network, user, limit=100):
    """All entries, read in pages, as (kind, user, post, others)."""
    found, after = [], None
    while True:
        page = entries_page(network.rows, user, after, limit)
        found += [(one.newest.kind, one.newest.user, one.newest.post, one.others) for one in page.entries]
        after = page.after
        if after is None:
            return found


def fans(network, count):
    return [network.sign_up(f"fan{number}") for number in range(count)]


def test_likes_and_followers_of_a_day_are_one_entry_on_one_page(network, ann):
    first, second = network.post(ann), network.post(ann)
    people = fans(network, 4)
    for fan in people:
        for post in (first, second):
            network.run(post, Like(fan, post))
        network.run(ann, Follow(ann, fan))
    network.run(first, AddComment(people[0], first, "Oh!"))
    network.now += DAY_MS
    network.run(first, Like(ann, first))
    late = network.sign_up("late")
    network.run(first, Like(late, first))
    wanted = [
        ("like", late, first, 0),
        ("comment", people[0], first, 0),
        ("follow", people[-1], 0, 3),
        ("like", people[-1], second, 3),
        ("like", people[-1], first, 3),
    ]
    for limit in (1, 2, 3, 5, 100):
        assert listed(network, ann, limit) == wanted


def test_hidden_people_neither_count_nor_lead_an_entry(network, ann):
    first, second = network.post(ann), network.post(ann)
    one, two, three = fans(network, 3)
    for fan, post in ((one, first), (two, second), (three, first), (three, second)):
        network.run(post, Like(fan, post))
    network.run(ann, BlockUser(ann, three))
    network.settle()
    for limit in (1, 2):
        assert listed(network, ann, limit) == [("like", two, second, 0), ("like", one, first, 0)]


def test_entries_are_counted_until_they_are_read(network, ann, bob, cat, monkeypatch):
    post = network.post(ann)
    for fan in (bob, cat):
        network.run(post, Like(fan, post))
        network.run(post, AddComment(fan, post, "Oh!"))
    assert count_unread(network.rows, ann) == 3
    network.run(ann, ReadNotifications(ann, 0, bob))
    assert count_unread(network.rows, ann) == 2  # the likes are also by cat
    newest = entries_page(network.rows, ann, None, 1).entries[0].newest.place
    network.run(ann, ReadNotifications(ann, newest, 0))
    assert count_unread(network.rows, ann) == 0
    network.run(post, AddComment(cat, post, "Once more"))
    network.run(ann, ReadNotifications(ann, newest, 0))  # by a device that shows an older list
    assert count_unread(network.rows, ann) == 1
    monkeypatch.setattr(notification_groups, "UNREAD_MAX", 2)
    for _ in range(3):
        network.run(post, AddComment(cat, post, "And again"))
    assert count_unread(network.rows, ann) == 2
    network.run(ann, ReadNotifications(ann, 0, 0))
    assert count_unread(network.rows, ann) == 0

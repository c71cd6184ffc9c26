"""A feed contains a post only if its reader may see the post: `node/features/feeds/page_builder.py` repeats
the checks of `node/social/visibility.py` for speed, and both must agree. These examples state who sees a
post; `test_fast_paths.py` compares the two over whole histories."""

import pytest

from node.features.accounts.commands import Suspend, UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.features.feeds.reader import Feeds
from node.features.follows.close_friend_commands import AddCloseFriend, RemoveCloseFriend
from node.features.follows.commands import Accept, Follow, RemoveFollower
from node.features.follows.mute_commands import MuteUser, UnmuteUser
from node.features.moderation.decision_commands import Decide
from node.features.moderation.decision_messages import Decision
from node.features.posts.choices import Choices
from node.features.posts.commands import EditPost
from node.features.posts.reads import grid_page
from node.features.posts.views import Renderer
from node.social.audiences import AUDIENCES
from node.social.people import user_view
from node.social.visibility import GUESTS, NOBODY, find_post
from tests.node.features.feeds.feed_fixture import sign
from tests.node.features.feeds.page_reader import ids_of
from tests.node.social.media_fixture import MediaNetwork
from tests.node.social.social_fixture import avatar_url, refused

LIMIT = Decision(("limit",), (), "spam", 0, 0, 0)


class NoCache:
    cache_bytes = 0


class SmallCache:
    cache_bytes = 1 << 20


# Change after the follow → (command of the author or the follower, whether the follower still sees the post).
CHANGES = {
    "account opened": (lambda author, _: (author, UpdateProfile(author, private=False)), True),
    "follower removed": (lambda author, follower: (author, RemoveFollower(author, follower)), False),
    "follower blocked": (lambda author, follower: (author, BlockUser(author, follower)), False),
    "author blocked": (lambda author, follower: (follower, BlockUser(follower, author)), False),
    "author limited": (lambda author, _: (author, Decide(author, LIMIT, False)), True),
    "author suspended": (lambda author, _: (author, Suspend(author)), False),
    "author deleted": (lambda author, _: (author, DeleteAccount(author)), False),
}


@pytest.mark.parametrize("change", CHANGES)
def test_feeds_and_posts_have_the_same_readers(change):
    network = MediaNetwork()
    author, follower = network.sign_up("author", 1), network.sign_up("follower", 2)
    network.run(author, Follow(author, follower))
    post = network.post(author)
    network.run(author, UpdateProfile(author, private=True))  # now only followers see the post
    network.settle()
    feeds = Feeds(NoCache, Renderer(sign), shards=2)

    def in_feed(reader):
        return post in ids_of(feeds.page(network.rows, reader, None, 20, network.now))

    def is_visible(reader):
        return find_post(network.rows, post, reader) is not None

    assert in_feed(follower) and is_visible(follower)
    command, stays = CHANGES[change]
    network.run(*command(author, follower))
    for reader in (author, follower):  # before messages between partitions are delivered
        assert is_visible(reader) or not in_feed(reader)
    network.settle()
    assert in_feed(follower) is is_visible(follower) is stays
    assert in_feed(author) is is_visible(author)


def change_audience(network, post, audience):
    author = network.row(post).author
    choices = Choices(audience=audience)
    network.run(post, EditPost(author, post, None, (), None, (), None, choices))


@pytest.mark.parametrize("private", [False, True])
def test_audiences_apply_at_once_to_feeds_posts_profiles_and_files(private):
    network = MediaNetwork()
    author = network.sign_up("author", 1, private=private)
    friend, follower, stranger = (network.sign_up(name) for name in ("friend", "follower", "stranger"))
    for viewer in (friend, follower):
        network.run(author, Follow(author, viewer))
        network.run(author, Accept(author, viewer))
    network.run(author, AddCloseFriend(author, friend))
    post = network.post(author)
    network.settle()
    feeds = Feeds(SmallCache, Renderer(sign), shards=2)
    readers = [author, friend, follower, stranger, GUESTS, NOBODY]
    # Whoever has a guest link counts as a follower.
    sees = {
        "": readers if not private else [author, friend, follower, GUESTS],
        "followers": [author, friend, follower, GUESTS],
        "close": [author, friend],
        "me": [author],
    }
    for audience in (*AUDIENCES, *reversed(AUDIENCES)):
        change_audience(network, post, audience)
        for reader in readers:
            is_visible = reader in sees[audience]
            assert (find_post(network.rows, post, reader) is not None) is is_visible
            if reader in (stranger, NOBODY) and private:
                continue
            grid = grid_page(network.rows, author, reader, None, 20)
            assert [seen.id for seen in grid.posts] == [post] * is_visible
            if reader != GUESTS:
                assert user_view(network.rows, author, reader, avatar_url).post_count == is_visible
            if reader in (author, friend, follower):
                for _ in range(3):  # from rows, then from the cache
                    page = feeds.page(network.rows, reader, None, 20, network.now)
                    assert ids_of(page) == [post] * is_visible
        network.settle()
        network.check()  # also that its files are public for "" only


def test_who_stops_to_follow_is_no_close_friend_any_more():
    network = MediaNetwork()
    author, friend = network.sign_up("author", 1), network.sign_up("friend", 2)
    refused("conflict", network.run, author, AddCloseFriend(author, friend))
    network.run(author, Follow(author, friend))
    network.run(author, AddCloseFriend(author, friend))
    post = network.post(author)
    change_audience(network, post, "close")
    assert find_post(network.rows, post, friend)
    network.run(author, RemoveCloseFriend(author, friend))
    assert not find_post(network.rows, post, friend)
    network.run(author, AddCloseFriend(author, friend))
    network.run(author, RemoveFollower(author, friend))
    network.run(author, Follow(author, friend))
    assert not find_post(network.rows, post, friend)


def test_feeds_leave_out_muted_people_whose_posts_can_still_be_seen():
    network = MediaNetwork()
    author, reader = network.sign_up("author", 1), network.sign_up("reader", 2)
    network.run(author, Follow(author, reader))
    post = network.post(author)
    network.settle()
    feeds = Feeds(SmallCache, Renderer(sign), shards=2)
    for command, shown in ((MuteUser, False), (UnmuteUser, True)):
        for _ in range(3):
            feeds.page(network.rows, reader, None, 20, network.now)
        network.run(reader, command(reader, author))
        assert ids_of(feeds.page(network.rows, reader, None, 20, network.now)) == [post] * shown
        assert bool(feeds.visible(network.rows, reader, [post], network.now, suggested=True)) is shown
        assert feeds.visible(network.rows, reader, [post], network.now)

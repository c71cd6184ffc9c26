"""Hidden, removed and sensitive posts, and limited accounts."""

import msgspec
import pytest

from node.features.accounts import commands as accounts
from node.features.deletion.commands import DeleteAccount
from node.features.feeds.reader import Feeds
from node.features.follows import reads as listings
from node.features.follows.commands import Accept, Follow, Followed
from node.features.notifications.reads import notifications_page
from node.features.posts import commands as posts
from node.features.posts import comment_commands as comments
from node.features.posts import like_commands as likes
from node.features.posts.reads import comments_page, grid_page, likes_page
from node.features.posts.views import Renderer
from node.social import media, people
from node.social.feature_levels import Level
from node.social.hiding import REVIEW, hide_post, limited, mark_sensitive, show_post
from node.social.keys import UserKey
from node.social.post_states import MODERATION, REMOVED
from node.social.records import USERS
from node.social.visibility import find_post
from tests.node.features.feeds.feed_fixture import sign
from tests.node.features.feeds.page_reader import ids_of
from tests.node.social.moderation_fixture import within
from tests.node.social.social_fixture import avatar_url, refused


class Cache:
    cache_bytes = 1 << 20


@pytest.fixture
def feeds(network):
    """Feeds with a cache that follows all changes."""
    found = Feeds(Cache, Renderer(sign), shards=2)
    network.on_changes = lambda changes: found.changed(changes, network.now)
    return found


def hide(network, post_id, why=MODERATION):
    return within(network, post_id, hide_post, post_id, network.row(post_id), why)


def show(network, post_id):
    return within(network, post_id, show_post, post_id, network.row(post_id))


def limit(network, user, is_limited=True):
    account = USERS.get(network.rows, UserKey(user))
    within(network, user, accounts.put, user, account, limited(account, is_limited))
    network.settle()


def feed(network, feeds, reader):
    return ids_of(feeds.page(network.rows, reader, None, 20, network.now))


def own_grid(network, user, viewer):
    return [one.id for one in grid_page(network.rows, user, viewer, None, 20).posts]


def test_only_its_author_sees_a_hidden_post_and_it_returns_to_its_place(network, feeds, ann, bob):
    network.run(ann, Follow(ann, bob))
    network.settle()
    first, second, third = (network.post(ann) for _ in range(3))
    network.settle()
    for _ in range(3):  # the third page comes from the cache
        assert feed(network, feeds, bob) == [third, second, first]
    for _ in range(2):
        for post in (second, third):
            hide(network, post)
        hide(network, second)
        network.settle()
        network.check()
        assert feed(network, feeds, bob) == [first] == own_grid(network, ann, bob)
        assert find_post(network.rows, second, bob) is None
        assert find_post(network.rows, second, ann).more.hidden == MODERATION
        assert own_grid(network, ann, ann) == [third, second, first]
        refused("not_found", network.run, second, likes.Like(bob, second))
        for post in (second, third):
            show(network, post)
        network.settle()
        network.check()
        assert feed(network, feeds, bob) == [third, second, first] == own_grid(network, ann, bob)
        assert network.row(second).more is None


def test_nobody_sees_a_removed_post(network, ann):
    post = network.post(ann)
    hide(network, post, REMOVED)
    network.settle()
    network.check()
    assert find_post(network.rows, post, ann) is None and own_grid(network, ann, ann) == []
    refused("not_found", network.run, post, posts.DeletePost(ann, post))
    network.run(ann, DeleteAccount(ann))
    network.settle()
    network.collect_all()
    assert network.leftovers() == set()


def test_a_post_in_review_is_published_when_it_is_shown(network, feeds, ann, bob):
    network.run(ann, Follow(ann, bob))
    made = network.photo(ann)
    hide(network, made.post, REVIEW)
    network.make_ready(made.media[0])
    assert network.row(made.post).status == "complete" and not network.row(made.post).published
    network.settle()
    network.check()
    later = network.post(ann)
    show(network, made.post)
    network.settle()
    network.check()
    assert feed(network, feeds, bob) == [made.post, later]


def test_a_photo_stays_public_while_another_post_shows_it(network, ann):
    medium = network.ready_medium(ann)
    one, other = (network.album(ann, medium).post for _ in range(2))
    hide(network, one)
    network.settle()
    network.check()
    assert network.medium(ann, medium).shown
    hide(network, other)
    network.settle()
    network.check()
    assert not network.medium(ann, medium).shown


def test_hiding_a_post_makes_as_many_changes_as_in_older_versions(network, ann, monkeypatch):
    """Nodes of both count them during an upgrade, and leave the rest to work at the same place."""
    medium = network.ready_medium(ann)
    one, _ = (network.album(ann, medium).post for _ in range(2))
    put, written = media.put, []
    monkeypatch.setattr(media, "put", lambda *values: (written.append(values), put(*values)))
    hide(network, one)
    assert len(written) == 1


def test_posts_of_older_releases_can_be_hidden(network, ann):
    network.level = Level.VIDEOS - 1
    old, unfinished = network.post(ann), network.photo(ann)
    network.level = Level.VIDEOS + 1
    new = network.post(ann)
    network.make_ready(unfinished.media[0])
    for post in (old, unfinished.post, new):
        hide(network, post)
        network.settle()
        network.check()
        assert sorted(own_grid(network, ann, ann)) == sorted((old, unfinished.post, new))
        show(network, post)
        network.settle()
        network.check()
    assert sorted(own_grid(network, ann, ann)) == sorted((old, unfinished.post, new))
    network.delete(ann, old)
    network.settle()
    network.check()


def test_sensitive_posts_stay_visible(network, ann, bob):
    post = network.post(ann)
    within(network, post, mark_sensitive, post, network.row(post), True)
    assert find_post(network.rows, post, bob).more.sensitive
    view = Renderer(sign).view(post, network.row(post), USERS.get(network.rows, UserKey(ann)), bob, False, 0)
    assert view.sensitive and view.hidden is None
    within(network, post, mark_sensitive, post, network.row(post), False)
    assert network.row(post).more is None


def test_a_limited_account_is_in_no_list_and_notifies_nobody(network, feeds, ann, bob, cat):
    """ann is limited; cat follows her, bob does not."""
    network.run(ann, Follow(ann, cat))
    theirs, hers = network.post(bob), network.post(ann)
    network.run(bob, Follow(bob, ann))
    network.run(theirs, likes.Like(ann, theirs))
    network.run(theirs, comments.AddComment(ann, theirs, "buy this"))
    network.settle()

    def seen_by(viewer):
        rows, arguments = network.rows, (viewer, None, 10, avatar_url)
        return {
            "directory": str(ann) in ids(listings.directory(rows, 256, *arguments).users),
            "search": str(ann)
            in ids(listings.directory(rows, 256, *arguments, listings.Search("ann", ann)).users),
            "followers": str(ann) in ids(listings.followers(rows, bob, *arguments).users),
            "likes": str(ann) in ids(likes_page(rows, theirs, *arguments).users),
            "comments": bool(comments_page(rows, theirs, *arguments).comments),
            "posts": find_post(rows, hers, viewer) is not None,
        }

    assert all(seen_by(bob).values()) and all(seen_by(people.NOBODY).values())
    assert len(notifications_page(network.rows, bob, None, 10).notifications) == 3
    limit(network, ann)
    network.check()
    assert not any(seen_by(bob).values()) and not any(seen_by(people.NOBODY).values())
    assert seen_by(cat) == {**dict.fromkeys(seen_by(cat), True), "directory": False}
    assert notifications_page(network.rows, bob, None, 10).notifications == ()
    assert feed(network, feeds, cat) == [hers]
    assert people.user_view(network.rows, ann, bob, avatar_url).private  # it looks like a private account
    assert not people.user_view(network.rows, ann, ann, avatar_url).private
    assert not network.run(ann, Follow(ann, bob), Followed).granted
    network.settle()
    network.run(ann, Accept(ann, bob))
    network.settle()
    assert seen_by(bob)["posts"]
    limit(network, ann, False)
    network.check()
    assert all(seen_by(people.NOBODY).values())
    assert USERS.get(network.rows, UserKey(ann)).more is None


def ids(users):
    return [user.id for user in users]


def test_requests_of_limited_accounts_are_not_counted_if_they_are_few(network, ann, bob, cat, monkeypatch):
    network.run(ann, accounts.UpdateProfile(ann, private=True))
    for viewer in (bob, cat):
        network.run(ann, Follow(ann, viewer))
    network.settle()
    limit(network, bob)
    assert listings.count_follow_requests(network.rows, ann, 100) == 1
    monkeypatch.setattr(listings, "REQUESTS_CHECKED_MAX", 1)
    assert listings.count_follow_requests(network.rows, ann, 100) == 2
    assert ids(listings.follow_requests(network.rows, ann, None, 10, avatar_url).users) == [str(cat)]


def test_media_of_limited_accounts_are_not_public(network, ann):
    medium = network.ready_medium(ann)
    network.album(ann, medium)
    limit(network, ann)
    assert not network.medium(ann, medium).shown
    assert not media.has_public_posts(USERS.get(network.rows, UserKey(ann)))
    user = USERS.get(network.rows, UserKey(ann))
    assert media.has_public_posts(msgspec.structs.replace(user, more=None))


def test_an_imported_post_can_be_hidden(network, ann, bob):
    post = network.import_post(ann, "mark", 1_500_000_000_000).post
    network.start_imported(ann)
    for why in (MODERATION, REMOVED):
        hide(network, post, why)
        network.settle()
        network.check()
        assert own_grid(network, ann, bob) == []
    show(network, post)
    network.settle()
    network.check()
    assert own_grid(network, ann, bob) == [post]
    hide(network, post)
    network.run(ann, DeleteAccount(ann))
    network.run(bob, DeleteAccount(bob))
    network.settle()
    network.collect_all()
    assert network.leftovers() == set()

"""Pages of posts, grids, likes and comments: permissions, and cursors that neither repeat nor skip
entries."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from node.features.accounts.commands import Suspend, Unsuspend, UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.follows.commands import Follow
from node.features.posts import reads as post_pages
from node.features.posts.comment_commands import AddComment
from node.features.posts.like_commands import Like
from node.social import records as tables
from tests.node.social.media_fixture import MediaNetwork
from tests.node.social.social_fixture import avatar_url, refused

NOBODY = 0


def grid(network, author, viewer, limit=100, after=None):
    page = post_pages.grid_page(network.rows, author, viewer, after, limit)
    return [post.id for post in page.posts]


def walk(network, author, viewer, limit, between=lambda: None):
    """Return all posts of a grid, read page by page."""
    seen, after = [], None
    while True:
        page = post_pages.grid_page(network.rows, author, viewer, after, limit)
        seen += [post.id for post in page.posts]
        if page.after is None:
            return seen
        after = page.after
        between()


# --- posts ---------------------------------------------------------------------------------------------
def test_a_post_shows_whether_the_viewer_likes_it(network, ann, bob):
    post = network.post(ann)
    network.run(post, Like(bob, post))
    network.settle()
    assert post_pages.post_page(network.rows, post, bob) == (post, network.row(post), True)
    assert not post_pages.post_page(network.rows, post, ann).liked
    assert not post_pages.post_page(network.rows, post, NOBODY).liked
    refused("not_found", post_pages.post_page, network.rows, post + 1, NOBODY)


@pytest.mark.parametrize("state", ["pending", "processing", "failed"])
def test_only_the_author_can_see_an_unfinished_post(network, ann, bob, state):
    made = network.promise_post(ann) if state == "pending" else network.photo(ann)
    if state == "failed":
        network.fail_all_attempts(made.media[0])
    assert post_pages.post_page(network.rows, made.post, ann).post.status == state
    assert grid(network, ann, ann) == [made.post]
    for viewer in (bob, NOBODY):
        refused("not_found", post_pages.post_page, network.rows, made.post, viewer)
        assert grid(network, ann, viewer) == []


def test_a_post_is_hidden_as_soon_as_its_deletion_begins(network, ann):
    post = network.post(ann)
    network.delete(ann, post)
    refused("not_found", post_pages.post_page, network.rows, post, ann)
    assert grid(network, ann, ann) == []
    assert post_pages.load_posts(network.rows, [post], ann) == ()


def test_only_followers_can_see_posts_of_a_private_account(network, ann, bob, cat):
    network.run(ann, Follow(ann, bob))
    network.settle()
    post = network.post(ann)
    network.run(ann, UpdateProfile(ann, private=True))
    for viewer in (ann, bob):
        assert post_pages.post_page(network.rows, post, viewer).id == post
        assert grid(network, ann, viewer) == [post]
    for viewer in (cat, NOBODY):
        refused("not_found", post_pages.post_page, network.rows, post, viewer)
        refused("forbidden", grid, network, ann, viewer)


def test_posts_are_hidden_by_blocks_and_suspension(network, ann, bob, cat):
    post = network.post(ann)
    network.run(ann, BlockUser(ann, bob))
    network.run(cat, BlockUser(cat, ann))
    network.settle()
    for viewer in (bob, cat):
        refused("not_found", post_pages.post_page, network.rows, post, viewer)
        refused("not_found", grid, network, ann, viewer)
    network.run(ann, Suspend(ann))
    refused("not_found", grid, network, ann, NOBODY)
    network.run(ann, Unsuspend(ann))
    assert grid(network, ann, NOBODY) == [post]


# --- grids ---------------------------------------------------------------------------------------------
def test_a_grid_is_paged_newest_first(network, ann, bob):
    made = [network.post(ann) for _ in range(7)]
    for limit in (1, 2, 3, 7, 10):
        assert walk(network, ann, bob, limit) == made[::-1]
    assert grid(network, ann, bob, limit=3) == made[:3:-1]
    full = post_pages.grid_page(network.rows, ann, bob, None, 7)
    assert full.after is None


def test_the_limit_of_a_page_is_bounded(network, ann, monkeypatch):
    monkeypatch.setattr(post_pages, "LIMIT_MAX", 2)
    for _ in range(3):
        network.post(ann)
    assert len(grid(network, ann, ann, limit=0)) == 1
    assert len(grid(network, ann, ann, limit=10**9)) == 2


def test_new_posts_do_not_shift_later_pages(network, ann, bob):
    made = [network.post(ann) for _ in range(5)]
    for viewer in (ann, bob):
        before = made[::-1]
        assert walk(network, ann, viewer, 2, between=lambda: made.append(network.post(ann))) == before


def test_posts_that_are_published_between_two_pages_are_neither_repeated_nor_skipped(network, ann):
    """A post keeps its place in the grid when it is published."""
    early = network.photo(ann)
    between = [network.post(ann) for _ in range(3)]
    late = network.photo(ann)
    waiting = [early, late]

    def publish():
        if waiting:
            network.make_ready(waiting.pop(0).media[0])

    assert walk(network, ann, ann, 1, between=publish) == [late.post, *between[::-1], early.post]
    assert walk(network, ann, ann, 2) == [late.post, *between[::-1], early.post]


@pytest.mark.slow
@settings(max_examples=60, deadline=None)
@given(
    begun=st.lists(st.booleans(), min_size=1, max_size=10),
    limit=st.integers(1, 4),
    events=st.lists(st.tuples(st.sampled_from(["publish", "fail", "begin", "post"]), st.integers(0, 9))),
)
def test_the_authors_grid_shows_each_post_once(begun, limit, events):
    network = MediaNetwork()
    ann = network.sign_up("ann", partition=3)
    unfinished, there = [], []
    for complete in begun:
        made = network.photo(ann)
        there.append(made.post)
        if complete:
            network.make_ready(made.media[0])
        else:
            unfinished.append(made)
    waiting = list(events)

    def happen():
        for event, which in waiting[:2]:
            if event in ("publish", "fail") and unfinished:
                medium = unfinished.pop(which % len(unfinished)).media[0]
                network.make_ready(medium) if event == "publish" else network.fail_all_attempts(medium)
            elif event == "begin":
                unfinished.append(network.photo(ann))
            elif event == "post":
                network.post(ann)
        del waiting[:2]

    seen = walk(network, ann, ann, limit, between=happen)
    assert sorted(seen) == sorted(there)


# --- likes and comments --------------------------------------------------------------------------------
def liking(network, post, viewer, limit=100):
    names, after = [], None
    while True:
        page = post_pages.likes_page(network.rows, post, viewer, after, limit, avatar_url)
        assert len(page.users) <= limit
        names += [user.username for user in page.users]
        after = page.after
        if after is None:
            return names


def texts(network, post, viewer, limit=100):
    found, after = [], None
    while True:
        page = post_pages.comments_page(network.rows, post, viewer, after, limit, avatar_url)
        assert len(page.comments) <= limit
        found += [comment.text for comment in page.comments]
        after = page.after
        if after is None:
            return found


@pytest.fixture
def likers(network):
    return {name: network.sign_up(name, partition=20 + i) for i, name in enumerate("defghij")}


@pytest.mark.parametrize("limit", [1, 2, 3, 100])
def test_likes_and_comments_of_blocked_and_suspended_users_are_hidden(network, ann, bob, likers, limit):
    post = network.post(ann)
    for name, user in likers.items():
        network.run(post, Like(user, post))
        network.run(post, AddComment(user, post, name))
    network.settle()
    everybody = list(likers)[::-1]
    assert liking(network, post, bob, limit) == texts(network, post, bob, limit) == everybody
    network.run(bob, BlockUser(bob, likers["e"]))
    network.run(likers["h"], BlockUser(likers["h"], bob))
    network.run(likers["j"], Suspend(likers["j"]))
    network.settle()
    shown = [name for name in everybody if name not in "ehj"]
    assert liking(network, post, bob, limit) == texts(network, post, bob, limit) == shown
    others = [name for name in everybody if name != "j"]
    for viewer in (ann, NOBODY):
        assert liking(network, post, viewer, limit) == texts(network, post, viewer, limit) == others
    assert network.row(post).likes == len(likers)


def test_the_likes_and_comments_of_a_hidden_post_are_hidden(network, ann, bob):
    post = network.post(ann)
    network.run(ann, BlockUser(ann, bob))
    refused("not_found", liking, network, post, bob)
    refused("not_found", texts, network, post, bob)


def test_a_comment_has_the_fields_of_the_api(network, ann, bob):
    post = network.post(ann)
    network.now = 1_800_000_000_000 + 86_400_000
    network.run(post, AddComment(bob, post, "hello"))
    [comment] = post_pages.comments_page(network.rows, post, ann, None, 10, avatar_url).comments
    [(key, _)] = tables.COMMENTS.scan(network.rows, post)
    assert (comment.id, comment.post_id) == (str(key.comment), str(post))
    assert (comment.user.id, comment.user.username, comment.text) == (str(bob), "bob", "hello")
    assert comment.created_at == "2027-01-16T08:00:00.001Z"


def test_a_page_of_hidden_entries_is_short_and_has_a_cursor(network, ann, bob, monkeypatch):
    monkeypatch.setattr(post_pages, "ENTRIES_READ_MAX", 4)
    post = network.post(ann)
    network.run(post, AddComment(ann, post, "first"))
    for number in range(12):
        network.run(post, AddComment(bob, post, f"{number}"))
    network.run(bob, Suspend(bob))
    page = post_pages.comments_page(network.rows, post, ann, None, 2, avatar_url)
    assert page.comments == ()
    assert page.after is not None
    assert texts(network, post, ann, 2) == ["first"]

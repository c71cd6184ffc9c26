"""Reposts: where feeds have them, and everything that ends them."""

from types import SimpleNamespace

import msgspec
import pytest

from node.features.accounts.commands import Suspend, UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.comments.commands import SetPostSwitches
from node.features.deletion.commands import DeleteAccount
from node.features.feeds import repost_places
from node.features.feeds.reader import Feeds
from node.features.feeds.repost_commands import REPOSTERS, REPOSTS, Repost, UndoRepost
from node.features.follows.commands import Follow
from node.features.posts.choices import Choices
from node.features.posts.commands import DeletePost, EditPost
from node.features.posts.views import Renderer
from node.social.audiences import FOLLOWERS
from tests.node.social.media_fixture import all_rows
from tests.node.web.visitors import Visitor


@pytest.fixture
def cem(network, bob):
    """A follower of bob."""
    cem = network.sign_up("cem")
    network.run(bob, Follow(viewer=cem, author=bob))
    return cem


def feed(network, viewer, limit=9):
    """Return all pages, as pairs of a post and who reposted it."""
    network.settle()
    feeds, shown, after = Feeds(SimpleNamespace(cache_bytes=0), Renderer(lambda *_: ""), shards=1), [], None
    while True:
        page = feeds.page(network.rows, viewer, after, limit, network.now)
        posts = msgspec.json.decode(page.posts)
        shown += [(int(post["id"]), "reason" in post and int(post["reason"]["user"]["id"])) for post in posts]
        if (after := page.next) is None:
            return shown


@pytest.mark.parametrize("listed_max", [0, 9])
def test_reposts_are_merged_by_their_own_times(network, ann, bob, cem, monkeypatch, listed_max):
    monkeypatch.setattr(repost_places, "LISTED_MAX", listed_max)
    expected = []
    for post in [network.post(ann) for _ in range(14)][::-1]:
        network.now += 10
        network.run(bob, Repost(bob, post))
        network.now += 10
        expected += [(post, bob), (network.post(bob), False)]
    assert feed(network, cem, 1) == feed(network, cem, 100) == expected[::-1]
    assert not any(by for _, by in feed(network, ann, 100))


def test_a_page_has_a_post_once(network, ann, bob, cem):
    network.run(ann, Follow(viewer=cem, author=ann))
    post = network.post(ann)
    for user in (cem, bob):
        network.now += 10
        network.run(user, Repost(user, post))
    assert feed(network, cem) == [(post, bob)]


ENDS = {
    "undone": lambda ann, bob, cem, post: (bob, UndoRepost(bob, post)),
    "deleted": lambda ann, bob, cem, post: (ann, DeletePost(ann, post)),
    "turned off": lambda ann, bob, cem, post: (ann, SetPostSwitches(ann, post, None, True)),
    "private": lambda ann, bob, cem, post: (ann, UpdateProfile(ann, private=True)),
    "for followers": lambda ann, bob, cem, post: (
        ann,
        EditPost(ann, post, None, (), None, (), choices=Choices(audience=FOLLOWERS)),
    ),
    "author suspended": lambda ann, bob, cem, post: (ann, Suspend(ann)),
    "reposter suspended": lambda ann, bob, cem, post: (bob, Suspend(bob)),
    "author blocks reader": lambda ann, bob, cem, post: (ann, BlockUser(ann, cem)),
    "reader blocks author": lambda ann, bob, cem, post: (cem, BlockUser(cem, ann)),
    "author blocks reposter": lambda ann, bob, cem, post: (ann, BlockUser(ann, bob)),
    "reader blocks reposter": lambda ann, bob, cem, post: (cem, BlockUser(cem, bob)),
    "reposter deleted": lambda ann, bob, cem, post: (bob, DeleteAccount(bob)),
}


@pytest.mark.parametrize("end", ENDS)
def test_what_ends_a_repost(network, ann, bob, cem, end):
    post = network.post(ann)
    network.run(bob, Repost(bob, post))
    assert feed(network, cem) == [(post, bob)]
    network.run(*ENDS[end](ann, bob, cem, post))
    assert feed(network, cem) == []
    if end in ("undone", "reposter deleted"):
        assert not [*all_rows(network.rows, REPOSTS), *all_rows(network.rows, REPOSTERS)]


async def test_cached_feeds_follow_reposts(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    post = (await ada.post_photo())["id"]
    await cem.follow(ben)
    path = f"/v1/posts/{post}/repost"

    async def reposters():
        await node.settled()
        pages = [(await cem.call("GET", "/v1/feed"))["posts"] for _ in range(3)]  # the last one is cached
        assert pages[0] == pages[2]
        return [shown["reason"]["user"]["username"] for shown in pages[0]]

    assert await reposters() == []
    assert (await ada.ask("PUT", path)).status_code == 403
    async with Visitor(node) as visitor:
        await visitor.sign_in("ben")
        await visitor.send(f"/p/{post}", f"/p/{post}/repost")
        assert "Reposted by ben" in (await visitor.get("/")).text
    assert await reposters() == ["ben"]
    assert [told["type"] for told in (await ada.call("GET", "/v1/notifications"))["notifications"]] == [
        "repost"
    ]
    for muted in (ada, ben):
        await cem.call("POST", f"/v1/users/{muted.id}/mute")
        assert await reposters() == []
        await cem.call("DELETE", f"/v1/users/{muted.id}/mute")
        assert await reposters() == ["ben"]
    await ada.call("PATCH", f"/v1/posts/{post}/switches", json={"reposts_off": True})
    assert await reposters() == []
    assert await ben.call("GET", path) == {"reposted_by_me": True, "allowed": False}
    assert (await cem.ask("PUT", path)).status_code == 403
    await ben.call("DELETE", path)
    await node.settled()
    assert (await ada.call("GET", "/v1/notifications"))["notifications"] == []

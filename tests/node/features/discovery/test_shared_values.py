"""What a node computes once for all viewers shows nothing that one of them may not see, and is renewed."""

import re

import pytest

from node.features.discovery import read_connection, search
from node.features.discovery.index import DiscoveryIndex
from node.features.discovery.trend_watch import TrendWatch
from tests.node.features.discovery.test_search import captions, until
from tests.node.node_fixture import picture
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow

PAGES = ("/explore", "/explore?q=dusk", "/tags/dusk", "/community")
LISTS = ("/v1/explore", "/v1/explore/people", "/v1/search?q=dusk", "/v1/tags/dusk/posts", "/v1/community")


class Site:
    """Ada follows Bob, who likes Eve's photo. Cleo has one, too."""

    async def fill(self, node, services):
        self.node, self.trends = node, services.get(TrendWatch)
        self.ada, self.bob, self.cleo, self.eve = [
            await node.sign_up(name) for name in ("ada", "bob", "cleo", "eve")
        ]
        self.photo = (await self.eve.post_photo(picture((1, 1, 1)), caption="#dusk #pier"))["id"]
        self.other = (await self.cleo.post_photo(picture((2, 2, 2)), caption="#dusk"))["id"]
        await self.ada.follow(self.bob)
        await self.bob.call("POST", f"/v1/posts/{self.photo}/like")
        await node.settled()

        async def is_indexed():
            await self.trends.refresh()
            return len(self.trends.trending.newest) == 2

        await until(is_indexed)

    async def showing(self, visitor, post):
        """Return the pages and lists that show a post to Ada."""
        pages = [path for path in PAGES if post in (await visitor.get(path)).text]
        return pages + [path for path in LISTS if post in (await self.ada.ask("GET", path)).text]

    async def suggested(self):
        people = (await self.ada.call("GET", "/v1/explore/people"))["people"]
        return {one["user"]["username"]: one for one in people}


@pytest.fixture
async def site(started_nodes, node):
    site = Site()
    await site.fill(node, started_nodes[0])
    return site


CHANGES = {
    "blocks": lambda site: site.ada.ask("POST", f"/v1/users/{site.eve.id}/block"),
    "is blocked": lambda site: site.eve.ask("POST", f"/v1/users/{site.ada.id}/block"),
    "mutes": lambda site: site.ada.ask("POST", f"/v1/users/{site.eve.id}/mute"),
    "private": lambda site: site.eve.ask("PATCH", "/v1/users/me", json={"private": True}),
    "suspended": lambda site: site.node.admin.post(f"/v1/admin/accounts/{site.eve.id}/suspend"),
    "deleted": lambda site: site.eve.ask("DELETE", f"/v1/posts/{site.photo}"),
    "audience": lambda site: site.eve.ask("PATCH", f"/v1/posts/{site.photo}", json={"audience": "followers"}),
}


@pytest.mark.parametrize("change", CHANGES)
async def test_a_restriction_holds_on_the_next_page(site, change):
    async with Visitor(site.node) as visitor:
        await visitor.sign_in("ada")
        assert await site.showing(visitor, site.photo) == [*PAGES, *LISTS]
        assert site.eve.id in (await visitor.get("/people")).text
        assert (await CHANGES[change](site)).status_code < 300
        assert await site.showing(visitor, site.photo) == []
        assert await site.showing(visitor, site.other) == [*PAGES, *LISTS]
        assert site.eve.id not in (await visitor.get("/explore")).text
        assert (site.eve.id in (await visitor.get("/people")).text) == (change in ("deleted", "audience"))


async def test_suggestions_follow_their_rows(site):
    async def reason():
        posts = (await site.ada.call("GET", "/v1/explore"))["posts"]
        return next(one["reason"]["type"] for one in posts if one["post"]["id"] == site.photo)

    assert await reason() == "friends"
    await site.bob.call("DELETE", f"/v1/posts/{site.photo}/like")
    assert await reason() != "friends"

    assert (await site.suggested())["cleo"]["reason"]["type"] != "friends"
    await site.bob.follow(site.cleo)
    newer = await site.cleo.post_photo(picture((3, 3, 3)))
    await site.node.settled()
    cleo = (await site.suggested())["cleo"]
    assert cleo["reason"] == {"type": "friends", "friends": 1}
    assert [post["id"] for post in cleo["posts"]] == [newer["id"], site.other]

    await site.node.admin.post("/v1/admin/tags", json={"tag": "pier", "rule": "sensitive"})
    assert list(await site.suggested()) == ["cleo"]


async def test_cards_are_those_of_their_reader(site):
    async with Visitor(site.node) as ada, Visitor(site.node) as stranger:
        await ada.sign_in("ada")
        assert "<follow-button" in (await ada.get("/explore")).text
        page = (await stranger.get("/explore")).text
        assert site.photo in page and "<follow-button" not in page
        await site.eve.call("PATCH", "/v1/users/me", json={"display_name": "<!--tiles-->"})
        page = (await ada.get("/explore")).text
        assert page.count('<strong dir="auto">&lt;!--tiles--&gt;</strong>') == 2  # her photo, and herself


async def test_a_cursor_does_not_reveal_how_many_candidates_are_hidden(site):
    async def cursor():
        return (await site.ada.call("GET", "/v1/explore?limit=1"))["next_cursor"]

    before = await cursor()
    dan = await site.node.sign_up("dan")
    await site.bob.follow(dan)
    hidden = await dan.post_photo(picture((4, 4, 4)), audience="followers")
    await site.bob.call("POST", f"/v1/posts/{hidden['id']}/like")
    await site.node.settled()
    assert len(await cursor()) == len(before)
    rest = await site.ada.call("GET", f"/v1/explore?limit=1&cursor={await cursor()}")
    assert len(rest["posts"]) == 1 and rest["next_cursor"] is None


async def test_popular_and_related_hashtags_follow_the_index(site):
    async def shown():
        related = (await site.ada.call("GET", "/v1/tags/dusk"))["related"]
        popular = re.findall(r'href="/tags/(\w+)"', (await site.node.http.get("/explore")).text)
        return [tag["name"] for tag in related], popular

    async def is_renewed():
        return await shown() == (["boat"], ["dusk", "boat"])

    assert await shown() == (["pier"], ["dusk", "pier"])
    await site.eve.call("PATCH", f"/v1/posts/{site.photo}", json={"caption": "#dusk #boat"})
    await until(is_renewed)


async def hashtags_shown(site, *, is_visitor):
    """Return the hashtags of each list that the index makes."""
    token = site.ada.access_token
    api, cookie = (
        ({}, {})
        if is_visitor
        else ({"Authorization": f"Bearer {token}"}, {"Cookie": f"heliograph-session={token}~"})
    )
    lists = {
        "/v1/tags/dusk": "related",
        "/v1/search?q=pier": "tags",
        "/v1/search/suggestions?q=pie": "tags",
        "/api/v2/search?q=pier": "hashtags",
    }
    shown = {
        path: {tag["name"] for tag in (await site.node.http.get(path, headers=api)).json()[field]}
        for path, field in lists.items()
    }
    popular = re.findall(r'href="/tags/(\w+)"', (await site.node.http.get("/explore", headers=cookie)).text)
    return {**shown, "/explore": set(popular)}


async def lists_with_pier(site, *, is_visitor=False):
    return [
        path for path, tags in (await hashtags_shown(site, is_visitor=is_visitor)).items() if "pier" in tags
    ]


def stop_index(monkeypatch):
    monkeypatch.setattr(DiscoveryIndex, "_follow", lambda *_: False)


HIDING = {
    **{name: CHANGES[name] for name in ("private", "suspended", "deleted", "audience")},
    "edited": lambda site: site.eve.ask("PATCH", f"/v1/posts/{site.photo}", json={"caption": "#dusk"}),
    "members": lambda site: site.eve.ask("PATCH", "/v1/users/me", json={"members_only": True}),
}


@pytest.mark.parametrize("change", HIDING)
async def test_a_hashtag_is_hidden_with_its_last_post_while_the_index_lags(site, change, monkeypatch):
    everywhere = await lists_with_pier(site)
    assert len(everywhere) == 5 and await lists_with_pier(site, is_visitor=True) == everywhere
    stop_index(monkeypatch)
    assert (await HIDING[change](site)).status_code < 300
    assert await lists_with_pier(site, is_visitor=True) == []
    assert await lists_with_pier(site) == (everywhere if change == "members" else [])
    assert (await hashtags_shown(site, is_visitor=True))["/explore"] == {"dusk"}


async def test_an_older_post_keeps_a_hashtag_but_not_its_relation(site, monkeypatch):
    await site.bob.post_photo(picture((3, 3, 3)), caption="#pier")
    newest = await site.eve.post_photo(picture((4, 4, 4)), caption="#pier newest")
    await until(lambda: captions(site.ada, "newest"))
    everywhere = await lists_with_pier(site)
    stop_index(monkeypatch)
    await site.eve.call("DELETE", f"/v1/posts/{newest['id']}")
    await site.eve.call("PATCH", f"/v1/posts/{site.photo}", json={"caption": "#pier"})
    assert ["/v1/tags/dusk", *await lists_with_pier(site)] == everywhere


async def test_hidden_hashtags_take_no_place_and_prevent_no_correction(site, monkeypatch):
    caption = " ".join(f"#harbouk{number or ''}" for number in range(20))
    for number in range(2):
        await site.eve.post_photo(picture((number, 7, 7)), caption=caption)
    await site.bob.post_photo(picture((7, 7, 7)), caption="#harbour #harbours")

    async def found(text):
        page = await site.ada.call("GET", f"/v1/search?kind=tags&limit=2&q={text}")
        return [(tag["name"], tag["post_count"]) for tag in page["tags"]]

    async def is_indexed():
        return await found("harbouk19") == [("harbouk19", 2)] and await found("harbours") == [("harbours", 1)]

    await until(is_indexed)
    stop_index(monkeypatch)
    await CHANGES["private"](site)
    for text in ("harbou", "harbouk"):
        assert sorted(await found(text)) == [("harbour", 1), ("harbours", 1)], text


async def test_readers_share_the_matches_of_a_common_word(node, monkeypatch):
    for module, name, value in (
        (search, "CANDIDATES_MAX", 2),
        (search, "POPULAR_MAX", 0),
        (read_connection, "KEPT_ROWS_MIN", 1),
    ):
        monkeypatch.setattr(module, name, value)
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    await bob.follow(eve)

    async def post(number, **choices):
        await eve.post_photo(picture((number, 0, 0)), caption=f"harbour {number}", **choices)
        await until(lambda: captions(eve, f"harbour {number}"))

    for number in range(10, 13):
        await post(number)
    await post(13, audience="followers")
    for _ in range(2):
        assert await captions(bob, "harbour") == [f"harbour {number}" for number in (13, 12, 11, 10)]
        assert await captions(ada, "harbour") == [f"harbour {number}" for number in (12, 11, 10)]
    await post(14)
    assert await captions(ada, "harbour") == [f"harbour {number}" for number in (14, 12, 11, 10)]

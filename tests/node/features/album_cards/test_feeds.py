"""Cards in the feeds of the API and of the pages."""

import re

import pytest

from node.features.album_cards import paging
from node.features.home import pages as home_pages
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.discovery.test_search import until
from tests.node.node_fixture import picture

pytestmark = pytest.mark.slow


async def pictures(user, feed="/v1/feed"):
    await user.node.settled()
    cards = (await user.call("GET", feed, params={"cards": "true"}))["cards"]
    return [[photo["id"] for photo in card["photos"]] for card in cards]


async def entries(user, feed, **query):
    """Return the captions of all posts and the titles of all cards, in their order."""
    texts, cursor = [], {}
    while True:
        page = await user.call("GET", feed, params={"cards": "true", **query, **cursor})
        own = [post["caption"] for post in page["posts"]]
        for card in reversed(page["cards"]):
            own.insert(card["position"], card["title"])
        texts += own
        if not page["next_cursor"]:
            return texts
        cursor = {"cursor": page["next_cursor"]}


async def test_contributors_and_followers_get_one_card(node):
    names = ("ada", "invited", "uploader", "fan", "stranger")
    ada, invited, uploader, fan, stranger = [await node.sign_up(name) for name in names]
    album = await new_album(ada, open=True, title="Walk <b>")
    await ada.call("PUT", f"{album}/contributors/{invited.id}")
    await fan.follow(ada), await stranger.follow(uploader)
    assert await pictures(fan) == []
    photos = [(await send(user, album, number))["id"] for number, user in enumerate((ada, uploader))]
    for user in (ada, invited, uploader, fan):
        assert await pictures(user) == [photos]
        assert await user.call("GET", "/v1/feed") == {"posts": [], "next_cursor": None}
        assert await user.call("GET", "/api/v1/timelines/home") == []
    assert await pictures(stranger) == [] and await pictures(stranger, "/v1/community") == [photos]
    for page in (await fan.ask("GET", "/"), await node.http.get("/community")):
        assert page.text.count("day-card") == 1 and "Walk &lt;b&gt;" in page.text
        assert 'class="empty' not in page.text
    await fan.call("POST", f"/v1/users/{uploader.id}/block")
    assert await pictures(fan) == [photos[:1]]
    await ada.call("PATCH", album, json={"audience": "me"})
    assert await pictures(fan) == await pictures(stranger, "/v1/community") == []
    assert "Walk" not in (await fan.ask("GET", "/")).text + (await node.http.get("/community")).text


async def test_a_card_waits_for_the_consent_to_a_wider_audience(node):
    ada, ben, fan = [await node.sign_up(name) for name in ("ada", "ben", "fan")]
    album = await new_album(ada, audience="me")
    await ada.call("PUT", f"{album}/contributors/{ben.id}"), await fan.follow(ada)
    photo = await send(ben, album, 1)
    await ada.call("PATCH", album, json={"audience": "everyone"})
    assert await pictures(fan) == []
    await ben.call("PUT", f"{album}/consent", json={})
    assert await pictures(fan) == [[photo["id"]]]


async def test_cards_without_visible_photos_take_no_place(node, monkeypatch):
    monkeypatch.setattr(paging, "CARDS_MAX", 1)
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    photo = await send(ada, await new_album(ada), 1)
    await send(ben, await new_album(ada, open=True), 2)
    await ada.call("POST", f"/v1/users/{ben.id}/mute")
    assert await pictures(ada) == [[photo["id"]]]


async def test_pages_have_each_post_and_card_once(node, monkeypatch):
    monkeypatch.setattr(paging, "CARDS_MAX", 2)
    ada = await node.sign_up("ada")
    texts = [f"{kind}{number}" for number, kind in enumerate("CCCCCPPCPPC")]
    for number, text in enumerate(texts):
        if text.startswith("P"):
            await ada.post_photo(picture((number, 9, 9)), caption=text)
        else:
            await send(ada, await new_album(ada, title=text), number)
    await node.settled()

    async def is_indexed():
        return len((await ada.call("GET", "/v1/community"))["posts"]) == 4

    await until(is_indexed)
    for feed, query in (("/v1/feed", {}), ("/v1/feed", {"order": "ranked"}), ("/v1/community", {})):
        for limit in (1, 3, 10):
            assert await entries(ada, feed, limit=limit, **query) == texts[::-1]
        assert (await ada.ask("GET", f"{feed}?cards=true&cursor=~x")).json()["code"] == "invalid_cursor"
    for start in ("/", "/community"):
        shown, pages = [], [f"{start}?cursor=~outdated"]
        while pages:
            html = (await ada.ask("GET", pages.pop())).text
            shown += re.findall(r">([CP][0-9]+)<", html)
            pages = re.findall(r'older" href="([^"]+)', html)
        assert shown == texts[::-1]


async def test_a_new_card_comes_before_reposts_and_takes_the_place_of_a_post(node, monkeypatch):
    monkeypatch.setattr(home_pages, "FEED_LIMIT", 2)
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    reposted = await ben.post_photo(caption="P1")
    await ada.post_photo(caption="P2")
    await ada.call("PUT", f"/v1/posts/{reposted['id']}/repost")
    await send(ada, await new_album(ada, title="C3"), 1)
    await node.settled()
    assert await entries(ada, "/v1/feed") == ["C3", "P1", "P2"]
    assert re.findall(r">([CP][0-9])<", (await ada.ask("GET", "/")).text) == ["C3", "P1"]

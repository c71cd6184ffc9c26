"""The search finds uploads to albums, and events, for those who may see them."""

import shutil

import pytest

from cluster.members import meta_rows
from node.features.discovery import search
from tests.node.features.album_cards.test_feeds import pictures
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.discovery.test_search import until
from tests.node.features.oauth.apps import App
from tests.node.node_fixture import running
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow


async def texts(user, query):
    results = await user.call("GET", "/v1/search", params={"q": query})
    return [post["caption"] for post in results["posts"]] + [event["title"] for event in results["events"]]


async def finds(user, query, *expected):
    async def is_found():
        return sorted(await texts(user, query)) == sorted(expected)

    await until(is_found)


async def test_a_caption_is_found_by_those_who_see_the_photo(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    album = await new_album(ada, audience="me")
    await ada.call("PUT", f"{album}/contributors/{ben.id}"), await cem.follow(ben)
    photo = await send(ben, album, 1, caption="A heron", alt="Reeds")
    await finds(ada, "heron reeds", "A heron"), await finds(ben, "heorn", "A heron")
    await ada.call("PATCH", album, json={"audience": "everyone"})
    assert not await texts(cem, "heron")
    await ben.call("PUT", f"{album}/consent", json={})
    await finds(cem, "heron", "A heron")
    assert f"/p/{photo['post_id']}" in (await node.http.get("/explore?q=heron&kind=posts")).text
    assert not (await cem.call("GET", "/api/v2/search?q=heron"))["statuses"]
    await ben.call("PATCH", f"/v1/posts/{photo['post_id']}", json={"caption": "A stork"})
    await finds(cem, "stork", "A stork"), await finds(cem, "heron")
    await ada.call("DELETE", f"{album}/photos/{photo['id']}")
    assert not await texts(cem, "stork") and await texts(ben, "stork") == ["A stork"]


async def test_hidden_uploads_hide_neither_posts_nor_corrections(node, monkeypatch):
    monkeypatch.setattr(search, "CANDIDATES_MAX", search.ENOUGH + 1)
    monkeypatch.setattr(search, "POPULAR_MAX", 0)
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    await ada.post_photo(caption="heron")
    secret = await new_album(ada, audience="me")
    for number in range(search.CANDIDATES_MAX):
        await send(ada, secret, number, caption="heron")
    await send(ada, await new_album(ada), 99, caption="huron")
    await finds(ben, "heron", "heron", "huron")


async def test_an_earlier_upload_needs_the_agreement_of_its_author(tmp_path, monkeypatch):
    with monkeypatch.context() as earlier:
        earlier.setattr(meta_rows, "supported_level", lambda _: 11)
        async with running(tmp_path / "node") as node:
            ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
            album = await new_album(ada, open=True)
            photo = await send(ben, album, 1, caption="A heron")
            assert "/listing" not in (await ben.ask("GET", album.removeprefix("/v1"))).text
    async with running(tmp_path / "node") as node:
        ada.node = ben.node = node
        await finds(ben, "heron", "A heron")
        await ada.call("PUT", f"{album}/listing", json={"agreed": True})
        assert not await texts(ada, "heron") and not await pictures(ada, "/v1/community")
        assert "/listing" in (await ben.ask("GET", album.removeprefix("/v1"))).text
        await ben.call("PUT", f"{album}/listing", json={"agreed": True})
        assert await texts(ada, "heron") == ["A heron"] and await pictures(ada) == [[photo["id"]]]
        await ben.call("PUT", f"{album}/listing", json={"agreed": False})
        assert not await texts(ada, "heron") and not await pictures(ada)


async def test_the_index_follows_events_and_is_built_with_them(tmp_path):
    terms = {"starts_at": "2037-05-01T10:00:00Z", "seats": 2, "place": "Zürich", "text": "Bring a tripod"}
    async with running(tmp_path / "node") as node:
        ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
        await ada.call("POST", "/v1/booking/events", json={"title": "Walk <b>", **terms})
        closed = {"title": "Board", "audience": "followers", **terms}
        event = await ada.call("POST", "/v1/booking/events", json=closed)
        await finds(ada, "zuerich tripod", "Walk <b>", "Board")
        assert await texts(ben, "tripod") == ["Walk <b>"]
        assert "Walk &lt;b&gt;" in (await node.http.get("/explore?q=walk&kind=events")).text
        await ada.call("PATCH", f"/v1/booking/events/{event['id']}", json={"title": "Jury"})
        await finds(ada, "jury", "Jury"), await finds(ada, "board")
        await ada.call("DELETE", f"/v1/booking/events/{event['id']}")
        await finds(ada, "jury")
    shutil.rmtree(tmp_path / "node" / "cache" / "discovery")
    async with running(tmp_path / "node") as ben.node:
        await finds(ben, "tripod", "Walk <b>")


async def test_an_app_finds_events_only_with_the_scope_that_reads_them(node):
    ada, app = await node.sign_up("ada"), await App.register(node)
    event = {"title": "Walk", "starts_at": "2037-05-01T10:00:00Z", "seats": 2}
    await ada.call("POST", "/v1/booking/events", json=event)
    await finds(ada, "walk", "Walk")
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        for scope, count in (("read:search", 0), ("read", 1)):
            headers = {"Authorization": f"Bearer {await app.token(browser, scope)}"}
            for query in ("q=walk", "q=walk&kind=events"):
                response = await node.http.get(f"/v1/search?{query}", headers=headers)
                assert len(response.json()["events"]) == count

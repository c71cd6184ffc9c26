"""Saved posts: the API, and the pages as they work without scripts."""

import pytest

from node.features.saved import commands
from tests.node.web.visitors import Visitor


async def test_posts_are_saved_into_collections(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    one, two = [(await ada.post_photo(caption=f"No. {number}"))["id"] for number in (1, 2)]
    async with Visitor(node) as visitor:
        await visitor.sign_in("ben")
        page = f"/p/{one}/save"
        assert page in (await visitor.get(f"/p/{one}")).text
        made = await visitor.send(page, page, name="<Light>")
        html = (await visitor.get(made.headers["location"])).text
        assert "&lt;Light&gt;" in html and f"/p/{one}" in html
        await visitor.send(f"/p/{two}/save", f"/p/{two}/save", into="")
        html = (await visitor.get("/saved")).text
        assert f"/p/{one}" in html and f"/p/{two}" in html
        wrong = await visitor.send(f"/p/{two}/save", f"/p/{two}/save", into="9" * 30)
        assert wrong.status_code == 422
        again = await visitor.send(f"/p/{two}/save", f"/p/{two}/save", name="<Light>")
        assert again.status_code == 422 and "taken" in again.text
        found = await ben.call("GET", "/v1/saved/collections")
        [light] = found["collections"]
        assert (found["saved_count"], light["name"], light["post_count"]) == (2, "<Light>", 1)
        collection = f"/saved/{light['id']}"
        await visitor.send(collection, collection, name="Light")
        assert "Light" in (await visitor.get(collection)).text
        await visitor.send(collection, collection, do="delete")
        await visitor.get(collection, 404)
        await visitor.send(page, page, remove="1")
    states = (await ben.call("GET", f"/v1/saved/state?posts={one},{two}"))["saved"]
    assert states == [{"post_id": two, "collection_id": None}]


async def test_saved_posts_follow_the_access_to_them(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    posts = [(await ada.post_photo())["id"] for _ in range(3)]
    for post in posts:
        await ben.call("PUT", f"/v1/posts/{post}/save", json={})
    first = await ben.call("GET", "/v1/saved?limit=2")
    rest = await ben.call("GET", f"/v1/saved?limit=2&cursor={first['next_cursor']}")
    assert [one["id"] for page in (first, rest) for one in page["posts"]] == posts[::-1]
    assert rest["next_cursor"] is None
    assert (await ada.call("GET", "/v1/saved"))["posts"] == []
    await ada.call("DELETE", f"/v1/posts/{posts[0]}")
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    assert (await ben.call("GET", "/v1/saved"))["posts"] == []
    assert (await ben.ask("PUT", f"/v1/posts/{posts[1]}/save", json={})).status_code == 404
    await ada.call("PATCH", "/v1/users/me", json={"private": False})
    assert [one["id"] for one in (await ben.call("GET", "/v1/saved"))["posts"]] == posts[:0:-1]


@pytest.mark.slow
async def test_a_large_collection_is_deleted_in_steps(node, monkeypatch):
    monkeypatch.setattr(commands, "COLLECTION_POSTS_MAX", 1)
    monkeypatch.setattr(commands, "EMPTIED_AT_ONCE", 1)
    ada = await node.sign_up("ada")
    light = (await ada.call("POST", "/v1/saved/collections", json={"name": "Light"}))["id"]
    posts = [(await ada.post_photo())["id"] for _ in range(3)]
    for post in posts:
        await ada.call("PUT", f"/v1/posts/{post}/save", json={"collection_id": light})
    await ada.call("DELETE", f"/v1/saved/collections/{light}", headers={"Idempotency-Key": "a" * 32})
    assert await ada.call("GET", "/v1/saved/collections") == {"saved_count": 3, "collections": []}
    states = await ada.call("GET", f"/v1/saved/state?posts={','.join(['1'] * 100 + posts)}")
    assert [state["collection_id"] for state in states["saved"]] == [None] * 3

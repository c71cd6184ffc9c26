"""The search finds albums for those who may see them."""

import shutil

import pytest

from cluster.members import meta_rows
from tests.node.features.discovery.test_search import until
from tests.node.node_fixture import running

pytestmark = pytest.mark.slow


async def titles(node, text, user=None):
    headers = {"Authorization": f"Bearer {user.access_token}"} if user else {}
    response = await node.http.get("/v1/search", params={"q": text}, headers=headers)
    return {album["title"] for album in response.json()["albums"]}


async def finds(node, text, expected, user=None):
    async def is_found():
        return await titles(node, text, user) == expected

    await until(is_found)


@pytest.mark.parametrize("level", [10, 11])
async def test_the_index_follows_albums_and_is_built_with_them(tmp_path, monkeypatch, level):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.call("POST", "/v1/albums", json={"title": "Zürich <b>", "text": "Café tour"})
        album = await ada.call("POST", "/v1/albums", json={"title": "Harbour"})
        for text in ("ZURICH", "zuerich", "zür", "cafe tou", "zurihc"):
            await finds(node, text, {"Zürich <b>"})
        assert "Zürich &lt;b&gt;" in (await node.http.get("/explore?q=cafe&kind=albums")).text
        await ada.call("PATCH", f"/v1/albums/{album['id']}", json={"title": "Forest"})
        await finds(node, "forest", {"Forest"})
        assert not await titles(node, "harbour")
        await ada.call("DELETE", f"/v1/albums/{album['id']}")
        await finds(node, "forest", set())
    shutil.rmtree(tmp_path / "node" / "cache" / "discovery")
    async with running(tmp_path / "node") as node:
        await finds(node, "zurich", {"Zürich <b>"})


async def test_only_those_who_see_an_album_find_it(node):
    vic = await node.sign_up("vic")
    audiences = {"followed": "followers", "friends": "close_friends", "invited": "me", "secret": "me"}
    owners = {}
    for name in (*audiences, "open", "muted", "blocking", "private", "limit", "suspend"):
        owner = owners[name] = await node.sign_up(f"z_{name}")
        body = {"title": name, "text": "Walk", "audience": audiences.get(name, "everyone")}
        album = await owner.call("POST", "/v1/albums", json=body)
        if name == "invited":
            await owner.call("PUT", f"/v1/albums/{album['id']}/contributors/{vic.id}")
        elif name in audiences:
            await vic.follow(owner)
        await finds(node, f"{name} walk", {name}, owner)
    await vic.call("POST", f"/v1/users/{owners['muted'].id}/mute")
    await owners["blocking"].call("POST", f"/v1/users/{vic.id}/block")
    await owners["private"].call("PATCH", "/v1/users/me", json={"private": True})
    for action in ("limit", "suspend"):
        body = {"kind": "user", "id": owners[action].id, "actions": [action], "reason": "Spam"}
        (await node.admin.post("/v1/admin/decisions", json=body)).raise_for_status()
    await node.settled()
    assert await titles(node, "walk", vic) == {"open", "followed", "invited"}
    assert await titles(node, "walk") == {"open", "muted", "blocking"}

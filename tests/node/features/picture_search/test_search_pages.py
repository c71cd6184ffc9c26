"""The pages of the picture search, without scripts."""

import re
from html import unescape

import pytest

from node.features.picture_search import pages, search_actions
from node.features.picture_search.model.installer import remove
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.contests.clubs import enter, new_contest
from tests.node.features.contests.test_photos import uploads_of
from tests.node.features.picture_search.progress import status_with
from tests.node.features.site.test_admin_api import admin_of
from tests.node.node_fixture import picture, running
from tests.node.web.visitors import Elements, Visitor

ALL_MATCH = ("picture_search.score_min=-1", "picture_search.gap_max=2", "picture_search.similar_score_min=-1")
SEARCH = "/explore/pictures?q=bird"


@pytest.fixture
async def node(data, install_in):
    async with running(data, *ALL_MATCH) as node:
        install_in(data)
        yield node


@pytest.fixture
async def visitor(node):
    async with Visitor(node) as visitor:
        yield visitor


def tiles(page):
    """Return the attributes of the tiles, by their address."""
    return {link["href"]: link for link in Elements(page.text).named("a") if "tile" in link.get("class", "")}


def link(page, text):
    return unescape(re.search(rf'href="([^"]+)">{text}</a>', page.text)[1])


@pytest.mark.slow
async def test_tiles_show_the_matching_photo_and_each_photo_has_similar_ones(node, visitor):
    ada = await node.sign_up("ada")
    first, second = [await ada.upload(picture((red, 0, 0))) for red in (0, 200)]
    post = await ada.call("POST", "/v1/posts", json={"media_ids": [first, second], "caption": "#dusk"})
    await node.admin.post("/v1/admin/tags", json={"tag": "dusk", "rule": "sensitive"})
    await status_with(node, indexed=2)
    path, media = f"/p/{post['id']}", (await ada.call("GET", f"/v1/posts/{post['id']}"))["media"]
    page = await visitor.get(link(await visitor.get("/explore?q=bird"), "Show all"))
    assert set(tiles(page)) == {path, f"{path}#photo-{second}"}
    assert all("sensitive" in tile["class"] for tile in tiles(page).values())
    assert all(medium["urls"]["small"]["jpeg"] in page.text for medium in media)
    assert "Results can be wrong" in page.text and "noindex" in page.text
    similar = await visitor.get(link(await visitor.get(path), "Photo 2 of 2"))
    assert list(tiles(similar)) == [path] and "noindex" in similar.text


@pytest.mark.slow
async def test_pages_keep_the_album_and_an_old_cursor_starts_again(node, visitor, monkeypatch):
    monkeypatch.setattr(pages, "PAGE", 2)
    ada = await node.sign_up("ada")
    await ada.post_photo()
    album = await new_album(ada, title="<Birds>", audience="everyone")
    path = album.removeprefix("/v1")
    photos = {f"{path}/{(await send(ada, album, number))['id']}" for number in range(3)}
    await status_with(node, indexed=4)
    search = link(await visitor.get(path), "Picture search") + "&q=a%26b"
    first = await visitor.get(search)
    assert link(first, "In the album “&lt;Birds&gt;”") == path
    assert link(first, "Search the whole site") == "/explore/pictures?q=a%26b"
    second = await visitor.get(link(first, "Show more"))
    assert sorted([*tiles(first), *tiles(second)]) == sorted(photos)
    assert link(await visitor.get(link(second, "Show looser matches")), "Show only close matches") == search
    assert tiles(await visitor.get(f"{search}&cursor=old")) == tiles(first)
    similar = await visitor.get(link(await visitor.get(min(photos)), "Show all"))
    await visitor.get(link(similar, "Back to the photo"))
    assert len(tiles(similar) | tiles(await visitor.get(link(similar, "Show more")))) == 3


@pytest.mark.slow
async def test_hidden_photos_and_albums_are_not_found(node, visitor):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.post_photo()
    post, album = await ada.post_photo(audience="me"), await new_album(ada, audience="me")
    await status_with(node, indexed=2)
    search = link(await visitor.get("/@ada"), "Picture search") + "&q=bird"
    assert "No photo seems to show this" in (await visitor.get(search)).text
    await visitor.get(f"/p/{post['id']}/similar", 404)
    for text in ("", "bird"):
        await visitor.get(f"/explore/pictures?q={text}&album_id={album.rpartition('/')[2]}", 404)
    await visitor.get(f"{SEARCH}&user_id=ada", 422)
    await visitor.sign_in("ada")
    assert list(tiles(await visitor.get(search))) == [f"/p/{post['id']}"]


@pytest.mark.slow
async def test_drafts_and_entries_offer_no_similar_photos(node, visitor):
    root = await admin_of(node)
    await enter(root, await new_contest(root), "Heron")
    [entry] = await uploads_of(root)
    body = {"media_ids": [await root.upload(picture())], "draft": True}
    draft = await root.call("POST", "/v1/posts", json=body)
    await node.settled()
    await visitor.sign_in("root")
    for post_id in (entry["id"], draft["id"]):
        assert "Similar photos" not in (await visitor.get(f"/p/{post_id}")).text


@pytest.mark.slow
async def test_other_pages_offer_nothing_without_the_model(node, visitor):
    ada = await node.sign_up("ada")
    post, album = await ada.post_photo(), await new_album(ada, audience="everyone")
    await send(ada, album, 0)
    await status_with(node, indexed=2)
    for is_installed in (True, False):
        for path in ("/explore", "/explore?q=bird", "/@ada", f"/p/{post['id']}", album.removeprefix("/v1")):
            assert bool(re.search("/pictures|/picture_s", (await visitor.get(path)).text)) == is_installed
        if is_installed:
            remove(node.data)
    assert (await visitor.get("/explore?q=bird&kind=pictures", 303)).headers["location"] == SEARCH
    for path in (SEARCH, f"/p/{post['id']}/similar"):
        assert "the picture search is off" in (await visitor.get(path)).text


@pytest.mark.slow
async def test_a_busy_node_and_the_rate_limit_do_not_look_like_no_matches(data, install_in, monkeypatch):
    monkeypatch.setattr(search_actions, "SEARCHES_MAX", 0)
    async with running(data, "limits.picture_searches_count=1") as node, Visitor(node) as visitor:
        install_in(data)
        for status in (200, 429):
            page = (await visitor.get(SEARCH, status)).text
            assert "Pictures were not searched" in page and "No photo" not in page and 'value="bird"' in page

"""Trees of albums through the API, the pages, downloads and archives."""

import re
from io import BytesIO
from zipfile import ZipFile

import pytest

from node.features.albums import export, viewing_pages
from node.features.archives import album_downloads
from node.features.archives import export as archive_export
from tests.node.features.albums.test_uploads import send
from tests.node.features.hand_over.test_api import elsewhere
from tests.node.features.imports.test_restoring import planned
from tests.node.features.member_groups.groups import new_group
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow


async def make(user, title, parent="", **fields):
    return (await user.call("POST", "/v1/albums", json={"title": title, "parent_id": parent, **fields}))["id"]


async def get(user, album):
    return await user.call("GET", f"/v1/albums/{album}")


async def titles(user, path):
    return [album["title"] for album in (await user.call("GET", path))["albums"]]


async def photo(user, album, number):
    sent = await send(user, f"/v1/albums/{album}", number)
    await user.node.settled()
    return sent["id"]


async def test_hidden_albums_take_no_place_and_lend_no_cover(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    top = await make(ada, "Top")
    secret, first, second = [
        await make(ada, title, top, audience=audience)
        for title, audience in (("Secret", "me"), ("First", None), ("Second", None))
    ]
    await make(ada, "Last", top, audience="me")
    found, low = await make(ada, "Found", secret, audience="everyone"), await make(ada, "Low", second)
    photos = [await photo(ada, album, number) for number, album in enumerate((secret, low, low))]
    page = await ben.call("GET", f"/v1/albums/{top}/albums?limit=1")
    rest = await ben.call("GET", f"/v1/albums/{top}/albums?limit=1&cursor={page['next_cursor']}")
    assert [page["albums"][0]["id"], rest["albums"][0]["id"], rest["next_cursor"]] == [first, second, None]
    assert [above["title"] for above in (await get(ben, low))["path"]] == ["Top", "Second"]
    assert (await get(ada, found))["parent_id"] == secret
    for path in (f"/v1/albums/{found}", "/v1/albums", f"/albums/{found}", f"/albums/{top}", "/@ada/albums"):
        text = (await ben.ask("GET", path)).text
        assert secret not in text and "Secret" not in text
    for path in ("/v1/albums", f"/v1/users/{ada.id}/albums"):
        assert await titles(ben, path) == ["Low", "Found", "Second", "First", "Top"]
        assert await titles(ben, f"{path}?tops=true") == ["Found", "Top"]
        assert await titles(ada, f"{path}?tops=true") == ["Top"]
    for chosen, of_ada, of_ben in (("", 0, 1), (photos[2], 2, 2), (photos[0], 0, 1)):
        await ada.call("PATCH", f"/v1/albums/{top}", json={"cover_id": chosen})
        covers = [(await get(user, top))["cover"]["id"] for user in (ada, ben)]
        assert covers == [photos[of_ada], photos[of_ben]]
    assert (await get(ben, top))["cover_album_id"] == low
    link = await ada.call("POST", "/v1/guest-links", json={"album_id": second})
    shown = (await node.http.get("/p/shared/" + link["url"].rpartition("/")[2])).text
    assert "Second" in shown and not any(mark in shown for mark in (top, low, ">Top<", ">Low<", "/media/"))
    for parent, status in ((secret, 404), (top, 403), (str(2**63 - 1), 404), ("x", 422)):
        answer = await ben.ask("POST", "/v1/albums", json={"title": "In", "parent_id": parent})
        assert answer.status_code == status
    await ada.call("DELETE", f"/v1/albums/{second}")
    assert (await get(ben, low))["parent_id"] == top
    assert (await ada.call("PATCH", f"/v1/albums/{low}", json={"parent_id": ""}))["parent_id"] is None


async def test_an_audience_for_a_tree_follows_its_preview_and_the_consents(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    group = await new_group(node, ada, ben)
    top = await make(ada, "Top", group_id=group.id)
    child, private = await make(ada, "Child", top), await make(ada, "Private", top, group_id="")
    assert [(await get(ada, album))["group_id"] for album in (child, private)] == [group.id, None]
    await photo(ben, child, 1)
    path = f"/v1/albums/{top}/tree-audience"
    assert (await ben.ask("GET", path)).status_code == 403
    preview = await ada.call("GET", path)
    assert [(each["id"], each["wider"]) for each in preview["changed"]] == [(private, True)]
    outdated = {"audience": "everyone", "version": preview["version"]}
    assert (await ada.ask("PUT", path, json=outdated)).status_code == 409
    await ada.call("PUT", path, json={"version": preview["version"]})
    assert (await get(ben, private))["group_id"] == group.id
    preview = await ada.call("GET", f"{path}?audience=everyone")
    await ada.call("PUT", path, json={"audience": "everyone", "version": preview["version"]})
    assert await titles(cem, f"/v1/albums/{top}/albums") == ["Child", "Private"]
    assert (await cem.call("GET", f"/v1/albums/{child}/photos"))["photos"] == []
    assert (await get(cem, top))["cover"] is None


async def test_the_pages_make_move_and_trash_trees(node):
    ada = await node.sign_up("ada")
    top, other = await make(ada, "Top", audience="followers"), await make(ada, "Other")
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        form = f"/albums/new?parent={top}"
        assert 'value="followers" selected' in (await browser.get(form)).text
        made = await browser.send(form, "/albums/new", title="Child", parent=top, audience="me")
        page = made.headers["location"]
        child = page.rpartition("/")[2]
        assert "<bdi>Top</bdi>" in (await browser.get(page)).text
        for path in (f"/albums/{top}", f"/albums/{top}/albums"):
            assert page in (await browser.get(path)).text
        for path in ("/albums", "/@ada/albums", "/@ada"):
            assert page not in (await browser.get(path)).text
        move = f"/albums/{top}/move"
        assert re.findall(r'name="parent" value="(\d*)"', (await browser.get(move)).text) == ["", other]
        assert "cannot be in itself" in (await browser.send(move, move, parent=child)).text
        await browser.send(move, move, parent=other)
        media = await photo(ada, child, 1)
        await browser.send(f"{page}/{media}", f"{page}/{media}", do="cover", of=other)
        form = f"/albums/{other}/tree-audience"
        preview = (await browser.get(f"{form}?audience=followers")).text
        assert "More people may see 1 album" in preview and "Fewer people see 1 album" in preview
        assert "have changed" in (await browser.send(form, form, audience="followers", version="0")).text
        await browser.send(
            form, form, audience="followers", version=re.search(r'"version" value="(\w+)', preview)[1]
        )
        assert (await get(ada, child))["audience"] == "followers"
        await browser.send(f"/albums/{other}/edit", "/trash", **{f"album_{other}": "on"})
        assert "with 2 albums" in (await browser.get("/trash")).text
        await browser.send("/trash", "/trash/restore", **{f"album_{other}": "on"})
        assert len((await get(ada, child))["path"]) == 2
        await browser.send(f"/albums/{other}/edit", "/trash", **{f"album_{other}": "for_good"})
        assert await titles(ada, "/v1/albums") == (await ada.call("GET", "/v1/trash"))["items"] == []


async def test_the_page_of_an_album_leads_to_all_its_children(node, monkeypatch):
    monkeypatch.setattr(viewing_pages, "PAGE_LIMIT", 1)
    ada = await node.sign_up("ada")
    top = await make(ada, "Top")
    paths = [f"/albums/{top}"]
    for child in [await make(ada, "Child", top) for _ in range(3)]:
        text = (await node.http.get(paths[0])).text
        assert f"/albums/{child}" in text
        paths = re.findall(rf'href="(/albums/{top}/albums\?cursor=[^"]+)"', text)
    assert not paths


async def test_a_new_owner_fills_the_tree_in_another_partition(node):
    ada = await node.sign_up("ada")
    ben = await elsewhere(node, ada, "ben")
    name = (await ben.call("GET", "/v1/users/me"))["username"]
    top = await make(ada, "Top")
    child, own = await make(ada, "Child", top, audience="me"), await make(ben, "Own")
    cem = await node.sign_up("cem")
    await ada.call("PUT", f"/v1/albums/{child}/contributors/{cem.id}")
    for number, user in enumerate((ada, cem)):
        await photo(user, child, number)
    async with Visitor(node) as giver, Visitor(node) as taker:
        await giver.sign_in("ada")
        await taker.sign_in(name)
        page = f"/albums/{top}/hand-over"
        await giver.send(page, page, person=name)
        assert "1 album inside it is handed over" in (await taker.get(page)).text
        await taker.send(page, page, do="accept")
    new = await make(ben, "New", child)
    media = await photo(ben, new, 1)
    photos = (await ben.call("GET", f"/v1/albums/{child}/photos"))["photos"]
    assert [each["state"] for each in photos] == ["shown", "hidden"]
    assert (await get(cem, child))["reach"]["held_back"] == 1 and (await get(ben, new))["audience"] == "me"
    assert (await ben.ask("PATCH", f"/v1/albums/{own}", json={"parent_id": top})).status_code == 409
    path = f"/v1/albums/{top}/tree-audience"
    await ben.call("PUT", path, json={"version": (await ben.call("GET", path))["version"]})
    assert (await get(ada, new))["cover"]["id"] == media
    assert await titles(ben, f"/v1/users/{ben.id}/albums?tops=true") == ["Own", "Top"]


async def test_a_download_has_a_folder_for_each_visible_album(node, monkeypatch):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    top = await make(ada, "Top")
    first, second = await make(ada, "../Trip", top), await make(ada, "../trip", top)
    albums = top, first, await make(ada, "Day", first), second, await make(ada, "Secret", top, audience="me")
    for number, album in enumerate(albums):
        await photo(ada, album, number)
    path = f"/v1/albums/{top}/download"
    monkeypatch.setattr(album_downloads, "TREE_FILES_MAX", 4)
    folders = ["", "Trip/", "Trip/Day/", f"trip ({second})/"]
    for query, expected in (("", [""]), ("?tree=true", folders)):
        with ZipFile(BytesIO((await ben.ask("GET", path + query)).content)) as archive:
            assert archive.namelist() == [f"{folder}0001-ada.jpg" for folder in expected]
    assert (await ada.ask("GET", f"{path}?tree=true")).status_code == 409


async def test_an_import_restores_the_tree_of_an_archive(started_nodes, node):
    async def paths(user):
        listed = [
            await get(user, each["id"])
            for each in (await user.call("GET", f"/v1/users/{user.id}/albums"))["albums"]
        ]
        texts = {album["id"]: album["text"] for album in listed}
        return sorted([*(texts[above["id"]] for above in album["path"]), album["text"]] for album in listed)

    ada, moved = await node.sign_up("ada"), await node.sign_up("moved")
    older = await make(ada, "Trip", text="older")
    await make(moved, "Year", text="unrelated", date="2004-01-01")
    years = [await make(ada, "Year", text=text) for text in "ab"]
    trips = [await make(ada, "Trip", year, text=f"trip {number}") for number, year in enumerate(years)]
    await ada.call("PATCH", f"/v1/albums/{older}", json={"parent_id": trips[1]})
    database = started_nodes[0].database
    items = await database.with_rows(lambda rows: list(export.albums(rows, int(ada.id))))
    plan = await planned(moved, items, "data/albums.json", "", restores=True, visibility="everybody")
    for state in ("imported", "exists"):
        for album in plan["collections"]:
            assert (await moved.call("POST", "/v1/imports/collections", json=album))["state"] == state
    assert await paths(moved) == sorted([*await paths(ada), ["unrelated"]])
    await ada.call("POST", "/v1/trash", json={"album_ids": [years[1]]})
    trashed = await database.with_rows(lambda rows: list(archive_export.trash(rows, int(ada.id))))
    assert [item.get("parent_id") for item in trashed] == [None, years[1], trips[1]]


async def test_the_list_from_a_year_on_has_albums_in_albums(node):
    ada = await node.sign_up("ada")
    await make(ada, "Old trip", await make(ada, "Club"), date="2004-05-06")
    await node.settled()
    for path in ("/albums", "/@ada/albums"):
        assert "Old trip" not in (await node.http.get(path)).text
        assert "Old trip" in (await node.http.get(f"{path}?year=2004")).text


async def test_an_offer_does_not_cover_later_albums(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    top = await make(ada, "Top")
    earlier = await make(ada, "Earlier", top, audience="me")
    await ada.call("PUT", f"/v1/albums/{top}/contributors/{ben.id}")
    await ada.call("PUT", f"/v1/albums/{top}/hand-over", json={"user_id": ben.id})
    seen, private = await make(ada, "Seen", top), await make(ada, "Private", top, audience="me")
    await ben.call("POST", f"/v1/albums/{top}/hand-over/accept")
    await node.settled()
    assert [(await get(ben, album))["owner"]["id"] for album in (earlier, seen)] == [ben.id, ada.id]
    assert (await ben.ask("GET", f"/v1/albums/{private}")).status_code == 404
    assert (await get(ada, private))["parent_id"] is None

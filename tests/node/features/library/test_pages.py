"""The pages of the library without scripts."""

import html
import re

import pytest

from node.features.library import change_pages, pages
from tests.node.features.albums.test_uploads import ids, new_album
from tests.node.features.library.test_api import change, found, photo, post_of, posted, preview, upload
from tests.node.node_fixture import PASSWORD
from tests.node.web.visitors import Elements, Visitor

CHANGE = "/library/change"


def tiles(page):
    return re.findall(r'data-photo="(\d+)"', page.text)


def link(page, text):
    return html.unescape(re.search(rf'href="([^"]+)">\s*{text}\s*<', page.text)[1])


async def answer(browser, page, to=CHANGE, **fields):
    """Send the form of a page that has asked something."""
    inputs = Elements(page.text.partition("<main")[2]).named("input")
    hidden = {each["name"]: each["value"] for each in inputs if each.get("type") == "hidden"}
    return await browser.http.post(to, data=hidden | fields)


async def test_the_profile_leads_to_an_empty_library(node):
    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        assert link(await ada.get("/@ada"), "Your photos") == "/library"
        assert "No photos yet" in (await ada.get("/library")).text
        moved = await ada.get("/settings/album-uploads?unused=true", 303)
        assert moved.headers["location"] == "/library?in_no_album=true"


@pytest.mark.slow
async def test_photos_are_uploaded_listed_and_filtered(node, monkeypatch):
    monkeypatch.setattr(pages, "SHOWN", 2)
    monkeypatch.setattr(pages, "OFFERED_MAX", 1)
    user = await node.sign_up("ada")
    async with Visitor(node) as ada:
        await ada.sign_in("ada", PASSWORD)
        files = [("photo", ("<b>.jpg", photo(0))), ("photo", ("broken.jpg", b"no photo"))]
        sent = await ada.http.post("/library/upload", data={"csrf": await ada.token()}, files=files)
        assert sent.status_code == 422 and "broken.jpg" in sent.text
        [undated] = await found(user)
        old = (await upload(user, 1, taken="1998:07:12 10:00:00", lens="35mm"))["id"]
        new = (await upload(user, 2, taken="2020:03:01 10:00:00", lens="<85mm>"))["id"]
        first = await ada.get("/library?year=soon&kind=film")
        assert tiles(first) == [new, old] and re.findall("<h2>(.*?)<", first.text) == ["2020-03", "1998-07"]
        assert '<option value="35mm">' in first.text and 'list="lens-values"' in first.text
        last = await ada.get(link(first, "More photos"))
        assert tiles(last) == [undated] and "<h2>Undated" in last.text and "<b>" not in last.text
        assert tiles(await ada.get(link(first, "1998"))) == [old, undated]
        assert tiles(await ada.get("/library?lens=%3C85mm%3E&year=2020&camera=")) == [new]
        assert tiles(await ada.get("/library?year=0000")) == [undated]
        assert "No photo matches" in (await ada.get("/library?q=zebra")).text
        assert (await ada.get(link(first, "Select this page"))).text.count(" checked></label>") == 2
        assert "Nowhere. Only you see it." in (await ada.get(f"/library/{new}")).text


@pytest.mark.slow
async def test_a_selection_is_changed_after_a_warning(node, monkeypatch):
    monkeypatch.setattr(change_pages, "ALBUMS_OFFERED_MAX", 1)
    user = await node.sign_up("ada")
    album, _ = await new_album(user, title="Harbour"), await new_album(user)
    post, (first, _) = await posted(user, 1, 2, audience="me")
    own = (await upload(user, 3, taken="2020:03:01 10:00:00"))["id"]
    async with Visitor(node) as ada:
        await ada.sign_in("ada", PASSWORD)

        async def begin(action, *media):
            fields = {"csrf": await ada.token(), "back": "/library?q=IMG", "action": action}
            return await ada.http.post(CHANGE, data=fields | {f"photo_{id}": "on" for id in media})

        assert "none=1" in (await begin("caption")).headers["location"]
        assert (await begin("post", own, first)).headers["location"] == f"/new?media={own}&media={first}"
        warned = await answer(ada, await begin("caption", first, own), caption="A\r\nB", step="check")
        assert "also changes 1 other photo" in warned.text and (await user.call("GET", post))["caption"] == ""
        done = await answer(ada, warned, step="act")
        assert "2 photos were changed" in done.text and link(done, "Back") == "/library?q=IMG"
        assert (await user.call("GET", post))["caption"] == "A\nB"

        wrong = await answer(ada, await begin("taken", own), taken="soon", step="check")
        assert wrong.status_code == 422 and 'value="soon"' in wrong.text
        failed = await answer(
            ada, await begin("shift", first, own), direction="earlier", days="1", step="check"
        )
        assert "IMG_0001.jpg</a>" in failed.text and "1 photo was changed" in failed.text
        assert await found(user, month="2020-02") == [own]

        asked = await ada.get(f"/library/add?media={own}")
        assert "Harbour" not in asked.text
        asked = await answer(ada, asked, title="harb", step="find")
        warned = await answer(
            ada, asked, album_id=re.search(r'value="(\d+)">Harbour · Everyone<', asked.text)[1], step="check"
        )
        assert "More people will see 1 photo" in warned.text
        await answer(ada, warned, step="act")
        assert await ids(user, album) == [own]
        assert "Album “Harbour”: Everyone" in (await ada.get("/library")).text

        fields = {"csrf": await ada.token(), f"photo_{own}": "on", f"photo_{first}": "on"}
        assert (await ada.http.post("/library/download", data=fields)).content.startswith(b"PK")
        notice = await ada.get((await begin("trash", own)).headers["location"])
        assert own not in tiles(notice) and "Undo" in notice.text


async def begun(browser, action, *media):
    fields = {"csrf": await browser.token(), "action": action}
    return await browser.http.post(CHANGE, data=fields | {f"photo_{id}": "on" for id in media})


@pytest.mark.slow
async def test_forms_open_with_the_present_values(node):
    user = await node.sign_up("ada")
    _, [own] = await posted(user, 1, caption="Dawn", audience="followers")
    other = (await upload(user, 2))["id"]
    await change(user, [own], "taken", taken="1998-07-12 18:30")
    await change(user, [own], "keywords", keywords=["sea", "boat"])
    async with Visitor(node) as ada:
        await ada.sign_in("ada", PASSWORD)
        present = {
            "caption": ">Dawn</textarea>", "taken": 'value="1998-07-12 18:30:00"',
            "keywords": 'value="sea, boat"',
            "audience": '"followers" selected', "license": " selected>All rights reserved",
        }  # fmt: skip
        for action, value in present.items():
            assert value in (await begun(ada, action, own)).text
            assert value in (await ada.get(f"{CHANGE}?action={action}&media={own}")).text
        assert '<option value="">Choose' in (await begun(ada, "audience", own, other)).text
        mixed = await begun(ada, "caption", own, other)
        assert "may differ" in mixed.text and '"auto"></textarea>' in mixed.text
        assert "1 photo will lose its caption" in (await answer(ada, mixed, caption="", step="check")).text
    await node.sign_up("ben")
    async with Visitor(node) as ben:
        await ben.sign_in("ben", PASSWORD)
        assert "Dawn" not in (await begun(ben, "caption", own)).text


@pytest.mark.slow
async def test_undo_gives_each_post_and_photo_its_own_value_back(node):
    user = await node.sign_up("ada")
    first = await upload(user, 1, taken="2020:03:01 10:00:00")
    media = [first["id"], (await upload(user, 2))["id"]]
    posts = [
        await post_of(user, media[:1], caption="Private", audience="me"),
        await post_of(user, media[:1], caption="Public"),
        f"/v1/posts/{first['post_id']}",
    ]
    await change(user, media[:1], "keywords", keywords=["sea"])
    assert [
        (await preview(user, media[:1], "caption", caption=text))["widened"] for text in ("Private", "Public")
    ] == [1, 0]

    async def values():
        photos = [await user.call("GET", f"/v1/library/{id}") for id in media]
        captions = [(await user.call("GET", post))["caption"] for post in posts]
        return captions, [(each["taken"], each["keywords"], each["license"]) for each in photos]

    before = await values()
    async with Visitor(node) as ada:
        await ada.sign_in("ada", PASSWORD)
        for action, fields in {
            "caption": {"caption": "New"}, "taken": {"taken": "1998"}, "license": {"license": "CC0-1.0"},
            "shift": {"direction": "later", "hours": "2"},
            "keywords": {"keywords": "x", "keyword_mode": "set"},
        }.items():  # fmt: skip
            done = await answer(ada, await begun(ada, action, *media), step="act", **fields)
            assert await values() != before and "Undo" in done.text
            assert (await answer(ada, done, "/library/undo")).status_code == 303
            assert await values() == before, action
        assert (await answer(ada, done, "/library/undo", undo="{")).status_code == 422
    trashing = {"changes": [{"media_ids": media, "action": "trash"}]}
    assert (await user.ask("POST", "/v1/library/undo", json=trashing)).status_code == 422


@pytest.mark.slow
async def test_albums_are_offered_with_path_and_audience_and_a_new_one_gets_the_photos(node):
    user = await node.sign_up("ada")
    top = await new_album(user, title="Ada's trips", audience="followers")
    await new_album(user, title="Rome", parent_id=top.rpartition("/")[2])
    own = (await upload(user, 1))["id"]
    async with Visitor(node) as ada:
        await ada.sign_in("ada", PASSWORD)
        asked = await begun(ada, "add_to_album", own)
        assert "Ada's trips \u203a Rome · Followers" in html.unescape(asked.text)
        new = {"album_id": "new", "new_audience": "followers", "step": "check"}
        assert "Give the new album a title" in (await answer(ada, asked, new_title=" ", **new)).text
        warned = await answer(ada, asked, new_title="Oslo", **new)
        album = "/v1" + (await answer(ada, warned, step="act")).headers["location"]
        assert await ids(user, album) == [own] and (await user.call("GET", album))["audience"] == "followers"
        assert (await ada.get(f"/library/add?media={own}")).text.count(">Oslo") == 1


async def test_the_trash_names_files(node):
    user = await node.sign_up("ada")
    await change(user, [(await upload(user, 1, name="harbour.jpg"))["id"]], "trash")
    async with Visitor(node) as ada:
        await ada.sign_in("ada", PASSWORD)
        assert "harbour.jpg" in (await ada.get("/trash")).text

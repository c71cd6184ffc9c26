"""The trash in a browser without scripts: Undo, the questions, and the count of what failed."""

import re
from html import unescape

import pytest

from cluster.members import meta_rows
from node.features.trash import pages
from tests.node.features.contests.clubs import enter, new_contest
from tests.node.features.contests.entrants import uploads_of
from tests.node.features.library.test_pages import tiles
from tests.node.features.trash.test_api import act, in_trash, status
from tests.node.node_fixture import picture, running
from tests.node.web.visitors import Elements, Visitor

pytestmark = pytest.mark.slow


async def press(visitor, page, label, **chosen):
    """Send the form of the button with this label, and return the page that follows."""
    for form in re.findall(r"<form.*?</form>", page.text, re.DOTALL):
        for button in re.findall(r"<button.*?</button>", form, re.DOTALL):
            if re.sub(r"<.*?>", "", button).strip() == label and " form=" not in button:
                parts = Elements(form)
                action = Elements(button).all[0][1].get("formaction") or parts.all[0][1]["action"]
                hidden = {
                    one["name"]: one["value"] for one in parts.named("input") if one.get("type") == "hidden"
                }
                answer = await visitor.http.post(action, data=hidden | chosen, follow_redirects=True)
                assert answer.status_code == 200, answer.text
                return answer
    raise AssertionError(f"{page.url} has no button {label}")


def ticked(*ids, kind="post"):
    return {f"{kind}_{id}": "on" for id in ids}


def boxes(page):
    return re.findall(r'type="checkbox" name="(?:post|album)_(\d+)"', page.text)


async def send_to_trash(visitor, *posts):
    """Send the form of a page on which these posts are ticked, and return the page that follows."""
    fields = {"csrf": await visitor.token(), "back": "/library", **ticked(*posts)}
    return await visitor.http.post("/trash", data=fields, follow_redirects=True)


async def album_with_uploads(user, count):
    album = (await user.call("POST", "/v1/albums", json={"title": "Walk"}))["id"]
    path = f"/v1/albums/{album}/uploads"
    return album, [
        await user.call("POST", path, files={"photo": picture((40 * n, 9, 9))}) for n in range(count)
    ]


async def test_a_deletion_needs_no_question_and_can_be_undone(node):
    ada, _ = await node.sign_up("ada"), await node.sign_up("ben")
    earlier, post = [(await ada.post_photo())["id"] for _ in range(2)]
    await act(ada, post_ids=[earlier])
    async with Visitor(node) as browser, Visitor(node) as other:
        await browser.sign_in("ada"), await other.sign_in("ben")
        page = await press(browser, await browser.get(f"/p/{post}"), "Move post to trash")
        assert page.url.path == "/@ada" and "1 item was moved to the trash." in page.text
        assert f"/p/{post}" not in [link.get("href") for link in Elements(page.text).named("a")]
        assert "Undo" not in (await other.get(str(page.url))).text
        assert "Undo" not in (await browser.get("/@ada?trash_notice=x")).text
        undone = await press(browser, page, "Undo")
        assert undone.url.path == f"/p/{post}" and "1 item was restored." in undone.text
        assert await in_trash(ada) == [earlier]
        assert "Nothing has changed" in (await press(browser, page, "Undo")).text


async def test_the_deletion_of_an_upload_on_its_own_page_can_be_undone(node):
    ada = await node.sign_up("ada")
    _, [photo] = await album_with_uploads(ada, 1)
    await node.settled()
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        page = await press(browser, await browser.get(f"/p/{photo['post_id']}"), "Move to trash")
        assert page.url.path == "/library" and tiles(page) == []
        assert "1 item was restored." in (await press(browser, page, "Undo")).text


async def test_a_draft_returns_with_a_note_on_its_time(node):
    ada = await node.sign_up("ada")
    media = (await ada.post_photo())["media"][0]["id"]
    body = {"media_ids": [media], "draft": True}
    draft = (await ada.call("POST", "/v1/posts", json=body))["id"]
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        page = await press(browser, await browser.get(f"/p/{draft}/edit"), "Move to trash")
        assert page.url.path == "/drafts" and "No drafts" in page.text
        assert "keeps its scheduled time" in (await press(browser, page, "Undo")).text


async def test_an_album_returns_with_its_guest_links_only_on_request(node):
    ada = await node.sign_up("ada")
    album, [photo] = await album_with_uploads(ada, 1)
    link = (await ada.call("POST", "/v1/guest-links", json={"album_id": album}))["url"]
    async with Visitor(node) as browser, Visitor(node) as guest:
        await browser.sign_in("ada")
        await node.settled()
        page = await press(browser, await browser.get(f"/albums/{album}/{photo['id']}"), "Move to trash")
        assert page.url.path == f"/albums/{album}" and "No photos yet" in page.text
        await press(browser, page, "Undo")

        async def trash_album():
            return await press(browser, await browser.get(f"/albums/{album}/edit"), "Move album to trash")

        await press(browser, await trash_album(), "Undo")
        await guest.get(link)
        for choice, works in (({"guest_links": "on"}, True), ({}, False)):
            await trash_album()
            await press(
                browser, await browser.get("/trash"), "Restore", **ticked(album, kind="album"), **choice
            )
            assert ((await guest.http.get(link)).status_code == 200) == works
        assert "waits for you to renew it" in (await browser.get(f"/albums/{album}")).text


async def test_the_page_lists_restores_and_deletes(node, monkeypatch):
    monkeypatch.setattr(pages, "SHOWN", 3)
    ada = await node.sign_up("ada")
    uploads = [photo["post_id"] for photo in (await album_with_uploads(ada, 5))[1]]
    await node.settled()
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        assert "The trash is empty" in (await browser.get("/trash")).text
        page = await send_to_trash(browser)
        assert "Select at least one photo." in page.text
        page = await send_to_trash(browser, *uploads[:4], 1, 2**63 - 1)
        assert "4 items were moved to the trash. <strong>2 items could not be deleted." in page.text
        assert len(tiles(page)) == 1 and "Select at least" not in page.text

        page = await browser.get("/trash")
        assert boxes(page) == uploads[3:0:-1] and "30 days left" in page.text and "4 items use" in page.text
        assert "Select at least one item." in (await press(browser, page, "Restore")).text
        last = await browser.get(unescape(re.search(r'href="(/trash\?cursor=[^"]*)"', page.text)[1]))
        assert boxes(last) == uploads[:1]
        restored = await press(browser, last, "Restore", **ticked(uploads[0], uploads[4]))
        assert "1 item was restored. <strong>1 item could not be restored." in restored.text

        question = await press(browser, page, "Delete for good", **ticked(uploads[1]))
        assert "Delete 1 item for good?" in question.text and len(await in_trash(ada)) == 3
        page = await press(browser, question, "Delete for good")
        assert "1 item was deleted for good." in page.text and "Undo" not in page.text

        question = await press(browser, page, "Empty trash")
        assert "Delete 2 items for good?" in question.text
        await act(ada, post_ids=[uploads[4]])  # after the question, so it is spared
        assert boxes(await press(browser, question, "Delete for good")) == uploads[4:]


async def test_entries_are_deleted_after_a_question(node):
    ada = await node.sign_up("ada")
    _, [photo] = await album_with_uploads(ada, 1)
    await enter(ada, await new_contest(ada), "Weir")
    await node.settled()
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        [entry] = {post["id"] for post in await uploads_of(ada)} - {photo["post_id"]}
        assert "withdraws it" in (await press(browser, await browser.get(f"/p/{entry}"), "Delete")).text
        question = await send_to_trash(browser, entry, photo["post_id"])
        assert "Delete 1 item for good?" in question.text and "1 other item goes" in question.text
        assert "has no trash" not in question.text and await in_trash(ada) == []
        assert tiles(await press(browser, question, "Delete for good")) == []
    assert await in_trash(ada) == [photo["post_id"]] and await status(ada, f"/v1/posts/{entry}") == 404


@pytest.mark.parametrize("level", [12, None])
async def test_a_site_without_a_trash_asks_first(tmp_path, monkeypatch, level):
    if level:
        monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with running(tmp_path / "node") as node, Visitor(node) as browser:
        ada = await node.sign_up("ada")
        album, photos = await album_with_uploads(ada, 2)
        await node.admin.post(f"/v1/admin/accounts/{ada.id}/role", json={"role": "admin"})
        await browser.sign_in("ada")
        if not level:
            periods = {"addresses_days": 7, "log_days": 0, "decisions_days": 0, "trash_days": 0}
            saved = await press(browser, await browser.get("/admin/legal"), "Save", **periods)
            assert 'name="trash_days" inputmode="numeric" required value="0"' in saved.text
        await node.settled()
        if level:  # The library changes nothing before the upgrade has ended.
            question, label = (
                await send_to_trash(browser, *(photo["post_id"] for photo in photos)),
                "Delete for good",
            )
        else:
            chosen, label = ticked(*(photo["id"] for photo in photos), kind="photo"), "Delete"
            question = await press(browser, await browser.get("/library"), label, action="trash", **chosen)
        assert "has no trash" in question.text and len(tiles(await browser.get("/library"))) == 2
        page = await press(browser, question, label, step="act")
        assert "2 items were deleted for good." in page.text and tiles(page) == []
        label = "Move album to trash" if level else "Delete"
        question = await press(browser, await browser.get(f"/albums/{album}/edit"), label)
        assert (await press(browser, question, "Delete for good")).url.path == "/albums"
        assert await status(ada, f"/v1/albums/{album}") == 404
        assert "The trash is empty" in (await browser.get("/trash")).text


async def test_forms_need_the_token_and_lead_only_to_this_site(node):
    ada = await node.sign_up("ada")
    post = (await ada.post_photo())["id"]
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        for action in ("", "/restore", "/delete", "/empty"):
            assert (await browser.http.post(f"/trash{action}", data=ticked(post))).status_code == 403
        answer = await browser.send(f"/p/{post}", "/trash", next="//other.example", **ticked(post))
        assert answer.headers["location"].startswith("/?trash_notice=")
        assert "Undo" in (await browser.get(answer.headers["location"])).text

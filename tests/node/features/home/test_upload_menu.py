"""The menu of an upload has only entries that work."""

import re

import pytest

from tests.node.features.album_access.test_reactions import new_album
from tests.node.features.albums.test_pages import upload
from tests.node.web.visitors import Elements, Visitor

pytestmark = pytest.mark.slow

OF_POSTS = {"Pin to profile", "Turn off reposts", "Send as a message", "Links for guests"}


async def entries(browser, page):
    """Return the texts in a post's menu, after following each of its links."""
    menu = re.search(r'(?s)class="post-menu".*?</div></details>', (await browser.get(page)).text)[0]
    for link in Elements(menu).named("a"):
        kind = (await browser.get(link["href"])).headers["content-type"]
        assert kind.startswith("image/" if "download" in link else "text/html")
    return set(re.findall(r">([^<>]+)</(?:a|button)>", menu))


async def test_everybody_gets_entries_that_work(node):
    ada, ben, _ = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    album = await new_album(ada, ben, audience="everyone")
    photo = await upload(ben, album, 0)
    for downloads in ("posts", "offered"):
        await ben.call("PATCH", "/v1/users/me/preferences", json={"downloads": downloads})
        for name in ("ada", "ben", "cem"):
            async with Visitor(node) as browser:
                await browser.sign_in(name)
                for page in (f"{album[3:]}/{photo['id']}", f"/p/{photo['post_id']}"):
                    texts = await entries(browser, page)
                    assert not texts & {*OF_POSTS, "Download all"}
                    assert ("Download" in texts) == (name == "ben" or downloads == "posts")


async def test_an_upload_with_an_audience_is_an_ordinary_post(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    await cem.follow(ben)
    album = await new_album(ada)
    post_id = (await upload(ada, album, 0))["post_id"]
    post, page = f"/v1/posts/{post_id}", f"/p/{post_id}"
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        await ada.call("PATCH", post, json={"audience": "close_friends"})
        assert OF_POSTS - await entries(browser, page) == {"Links for guests"}
        await ada.call("PATCH", post, json={"audience": "everyone"})
        assert await entries(browser, page) >= OF_POSTS
        await ada.call("POST", "/v1/guest-links", json={"post_id": post_id})
        await browser.send(page, f"{page}/pin")
        await ben.call("PUT", f"{post}/repost")
        await node.settled()
        assert [seen["id"] for seen in (await cem.call("GET", "/v1/feed"))["posts"]] == [post_id]
        await ada.call("PATCH", post, json={"audience": "me"})
        await ada.call("DELETE", album)
        await node.settled()
        texts = await entries(browser, page)
        assert "Download" in texts and any(text.startswith("Unpin") for text in texts)


async def test_the_forms_of_an_owner_and_a_moderator_take_effect(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    await node.admin.post(f"/v1/admin/accounts/{cem.id}/role", json={"role": "moderator"})
    album = await new_album(ada, ben, cem)
    first, photo = await upload(ben, album, 0), await upload(ben, album, 200)
    page, post = f"{album[3:]}/{photo['id']}", photo["post_id"]
    async with Visitor(node) as owner, Visitor(node) as moderator:
        await owner.sign_in("ada")
        await moderator.sign_in("cem")
        assert "Report" in await entries(moderator, page) & await entries(moderator, f"/p/{post}")
        await owner.send(page, page, do="cover")
        await owner.send(f"/p/{post}/save", f"/p/{post}/save", into="")
        assert (await owner.send(f"/p/{post}/report", f"/p/{post}/report", category="spam")).is_success
        assert (await ada.call("GET", album))["cover"]["id"] == photo["id"]
        assert post in (await owner.get("/saved")).text
        await owner.send(page, page, do="remove")
        removal = f"/admin/remove/post/{first['post_id']}"
        await moderator.send(removal, removal, reason="Spam")
        await node.settled()
        assert (await cem.call("GET", f"{album}/photos"))["photos"] == []

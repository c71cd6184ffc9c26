"""The filter by photographer and the offer of downloads cover the whole album, and reveal nothing hidden."""

import re
from html import unescape

import pytest

from node.features.albums import album_html, reads
from node.features.albums.commands import AddAlbumPhotos
from storage.ids import partition_of
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.guests.test_albums import decide, link_to, offer, waiting
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def short_pages(monkeypatch):
    monkeypatch.setattr(reads, "PHOTOS_READ_MAX", 2)
    monkeypatch.setattr(album_html, "FIRST_PHOTOS", 1)


async def test_the_last_photo_decides_about_the_download_and_its_warning(started_nodes, node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    album = await new_album(ada, open=True)
    for number, user in enumerate((*[ada] * 5, ben)):
        last = await send(user, album, number)
    async with Visitor(node) as browser:
        await browser.sign_in("cem")

        async def offered(adas, bens):
            for user, downloads in ((ada, adas), (ben, bens)):
                await user.call("PATCH", "/v1/users/me/preferences", json={"downloads": downloads})
            await node.settled()
            html = (await browser.get(album[3:])).text
            return "Download all" in html, "whose authors allow it" in html

        assert await offered("posts", "posts") == (True, False)
        assert await offered("posts", "offered") == await offered("offered", "posts") == (True, True)
        assert await offered("offered", "offered") == (False, False)
        # An upload that version 1.0 has added has a reduced size.
        await ben.call("DELETE", f"{album}/photos/{last['id']}")
        await node.settled()
        album_id, photos = int(album.rpartition("/")[2]), ((int(last["post_id"]), int(last["id"])),)
        adding = AddAlbumPhotos(int(ben.id), album_id, photos)
        await started_nodes[0].database.do(partition_of(album_id), adding)
        assert await offered("posts", "posts") == (True, True)
        await ben.call("POST", f"/v1/users/{cem.id}/block")
        assert await offered("posts", "offered") == (True, False)
        assert await offered("offered", "posts") == (False, False)
        await ada.call("PATCH", "/v1/users/me/preferences", json={"original_download": True})
        await send(ada, album, 9)
        assert await offered("offered", "posts") == (True, True)


async def test_the_filter_finds_the_visible_photos_of_one_photographer(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album = await new_album(ada, audience="me")
    await ada.call("PUT", f"{album}/contributors/{ben.id}")
    ids = [(await send(user, album, at))["id"] for at, user in enumerate((ada, ben, ben, ben, ada))]
    link = await link_to(ada, album, may_add=True)
    first_page = await ada.ask("GET", f"{album[3:]}/{ids[0]}?by={ada.id}")
    assert f'rel="next" href="{album[3:]}/{ids[4]}?by={ada.id}"' in first_page.text

    async def listed(by):
        page = await ada.call("GET", f"{album}/photos?by={by}&limit=2")
        return [photo["id"] for photo in page["photos"]], page["next_cursor"]

    async with Visitor(node) as guest:
        await offer(guest, link, 9)
        await decide(ada, album, "accept", sent := await waiting(ada, album))
        await node.settled()
        html = (await guest.get(f"{link}?by={ada.id}")).text
        assert "by=guests" in html and ben.id not in html and "data-counts" not in html
        rest = await guest.get(unescape(re.search(r'href="([^"]*cursor=[^"]*)', html)[1]))
        assert re.findall(r'data-photo="(\d+)', html + rest.text) == ids[::4]
        assert f"{ids[4]}?by={ada.id}" in (await guest.get(f"{link}/{ids[0]}?by={ada.id}")).text
        assert "No photos match" in (await guest.get(f"{link}?by={ben.id}")).text
        await ben.call("PUT", f"{album}/consent", json={})
        assert f"by={ben.id}" in (await guest.get(link)).text
    assert (await listed(ada.id), await listed("guests")) == ((ids[::4], None), ([sent[0]["id"]], None))
    assert await listed(f"{ben.id}&cursor={(await listed(ben.id))[1]}") == ([ids[3]], None)
    slide = await ada.call("GET", f"{album}/photos/{ids[4]}?by={ada.id}")
    assert (slide["previous_id"], slide["next_id"]) == (ids[0], None)
    assert (await ada.ask("GET", f"{album}/photos?by=ben")).status_code == 422
    await ben.call("POST", f"/v1/users/{ada.id}/block")
    await node.settled()
    assert await listed(ben.id) == ([], None)

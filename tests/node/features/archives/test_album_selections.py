"""One photo of an album, or a selection, has the rights and the bytes of the album's ZIP file."""

from io import BytesIO
from zipfile import ZipFile

import pytest

from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.archives.test_album_downloads import contents
from tests.node.features.guests.test_albums import link_to, revoke_newest
from tests.node.node_fixture import picture
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow


async def outing(node):
    """Ben offers originals, and Cem no downloads."""
    users = ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    await ben.call("PATCH", "/v1/users/me/preferences", json={"original_download": True})
    await cem.call("PATCH", "/v1/users/me/preferences", json={"downloads": "offered"})
    album = await new_album(ada, open=True)
    files = [picture(size=(2200 + number, 200), form="PNG") for number in range(3)]
    ids = [(await send(user, album, file, "a:b.png"))["id"] for user, file in zip(users, files, strict=True)]
    await node.settled()
    return users, album, ids


def ticked(ids):
    return {f"photo_{photo}": "on" for photo in ids}


async def test_one_photo_is_the_file_from_the_zip(node):
    (ada, ben, cem), album, ids = await outing(node)
    paths = [f"{album}/photos/{photo}/download" for photo in ids]
    files = [await cem.ask("GET", path) for path in paths]
    assert [file.headers["content-type"] for file in files] == ["image/jpeg", "image/png", "image/png"]
    archive = ZipFile(BytesIO((await cem.ask("GET", f"{album}/download?unknown=1")).content))
    for file, name in zip(files, archive.namelist(), strict=True):
        assert file.headers["content-disposition"] == f'attachment; filename="{name}"'
        assert file.content == archive.read(name)
    assert (await cem.ask("GET", paths[0], headers={"Range": "bytes=9-"})).content == files[0].content[9:]
    assert (await ada.ask("GET", paths[2])).status_code == 403
    assert (await node.http.get(paths[0])).status_code == 401
    assert (await ada.ask("GET", f"{await new_album(ada)}/photos/{ids[0]}/download")).status_code == 404
    await cem.call("POST", f"/v1/users/{ben.id}/block")
    assert (await ben.ask("GET", paths[2])).status_code == 404
    await ada.call("PATCH", album, json={"audience": "me"})
    assert (await ben.ask("GET", paths[0])).status_code == 404


async def test_a_member_selects_photos(node):
    (ada, ben, _), album, ids = await outing(node)
    for query in (f"photo_ids={ids[2]},{ids[1]}", f"by={ben.id}"):
        assert [*contents(await ada.ask("GET", f"{album}/download?{query}"))] == ["0002-ben-a_b.png"]
    for wrong in ("", "x", "1," * 3501):
        assert (await ada.ask("GET", f"{album}/download?photo_ids={wrong}")).status_code == 422
    async with Visitor(node) as browser:
        await browser.sign_in("ben")
        form = f"{album[3:]}?select=1", f"{album[3:]}/download"
        html = (await browser.get(form[0])).text
        assert [name in html for name in ticked(ids)] == [True, True, False]
        many = [*ids, *(int(ids[0]) + number for number in range(1, 4998))]
        assert len(contents(await browser.send(*form, **ticked(many)))) == 2
        assert (await browser.send(*form, **ticked([*many, 1]))).is_client_error
        assert (await browser.send(*form, **ticked(ids[:1]))).headers["content-type"] == "image/jpeg"
        assert "at least one" in (await browser.get((await browser.send(*form)).headers["location"])).text


async def test_a_guest_needs_the_password_the_link_and_the_author(node):
    (ada, _, _), album, ids = await outing(node)
    plain, link = await link_to(ada, album), await link_to(ada, album, may_download=True, password="sesame")
    async with Visitor(node) as guest:

        async def status(link, photo):
            file = await guest.http.get(f"{link}/photos/{photo}/download")
            selection = await guest.http.post(f"{link}/download", data=ticked([photo]))
            assert file.status_code == selection.status_code
            for page in (f"{link}/{photo}", f"{link}?select=1"):
                html = (await guest.http.get(page)).text
                assert (f"{photo}/download" in html or f"photo_{photo}" in html) == file.is_success
            return file.status_code

        assert (await status(plain, ids[0]), await status(link, ids[0])) == (404, 303)
        await guest.http.post(f"{link}/open", data={"password": "sesame"})
        assert [await status(link, photo) for photo in (*ids, ada.id)] == [200, 200, 403, 404]
        expected = {"0001-ada.jpg": ("JPEG", 2200), "0002-ben.png": ("PNG", 2201)}
        assert contents(await guest.http.post(f"{link}/download", data=ticked(ids))) == expected
        await revoke_newest(ada)
        assert await status(link, ids[0]) == 410

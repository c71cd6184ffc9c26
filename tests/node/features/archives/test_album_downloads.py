"""The ZIP file of an album has the full sizes, as far as each author allows."""

import re
from io import BytesIO
from urllib.parse import unquote
from zipfile import ZipFile

import pytest
from PIL import Image

from tests.node.features.albums.test_uploads import new_album, send
from tests.node.node_fixture import picture


def contents(response):
    assert response.status_code == 200
    with ZipFile(BytesIO(response.content)) as archive:
        images = {name: Image.open(BytesIO(archive.read(name))) for name in archive.namelist()}
    return {name: (image.format, image.width) for name, image in images.items()}


@pytest.mark.slow
async def test_each_author_decides_what_the_download_has(node):
    ada, ben, cem, dan = [await node.sign_up(name) for name in ("ada", "ben", "cem", "dan")]
    created = await ada.call("POST", "/v1/albums", json={"title": '../"Küste"', "open": True})
    album = f"/v1/albums/{created['id']}"
    download = f"{album}/download"
    assert (await dan.ask("GET", download)).status_code == 403
    await cem.call("PATCH", "/v1/users/me/preferences", json={"downloads": "offered"})
    await ben.call("PATCH", "/v1/users/me/preferences", json={"original_download": True})
    for number, user in enumerate((ada, ben, cem, ada)):
        data = picture((60 * number, 0, 0), (2200 - 600 * number, 200), "PNG")
        await user.call("POST", f"{album}/uploads", files={"photo": ("a:b.png", data)})
    await node.settled()
    assert (await dan.ask("HEAD", download)).status_code == 200
    first, second = await dan.ask("GET", download), await dan.ask("GET", download)
    expected = {"0001-ada.jpg": ("JPEG", 2200), "0002-ben.png": ("PNG", 1600), "0003-ada.jpg": ("JPEG", 400)}
    assert contents(first) == expected and first.content == second.content
    assert "content-length" not in first.headers and "content-length" in second.headers
    assert first.headers["content-disposition"].endswith("''K%C3%BCste%20%283%20of%204%29.zip")
    assert (await dan.ask("GET", download, headers={"Range": "bytes=100-"})).content == first.content[100:]
    assert contents(await cem.ask("GET", download))["0003-cem-a_b.png"] == ("PNG", 1000)
    await ben.call("POST", f"/v1/users/{dan.id}/block")
    assert [*contents(await dan.ask("GET", download))] == ["0001-ada.jpg", "0002-ada.jpg"]
    assert (await node.http.get(download)).status_code == 401
    await ada.call("PATCH", album, json={"audience": "me"})
    assert (await dan.ask("GET", download)).status_code == 404


@pytest.mark.slow
async def test_names_keep_their_marks_and_their_ends(node):
    ada = await node.sign_up("ada")
    title = "नदी किनारे, می\u200cروم (2026) 👩\u200d👧"
    album = await new_album(ada, title=title)
    stems = ("नदी किनारे", "2026-07-04_Summer-festival_Stage_0412", "कि" * 100 + "_0413", "a\u202eb?c")
    for number, stem in enumerate(stems):
        await send(ada, album, number, f"{stem}.jpg")
    await node.settled()
    response = await ada.ask("GET", f"{album}/download")
    assert unquote(response.headers["content-disposition"]).endswith(f"''{title}.zip")
    hindi, long, longest, unsafe = contents(response)
    assert (hindi, long) == (f"0001-ada-{stems[0]}.jpg", f"0002-ada-{stems[1]}.jpg")
    assert re.fullmatch("0003-ada-(कि)+…(कि)+_0413.jpg", longest) and len(longest.encode()) <= 255
    assert unsafe == "0004-ada-ab_c.jpg"

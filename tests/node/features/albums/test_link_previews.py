"""Other sites get a picture of a public album whose address lasts as long as visitors see the photo."""

import re

import pytest

from tests.node.features.albums.test_uploads import new_album, send

pytestmark = pytest.mark.slow


async def image_of(node, path):
    await node.settled()
    found = re.search('<meta property="og:image" content="([^"]+)">', (await node.http.get(path)).text)
    return found and found[1]


async def test_the_picture_ends_when_the_album_or_the_photo_is_no_longer_public(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album = await new_album(ada, open=True)
    page = album.removeprefix("/v1")
    assert await image_of(node, page) is None and "og:title" in (await node.http.get(page)).text
    photo = await send(ben, album, 1)
    image = await image_of(node, page)
    assert image.startswith(node.url) and "?" not in image
    for path in (f"{page}/{photo['id']}", f"/p/{photo['post_id']}"):
        assert await image_of(node, path) == image
    answer = await node.http.get(image + "?fbclid=1")
    assert answer.content.startswith(b"\xff\xd8") and answer.headers["cache-control"] == "no-cache"
    for path in (page, f"/p/{photo['post_id']}"):
        oembed = (await node.http.get("/v1/oembed", params={"url": node.url + path})).json()
        assert oembed["thumbnail_url"].startswith(image)
        assert (await node.http.get(oembed["thumbnail_url"])).status_code == 200

    for user, path, field, hidden, shown in (
        (ada, album, "audience", "followers", "everyone"),
        (ada, "/v1/users/me", "private", True, False),
        (ben, "/v1/users/me", "members_only", True, False),
    ):
        await user.call("PATCH", path, json={field: hidden})
        assert await image_of(node, page) is None, field
        assert (await node.http.get(image)).status_code == (await ben.ask("GET", image)).status_code == 404
        await user.call("PATCH", path, json={field: shown})
        assert await image_of(node, page) == image and (await node.http.get(image)).status_code == 200
    await node.admin.post("/v1/admin/site", json={"readers": "members"})
    assert (await node.http.get(image)).status_code == 404


async def test_a_sensitive_photo_has_no_picture(node):
    ada = await node.sign_up("ada")
    album = await new_album(ada)
    post = await ada.post_photo(caption="#wound")
    await ada.call("POST", f"{album}/photos", json={"post_ids": [post["id"]]})
    image = await image_of(node, album.removeprefix("/v1"))
    await node.admin.post("/v1/admin/tags", json={"tag": "wound", "rule": "sensitive"})
    assert await image_of(node, album.removeprefix("/v1")) is None
    assert (await node.http.get(image)).status_code == 404


async def test_an_album_of_albums_has_the_picture_of_one_of_them(node):
    ada = await node.sign_up("ada")
    top = await new_album(ada)
    inner = await new_album(ada, parent_id=top.rpartition("/")[2])
    photo = await send(ada, inner, 1)
    image = await image_of(node, top.removeprefix("/v1"))
    assert (await node.http.get(image)).status_code == 200
    await ada.call("DELETE", f"{inner}/photos/{photo['id']}")
    assert (await node.http.get(image)).status_code == 404

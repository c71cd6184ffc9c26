"""Replacing a file through the API and the form."""

import pytest

from tests.node.features.albums.test_uploads import ids, new_album
from tests.node.features.posts.test_file_texts import described
from tests.node.node_fixture import picture
from tests.node.web.visitors import Visitor, csrf_of

pytestmark = pytest.mark.slow


async def upload(user, album, data, **fields):
    return await user.call("POST", f"{album}/uploads", files={"photo": ("old.jpg", data)}, data=fields)


async def test_a_photo_keeps_its_place_and_each_file_finds_its_picture(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album, old, new = await new_album(ada), described(), described(1, "Other", ["secret"], (200, 300))
    photo = await upload(ada, album, old, file_texts="true")
    last = await upload(ada, album, picture())
    post, medium = f"/v1/posts/{photo['post_id']}", f"/v1/media/{photo['id']}"
    await ben.call("POST", f"{post}/like")
    await ada.call("PATCH", medium, json={"facts": {"film": "HP5"}})
    await ada.call("PATCH", "/v1/users/me", json={"avatar_media_id": photo["id"]})
    avatar = (await ada.call("GET", "/v1/users/me"))["avatar_url"]
    files = {"photo": ("new.jpg", new)}
    assert (await ben.ask("PUT", f"{medium}/file", files=files)).status_code == 404

    replaced = await ada.call("PUT", f"{medium}/file", files=files)
    assert (replaced["medium"]["name"], replaced["medium"]["facts"]["film"]) == ("new.jpg", "HP5")
    await node.settled()
    seen = await ben.call("GET", post)
    assert (seen["like_count"], seen["media"][0]["height"]) == (1, 300) and seen["edited_at"]
    assert seen["media"][0]["keywords"] == replaced["medium"]["keywords"] == ["Zürich", "viaduct"]
    assert (await ben.ask("GET", seen["media"][0]["urls"]["large"]["jpeg"])).status_code == 200
    assert (await ada.call("GET", "/v1/users/me"))["avatar_url"] != avatar
    assert await ids(ben, album) == [photo["id"], last["id"]]
    assert (await ada.ask("GET", f"{album}/photos/{photo['id']}/download")).content == new

    assert (await ada.call("PUT", f"{medium}/file", files=files))["trashed_post_id"] is None
    assert (await upload(ada, album, new))["id"] == photo["id"]
    (item,) = (await ada.call("GET", "/v1/trash"))["items"]
    assert (item["id"], item["bytes"]) == (replaced["trashed_post_id"], len(old))
    await ada.call("POST", "/v1/trash/restore", json={"post_ids": [item["id"]]})
    assert (await ben.ask("GET", f"/v1/posts/{item['id']}")).status_code == 404
    assert (await upload(ada, album, old))["post_id"] == item["id"]


async def test_a_refused_file_changes_nothing(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    post = await ada.post_photo()
    path, before = (
        f"/v1/media/{post['media'][0]['id']}/file",
        await ada.call("GET", f"/v1/posts/{post['id']}"),
    )

    async def code(data):
        return (await ada.ask("PUT", path, files={"photo": ("a.jpg", data)})).json()["code"]

    codes = [await code(data) for data in (b"", b"no picture", described()[:700])]
    assert codes == ["invalid_field", "unsupported_media", "invalid_media"]
    await ben.call("POST", "/v1/reports", json={"kind": "post", "id": post["id"], "category": "spam"})
    await node.settled()
    assert await code(described()) == "edit_locked"
    assert (await ada.call("GET", f"/v1/posts/{post['id']}"))["media"] == before["media"]


async def test_the_form_works_without_scripts_and_without_a_trash(node):
    ada = await node.sign_up("ada")
    assert (await node.admin.post("/v1/admin/site", json={"trash_days": 0})).is_success
    post = await ada.post_photo()
    path = f"/library/{post['media'][0]['id']}/replace"
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        assert f'href="{path}"' in (await browser.get(f"/p/{post['id']}/edit")).text
        page = (await browser.get(path)).text
        assert "deleted for good" in page

        async def send(data, csrf=""):
            csrf = csrf or csrf_of(page, path)
            return await browser.http.post(path, data={"csrf": csrf}, files={"photo": ("b.jpg", data)})

        assert (await send(described(), "stale")).status_code == 403
        assert 'role="alert"' in (await send(b"no picture")).text
        done = await send(described())
        assert "has its new file" in (await browser.get(done.headers["location"])).text
    assert (await ada.call("GET", f"/v1/posts/{post['id']}"))["media"][0]["width"] == 300
    assert (await ada.call("GET", "/v1/trash"))["items"] == []

"""Nothing reaches more people than its author chose, by whichever way a photo gets into an album."""

import pytest

from cluster.members import meta_rows
from tests.node.features.albums.test_uploads import ids, new_album, send
from tests.node.features.guests.test_albums import decide, link_to, offer, waiting
from tests.node.features.library.test_api import change, found, photo, upload
from tests.node.features.library.test_audiences import id_of, posts_in
from tests.node.features.posts.test_file_texts import described
from tests.node.node_fixture import running
from tests.node.web.visitors import Visitor, csrf_of

pytestmark = pytest.mark.slow


async def by_file(user, album, file, _):
    await send(user, album, file)


async def by_folder(user, album, file, _):
    await user.call("POST", f"{album}/imports", files={"photo": ("a.jpg", file)})


async def by_library(user, album, _, sent):
    assert await change(user, [sent["id"]], "add_to_album", album_id=id_of(album)) == {}


async def by_post(user, album, _, sent):
    await user.call("POST", f"{album}/photos", json={"post_ids": [sent["post_id"]]})


WAYS = by_file, by_folder, by_library, by_post


async def test_a_file_is_not_taken_for_another_photo_of_its_upload(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    own, other = await upload(ada, 1), await upload(ada, 2)
    await ada.call("PATCH", f"/v1/posts/{own['post_id']}", json={"media_ids": [other["id"], own["id"]]})
    for way in (by_file, by_folder):
        await way(ada, album := await new_album(ada), photo(1), own)
        assert await ids(ben, album) == [own["id"]]
    await ada.call("PATCH", f"/v1/posts/{other['post_id']}", json={"media_ids": [own["id"]]})
    await send(ada, album := await new_album(ada), photo(2))
    [post] = await posts_in(ben, album)
    assert [medium["width"] for medium in post["media"]] == [other["width"]]


async def test_texts_and_likes_stay_in_a_private_album_by_every_way(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    private = await new_album(ada, audience="me")
    sent = await send(ada, private, photo(1), caption="Secret", alt="Secret")
    await ada.call("POST", f"/v1/posts/{sent['post_id']}/like")
    for way in WAYS:
        await way(ada, album := await new_album(ada), photo(1), sent)
        await node.settled()
        [post] = await posts_in(ben, album)
        assert "Secret" not in str(post) and post["like_count"] == 0, way
    assert "Secret" not in str(await ben.call("GET", "/v1/search", params={"q": "Secret"})).replace("q=", "")
    assert [post["caption"] for post in await posts_in(ada, private)] == ["Secret"]
    assert await found(ada) == [sent["id"]]


async def test_a_file_that_is_sent_again_has_only_its_new_texts(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    private, public, other = await new_album(ada, audience="me"), await new_album(ada), await new_album(ada)
    file = described()
    first = await send(ada, private, file, caption="Secret")
    for _ in range(2):
        assert (await send(ada, public, file, caption="#Lake", alt="Water"))["id"] == first["id"]
    await send(ada, await new_album(ada, audience="me"), file, file_texts="true")
    await ada.call("POST", "/v1/library", files={"photo": file}, data={"file_texts": "true"})
    [post] = await posts_in(ben, public)
    assert (post["caption"], post["media"][0]["alt"], post["edited_at"]) == ("#Lake", "Water", None)
    assert not post["media"][0].get("keywords")

    # The photo is still recognised when its first upload is in the trash, or deleted.
    await ada.call("POST", "/v1/trash", json={"post_ids": [first["post_id"]]})
    assert (await send(ada, public, file))["id"] == first["id"]
    await ada.call("POST", "/v1/trash/empty", json={"all": True})
    assert (await send(ada, public, file))["id"] == first["id"]

    removed = await send(ada, private, 2, caption="Secret")
    await ada.call("DELETE", f"{private}/photos/{removed['id']}")
    await node.settled()
    assert (await send(ada, other, 2))["caption"] == ""
    assert (await send(ada, other, 2, caption="Late"))["caption"] == "Late"


async def test_a_guests_file_does_not_bring_the_owners_later_caption(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    link = await link_to(ada, album := await new_album(ada), may_add=True)
    await offer(node, link, 1)
    await decide(ada, album, "accept", sent := await waiting(ada, album))
    await ada.call("DELETE", f"{album}/photos/{sent[0]['id']}")
    await node.settled()
    await change(ada, [sent[0]["id"]], "caption", caption="Secret")
    await offer(node, link, 1)
    await decide(ada, album, "accept", await waiting(ada, album))
    assert [post["caption"] for post in await posts_in(ben, album)] == [""]


async def test_a_removed_upload_returns_in_full_size_by_every_way(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    await ada.call("PATCH", "/v1/users/me/preferences", json={"downloads": "posts"})
    for number, way in enumerate(WAYS):
        sent = await send(ada, first := await new_album(ada), photo(number), "Lake.jpg")
        await ada.call("DELETE", f"{first}/photos/{sent['id']}")
        await node.settled()
        await way(ada, album := await new_album(ada), photo(number), sent)
        answer = await ben.ask("GET", f"{album}/photos/{sent['id']}/download", follow_redirects=True)
        assert answer.status_code == 200, way
        assert (await ada.call("GET", album))["reach"]["unlisted"] == (way is by_folder)


async def test_what_was_given_to_an_album_can_be_taken_back_while_it_is_in_the_trash(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album = await new_album(ada)
    await ada.call("PUT", f"{album}/contributors/{ben.id}")
    own, *bens = await send(ada, album, 0), *[await send(ben, album, number) for number in (1, 2, 3)]
    post = f"/v1/posts/{own['post_id']}"
    comment = await ada.call("POST", f"{post}/comments", json={"text": "Mine", "album_id": id_of(album)})
    likes = f"{post}/like", f"/v1/comments/{comment['id']}/like"
    for like in likes:
        await ben.call("POST", like)
    await ada.call("POST", "/v1/trash", json={"album_ids": [id_of(album)]})

    await ben.call("DELETE", f"{album}/photos/{bens[0]['id']}")
    await ben.call("POST", f"{album}/remove", json={"photo_ids": [bens[1]["id"]]})
    async with Visitor(node) as browser:
        await browser.sign_in("ben")
        page, form = f"/library/{bens[2]['id']}", f"{album[3:]}/{bens[2]['id']}"
        fields = {"csrf": csrf_of((await browser.get(page)).text, form), "do": "remove", "next": page}
        assert (await browser.http.post(form, data=fields)).headers["location"] == page
    await ben.call("DELETE", f"{album}/contributors/{ben.id}")
    for like in likes:
        assert await ben.call("DELETE", like) == {"like_count": 0, "liked_by_me": False}
        await node.settled()
        assert (await ben.ask("DELETE", like)).status_code == 404
    assert (await ben.ask("DELETE", f"{album}/photos/{own['id']}")).status_code == 404

    await ada.call("POST", "/v1/trash/restore", json={"all": True})
    assert await ids(ben, album) == [own["id"]] and not (await ada.call("GET", album))["contributors"]
    assert (await ada.call("GET", post))["like_count"] == 0
    assert not (await ada.call("GET", f"{post}/comments"))["comments"][0].get("like_count")


async def test_an_upgrade_refuses_what_older_nodes_would_show_or_destroy(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 13)
    async with running(tmp_path / "node") as node:
        ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
        private, public = await new_album(ada, audience="me"), await new_album(ada)
        own, other = await send(ada, private, 1, caption="Secret"), await send(ada, private, 2)
        await send(ada, public, 1, status=409, caption="New")
        await send(ada, public, 1)
        assert [post["caption"] for post in await posts_in(ben, public)] == [""]
        for album in (await new_album(ada), await new_album(ada)):
            assert (await send(ada, album, 3, caption="Lake"))["caption"] == "Lake"
        path = f"/v1/posts/{other['post_id']}"
        assert (await ada.ask("PATCH", path, json={"media_ids": [own["id"]]})).status_code == 409
        await ada.call("POST", "/v1/posts", json={"media_ids": [other["id"]], "audience": "me"})
        await ada.call("PATCH", path, json={"media_ids": [own["id"]]})
        await send(ada, await new_album(ada), 2, status=409)

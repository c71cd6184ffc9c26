"""Reposts, tags, albums, crops and apps, with moderation, blocks, quotas, archives and deletion."""

import logging

import pytest
import trio
from trio_websocket import ConnectionClosed, open_websocket_url

from node.features.media.edit_commands import EditPhoto
from node.features.people_tags.commands import TagPeople
from node.social.mentions import PEOPLE_TAGS, PeopleTagsKey, PersonTag
from node.social.records import PhotoEdit
from tests.node.features.archives.test_api import made, opened, quick  # noqa: F401  (a fixture)
from tests.node.features.crossings.steps import (
    admin,
    app_of,
    crop,
    decide,
    new_album,
    tag,
    two_colours,
    upload_to,
)
from tests.node.features.mastodon.test_streaming import STREAMING, next_event, subscribe
from tests.node.features.media.test_edits import has_red
from tests.node.features.moderation.test_legal_api import unpacked
from tests.node.node_fixture import PASSWORD, large_picture, picture, running


@pytest.mark.slow
async def test_decisions_about_a_member_and_their_posts(node):
    ada, eve, fan, vic = [await node.sign_up(name) for name in ("ada", "eve", "fan", "vic")]
    await fan.follow(eve)
    post, hers = await ada.post_photo(), await eve.post_photo(picture((1, 2, 3)))
    shared, own = await new_album(ada, open=True), await new_album(eve)
    upload = await upload_to(shared, eve, picture((4, 5, 6)))
    await eve.call("PUT", f"/v1/posts/{post['id']}/repost")
    await tag(ada, post, eve)
    await tag(eve, hers, ada)
    await node.settled()

    async def traces(viewer):
        """Return the places in which the viewer meets eve."""
        paths = {
            "feed": "/v1/feed", "reposters": f"/api/v1/statuses/{post['id']}/reblogged_by",
            "tag": f"/v1/posts/{post['id']}/people", "tagged": f"/v1/users/{ada.id}/tagged",
            "upload": f"{shared}/photos", "album": own, "news": "/v1/notifications",
        }  # fmt: skip
        return {name for name, path in paths.items() if '"eve"' in (await viewer.ask("GET", path)).text}

    everywhere = {"reposters", "tag", "tagged", "upload", "album"}
    assert (await traces(vic), await traces(ada)) == (everywhere, {*everywhere, "news"})
    for action, of_follower in (("limit", {*everywhere, "feed"}), ("suspend", set())):
        undo = await decide(node, "user", eve.id, action)
        assert [await traces(viewer) for viewer in (vic, ada, fan)] == [set(), set(), of_follower], action
        await admin(node, undo)
    for action in ("hide", "remove"):
        undos = [
            await decide(node, "post", one, action) for one in (hers["id"], upload["post_id"], post["id"])
        ]
        assert await traces(fan) == {"album"}, action
        for undo in undos:
            await admin(node, undo)
    assert await traces(fan) == {*everywhere, "feed"}
    await vic.call("POST", f"/v1/users/{eve.id}/block")
    await node.settled()
    assert await traces(vic) == set()
    await (await node.sign_in("eve")).call("POST", "/v1/users/me/delete", json={"password": PASSWORD})
    await node.settled()
    assert await traces(ada) == await traces(fan) == set()
    assert (await ada.call("GET", f"/api/v1/statuses/{post['id']}"))["reblogs_count"] == 0


def test_tags_stay_on_their_people_when_a_photo_is_edited(network, ann, bob):
    post = network.post(ann)
    medium = network.row(post).media[0]
    network.run(ann, TagPeople(ann, post, (PersonTag(bob, medium.media, 10, 20),)))
    for edit, place in (
        (PhotoEdit(crop=(0, 0, 5000, 4000)), (20, 50)), (PhotoEdit(turns=1), (80, 10)),
        (PhotoEdit(), (10, 20)),
        (PhotoEdit(crop=(5000, 0, 5000, 10_000)), (0, 20)),
    ):  # fmt: skip
        network.run(ann, EditPhoto(ann, medium.media, edit, None, 3, 4, "", medium.variants, None))
        (moved,) = PEOPLE_TAGS.get(network.rows, PeopleTagsKey(post)).tags
        assert (moved.x, moved.y) == place


async def test_a_full_quota_stops_albums_and_apps_but_no_crop(tmp_path):
    async with running(tmp_path / "node", "media.account_bytes_max=20000") as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        album, data = await new_album(ada, open=True), large_picture(20_000)
        photo = await upload_to(album, bob, data)
        for path, field in ((f"{album}/uploads", "photo"), ("/api/v2/media", "file")):
            refused = await bob.ask("POST", path, files={field: ("a.jpg", picture((1, 2, 3)))})
            assert refused.is_client_error and "20000 bytes" in refused.text, path
        await crop(bob, photo["id"])
        await upload_to(album, ada, picture((4, 5, 6)))  # the photos of contributors cost the owner nothing
        await bob.call("DELETE", f"/v1/posts/{photo['post_id']}")
        await node.settled()
        await upload_to(album, bob, picture((1, 2, 3)))


@pytest.mark.slow
async def test_a_crop_reaches_albums_and_apps_while_holds_and_archives_keep_the_original(node, tmp_path):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    album, data, app = await new_album(bob, open=True), two_colours(), await app_of(ada)
    photo, post = await upload_to(album, ada, data), await bob.post_photo()
    await ada.call("PUT", f"/v1/posts/{post['id']}/repost")
    await tag(bob, post, ada)
    hold = (await admin(node, "holds", kind="user", id=ada.id, reason="A court")).json()

    async def cover():
        return (await bob.call("GET", album))["cover"]["files"][0]["jpeg"]

    before = await cover()
    assert has_red((await bob.ask("GET", before)).content)
    await crop(ada, photo["id"])
    assert (await bob.ask("GET", before)).status_code == 404
    assert not has_red((await bob.ask("GET", after := await cover())).content)

    with await opened(ada.ask, await made(ada.ask, "/v1/archives")) as archive:
        files = {name: archive.read(name) for name in archive.namelist()}
    assert data in files.values() and not any(app.access_token.encode() in one for one in files.values())
    for section in ("reposts", "tagged"):
        assert any(section in name and post["id"].encode() in one for name, one in files.items()), section
    with await opened(bob.ask, await made(bob.ask, "/v1/archives")) as archive:
        files = {name: archive.read(name) for name in archive.namelist()}
    assert data not in files.values()
    assert any("albums" in name and b"Walk" in one for name, one in files.items())

    await ada.call("POST", "/v1/users/me/delete", json={"password": PASSWORD})
    await node.settled()
    assert (await bob.ask("GET", after)).status_code == 404
    assert (await app.ask("GET", "/api/v1/accounts/verify_credentials")).status_code == 401
    (kept,) = (await unpacked(node, hold["id"], tmp_path / "package"))("posts")
    assert (tmp_path / "package" / kept["files"][0]["file"]).read_bytes() == data


@pytest.mark.slow
async def test_streams_and_lasting_urls_follow_crops_blocks_and_decisions(node, caplog, capfd):
    caplog.set_level(logging.DEBUG, "heliograph")
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    app = await app_of(bob)
    await bob.follow(ada)
    url = f"{node.url.replace('http', 'ws')}{STREAMING}?access_token={app.access_token}"
    async with open_websocket_url(url) as socket:
        await subscribe(socket, stream="public")
        undo = await decide(node, "user", eve.id, "limit")
        await eve.post_photo(picture((1, 1, 1)))
        await upload_to(await new_album(ada), ada)
        await admin(node, undo)
        await eve.call("POST", f"/v1/users/{bob.id}/block")
        await eve.post_photo(picture((2, 2, 2)))
        post = await ada.post_photo(two_colours())
        _, event, status = await next_event(socket)
        assert (event, status["account"]["id"]) == ("update", ada.id)

        await crop(ada, post["media"][0]["id"])
        _, event, edited = await next_event(socket)
        files = [one["media_attachments"][0]["url"] for one in (status, edited)]
        assert event == "status.update" and files[0] != files[1]
        assert not has_red((await node.http.get(files[0])).content)

        undo = await decide(node, "post", post["id"], "hide")
        assert (await next_event(socket))[1:] == ("delete", int(status["id"]))
        assert (await node.http.get(files[0])).status_code == 404
        await admin(node, undo)
        await ada.call("PATCH", "/v1/users/me", json={"private": True})
        status = await app.call("GET", f"/api/v1/statuses/{status['id']}")
        file = status["media_attachments"][0]["url"]
        assert [(await node.http.get(one)).status_code for one in (files[0], file)] == [404, 200]

        await decide(node, "user", bob.id, "suspend")
        assert (await node.http.get(file)).status_code == 404
        with trio.fail_after(15), pytest.raises(ConnectionClosed):
            await socket.get_message()
    logged = "".join([*capfd.readouterr(), caplog.text])
    assert logged and app.access_token not in logged

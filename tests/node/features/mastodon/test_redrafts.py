"""The media of a deleted status can be posted again, and nobody else sees them meanwhile."""

import pytest

from cluster.members import meta_rows
from node.features.deletion.commands import DeleteAccount
from node.features.media.edit_commands import UNUSED_MS, MakeTemporary
from node.features.media.upload_commands import ExpireUploads
from node.features.posts.commands import ALBUM_MAX, RetractPost
from node.social.feature_levels import Level
from tests.node.features.mastodon.test_statuses import STATUSES, post, upload
from tests.node.node_fixture import picture, running
from tests.node.social.social_fixture import refused


async def delete(user, status, **query):
    return await user.call("DELETE", f"{STATUSES}/{status['id']}", params=query)


async def post_again(user, deleted, **fields):
    media_ids = [shown["id"] for shown in deleted["media_attachments"]]
    new = {"status": deleted.get("text"), "visibility": deleted.get("visibility"), "media_ids": media_ids}
    return await user.ask("POST", STATUSES, json=new | fields, headers={"Idempotency-Key": deleted["id"]})


@pytest.mark.slow
@pytest.mark.parametrize("visibility", ["public", "private", "direct"])
async def test_media_stay_unless_the_app_deletes_them(node, visibility):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    status = await post(ada, status="@bob look", visibility=visibility)
    for query in ({}, {"delete_media": "false"}):
        await node.settled()
        urls = [(await bob.call("GET", f"{STATUSES}/{status['id']}"))["media_attachments"][0]["preview_url"]]
        if visibility == "direct":
            (talk,) = (await bob.call("GET", "/v1/conversations"))["conversations"]
            urls.append(talk["last_message"]["photos"][0]["large_url"])
        else:
            urls.append((await bob.call("GET", "/v1/feed"))["posts"][0]["media"][0]["urls"]["large"]["jpeg"])
        assert [(await bob.ask("GET", url)).status_code for url in urls] == [200, 200]
        deleted = await delete(ada, status, **query)
        await node.settled()
        assert [(await bob.ask("GET", url)).status_code for url in urls] == [404, 404]
        assert (await node.http.get(deleted["media_attachments"][0]["preview_url"])).status_code == 200
        assert (await post_again(bob, deleted, status="@ada mine")).status_code == 422
        status = (await post_again(ada, deleted)).json()
    deleted = await delete(ada, status, delete_media="true")
    await node.settled()
    assert (await post_again(ada, deleted)).status_code == 422


@pytest.mark.slow
@pytest.mark.parametrize("is_shared", [False, True])
async def test_a_redraft_keeps_the_reach_and_the_rights_that_apps_cannot_name(node, is_shared):
    ada = await node.sign_up("ada")
    first = await ada.post_photo(audience="close_friends", local_only="true")
    await ada.call(
        "PATCH", "/v1/users/me/preferences", json={"license": "CC0-1.0", "original_download": True}
    )
    if is_shared:
        await ada.call("POST", "/v1/posts", json={"media_ids": [first["media"][0]["id"]], "audience": "me"})
    again = (await post_again(ada, await delete(ada, first))).json()
    own = await ada.call("GET", f"/v1/posts/{again['url'].rpartition('/')[2]}")
    assert own["audience"] == "close_friends" and again["local_only"]
    assert (own["license"], own["original_download"]) == (first["license"], False)
    opened = (await post_again(ada, await delete(ada, again), visibility="public", local_only=False)).json()
    assert opened["visibility"] == "public" and "local_only" not in opened


@pytest.mark.slow
@pytest.mark.parametrize("switch", ["comments_off", "reposts_off"])
async def test_a_redraft_keeps_its_switches_and_shows_its_place_to_nobody_new(node, switch):
    ada = await node.sign_up("ada")
    status = await ada.post_photo(audience="followers", location="Home", date="2020-05-01")
    await ada.call("PATCH", f"/v1/posts/{status['id']}/switches", json={switch: True})
    for visibility, named in (("private", ("Home", "2020-05-01")), ("public", ("", None))):
        status = (await post_again(ada, await delete(ada, status), visibility=visibility)).json()
        path = f"/v1/posts/{status['url'].rpartition('/')[2]}"
        own = await ada.call("GET", path)
        assert (own["location"] or "", own["date"]) == named
        switches = await ada.call("GET", f"{path}/switches")
        assert switches == {"comments_off": False, "reposts_off": False, switch: True}


@pytest.mark.slow
async def test_a_redraft_has_the_newest_descriptions(node):
    ada = await node.sign_up("ada")
    photos = [(await upload(ada, picture((red, 0, 0)), description="First"))["id"] for red in (0, 99, 200)]
    status = await ada.call("POST", STATUSES, json={"media_ids": photos})
    texts = [{"id": photo, "description": text} for photo, text in zip(photos, "abc", strict=True)]
    await ada.call("PUT", f"{STATUSES}/{status['id']}", json={"media_attributes": texts[:1]})
    again = (await post_again(ada, await delete(ada, status), media_attributes=texts[1:])).json()
    assert [shown["description"] for shown in again["media_attachments"]] == [*"abc"]


@pytest.mark.slow
async def test_a_redrafted_message_keeps_its_recipient_and_never_drops_a_photo_silently(node):
    ada, bob, _ = [await node.sign_up(name) for name in ("ada", "bob", "cat")]
    await bob.follow(ada)
    body = {"text": "A party for @cat", "media_ids": [(await upload(ada))["id"]]}
    deleted = await delete(ada, await ada.call("POST", f"/v1/users/{bob.id}/messages", json=body))
    again = (await post_again(ada, deleted)).json()
    assert (deleted["text"], again["url"]) == ("@bob A party for cat", deleted["url"])
    assert (await post_again(ada, deleted)).json()["id"] == again["id"]
    await bob.call("POST", "/api/v1/reports", json={"account_id": ada.id, "status_ids": [again["id"]]})
    assert (await delete(ada, again))["media_attachments"] == []
    assert "upload it again" in (await post_again(ada, again, status="@bob")).json()["error"]


@pytest.mark.slow
async def test_a_scheduled_status_can_be_deleted_and_posted_again(node):
    ada = await node.sign_up("ada")
    planned = await post(ada, scheduled_at="2099-01-01T00:00:00Z")
    await ada.call("DELETE", f"/api/v1/scheduled_statuses/{planned['id']}")
    assert len((await post_again(ada, planned)).json()["media_attachments"]) == 1


@pytest.mark.slow
async def test_during_an_upgrade_an_app_that_insists_on_its_media_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: Level.CONSENT)
    async with running(tmp_path) as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        await bob.follow(ada)
        for visibility in ("public", "direct"):
            path = f"{STATUSES}/{(await post(ada, status='@bob', visibility=visibility))['id']}"
            answer = await ada.ask("DELETE", path, params={"delete_media": "false"})
            assert answer.status_code == 422 and "upgraded" in answer.json()["error"]
            await bob.call("GET", path)
            await ada.call("DELETE", path)
            assert (await bob.ask("GET", path)).status_code == 404


def test_retracted_media_get_a_whole_day_and_then_go_unless_they_are_used(network, ann, bob):
    shared, reused, *unused = photos = [network.ready_medium(ann) for _ in range(ALBUM_MAX)]
    network.run(ann, MakeTemporary(ann, unused[0]))
    post_id = network.album(ann, *photos).post
    network.album(ann, shared)
    refused("forbidden", network.run, ann, RetractPost(bob, post_id))
    network.now += UNUSED_MS // 2
    network.run(ann, RetractPost(ann, post_id))
    last = network.album(ann, reused).post
    for left in (photos, [shared, reused]):
        network.now += UNUSED_MS * 3 // 4
        network.run(ann, ExpireUploads())
        network.settle()
        assert [photo for photo in photos if network.medium(ann, photo)] == left
    network.check()
    network.run(ann, RetractPost(ann, last))
    network.run(ann, DeleteAccount(ann))
    network.settle()
    network.check()
    assert network.medium(ann, reused) is None

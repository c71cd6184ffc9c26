"""What other servers get of crops, reposts, albums, imports, moderated members and restored backups."""

import json

import pytest
import trio

from node.features.federation.delivery import streams
from node.operations.backups.restore import restore
from node.operations.backups.sites import find_backup
from tests.node.features.archives.test_api import made, opened, quick  # noqa: F401  (a fixture)
from tests.node.features.crossings.steps import (
    app_of,
    crop,
    decide,
    new_album,
    tag,
    two_colours,
    upload_to,
)
from tests.node.features.federation.peers import (
    actor_of,
    federating,
    note_of,
    peer_server,
    reserved_port,
    set_mode,
    site_flags,
)
from tests.node.features.federation.test_delivery import assert_all_signed, deliveries_to, followed
from tests.node.features.imports.test_api import created, new, planned
from tests.node.features.media.test_edits import has_red, uploaded
from tests.node.node_fixture import picture, running
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, back_up, silent


def kinds(peer):
    return [activity["type"] for activity in peer.activities()]


async def test_crops_and_deletions_reach_the_servers_of_followers_and_of_reposts(tmp_path):
    async with federating(tmp_path, peers=3) as (node, of_author, of_reposter, reposting):
        (ada, _), (bob, _) = await followed(node, of_author), await followed(node, of_reposter, "bob")
        posts = [await ada.post_photo(two_colours(width)) for width in (64, 66, 68)]
        before = (await of_author.received("Create"))["object"]["attachment"][0]["url"]
        assert has_red((await node.http.get(before)).content)
        kim = reposting.actor("kim")
        for post in posts:
            await bob.call("PUT", f"/v1/posts/{post['id']}/repost")
            await kim.send(node, "Announce", note_of(node, post))
        await of_reposter.received("Announce", 3)
        deleted, hidden, kept = posts
        peers = of_author, of_reposter, reposting

        await crop(ada, deleted["media"][0]["id"])
        for peer in peers:
            after = (await peer.received("Update"))["object"]["attachment"][0]["url"]
            assert after != before  # otherwise servers keep their copy
        for url in (before, after):
            assert not has_red((await node.http.get(url)).content)

        await ada.call("DELETE", f"/v1/posts/{deleted['id']}")
        await decide(node, "post", hidden["id"], "hide")
        for peer in peers:
            gone = [(await peer.received("Delete", number))["object"]["id"] for number in (1, 2)]
            assert gone == [note_of(node, deleted), note_of(node, hidden)]
        assert (await node.http.get(after)).status_code == 404

        await ada.call("PATCH", "/v1/users/me", json={"private": True})
        await bob.call("DELETE", f"/v1/posts/{kept['id']}/repost")
        assert (await of_reposter.received("Undo"))["object"]["id"] == of_reposter.activities("Announce")[2][
            "id"
        ]


@pytest.mark.slow
async def test_limited_blocking_and_suspended_members(tmp_path):
    async with federating(tmp_path, "moderation.flood_accounts=3", peers=2) as (node, peer, other):
        (ada, sam), (eve, kim) = await followed(node, peer), await followed(node, other, "eve")
        for number in range(4):  # remote accounts are no sign-ups
            await (stranger := peer.actor(f"new{number}")).send(node, "Update", stranger.document)
        assert (await node.admin.get("/v1/admin/cases")).json()["cases"] == []
        post = await ada.post_photo()
        await decide(node, "user", eve.id, "limit")

        comments = f"/v1/posts/{post['id']}/comments"
        spam = await eve.call("POST", comments, json={"text": "Buy now"})
        await ada.call("POST", comments, json={"text": "At dawn"})
        assert (await peer.received("Create", 2))["object"]["content"] == "<p>At dawn</p>"
        assert (await sam.get(node, f"{node.url}/ap/comments/{spam['id']}")).status_code == 404

        own = await eve.post_photo(picture((1, 2, 3)))
        note = (await other.received("Create"))["object"]
        assert (note["id"], note["to"]) == (note_of(node, own), [f"{actor_of(node, eve)}/followers"])
        file = note["attachment"][0]["url"]
        assert (await node.http.get(file)).status_code == 200
        assert [(await one.get(node, note["id"])).status_code for one in (kim, sam)] == [200, 404]

        await eve.call("POST", f"/v1/users/{(await kim.local(eve))['id']}/block")
        await other.received("Block")
        assert (await kim.get(node, note["id"])).status_code == 404
        await decide(node, "user", eve.id, "suspend")
        assert (await node.http.get(file)).status_code == 404
        assert (await node.http.get(actor_of(node, eve))).json()["suspended"]


@pytest.mark.slow
async def test_albums_local_posts_and_imports_stay_here(tmp_path):
    async with federating(tmp_path) as (node, peer):
        (ada, sam), bob = await followed(node, peer), await node.sign_up("bob")
        await sam.send(node, "Follow", actor_of(node, bob))
        album = await new_album(ada)
        upload = await upload_to(album, ada, two_colours())
        await crop(ada, upload["id"])
        local = await ada.post_photo(picture((1, 1, 1)), local_only="true", caption="Local")
        await tag(ada, local, bob)
        await bob.call("PUT", f"/v1/posts/{local['id']}/repost")
        await bob.call("DELETE", f"/v1/posts/{local['id']}/repost")
        public = await ada.post_photo(picture((2, 2, 2)), caption="Public")
        await ada.call("POST", f"/v1/posts/{public['id']}/comments", json={"text": "Mine"})
        await peer.received("Create", 2)

        with await opened(ada.ask, await made(ada.ask, "/v1/archives")) as archive:
            items = [
                item for name in archive.namelist() if name.startswith("posts/") and name.endswith(".json")
                for item in json.loads(archive.read(name))["posts"]
            ]  # fmt: skip
            copies = {}
            for post in (await planned(bob, items, "posts/0001.json", "posts"))["posts"]:
                medium = await uploaded(
                    bob, archive.read(post["files"][0]["path"])
                )  # so it is published at once
                comments = [{name: one[name] for name in ("text", "created_at")} for one in post["comments"]]
                body = new(post, "") | {name: post[name] for name in ("local_only", "audience")}
                (result,) = await created(
                    bob, body | {"files": [{"media_id": medium["id"]}], "comments": comments}
                )
                copies[post["caption"]] = {"id": result["post_id"]}
        await node.settled()
        assert len((await bob.call("GET", f"/v1/posts/{copies['Public']['id']}/comments"))["comments"]) == 1
        assert (await sam.get(node, note_of(node, copies["Public"]))).status_code == 200
        for hidden in (copies["Local"], copies[""], local, {"id": upload["post_id"]}):
            assert (await sam.get(node, note_of(node, hidden))).status_code == 404

        await ada.call("DELETE", f"/v1/posts/{upload['post_id']}")
        await ada.post_photo(caption="Last")
        await bob.post_photo(caption="Last")
        await peer.received("Create", 4)
        assert kinds(peer) == ["Accept"] * 2 + ["Create"] * 4
        assert [one["object"]["content"] for one in peer.activities("Create")[2:]] == ["<p>Last</p>"] * 2


@pytest.mark.slow
async def test_a_restored_site_keeps_its_keys_and_sends_what_was_waiting(tmp_path, monkeypatch):
    monkeypatch.setattr(streams, "SAVE_S", 0.05)
    async with peer_server() as peer:
        with reserved_port() as holder:
            flags = site_flags(holder.getsockname()[1], peer.port)
            async with running(tmp_path / "node", *flags) as node:
                await set_mode(node, "open")
                (ada, sam), bob = await followed(node, peer), await node.sign_up("bob")
                await sam.followed_by(ada)
                await sam.send(node, "Create", sam.photo_note())
                post, app = await ada.post_photo(two_colours()), await app_of(bob)
                await peer.received("Create")
                await tag(ada, post, bob)
                await bob.call("PUT", f"/v1/posts/{post['id']}/repost")
                await upload_to(album := await new_album(ada), ada)
                peer.pages["/inbox"] = 503, {"Retry-After": "3600"}, b""
                await crop(ada, post["media"][0]["id"])
                waiting = await peer.received("Update")
                await deliveries_to(node, peer, lambda state: state["lag_s"])
                await back_up(node, tmp_path / "backups")
            backup, data = find_backup(tmp_path / "backups"), tmp_path / "restored"
            restored = await trio.to_thread.run_sync(
                lambda: restore(backup, data, PASSPHRASE, now=NOW, on_progress=silent, adopts=True)
            )
            assert restored.missing_count == 0
            del peer.pages["/inbox"]
            async with running(data, *flags) as node:
                assert (await peer.received("Update", 2))["id"] == waiting["id"]
                assert (kinds(peer).count("Create"), kinds(peer).count("Accept")) == (1, 1)
                await assert_all_signed(node, peer)
                ada, bob, app.node = await node.sign_in("ada"), await node.sign_in("bob"), node
                status = await app.call("GET", f"/api/v1/statuses/{post['id']}")
                assert status["reblogged"]
                for url in (status["media_attachments"][0]["url"], waiting["object"]["attachment"][0]["url"]):
                    assert not has_red((await node.http.get(url)).content)
                assert len((await bob.call("GET", f"/v1/users/{bob.id}/tagged"))["posts"]) == 1
                remote = next(one for one in await ada.feed() if one["user"]["id"] != ada.id)
                cover = (await ada.call("GET", album))["cover"]["files"][0]["jpeg"]
                for url in (remote["photo_url"], cover):
                    assert (await node.http.get(url)).status_code == 200

"""Comments with a restricted audience, between servers."""

import pytest

from tests.node.features.comments.test_audiences import audiences_of, say, set_audience
from tests.node.features.federation.peers import PUBLIC, actor_of, federating, note_of, now
from tests.node.features.federation.test_delivery import followed

pytestmark = pytest.mark.slow


async def test_a_third_server_cannot_delete_a_restricted_comment(tmp_path):
    async with federating(tmp_path, peers=2) as (node, peer, other):
        (ada, sam), tom = await followed(node, peer), other.actor("tom")
        post = await ada.post_photo(audience="followers")
        restricted = sam.note(inReplyTo=note_of(node, post), to=f"{actor_of(node, ada)}/followers", cc=[])
        await sam.send(node, "Create", restricted)
        await set_audience(ada, post, "everyone")
        public = sam.note(inReplyTo=note_of(node, post))
        await sam.send(node, "Create", public)
        for note in (restricted, public):
            del peer.pages[note["id"].removeprefix(peer.url)]
            await tom.post(node, sam.activity("Delete", note["id"]))
        await node.settled()
        assert await audiences_of(ada, post) == ["followers"]


async def test_third_servers_converse_below_an_opened_remote_post(tmp_path):
    async with federating(tmp_path, peers=2) as (node, peer, other):
        ada, sam, tom, uma = (
            await node.sign_up("ada"),
            peer.actor("sam"),
            other.actor("tom"),
            other.actor("uma"),
        )
        await sam.followed_by(ada)
        note = sam.photo_note(to=[sam.followers], cc=[])
        await sam.send(node, "Create", note)
        [post] = await ada.feed()
        await say(ada, post, "Question")
        question = (await peer.received("Create"))["object"]["id"]
        await sam.send(node, "Update", {**note, "to": [PUBLIC], "updated": now(1)})
        restricted = {"to": [sam.followers], "cc": [actor_of(node, ada)]}
        await tom.send(node, "Create", tom.note(inReplyTo=question, **restricted))
        await uma.send(node, "Create", uma.note(inReplyTo=question, cc=[actor_of(node, ada)]))
        assert len((await ada.call("GET", "/v1/conversations?requests=true"))["conversations"]) == 2

        await tom.send(node, "Create", tom.note(inReplyTo=note["id"], **restricted))
        comment, _ = (await ada.call("GET", f"/v1/posts/{post['id']}/comments"))["comments"]
        await say(ada, post, f"Not for @{uma.handle}", reply_to=comment["id"])
        answer = await other.received("Create")
        assert {*answer["to"], *answer["cc"]} == {sam.followers, sam.id, tom.id}


@pytest.mark.parametrize("comments_off", [False, True])
async def test_an_update_narrows_a_reply_even_if_its_text_is_not_stored(tmp_path, comments_off):
    async with federating(tmp_path) as (node, peer):
        ada, sam = await followed(node, peer)
        post, owner = await ada.post_photo(), actor_of(node, ada)
        readers = f"{owner}/followers", sam.followers, owner
        notes = [sam.note("numbat", inReplyTo=note_of(node, post), updated=now(1)) for _ in readers]
        for note in notes:
            await sam.send(node, "Create", note)
        await ada.call("PATCH", f"/v1/posts/{post['id']}/switches", json={"comments_off": comments_off})
        assert "numbat" in (await node.http.get(f"/p/{post['id']}")).text
        for note, to in zip(notes, readers, strict=True):
            await sam.send(node, "Update", {**note, "to": [to], "cc": [], "updated": now(60)})
        assert await audiences_of(ada, post) == ["followers", "me", "me"]
        assert "numbat" not in (await node.http.get(f"/p/{post['id']}")).text


async def test_only_a_later_update_of_its_writer_narrows_a_reply(tmp_path):
    async with federating(tmp_path) as (node, peer):
        (ada, sam), tom = await followed(node, peer), peer.actor("tom")
        post = await ada.post_photo()
        note = sam.note(inReplyTo=note_of(node, post), updated=now(60))
        await sam.send(node, "Create", note)
        narrowed = {**note, "to": [sam.followers], "cc": [], "updated": now(120)}
        await sam.send(node, "Update", {**narrowed, "updated": note["updated"]})
        await tom.send(node, "Update", {**narrowed, "attributedTo": tom.id})
        [comment] = (await ada.call("GET", f"/v1/posts/{post['id']}/comments"))["comments"]
        assert "audience" not in comment

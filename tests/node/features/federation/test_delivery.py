"""What other servers get."""

import json
import time

from node.features.federation import signatures
from tests.node.features.federation.peers import PUBLIC, actor_of, note_of


async def followed(node, peer, name="ada"):
    """Return a new user, and an actor of the peer that follows them."""
    user, sam = await node.sign_up(name), peer.actor("sam")
    follow = await sam.send(node, "Follow", actor_of(node, user))
    assert (await peer.received("Accept"))["object"]["id"] == follow["id"]
    return user, sam


async def assert_all_signed(node, peer):
    for method, path, headers, body in peer.requests:
        if method == "POST":
            request = signatures.SignedRequest(method, peer.url + path, headers, body)
            key = (await node.http.get(json.loads(body)["actor"])).json()["publicKey"]
            assert signatures.key_id_of(request, time.time()) == key["id"]
            assert signatures.matches(request, key["publicKeyPem"])


async def test_a_follower_gets_a_post_its_edit_and_its_deletion(site):
    node, peer, other = site
    ada, sam = await followed(node, peer)
    post = await ada.post_photo()
    path, note = f"/v1/posts/{post['id']}", (await peer.received("Create"))["object"]
    assert (note["id"], note["to"]) == (note_of(node, post), [PUBLIC])
    assert (await node.http.get(note["attachment"][0]["url"])).headers["content-type"] == "image/jpeg"
    await ada.call("PATCH", path, json={"caption": "At dawn"})
    edited = (await peer.received("Update"))["object"]
    assert edited["content"] == "<p>At dawn</p>" and edited["updated"] > note["published"]
    await ada.call("DELETE", path)
    assert (await peer.received("Delete"))["object"]["id"] == note["id"]
    assert (await sam.get(node, note["id"])).status_code == 410
    await assert_all_signed(node, peer)
    assert other.requests == []


async def test_reactions_go_to_the_remote_author_and_are_undone_by_id(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await sam.send(node, "Update", sam.document)
    account = (await sam.local(ada))["id"]
    await ada.call("POST", "/v1/follows", json={"followed_id": account})
    await sam.send(node, "Accept", (await peer.received("Follow"))["id"])
    note = sam.photo_note()
    await sam.send(node, "Create", note)
    reply = sam.note("Thanks", inReplyTo=note["id"])
    await sam.send(node, "Create", reply)
    (post,) = await ada.feed()
    path = f"/v1/posts/{post['id']}"
    (comment,) = (await ada.call("GET", f"{path}/comments"))["comments"]
    steps = (
        ("Like", 1, note, f"{path}/like"), ("Like", 2, note, f"{path}/like"),
        ("Like", 3, reply, f"/v1/comments/{comment['id']}/like"), ("Announce", 1, note, f"{path}/repost"),
    )  # fmt: skip
    for undos, (kind, number, subject, route) in enumerate(steps, 1):
        await ada.call("PUT" if kind == "Announce" else "POST", route)
        done = await peer.received(kind, number)
        await ada.call("DELETE", route)
        undone = (await peer.received("Undo", undos))["object"]
        assert (done["object"], undone["id"], undone["type"]) == (subject["id"], done["id"], kind)

    own = await ada.call("POST", f"{path}/comments", json={"text": "Fine", "reply_to": comment["id"]})
    answer = (await peer.received("Create"))["object"]
    assert (answer["inReplyTo"], answer["tag"][0]["href"]) == (reply["id"], sam.id)
    await ada.call("DELETE", f"/v1/comments/{own['id']}")
    assert (await peer.received("Delete"))["object"]["id"] == answer["id"]

    await ada.call("POST", f"/v1/users/{account}/block")
    block = await peer.received("Block")
    assert (await peer.received("Undo", 5))["object"]["id"] == peer.activities("Follow")[0]["id"]
    await ada.call("DELETE", f"/v1/users/{account}/block")
    assert (await peer.received("Undo", 6))["object"]["id"] == block["id"]
    ids = [activity["id"] for activity in peer.activities()]
    assert len(ids) == len(set(ids)) == 14
    await assert_all_signed(node, peer)

"""Edits and deletions reach every server that is known to have the post or comment."""

import pytest
import trio

from cluster.members import meta_rows
from node.features.federation import upkeep
from node.features.federation.delivery.streams import Deliveries
from node.features.federation.rows import remote_object
from node.features.posts import recall_commands, reposter_rows
from tests.node.features.federation.peers import PUBLIC, actor_of, federating, note_of
from tests.node.features.federation.test_delivery import OWN, followed
from tests.node.node_fixture import PASSWORD

pytestmark = pytest.mark.slow

CROP = {"crop": {"x": 0, "y": 0, "width": 0.5, "height": 1}}


async def comments(node, sam, ada, url):
    await sam.send(node, "Create", sam.note(inReplyTo=url))


async def liked(node, sam, ada, url):
    await sam.send(node, "Undo", await sam.send(node, "Like", url))


async def reposted(node, sam, ada, url):
    await sam.send(node, "Undo", await sam.send(node, "Announce", url, to=[PUBLIC]))


async def fetches(node, sam, ada, url):
    assert (await sam.get(node, url)).status_code == 200


async def reads_the_outbox(node, sam, ada, url):
    await fetches(node, sam, ada, f"{actor_of(node, ada)}/outbox?page=1")


@pytest.mark.parametrize(
    ("contact", "level"),
    [(comments, 10), *((contact, 11) for contact in (comments, liked, reposted, fetches, reads_the_outbox))],
)
async def test_a_server_without_followers_gets_edits_and_deletions(tmp_path, monkeypatch, contact, level):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with federating(tmp_path, peers=2) as (node, peer, other):
        ada = await node.sign_up("ada")
        post = await ada.post_photo()
        path, url = f"/v1/posts/{post['id']}", note_of(node, post)
        await contact(node, peer.actor("sam"), ada, url)
        await ada.call("PATCH", path, json={"caption": "No number"})
        assert (await peer.received("Update"))["object"]["content"] == "<p>No number</p>"
        await ada.call("DELETE", path)
        assert (await peer.received("Delete"))["object"]["id"] == url
        await ada.call("POST", "/v1/users/me/delete", json={"password": PASSWORD})
        assert (await peer.received("Delete", 2))["object"] == actor_of(node, ada)
        assert other.requests == peer.activities("Create") == []


async def test_a_former_follower_gets_only_the_edits_of_public_posts_that_it_has(site):
    node, peer, other = site
    ada, sam = await followed(node, peer)
    await other.actor("kim").get(node, actor_of(node, ada))
    public, restricted = await ada.post_photo(), await ada.post_photo(audience="followers")
    await peer.received("Create", 2)
    await sam.send(node, "Undo", sam.activity("Follow", actor_of(node, ada)))
    for post in (await ada.post_photo(), restricted, public):
        await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"caption": "Edited"})
    assert (await peer.received("Update"))["object"]["id"] == note_of(node, public)
    await ada.call("DELETE", f"/v1/posts/{public['id']}")
    await ada.call("PATCH", "/v1/users/me", json={"bio": "No number"})
    await other.received("Update")
    assert [activity["object"]["id"] for activity in other.activities()] == [actor_of(node, ada)]


async def test_a_private_member_can_recall_a_post_that_was_public(site):
    node, peer, _ = site
    ada = await node.sign_up("ada")
    post = await ada.post_photo()
    await fetches(node, peer.actor("sam"), ada, note_of(node, post))
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"audience": "followers"})
    assert (await peer.received("Delete"))["object"]["id"] == note_of(node, post)


async def test_a_cropped_post_can_be_deleted_and_sent_again(site):
    node, peer, _ = site
    (ada, sam), bob = await followed(node, peer), await node.sign_up("bob")
    post, local = await ada.post_photo(), await ada.post_photo(local_only="true")
    whole, path = (await peer.received("Create"))["object"], f"/v1/posts/{post['id']}"
    states = [await ada.call("GET", f"/v1/posts/{own['id']}/federation") for own in (post, local)]
    assert states == [{"may_have_left": True}, {"may_have_left": False}]
    await sam.send(node, "Like", whole["id"])
    await ada.call("PUT", f"/v1/media/{post['media'][0]['id']}/edit", json=CROP)
    assert (await bob.ask("POST", f"{path}/resend")).status_code == 403
    for _ in range(2):
        await ada.call("POST", f"{path}/resend", headers={"Idempotency-Key": "the-same"})
    again = (await peer.received("Create", 2))["object"]
    assert [deletion["object"]["id"] for deletion in peer.activities("Delete")] == [whole["id"]]
    assert again["attachment"][0]["width"] == whole["attachment"][0]["width"] // 2
    assert [(await sam.get(node, note["id"])).status_code for note in (whole, again)] == [410, 200]
    assert (await ada.call("GET", path))["like_count"] == 1


async def commented(node, peer, other):
    """Return two members with followers on different servers, a post of the first, and a comment on it."""
    (ada, _), (bob, _) = await followed(node, peer), await followed(node, other, "bob")
    post = await ada.post_photo()
    await bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Is that Kim?"})
    return ada, bob, post, (await other.received("Create"))["object"]["id"]


@pytest.mark.parametrize("way", ["deletion", "audience", "moderators", "opt out"])
async def test_comments_are_withdrawn_with_their_post(site, way):
    node, peer, other = site
    ada, _, post, comment = await commented(*site)
    if way == "moderators":
        decision = {"kind": "post", "id": post["id"], "actions": ["remove"], "reason": "Rule 1"}
        await node.admin.post("/v1/admin/decisions", json=decision)
    elif way == "opt out":
        await ada.call("PATCH", OWN, json={"federates": False})
    elif way == "audience":
        await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"audience": "close_friends"})
    else:
        await ada.call("DELETE", f"/v1/posts/{post['id']}")
    for server in (peer, other):
        deleted = [(await server.received("Delete", number))["object"]["id"] for number in (1, 2)]
        assert deleted == [note_of(node, post), comment]


async def test_the_servers_of_a_reposters_followers_learn_of_every_end(site):
    node, peer, _ = site
    ada, (bob, _) = await node.sign_up("ada"), await followed(node, peer, "bob")
    await bob.call("PUT", f"/v1/posts/{(await ada.post_photo())['id']}/repost")
    announce = await peer.received("Announce")
    await bob.call("PATCH", OWN, json={"federates": False})
    assert (await peer.received("Undo"))["object"]["id"] == announce["id"]
    await ada.call("POST", "/v1/users/me/delete", json={"password": PASSWORD})
    assert (await peer.received("Delete"))["object"] == actor_of(node, ada)


async def test_a_deletion_reaches_the_followers_of_a_reposter_who_is_no_longer_listed(site, monkeypatch):
    monkeypatch.setattr(reposter_rows, "LISTED_MAX", 1)
    node, peer, _ = site
    (bob, _), ada, cem = await followed(node, peer, "bob"), *[await node.sign_up(n) for n in ("ada", "cem")]
    post = await ada.post_photo()
    for user in (bob, cem):
        await user.call("PUT", f"/v1/posts/{post['id']}/repost")
        await node.settled()
    await peer.received("Announce")
    await ada.call("DELETE", f"/v1/posts/{post['id']}")
    assert (await peer.received("Delete"))["object"]["id"] == note_of(node, post)


@pytest.mark.parametrize("are_noted", [True, False])
@pytest.mark.parametrize("way", ["deletion", "audience", "moderators"])
async def test_the_servers_of_early_commenters_get_one_deletion(site, monkeypatch, way, are_noted):
    """Version 1.0 did not note the servers that a comment reached."""
    monkeypatch.setattr(recall_commands, "LISTED_MAX", 1)
    monkeypatch.setattr(recall_commands, "COMMENTS_PER_PIECE", 1)
    if not are_noted:
        monkeypatch.setattr(Deliveries, "_note_recipients", lambda *_: trio.lowlevel.checkpoint())
    node, peer, other = site
    ada, _, post, _ = await commented(*site)
    path = f"/v1/posts/{post['id']}"
    await ada.call("POST", f"{path}/comments", json={"text": "Yes"})
    if way == "moderators":
        decision = {"kind": "post", "id": post["id"], "actions": ["remove"], "reason": "Rule 1"}
        await node.admin.post("/v1/admin/decisions", json=decision)
    elif way == "audience":
        await ada.call("PATCH", path, json={"audience": "close_friends"})
    else:
        await ada.call("DELETE", path)
    for server, count in ((peer, 3), (other, 3 if are_noted else 2)):
        deleted = [(await server.received("Delete", number + 1))["object"]["id"] for number in range(count)]
        assert deleted.count(note_of(node, post)) == 1


async def test_a_remote_post_stays_for_a_reposter_who_is_no_longer_listed(started_nodes, site, monkeypatch):
    monkeypatch.setattr(reposter_rows, "LISTED_MAX", 1)
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await sam.followed_by(ada)
    await sam.send(node, "Create", note := sam.photo_note("Reposted"))
    post_id = int((await ada.feed())[0]["id"])
    await ada.call("PUT", f"/v1/posts/{post_id}/repost")
    await node.settled()
    await peer.actor("kim").send(node, "Announce", note["id"], to=[PUBLIC])
    await node.settled()
    with started_nodes[0].database.read() as rows:
        assert reposter_rows.reposters_of(rows, post_id).count == 2
        assert upkeep._expiry_of(rows, post_id, remote_object(rows, post_id)) is None


async def test_deletions_reveal_neither_private_posts_nor_members_who_opted_out(site):
    node, peer, other = site
    ada, bob, _, _ = await commented(*site)
    cem = await node.sign_up("cem")
    await node.http.get(actor_of(node, cem))
    await cem.call("PATCH", OWN, json={"federates": False})
    for follower in (bob, cem):
        await follower.follow(ada)
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    await reads_the_outbox(node, other.actor("eve"), ada, "")
    path = f"/v1/posts/{(await ada.post_photo())['id']}"
    for follower in (bob, cem):
        await follower.call("POST", f"{path}/comments", json={"text": "Between us"})
    await ada.call("DELETE", path)
    await node.settled()
    await ada.call("PATCH", "/v1/users/me", json={"bio": "The last activity"})
    for server, signers in ((peer, [ada, bob]), (other, [])):
        await server.received("Update", 2)
        assert [sent["actor"] for sent in server.activities("Delete")] == [actor_of(node, u) for u in signers]


async def test_a_deletion_goes_to_a_followers_new_inbox(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    post = await ada.post_photo()
    await sam.send(node, "Update", {**sam.document, "endpoints": {"sharedInbox": f"{peer.url}/new"}})
    await ada.call("DELETE", f"/v1/posts/{post['id']}")
    await peer.received("Delete")
    assert peer.requests[-1][1] == "/new"

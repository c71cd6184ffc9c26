"""Replies of other servers keep their place and their photos."""

import hashlib
import json

import pytest
import trio

from node.features.checks.admin_api import HASHES
from node.features.federation.media_commands import AddReplyFiles, NewFile
from node.features.federation.object_commands import StoreComment
from node.features.federation.rows import COMMENT, Mark, RemoteObject
from node.features.media.edit_commands import UNUSED_MS
from node.features.media.upload_commands import ExpireUploads
from node.social.records import MEDIA
from tests.node.features.comments.test_audiences import STATUSES, say, set_audience
from tests.node.features.federation.peers import actor_of, note_of, now
from tests.node.features.federation.test_admin import set_rule, until
from tests.node.features.federation.test_delivery import followed
from tests.node.features.federation.test_media import film, photo
from tests.node.features.federation.test_reaches import requested, visited
from tests.node.features.federation.test_shown import collection
from tests.node.features.moderation.test_covers import report_and_mark
from tests.node.web.visitors import Visitor


async def comments_on(node, post):
    return (await visited(node, f"/v1/posts/{post['id']}/comments"))["comments"]


async def reported(node):
    """Return the id of the only case, and its only item."""
    [case] = (await node.admin.get("/v1/admin/cases")).json()["cases"]
    [item] = (await node.admin.get(f"/v1/admin/cases/{case['id']}")).json()["items"]
    return case["id"], item


async def codes(node, *urls):
    return {(await node.http.get(url)).status_code for url in urls}


@pytest.mark.slow
async def test_a_private_reply_names_its_post_and_can_be_answered_edited_and_deleted(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    posts = [await ada.post_photo(), await ada.post_photo()]
    await peer.received("Create", 2)
    notes = [
        sam.note(inReplyTo=note_of(node, post), to=sam.followers, cc=actor_of(node, ada)) for post in posts
    ]
    for note in notes:
        await sam.send(node, "Create", note)
    for text, later_s in (("Lovely", 60), ("Late", 30)):
        await sam.send(node, "Update", {**notes[0], "content": text, "updated": now(later_s)})
    second, first = await requested(ada)
    assert [message["attachment"]["id"] for message in (first, second)] == [post["id"] for post in posts]
    assert first["text"] == "Lovely" and first["edited_at"] and first["attachment"]["thumbnail_url"]
    await ada.call("POST", STATUSES, json={"status": "Thanks", "in_reply_to_id": first["id"]})
    answer = (await peer.received("Create", 3))["object"]
    assert (answer["inReplyTo"], answer["to"], answer["cc"]) == (notes[0]["id"], [sam.id], [])
    await sam.send(node, "Delete", notes[1]["id"])
    await ada.ask("POST", f"/v1/conversations/{first['conversation_id']}/messages", json={"text": "Again"})
    assert (await peer.received("Create", 4))["object"]["inReplyTo"] == notes[0]["id"]


@pytest.mark.slow
async def test_the_photos_of_a_comment_are_shown_as_long_as_it_is(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    post = await ada.post_photo()
    files = [peer.photo(name="At dusk"), peer.photo(film(), mediaType="video/mp4")]
    note = sam.note("", inReplyTo=note_of(node, post), attachment=files, sensitive=True)
    for _ in range(2):
        await sam.send(node, "Create", note)
    [comment] = await comments_on(node, post)
    still, video = comment["photos"]
    assert (comment["text"], still["alt"], still["sensitive"]) == ("", "At dusk", True)
    status = await visited(node, f"{STATUSES}/{comment['id']}")
    assert status["sensitive"] and [file["type"] for file in status["media_attachments"]] == [
        "image",
        "video",
    ]
    urls = still["large_url"], video["video_url"], *(file["url"] for file in status["media_attachments"])
    assert await codes(node, *urls) == {200}
    page = (await node.http.get(f"/p/{post['id']}")).text
    assert 'alt="At dusk"' in page and "Show sensitive" in page and f"{peer.url}/files" not in page
    await set_audience(ada, post, "followers")
    assert await codes(node, *urls) == {404}
    await set_audience(ada, post, "everyone")
    await sam.send(node, "Update", {**note, "content": "Gone", "attachment": [], "updated": now(5)})
    assert await codes(node, *urls) == {404}


@pytest.mark.slow
async def test_moderators_cover_the_photos_of_a_comment(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    post = await ada.post_photo()
    await sam.send(node, "Create", sam.note("", inReplyTo=note_of(node, post), attachment=[peer.photo()]))
    [comment] = await comments_on(node, post)

    async def covers():
        await node.settled()
        [shown], status = await comments_on(node, post), await visited(node, f"{STATUSES}/{comment['id']}")
        return {shown["photos"][0].get("sensitive", False), status["sensitive"]}

    assert await covers() == {False}
    decision = (await report_and_mark(ada, "comment", comment["id"])).json()["id"]
    assert await covers() == {True}
    assert (await node.admin.post(f"/v1/admin/decisions/{decision}/undo")).is_success
    assert await covers() == {False}


@pytest.mark.slow
async def test_the_photos_of_a_message_are_only_for_its_recipient(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    note = sam.photo_note("", to=actor_of(node, ada), cc=[])
    await sam.send(node, "Create", note)
    await sam.send(node, "Update", {**note, "attachment": peer.photo(name="At dusk"), "updated": now(5)})
    [message] = await requested(ada)
    [file] = (await ada.call("GET", f"{STATUSES}/{message['id']}"))["media_attachments"]
    url = message["photos"][0]["small_url"]
    assert await codes(node, url, file["url"]) == {200} and await codes(node, url.partition("?")[0]) == {404}
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        assert 'alt="At dusk"' in (await browser.get(f"/messages/{message['conversation_id']}")).text
    await sam.send(node, "Delete", note["id"])
    assert await codes(node, url, file["url"]) == {404}


@pytest.mark.slow
async def test_a_listed_picture_leaves_its_comment(site):
    node, peer, _ = site
    post, sam = await (await node.sign_up("ada")).post_photo(), peer.actor("sam")
    listed = hashlib.sha256(photo()).hexdigest()
    await node.admin.post(f"{HASHES}?name=known&category=illegal&type=sha256", content=listed)
    with trio.fail_after(30):
        while not list((node.data / "cache" / "hash-lists").glob("*.index")):
            await trio.sleep(0.02)
    await sam.send(node, "Create", sam.note(inReplyTo=note_of(node, post), attachment=peer.photo(photo())))
    [comment] = await comments_on(node, post)
    assert await codes(node, comment["photos"][0]["small_url"]) == {404}
    await node.settled()
    assert "photos" not in (await comments_on(node, post))[0]
    _, item = await reported(node)
    assert item["id"] == comment["id"] and await codes(node, item["comment_photos"][0]["small_url"]) == {200}


def test_the_files_of_a_reply_end_with_it_or_expire_if_it_was_not_stored(network, ann, bob):
    post, url = network.post(ann), "https://peer.example/1"
    used, _ = network.run(bob, AddReplyFiles(bob, post, (NewFile(f"{url}.jpg"),) * 2, False))
    origin = RemoteObject(COMMENT, url, Mark(0, bytes(16)), bob, 1, within=post)
    network.run(post, StoreComment(origin, "", 0, (), 0, None, photos=(used,)))
    network.settle()
    network.now += UNUSED_MS + 1000
    network.run(bob, ExpireUploads())
    assert [(key.media, medium.expires_ms) for key, medium in MEDIA.scan(network.rows, bob)] == [(used, 0)]
    network.delete(ann, post)
    network.settle()
    assert not any(MEDIA.scan(network.rows, bob))


@pytest.mark.slow
async def test_an_own_thread_survives_its_order_and_a_parent_without_photos(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await sam.followed_by(ada)
    first = sam.photo_note("1/2", commentsEnabled=False, published=now(-3600))
    for note in (
        sam.photo_note("2/2", inReplyTo=first["id"]),
        first,
        sam.photo_note("Here it is", inReplyTo=sam.note()["id"]),
        sam.photo_note("For tom", inReplyTo=peer.actor("tom").note()["id"]),
    ):
        await sam.send(node, "Create", note)
    feed = await ada.feed()
    assert [post["caption"] for post in feed] == ["Here it is", "1/2"]
    [comment] = await comments_on(node, feed[1])
    assert (comment["text"], len(comment["photos"])) == ("2/2", 1)


@pytest.mark.slow
async def test_a_comment_names_what_it_answers_and_its_public_replies(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    post = await ada.post_photo()
    await say(ada, post, "Question")
    question = (await peer.received("Create", 2))["object"]["id"]
    public = sam.note(inReplyTo=question)
    await sam.send(node, "Create", public)
    await sam.send(node, "Create", sam.note(inReplyTo=question, to=f"{actor_of(node, ada)}/followers", cc=[]))
    await say(ada, post, "Thanks", reply_to=(await comments_on(node, post))[0]["id"])
    assert (await peer.received("Create", 3))["object"]["inReplyTo"] == public["id"]
    assert (await sam.get(node, question)).json()["replies"]["first"]["items"] == [public["id"]]


@pytest.mark.slow
async def test_only_moderators_see_the_photos_of_a_held_comment(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    post, words = await ada.post_photo(), [{"entry": "numbat", "action": "hold"}]
    await node.admin.post("/v1/admin/forbidden-words", json={"words": words})
    note = sam.note("", inReplyTo=note_of(node, post), attachment=peer.photo(name="A numbat"))
    await sam.send(node, "Create", note)
    case, item = await reported(node)
    url = item["comment_photos"][0]["large_url"]
    assert await codes(node, url) == {200} and await codes(node, url.partition("?")[0]) == {404}
    assert not await comments_on(node, post)
    (
        await node.admin.post(f"/v1/admin/accounts/{ada.id}/role", json={"role": "moderator"})
    ).raise_for_status()
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        assert 'alt="A numbat"' in (await browser.get(f"/admin/queue/{case}")).text


@pytest.mark.slow
async def test_the_event_about_a_comment_has_its_photos(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    post, signed = await ada.post_photo(), {"Authorization": f"Bearer {ada.access_token}"}
    async with node.http.stream("GET", "/v1/events", headers=signed) as stream:
        lines = stream.aiter_lines()
        while not (await anext(lines)).startswith("id: "):
            pass
        await sam.send(node, "Create", sam.photo_note(inReplyTo=note_of(node, post)))
        while await anext(lines) != "event: comment":
            pass
        event = json.loads((await anext(lines)).removeprefix("data: "))
    assert await codes(node, event["comment"]["photos"][0]["small_url"]) == {200}


@pytest.mark.slow
async def test_a_rule_against_media_covers_replies(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    post = await ada.post_photo()
    await sam.send(node, "Create", sam.photo_note(inReplyTo=note_of(node, post)))
    await set_rule(node, peer.host, "allow", rejects_media=True)
    for audience in ({}, {"to": actor_of(node, ada)}):
        await sam.send(node, "Create", sam.photo_note(inReplyTo=note_of(node, post), **audience))
    later, earlier = await comments_on(node, post)
    for reply in (later, *await requested(ada)):
        assert reply["text"] == "A bridge" and not reply.get("photos")
    assert await codes(node, earlier["photos"][0]["small_url"]) == {404}
    assert not [path for path in peer.fetched() if path.startswith("/files")]


@pytest.mark.slow
async def test_opening_a_post_reads_the_replies_of_its_comments(site):
    node, peer, other = site
    ada, sam, kim = await node.sign_up("ada"), peer.actor("sam"), other.actor("kim")
    await sam.followed_by(ada)
    note = sam.photo_note(replies=f"{peer.url}/replies")
    first = kim.note("1", inReplyTo=note["id"], replies=f"{other.url}/replies")
    second = sam.note("2", inReplyTo=first["id"])
    third = kim.note("3", inReplyTo=second["id"], replies=first["replies"])
    peer.publish({**second, "replies": {"id": f"{second['id']}#r", "first": {"items": [third["id"]]}}})
    collection(peer, note["replies"], [first["id"]])
    collection(other, first["replies"], [second["id"], first["id"], note["id"]])
    await sam.send(node, "Create", note)
    [post] = await ada.feed()

    async def is_filled():
        return len((await ada.call("GET", f"{STATUSES}/{post['id']}/context"))["descendants"]) == 3

    await until(is_filled)
    assert other.fetched().count("/replies") == peer.fetched().count("/replies") == 1

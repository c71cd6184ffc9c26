"""What activities of other servers change here."""

import pytest

from tests.node.features.federation.peers import PUBLIC, actor_of, federating, note_of, now

pytestmark = pytest.mark.slow


async def comments(user, post_id):
    return (await user.call("GET", f"/v1/posts/{post_id}/comments"))["comments"]


async def conversations(user, query=""):
    return (await user.call("GET", f"/v1/conversations{query}"))["conversations"]


async def test_a_followed_account_posts_edits_and_deletes(site):
    node, peer, _ = site
    ada, sam = (
        await node.sign_up("ada"),
        peer.actor("sam", name="Sam", summary="<p>Bridges</p>", icon=peer.photo()),
    )
    await sam.send(node, "Create", sam.photo_note("Nobody here follows me yet"))
    await sam.followed_by(ada)
    account = await sam.local(ada)
    assert (account["display_name"], account["bio"], account["post_count"]) == ("Sam", "Bridges", 0)
    photos = [peer.photo(name="A bridge", width=800, height=600), peer.photo()]
    note = sam.photo_note("<p>At <b>dusk</b> #bridge</p>", attachment=photos)
    for _ in range(2):
        await sam.send(node, "Create", note)
    await sam.send(node, "Create", sam.note("Only text"))
    (post,) = await ada.feed()
    assert (post["caption"], post["hashtags"], post["user"]["username"]) == (
        "At dusk #bridge",
        ["bridge"],
        sam.handle,
    )
    assert [(medium["alt"], medium["width"]) for medium in post["media"]] == [("A bridge", 800), ("", 1080)]

    edited = {**note, "content": "At dawn", "summary": "Heights", "attachment": photos[1:], "updated": now(2)}
    await sam.send(node, "Update", edited)
    await sam.send(node, "Update", {**note, "updated": now(1)})  # late
    (after,) = await ada.feed()
    assert (after["caption"], after["sensitive"]) == ("Heights\n\nAt dawn", True)
    assert [medium["id"] for medium in after["media"]] == [post["media"][1]["id"]]

    await sam.send(node, "Delete", {"id": note["id"], "type": "Tombstone"})
    await sam.send(node, "Create", note)
    early = sam.photo_note()
    await sam.send(node, "Delete", early["id"])
    await sam.send(node, "Create", early)
    assert await ada.feed() == []

    await sam.send(node, "Create", sam.photo_note())
    await sam.send(node, "Create", sam.photo_note(published="2019-05-01T10:00:00Z"))
    assert (len(await ada.feed()), (await sam.local(ada))["post_count"]) == (1, 2)
    await sam.send(node, "Delete", sam.id)
    assert (await ada.feed(), await sam.local(ada)) == ([], None)


async def test_reactions_to_a_local_post_and_their_ends(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    post = await ada.post_photo()
    url, path = note_of(node, post), f"/v1/posts/{post['id']}"
    follow, like = await sam.send(node, "Follow", actor_of(node, ada)), await sam.send(node, "Like", url)
    await sam.send(node, "Announce", url)
    mention = f'<a href="{node.url}/@ada" class="mention">@<span>ada</span></a>'
    reply = sam.note(f"<p>{mention} and @kim: fine</p>", inReplyTo=url)
    await sam.send(node, "Create", reply)
    await sam.send(node, "Create", sam.note("Indeed", inReplyTo=reply["id"]))
    second, first = await comments(ada, post["id"])
    assert (first["text"], second["reply_to"]) == (f"@ada and @kim@{peer.host}: fine", first["id"])
    notified = (await ada.call("GET", "/v1/notifications"))["notifications"]
    assert {"follow", "like", "comment", "repost"} <= {notification["type"] for notification in notified}
    served = (await sam.get(node, url)).json()
    assert (served["likes"]["totalItems"], served["shares"]["totalItems"]) == (1, 1)
    first = served["replies"]["first"]  # GoToSocial reads only an embedded page
    assert (first["type"], first["items"][0]) == ("CollectionPage", reply["id"])
    assert (await sam.get(node, first["id"])).json()["items"] == first["items"]

    await sam.send(node, "Update", {**reply, "content": "Very fine", "updated": now(1)})
    assert (await comments(ada, post["id"]))[1]["text"] == "Very fine"
    await sam.send(node, "Delete", reply["id"])
    await sam.send(node, "Undo", like["id"])
    await sam.send(node, "Undo", follow)
    await sam.send(node, "Undo", {"type": "Announce", "object": url})
    after = await ada.call("GET", path)
    assert (after["like_count"], after["comment_count"], (await sam.local(ada))["follows_me"]) == (
        0,
        1,
        False,
    )
    assert (await sam.get(node, url)).json()["shares"]["totalItems"] == 0


async def test_a_restricted_reply_is_a_message_and_never_a_comment(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    post = await ada.post_photo()
    direct = sam.note("Just for you", inReplyTo=note_of(node, post), to=actor_of(node, ada), cc=None)
    for note in (
        direct,
        direct,
        sam.note("For mine", inReplyTo=note_of(node, post), to=sam.followers, cc=[]),
    ):
        await sam.send(node, "Create", note)
    assert await comments(ada, post["id"]) == []
    (request,) = await conversations(ada, "?requests=true")
    path = f"/v1/conversations/{request['id']}/messages"
    assert [message["text"] for message in (await ada.call("GET", path))["messages"]] == ["Just for you"]
    await sam.send(node, "Delete", direct["id"])
    assert "Just for you" not in (await ada.ask("GET", path)).text


async def test_reposts_and_forwarded_replies_are_fetched_from_their_origin(site):
    node, peer, other = site
    ada, sam, kim = await node.sign_up("ada"), peer.actor("sam"), other.actor("kim")
    await sam.followed_by(ada)
    note = kim.photo_note("True")
    await sam.send(node, "Announce", {**note, "content": "Forged"}, to=PUBLIC)
    (post,) = await ada.feed()
    assert (post["caption"], post["reason"]["user"]["username"]) == ("True", sam.handle)

    reply = kim.note("True reply", inReplyTo=note["id"])
    await sam.send(node, "Create", {**reply, "content": "Forged"}, actor=kim.id)
    await sam.send(node, "Delete", reply["id"], actor=kim.id)  # its server still has it
    assert [comment["text"] for comment in await comments(ada, post["id"])] == ["True reply"]
    other.pages[reply["id"].removeprefix(other.url)] = 410, {}, b""
    await sam.send(node, "Delete", reply["id"], actor=kim.id)
    assert await comments(ada, post["id"]) == []


async def test_blocks_reports_and_moves(site):
    node, peer, other = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    post = await ada.post_photo()
    await sam.followed_by(ada)
    block = await sam.send(node, "Block", actor_of(node, ada))
    assert await sam.local(ada) is None
    await sam.send(node, "Undo", block)
    assert not (await sam.local(ada))["followed_by_me"]

    await peer.actor("site", type="Application").send(
        node, "Flag", [actor_of(node, ada), note_of(node, post)], content="Stolen"
    )
    (case,) = (await node.admin.get("/v1/admin/cases")).json()["cases"]
    assert "Stolen" in (await node.admin.get(f"/v1/admin/cases/{case['id']}")).text

    await sam.followed_by(ada)
    stranger, heir = other.actor("stranger"), other.actor("sam", alsoKnownAs=sam.id)
    await sam.send(node, "Move", sam.id, target=stranger.id)
    assert (await sam.local(ada))["followed_by_me"]
    await sam.send(node, "Move", sam.id, target=heir.id)
    assert not (await sam.local(ada))["followed_by_me"] and (await heir.local(ada))["requested_by_me"]


async def test_edits_without_a_later_time_and_without_photos(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await sam.followed_by(ada)
    note = sam.photo_note(published=now(-5))
    await sam.send(node, "Create", note)
    for edit in ({"content": "Same second", "updated": note["published"]}, {"content": "Undated"}):
        await sam.send(node, "Update", {**note, **edit})
        await sam.send(node, "Create", note)
        assert [post["caption"] for post in await ada.feed()] == [edit["content"]]
    await sam.send(node, "Update", {**note, "attachment": [], "updated": now(5)})
    assert await ada.feed() == []


async def test_a_post_for_followers_may_overtake_the_accept_and_no_stranger_deletes_it(site):
    node, peer, other = site
    ada, sam, eve = await node.sign_up("ada"), peer.actor("sam"), other.actor("eve")
    await sam.send(node, "Update", sam.document)
    await ada.call("POST", "/v1/follows", json={"followed_id": (await sam.local(ada))["id"]})
    rules = {"canReply": {"automaticApproval": [sam.id, sam.followers]}}
    note = sam.photo_note(to=sam.followers, cc=[], interactionPolicy=rules)
    await sam.send(node, "Create", note)
    await sam.send(node, "Accept", {"type": "Follow", "actor": actor_of(node, ada)})
    del peer.pages[note["id"].removeprefix(peer.url)]  # hidden from all but followers
    await eve.send(node, "Delete", note["id"], actor=sam.id)
    (post,) = await ada.feed()
    await sam.send(node, "Create", sam.note("More", inReplyTo=note["id"], to=sam.followers, cc=[]))
    assert len(await comments(ada, post["id"])) == 1


async def test_a_third_server_that_fails_delays_a_sender_only_for_a_while(site):
    node, peer, other = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await sam.followed_by(ada)
    other.pages["/down"], url = (502, {}, b""), f"{other.url}/down"
    for published, status in ((now(), 503), (now(-3600), 202)):
        reply = sam.note(inReplyTo=url, cc=actor_of(node, ada), published=published)
        for activity in (sam.activity("Announce", url, published=published), sam.activity("Create", reply)):
            assert (await sam.post(node, activity)).status_code == status
    await node.settled()
    assert len(await conversations(ada)) == 1


async def test_tombstones_of_unknown_objects_are_bounded(tmp_path):
    async with federating(tmp_path, "federation.objects_per_day=2") as (node, peer):
        ada, sam = await node.sign_up("ada"), peer.actor("sam")
        await sam.followed_by(ada)
        notes = [sam.photo_note(str(number)) for number in range(3)]
        for kind in ("Delete", "Create"):
            for note in notes:
                await sam.send(node, kind, note)
        assert [post["caption"] for post in await ada.feed()] == ["2"]
        await sam.send(node, "Delete", notes[2])
        assert await ada.feed() == []
        finger = await node.http.get("/.well-known/webfinger", params={"resource": "ü" * 400 + "@ü"})
        assert finger.status_code == 404


async def test_a_post_returns_when_an_edit_replaces_the_photo_that_another_removed(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await sam.followed_by(ada)
    note = sam.photo_note()
    await sam.send(node, "Create", note)
    [post] = await ada.feed()
    await ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Nice"})
    await sam.send(node, "Update", {**note, "attachment": [], "updated": now(5)})
    await sam.send(node, "Update", {**note, "updated": now(2)})
    assert (await ada.ask("GET", f"/v1/posts/{post['id']}")).status_code == 404
    assert (await node.http.get(post["media"][0]["urls"]["large"]["jpeg"])).status_code == 404
    await sam.send(node, "Update", {**note, "attachment": [peer.photo(name="New")], "updated": now(9)})
    [again] = await ada.feed()
    assert [medium["alt"] for medium in again["media"]] == ["New"]
    assert len(await comments(ada, post["id"])) == 1


async def test_a_photo_for_followers_is_a_message_for_others_whom_it_names(site):
    node, peer, _ = site
    ada, bob, sam = await node.sign_up("ada"), await node.sign_up("bob"), peer.actor("sam")
    await sam.followed_by(ada)
    note = sam.photo_note("First", to=[sam.followers], cc=[actor_of(node, ada), actor_of(node, bob)])

    async def messages():
        [request] = await conversations(bob, "?requests=true")
        listed = await bob.call("GET", f"/v1/conversations/{request['id']}/messages")
        return [(message["text"], len(message["photos"])) for message in listed["messages"]]

    for _ in range(2):
        await sam.send(node, "Create", note)
    assert await messages() == [("First", 1)]
    assert len(await ada.feed()) == 1 and await conversations(ada) == []
    await sam.send(node, "Update", {**note, "content": "Second", "updated": now(5)})
    assert await messages() == [("Second", 1)]
    await sam.send(node, "Delete", note["id"])
    assert await messages() == [("", 0)] and await ada.feed() == []

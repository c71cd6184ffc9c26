"""What other servers get."""

import json
import time

import pytest
import trio

from node.features.federation import account_commands, signatures
from node.features.federation.delivery.schedule import QUEUED_MAX
from tests.node.cluster_fixture import distributed_cluster
from tests.node.features.federation.peers import (
    PUBLIC,
    actor_of,
    note_of,
    peer_server,
    reserved_port,
    set_mode,
    site_flags,
)
from tests.node.features.federation.test_media import film
from tests.node.node_fixture import PASSWORD, SETTLED_TIMEOUT_S, picture, running
from tests.node.web.visitors import Visitor

OWN = "/v1/users/me/federation"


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


@pytest.mark.slow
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


@pytest.mark.slow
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


async def deliveries_to(node, peer, condition):
    """Wait until the saved state of the deliveries to a peer meets a condition."""
    with trio.fail_after(SETTLED_TIMEOUT_S):
        while True:
            servers = (await node.admin.get("/v1/admin/federation/servers")).json()["servers"]
            state = next(server for server in servers if server["host"] == peer.host)
            if condition(state):
                return state
            await trio.sleep(0.05)


@pytest.mark.slow
async def test_a_new_audience_is_a_new_id_and_local_things_stay_here(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    for form in ({"audience": "close_friends"}, {"local_only": "true"}):
        kept = await ada.post_photo(**form)
        await ada.call("POST", f"/v1/posts/{kept['id']}/comments", json={"text": "Between us"})
        await ada.call("DELETE", f"/v1/posts/{kept['id']}")
    await set_mode(node, "off")
    await ada.post_photo()
    await set_mode(node, "open")
    post = await ada.post_photo()
    await peer.received("Create")
    assert [activity["type"] for activity in peer.activities()] == ["Accept", "Create"]
    await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"audience": "followers"})
    again = (await peer.received("Create", 2))["object"]
    assert peer.activities()[2]["object"] == {"id": note_of(node, post), "type": "Tombstone"}
    assert (again["id"], again["to"]) == (f"{note_of(node, post)}/1", [f"{actor_of(node, ada)}/followers"])
    assert (await node.http.get(again["attachment"][0]["url"])).status_code == 200
    await ada.call("DELETE", f"/v1/followers/{(await sam.local(ada))['id']}")
    assert (await peer.received("Reject"))["object"] == peer.activities("Accept")[0]["object"]


@pytest.mark.slow
async def test_a_video_is_sent_when_it_can_be_played(site):
    node, peer, _ = site
    (ada, _), data = await followed(node, peer), film()
    promise = await ada.call(
        "POST", "/v1/media/upload", json={"content_type": "video/mp4", "size": len(data)}
    )
    await node.http.put(promise["upload_url"], content=data)
    await ada.call("POST", "/v1/posts", json={"media_ids": [promise["media_id"]]})
    (file,) = (await peer.received("Create"))["object"]["attachment"]
    assert not file["url"].endswith("/video.mp4")  # the name of one that has no size yet
    assert (await node.http.get(file["url"])).headers["content-type"] == file["mediaType"] == "video/mp4"


@pytest.mark.slow
async def test_a_post_that_moderators_restore_has_a_new_id(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    post = await ada.post_photo()
    await peer.received("Create")
    hide = {"kind": "post", "id": post["id"], "actions": ["hide"], "reason": "Rule 1"}
    decision = (await node.admin.post("/v1/admin/decisions", json=hide)).json()
    assert (await peer.received("Delete"))["object"]["id"] == note_of(node, post)
    await node.admin.post(f"/v1/admin/decisions/{decision['id']}/undo", json={})
    again = (await peer.received("Create", 2))["object"]["id"]
    assert [(await sam.get(node, url)).status_code for url in (note_of(node, post), again)] == [410, 200]


@pytest.mark.slow
async def test_a_trashed_post_is_deleted_with_its_comments_and_returns_with_a_new_id(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    post = await ada.post_photo()
    chosen = {"post_ids": [post["id"]]}
    await ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Mine"})
    await peer.received("Create", 2)
    await ada.call("POST", "/v1/trash", json=chosen)
    await peer.received("Delete", 2)
    sent = {each["object"]["id"] for each in peer.activities("Create")}
    assert {each["object"]["id"] for each in peer.activities("Delete")} == sent
    assert (await sam.get(node, note_of(node, post))).status_code == 410
    await ada.call("POST", "/v1/trash/restore", json=chosen)
    again = (await peer.received("Create", 3))["object"]["id"]
    assert again not in sent and (await sam.get(node, again)).status_code == 200
    for path in ("/v1/trash", "/v1/trash/empty"):
        await ada.call("POST", path, json=chosen)
    assert (await peer.received("Delete", 3))["object"]["id"] == again


@pytest.mark.slow
async def test_messages_reports_and_the_end_of_an_account(site):
    node, peer, other = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await sam.send(node, "Update", sam.document)
    account = (await sam.local(ada))["id"]
    await sam.send(node, "Create", sam.note("Hello", to=actor_of(node, ada), cc=None))
    pair = await ada.call("POST", "/v1/conversations", json={"user_ids": [account]})
    path = f"/v1/conversations/{pair['id']}/messages"
    sent = await ada.call("POST", path, json={"text": "Look", "media_ids": [await ada.upload(picture())]})
    note = (await peer.received("Create"))["object"]
    assert (note["to"], note["cc"]) == ([sam.id], [])
    assert (await node.http.get(note["attachment"][0]["url"])).status_code == 200
    await ada.call("DELETE", f"{path}/{sent['id']}")
    assert (await peer.received("Delete"))["object"]["id"] == note["id"]

    report = {"kind": "user", "id": account, "category": "spam"}
    await (await node.sign_up("bob")).call("POST", "/v1/reports", json={**report, "text": "Only for us"})
    await ada.call("POST", "/v1/reports", json={**report, "text": "Adverts", "forward": True})
    flag = await peer.received("Flag")
    assert (flag["object"], flag["content"]) == ([sam.id], "Adverts") and ada.id not in json.dumps(flag)
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    assert (await peer.received("Update"))["object"]["manuallyApprovesFollowers"]
    await ada.call("POST", "/v1/users/me/delete", json={"password": PASSWORD})
    assert (await peer.received("Delete", 2))["object"] == actor_of(node, ada)
    assert other.requests == []


@pytest.mark.slow
async def test_opting_out_ends_follows_and_withdraws_posts(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    account = await sam.followed_by(ada)
    await sam.send(node, "Create", sam.photo_note())
    remote = f"/v1/posts/{(await ada.feed())[0]['id']}"
    await ada.call("POST", f"{remote}/comments", json={"text": "Fine"})
    await ada.post_photo()
    await peer.received("Create", 2)
    assert not (await ada.call("PATCH", OWN, json={"federates": False}))["federates"]
    for kind, number in (("Delete", 2), ("Reject", 1), ("Undo", 1)):
        await peer.received(kind, number)
    created, deleted = ({a["object"]["id"] for a in peer.activities(kind)} for kind in ("Create", "Delete"))
    assert created == deleted
    for method, path, body in (
        ("POST", "/v1/follows", {"followed_id": account}), ("POST", f"{remote}/like", None),
        ("POST", f"{remote}/comments", {"text": "Hi"}), ("PUT", f"{remote}/repost", None),
        ("POST", "/v1/conversations", {"user_ids": [account]}),
    ):  # fmt: skip
        problem = (await ada.ask(method, path, json=body)).json()
        assert problem["code"] == "conflict" and "opt in" in problem["detail"], path
    await ada.call("PATCH", OWN, json={"federates": True})
    await ada.call("POST", f"{remote}/like")
    await peer.received("Like")


@pytest.mark.slow
async def test_opting_out_withdraws_old_posts_and_comments_too(site, monkeypatch):
    monkeypatch.setattr(account_commands, "WITHDRAWN_MAX", 2)
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    await sam.followed_by(ada)
    await sam.send(node, "Create", sam.photo_note())
    remote = f"/v1/posts/{(await ada.feed())[0]['id']}"
    for number in range(5):
        await ada.call("POST", f"{remote}/comments", json={"text": f"Fine {number}"})
        await ada.post_photo()
    await peer.received("Create", 10)
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        assert "delete your posts and comments" in (await browser.get("/settings/federation")).text
    await ada.call("PATCH", OWN, json={"federates": False})
    await peer.received("Delete", 10)
    created, deleted = ([a["object"]["id"] for a in peer.activities(kind)] for kind in ("Create", "Delete"))
    assert sorted(created) == sorted(deleted)


@pytest.mark.slow
async def test_moving_away_needs_an_alias_and_takes_the_followers_along(site):
    node, peer, other = site
    (ada, _), bob, cem = await followed(node, peer), await node.sign_up("bob"), await node.sign_up("cem")
    await cem.call("PATCH", OWN, json={"federates": False})
    for follower in (bob, cem):
        await follower.follow(ada)
    heir, page = other.actor("ada"), "/settings/federation"
    async with Visitor(node, **{"Accept-Language": "de"}) as browser:
        await browser.sign_in("ada")
        refused = await browser.send(page, page, do="move", account=heir.handle)
        assert refused.status_code == 422 and "nicht als Alias" in refused.text
        assert (await browser.send(page, page, do="add_alias", account=f"@{heir.handle}")).status_code == 303
        assert (await peer.received("Update"))["object"]["alsoKnownAs"] == [heir.id]
        other.actor("ada", alsoKnownAs=[actor_of(node, ada)])
        move = {"target": heir.handle, "password": "wrong"}
        assert (await ada.ask("POST", f"{OWN}/move", json=move)).json()["code"] == "wrong_credentials"
        await ada.call("POST", f"{OWN}/move", json={**move, "password": PASSWORD})
        assert "umgezogen" in (await browser.get(page)).text
    assert (await peer.received("Move"))["target"] == heir.id
    assert peer.activities("Update")[1]["object"]["movedTo"] == heir.id
    assert (await other.received("Follow"))["actor"] == actor_of(node, bob)
    await node.settled()
    seen = [await follower.call("GET", f"/v1/users/{ada.id}") for follower in (bob, cem)]
    assert [account["followed_by_me"] for account in seen] == [False, True]
    assert (await ada.call("DELETE", f"{OWN}/move"))["moved_to"] is None


@pytest.mark.slow
async def test_a_failing_server_delays_only_itself_and_catches_up_after_a_restart(tmp_path):
    async with peer_server() as peer, peer_server() as down:
        with reserved_port() as holder:
            flags = site_flags(holder.getsockname()[1], peer.port, down.port)
            async with running(tmp_path, *flags) as node:
                await set_mode(node, "open")
                (ada, _), kim = await followed(node, peer), down.actor("kim")
                down.pages["/users/kim/inbox"] = 503, {"Retry-After": "3600"}, b""
                await kim.send(node, "Follow", actor_of(node, ada))
                path = f"/v1/posts/{(await ada.post_photo())['id']}/comments"
                texts = [f"<p>{number}</p>" for number in range(QUEUED_MAX + 4)]
                made = [await ada.call("POST", path, json={"text": text[3:-4]}) for text in texts]
                await peer.received("Create", len(texts) + 1)
                await ada.call("DELETE", f"/v1/comments/{made[0]['id']}")
                state = await deliveries_to(node, down, lambda state: state["lag_s"] and state["last_error"])
                assert (state["last_error"], len(down.activities())) == ("Accept: status 503", 1)
            del down.pages["/users/kim/inbox"]
            async with running(tmp_path, *flags) as node:
                await down.received("Delete")
                contents = [activity["object"]["content"] for activity in down.activities("Create")]
                assert contents[1:] == texts[1:]
                await deliveries_to(node, down, lambda state: state["last_success_at"] and not state["lag_s"])


async def eventually(read):
    with trio.fail_after(SETTLED_TIMEOUT_S):
        while not (result := await read()):
            await trio.sleep(0.02)
    return result


async def listed(user, path, name, condition):
    async def read():
        items = (await user.call("GET", path))[name]
        return (items,) if condition(items) else None

    return (await eventually(read))[0]


async def exchange(author, reader):
    """Let the reader follow the author, who is on another site, and react to a post."""
    handle = (await author.call("GET", OWN))["handle"]
    (remote,) = (await reader.call("GET", "/v1/search", params={"q": f"@{handle}"}))["people"]
    await reader.call("POST", "/v1/follows", json={"followed_id": remote["id"]})
    await listed(reader, f"/v1/users/{reader.id}/following", "users", bool)
    own = f"/v1/posts/{(await author.post_photo(caption='Dusk'))['id']}"
    (post,) = await listed(reader, "/v1/feed", "posts", bool)
    copy = f"/v1/posts/{post['id']}"
    await reader.call("POST", f"{copy}/like")
    await reader.call("POST", f"{copy}/comments", json={"text": "Fine"})
    (comment,) = await listed(author, f"{own}/comments", "comments", bool)
    assert (comment["text"], (await author.call("GET", own))["like_count"]) == ("Fine", 1)
    await author.call("POST", f"{own}/comments", json={"text": "Thanks", "reply_to": comment["id"]})
    await listed(reader, f"{copy}/comments", "comments", lambda comments: len(comments) == 2)
    await author.call("PATCH", own, json={"caption": "Dawn"})
    await listed(reader, "/v1/feed", "posts", lambda posts: posts[0]["caption"] == "Dawn")
    await author.call("DELETE", own)
    await listed(reader, "/v1/feed", "posts", lambda posts: not posts)
    pair = await author.call("POST", "/v1/conversations", json={"user_ids": [comment["user"]["id"]]})
    await author.call(
        "POST", f"/v1/conversations/{pair['id']}/messages", json={"text": f"From {author.name}"}
    )
    await listed(
        reader, "/v1/conversations", "conversations", lambda pairs: f"From {author.name}" in str(pairs)
    )


@pytest.mark.slow
async def test_two_sites_federate_in_both_directions(tmp_path):
    with reserved_port() as one, reserved_port() as two:
        ports = one.getsockname()[1], two.getsockname()[1]
        async with (
            running(tmp_path / "a", *site_flags(*ports)) as a,
            running(tmp_path / "b", *site_flags(*ports[::-1])) as b,
        ):
            for node in (a, b):
                await set_mode(node, "open")
            ada, bob = await a.sign_up("ada"), await b.sign_up("bob")
            await exchange(ada, bob)
            await exchange(bob, ada)


@pytest.mark.slow
async def test_a_new_leader_sends_what_was_under_way(tmp_path):
    async with peer_server() as peer:
        flags = "http.public_url=http://photos.example", f"outgoing.allowed_hosts={peer.host}"
        async with distributed_cluster(tmp_path, "abcd", *flags) as members:
            nodes = [member.node for member in members]
            await set_mode(nodes[0], "open")
            ada, _ = await followed(nodes[0], peer)
            peer.inbox_status = None
            post = await ada.post_photo()
            first = await peer.received("Create")
            waiting = "heliograph_federation_waiting_servers 1"
            (leader,) = [node for node in nodes if waiting in (await node.admin.get("/metrics")).text]
            peer.inbox_status = 202
            leader.stop.set()
            assert (await peer.received("Create", 2))["id"] == first["id"]
            assert first["object"]["id"] == note_of(nodes[0], post)

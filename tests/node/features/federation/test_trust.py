"""Mistakes that became security advisories of other servers: each has a test that we do not make it."""

import json
import time
from types import SimpleNamespace

import pytest
from cryptography.hazmat.primitives.asymmetric import ed25519
from http_message_signatures import HTTPMessageSigner, HTTPSignatureKeyResolver, algorithms

from node.features.federation import signatures
from tests.node.features.federation.peers import (
    ACTIVITY,
    actor_of,
    base_of,
    federating,
    note_of,
    now,
    peer_server,
    pem_of,
    rsa_key,
    set_mode,
)


async def captions(user):
    return [post["caption"] for post in await user.feed()]


@pytest.mark.slow
async def test_no_id_is_believed(site):
    node, peer, other = site
    ada, sam, eve, kim = await node.sign_up("ada"), peer.actor("sam"), peer.actor("eve"), other.actor("kim")
    own, note = await ada.post_photo(caption="Mine"), sam.photo_note("Sam's")
    for actor in (sam, eve, kim):
        await actor.followed_by(ada)
    await sam.send(node, "Create", note)
    forged = {"content": "Forged", "updated": now(5)}
    for actor in (eve, kim):  # on the same server, and on another
        await actor.send(node, "Update", {**note, **forged})
        await actor.send(node, "Update", {**note, **forged, "attributedTo": actor.id})
        await actor.send(node, "Update", {**sam.document, "name": "Forged"})
        await actor.send(node, "Create", {**sam.photo_note(), **forged})
        for target in (note["id"], sam.id, note_of(node, own)):
            await actor.send(node, "Delete", target)
        await actor.send(node, "Create", {**actor.photo_note(), **forged, "id": note_of(node, own)})
    unpublished = {**sam.photo_note("Forged"), "id": f"{peer.url}/notes/none"}
    await kim.send(node, "Announce", other.publish(unpublished, "/copy") and f"{other.url}/copy")
    other.pages["/open"] = 302, {"Location": f"{other.url}/copy"}, b""
    await kim.send(node, "Announce", f"{other.url}/open")
    assert (
        await kim.post(node, kim.activity("Like", note_of(node, own), id=f"{peer.url}/1"))
    ).status_code == 401
    assert (await kim.post(node, sam.activity("Like", note_of(node, own)))).status_code == 401
    assert sorted(await captions(ada)) == ["Mine", "Sam's"] and (await sam.local(ada))["display_name"] == ""

    thief = other.actor("thief", publicKey={**sam.document["publicKey"], "publicKeyPem": pem_of(rsa_key(1))})
    thief.key, thief.key_id = rsa_key(1), sam.key_id
    assert (await thief.post(node, thief.activity("Like", note_of(node, own)))).status_code == 401


@pytest.mark.slow
async def test_an_upload_is_not_taken_for_an_activity(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await sam.followed_by(ada)
    for mime in ("application/json", "application/ld+json", "text/plain; application/activity+json"):
        note = peer.actor("kim").photo_note()
        peer.pages[note["id"].removeprefix(peer.url)] = 200, {"Content-Type": mime}, json.dumps(note).encode()
        await sam.send(node, "Announce", note["id"])
    assert await ada.feed() == []
    url = (await sam.get(node, note_of(node, await ada.post_photo()))).json()["attachment"][0]["url"]
    assert (await sam.get(node, url)).headers["Content-Type"] == "image/jpeg"


@pytest.mark.slow
async def test_a_signature_must_cover_target_host_time_and_body(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    url, body = f"{base_of(node)}/ap/inbox", json.dumps(sam.activity("Follow", actor_of(node, ada))).encode()
    good, of_nothing = sam.headers(url, body), sam.headers(url, b"{}")
    linked_data = {**json.loads(body), "signature": {"type": "RsaSignature2017", "creator": sam.key_id}}
    for headers, content in (
        ({}, json.dumps(linked_data).encode()),
        (of_nothing, body),
        ({**of_nothing, "Digest": good["Digest"]}, body),
        ({**sam.headers(url), "Digest": good["Digest"]}, body),
        (sam.headers("https://elsewhere.example/ap/inbox", body), body),
        (sam.headers(f"{base_of(node)}/ap/actor/inbox", body), body),
        *((signatures.sign(sam.key_id, sam.key, url, body, time.time() + s), body) for s in (-7200, 7200)),
        (signatures.sign(sam.key_id, rsa_key(1), url, body, time.time()), body),
        ({**good, "Signature": good["Signature"].replace(" host", "")}, body),
        ({**good, "Date": "Thu, 99 Foo 99999999999999 00:00:00 GMT"}, body),
        ({**good, "Signature-Input": "(("}, body),
    ):
        response = await node.http.post("/ap/inbox", content=content, headers={**headers, **ACTIVITY})
        assert response.status_code == 401, headers
    assert not (await sam.local(ada))["follows_me"]
    assert peer.fetched().count("/users/sam") == 2  # once more after the first mismatch, and then not again
    assert (await node.http.post("/ap/inbox", content=body, headers=good)).status_code == 202


@pytest.mark.parametrize("kind", ["rsa", "ed25519"])
async def test_rfc_9421_and_keys_with_documents_of_their_own(site, kind):
    node, peer, _ = site
    key = rsa_key() if kind == "rsa" else ed25519.Ed25519PrivateKey.generate()
    key_id = f"{peer.url}/keys/1"
    ada, sam = await node.sign_up("ada"), peer.actor("sam", publicKey=key_id)
    peer.publish({"id": key_id, "type": "Key", "owner": sam.id, "publicKeyPem": pem_of(key)})

    class Keys(HTTPSignatureKeyResolver):
        def resolve_private_key(self, key_id):
            return key

    algorithm = algorithms.RSA_V1_5_SHA256 if kind == "rsa" else algorithms.ED25519
    body = json.dumps(sam.activity("Follow", actor_of(node, ada))).encode()
    for covered, content, status in (
        (("@method",), body, 401),
        (("@method", "@target-uri"), body + b" ", 401),
        (("@method", "@target-uri"), body, 202),
    ):
        request = SimpleNamespace(method="POST", url=f"{base_of(node)}/ap/inbox", headers={})
        signer = HTTPMessageSigner(signature_algorithm=algorithm, key_resolver=Keys())
        signer.sign(request, key_id=key_id, covered_component_ids=covered, body=body)
        assert (
            await node.http.post("/ap/inbox", content=content, headers=request.headers)
        ).status_code == status
    await node.settled()
    assert (await sam.local(ada))["follows_me"]


@pytest.mark.slow
async def test_a_new_key_is_fetched_and_an_unreachable_one_means_later(site):
    node, peer, _ = site
    sam = peer.actor("sam")
    await sam.send(node, "Dance", sam.id)
    sam.key = rsa_key(1)
    peer.publish({**sam.document, "publicKey": {"id": sam.key_id, "publicKeyPem": pem_of(sam.key)}})
    await sam.send(node, "Dance", sam.id)
    kim = peer.actor("kim")
    peer.pages["/users/kim"] = 502, {}, b""
    assert (await kim.post(node, kim.activity("Dance", kim.id))).status_code == 503
    fetches = len(peer.fetched())
    await kim.send(node, "Delete", kim.id)
    assert len(peer.fetched()) == fetches


@pytest.mark.slow
async def test_only_the_followed_actor_grants_a_follow(site):
    node, peer, _ = site
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    sam, eve = peer.actor("sam"), peer.actor("eve")
    sam_id = await sam.followed_by(bob)
    await sam.send(node, "Create", sam.photo_note("For followers", to=sam.followers, cc=[]))
    (post,) = await bob.feed()
    follow = {"type": "Follow", "actor": actor_of(node, ada), "object": sam.id}
    await sam.send(node, "Accept", follow)  # she has not asked
    for _ in range(2):
        await ada.call("POST", "/v1/follows", json={"followed_id": sam_id})
    await eve.send(node, "Accept", follow)
    assert (await sam.local(ada))["requested_by_me"] and await ada.feed() == []
    assert (await ada.ask("GET", f"/v1/posts/{post['id']}")).status_code == 404

    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    for _ in range(2):
        await eve.send(node, "Follow", actor_of(node, ada))
    assert not (await eve.local(ada))["follows_me"]


@pytest.mark.slow
async def test_no_request_goes_to_a_private_address(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await sam.followed_by(ada)
    async with peer_server() as private:  # on loopback too, but the operator has not allowed it
        eve = private.actor("eve")
        assert (await eve.post(node, eve.activity("Follow", actor_of(node, ada)))).status_code == 401
        peer.pages["/away"] = 302, {"Location": eve.note()["id"]}, b""
        for url in (eve.note()["id"], eve.note()["id"].replace("http:", "https:"), f"{peer.url}/away"):
            await sam.send(node, "Announce", url)
        await sam.send(node, "Create", sam.note(attachment=private.photo()))
        (post,) = await ada.feed()
        assert (await node.http.get(post["photo_url"])).status_code >= 400
        assert await eve.local(ada) is None and private.requests == []


@pytest.mark.slow
async def test_a_suspension_holds_also_for_reposts_and_updates(site):
    node, peer, other = site
    ada, sam, kim = await node.sign_up("ada"), peer.actor("sam"), other.actor("kim")
    await sam.followed_by(ada)
    kim_id, note = await kim.followed_by(ada), kim.photo_note()
    await kim.send(node, "Create", note)
    assert (await node.admin.post(f"/v1/admin/accounts/{kim_id}/suspend", json={})).status_code < 300
    await kim.send(node, "Update", kim.document)
    await kim.send(node, "Create", kim.photo_note())
    for url in (note["id"], kim.photo_note()["id"]):
        await sam.send(node, "Announce", url)
    assert await ada.feed() == [] and await kim.local(ada) is None


@pytest.mark.slow
async def test_what_is_hidden_is_missing_and_no_cache_keeps_it(site):
    node, peer, other = site
    ada, sam, kim = await node.sign_up("ada"), peer.actor("sam"), other.actor("kim")
    await sam.send(node, "Follow", actor_of(node, ada))
    urls = {
        name: note_of(node, await ada.post_photo(audience=name))
        for name in ("followers", "close_friends", "me")
    }
    shown = await sam.get(node, urls["followers"])
    assert (
        shown.json()["to"] == [f"{actor_of(node, ada)}/followers"]
        and "no-store" in shown.headers["Cache-Control"]
    )
    file = await node.http.get(shown.json()["attachment"][0]["url"])
    assert file.status_code == 200 and "private" in file.headers["Cache-Control"]
    missing = await kim.get(node, urls["me"][:-1] + "7")
    for response in (
        await kim.get(node, urls["followers"]),
        await node.http.get(urls["followers"], headers={"Accept": ACTIVITY["Content-Type"]}),
        await sam.get(node, urls["close_friends"]),
        await sam.get(node, urls["me"]),
        await sam.get(node, urls["followers"] + "/replies"),
    ):
        assert (response.status_code, response.json()["detail"]) == (404, missing.json()["detail"])
    assert (await sam.get(node, f"{actor_of(node, ada)}/outbox?page=1")).json()["orderedItems"] == []


@pytest.mark.slow
async def test_input_beyond_a_limit_is_refused(tmp_path, monkeypatch):
    limits = ("federation.activities_per_s=1", "federation.accounts_per_hour=2")
    async with federating(tmp_path, *limits) as (node, peer):
        ada, sam = await node.sign_up("ada"), peer.actor("sam")
        for body, status in (
            (b" " * (1 << 20), 413),
            (b'{"a":' * 30 + b"1" + b"}" * 30, 400),
            (b"[" * 99_999, 400),
        ):
            assert (await sam.post(node, body)).status_code == status
        await sam.followed_by(ada)
        parent = None
        for _ in range(30):
            parent = sam.note(inReplyTo=parent)["id"]
        fetches = len(peer.fetched())
        await sam.send(node, "Announce", parent)
        assert len(peer.fetched()) - fetches == 4
        others = [peer.actor(f"spam{number}") for number in range(2)]
        assert [(await one.post(node, one.activity("Dance", one.id))).status_code for one in others] == [
            202,
            429,
        ]
        now = int(time.time())
        monkeypatch.setattr("node.features.federation.inbox_actions.now_s", lambda: now)
        assert 429 in {(await sam.post(node, sam.activity("Dance", sam.id))).status_code for _ in range(20)}


@pytest.mark.slow
async def test_nothing_is_served_before_site_and_account_have_chosen_it(tmp_path):
    async with federating(tmp_path, mode="off") as (node, peer):
        ada, sam = await node.sign_up("ada"), peer.actor("sam")
        post = await ada.post_photo()
        assert (await sam.get(node, f"{base_of(node)}/ap/actor")).status_code == 404
        assert (await sam.post(node, sam.activity("Like", note_of(node, post)))).status_code == 404
        await set_mode(node, "allow-list")
        assert (await sam.post(node, sam.activity("Like", note_of(node, post)))).status_code == 403
        assert peer.requests == []
        await set_mode(node, "open")
        bob = await node.sign_up("bob")
        await sam.send(node, "Like", note_of(node, post))
        assert (await ada.call("GET", f"/v1/posts/{post['id']}"))["like_count"] == 0
        host = base_of(node).partition("//")[2]
        for url in (
            actor_of(node, ada),
            note_of(node, post),
            f"{base_of(node)}/.well-known/webfinger?resource=acct:ada@{host}",
        ):
            assert (await sam.get(node, url)).status_code == 404
        finger = (await node.http.get(f"/.well-known/webfinger?resource=acct:BOB@{host}")).json()
        assert (finger["subject"], finger["links"][0]["href"]) == (f"acct:bob@{host}", actor_of(node, bob))
        redirect = await sam.get(node, f"{base_of(node)}/@bob")
        assert (await sam.get(node, base_of(node) + redirect.headers["Location"])).json()["id"] == actor_of(
            node, bob
        )

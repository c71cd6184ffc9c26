"""Remote accounts that are suspended, spread over several hosts, or have unusual names."""

from urllib.parse import parse_qs, quote, urlsplit

import pytest

from cluster.members import meta_rows
from node.features.federation import actor_actions, parsing
from node.features.federation.addresses import typed_handle, typed_url
from tests.node.features.federation.peers import actor_of, base_of, federating, note_of, now, set_mode
from tests.node.features.federation.test_admin import set_rule
from tests.node.features.federation.test_shown import collection
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow
FINGER = "/.well-known/webfinger?resource=acct:"


def finger(server, asked, actor, subject, path=FINGER):
    links = [{"rel": "self", "type": "application/activity+json", "href": actor.id}]
    server.publish({"subject": f"acct:{subject}", "links": links}, path + quote(asked, "@:"))


def split(peer, short, name="sam"):
    """Return an actor of `peer`, and its handle on the domain `short`."""
    actor, handle = peer.actor(name), f"sam@{short.host}"
    finger(peer, actor.handle, actor, handle)
    finger(short, handle, actor, handle)
    return actor, handle


async def found(user, text):
    results = await user.call("GET", "/api/v2/search", params={"q": text, "resolve": "true"})
    return next(((account["uri"], account["acct"]) for account in results["accounts"]), None)


async def update(node, actor, **fields):
    await actor.send(node, "Update", {**actor.document, **fields})


@pytest.mark.parametrize("level", [10, 11])
async def test_a_suspended_account_is_hidden_until_its_server_shows_it_again(tmp_path, monkeypatch, level):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with federating(tmp_path) as (node, peer):
        ada, sam = await node.sign_up("ada"), peer.actor("sam")
        await sam.followed_by(ada)
        post = await ada.post_photo()
        await sam.send(node, "Create", sam.photo_note())
        await sam.send(node, "Create", sam.note(inReplyTo=note_of(node, post)))
        await sam.send(node, "Announce", note_of(node, post), to=parsing.PUBLIC)

        async def shown():
            status = f"/api/v1/statuses/{post['id']}"
            return (
                sum(entry["user"]["username"] == sam.handle for entry in await ada.feed()),
                len((await ada.call("GET", f"{status}/context"))["descendants"]),
                len(await ada.call("GET", f"{status}/reblogged_by")),
            )

        await update(node, sam, suspended=True)
        await set_rule(node, peer.host, "allow")
        await sam.send(node, "Create", sam.photo_note())
        assert await sam.local(ada) is None and await shown() == (0, 0, 0)
        await update(node, sam, summary="Back")
        assert (await sam.local(ada))["bio"] == "Back" and await shown() == (1, 1, 1)

        kim = peer.actor("kim", suspended=True)
        assert await kim.local(ada) is None
        peer.actor("kim")
        monkeypatch.setattr(actor_actions, "SUSPENSION_FRESH_MS", -1000)
        assert await kim.local(ada)


async def test_suspensions_and_rules_do_not_lift_each_other(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    path = f"/v1/admin/accounts/{await sam.followed_by(ada)}"
    await update(node, sam, suspended=True)
    for level in ("block", "allow"):
        await set_rule(node, peer.host, level)
    for action in ("suspend", "unsuspend", "suspend"):
        assert await sam.local(ada) is None
        (await node.admin.post(f"{path}/{action}", json={})).raise_for_status()
        await node.settled()
    await update(node, sam)
    assert await sam.local(ada) is None


async def test_a_late_update_brings_nothing_back(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam", summary="New")
    await update(node, sam, updated=now())
    for late in ({"updated": now(-60), "suspended": True}, {}, {"updated": now(-30)}):
        await update(node, sam, summary="Old", **late)
        assert (await sam.local(ada))["bio"] == "New"


async def test_inbox_and_collections_may_be_on_another_host(site):
    node, peer, hoster = site
    urls = {name: f"{hoster.url}/sites/1/{name}" for name in ("inbox", "outbox", "followers")}
    ada, sam = await node.sign_up("ada"), peer.actor("sam", endpoints=None, **urls)
    collection(hoster, urls["outbox"], [{**sam.photo_note("True"), "content": "Forged"}])
    await update(node, sam)
    user = (await ada.call("GET", f"/api/v1/accounts/lookup?acct={sam.handle}"))["id"]
    await ada.call("POST", "/v1/follows", json={"followed_id": user})
    await sam.send(node, "Accept", await hoster.received("Follow"))
    await sam.send(node, "Create", sam.photo_note("Closed", to=urls["followers"], cc=[]))
    statuses = await ada.call("GET", f"/api/v1/accounts/{user}/statuses")
    assert {status["content"] for status in statuses} == {"<p>True</p>", "<p>Closed</p>"}
    (await node.http.get(statuses[0]["media_attachments"][0]["url"])).raise_for_status()
    (agent,) = {headers["user-agent"] for _, _, headers, _ in peer.requests + hoster.requests}
    assert agent.startswith("Heliograph/") and agent.endswith(f" (+{base_of(node)})")

    assert await peer.actor("eve", inbox=f"{base_of(node)}/ap/inbox").local(ada) is None
    claim = {**sam.document, "followers": "https://our.example/ap/users/1/followers"}
    assert not parsing.parse_actor(claim, "our.example").account.followers


@pytest.mark.parametrize("first_contact", ["mention", "inbox", "before the handle"])
async def test_both_spellings_of_a_handle_name_the_account(site, first_contact):
    node, peer, short = site
    ada = await node.sign_up("ada")
    if first_contact == "before the handle":
        await update(node, peer.actor("sam"))
    sam, handle = split(peer, short)
    if first_contact == "inbox":
        await update(node, sam)
    for number, name in enumerate((handle, sam.handle), 1):
        await ada.post_photo(caption=f"With @{name}")
        (tag,) = (await peer.received("Create", number))["object"]["tag"]
        assert (tag["href"], tag["name"]) == (sam.id, f"@{handle}")
        await update(node, sam)
        assert await found(ada, name) == (sam.id, handle)
    await ada.call("POST", "/api/v1/statuses", json={"status": f"@{handle} Hello", "visibility": "direct"})
    assert (await peer.received("Create", 3))["object"]["to"] == [sam.id]


async def test_a_handle_needs_both_domains(site):
    node, peer, short = site
    ada, (sam, handle) = await node.sign_up("ada"), split(peer, short)
    await update(node, sam)
    for name, claim in (("eve", handle), ("max", f"ada@{urlsplit(base_of(node)).netloc}")):
        actor = peer.actor(name)
        finger(peer, actor.handle, actor, claim)
        assert await found(ada, actor.handle) == (actor.id, actor.handle)
    finger(short, f"fool@{short.host}", sam, f"fool@{short.host}")
    assert await found(ada, f"fool@{short.host}") == await found(ada, handle) == (sam.id, handle)

    heir, _ = split(peer, short, "heir")
    await update(node, heir)
    await update(node, sam)
    assert await found(ada, handle) == (heir.id, handle)
    assert await found(ada, sam.handle) == (sam.id, sam.handle)

    await set_rule(node, short.host, "block")
    assert await split(peer, short, "new")[0].local(ada) is None


async def test_a_block_of_the_domain_of_a_handle_hides_its_account(site):
    node, peer, short = site
    ada, (sam, _) = await node.sign_up("ada"), split(peer, short)
    await update(node, sam)
    for level in ("block", "allow"):
        await set_rule(node, short.host, level)
        await update(node, sam)
        assert bool(await sam.local(ada)) == (level == "allow")


async def test_claiming_the_followers_of_somebody_else_reveals_no_reply(site):
    node, peer, other = site
    ada, kim = await node.sign_up("ada"), other.actor("kim")
    eve = peer.actor("eve", followers=kim.followers)
    await eve.followed_by(ada)
    await eve.send(node, "Create", post := eve.photo_note())
    await kim.send(node, "Create", kim.note(inReplyTo=post["id"], to=[kim.followers], cc=[]))
    (shown,) = await ada.feed()
    assert not (await ada.call("GET", f"/api/v1/statuses/{shown['id']}/context"))["descendants"]


async def test_below_level_11_an_account_has_the_handle_of_its_server(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 10)
    async with federating(tmp_path, peers=2) as (node, peer, short):
        sam, handle = split(peer, short)
        assert await found(await node.sign_up("ada"), handle) == (sam.id, sam.handle)


async def test_a_domain_may_delegate_webfinger(site):
    node, peer, short = site
    ada, template = await node.sign_up("ada"), f"{peer.url}/.well-known/webfinger?resource={{uri}}"
    short.pages[f"{FINGER}sam@{short.host}"] = 301, {"Location": f"{peer.url}{FINGER}sam@{short.host}"}, b""
    short.pages["/.well-known/host-meta"] = 200, {}, f'<Link rel="lrdd" template="{template}"/>'.encode()
    for name in ("sam", "kim"):
        actor, handle = peer.actor(name), f"{name}@{short.host}"
        del peer.pages[FINGER + actor.handle]
        finger(peer, handle, actor, handle)
        assert await found(ada, handle) == (actor.id, handle)


async def test_unusual_names_and_pages_lead_to_their_accounts(site):
    node, peer, _ = site
    ada = await node.sign_up("ada")
    for number, name in enumerate(("blog.example", "Mary-Ann", "josé")):
        actor = peer.actor(name, id=f"{peer.url}/?author={number}")
        actor.id = actor.document["id"]
        finger(peer, actor.handle, actor, actor.handle)
        assert await actor.local(ada) and (await found(ada, f"@{actor.handle}"))[0] == actor.id
    sam, kim, kind = peer.actor("sam"), peer.actor("kim"), 'type="application/activity+json"'
    peer.pages["/sam"] = 200, {}, f"<link href='/users/sam' rel=alternate {kind}>".encode()
    peer.pages["/kim"] = 200, {"Link": f'<{kim.id}>; rel="alternate"; {kind}', "link": "</>; rel=up"}, b""
    assert [(await found(ada, f"{peer.url}/{name}"))[0] for name in ("sam", "kim")] == [sam.id, kim.id]
    assert typed_handle("acct:Sam@Bücher.example") == "Sam@xn--bcher-kva.example"
    assert typed_url("https://bücher.example/@sam") == "https://xn--bcher-kva.example/@sam"


async def test_the_follow_button_of_another_server_opens_the_account_or_post(site):
    node, peer, _ = site
    ada, sam, page = await node.sign_up("ada"), peer.actor("sam"), "/authorize_interaction?uri="
    post, draft = await ada.post_photo(), await (await node.sign_up("bob")).post_photo(draft="true")
    async with Visitor(node) as browser:

        async def target(uri):
            return (await browser.get(page + quote(uri, ""), 303)).headers["location"]

        (back,) = parse_qs(urlsplit(await target(sam.id)).query)["next"]
        assert not peer.requests
        assert (await browser.sign_in("ada", next=back)).headers["location"] == page + quote(sam.id, "")
        for uri in (sam.id, sam.handle, f"@{sam.handle}", f"acct:{sam.handle}"):
            assert await target(uri) == f"/@{sam.handle}"
        assert await target(actor_of(node, ada)) == await target(f"{base_of(node)}/@ada/?x") == "/@ada"
        assert await target(note_of(node, post)) == f"/p/{post['id']}"
        reply = await ada.call(
            "POST", "/api/v1/statuses", json={"status": "Hi", "in_reply_to_id": post["id"]}
        )
        assert "#comment-" in await target(f"{base_of(node)}/ap/comments/{reply['id']}")
        assert "#comment-" in await target(sam.note(inReplyTo=note_of(node, post))["id"])
        await browser.get(await target(sam.photo_note()["id"]))
        for uri in (
            "",
            "/settings",
            f"{peer.url}/none",
            note_of(node, draft),
            note_of(node, {"id": 2**62 - 1}),
        ):
            assert "private or deleted" in (await browser.get(page + uri, 404)).text
        await set_mode(node, "off")
        assert "connected to other servers" in (await browser.get(page + sam.id, 404)).text
    assert not peer.activities()


async def test_a_server_that_names_no_subject_can_confirm_a_handle(site):
    node, peer, short = site
    ada, sam, handle = await node.sign_up("ada"), peer.actor("sam"), f"sam@{short.host}"
    finger(short, handle, sam, handle)
    assert await found(ada, handle) == (sam.id, sam.handle)
    finger(peer, handle, sam, handle)
    assert await found(ada, handle) == (sam.id, handle)


async def test_an_inbox_on_a_blocked_host_gets_nothing(site):
    node, peer, hoster = site
    ada = await node.sign_up("ada")
    await set_rule(node, hoster.host, "block")
    for actor in (peer.actor("sam", endpoints=None, inbox=f"{hoster.url}/inbox"), peer.actor("tom")):
        await actor.send(node, "Follow", actor_of(node, ada))
    await ada.post_photo()
    await peer.received("Create")
    await node.settled()
    assert not hoster.requests

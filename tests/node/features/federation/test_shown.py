"""How accounts and posts of other servers appear in the web app, both APIs and the other features."""

import pytest

from node.operations.maintenance.check import check
from tests.node.features.federation.peers import actor_of, federating, note_of, set_mode
from tests.node.operations.readers.test_readers import clients, readers, ready  # noqa: F401
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow


def collection(peer, url, items):
    return peer.publish({"id": url, "type": "OrderedCollection", "orderedItems": items})["id"]


async def test_handles_and_urls_are_resolved_and_what_is_opened_is_filled(site):
    node, peer, other = site
    ada, sam, kim = await node.sign_up("ada"), peer.actor("sam", url=f"{peer.url}/@sam"), other.actor("kim")
    old = [sam.photo_note(f"Year {year}", published=f"{year}-05-01T10:00:00Z") for year in (2021, 2020)]
    reply = kim.note("Fine", inReplyTo=old[0]["id"])
    old[0]["replies"] = collection(peer, f"{peer.url}/replies", [reply["id"]])
    collection(peer, f"{sam.id}/outbox", old)
    assert (await node.http.get(f"/@{sam.handle}")).status_code == 404 and not peer.requests

    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        page = (await browser.get(f"/@{sam.handle}")).text
        assert f'href="{peer.url}/@sam"' in page and "without photos" in page and page.count('href="/p/') == 2
        assert "og:title" not in page and "feed.atom" not in page
        account = await ada.call("GET", f"/api/v1/accounts/lookup?acct=@{sam.handle}")
        assert [account[name] for name in ("username", "acct", "uri")] == ["sam", sam.handle, sam.id]
        statuses = await ada.call("GET", f"/api/v1/accounts/{account['id']}/statuses")
        assert [status["uri"] for status in statuses] == [note["id"] for note in old]
        context = await ada.call("GET", f"/api/v1/statuses/{statuses[0]['id']}/context")
        assert [status["uri"] for status in context["descendants"]] == [reply["id"]]
        note = peer.actor("eve").photo_note()
        (post,) = (await ada.call("GET", "/v1/search", params={"q": note["id"]}))["posts"]
        assert f'href="{note["id"]}"' in (await browser.get(f"/p/{post['id']}")).text
        assert f'/@{other.actor("lee").handle}"' in (await browser.get(f"/explore?q=lee@{other.host}")).text

    found = await ada.call(
        "GET", "/api/v2/search", params={"q": other.actor("max").handle, "resolve": "true"}
    )
    assert found["accounts"][0]["username"] == "max"
    note = kim.photo_note()
    found = await ada.call("GET", "/api/v2/search", params={"q": note["id"], "resolve": "true"})
    assert found["statuses"][0]["uri"] == note["id"]
    assert (await ada.call("POST", f"/api/v1/accounts/{account['id']}/follow"))["requested"]

    new = other.actor("new")
    await ada.post_photo(caption=f"With @{new.handle}.")
    (status,) = await ada.call("GET", f"/api/v1/accounts/{ada.id}/statuses")
    (mention,) = status["mentions"]
    assert (mention["acct"], mention["url"]) == (new.handle, new.id) and new.id in status["content"]
    await node.settled()
    assert (await ada.call("GET", "/api/v1/instance"))["stats"]["domain_count"] == 2


async def test_a_post_can_stay_local(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    remote = await sam.followed_by(ada)
    post, draft = await ada.post_photo(local_only="true"), await ada.post_photo(draft="true")
    await ada.call("PATCH", f"/v1/posts/{draft['id']}", json={"local_only": True, "draft": False})
    for local in (post, draft):
        assert (await sam.get(node, note_of(node, local))).status_code == 404
    assert (await ada.ask("PATCH", f"/v1/posts/{post['id']}", json={"local_only": False})).status_code == 409
    body = {"media_ids": [post["media"][0]["id"]], "local_only": True}
    assert (await ada.call("POST", "/api/v1/statuses", json=body))["local_only"]
    sent = await ada.ask("POST", f"/v1/users/{remote}/messages", json={"post_id": post["id"]})
    assert "on another server" in sent.json()["detail"]
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        assert 'name="local_only"' in (await browser.get("/new")).text
        await set_mode(node, "off")
        assert 'name="local_only"' not in (await browser.get("/new")).text


async def test_other_features_leave_remote_content_out_or_handle_it(tmp_path):
    async with federating(tmp_path) as (node, peer):
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        sam = peer.actor("sam", name="Samira", icon=peer.photo())
        user, own = await sam.followed_by(ada), await ada.post_photo()
        await ada.follow(bob), await bob.follow(ada)
        await sam.send(node, "Follow", actor_of(node, ada))
        await sam.send(node, "Create", sam.photo_note("Viaduct #bridge"))
        await sam.send(node, "Create", sam.note("Viaduct too", inReplyTo=note_of(node, own)))
        post = next(post for post in await ada.feed() if post["user"]["id"] == user)
        (comment,) = (await ada.call("GET", f"/v1/posts/{own['id']}/comments"))["comments"]
        await ada.call("POST", f"/v1/posts/{post['id']}/like")
        assert (await node.http.get(post["photo_url"])).status_code == 200
        await node.settled()

        assert [one["id"] for one in (await bob.call("GET", "/v1/search?q=samira"))["people"]] == [user]
        assert (await node.http.get("/v1/search?q=samira")).json()["people"] == []
        for path in (
            *("/v1/search?q=viaduct", "/v1/users", "/explore", "/community", "/tags/bridge", "/sitemap.xml"),
            *("/api/v1/timelines/public", "/api/v1/trends/statuses", "/api/v2/suggestions"),
        ):
            response = await bob.ask("GET", path)
            assert response.status_code in (200, 404) and sam.handle not in response.text, path
        assert (await node.http.get(f"/@{sam.handle}/feed.atom")).status_code == 404
        stats = (await node.http.get("/api/v1/instance")).json()["stats"]
        assert (stats["user_count"], stats["status_count"]) == (2, 1)
        assert (await ada.ask("GET", f"/v1/posts/{post['id']}/download")).status_code == 403

        album = await ada.call("POST", "/v1/albums", json={"title": "Bridges"})
        tag = {"user_id": user, "media_id": own["media"][0]["id"]}
        for refused in (
            await ada.ask("POST", f"/v1/users/{user}/close-friend"),
            await ada.ask("POST", "/v1/conversations", json={"user_ids": [user, bob.id]}),
            await ada.ask("PUT", f"/v1/albums/{album['id']}/contributors/{user}"),
            await ada.ask("PUT", f"/v1/posts/{own['id']}/people", json={"people": [tag]}),
            await node.admin.post(f"/v1/admin/accounts/{user}/role", json={"role": "admin"}),
        ):
            assert refused.status_code == 422 and "on another server" in refused.text, refused.text
        password = await node.admin.post(
            f"/v1/admin/accounts/{user}/password", json={"password": "quiet viaduct at dusk"}
        )
        assert password.status_code == 404

        async def admin(path, **body):
            response = await node.admin.post(f"/v1/admin/{path}", json=body)
            assert response.is_success, (path, response.text)
            await node.settled()
            return response

        async def is_shown():
            return (await node.http.get(post["photo_url"])).status_code == 200

        assert (await node.admin.get(f"/v1/admin/accounts/by-name/{sam.handle}")).json()["id"] == user
        assert (await node.admin.get(f"/v1/admin/posts/{post['id']}/trace")).status_code == 200
        await admin("media/remake")
        hold = (await admin("holds", kind="user", id=user, reason="A court")).json()
        for kind, subject, action in (
            ("post", post["id"], "hide"),
            ("user", user, "limit"),
            ("user", user, "suspend"),
        ):
            decision = (await admin("decisions", kind=kind, id=subject, actions=[action], reason="No")).json()
            assert not await is_shown()
            await admin(f"decisions/{decision['id']}/undo")
            assert await is_shown()
        await ada.call("POST", "/v1/reports", json={"kind": "post", "id": post["id"], "category": "spam"})
        await node.settled()
        (case,) = (await node.admin.get("/v1/admin/cases")).json()["cases"]
        assert "Viaduct" in (await node.admin.get(f"/v1/admin/cases/{case['id']}")).text
        backup = await admin("backups", destination=str(tmp_path / "backup"), passphrase="a long passphrase")
        assert "error" not in backup.text, backup.text
        await admin("decisions", kind="comment", id=comment["id"], actions=["remove"], reason="No")
        await admin("decisions", kind="post", id=post["id"], actions=["delete"], reason="No")
        assert not await is_shown()
        await admin(f"accounts/{user}/delete")
        assert (await node.admin.get(f"/v1/admin/holds/{hold['id']}/evidence")).status_code == 200
    assert check(node.data, lambda *_: None).damage == ()


async def test_reader_processes_hand_over_what_must_be_fetched(tmp_path, readers):  # noqa: F811
    async with federating(tmp_path, "http.processes=2") as (node, peer):
        await ready(readers[-1])
        ada = await node.sign_up("ada")
        async with clients(node, ada, 4) as connections:
            for number, client in enumerate(connections):
                actor = peer.actor(f"sam{number}")
                collection(peer, f"{actor.id}/outbox", [actor.photo_note()])
                user = (await client.get(f"/v1/users/by-name/{actor.handle}")).json()
                (post,) = (await client.get(f"/v1/users/{user['id']}/photos")).json()["photos"]
                assert (await client.get(post["photo_url"])).status_code == 200
                assert "Open the original" in (await client.get(f"/p/{post['id']}")).text


async def test_a_sender_goes_by_the_handle_and_a_profile_names_its_successor(site):
    node, peer, other = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam", name="Ada", movedTo=other.actor("sam").id)
    await sam.send(node, "Create", sam.note("It is me", to=actor_of(node, ada), cc=None))
    (request,) = (await ada.call("GET", "/v1/conversations?requests=true"))["conversations"]
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        page = (await browser.get(f"/messages/{request['id']}")).text
        assert f">{sam.handle}<" in page and ">Ada<" not in page
        assert "has moved" in (await browser.get(f"/@{sam.handle}")).text
        assert "has moved" not in (await browser.get("/@ada")).text

"""What apps ask about the site, accounts, hashtags, notifications and conversations."""

import re

import pytest
import trio

from tests.node.node_fixture import POLL_S, SETTLED_TIMEOUT_S, picture, running

API = "/api/v1"
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z")
FLAGS = (
    *("following", "followed_by", "requested", "blocking", "blocked_by", "muting", "muting_notifications"),
    *("showing_reblogs", "notifying", "domain_blocking", "endorsed"),
)


def has_types(value, **types):
    assert {name: type(value[name]) for name in types} == types


def ids(entities):
    return [entity["id"] for entity in entities]


async def indexed(user, count):
    """Return the public timeline when the search index has so many posts."""
    with trio.fail_after(SETTLED_TIMEOUT_S):
        while len(statuses := await user.call("GET", f"{API}/timelines/public?local=1&only_media=1")) < count:
            await trio.sleep(POLL_S)
    return statuses


async def relation(user, other, verb):
    relationship = await user.call("POST", f"{API}/accounts/{other.id}/{verb}")
    has_types(relationship, id=str, note=str, **dict.fromkeys(FLAGS, bool))
    return {flag for flag in FLAGS if relationship[flag]}


@pytest.mark.slow
async def test_an_app_can_start(node):
    await node.admin.post("/v1/admin/site", json={"name": "Lake", "rules": "1. Be kind\n\n- No ads"})
    old, new = [(await node.http.get(path)).json() for path in (f"{API}/instance", "/api/v2/instance/")]
    has_types(old, uri=str, title=str, description=str, short_description=str, email=str, registrations=bool)
    has_types(old["stats"], user_count=int, status_count=int, domain_count=int)
    has_types(new, domain=str, thumbnail=dict, languages=list)
    has_types(new["configuration"], urls=dict, accounts=dict, statuses=dict, translation=dict, polls=dict)
    assert new["title"] == "Lake" and new["version"].startswith("4.2.0 (compatible; Heliograph ")
    assert [rule["text"] for rule in new["rules"]] == ["Be kind", "No ads"]
    assert old["urls"]["streaming_api"] == node.url.replace("http", "ws")
    assert new["registrations"]["enabled"] is True and new["contact"]["email"] == ""
    assert (await node.http.get(new["thumbnail"]["url"])).headers["content-type"] == "image/png"

    ada = await node.sign_up("ada")
    me = await ada.call("GET", f"{API}/accounts/verify_credentials")
    has_types(me["source"], note=str, fields=list, privacy=str, sensitive=bool)
    assert (await ada.call("GET", f"{API}/preferences"))["posting:default:visibility"] == "public"
    for path in ("v1/custom_emojis", "v1/lists", "v1/filters", "v2/filters", "v1/announcements"):
        assert await ada.call("GET", f"/api/{path}") == []
    refused, unknown = await ada.ask("POST", f"{API}/lists"), await ada.ask("GET", f"{API}/nothing")
    assert (refused.status_code, unknown.status_code) == (422, 404)
    assert refused.json()["error"] and unknown.json()["error"]
    assert unknown.headers["access-control-allow-origin"] == "*"

    both = {"timeline[]": ["home", "notifications"]}
    assert await ada.call("GET", f"{API}/markers", params=both) == {}
    await ada.call("POST", f"{API}/markers", data={"home[last_read_id]": "7"})
    await ada.call("POST", f"{API}/markers", json={"home": {"last_read_id": "9"}})
    home = (await ada.call("GET", f"{API}/markers", params=both))["home"]
    assert (home["last_read_id"], home["version"]) == ("9", 1) and TIME.fullmatch(home["updated_at"])
    assert (await ada.ask("POST", f"{API}/markers", data={"home[last_read_id]": "x"})).status_code == 422


async def test_the_sender_of_mail_is_not_published(tmp_path):
    async with running(tmp_path / "node", "mail.sender=ada@photos.example") as node:
        for path in (f"{API}/instance", "/api/v2/instance"):
            assert "ada@" not in (await node.http.get(path)).raise_for_status().text


@pytest.mark.slow
async def test_private_accounts_blocks_and_mutes(node):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    changed = await ada.call(
        "PATCH", f"{API}/accounts/update_credentials", data={"locked": "true", "note": "<b>"},
        files={"avatar": ("me.jpg", picture(), "image/jpeg")},
    )  # fmt: skip
    assert changed["locked"] and changed["source"]["note"] == "<b>" and "<b>" not in changed["note"]
    assert (await node.http.get(changed["avatar"])).headers["content-type"] == "image/jpeg"
    assert (await bob.call("GET", f"{API}/accounts/lookup?acct=@Ada"))["id"] == ada.id
    assert (await bob.ask("GET", f"{API}/accounts/lookup?acct=ada@elsewhere.example")).status_code == 404
    assert await relation(bob, ada, "follow") == {"requested"}
    assert ids(await ada.call("GET", f"{API}/follow_requests")) == [bob.id]
    assert (await ada.call("POST", f"{API}/follow_requests/{bob.id}/authorize"))["followed_by"]
    await node.settled()
    assert ids(await bob.call("GET", f"{API}/accounts/{ada.id}/followers")) == [bob.id]
    assert await eve.call("GET", f"{API}/accounts/{ada.id}/followers") == []
    assert await relation(ada, bob, "remove_from_followers") == set()
    assert await relation(ada, bob, "mute") == {"muting", "muting_notifications"}
    assert await relation(ada, eve, "block") == {"blocking"}
    assert ids(await ada.call("GET", f"{API}/mutes")) == [bob.id]
    assert ids(await ada.call("GET", f"{API}/blocks")) == [eve.id]
    assert (await ada.call("GET", f"{API}/accounts/{eve.id}"))["username"] == "eve"  # to unblock her
    assert (await eve.ask("GET", f"{API}/accounts/{ada.id}")).status_code == 404
    [hidden] = await eve.call("GET", f"{API}/accounts/relationships", params={"id[]": ada.id})
    assert not any(hidden[flag] for flag in FLAGS)
    assert await relation(ada, eve, "unblock") == await relation(ada, bob, "unmute") == set()

    for user in (ada, eve):
        await relation(user, bob, "follow")
    await node.settled()
    first = await bob.ask("GET", f"{API}/accounts/{bob.id}/followers?limit=1")
    assert ids(first.json()) + ids(await bob.call("GET", first.links["next"]["url"])) == [eve.id, ada.id]


@pytest.mark.slow
async def test_search_hashtags_and_reports(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    public = await ada.post_photo(caption="Dusk #lake")
    private = await ada.post_photo(picture((1, 2, 3)), caption="Dusk at home", audience="followers")
    await node.settled()
    await indexed(bob, 1)

    async def search(text):
        results = await bob.call("GET", "/api/v2/search", params={"q": text})
        has_types(results, accounts=list, statuses=list, hashtags=list)
        return results

    [status] = (await search("dusk"))["statuses"]
    assert ids((await search(f"{node.url}/p/{public['id']}"))["statuses"]) == [status["id"]]
    assert (await search(f"{node.url}/p/{private['id']}"))["statuses"] == []
    assert ids((await search(f"{node.url}/@ada"))["accounts"]) == [ada.id]
    assert [tag["name"] for tag in (await search("#lake"))["hashtags"]] == ["lake"]
    assert ids(await bob.call("GET", f"{API}/accounts/search?q=ad")) == [ada.id]
    assert (await bob.call("POST", f"{API}/tags/Lake/follow"))["following"] is True
    assert [tag["name"] for tag in await bob.call("GET", f"{API}/followed_tags")] == ["lake"]
    assert (await bob.call("POST", f"{API}/tags/lake/unfollow"))["following"] is False
    for path in ("v1/trends/tags", "v1/trends/statuses", "v1/suggestions", "v2/suggestions", "v1/directory"):
        assert isinstance(await bob.call("GET", f"/api/{path}"), list)
    report = {"account_id": ada.id, "status_ids": [status["id"]], "category": "spam"}
    assert (await bob.call("POST", f"{API}/reports", json=report))["target_account"]["id"] == ada.id
    [stored] = (await bob.call("GET", "/v1/reports"))["reports"]
    assert (stored["id"], stored["category"]) == (public["id"], "spam")


@pytest.mark.slow
async def test_notifications_and_conversations(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post = await ada.post_photo()
    await ada.follow(bob)
    await bob.follow(ada)
    await bob.call("POST", f"/v1/posts/{post['id']}/like")
    await bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Where?"})
    await node.settled()
    await bob.call("POST", f"/v1/users/{ada.id}/messages", json={"text": "Psst"})
    await node.settled()

    async def listed(**query):
        return await ada.call("GET", f"{API}/notifications", params=query)

    message, comment, like, follow = everything = await listed()
    assert [event["type"] for event in everything] == ["mention", "mention", "favourite", "follow"]
    assert all(
        TIME.fullmatch(event["created_at"]) and event["account"]["id"] == bob.id for event in everything
    )
    assert message["status"]["visibility"] == "direct" and "Where?" in comment["status"]["content"]
    assert ids(await listed(min_id=follow["id"], limit=2)) == ids([comment, like])
    assert ids(await listed(since_id=follow["id"], limit=2)) == ids([message, comment])
    assert (
        ids(await listed(max_id=like["id"])) == ids(await listed(**{"types[]": "follow"})) == [follow["id"]]
    )
    assert (await ada.call("GET", f"{API}/notifications/{like['id']}"))["type"] == "favourite"
    assert (await bob.ask("GET", f"{API}/notifications/{like['id']}")).status_code == 404

    [conversation] = await ada.call("GET", f"{API}/conversations")
    assert conversation["unread"] and ids(conversation["accounts"]) == [bob.id]
    assert conversation["last_status"]["id"] == message["status"]["id"]
    assert not (await ada.call("POST", f"{API}/conversations/{conversation['id']}/read"))["unread"]
    await ada.call("DELETE", f"{API}/conversations/{conversation['id']}")
    await ada.call("POST", f"{API}/markers", data={"notifications[last_read_id]": comment["id"]})
    await ada.call("POST", f"{API}/notifications/{like['id']}/dismiss")
    assert ids(await listed()) == ids([comment, follow])
    await ada.call("POST", f"{API}/notifications/clear")
    assert await listed() == await ada.call("GET", f"{API}/conversations") == []

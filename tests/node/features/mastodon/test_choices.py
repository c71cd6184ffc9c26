"""Each choice about accounts, reports and lists is obeyed, or refused before anything changes."""

import pytest

from tests.node.features.mastodon.test_people import API, ids, indexed
from tests.node.node_fixture import picture

UPDATE = f"{API}/accounts/update_credentials"
ME = f"{API}/accounts/verify_credentials"


async def is_refused(user, method, path, **request):
    answer = await user.ask(method, path, **request)
    return answer.status_code == 422 and bool(answer.json()["error"])


@pytest.mark.slow
async def test_a_refused_choice_changes_nothing(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    before = await ada.call("GET", ME)
    for choice in (
        *("discoverable=false", "bot=1", "hide_collections=true", "fields_attributes[0][name]=Web"),
        *("source[sensitive]=true", "source[language]=de", "source[privacy]=unlisted", "avatar=data:,"),
        *("source[quote_policy]=public", "attribution_domains[]=a.example", "avatar_description=Me"),
    ):
        assert await is_refused(ada, "PATCH", f"{UPDATE}?{choice}", data={"note": "New", "indexable": "0"})
    assert await is_refused(ada, "PATCH", UPDATE, files={"avatar": picture(), "header": picture()})
    assert await ada.call("DELETE", f"{API}/profile/header") == before

    account = f"{API}/accounts/{bob.id}"
    for choice in (
        *("follow?reblogs=false", "follow?notify=true", "follow?languages[]=de"),
        *("mute?notifications=false", "mute?duration=60"),
    ):
        assert await is_refused(ada, "POST", f"{account}/{choice}")
    [relation] = await ada.call("GET", f"{API}/accounts/relationships?id={bob.id}")
    assert not (relation["following"] or relation["muting"])
    assert (await ada.call("POST", f"{account}/follow?reblogs=true&notify=false"))["following"]
    assert (await ada.call("POST", f"{account}/mute?notifications=true&duration=0"))["muting"]
    assert await is_refused(ada, "GET", f"{account}/followers?since_id=1")
    assert await is_refused(ada, "POST", "/api/v2/media", files={"file": picture(), "thumbnail": picture()})
    assert await is_refused(ada, "PUT", f"{API}/media/1", files={"thumbnail": picture()})


@pytest.mark.slow
async def test_whole_forms_can_be_sent_back(node):
    ada = await node.sign_up("ada")

    async def send_back(**changes):
        return await ada.call("PATCH", UPDATE, json=await ada.call("GET", ME) | changes)

    public = await ada.call("GET", ME)
    assert await send_back(fields_attributes=[{"name": "", "value": ""}]) == public
    locked = await send_back(locked=True)
    assert locked["locked"] and locked["noindex"] and not locked["discoverable"]
    assert await send_back() == locked
    assert await is_refused(ada, "PATCH", UPDATE, json={"discoverable": True})
    assert await is_refused(ada, "PATCH", UPDATE, json={"source": {"privacy": "public"}})
    assert await ada.call("PATCH", UPDATE, json={"locked": False}) == public
    assert await send_back(locked=True, discoverable=False) == locked
    assert await is_refused(ada, "PATCH", UPDATE, json={"locked": False, "discoverable": False})
    opened = await send_back(locked=False, discoverable=True)
    assert opened["discoverable"] and opened["source"]["privacy"] == "private"


async def test_indexable_is_the_choice_about_search_engines(node):
    ada = await node.sign_up("ada")
    for is_allowed in (False, True):
        own = await ada.call("PATCH", UPDATE, json={"indexable": is_allowed})
        shown = (await node.http.get(f"{API}/accounts/{ada.id}")).json()
        assert own["source"]["indexable"] == own["indexable"] == shown["indexable"] == is_allowed
        assert shown["noindex"] == ("noindex" in (await node.http.get("/@ada")).text) != is_allowed


async def test_moderators_get_the_rules_of_a_report(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await node.admin.post("/v1/admin/site", json={"rules": "Be kind\nNo ads"})
    path, report = f"{API}/reports", {"account_id": bob.id, "category": "violation", "rule_ids": [2]}
    elsewhere = {"forward": True, "forward_to_domains": ["a.example"]}
    for change in ({"rule_ids": [3]}, {"category": "dull"}, {"comment": 1000 * "x"}, elsewhere):
        assert await is_refused(ada, "POST", path, json=report | change)
    sent = await ada.call("POST", path, json=report | {"forward": True})
    assert (sent["category"], sent["rule_ids"], sent["forwarded"]) == ("violation", ["2"], False)
    await node.settled()
    [case] = (await node.admin.get("/v1/admin/cases")).json()["cases"]
    assert "§2 No ads" in (await node.admin.get(f"/v1/admin/cases/{case['id']}")).text
    assert await is_refused(ada, "POST", path, json=report | {"comment": "And more"})


@pytest.mark.slow
async def test_only_members_report_a_direct_status(node):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    sent = await ada.call("POST", f"{API}/statuses", json={"status": "@bob Buy", "visibility": "direct"})
    await node.settled()
    report = {"account_id": ada.id, "status_ids": [sent["id"]]}
    assert (await eve.ask("POST", f"{API}/reports", json=report)).status_code == 404
    await bob.call("POST", f"{API}/reports", json=report)
    [stored] = (await bob.call("GET", "/v1/reports"))["reports"]
    assert (stored["kind"], stored["id"]) == ("message", sent["id"])


@pytest.mark.slow
async def test_filters_and_orders_of_lists(node):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    for author in (ada, bob, ada):
        await author.post_photo(caption="Dusk")
    await node.settled()
    third, second, first = ids(await indexed(ada, 3))
    for query, statuses in {
        "": [third, second, first],
        f"&max_id={third}&limit=1": [second],
        f"&min_id={second}": [third],
        f"&account_id={bob.id}": [second],
        "+from:bob": [second],
        "+from:me": [third, first],
        "+from:nobody": [],
    }.items():
        assert ids((await ada.call("GET", f"/api/v2/search?type=&q=dusk{query}"))["statuses"]) == statuses
    assert await is_refused(ada, "GET", "/api/v2/search?q=dusk&type=places")
    assert ids(await ada.call("GET", f"{API}/directory?order=new")) == [eve.id, bob.id, ada.id]
    assert ids(await ada.call("GET", f"{API}/directory?order=active")) == [ada.id, bob.id, eve.id]

    for name in ("bay", "lake", "sea"):
        await ada.call("POST", f"{API}/tags/{name}/follow")
    page = await ada.ask("GET", f"{API}/followed_tags?limit=2")
    last = await ada.ask("GET", page.links["next"]["url"])
    assert [tag["name"] for tag in page.json() + last.json()] == ["bay", "lake", "sea"] and not last.links

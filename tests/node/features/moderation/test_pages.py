"""Reporting, the moderators' queue, decisions and appeals, with forms that work without scripts."""

import re

import pytest

from node.features.moderation import legal_hold_commands
from tests.node.features.sign_up.test_pages import admin_visitor
from tests.node.node_fixture import picture
from tests.node.web.visitors import Elements, Visitor

QUEUE = "/admin/queue"


def links(html, start):
    return [one["href"] for one in Elements(html).named("a") if one.get("href", "").startswith(start)]


@pytest.mark.slow
async def test_reports_lead_to_a_decision_and_an_appeal(node):
    ada, _ben = await node.sign_up("ada"), await node.sign_up("ben")
    posts = [
        (await ada.post_photo(picture(colour), caption=f"Buy <this> {colour}"))["id"]
        for colour in ("red", "blue")
    ]
    async with Visitor(node) as root, Visitor(node) as ben, Visitor(node) as visitor:
        await admin_visitor(node, root)
        await ben.sign_in("ben")
        for post in posts:
            page = f"/p/{post}/report"
            assert page in links((await ben.get(f"/p/{post}")).text, "/p/")
            assert (await ben.send(page, page)).status_code == 422  # without a reason
            sent = await ben.send(page, page, category="spam", text="<b>again</b>")
            assert sent.status_code == 200 and "Thank you" in sent.text
        await node.settled()
        own = "/@ben/report"
        assert (await ben.send(own, own, category="spam")).status_code == 404

        assert "Queue: 1 open case" in (await root.get("/settings")).text
        assert "open case" not in (await ben.get("/settings")).text
        [case] = links((await root.get(QUEUE)).text, f"{QUEUE}/")
        html = (await root.get(case)).text
        assert html.count("Buy &lt;this&gt;") == 2 and "&lt;b&gt;again&lt;/b&gt;" in html
        boxes = {one["name"]: "on" for one in Elements(html).named("input") if "item-" in one.get("name", "")}
        shown = re.search(r'name="shown" value="([^"]+)"', html)[1]
        form = {**boxes, "shown": shown, "reason": "It is spam."}
        nothing = await root.send(case, case, do="decide", **form)
        assert nothing.status_code == 422 and "Choose what to do" in nothing.text
        decided = await root.send(case, case, do="decide", content="remove", account="suspend", **form)
        assert decided.status_code == 303
        assert not links((await root.get(QUEUE)).text, f"{QUEUE}/")
        await ben.get(f"/p/{posts[0]}", 404)
        await node.settled()
        assert "The moderators agreed" in (await ben.get("/settings/decisions")).text

        refused = await visitor.sign_in("ada")
        access = refused.headers["location"]
        page = (await visitor.get(access)).text
        assert "Your account is suspended." in page and "It is spam." in page
        [action] = [one["action"] for one in Elements(page).named("form") if "/decisions/" in one["action"]]
        appealed = await visitor.http.post(action, data={"text": "It is <art>."})
        assert appealed.status_code == 303
        assert "haven’t answered" in (await visitor.get(appealed.headers["location"])).text

        html = (await root.get(case)).text
        assert "It is &lt;art&gt;." in html
        shown = re.search(r'name="shown" value="([^"]+)"', html)[1]
        granted = await root.send(
            case, case, do="restore", reason="Sorry.", shown=shown, **{f"item-{shown}": "on"}
        )
        assert granted.status_code == 303, granted.text
        assert (await visitor.sign_in("ada")).headers["location"] == "/"
        assert "/settings/decisions" in links((await visitor.get("/notifications")).text, "/settings/")
        await ben.get(f"/p/{posts[0]}")
        assert "Undone" in (await root.get("/admin/decisions")).text


@pytest.mark.slow
async def test_moderators_delete_an_event_that_was_reported(node):
    ada, mod, _ben = [await node.sign_up(name) for name in ("ada", "mod", "ben")]
    await node.admin.post(f"/v1/admin/accounts/{mod.id}/role", json={"role": "moderator"})
    new = {"title": "Cheap <watches>", "text": "Buy!", "starts_at": "2099-01-02T18:00:00Z", "seats": 9}
    made = await ada.call("POST", "/v1/booking/events", json=new)
    event = f"/events/{made['id']}"
    report, removal = f"{event}/report", f"/admin/remove{event.replace('events', 'event')}"
    async with Visitor(node) as moderator, Visitor(node) as ben:
        await moderator.sign_in("mod")
        await ben.sign_in("ben")
        html = (await ben.get(event)).text
        assert report in links(html, "/events/") and not links(html, "/admin/")
        assert "Thank you" in (await ben.send(report, report, category="spam")).text
        await ben.get(removal, 404)
        await node.settled()
        [case] = links((await moderator.get(QUEUE)).text, f"{QUEUE}/")
        html = (await moderator.get(case)).text
        assert "Cheap &lt;watches&gt;" in html and "also deletes the bookings" in html
        assert removal in links((await moderator.get(event)).text, "/admin/")
        assert (await moderator.send(removal, removal, reason=" ")).status_code == 422
        assert "Removed" in (await moderator.send(removal, removal, reason="Only ads.")).text
        await ben.get(event, 404)
        await moderator.get(removal, 404)
        assert "doesn’t exist any more" in (await moderator.get(case)).text


@pytest.mark.slow
async def test_all_accounts_of_a_network_are_one_case(node):
    accused = await node.sign_up("ada")
    for name in ("ben", "cem"):
        await node.sign_up(name)
    async with Visitor(node) as root, Visitor(node) as eve:
        await admin_visitor(node, root)
        await eve.sign_up("eve")
        sent = await eve.send("/@ada/report", "/@ada/report", category="spam")
        assert sent.status_code == 200, sent.text
        await node.settled()  # the report is a message to another partition
        [case] = links((await root.get(QUEUE)).text, f"{QUEUE}/")
        assert "All 4 accounts from this network" in (await root.get(case)).text
        made = await root.send(case, f"{QUEUE}/group", group=f"network-{accused.id}")
        group = made.headers["location"]
        html = (await root.get(group)).text
        assert all(f"@{name}" in html for name in ("ada", "ben", "cem", "eve"))
        form = {"do": "decide", "account": "suspend", "reason": "Fake.", "shown": ""}
        assert (await root.send(group, group, **form)).status_code == 303
        await node.settled()
        await root.get("/@ben", 404)


@pytest.mark.slow
async def test_the_case_of_a_reported_person_shows_their_private_posts(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    await ada.post_photo(picture("red"), caption="Only for <friends>")
    await ben.call("POST", "/v1/reports", json={"kind": "user", "id": ada.id, "category": "harassment"})
    await node.settled()
    async with Visitor(node) as root, Visitor(node) as visitor:
        await admin_visitor(node, root)
        [case] = links((await root.get(QUEUE)).text, f"{QUEUE}/")
        html = (await root.get(case)).text
        assert "Only for &lt;friends&gt;" in html and "/@ada" in links(html, "/@")
        [photo] = [one["src"] for one in Elements(html).named("img") if "/media/" in one["src"]]
        assert (await visitor.get(photo)).headers["content-type"] == "image/jpeg"
        await visitor.get(photo.partition("?")[0], 404)


@pytest.mark.slow
async def test_a_reported_message_is_shown_with_those_around_it_and_can_be_removed(node):
    ada, recipient = await node.sign_up("ada"), await node.sign_up("ben")
    async with Visitor(node) as root, Visitor(node) as ben:
        await admin_visitor(node, root)
        await ben.sign_in("ben")
        path = f"/v1/users/{recipient.id}/messages"
        sent = [await ada.call("POST", path, json={"text": text}) for text in ("Before", "<b>Pay!", "After")]
        talk = f"/messages/{sent[0]['conversation_id']}"
        page = f"{talk}/report?message={sent[1]['id']}"
        assert page in links((await ben.get(talk)).text, talk)
        assert (await ben.send(page, page, category="spam")).status_code == 200
        await node.settled()
        [case] = links((await root.get(QUEUE)).text, f"{QUEUE}/")
        html = (await root.get(case)).text
        assert "@ada: Before" in html and "<mark>&lt;b&gt;Pay!</mark>" in html and "@ada: After" in html
        boxes = {one["name"]: "on" for one in Elements(html).named("input") if "item-" in one.get("name", "")}
        shown = re.search(r'name="shown" value="([^"]+)"', html)[1]
        form = {**boxes, "shown": shown, "reason": "It is spam."}
        assert (await root.send(case, case, do="decide", content="remove", **form)).status_code == 303
        await node.settled()
        html = (await ben.get(talk)).text
        assert "Before" in html and "Pay!" not in html and "After" in html


@pytest.mark.slow
async def test_moderators_read_the_texts_that_wait_for_them(node):
    words = {"words": [{"entry": "blurb"}]}
    assert (await node.admin.post("/v1/admin/forbidden-words", json=words)).status_code == 204
    ada = await node.sign_up("ada")
    await ada.call("PATCH", "/v1/users/me", json={"bio": "My <blurb> is long."})
    await node.settled()
    async with Visitor(node) as root:
        await admin_visitor(node, root)
        [case] = links((await root.get(QUEUE)).text, f"{QUEUE}/")
        assert "My &lt;blurb&gt; is long." in (await root.get(case)).text


@pytest.mark.slow
async def test_several_cases_are_decided_at_once(node):
    ben = await node.sign_up("ben")
    for name in ("ada", "cem"):
        post = (await (await node.sign_up(name)).post_photo())["id"]
        await ben.call("POST", "/v1/reports", json={"kind": "post", "id": post, "category": "spam"})
        await node.settled()
    async with Visitor(node) as root:
        await admin_visitor(node, root)
        html = (await root.get(QUEUE)).text
        boxes = {one["name"]: "on" for one in Elements(html).named("input") if "case-" in one.get("name", "")}
        assert len(boxes) == 2
        refused = await root.send(QUEUE, QUEUE, do="decide", content="remove", reason="", **boxes)
        assert refused.status_code == 422 and "Write a reason" in refused.text
        assert (await root.send(QUEUE, QUEUE, do="decide", reason="Spam.")).status_code == 422
        decided = await root.send(QUEUE, QUEUE, do="decide", content="remove", reason="Spam.", **boxes)
        assert decided.status_code == 303
        assert "Nothing to decide." in (await root.get(QUEUE)).text
    assert (await node.http.get(f"/v1/posts/{post}")).status_code == 404


async def test_only_moderators_see_the_queue(node):
    await node.sign_up("ada")
    async with Visitor(node) as ada, Visitor(node) as mo:
        await ada.sign_in("ada")
        await ada.get(QUEUE, 404)
        await ada.get("/admin/decisions", 404)
        body = {"username": "mo", "password": "a good long one", "role": "moderator"}
        assert (await node.admin.post("/v1/admin/accounts", json=body)).status_code == 201
        await mo.sign_in("mo", "a good long one")
        assert "Nothing to decide." in (await mo.get(QUEUE)).text
        assert QUEUE in links((await mo.get("/settings")).text, "/admin/")
        await mo.get("/admin/site", 404)


@pytest.mark.slow
async def test_admins_keep_evidence_and_decide_how_long_data_is_stored(node, monkeypatch):
    ada = await node.sign_up("ada")
    post = (await ada.post_photo(caption="<Illegal>"))["id"]
    async with Visitor(node) as root, Visitor(node) as mo, Visitor(node) as ben:
        await admin_visitor(node, root)
        body = {"username": "mo", "password": "a good long one", "role": "moderator"}
        assert (await node.admin.post("/v1/admin/accounts", json=body)).status_code == 201
        await mo.sign_in("mo", "a good long one")
        await ben.sign_up("ben")
        await ben.send(f"/p/{post}/report", f"/p/{post}/report", category="hate")
        await node.settled()
        [case] = links((await root.get(QUEUE)).text, f"{QUEUE}/")
        assert "Keep as evidence" not in (await mo.get(case)).text
        await mo.get("/admin/legal", 404)
        html = (await root.get(case)).text
        choices = [one["value"] for one in Elements(html).named("input") if one.get("name") == "what"]
        assert choices == [f"post-{post}", f"user-{ada.id}"]
        holds = "/admin/legal/holds"
        assert (await root.send(case, holds, what=choices[0], days="90", reason=" ")).status_code == 422
        assert (await root.send(case, holds, what="x-1", days="90", reason="a")).status_code in (404, 422)
        made = await root.send(case, holds, what=choices[0], days="90", reason="<Police>, 17/26")
        assert made.status_code == 303, made.text
        assert "&lt;Police&gt;" in (await root.get(case)).text
        monkeypatch.setattr(legal_hold_commands, "HOLDS_MAX", 1)
        refused = await root.send(case, holds, what=choices[1], days="90", reason="One too many")
        assert refused.status_code == 422 and "the list is full" in refused.text
        await ada.call("DELETE", f"/v1/posts/{post}")
        html = (await root.get("/admin/legal")).text
        [package] = links(html, "/v1/admin/holds/")
        assert (await root.get(package)).content.startswith(b"PK")
        await mo.get(package, 403)
        [end] = [one["action"] for one in Elements(html).named("form") if one["action"].endswith("/end")]
        assert (await root.send("/admin/legal", end)).status_code == 303
        html = (await root.get("/admin/legal")).text
        assert "Nothing is kept as evidence." in html and 'value="7"' in html
        wanted = {"addresses_days": "3", "log_days": "0", "decisions_days": "400"}
        retention = "/admin/legal/retention"
        wrong = await root.send("/admin/legal", retention, **{**wanted, "log_days": "4000"})
        assert wrong.status_code == 422 and 'value="4000"' in wrong.text
        assert (await root.send("/admin/legal", retention, **wanted)).status_code == 303
        log = (await root.get("/admin/log")).text
        assert "deleted after 3 days" in log and "Evidence downloaded:" in log


@pytest.mark.slow
async def test_moderators_decide_only_what_they_have_seen(node):
    ada, mod, ben = [await node.sign_up(name) for name in ("ada", "mod", "ben")]
    await node.admin.post(f"/v1/admin/accounts/{mod.id}/role", json={"role": "moderator"})
    posts = [(await ada.post_photo(picture((n, 9, 9))))["id"] for n in range(3)]

    async def report(post):
        await ben.call("POST", "/v1/reports", json={"kind": "post", "id": post, "category": "spam"})
        await node.settled()

    await report(posts[0])
    async with Visitor(node) as moderator:
        await moderator.sign_in("mod")
        [case] = links((await moderator.get(QUEUE)).text, f"{QUEUE}/")
        form = {"shown": posts[0], f"item-{posts[0]}": "on", "content": "remove", "reason": "Spam."}
        await report(posts[1])  # while the page is open
        assert (await moderator.send(case, case, do="decide", **form)).status_code == 303
        await ben.call("GET", f"/v1/posts/{posts[1]}")
        late = await moderator.send(case, case, do="decide", **form)
        assert late.status_code == 422 and "Somebody else has decided this" in late.text

        page = f"/admin/remove/post/{posts[2]}"
        assert page in links((await moderator.get(f"/p/{posts[2]}")).text, "/admin/")
        assert "Removed" in (await moderator.send(page, page, reason="Only ads.")).text
        assert (await ben.ask("GET", f"/v1/posts/{posts[2]}")).status_code == 404
        root = await node.sign_up("root")
        await node.admin.post(f"/v1/admin/accounts/{root.id}/role", json={"role": "admin"})
        page = f"/admin/remove/post/{(await root.post_photo())['id']}"
        refused = await moderator.send(page, page, reason="Only ads.")
        assert refused.status_code == 422 and "Only another admin can decide" in refused.text

"""Reports of entries by voters and judges, and what moderators do about them."""

import pytest

from tests.node.features.contests.clubs import enter
from tests.node.features.contests.entrants import club, moderate, uploads_of
from tests.node.web.visitors import Visitor

REPORT = {"category": "copyright", "text": "From a calendar"}


async def open_cases(node):
    await node.settled()
    cases = (await node.admin.get("/v1/admin/cases")).json()["cases"]
    return [(await node.admin.get(f"/v1/admin/cases/{case['id']}")).json() for case in cases]


async def decide(node, case, action):
    body = {"actions": [action], "reason": "Rule 1"}
    (await node.admin.post(f"/v1/admin/cases/{case['case']['id']}/decide", json=body)).raise_for_status()
    await node.settled()


@pytest.mark.slow
@pytest.mark.parametrize(("action", "status"), [("hide", 404), ("remove", 404), ("sensitive", 200)])
async def test_moderators_see_the_entry_and_the_reporter_gets_no_answer(node, action, status):
    host, ada, contest = await club(node, judging="members")
    bob, entry = await node.sign_up("bob"), await enter(ada, contest, "Rain", description="Drops")
    path = f"{contest}/entries/{entry['id']}/reports"
    assert (await bob.ask("POST", path, json=REPORT)).status_code == 404
    await host.call("POST", f"{contest}/close")
    assert (await ada.ask("POST", path, json=REPORT)).status_code == 403
    assert (await node.http.post(path, json=REPORT)).status_code == 401
    await ada.call("POST", f"/v1/users/{bob.id}/block")
    answer = await bob.ask("POST", path, json=REPORT)
    assert answer.status_code == 204 and ">" not in answer.headers["heliograph-token"]
    [case] = await open_cases(node)
    [item] = case["items"]
    assert item["entry"] == {"title": "Rain", "description": "Drops"} and item["reports"][0]["by"] == "bob"
    assert (await node.http.get(item["post"]["media"][0]["urls"]["large"]["jpeg"])).status_code == 200
    await decide(node, case, action)
    assert (await bob.ask("GET", entry["photo_url"])).status_code == status
    [report] = (await bob.call("GET", "/v1/reports"))["reports"]
    assert (report["kind"], report["id"], report["answer"]) == ("entry", entry["id"], "sent")
    assert "report" not in (await bob.ask("GET", "/v1/notifications")).text
    await bob.ask("POST", path, json=REPORT)
    assert not await open_cases(node)


@pytest.mark.slow
async def test_a_judge_reports_once_through_the_form(node):
    host, ada, contest = await club(node)
    entry = await enter(ada, contest, "Rain")
    judge = await host.call("POST", f"{contest}/judges", json={"name": "Jo"})
    await host.call("POST", f"{contest}/close")
    await node.admin.post(f"/v1/admin/accounts/{host.id}/role", json={"role": "moderator"})
    page = f"{contest.removeprefix('/v1')}/entries/{entry['id']}/report?judge_token={judge['token']}"
    async with Visitor(node) as browser, Visitor(node) as moderator:
        assert f'action="{page}"' in (await browser.get(page)).text
        assert (await browser.http.post(page, data={"text": "No category"})).status_code == 422
        assert "Thank you" in (await browser.http.post(page, data=REPORT)).text
        [case] = await open_cases(node)
        await moderator.sign_in("host")
        assert "Rain" in (await moderator.get(f"/admin/queue/{case['case']['id']}")).text
        await decide(node, case, "dismiss")
        await browser.http.post(page, data=REPORT)
        assert not await open_cases(node)
        await host.call("DELETE", f"{contest}/judges/{judge['id']}/link")
        assert (await browser.http.post(page, data=REPORT)).is_client_error


async def test_withdrawing_keeps_a_removed_photo_for_the_appeal(node):
    _, ada, contest = await club(node)
    entry, [post] = await enter(ada, contest, "Rain"), await uploads_of(ada)
    await moderate(node, "remove", post["id"])
    [own] = (await ada.call("GET", f"{contest}/entries"))["entries"]
    assert own["details"]["withheld"] and (await ada.ask("GET", own["photo_url"])).status_code == 404
    await ada.call("DELETE", f"{contest}/entries/{entry['id']}")
    [decision] = (await ada.call("GET", "/v1/decisions"))["decisions"]
    (await node.admin.post(f"/v1/admin/decisions/{decision['id']}/undo")).raise_for_status()
    assert await uploads_of(ada, unused="true")

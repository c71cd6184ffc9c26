"""Judges, voters and organisers give marks, through the API and the plain form."""

import re

import pytest

from node.runtime.rate_limits import MARKS_FACTOR
from tests.node.features.contests.clubs import enter, in_days, mark, new_contest
from tests.node.web.visitors import Visitor


async def closed_contest(node, titles=("Swan", "Duck", "Coot"), **fields):
    """Return the organiser, the entrant, the contest, and its entries' ids in the running order."""
    ada, ben = await node.sign_up("ada"), await node.sign_up("benedikt")
    contest = await new_contest(ada, **fields)
    for title in titles:
        await enter(ben, contest, title)
    await node.settled()
    await ada.call("POST", f"{contest}/close")
    return (
        ada,
        ben,
        contest,
        [entry["id"] for entry in (await ada.call("GET", f"{contest}/marks"))["entries"]],
    )


async def add_judge(organiser, contest, name="Jo"):
    return await organiser.call("POST", f"{contest}/judges", json={"name": name})


async def marks_of(user, contest, **query):
    entries = (await user.call("GET", f"{contest}/marks", params=query))["entries"]
    return [(entry["mark"], entry["comment"], entry["held"]) for entry in entries]


async def forbid(node, word):
    words = {"words": [{"entry": word, "action": "reject"}]}
    (await node.admin.post("/v1/admin/forbidden-words", json=words)).raise_for_status()


async def put(user, contest, *lines, **fields):
    return (await user.ask("PUT", f"{contest}/marks", json={"marks": lines, **fields})).status_code


@pytest.mark.slow
async def test_each_judge_of_a_panel_has_their_own_sheet(node):
    ada, ben, contest, [swan] = await closed_contest(node, ["Swan"], half_marks=True, mark_min=0)
    jo, kim = await add_judge(ada, contest), await add_judge(ada, contest, "Kim")
    await node.admin.post("/v1/admin/site", json={"readers": "members"})
    path, body = f"{contest}/marks?judge_token={jo['token']}", {"marks": [{"entry_id": swan, "mark": 0}]}
    answer = await node.http.put(path, json=body)
    assert answer.status_code == 204
    assert int(answer.headers["RateLimit-Limit"]) == MARKS_FACTOR * node.settings.limits.writes_count
    await ben.call("PUT", path, json={"marks": [{"entry_id": swan, "comment": " Soft ", "held": True}]})
    assert await put(ada, contest, {"entry_id": swan, "mark": 17.5}) == 422
    assert await put(ada, contest, {"entry_id": swan, "mark": 17.5}, judge_id=kim["id"]) == 204
    assert await marks_of(ada, contest, judge_token=jo["token"]) == [(0, "Soft", True)]
    assert await marks_of(ada, contest, judge_id=kim["id"]) == [(17.5, "", False)]
    assert (await node.http.get(f"{path}&judge_id={kim['id']}")).status_code == 403
    assert (await node.http.put(path, json={**body, "judge_id": kim["id"]})).status_code == 403
    assert (await node.http.put(f"{contest}/marks", json=body)).status_code == 401
    assert (await ben.ask("GET", f"{contest}/marks")).status_code == 403
    assert await put(ben, contest, *body["marks"]) == 403

    await ada.call("POST", f"{contest}/end-marking")
    assert (await node.http.put(path, json=body)).status_code == 204  # it may have waited on a device
    await ada.call("POST", f"{contest}/publish")
    assert (await node.http.put(path, json=body)).status_code == 410
    assert await put(ada, contest, {"entry_id": swan, "mark": None}, judge_id=jo["id"]) == 204
    assert await marks_of(ada, contest, judge_id=jo["id"]) == [(None, "Soft", True)]


@pytest.mark.slow
async def test_a_bad_change_saves_nothing_and_an_empty_ballot_fixes_no_terms(node):
    ada, _, contest, [first, second, dropped] = await closed_contest(node)
    await forbid(node, "casino")
    await ada.call("PUT", f"{contest}/entries/{dropped}/decision", json={"status": "dropped"})
    good = {"entry_id": first, "mark": 12}
    for bad in [{"comment": "casino"}, *({"mark": points} for points in (0, 21, 7.5, 7.1, -0.5, 1e308))]:
        assert await put(ada, contest, good, {"entry_id": second, **bad}) == 422
    assert await put(ada, contest, good, {"entry_id": dropped, "mark": 3}) == 404
    assert await marks_of(ada, contest) == [(None, "", False)] * 2
    assert (await ada.call("GET", contest))["judges"] == []

    await mark(ada, contest, {first: None}, comment="Soft")
    assert (await ada.ask("PATCH", contest, json={"deadline": in_days(5)})).status_code == 409
    await mark(ada, contest, {first: None}, comment="")
    await ada.call("PATCH", contest, json={"deadline": in_days(5)})
    assert await put(ada, contest, good) == 409


@pytest.mark.slow
async def test_a_ballot_is_secret_and_only_for_the_entries_of_others(node):
    cyd = await node.sign_up("cyd")
    ada, ben, contest, entries = await closed_contest(node, judging="members", ballot_percent=50)
    line = {"entry_id": entries[0], "mark": 9}
    assert [await put(user, contest, line) for user in (ada, ben, cyd, cyd)] == [403, 403, 204, 204]
    assert await put(await node.sign_up("late"), contest, line) == 403
    assert await put(cyd, contest, {**line, "comment": "Mine"}) == 422
    assert await marks_of(ben, contest) == []
    assert await marks_of(ada, contest) == [(None, "", False)] * 3
    for user in (ada, ben):
        assert (await user.ask("GET", f"{contest}/marks?judge_id={cyd.id}")).status_code == 403
    assert (await ada.call("GET", contest))["voter_count"] == 1

    page = await cyd.call("GET", f"{contest}/marks?limit=2")
    assert page["progress"] == {"entry_count": 3, "mark_count": 1, "marks_needed": 2}
    await mark(cyd, contest, {entries[0]: None})
    assert (await ada.call("GET", contest))["voter_count"] == 0
    await ben.call("DELETE", f"{contest}/entries/{page['entries'][0]['id']}")
    rest = await cyd.call("GET", f"{contest}/marks", params={"cursor": page["next_cursor"]})
    assert sorted(entry["id"] for entry in page["entries"] + rest["entries"]) == sorted(entries)


@pytest.mark.slow
async def test_voters_begin_at_different_entries(node):
    voters = [await node.sign_up(f"voter{number}") for number in range(16)]
    _, _, contest, _ = await closed_contest(node, judging="members")
    assert len({(await voter.call("GET", f"{contest}/marks"))["entries"][0]["id"] for voter in voters}) > 1


@pytest.mark.slow
async def test_a_judge_marks_without_scripts(node, capsys):
    ada, _, contest, entries = await closed_contest(node)
    jo = await add_judge(ada, contest)
    await forbid(node, "casino")
    async with Visitor(node) as judge:

        async def send(number, **fields):
            data = {"entry_id": entries[number - 1], **fields}
            return (
                await judge.http.post(f"{jo['path']}&number={number}", data=data, follow_redirects=True)
            ).text

        def shown(html):
            return entries.index(re.search(r'name="entry_id" value="(\d+)"', html)[1]) + 1

        assert "All changes are saved" in await send(1, mark="17", held="on", comment="Soft")
        page = await judge.get(jo["path"])
        assert shown(page.text) == 2 and page.headers["Cache-Control"] == "no-store"
        assert shown(await send(3, go="previous")) == 2
        assert shown(await send(2, go="next", show="held")) == 1
        assert shown(await send(3, go="next", show="unmarked")) == 2
        assert "A casino</textarea>" in await send(2, mark="4", comment="A casino")
        assert "Enter a whole number from 1 to 20." in await send(3, mark="21")
        assert await marks_of(ada, contest) == [(17, "Soft", True), (4, "", False), (None, "", False)]
        await ada.call("DELETE", f"{contest}/judges/{jo['id']}/link")
        assert "Ask the organisers" in (await judge.get(jo["path"], 410)).text
    assert jo["token"] not in "".join(capsys.readouterr())


@pytest.mark.parametrize(
    ("judging", "sentence"), [("judges", "Members do not vote"), ("members", "cannot vote")]
)
async def test_the_page_says_why_a_member_cannot_mark(node, judging, sentence):
    ada = await node.sign_up("ada")
    closed, running = await new_contest(ada, judging=judging), await new_contest(ada)
    await ada.call("POST", f"{closed}/close")
    async with Visitor(node) as late:
        await late.sign_up("late")
        assert sentence in (await late.get(f"{closed[3:]}/marking", 403)).text
        assert "still open" in (await late.get(f"{running[3:]}/marking", 409)).text
        assert (await late.http.post(f"{running[3:]}/marking", data={"entry_id": 1})).status_code == 403

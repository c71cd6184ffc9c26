"""Searches all that a judge or a voter gets before the results for anything that identifies an author."""

import re
from collections import defaultdict

import pytest
from blake3 import blake3

from node.http.routes import PARAMETER
from node.social.media import blob_visibility
from node.social.records import MEDIA
from storage.ids import partition_of
from tests.node.all_routes import API, WEB_APP
from tests.node.features.contests.clubs import enter, mark, new_contest
from tests.node.features.contests.entrants import CREATOR, archive_file, club, credited, moderate, uploads_of
from tests.node.features.member_groups.groups import new_group, page_of
from tests.node.features.site.test_admin_api import admin_of
from tests.node.features.visibility.crawl import files_in
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow
ROUTES = [route for routes in (*API, *WEB_APP) for route, _ in routes.handlers if "/contests" in route.path]
QUERIES = ({}, {"all": "true"}, {"preview": "true"}, {"limit": "1"})
OWN_PAGES = ("/", "/notifications", "/v1/notifications", "/v1/reports", "/settings/decisions")
FILE_NAME = "DSC_zebra"


async def enter_authors(node, contest, bystanders, group=None):
    """Return two authors and their entries: an upload, and the copy of a public post with credits."""
    authors, taken = [], {partition_of(int(user.id)) for user in bystanders}
    for number in range(100):  # tokens may name the partitions of the bystanders
        user = await node.sign_up(f"xanthippe{number}")
        authors += [user] if partition_of(int(user.id)) not in taken else []
        if len(authors) == 2:
            break
    for author in authors:
        if group:
            await author.call("PUT", f"{group.path}/membership")
        await author.call("PATCH", "/v1/users/me", json={"display_name": CREATOR})
        await author.call("PATCH", "/v1/users/me/preferences", json={"keep_credits": True})
    post, files = await authors[1].post_photo(credited("navy")), {"photo": (f"{FILE_NAME}.jpg", credited())}
    assert CREATOR.encode() in (await node.http.get(post["media"][0]["urls"]["large"]["jpeg"])).content
    return authors, [
        await authors[0].call("POST", f"{contest}/uploads", files=files, data={"title": "Rain"}),
        await authors[1].call("POST", f"{contest}/entries", json={"title": "Snow", "post_id": post["id"]}),
    ]


def identifiers(services, authors):
    texts = {CREATOR, FILE_NAME}
    with services.database.read() as rows:
        for author in authors:
            texts |= {author.name, author.id}
            for key, medium in MEDIA.scan(rows, int(author.id)):
                texts |= {*map(str, (key.media, *medium.posts)), medium.placeholder}
                texts |= {blob.hex()[:16] for blob in blob_visibility(medium)}
    return texts


def leaks(answers, texts):
    return {
        (text, answer.request.method, answer.url.path)
        for answer in answers
        for data in (*files_in(answer), repr(answer.headers.raw).encode())
        for text in texts
        if text.encode() in data
    }


async def walk(browser, ids, entries, *, writes, token=None):
    """Return the responses of all routes of contests that write, or of all that read."""
    answers, csrf = {}, "" if token else await browser.token()
    for route in (route for route in ROUTES if (route.method != "GET") == writes):
        for entry in entries:
            values = defaultdict(lambda: "1", ids, entry_id=entry["id"])
            path = PARAMETER.sub(r"{\2}", route.path).format_map(values)
            fields = {"category": "spam", "marks": [{"entry_id": entry["id"], "mark": 7}], "public": True}
            body = {"data": {"csrf": csrf, "category": "spam", "entry_id": entry["id"], "mark": "7"}}
            if route.body:
                body = {"json": {name: fields[name] for name in fields.keys() & route.body.__struct_fields__}}
            for query in QUERIES[: 1 if writes else None]:
                answer = await browser.http.request(
                    route.method, path, params=query | ({"judge_token": token} if token else {}),
                    headers={"Heliograph-CSRF": csrf}, **(body if writes else {}),
                )  # fmt: skip
                assert not answer.is_server_error, path
                answers[route.method, path, str(query)] = answer
    return answers


def content(answer):
    """Return a response without what differs between any two: cursors, tokens of forms and ids of errors."""
    varying = rb'(cursor=|cursor":"|"(?:csrf|attempt)" \w+=")[^"&]+'
    return answer.status_code, answer.is_success and re.sub(varying, b"", answer.content)


async def check_anonymous(node, services, authors, answers):
    assert not leaks(answers, identifiers(services, authors))
    partitions = {str(partition_of(int(author.id))) for author in authors}
    for answer in answers:
        assert partitions.isdisjoint(re.findall(r"(\d+)[:>]", answer.headers.get("heliograph-token", "")))
    photos = {data for answer in answers for data in files_in(answer) if data.startswith(b"\xff\xd8")}
    assert len(photos) >= len(authors)
    for photo in photos:
        assert (await node.http.get(f"/media/{blake3(photo).hexdigest()}.jpeg")).status_code == 404


@pytest.mark.parametrize("judging", ["judges", "members"])
async def test_no_response_identifies_an_author(started_nodes, node, judging):
    host, voter = await node.sign_up("host"), await node.sign_up("voter")
    await voter.follow(host)
    await host.post_photo()  # an empty feed suggests people with public posts
    season = await host.call("POST", "/v1/contests/seasons", json={"title": "Winter"})
    contest = await new_contest(host, judging=judging, season_id=season["id"])
    ids, token = {"contest_id": contest.rpartition("/")[2], "season_id": season["id"]}, None
    authors, entries = await enter_authors(node, contest, (host, voter))
    async with Visitor(node) as browser, Visitor(node) as organiser:
        if judging == "judges":
            judge = await host.call("POST", f"{contest}/judges", json={"name": "Jo"})
            ids["judge_id"], token = judge["id"], judge["token"]
        else:
            await browser.sign_in("voter")
        walks = [await walk(browser, ids, entries, writes=False, token=token)]
        await host.call("POST", f"{contest}/close")
        walks += [await walk(browser, ids, entries, writes=writes, token=token) for writes in (True, False)]
        assert walks[1]["PUT", f"{contest}/marks", "{}"].is_success
        assert not token or walks[2]["GET", f"{contest}/night.zip", "{}"].is_success
        await node.settled()
        cases = (await node.admin.get("/v1/admin/cases")).json()["cases"]
        assert len(cases) == len(authors)
        await node.admin.post(f"/v1/admin/cases/{cases[0]['id']}/decide", json={"actions": ["dismiss"]})
        await node.settled()
        answers = [await browser.get(path) for path in OWN_PAGES if not token]
        answers += [await archive_file(voter.ask)]
        answers += [await archive_file(node.admin.request, f"/v1/admin/accounts/{voter.id}/archives")]

        await voter.call("POST", f"/v1/users/{authors[0].id}/mute")
        for blocker, blocked in ((voter, authors[0]), (authors[1], voter)):
            await blocker.call("POST", f"/v1/users/{blocked.id}/block")
        await authors[0].call("PATCH", "/v1/users/me", json={"private": True, "members_only": True})
        await moderate(node, "limit", authors[1].id, "user")
        walks += [await walk(browser, ids, entries, writes=writes, token=token) for writes in (False, True)]
        for before, after in ((walks[2], walks[3]), (walks[1], walks[4])):
            for request in before:
                assert content(after[request]) == content(before[request]), request
        await host.call("POST", f"{contest}/end-marking")
        walks += [await walk(browser, ids, entries, writes=False, token=token)]
        answers += [answer for responses in walks for answer in responses.values()]
        await check_anonymous(node, started_nodes[0], authors, answers)

        await organiser.sign_in("host")
        answers, names = (
            (await walk(organiser, ids, entries, writes=False)).values(),
            {CREATOR, authors[0].id},
        )
        assert {text for text, _, _ in leaks(answers, identifiers(started_nodes[0], authors))} > names


@pytest.mark.parametrize("judging", ["judges", "members"])
@pytest.mark.parametrize("departure", ["retire", "delete"])
async def test_a_change_of_organisers_identifies_no_author(started_nodes, node, judging, departure):
    host, voter, heir = [await node.sign_up(name) for name in ("host", "voter", "heir")]
    admin, group = await admin_of(node), await new_group(node, heir, host, voter, joining="open")
    contest = await new_contest(host, judging=judging, group_id=group.id)
    ids = {
        "contest_id": contest.rpartition("/")[2],
        "season_id": (await host.call("GET", contest))["season_id"],
    }
    authors, entries = await enter_authors(node, contest, (host, voter, heir, admin), group)
    judge = await host.call("POST", f"{contest}/judges", json={"name": "Jo"}) if judging == "judges" else {}
    await host.call("POST", f"{contest}/close")
    if not judge:
        await mark(heir, contest, {entry["id"]: 20 for entry in entries})
    await admin.call("POST", f"/v1/admin/accounts/{host.id}/{departure}")
    await node.settled()
    async with Visitor(node) as browser, Visitor(node) as leader:
        await leader.sign_in("heir")
        await browser.sign_in("voter")
        walks = [await walk(user, ids, entries, writes=False) for user in (leader, browser)]
        answers = [await admin.ask("GET", "/v1/admin/seasons"), await page_of(admin, "/admin/seasons")]
        await heir.call("POST", f"/v1/contests/seasons/{ids['season_id']}/take-over")
        answers += [await admin.ask("GET", path) for path in (contest, f"{contest}/entries")]
        if judge:
            await heir.call("PUT", f"{contest}/judges/{judge['id']}/link")
        walks += [await walk(browser, ids, entries, writes=False, token=judge.get("token"))]
        answers += [answer for responses in walks for answer in responses.values()]
        await check_anonymous(node, started_nodes[0], authors, answers)
    assert not (await heir.call("GET", contest))["can_vote"]
    await heir.call("POST", f"{contest}/end-marking")
    results = (await heir.call("GET", f"{contest}/results?preview=true"))["entries"]
    assert [entry["mark_count"] for entry in results] == [0, 0]


async def test_an_entry_changes_nothing_that_a_follower_sees_of_its_author(node):
    _, ada, contest = await club(node)
    bob = await node.sign_up("bob")
    await bob.follow(ada)
    paths = (
        f"/v1/users/{ada.id}", f"/v1/users/{ada.id}/photos", "/v1/feed", "/v1/notifications",
        "/v1/search?q=rain", f"/api/v1/accounts/{ada.id}", f"/api/v1/accounts/{ada.id}/statuses",
    )  # fmt: skip
    await node.settled()
    before = [await bob.call("GET", path) for path in paths]
    await enter(ada, contest, "Rain for @bob #rain")
    [post] = await uploads_of(ada)
    assert [await bob.call("GET", path) for path in paths] == before
    assert (await bob.ask("GET", f"/v1/posts/{post['id']}")).status_code == 404
    report = {"kind": "post", "id": post["id"], "category": "spam"}
    assert (await bob.ask("POST", "/v1/reports", json=report)).status_code == 404

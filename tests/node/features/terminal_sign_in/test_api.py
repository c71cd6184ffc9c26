"""A terminal gets a session once a member has typed its code in a browser."""

from urllib.parse import quote

import pytest

from node.features.terminal_sign_in import actions
from node.social.session_details import SESSION_DETAILS
from tests.node.cluster_fixture import running_cluster
from tests.node.features.answers import problem
from tests.node.features.sign_in.test_second_factors_api import PATH as SECURITY
from tests.node.features.sign_in.test_second_factors_api import App
from tests.node.features.wall_clock import advance_clock
from tests.node.levels import unreached
from tests.node.node_fixture import User, running
from tests.node.web.visitors import Visitor

PATH = "/v1/sessions/terminal"


async def start(node):
    return (await node.http.post(PATH)).json()


async def poll(node, started, **changes):
    body = {"request": started["request"], "secret": started["secret"], **changes}
    return await node.http.post(f"{PATH}/poll", json=body, headers={"User-Agent": "heliograph/1 (Linux)"})


async def decide(browser, started, **fields):
    return await browser.send(started["url"], started["url"], **(fields or {"code": started["code"]}))


@pytest.fixture
async def ada(node):
    async with Visitor(node) as browser:
        yield await browser.sign_up("ada")


@pytest.mark.slow
async def test_a_session_needs_the_code_and_the_secret_and_is_given_once(node, ada):
    started, other = await start(node), await start(node)
    page = (await ada.get(started["url"])).text
    assert "If somebody sent you this link" in page and started["code"] not in page
    for code in ("", "ü", other["code"]):
        assert (await decide(ada, started, code=code)).status_code == 422
    assert (await ada.http.post(started["url"], data={"code": started["code"]})).status_code == 403
    assert (await poll(node, started)).status_code == 202
    assert "approved" in (await decide(ada, started, code=started["code"].lower().replace("-", " "))).text
    for secret in ("", started["code"], other["secret"]):
        problem(await poll(node, started, secret=secret), 410, "link_ended")
    terminal = User(node, (await poll(node, started)).json())
    assert (await terminal.call("GET", "/v1/users/me"))["username"] == "ada"
    await terminal.call("POST", "/v1/sessions/refresh", json={"refresh_token": terminal.refresh_token})
    problem(await poll(node, started), 410, "link_ended")
    await ada.get(started["url"], 410)


@pytest.mark.slow
async def test_denied_altered_and_expired_requests_end(node, ada, monkeypatch):
    denied, late = await start(node), await start(node)
    assert "denied" in (await decide(ada, denied, deny="1")).text
    problem(await poll(node, denied), 410, "link_ended")
    for request in ("", "ü.ü.1", late["request"] + "0"):
        problem(await poll(node, late, request=request), 410, "link_ended")
        await ada.get(f"/settings/terminal?request={request}", 410)
    await decide(ada, late)
    advance_clock(monkeypatch, actions.REQUEST_S)
    problem(await poll(node, late), 410, "link_ended")


@pytest.mark.slow
async def test_an_approval_ends_with_its_session(node, ada):
    started = await start(node)
    await decide(ada, started)
    await ada.send("/settings", "/sign-out")
    problem(await poll(node, started), 401, "unauthenticated")


@pytest.mark.slow
async def test_approving_needs_a_recent_sign_in_and_does_not_renew_it(node, ada, monkeypatch):
    advance_clock(monkeypatch, int(node.settings.accounts.admin_session_s) - 200)
    first, second = await start(node), await start(node)
    await decide(ada, first)
    terminal = User(node, (await poll(node, first)).json())
    advance_clock(monkeypatch, 200)
    problem(await terminal.ask("POST", "/v1/api-keys", json={"name": "bot"}), 403, "session_too_old")
    url, form = second["url"], {"csrf": await ada.token(), "code": second["code"]}
    for answer in (await node.http.get(url), await ada.http.get(url), await ada.http.post(url, data=form)):
        assert answer.headers["Location"] == f"/sign-in?next={quote(url, safe='')}"
    assert (await poll(node, second)).status_code == 202


async def test_the_session_has_the_details_of_the_approving_one(started_nodes, node, ada):
    path, headers = f"{SECURITY}/authenticator-app", {"Heliograph-CSRF": await ada.token()}
    app = App((await ada.get(path)).json())
    await ada.http.put(path, json={"setup": app.setup, "code": app.code()}, headers=headers)
    started = await start(node)
    await decide(ada, started)
    terminal = User(node, (await poll(node, started)).json())
    with started_nodes[0].database.read() as rows:
        _, (_, details) = SESSION_DETAILS.scan(rows, int(terminal.id))
    assert (details.device, details.second_factor) == ("heliograph · Linux", True)


async def test_polls_are_limited_per_request(tmp_path):
    async with running(tmp_path / "node", "limits.writes_count=2") as node:
        for _ in range(2):
            started = await start(node)
            assert [(await poll(node, started)).status_code for _ in range(3)] == [202, 202, 429]
        problem(await poll(node, started, secret="wrong"), 429, "rate_limited")


async def test_nothing_starts_before_all_nodes_are_upgraded(node, monkeypatch):
    monkeypatch.setattr(actions, "Level", unreached("VERSION_1_2"))
    problem(await node.http.post(PATH), 409, "conflict")


@pytest.mark.slow
async def test_each_step_works_at_another_node(tmp_path):
    async with running_cluster(tmp_path, "abc") as (a, b, c), Visitor(b.node) as browser:
        started = await start(a.node)
        await decide(await browser.sign_up("ada"), started)
        assert (await poll(c.node, started)).json()["user"]["username"] == "ada"
        problem(await poll(a.node, started), 410, "link_ended")

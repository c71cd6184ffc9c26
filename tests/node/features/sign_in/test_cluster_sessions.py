"""A browser's session in a cluster of three nodes: old cookies at every node, and reading without a
majority."""

import fcntl

import pytest
import trio

from cluster.clock import now_s
from node.http.cookies import STALE_S_MAX
from tests.node.cluster_fixture import running_cluster
from tests.node.features.answers import problem
from tests.node.features.sign_in.test_pages import SESSION
from tests.node.node_fixture import running
from tests.node.operations.admin.test_cluster_page import OVERVIEW, PATH, make_admin
from tests.node.test_any_node import STALE, TIMEOUT_S, long_timeouts
from tests.node.web.visitors import Visitor

SHORT = ("accounts.access_token_s=1",)

__all__ = ["long_timeouts"]  # a fixture


async def wait_until_expired(visitor):
    """Wait until the access token in this visitor's cookie has expired, and return the cookie."""
    old = visitor.http.cookies[SESSION]
    with trio.fail_after(TIMEOUT_S):
        while "Set-Cookie" not in (await visitor.get("/people")).headers:
            await trio.sleep(0.05)
    return old


async def ask(node, cookie, path, *statuses):
    """Send a request with this cookie. Return the response and the refresh token that it sets."""
    async with Visitor(node) as visitor:
        visitor.http.cookies.set(SESSION, cookie)
        answer = await visitor.http.get(path)
    assert answer.status_code in (statuses or (200,)), (path, answer.status_code, answer.text[:500])
    return answer, answer.headers.get("Set-Cookie", "").partition(";")[0].partition("~")[2]


def has_ended(member):
    """Return whether the node has stopped completely. It may vote until it unlocks its data directory."""
    with (member.data / "lock").open() as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


async def ask_until_renewed(node, cookie, path):
    """Like `ask`, but repeated until the partition has a leader, which is necessary to renew a session."""
    with trio.fail_after(TIMEOUT_S):
        while True:
            answer, refresh = await ask(node, cookie, path, 200, 303, 503)
            if "Set-Cookie" in answer.headers or answer.status_code == 303:
                return answer, refresh
            assert STALE in answer.headers or answer.status_code == 503


@pytest.mark.slow
async def test_an_old_cookie_is_renewed_by_every_node_and_a_much_older_one_ends_the_session(tmp_path):
    async with running_cluster(tmp_path, "abc", *SHORT) as members, Visitor(members[0].node) as ada:
        nodes = [member.node for member in members]
        await ada.sign_up("ada")
        first = await wait_until_expired(ada)
        given = {first.partition("~")[2]}
        for node in (*nodes, *nodes):
            given.add((await ask_until_renewed(node, first, "/settings"))[1])
        answered = []

        async def at_once(node):
            answered.append(await ask_until_renewed(node, first, "/settings"))

        async with trio.open_nursery() as nursery:
            for node in (*nodes, *nodes):
                nursery.start_soon(at_once, node)
        given |= {refresh for _, refresh in answered}
        assert len(given) == 2  # the old token and its single replacement
        second = await wait_until_expired(ada)
        assert second.partition("~")[2] in given
        for node, cookie in ((nodes[1], first), (nodes[2], second)):
            answer, _ = await ask_until_renewed(node, cookie, "/settings")
            assert answer.status_code == 303


@pytest.mark.proof
@pytest.mark.release
async def test_without_a_majority_signed_in_users_can_read_for_an_hour(tmp_path, monkeypatch):
    ahead = [0]
    monkeypatch.setattr("node.http.cookies.now_s", lambda: now_s() + ahead[0])
    async with running_cluster(tmp_path, "abc", *SHORT) as (a, b, c), Visitor(c.node) as ada:
        await make_admin(a.node, await a.node.sign_up("ada"))
        bob = await c.node.sign_up("bob")
        await ada.sign_in("ada")
        old = await wait_until_expired(ada)
        await wait_until_expired(ada)
        kept = ada.http.cookies[SESSION]
        csrf = await ada.token()
        for member in (a, b):
            member.node.stop.set()
        for member in (a, b):
            await member.until(lambda member=member: has_ended(member))
        with trio.fail_after(TIMEOUT_S):
            while STALE not in (await ask(c.node, kept, "/settings", 200, 503))[0].headers:
                await trio.sleep(0.05)
        for path in ("/", "/settings", "/@ada", "/people", PATH, OVERVIEW, "/v1/users/me", "/v1/feed"):
            answer, renewed = await ask(c.node, kept, path)
            assert answer.headers[STALE] == "true" and not renewed, path
        write = {"Heliograph-CSRF": csrf}
        refused = await ada.http.patch("/v1/users/me", json={"bio": "x"}, headers=write)
        code = refused.json()["code"]  # depends on whether the command of the renewal could be withdrawn
        assert code in ("unavailable", "outcome_unknown")
        problem(refused, 503, code)
        # A token that this node does not know may be newer than its data, so the cookie is kept.
        answer, _ = await ask(c.node, old, "/settings", 503)
        assert "Set-Cookie" not in answer.headers and "ada" not in answer.text
        # The hour begins when the session's own access token expires.
        for other in (bob.access_token, "x", ""):
            await ask(c.node, f"{other}~{kept.partition('~')[2]}", "/settings", 503)
        # Signing out deletes the cookie, and the page explains that the session could not be ended.
        async with Visitor(c.node) as leaving:
            leaving.http.cookies.set(SESSION, kept)
            answer = await leaving.send("/settings", "/sign-out")
            assert answer.status_code == 200 and "Signed out on this device" in answer.text
            assert (
                answer.headers["Set-Cookie"].startswith(f"{SESSION}=;") and answer.headers["Clear-Site-Data"]
            )
        # An hour after the last access token, this node's data is too old to accept the session.
        for path in ("/settings", PATH, "/v1/feed"):
            ahead[0] = STALE_S_MAX - 600
            assert STALE in (await ask(c.node, kept, path))[0].headers, path
            ahead[0] = STALE_S_MAX
            answer, _ = await ask(c.node, kept, path, 503)
            assert "Set-Cookie" not in answer.headers and "ada" not in answer.text, path


@pytest.mark.slow
async def test_a_node_that_does_not_know_a_new_session_keeps_its_cookie(tmp_path):
    async with running_cluster(tmp_path, "abc") as members, Visitor(members[0].node) as ada:
        a, b, c = members
        await a.node.sign_up("ada")
        c.node.stop.set()
        await c.until(lambda: has_ended(c))
        await ada.sign_in("ada")
        cookie = ada.http.cookies[SESSION]
        for member in (a, b):
            member.node.stop.set()
            await member.until(lambda member=member: has_ended(member))
        async with running(c.data) as late:
            for path in ("/", "/settings", "/v1/users/me"):
                answer, _ = await ask(late, cookie, path, 503)
                assert "Set-Cookie" not in answer.headers and int(answer.headers["Retry-After"]) > 0

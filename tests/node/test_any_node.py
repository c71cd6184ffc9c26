"""Clients can use any node of a cluster, with the tokens that another node issued."""

from contextlib import asynccontextmanager

import pytest
import trio

from tests.node.cluster_fixture import running_cluster
from tests.node.node_fixture import User

pytestmark = pytest.mark.proof

STALE = "Heliograph-Stale"
TIMEOUT_S = 30.0


@pytest.fixture(autouse=True)
def long_timeouts(monkeypatch):
    """Wait longer for responses of other nodes, which may be slow on a busy machine."""
    monkeypatch.setattr("cluster.routing.router.READ_INDEX_TIMEOUT_S", 10.0)
    monkeypatch.setattr("cluster.routing.read_index.READ_INDEX_TIMEOUT_S", 10.0)
    monkeypatch.setattr("cluster.routing.read_index.SERVE_TIMEOUT_S", 9.0)


@asynccontextmanager
async def three_nodes(path):
    async with running_cluster(path, "abc", "media.workers=1") as members:
        yield [member.node for member in members]


def session_at(node, user):
    """Return the same session at another node."""
    return User(
        node,
        {
            "user": {"id": user.id, "username": user.name},
            "access_token": user.access_token,
            "refresh_token": user.refresh_token,
        },
    )


async def current_json(person, path, **options):
    """Return the JSON of a response that is not stale. On a busy machine, a leader may confirm a read too
    late."""
    for _ in range(20):
        answer = await person.ask("GET", path, **options)
        if STALE not in answer.headers:
            return answer.json()
    raise AssertionError(f"{path} stays stale")


async def test_a_write_at_one_node_is_visible_at_the_others_without_a_token(tmp_path):
    async with three_nodes(tmp_path) as nodes:
        ada = await nodes[0].sign_up("ada")
        for number in range(12):
            writer, reader = nodes[number % 3], nodes[(number + 1) % 3]
            answer = await session_at(writer, ada).ask("PATCH", "/v1/users/me", json={"bio": str(number)})
            assert answer.status_code == 200 and answer.json()["bio"] == str(number), answer.text
            read = await current_json(session_at(reader, ada), "/v1/users/me")
            assert read["bio"] == str(number)
        again = await nodes[1].sign_in("ada")  # the account was created at another node
        assert again.id == ada.id


async def test_a_token_makes_a_write_visible_at_every_node(tmp_path):
    async with three_nodes(tmp_path) as nodes:
        ada, bob = await nodes[0].sign_up("ada"), await nodes[1].sign_up("bob")
        for number in range(9):
            writer, reader = nodes[number % 3], nodes[(number + 1) % 3]
            method = "DELETE" if number % 2 else "POST"
            followed = await session_at(writer, bob).ask(method, f"/v1/users/{ada.id}/follow")
            assert followed.status_code in (200, 204), followed.text
            token = {"Heliograph-Token": followed.headers["Heliograph-Token"]}
            seen = await current_json(session_at(reader, bob), f"/v1/users/{ada.id}", headers=token)
            assert seen["follower_count"] == (number + 1) % 2


async def final_status(person, method, path):
    """Return the status once the node can check the session, which may take a while on a busy machine."""
    with trio.fail_after(TIMEOUT_S):
        while (answer := await person.ask(method, path, json={})).status_code == 503:
            pass
    return answer.status_code


async def test_a_session_that_ends_at_one_node_ends_at_all_nodes(tmp_path):
    async with three_nodes(tmp_path) as nodes:
        for number in range(6):
            ada = await nodes[number % 3].sign_up(f"ada{number}")
            assert (
                await session_at(nodes[(number + 1) % 3], ada).ask("GET", "/v1/users/me")
            ).status_code == 200
            assert (await ada.ask("DELETE", "/v1/sessions")).status_code == 204
            for node in nodes:
                for method in ("GET", "PATCH"):
                    assert await final_status(session_at(node, ada), method, "/v1/users/me") == 401


async def test_a_retry_at_another_node_takes_effect_once(tmp_path):
    async with three_nodes(tmp_path) as nodes:
        ada = await nodes[0].sign_up("ada")
        post = (await ada.post_photo())["id"]
        made = set()
        for node in nodes:
            answer = await session_at(node, ada).ask(
                "POST",
                f"/v1/posts/{post}/comments",
                json={"text": "once"},
                headers={"Idempotency-Key": "k"},
            )
            assert answer.status_code == 201, answer.text
            made.add(answer.json()["id"])
        assert len(made) == 1


async def test_without_a_majority_reads_are_stale_and_writes_report_the_known_outcome(tmp_path, monkeypatch):
    async with three_nodes(tmp_path) as (a, b, c):
        ada = await a.sign_up("ada")
        here = session_at(c, ada)
        assert STALE not in (await here.ask("GET", "/v1/users/me")).headers
        for node in (a, b):
            node.stop.set()
        with trio.fail_after(TIMEOUT_S):
            while (answer := await here.ask("PATCH", "/v1/users/me", json={"bio": "x"})).status_code != 503:
                assert answer.status_code == 200
        assert answer.json()["code"] in ("unavailable", "outcome_unknown")
        assert int(answer.headers["Retry-After"]) >= 1
        with trio.fail_after(TIMEOUT_S):
            while (answer := await here.ask("PATCH", "/v1/users/me", json={"bio": "x"})).json()[
                "code"
            ] != "unavailable":
                pass  # until the last leader notices that its followers are unreachable
        assert "nothing was changed" in answer.json()["detail"]
        # A read that waits for one of its timeouts now hangs.
        monkeypatch.setattr("cluster.routing.router.READ_INDEX_TIMEOUT_S", 3600.0)
        monkeypatch.setattr("cluster.routing.router.CONFIRM_TIMEOUT_S", 3600.0)
        monkeypatch.setattr("node.runtime.database.CATCH_UP_TIMEOUT_S", 3600.0)
        monkeypatch.setattr("node.runtime.database.CURRENT_TIMEOUT_S", 3600.0)
        for path in ("/v1/users/me", "/v1/feed", f"/v1/users/{ada.id}"):
            read = await here.ask("GET", path)
            assert read.status_code == 200 and read.headers[STALE] == "true"
        public = await c.http.get(f"/v1/users/{ada.id}")
        assert public.status_code == 200 and public.headers[STALE] == "true"

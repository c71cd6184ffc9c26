"""A node of a cluster never lets a write pass on its own copy of the session."""

from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest
import trio

from cluster.replication.multiraft import MultiRaft
from storage.ids import partition_of
from tests.node.cluster_fixture import apply_layout, rows_moved, running_cluster
from tests.node.test_any_node import STALE, current_json, session_at

pytestmark = pytest.mark.slow


@pytest.fixture
def deposed(tmp_path, monkeypatch, started_nodes):
    """Ada signs out while the Raft cores of her partition's leader are frozen, so it believes that it
    leads."""
    frozen = set()

    def freeze(name):
        method = getattr(MultiRaft, name)
        monkeypatch.setattr(MultiRaft, name, lambda self, *args: self.me in frozen or method(self, *args))

    for name in ("tick", "step", "heartbeat"):
        freeze(name)
    monkeypatch.setattr("cluster.routing.forwarding_state.LEADERLESS_TIMEOUT_MS", 9_000)

    @asynccontextmanager
    async def deposed():
        async with running_cluster(tmp_path, "abc") as members:
            await apply_layout(members[0])
            await rows_moved(members)
            ada = await members[0].node.sign_up("ada")
            path, home = f"/v1/posts/{(await ada.post_photo())['id']}", partition_of(int(ada.id))
            bob = await members[0].node.sign_up("bob")
            await members[0].until(lambda: sum(node.engine.leads(home) for node in started_nodes) == 1)
            (at,) = [at for at, node in enumerate(started_nodes) if node.engine.leads(home)]
            engine, other = started_nodes[at].engine, members[at - 1].node
            frozen.add(engine.me)
            await session_at(other, ada).call("DELETE", "/v1/sessions")
            assert engine.leads(home)
            yield SimpleNamespace(
                ada=session_at(members[at].node, ada), path=path, engine=engine, home=home, thaw=frozen.clear
            )
            frozen.clear()
            post = await current_json(session_at(other, bob), path)
            assert (post["like_count"], post["comment_count"]) == (0, 0)

    return deposed


async def test_a_thawed_leader_rejects_the_like_of_an_ended_session(deposed, monkeypatch):
    async with deposed() as site, trio.open_nursery() as nursery:
        read_index, began_round = site.engine.read_index, trio.Event()

        def noted(partition):
            if partition == site.home:
                began_round.set()
            return read_index(partition)

        async def thaw_after_a_read_has_given_up():
            await began_round.wait()
            assert STALE in (await site.ada.ask("GET", site.path)).headers
            site.thaw()

        monkeypatch.setattr(site.engine, "read_index", noted)
        nursery.start_soon(thaw_after_a_read_has_given_up)
        assert (await site.ada.ask("POST", f"{site.path}/like")).status_code == 401


async def test_writes_without_a_confirmation_are_unavailable(deposed, monkeypatch):
    async with deposed() as site:
        monkeypatch.setattr("cluster.routing.forwarding_state.WRITE_TIMEOUT_MS", 300)
        for method, end in (("POST", "/like"), ("POST", "/comments"), ("DELETE", "")):
            answer = await site.ada.ask(method, site.path + end, json={"text": "Late"})
            assert (answer.status_code, answer.json()["code"]) == (503, "unavailable")
        # This route works without a majority, so it gets as far as checking the role.
        assert (await site.ada.ask("POST", "/v1/admin/cluster/recovery", json={})).status_code == 403


async def test_a_node_without_space_does_not_wait_for_entries_that_it_cannot_store(tmp_path, monkeypatch):
    async def far_ahead(*_):
        return 10**9

    async with running_cluster(tmp_path, "a") as (a,):
        ada = await a.node.sign_up("ada")
        with monkeypatch.context() as patch:
            patch.setattr("cluster.routing.forwarding_state.WRITE_TIMEOUT_MS", 3_600_000)
            patch.setattr("cluster.replication.engine.Engine.lack", "bytes")
            patch.setattr("cluster.routing.read_index.ReadIndexes.confirmed", far_ahead)
            assert (await ada.ask("DELETE", "/v1/sessions")).json()["code"] == "unavailable"

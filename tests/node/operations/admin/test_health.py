"""`/readyz?writes=true`. The proofs in `tests/hosts/test_balancer.py` cut real links."""

import pytest
import trio

from cluster.raft.messages import Configuration
from node.operations.admin.health_api import RECONNECT_TIMEOUT_S, Reconnection, majority_problem
from tests.node.cluster_fixture import READY_S, running_cluster
from tests.node.node_fixture import running

WRITES = "/readyz?writes=true"


def nodes(letters):
    return tuple(letter.encode() for letter in letters)


@pytest.mark.parametrize(
    ("voters", "reachable", "has_callers", "reason"),
    [
        ("abc", "bc", True, None),
        ("abc", "b", True, None),
        ("abc", "", True, "no majority in 1 of 1"),
        ("abc", "", False, "no majority"),
        ("abc", "bc", False, "open its cluster port"),
        ("a", "", False, None),  # the first of two nodes
        ("b", "b", True, None),
        ("b", "", False, "no majority"),
        ("bcd", "bc", True, None),  # an edge node
        ("bcd", "b", True, "no majority"),
        ("abc abd ade cde", "bc", True, None),
        ("abc ade bde cde", "bc", True, "no majority in 3 of 4"),
    ],
)
def test_a_node_needs_a_majority_in_half_of_the_groups(voters, reachable, has_callers, reason):
    groups = [Configuration(nodes(letters)) for letters in voters.split()]
    problem = majority_problem(groups, b"a", reachable=nodes(reachable), has_callers=has_callers)
    assert problem is None if reason is None else reason in problem


def test_a_returning_node_waits_for_all_leaders_but_an_election_changes_nothing():
    reconnection = Reconnection(0)
    assert reconnection.observe(1, has_majority=True, has_leaders=False), "it has just started"
    assert not reconnection.observe(2, has_majority=True, has_leaders=True)
    assert not reconnection.observe(3, has_majority=True, has_leaders=False), "an election"
    assert reconnection.observe(4, has_majority=False, has_leaders=True)
    assert reconnection.observe(500, has_majority=True, has_leaders=False)
    assert not reconnection.observe(501, has_majority=True, has_leaders=True)


def test_a_group_without_any_leader_does_not_keep_a_returning_node_unready():
    reconnection = Reconnection(0)
    assert reconnection.observe(50, has_majority=False, has_leaders=False)
    assert reconnection.observe(60, has_majority=True, has_leaders=False)
    assert not reconnection.observe(60 + RECONNECT_TIMEOUT_S, has_majority=True, has_leaders=False)


@pytest.mark.slow
async def test_a_single_node_is_ready_for_writes_unless_its_disk_is_full(tmp_path):
    async with running(tmp_path / "node") as node:
        for path in (WRITES, "/readyz?writes=false", "/readyz?monitor=1"):
            assert (await node.http.get(path)).json() == {"status": "ok"}
        assert (await node.admin.get(WRITES)).status_code == 200
        assert (await node.http.get("/readyz?writes=perhaps")).json()["code"] == "invalid_field"
    async with running(tmp_path / "node", f"storage.reserve_bytes={1 << 60}") as node:
        assert (await node.http.get("/readyz")).json() == {"status": "full"}
        assert "no space" in (await node.http.get(WRITES)).json()["detail"]


@pytest.mark.slow
async def test_a_node_without_its_voter_serves_only_reads(tmp_path):
    async def until_status(member, status):
        with trio.fail_after(READY_S):
            while (await member.node.http.get(WRITES)).status_code != status:
                await trio.sleep(0.02)

    async with running_cluster(tmp_path, "ab") as (a, b):
        await until_status(b, 200)
        a.node.stop.set()
        await until_status(b, 503)
        assert (await b.node.http.get("/readyz")).status_code == 200

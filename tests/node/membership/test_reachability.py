"""Real nodes find out by gossip which of them are reachable."""

import re

import pytest
import trio

from tests.node.cluster_fixture import READY_S, running_cluster
from tests.node.node_fixture import running
from tests.node.test_cluster import stopped


async def members(node):
    """Return the number of members by state, as the node's metrics show them."""
    text = (await node.admin.get("/metrics")).text
    found = re.findall(r'^heliograph_gossip_members\{state="(\w+)"\} (\d+)', text, re.M)
    assert "heliograph_gossip_bad_total 0.0" in text
    return {state: int(count) for state, count in found}


async def until(node, **expected):
    with trio.fail_after(READY_S):
        while await members(node) != {"alive": 0, "suspect": 0, "unreachable": 0} | expected:
            await trio.sleep(0.05)


@pytest.mark.slow
async def test_a_stopped_node_is_unreachable_until_it_returns(tmp_path):
    async with running_cluster(tmp_path, "abc") as (a, b, c):
        for member in (a, b, c):
            await until(member.node, alive=3)
        await stopped(c)
        for member in (a, b):
            await until(member.node, alive=2, unreachable=1)
        states = (await a.node.admin.get("/v1/admin/cluster/members")).json()["members"]
        assert sorted(one["state"] for one in states) == ["linked", "not linked", "this one"]
        async with running(tmp_path / "c") as again:
            for node in (a.node, b.node, again):
                await until(node, alive=3)


async def test_a_single_node_knows_only_itself(tmp_path):
    async with running(tmp_path / "node") as node:
        assert await members(node) == {"alive": 1, "suspect": 0, "unreachable": 0}

"""A node that declines a leadership tells the others, because each further transfer would pause writes."""

import pytest

from cluster.replication.engine import Engine
from cluster.replication.multiraft import MultiRaft
from node.membership.rebalancer import Rebalancer
from tests.node.cluster_fixture import running_cluster


@pytest.mark.slow
async def test_new_nodes_with_a_backlog_announce_that_they_should_not_lead(tmp_path, monkeypatch):
    announced, leaves = set(), Rebalancer.leaves

    def note(rebalancer, node):
        announced.add(node)
        leaves(rebalancer, node)

    monkeypatch.setattr(Rebalancer, "leaves", note)
    monkeypatch.setattr(MultiRaft, "has_backlog", True)
    monkeypatch.setattr(Engine, "has_backlog", False)  # so that the nodes become ready
    monkeypatch.setattr("node.membership.rebalancer.LEAVE_TIMEOUT_S", 0)
    async with running_cluster(tmp_path, "abc") as (a, _, _):
        await a.until(lambda: len(announced) == 2)
        await a.node.sign_up("ada")

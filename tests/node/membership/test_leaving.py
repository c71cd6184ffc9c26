"""A node that stops or has no disk space transfers its leaderships, so that no elections are needed."""

import pytest
import trio

from cluster.raft.roles import Role
from cluster.replication.engine import Engine
from node.membership import rebalancer
from node.membership.rebalancer import Rebalancer
from node.runtime import disk_space
from tests.node.cluster_fixture import READY_S, running_cluster
from tests.node.node_fixture import GROUPS

pytestmark = pytest.mark.proof


def led(engine):
    return [n for n in engine.partitions if engine.leader_status(n).role is Role.LEADER]


async def until(member, condition):
    """Wait for a condition, and return how many partitions each node leads, as reported by this member."""
    with trio.fail_after(READY_S):
        while True:
            found = (await member.node.admin.get("/v1/admin/cluster/status")).json()
            leads = {one["node_id"]: one["leads"] for one in found["members"]}
            if condition(leads):
                return leads
            await trio.sleep(0.1)


def are_spread(leads):
    return len(leads) == 3 and min(leads.values()) > GROUPS // 5 and sum(leads.values()) == GROUPS


@pytest.mark.release
async def test_a_node_that_stops_or_has_no_space_leads_no_partition(tmp_path, monkeypatch):
    stuck, ended = set(), []
    leave = Rebalancer.leave

    async def watched(conduct):
        engine = conduct._engine
        before, groups = led(engine), await engine.group_statistics(engine.partitions)
        await leave(conduct)
        # The other nodes go on appending, so later entries need not be applied.
        unapplied = [each for each, group in groups.items() if engine.applied_index(each) < group.commit]
        ended.append((conduct._me.hex(), before, led(engine), unapplied))

    monkeypatch.setattr(Rebalancer, "leave", watched)
    monkeypatch.setattr(rebalancer, "LEAVE_TIMEOUT_S", READY_S)
    monkeypatch.setattr(disk_space, "LEAD_DELAY_S", 0)
    monkeypatch.setattr(disk_space, "RETRY_S", 0)
    monkeypatch.setattr(Engine, "lack", property(lambda one: "no space" * (one.me.hex() in stuck)))
    async with running_cluster(tmp_path, "abc") as (a, b, c):
        leads = await until(a, are_spread)
        stuck.update(list(leads)[:1])
        await until(a, lambda leads: leads[min(stuck)] == 0 and sum(leads.values()) == GROUPS)
        stuck.clear()
        await until(a, are_spread)

        b.node.stop.set()
        with trio.fail_after(READY_S):
            while not ended:
                await trio.sleep(0.01)
        # The last nodes wait in vain for others.
        monkeypatch.setattr(rebalancer, "LEAVE_TIMEOUT_S", 0.5)
        node, before, after, unapplied = ended[0]
        assert len(before) > GROUPS // 5
        assert after == []
        assert unapplied == []
        # the partition of this user has a leader, whichever node led it before
        ada = await c.node.sign_up("ada")
        assert ada.name == "ada"
        await until(a, lambda leads: leads.get(node, 0) == 0)

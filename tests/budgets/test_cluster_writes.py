"""What a like costs on three nodes, summed over them. Raising a budget takes a commit that gives the reason.

Messages and syncs depend on time, so they are counted in the simulation. Real nodes show the entries.
"""

import pytest
import trio

from cluster.replication import leader_tasks
from tests.cluster.simulation.busy_cluster import BusyCluster
from tests.node.cluster_fixture import running_cluster
from tests.node.test_cluster import well

pytestmark = pytest.mark.budget

ENTRIES = 6  # the like and its delivery, on each node


def costs(cluster):
    nodes = cluster.nodes
    return {
        "messages": cluster.count("messages"),
        "entries": sum(
            node.partition(number).head.applied for node in nodes for number in cluster.partitions
        ),
        "syncs": sum(node.replicator.batches for node in nodes),
    }


@pytest.mark.parametrize(
    ("partitions", "clients", "pause_s", "seconds", "budgets"),
    [
        pytest.param(4, 1, 0.5, 20, {"messages": 24, "entries": 7, "syncs": 7}, id="seldom"),
        pytest.param(64, 48, 0, 2, {"messages": 21, "entries": 6.5, "syncs": 1}, id="48 clients"),
    ],
)
def test_simulated_likes_stay_within_their_budgets(partitions, clients, pause_s, seconds, budgets):
    cluster = BusyCluster(partitions=partitions)
    before = costs(cluster)
    cluster.start_clients(clients, pause_s=pause_s)
    cluster.run(seconds)
    cluster.settle()
    of_a_like = {name: (count - before[name]) / cluster.likes for name, count in costs(cluster).items()}
    assert all(of_a_like[name] < budgets[name] for name in budgets), of_a_like


async def applied(members):
    """Return the entries of all nodes, once each has applied all of them."""
    counts = None
    with trio.fail_after(60):
        while True:
            before, counts = counts, []
            for member in members:
                await member.node.settled()
                metrics = (await member.node.admin.get("/metrics")).text
                counts.append(float(metrics.partition("\nheliograph_commands_applied_total ")[2].split()[0]))
            if counts == before:
                return sum(counts)


@pytest.mark.slow
async def test_a_real_like_takes_two_entries(tmp_path, monkeypatch):
    monkeypatch.setattr(leader_tasks, "TRIM_DELAY_MS", 10**9)
    async with running_cluster(tmp_path, "abc") as members:
        await well(members[0], 3)
        post = await (await members[0].node.sign_up("ada")).post_photo()
        users = [await member.node.sign_up(f"user{number}") for number, member in enumerate(members)]
        before, methods = await applied(members), ("POST", "DELETE") * 20
        for method in methods:
            for user in users:
                await user.call(method, f"/v1/posts/{post['id']}/like")
        # The margin is for elections and background tasks. One more entry would add three.
        assert 3 <= (await applied(members) - before) / (len(methods) * len(users)) < ENTRIES + 1

"""What a like costs on all nodes of a cluster. Raising a budget takes a commit that gives the reason.

Messages and syncs depend on time, so they are counted in the simulation. Real nodes show the entries.
"""

from collections import Counter

import pytest
import trio

from cluster.peers.client import Peer
from cluster.replication import leader_tasks
from cluster.simulation.network import Weather
from cluster.simulation.scheduler import MS
from storage.ids import partition_of
from tests.cluster.simulation.busy_cluster import BusyCluster
from tests.node.cluster_fixture import distributed_cluster, running_cluster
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
    ("partitions", "clients", "pause_s", "delay_ms", "seconds", "budgets"),
    [
        pytest.param(4, 1, 0.5, 0, 20, {"messages": 18, "entries": 7, "syncs": 7}, id="seldom"),
        pytest.param(64, 48, 0, 0, 2, {"messages": 14, "entries": 6.5, "syncs": 1}, id="48 clients"),
        # Responses are late, as between slow machines. One round of heartbeats per entry would add eight.
        pytest.param(64, 12, 0, 100, 10, {"messages": 17, "entries": 7.5, "syncs": 6}, id="slow"),
    ],
)
def test_simulated_likes_stay_within_their_budgets(partitions, clients, pause_s, delay_ms, seconds, budgets):
    cluster = BusyCluster(partitions=partitions)
    if delay_ms:
        cluster.world.network.weather = Weather((delay_ms * MS, delay_ms * MS), stragglers=0)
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


@pytest.mark.slow
async def test_a_like_with_distributed_rows_takes_at_most_four_requests(tmp_path, monkeypatch):
    """One fetch and one comparison for the session, the like, and its delivery. Notices need no response."""
    for name in (
        "routing.read_index.COMPARE_TIMEOUT_S",
        "routing.router.CONFIRM_TIMEOUT_S",
        "routing.router.WRITE_REQUEST_TIMEOUT_S",
        "routing.forwarding.DELIVERY_TIMEOUT_S",
        "row_cache.fetcher.FIRST_TIMEOUT_S",
    ):
        monkeypatch.setattr(f"cluster.{name}", 30.0)
    requests, call = Counter(), Peer.call

    def counted(peer, request, deadline_s):
        requests[type(request).__name__] += 1
        requests["fetched deliveries"] += any(wanted.receives for wanted in getattr(request, "wanted", ()))
        return call(peer, request, deadline_s)

    async with distributed_cluster(tmp_path, "abcd") as members:
        ada = await members[0].node.sign_up("ada")
        path, methods = f"/v1/posts/{(await ada.post_photo())['id']}/like", ("POST", "DELETE") * 10
        bob = await members[0].node.sign_up("bob")
        while partition_of(int(bob.id)) == 0:  # every node holds it, and a learner cannot compare terms
            bob = await members[0].node.sign_up(f"{bob.name}b")
        await applied(members)
        monkeypatch.setattr(Peer, "call", counted)
        for member in members:
            bob.node = member.node
            for method in methods:
                await bob.call(method, path)
        likes = len(methods) * len(members)
        assert likes <= sum(requests[name] for name in ("FetchRows", "CompareTerms", "Propose")) <= 4 * likes
        # The margin is for elections and background tasks.
        assert sum(requests[name] for name in ("ReadIndex", "Notices", "fetched deliveries")) < likes / 5, (
            requests
        )

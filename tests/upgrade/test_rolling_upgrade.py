"""Three nodes of a release are upgraded one at a time while people use them.

At each stage all replicas must be identical, so both versions apply the same commands in the same way. The
feature level rises only when the last node is upgraded.
"""

import pytest
import trio

from cluster.partition.commands import FEATURE_LEVEL
from tests.chaos import checks
from tests.chaos.load_clients import LoadClients
from tests.chaos.processes import ROOT, Cluster
from tests.upgrade.releases import FIRST_RELEASE, SECOND_RELEASE, unpacked

pytestmark = pytest.mark.proof

TIMEOUT_S = 300  # for the whole test on a busy machine
STAGE_S = 2.0  # of use between two upgrades


def levels(node):
    """The feature level of each member, as `node` sees it."""
    return [member["level"] for member in node.ask("GET", "/v1/admin/cluster/members")["members"]]


async def test_a_cluster_is_upgraded_node_by_node_under_load(tmp_path):
    cluster = Cluster(tmp_path, root=unpacked(SECOND_RELEASE, tmp_path / "release"))
    clients = LoadClients(cluster, writers=4, readers=2, seed=11)
    with trio.fail_after(TIMEOUT_S):
        async with trio.open_nursery() as nursery:
            await nursery.start(cluster.run)
            try:
                first = await cluster.found()
                await cluster.join(first)
                await cluster.join(first)
                await cluster.healthy()
                await clients.sign_up()
                async with trio.open_nursery() as people:
                    people.start_soon(clients.live)
                    for node in tuple(cluster.nodes.values()):
                        await trio.sleep(STAGE_S)
                        await checks.digests_equal(cluster.up)
                        assert await trio.to_thread.run_sync(node.process.stop) == 0, node.process.words()
                        node.root = ROOT
                        await cluster.start(node)
                        await cluster.healthy()
                    await trio.sleep(STAGE_S)
                    clients.end()
                await cluster.healthy()
                assert await trio.to_thread.run_sync(levels, first) == [FEATURE_LEVEL] * 3
                await checks.everything(clients, cluster.up)
            finally:
                await trio.to_thread.run_sync(cluster.end)
            nursery.cancel_scope.cancel()
    assert len(clients.history.posts) > 10, "too little happened to prove anything"


async def test_an_older_cluster_is_stopped_for_its_upgrade(tmp_path):
    """Its nodes are killed under load, so their logs are replayed. A node that starts too early says why the
    others are refused, and two upgraded nodes work before the third is back."""
    cluster = Cluster(tmp_path, root=unpacked(FIRST_RELEASE, tmp_path / "release"))
    clients = LoadClients(cluster, writers=4, readers=2, seed=12)
    with trio.fail_after(TIMEOUT_S):
        async with trio.open_nursery() as nursery:
            await nursery.start(cluster.run)
            try:
                first = await cluster.found()
                others = [await cluster.join(first), await cluster.join(first)]
                await cluster.healthy()
                await clients.sign_up()
                async with trio.open_nursery() as people:
                    people.start_soon(clients.live)
                    await trio.sleep(STAGE_S)
                    first.kill()
                    first.root = ROOT
                    await cluster.start(first)
                    while "Stop all nodes, upgrade all of them" not in first.process.words():
                        await trio.sleep(0.1)
                    for node in others:
                        node.kill()
                        node.root = ROOT
                    await cluster.start(others[0])
                    posted = len(clients.history.posts)
                    while len(clients.history.posts) < posted + 5:
                        await trio.sleep(0.1)
                    await cluster.start(others[1])
                    await cluster.healthy()
                    clients.end()
                await cluster.healthy()
                assert await trio.to_thread.run_sync(levels, first) == [FEATURE_LEVEL] * 3
                await checks.everything(clients, cluster.up)
            finally:
                await trio.to_thread.run_sync(cluster.end)
            nursery.cancel_scope.cancel()

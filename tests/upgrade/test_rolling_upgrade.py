"""Clusters of each release, and a single node, are upgraded while people use them.

At each stage all replicas must be identical, so both versions apply the same commands in the same way. The
feature level rises only when the last node is upgraded. The small form starts only from the previous release.
"""

from contextlib import asynccontextmanager

import pytest
import trio

from cluster.members import meta_rows
from cluster.partition.commands import FEATURE_LEVEL
from cluster.replication.holdings import partition_of_key
from storage.shard_check import read_shard
from tests.chaos import checks
from tests.chaos.distributed import PARTITIONS, holders, place_rows, small_cluster
from tests.chaos.load_clients import LoadClients
from tests.chaos.processes import ROOT
from tests.node.node_fixture import NO_LIMITS_FOR_NEW_ACCOUNTS
from tests.proof_scale import IS_SMALL, share
from tests.upgrade.releases import (
    FIRST_RELEASE,
    LEVELS,
    NEED_INSTALLATION,
    PREVIOUS_RELEASE,
    install,
    require_tree,
    unpacked,
)

pytestmark = pytest.mark.proof

STAGE_POSTS = 6  # acknowledged at each stage, among about twice as many other writes
FEW_PARTITIONS = f"""
try:
    from node.social import blob_references as blobs
except ImportError:
    from node.social import blobs  # its name in the first two releases
from storage.directory import DataDirectory
DataDirectory.open.__func__.__kwdefaults__["partition_count"] = blobs.BLOB_PARTITIONS = {PARTITIONS}
"""
in_thread = trio.to_thread.run_sync


def releases_from(level):
    return [PREVIOUS_RELEASE] if IS_SMALL else [release for release in LEVELS if LEVELS[release] >= level]


class StoredRows:
    """The feature level and the partitions in the shards of a node, which may run. Blocking."""

    def __init__(self, node):
        self.level = 0
        self.partitions = set()
        for shard in (node.data / "shards").glob("[0-9][0-9]"):
            read_shard(shard, self)

    def begin(self, rows):
        self.level = max(self.level, meta_rows.level(rows))  # a shard without the meta group says 1

    def take(self, rows):
        self.partitions.update(partition_of_key(key) for key, _ in rows)


async def stored_levels(cluster):
    return {(await in_thread(StoredRows, node)).level for node in cluster.up}


async def more_posts(clients):
    enough = len(clients.history.posts) + STAGE_POSTS
    while len(clients.history.posts) < enough:
        await trio.sleep(0.05)


@asynccontextmanager
async def used_cluster(release, folder, monkeypatch, *, nodes=3, rows="everywhere"):
    """Yield a cluster of `release` and its clients, which use it until the block ends. The block must upgrade
    all nodes. Then the level must rise, and every node must show all acknowledged writes."""
    flags = NO_LIMITS_FOR_NEW_ACCOUNTS if LEVELS[release] >= 9 else ()
    async with small_cluster(folder, monkeypatch, *flags) as cluster:
        (folder / "few_in_any_release.py").write_text(FEW_PARTITIONS)
        monkeypatch.setenv("CRASH_PLANTED", str(folder / "few_in_any_release.py"))
        cluster.root = unpacked(release, folder / "release")
        if release in NEED_INSTALLATION:
            install(cluster.root)
        clients = LoadClients(cluster, writers=2, readers=1, seed=LEVELS[release])
        first = await cluster.found()
        for _ in range(nodes - 1):
            await cluster.join(first)
        await cluster.healthy()
        if rows != "everywhere":
            await place_rows(cluster, rows)
        await clients.sign_up()
        async with trio.open_nursery() as people:
            people.start_soon(clients.live)
            yield cluster, clients
            while await stored_levels(cluster) != {FEATURE_LEVEL}:
                await trio.sleep(0.1)
            await more_posts(clients)
            clients.end()
        await cluster.healthy()
        await checks.everything(clients, cluster.up)
        for node in cluster.up:
            await checks.libraries(clients, node)
        checks.no_failed_requests(cluster.up)


async def upgrade(cluster, node):
    require_tree(node.process, node.root)
    assert await in_thread(node.process.stop) == 0, node.process.words()
    node.root = ROOT
    await cluster.start(node)


async def upgrade_node_by_node(cluster, clients, release):
    for node in cluster.up:
        await more_posts(clients)
        await checks.digests_equal(cluster.up)
        assert await stored_levels(cluster) == {LEVELS[release]}, "the level rose before the last upgrade"
        await upgrade(cluster, node)
        await cluster.healthy()


async def require_partial_nodes(cluster):
    """Each node lacks partitions, in the layout and on its disk."""
    placed = await holders(cluster)
    for node in cluster.up:
        absent = {partition for partition, nodes in placed.items() if node not in nodes}
        assert absent, f"node {node.number} holds all partitions"
        assert not absent & (await in_thread(StoredRows, node)).partitions


@pytest.mark.release
async def test_a_single_node_is_upgraded_under_load(tmp_path, monkeypatch):
    async with small_cluster(tmp_path, monkeypatch, *NO_LIMITS_FOR_NEW_ACCOUNTS) as site:
        monkeypatch.delenv("FEW_PARTITIONS")
        site.root = unpacked(PREVIOUS_RELEASE, tmp_path / "release")
        node = await site.add()
        await site.start(node)
        clients = LoadClients(site, writers=8, readers=2, seed=1)
        await clients.sign_up()
        async with trio.open_nursery() as people:
            people.start_soon(clients.live)
            await checks.enough_load(clients.history, posts=share(200))
            await upgrade(site, node)
            await checks.enough_load(clients.history, posts=2 * len(clients.history.posts))
            clients.end()
        await checks.history_kept(clients, [node])
        checks.no_failed_requests([node])


@pytest.mark.release
@pytest.mark.parametrize("release", releases_from(8))
async def test_a_cluster_is_upgraded_node_by_node_under_load(release, tmp_path, monkeypatch):
    async with used_cluster(release, tmp_path, monkeypatch) as (cluster, clients):
        await upgrade_node_by_node(cluster, clients, release)


@pytest.mark.parametrize("release", releases_from(9))
async def test_a_cluster_with_distributed_rows_is_upgraded_node_by_node_under_load(
    release, tmp_path, monkeypatch
):
    """Each partition has three holders, so it takes four nodes for all of them to lack some."""
    async with used_cluster(release, tmp_path, monkeypatch, nodes=4, rows="distributed") as (
        cluster,
        clients,
    ):
        await require_partial_nodes(cluster)
        await upgrade_node_by_node(cluster, clients, release)
        await require_partial_nodes(cluster)


@pytest.mark.skipif(IS_SMALL, reason="older releases are left to `make proofs` at full size")
async def test_an_older_cluster_is_stopped_for_its_upgrade(tmp_path, monkeypatch):
    """Its nodes are killed under load, so their logs are replayed. A node that starts too early says why the
    others are refused, and two upgraded nodes work before the third is back."""
    async with used_cluster(FIRST_RELEASE, tmp_path, monkeypatch) as (cluster, clients):
        first, *others = cluster.up
        await more_posts(clients)
        first.kill()
        first.root = ROOT
        await cluster.start(first)
        while "Stop all nodes, upgrade all of them" not in first.process.words():
            await trio.sleep(0.1)
        for node in others:
            node.kill()
            node.root = ROOT
        await cluster.start(others[0])
        await more_posts(clients)
        assert await stored_levels(cluster) == {LEVELS[FIRST_RELEASE]}
        await cluster.start(others[1])
        await cluster.healthy()

"""Six processes in three zones under load, while admins change the layout and nodes fail.

Nodes join, one is drained, one is killed while data moves, weights change, a zone fails, and an edge node is
disconnected. No acknowledged write and no photograph may be lost. The longest pauses are printed.
"""

import sys
from contextlib import ExitStack, closing
from random import Random

import httpx
import pytest
import trio

from node.social import blob_references
from storage.shard import ReadOnlyShard, Snapshot
from tests.chaos import checks
from tests.chaos.faults import Faults, impact_table
from tests.chaos.load_clients import LoadClients
from tests.chaos.processes import Cluster
from tests.proof_scale import IS_SMALL

pytestmark = [pytest.mark.proof, pytest.mark.usefixtures("fewer_partitions")]

TIMEOUT_S = 900  # for the whole test, which takes a few minutes on an idle machine
MOVED_TIMEOUT_S = 180.0  # until all photographs are where the layout wants them
COPIES = 3
RECOVERY_TIMEOUT_S = 180.0  # the votes of more than a hundred groups move after each new layout


def zone(letter):
    return (f"cluster.zone={letter}",)


def referenced_blobs(node):
    """Return the hashes of the blobs that the node's rows refer to. An upload that a kill interrupts leaves a
    file without a reference, which needs no copies."""
    with ExitStack() as stack:
        paths = sorted((node.data / "shards").iterdir())
        shards = [stack.enter_context(closing(ReadOnlyShard(path, 0))) for path in paths]
        rows = stack.enter_context(Snapshot(shards))
        return {
            digest.hex()
            for partition in range(blob_references.BLOB_PARTITIONS)
            for digest, _ in blob_references.referenced(rows, partition, b"", sys.maxsize)
        }


class LayoutFaults(Faults):
    """Changes of the layout, as faults: each must leave the service available."""

    recovery_s = RECOVERY_TIMEOUT_S

    async def _apply(self, *staged, moving=None):
        """Stage changes, apply the next layout, and wait until all data has moved. Call `moving` as soon as
        it begins to."""
        await self.cluster.apply_layout(*staged)
        if moving is not None:
            await moving()
        await self.moved()

    async def moved(self):
        """Wait until each photograph is on at least as many nodes as the layout says."""
        with trio.fail_after(MOVED_TIMEOUT_S):
            while any(len(nodes) < COPIES for nodes in self.copies().values()):
                await trio.sleep(0.5)

    def copies(self):
        """Return the nodes that store each referenced blob, from their disks."""
        holders = {digest: set() for digest in referenced_blobs(self.cluster.nodes[1])}  # is never killed
        for node in self.cluster.nodes.values():
            for path in (node.data / "blobs").glob("*/*/*"):
                if (digest := path.name.partition(".")[0]) in holders:
                    holders[digest].add(node.number)
        return holders

    async def progress(self):
        node = self.cluster.up[0]
        return await trio.to_thread.run_sync(node.ask, "GET", "/v1/admin/cluster/rebalance")

    async def name(self, node):
        return await trio.to_thread.run_sync(lambda: node.status()["node_id"])

    async def first_layout(self):
        await self._apply()

    async def two_nodes_join(self):
        for letter in "bc":
            await self.cluster.join(self.cluster.up[0], settings=zone(letter))
        await self._apply()

    async def drain_and_kill(self):
        """Drains a node, and kills another one while the data moves."""
        drained, killed = self.cluster.nodes[4], self.cluster.nodes[3]

        async def kill():
            await trio.to_thread.run_sync(killed.kill)
            await self._lasts()
            await self.cluster.start(killed)

        await self._apply(("drain", await self.name(drained)), moving=kill)
        with trio.fail_after(MOVED_TIMEOUT_S):
            while not any("can be switched off" in note for note in (await self.progress())["notes"]):
                await trio.sleep(0.5)

    async def weights(self):
        undrained, heavy = self.cluster.nodes[4], self.cluster.nodes[5]
        await self._apply(
            ("drain", "--undo", await self.name(undrained)),
            ("node", await self.name(heavy), "--weight", "200"),
        )

    async def lose_zone(self):
        nodes = [self.cluster.nodes[number] for number in (2, 5)]
        for node in nodes:
            await trio.to_thread.run_sync(node.kill)
        await self._lasts()
        for node in nodes:
            await self.cluster.start(node)

    async def edge_node(self):
        """An edge node joins, serves photographs, and is cut off from all others."""
        edge = await self.cluster.join(self.cluster.up[0], settings=(*zone("d"), "cluster.edge=true"))
        await self.cluster.healthy()
        person = self.clients.readers[0]
        urls = await self.photographs(person, edge)
        self.cluster.proxy.cut(*self.cluster.pairs(edge))
        await self._lasts()
        assert urls == await self.photographs(person, edge), "the edge node no longer serves what it has"

    async def photographs(self, person, node):
        """Load the pictures of the newest posts at this node, and return their URLs."""
        feed = await checks._patient(person, node, "/v1/feed?limit=5")
        urls = [post["photo_url"] for post in feed["posts"]]
        async with httpx.AsyncClient(base_url=node.url, trust_env=False) as client:
            for url in urls:
                answer = await client.get(url)
                assert answer.status_code == 200, f"{url}: {answer.status_code}"
        return urls


@pytest.mark.release
async def test_layouts_change_under_load_while_nodes_fail(tmp_path, tell):
    cluster = Cluster(tmp_path)
    clients = LoadClients(cluster, writers=3, readers=2, seed=12)
    faults = LayoutFaults(cluster, clients, Random(12))
    with trio.fail_after(TIMEOUT_S):
        async with trio.open_nursery() as nursery:
            await nursery.start(cluster.run)
            try:
                first = await cluster.found(settings=zone("a"))
                for letter in "bca":
                    await cluster.join(first, settings=zone(letter))
                await cluster.healthy()
                await clients.sign_up()
                async with trio.open_nursery() as people:
                    people.start_soon(clients.live)
                    steps = ("first_layout", "two_nodes_join", "drain_and_kill", "weights", "lose_zone")
                    few = ("first_layout", "drain_and_kill")  # with four nodes
                    for step in (*(few if IS_SMALL else steps), "edge_node"):
                        await faults.bring(step)
                    await checks.enough_load(clients.history, posts=20)
                    clients.end()
                await cluster.healthy()
                await checks.everything(clients, cluster.up)
                await faults.moved()
                assert len(faults.copies()) >= len(clients.history.posts)
            finally:
                await trio.to_thread.run_sync(cluster.end)
            nursery.cancel_scope.cancel()
    tell(impact_table(clients.history, faults.impacts))

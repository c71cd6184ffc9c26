"""Photographs that move between the processes of a cluster lose no copy when nodes are killed (signal 9)."""

import random
from contextlib import asynccontextmanager

import httpx
import pytest
import trio
from blake3 import blake3

from tests.chaos.processes import Cluster
from tests.crash.load_clients import photograph
from tests.node.node_fixture import PARTITIONS, PASSWORD
from tests.proof_scale import share

pytestmark = [pytest.mark.proof, pytest.mark.release]

KILLS = share(18)
PHOTOS = 12
COPIES = 2
MOVED_S = 120.0  # until all photographs have moved, on a busy machine
# Short waits: a node may delete blobs at once.
QUICK = """
from cluster.blob_replication import repair, surplus
surplus.KEPT_S, surplus.START_DELAY_S, surplus.UNCONFIRMED_INTERVAL_S = 0.0, 0.2, 0.3
repair.START_DELAY_S, repair.MISSING_INTERVAL_S = 0.1, 0.5
"""


def stored(cluster):
    """Return the nodes that have each blob, by its hash. A blob that moves meanwhile may be missed on one
    side, so the folders are listed twice."""
    found = {}
    for _ in range(2):
        for node in cluster.nodes.values():
            for path in (node.data / "blobs").glob("*/*/*"):
                found.setdefault(path.name.partition(".")[0], {}).setdefault(node.number, path)
    return found


class Watch:
    """Checks that every blob that once had enough copies keeps them."""

    def __init__(self, cluster):
        self._cluster = cluster
        self.safe = set()

    def look(self):
        found = stored(self._cluster)
        few = {digest[:8]: sorted(found.get(digest, ())) for digest in self.safe}
        few = {digest: nodes for digest, nodes in few.items() if len(nodes) < COPIES}
        assert not few, f"too few copies: {few}"
        self.safe |= {digest for digest, nodes in found.items() if len(nodes) >= COPIES}

    async def run(self):
        while True:
            await trio.to_thread.run_sync(self.look)
            await trio.sleep(0.05)


async def upload(node, rng):
    async with httpx.AsyncClient(base_url=node.url, timeout=60, trust_env=False) as client:
        answer = await client.post("/v1/users", json={"username": "ada", "password": PASSWORD})
        assert answer.status_code == 201, answer.text
        headers = {"Authorization": f"Bearer {answer.json()['access_token']}"}
        for _ in range(PHOTOS):
            files = {"photo": ("photo.jpg", photograph(rng, 800, 600), "image/jpeg")}
            answer = await client.post("/v1/photos", files=files, headers=headers)
            assert answer.status_code == 201, answer.text


def address(node):
    return f"127.0.0.1:{node.proxy_port}"


async def apply(cluster, node, *staged):
    """Stage a change and apply the next layout at this node."""
    while True:  # another change may come between the plan and its application
        if staged:
            await cluster.commanded(node, "cluster", *staged)
        plan = await trio.to_thread.run_sync(node.ask, "GET", "/v1/admin/cluster/layout/plan")
        try:
            return await trio.to_thread.run_sync(
                lambda version=plan["version"]: node.ask(
                    "POST", "/v1/admin/cluster/layout/apply", json={"version": version}
                )
            )
        except AssertionError:
            await trio.sleep(0.5)


async def moved(cluster, node):
    """Return when nothing is left to move."""
    with trio.fail_after(MOVED_S):
        while not (await trio.to_thread.run_sync(node.ask, "GET", "/v1/admin/cluster/rebalance"))["is_done"]:
            await trio.sleep(0.3)


@asynccontextmanager
async def three_nodes(tmp_path, monkeypatch, rng):
    """Run three nodes, each of which stores two thirds of the photographs. Yields them with a `Watch`."""
    (tmp_path / "quick.py").write_text(QUICK)
    monkeypatch.setenv("FEW_PARTITIONS", str(PARTITIONS))
    monkeypatch.setenv("CRASH_PLANTED", str(tmp_path / "quick.py"))
    async with trio.open_nursery() as nursery:
        cluster = Cluster(tmp_path)
        await nursery.start(cluster.run)
        try:
            first = await cluster.found()
            for _ in range(2):
                await cluster.join(first)
            await cluster.healthy()
            await cluster.commanded(first, "cluster", "settings", "set", "replication_factor", "1")
            await upload(first, rng)
            await cluster.healthy()
            watch = Watch(cluster)
            nursery.start_soon(watch.run)
            await apply(cluster, first)
            await moved(cluster, first)
            yield cluster, watch
            assert len(watch.safe) >= 2 * PHOTOS
            cluster.end()  # running nodes may rename or delete a copy while it is read
            for digest, nodes in stored(cluster).items():
                assert all(blake3(path.read_bytes()).hexdigest() == digest for path in nodes.values())
        finally:
            cluster.end()
            nursery.cancel_scope.cancel()


async def test_no_photo_loses_a_copy_when_nodes_are_killed_while_it_moves(tmp_path, monkeypatch):
    rng = random.Random(7)
    async with three_nodes(tmp_path, monkeypatch, rng) as (cluster, watch):
        for turn in range(KILLS):
            # The drained node sends, the others receive, and one of these has applied the layout.
            drained, applying, other = rng.sample(list(cluster.nodes.values()), 3)
            await apply(cluster, applying, "drain", address(drained))
            victim = (drained, applying, other)[turn % 3]
            await trio.sleep(rng.uniform(0, 2))
            victim.kill()
            await trio.sleep(rng.uniform(0, 1))
            await cluster.start(victim)
            await cluster.healthy()  # the progress of moves leaves out unreachable nodes
            await moved(cluster, applying)
            await trio.to_thread.run_sync(watch.look)
            assert not list((drained.data / "blobs").glob("*/*/*"))
            await apply(cluster, applying, "drain", address(drained), "--undo")
            await moved(cluster, applying)


async def test_other_nodes_store_the_photos_of_a_lost_one_until_it_is_back(tmp_path, monkeypatch):
    async with three_nodes(tmp_path, monkeypatch, random.Random(8)) as (cluster, watch):
        first, lost, other = cluster.nodes.values()
        await cluster.commanded(first, "cluster", "settings", "set", "replace_after", "2")
        lost.kill()
        here = {first.number, other.number}
        with trio.fail_after(MOVED_S):
            while any(not here <= stored(cluster)[digest].keys() for digest in watch.safe):
                await trio.sleep(0.3)
        await cluster.start(lost)
        with trio.fail_after(MOVED_S):
            while any(len(nodes) > COPIES for nodes in stored(cluster).values()):
                await trio.sleep(0.3)

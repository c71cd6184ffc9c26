"""Clusters of processes whose rows are distributed, and the changes of their layout as faults."""

from contextlib import asynccontextmanager

import trio

from tests.chaos.faults import Faults
from tests.chaos.processes import Cluster
from tests.chaos.small_site import node_id
from tests.node.node_fixture import PARTITIONS

TIMEOUT_S = 900  # for a whole test, which takes a few minutes on an idle machine
MOVED_TIMEOUT_S = 180.0


@asynccontextmanager
async def small_cluster(folder, monkeypatch, *flags):
    """Yield a cluster without nodes. They will have few partitions, and none of their tasks may fail."""
    monkeypatch.setenv("FEW_PARTITIONS", str(PARTITIONS))
    cluster = Cluster(folder, flags)
    with trio.fail_after(TIMEOUT_S):
        async with trio.open_nursery() as nursery:
            await nursery.start(cluster.run)
            try:
                yield cluster
            finally:
                cluster.end()
            nursery.cancel_scope.cancel()
    lines = [line for log in folder.glob("*.log") for line in log.read_text().splitlines()]
    assert not [line for line in lines if '"task_failed"' in line][:3]


async def get(node, path):
    return await trio.to_thread.run_sync(node.ask, "GET", f"/v1/admin/{path}")


async def place_rows(cluster, rows):
    """Apply a layout whose rows are "distributed" or "everywhere", and wait until they are."""
    await cluster.apply_layout(("layout", "rows", rows))
    await rows_moved(cluster)


async def rows_moved(cluster):
    """Return when the groups have the members of the layout, and no node has other rows."""
    calm = 0
    with trio.move_on_after(MOVED_TIMEOUT_S):
        while calm < 3:
            await trio.sleep(0.3)
            progress = await get(cluster.up[0], "cluster/rebalance")
            calm = 0 if progress["rows_left"] or progress["votes_left"] else calm + 1
    assert calm == 3, progress


async def holders(cluster):
    """Return the running nodes that hold each partition. Partition 0 is on all of them."""
    nodes = {node_id(node): node for node in cluster.up}
    views = (await get(cluster.up[0], "cluster/partitions"))["partitions"]
    return {
        view["partition"]: {nodes[name] for name in (*view["voters"], *view["learners"]) if name in nodes}
        for view in views
        if view["partition"] < PARTITIONS
    }


class RowFaults(Faults):
    recovery_s = MOVED_TIMEOUT_S

    async def distribute(self):
        await place_rows(self.cluster, "distributed")

    async def wiped_disk(self):
        """The node that returns gets partitions only with the next layout."""
        await super().wiped_disk()
        await self.cluster.apply_layout()
        await rows_moved(self.cluster)

    async def grow_and_kill(self):
        """Adds three nodes, and kills any node while the rows move."""
        for _ in range(3):
            await self.growth()
        await self.cluster.apply_layout()
        await self.kill_and_restart()
        await rows_moved(self.cluster)

    async def shrink_and_kill(self):
        """Removes the two oldest nodes, and kills another one while the rows move."""
        leaving, staying = self.cluster.up[:2], self.cluster.up[2:]
        names = [node_id(node) for node in leaving]
        await self.cluster.apply_layout(*(("remove", name) for name in names))
        killed = self.rng.choice(staying)
        await self._in_thread(killed.kill)
        await self._lasts()
        await self.cluster.start(killed)
        with trio.fail_after(MOVED_TIMEOUT_S):
            while (await get(killed, "cluster/status"))["nodes"] > len(staying):
                await trio.sleep(0.5)
        for node in leaving:
            await self._in_thread(node.kill)
        await rows_moved(self.cluster)

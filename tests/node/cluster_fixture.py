"""Runs the real nodes of a cluster in the process of the test.

async with running_cluster(tmp_path, "abc") as (a, b, c):
    ada = await a.node.sign_up("ada")
"""

from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass

import pytest
import trio

from tests import almost_nothing
from tests.node.node_fixture import Node, running

READY_S = 60.0


@dataclass
class Member:
    node: Node
    data: object

    def blobs(self):
        """Return the hashes of the blobs that this node stores."""
        return {path.name.partition(".")[0] for path in (self.data / "blobs").glob("*/*/*")}

    def files_of(self, digest):
        return list((self.data / "blobs").glob(f"*/*/{digest}.*"))

    async def until(self, condition):
        with trio.fail_after(READY_S):
            while not condition():
                await trio.sleep(0.02)


async def ready(node):
    with trio.fail_after(READY_S):
        while (await node.http.get("/readyz")).status_code != 200:
            await trio.sleep(0.05)


async def invited(member):
    made = await member.node.admin.post("/v1/admin/cluster/invitations", json={})
    assert made.status_code == 201, made.text
    return made.json()["token"]


@asynccontextmanager
async def running_cluster(path, letters, *flags):
    """Start the nodes: the first one founds the cluster and the others join it. They are ready when the block
    begins."""
    async with AsyncExitStack() as nodes:
        members = []
        for letter in letters:
            token = await invited(members[0]) if members else None
            node = await nodes.enter_async_context(running(path / letter, *flags, token=token))
            if not members:
                founded = await node.admin.post("/v1/admin/cluster/init", json={})
                # A node that was restored from a cluster's backup is the only member of that cluster.
                assert founded.status_code in (200, 409), founded.text
            members.append(Member(node, path / letter))
        for member in members:
            await ready(member.node)
        yield members


async def apply_layout(member, rows=None):
    """Apply the next layout, after staging where the `rows` are: "distributed" or "everywhere"."""
    admin = member.node.admin
    if rows is not None:
        with trio.fail_after(READY_S):  # the feature level is raised a moment after the start
            while (await admin.post("/v1/admin/cluster/layout/rows", json={"rows": rows})).status_code == 409:
                await trio.sleep(0.05)
    planned = await admin.get("/v1/admin/cluster/layout/plan")
    assert planned.status_code == 200, planned.text
    applied = await admin.post("/v1/admin/cluster/layout/apply", json={"version": planned.json()["version"]})
    assert applied.status_code == 200, applied.text


async def rows_moved(members):
    """Return when all groups have the members and leaders of the layout, and no node has other rows."""
    admin = members[0].node.admin
    with trio.fail_after(READY_S):
        for member in members:  # each has the layout after this
            await member.node.admin.get("/v1/admin/cluster/layout")
        calm = 0
        while calm < 2:
            await trio.sleep(0.15)
            progress = (await admin.get("/v1/admin/cluster/rebalance")).json()
            calm = 0 if progress["rows_left"] or progress["votes_left"] else calm + 1


@asynccontextmanager
async def distributed_cluster(path, letters, *flags, replication_factor=None):
    """Like `running_cluster`, with distributed rows. Photographs have at least two copies, and their owners
    hold the rows. So with three nodes and `replication_factor=1`, each lacks a third of the partitions; with
    the default of 3, it takes four nodes."""
    if almost_nothing.IS_ON:
        pytest.skip("these nodes really lack partitions, which ALMOST_NOTHING only pretends")
    factors = [flag.partition("=")[2] for flag in flags if flag.startswith("replication_factor=")]
    flags = [flag for flag in flags if not flag.startswith("replication_factor=")]
    async with running_cluster(path, letters, *flags) as members:
        if factor := replication_factor or next(iter(factors), None):
            setting = {"name": "replication_factor", "value": str(factor)}
            changed = await members[0].node.admin.post("/v1/admin/cluster/settings", json=setting)
            assert changed.status_code < 300, changed.text
        await apply_layout(members[0], "distributed")
        await rows_moved(members)
        yield members

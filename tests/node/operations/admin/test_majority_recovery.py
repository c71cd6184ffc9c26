"""Running nodes recover together from the loss of a majority, and no command loses files without a word."""

import shutil

import pytest
import trio

from cluster.members.recovery import open_stores
from cluster.partition import mailbox
from cluster.partition.keys import (
    HEADS,
    HEADS_PARTITION,
    OUTBOX,
    OUTBOX_CURSORS,
    HeadKey,
    OutboxCursor,
    OutboxCursorKey,
)
from node.operations.maintenance import recovery
from storage.ids import partition_of
from storage.rows import Overlay
from tests.node.cluster_fixture import READY_S, Member, invited, ready, running_cluster
from tests.node.node_fixture import GROUPS, picture, running
from tests.node.test_cluster import order, see, stopped, well

pytestmark = pytest.mark.proof


async def planned(member, lost):
    """Return the plan, once the node has noticed the loss of so many others."""
    with trio.fail_after(READY_S):
        while True:
            answer = await member.node.admin.get("/v1/admin/cluster/recovery")
            if answer.status_code == 200 and len(answer.json()["lost"]) == lost:
                return answer.json()
            await trio.sleep(0.1)


def lose_messages(data, source, destination):
    """Make the source believe that the destination has accepted more messages than it has. Such a
    source has also trimmed the earlier ones, which otherwise stay for some seconds after their delivery."""
    with open_stores(data) as (_, shards, _journal):
        transaction = shards[source % len(shards)].begin()
        rows = Overlay(transaction)
        head = HEADS.get(rows, HeadKey(HEADS_PARTITION, source))
        earlier = [(destination, key.sequence) for key, _ in OUTBOX.scan(rows, source, destination)]
        mailbox.trim(rows, head, source, earlier)
        HEADS.put(rows, HeadKey(HEADS_PARTITION, source), head)
        OUTBOX_CURSORS.put(rows, OutboxCursorKey(source, destination), OutboxCursor(1 << 20))
        rows.flush()
        transaction.commit()


@pytest.mark.release
async def test_the_last_node_names_lost_files_and_skips_lost_messages(tmp_path):
    async with running_cluster(tmp_path, "abc") as (a, b, c):
        ada, bob = await c.node.sign_up("ada"), await c.node.sign_up("bob")
        post = await ada.post_photo(picture())
        await well(c, 3)
        assert not (await planned(c, 0))["needed"]
        for member in (a, b, c):
            await member.node.settled()
        assert not (await order(c, "digest"))["different"]  # so this node has all deliveries
        for member in (c, a, b):
            await stopped(member)
    files = len(c.blobs())
    shutil.rmtree(c.data / "blobs")
    lose_messages(c.data, partition_of(int(bob.id)), partition_of(int(ada.id)))
    assert recovery.plan(c.data).files_lacking == files
    async with running(c.data) as node:
        c = Member(node, c.data)
        plan = await planned(c, 2)
        assert plan["groups_taken_over"] == GROUPS and plan["lost_files"]["count"] == files
        assert [photo["posts"] for photo in plan["lost_files"]["photos"]] == [[post["id"]]]
        await order(c, "recovery", 409, lost=[plan["lost"][0]["node"]])
        done = await order(c, "recovery", lost=[one["node"] for one in plan["lost"]])
        assert (done["partitions"], done["removed"], done["cursors"]) == (GROUPS, 2, 1)
        assert (await order(c, "recovery", lost=[]))["partitions"] == 0
        ada, bob = await node.sign_in("ada"), await node.sign_in("bob")
        await bob.follow(ada)
        await node.settled()
        assert bob.id in (await ada.ask("GET", f"/v1/users/{ada.id}/followers")).text


@pytest.mark.release
async def test_a_survivor_that_was_offline_gets_what_it_missed_from_the_others(tmp_path):
    async with running_cluster(tmp_path, "abcde") as (a, b, c, d, e):
        await well(a, 5)
        await stopped(c)
        names = [f"user{number}" for number in range(12)]
        users = [await d.node.sign_up(name) for name in names]
        for user in users:
            await user.call("GET", "/v1/feed")  # so it is on this node
        await stopped(a)
        await stopped(b)
        running_others = await trio.to_thread.run_sync(recovery.running_members, recovery.plan(c.data))
        assert len(running_others) == 2
        async with running(c.data) as node:
            plan = await planned(e, 2)
            assert plan["groups_kept"] and len(plan["survivors"]) == 3
            await order(e, "recovery", lost=[one["node"] for one in plan["lost"]])
            if plan["needed"]:  # with few partitions, the lost nodes seldom share none
                await well(e, 3)
                assert not (await order(e, "digest"))["different"]
            for name in names:
                await node.sign_in(name)


@pytest.mark.release
async def test_an_edge_node_with_the_newest_copy_hands_its_groups_over(tmp_path):
    async with (
        running_cluster(tmp_path, "abc") as (a, b, c),
        running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as edge,
    ):
        await ready(edge)
        await well(a, 4)
        await stopped(c)
        await (await edge.sign_up("ada")).call("GET", "/v1/feed")  # so it is on this node
        await stopped(a)
        await stopped(b)
        async with running(c.data) as node:
            c = Member(node, c.data)
            plan = await planned(c, 2)
            await order(c, "recovery", lost=[one["node"] for one in plan["lost"]])
            with trio.fail_after(READY_S):
                while any(one["edge"] and one["votes"] for one in (await well(c, 2))["members"]):
                    await trio.sleep(0.1)
            await node.sign_in("ada")


async def test_a_node_with_the_only_copy_of_a_file_is_revoked_only_on_demand(tmp_path):
    async with running_cluster(tmp_path, "abcd") as (a, b, c, d):
        await (await a.node.sign_up("ada")).post_photo(picture())
        await well(a, 4)
        digest = min(a.blobs())
        await stopped(b)  # from now on, the cluster has a problem
        for member in (a, c):
            member.files_of(digest)[0].unlink()
        node = (await see(d, "status"))["node_id"]
        refusal = await order(a, f"members/{node}/revoke", 409)
        assert "has the only reachable copy of 1 files" in refusal["detail"]
        refusal = await order(a, f"members/{node}/revoke", 409, accept_data_loss=True)
        assert "no reachable majority" in refusal["detail"]

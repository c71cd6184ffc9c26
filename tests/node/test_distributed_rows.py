"""Clusters whose nodes hold only some partitions."""

from contextlib import AsyncExitStack

import pytest
import trio

from tests.node.cluster_fixture import (
    READY_S,
    Member,
    apply_layout,
    distributed_cluster,
    invited,
    ready,
    rows_moved,
    running_cluster,
)
from tests.node.node_fixture import running


@pytest.mark.slow
async def test_every_node_writes_to_partitions_that_it_lacks(tmp_path):
    async with distributed_cluster(tmp_path, "abc", replication_factor=1) as members:
        users = [await member.node.sign_up(f"user{n}") for n, member in enumerate(members * 3)]
        for user in users[1:]:
            await user.follow(users[0])
        post = await users[0].post_photo()
        for user in users[1:]:
            with trio.fail_after(READY_S):
                while [shown["id"] for shown in await user.feed()] != [post["id"]]:
                    await trio.sleep(0.05)


async def metric(member, name):
    lines = (await member.node.admin.get("/metrics")).text.splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(f"heliograph_{name} "))


@pytest.mark.proof
@pytest.mark.release
async def test_a_cluster_switches_over_and_back_while_nodes_write_restart_and_join(tmp_path):
    async with running_cluster(tmp_path, "abc") as members:
        a = members[0]
        async with running(tmp_path / "d", token=await invited(a)) as offline:
            await ready(offline)
        users = [await member.node.sign_up(f"user{n}") for n, member in enumerate(members * 4)]
        posts = [await user.post_photo() for user in users[:4]]
        written, is_done = [], False

        async def write(user):
            while not is_done:
                post, text = posts[len(written) % len(posts)], f"comment {len(written)} by {user.name}"
                await user.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": text})
                written.append(text)
                await trio.sleep(0.1)

        async def start(stack, letter, token=None, *flags):
            node = await stack.enter_async_context(running(tmp_path / letter, *flags, token=token))
            await ready(node)
            return Member(node, tmp_path / letter)

        async def change(later):
            nonlocal is_done
            await apply_layout(a, "distributed")
            async with AsyncExitStack() as first_run:
                d = await start(first_run, "d")
                await rows_moved([*members, d])
                assert (
                    await metric(d, "partitions_dropped_total") == await metric(d, "partitions_absent") >= 3
                )
            d = await start(later, "d")
            assert await metric(d, "partitions_absent") >= 3
            e = await start(later, "e", await invited(a))
            assert await metric(e, "partitions_absent") == 15
            await e.node.sign_in("user5")
            edge = await start(later, "edge", await invited(a), "cluster.edge=true")
            await apply_layout(a)
            await rows_moved([*members, d, e])
            assert await metric(e, "partitions_absent") < 8
            await rows_moved([edge])
            assert await metric(edge, "partitions_absent") == 0
            await apply_layout(a, "everywhere")
            await rows_moved([*members, d, e])
            assert [await metric(member, "partitions_absent") for member in (*members, d, e)] == [0] * 5
            is_done = True

        async with trio.open_nursery() as nursery:
            for user in users[:3]:
                nursery.start_soon(write, user)
            async with AsyncExitStack() as later:
                await change(later)
                await a.until(lambda: len(nursery.child_tasks) == 0)
                compared = (await a.node.admin.post("/v1/admin/cluster/digest", json={})).json()
                assert not compared["different"] and not compared["unheard"], compared
                counts = [
                    (await users[0].call("GET", f"/v1/posts/{post['id']}"))["comment_count"] for post in posts
                ]
                assert sum(counts) == len(written) > 0

"""Faults as an operator meets them: with real processes, and the commands of the manual."""

import pytest
import trio

from tests.chaos.processes import wipe
from tests.chaos.small_site import files_of, node_id, small_site

pytestmark = [pytest.mark.proof, pytest.mark.usefixtures("fewer_partitions"), pytest.mark.release]


def is_cut(status):
    return any("they communicate through node" in word for word in status["words"])


async def all_nodes_accept_writes_while_one_link_is_cut(site, fault):
    first, second, third = site.nodes
    getattr(site.cluster.proxy, fault)((1, 2), (2, 1))
    for node in site.nodes:
        status = await site.until(node, lambda status: is_cut(status) and status["heard"] == 3)
        assert not status["healthy"]
    for node in site.nodes:
        await site.until_it_knows_all_leaders(node)
    for number in range(8):  # their partitions have all three leaders
        node = (first, second)[number % 2]
        post = await site.post(node, await site.sign_up(node, f"{fault}{number}"))
    url = f"{second.url}/v1/posts/{post['id']}"
    with trio.fail_after(60):
        while "Heliograph-Stale" in (answer := await site.http.get(url)).headers:
            await trio.sleep(0.05)
    assert answer.status_code == 200
    code, output = await site.command(first, "cluster", "status")
    assert code == 1 and f"through node {node_id(third)[:8]}" in output, output
    site.cluster.proxy.heal()
    await site.cluster.healthy()


async def a_dead_node_is_replaced(site):
    first, second, dead = site.nodes
    ada = await site.sign_up(first, "ada")
    for _ in range(3):
        await site.post(first, ada)
    await site.apply_layout(first)
    files = files_of(*site.nodes)
    dead_id = node_id(dead)
    dead.kill()
    wipe(dead)
    new = await site.cluster.join(first)
    code, output = await site.command(first, "cluster", "replace", dead_id, node_id(new))
    assert code == 0 and f"revoke {dead_id[:8]}" in output, output
    await site.apply_layout(first)
    await site.cluster.healthy()
    assert (await site.status(second))["nodes"] == 3 and files_of(new) >= files


async def test_a_cut_link_a_silent_link_and_a_dead_node(tmp_path):
    """The steps share one cluster, because it takes as long to start as they do."""
    async with small_site(tmp_path, 3) as site:
        for fault in ("cut", "hold"):
            await all_nodes_accept_writes_while_one_link_is_cut(site, fault)
        await a_dead_node_is_replaced(site)


async def test_a_drained_node_that_is_switched_off_is_no_problem(tmp_path):
    async with small_site(tmp_path, 4) as site:
        first, *_, drained = site.nodes
        await site.post(first, await site.sign_up(first, "ada"))
        await site.cluster.commanded(first, "cluster", "drain", node_id(drained))
        assert "can be switched off" in await site.apply_layout(first)
        drained.kill()
        await site.until(first, lambda status: status["heard"] == 3 and status["healthy"])
        code, output = await site.command(first, "cluster", "status")
        assert code == 0 and "is drained and switched off" in output, output
        for command in ("repair", "digest"):
            code, output = await site.command(first, "cluster", command)
            assert code == 0, output


async def test_three_survivors_of_five_keep_all_photographs(tmp_path):
    async with small_site(tmp_path, 5) as site:
        survivors, lost = site.nodes[2:], site.nodes[:2]
        first = survivors[0]
        await site.apply_layout(first)
        ada = await site.sign_up(first, "ada")
        posts = [await site.post(first, ada) for _ in range(6)]
        await site.cluster.healthy()
        files = files_of(*site.nodes)
        for node in lost:
            node.kill()
            wipe(node)
        await site.until(first, lambda status: "cluster recover" in "".join(status["words"]))

        plan = await site.cluster.commanded(first, "cluster", "recover")
        assert plan.count("stays") == 3 and plan.count("will be revoked") == 2 and "0 of " in plan, plan
        assert (await site.status(first))["groups_without_leader"]
        await site.cluster.commanded(first, "cluster", "recover", "--accept-data-loss")
        await site.cluster.healthy(within_s=120)
        for number, node in enumerate(survivors):
            assert files_of(node) >= files
            await site.post(node, await site.sign_up(node, f"user{number}"))
            for post in posts:
                assert (await site.http.get(f"{node.url}/v1/posts/{post['id']}")).status_code == 200
        code, output = await site.command(first, "cluster", "digest")
        assert code == 0 and "on 3 nodes" in output, output

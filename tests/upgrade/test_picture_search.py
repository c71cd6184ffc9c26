"""The picture search in a cluster of processes with distributed rows, during an upgrade and faults."""

from functools import partial

import pytest
import trio

from bench.content.tiny_model import write_tiny_model
from node.features.picture_search.model.installer import install
from tests.chaos import checks
from tests.chaos.distributed import get, rows_moved
from tests.chaos.small_site import node_id
from tests.node.features.picture_search.progress import ALL_MATCH
from tests.upgrade.releases import FIFTH_RELEASE
from tests.upgrade.test_rolling_upgrade import more_posts, upgrade, used_cluster

pytestmark = pytest.mark.proof

SETTINGS = (*ALL_MATCH, "limits.picture_searches_count=1000000")
STATE_TIMEOUT_S = 120


async def search(clients, node, **query):
    ask = partial(clients.client_of(node).get, "/v1/search", params={"q": "number", **query}, timeout=None)
    with trio.fail_after(STATE_TIMEOUT_S):
        while (answer := await ask()).status_code == 503:
            await trio.sleep(0.2)
    assert answer.status_code == 200, answer.text
    return answer.json()


async def until_lacking(node, lacking):
    with trio.fail_after(STATE_TIMEOUT_S):
        while True:
            status = await get(node, "picture-search")
            if {member["node_id"] for member in status["nodes_without_model"]} == set(map(node_id, lacking)):
                return status
            await trio.sleep(0.2)


async def all_posts(clients, node):
    """Return the ids of the posts that the picture search finds; None if it was unavailable."""
    post_ids, cursor = set(), {}
    while (page := await search(clients, node, kind="pictures", **cursor))["picture_search"] == "searched":
        post_ids |= {picture["post"]["id"] for picture in page["pictures"]}
        if not page["next_cursor"]:
            return post_ids
        cursor = {"cursor": page["next_cursor"]}
    return None


async def until_all_are_found(clients, nodes):
    expected = {post_id for post_id, _ in clients.history.posts.values()}
    with trio.fail_after(STATE_TIMEOUT_S):
        for node in nodes:
            while not expected <= (await all_posts(clients, node) or set()):
                await trio.sleep(0.5)
    return expected


@pytest.mark.release
async def test_pictures_are_found_after_an_upgrade_and_during_faults(tmp_path, monkeypatch):
    release = write_tiny_model(source := tmp_path / "model")

    def install_on(node):
        install(node.data, release, source, lambda *_: lambda _: None, reserve_bytes=0)

    async with used_cluster(FIFTH_RELEASE, tmp_path, monkeypatch, nodes=4, rows="distributed") as site:
        cluster, clients = site
        first, second, third, last = nodes = cluster.up
        await more_posts(clients)
        for node in nodes:
            if node is not first:
                assert (await until_lacking(first, nodes[nodes.index(node) :]))["state"] == "upgrading"
                assert await all_posts(clients, first) is None
                assert (await search(clients, first))["posts"]
            node.settings = SETTINGS
            install_on(node)
            await upgrade(cluster, node)
            await cluster.healthy()
        await until_lacking(last, [])

        last.kill()  # The next leaders of its partitions index their photos.
        await more_posts(clients)
        await until_all_are_found(clients, [first])
        await cluster.start(last)
        await cluster.healthy()
        expected = await until_all_are_found(clients, nodes)

        for frozen in (second, third, last):  # The first node prefers one of these holders.
            frozen.freeze()
            while (post_ids := await all_posts(clients, first)) is None:
                await trio.sleep(0.2)
            assert expected <= post_ids
            frozen.resume()
            await cluster.healthy()

        cluster.root = first.root
        added = await cluster.join(first, settings=SETTINGS)
        await until_lacking(first, [added])
        await cluster.apply_layout()
        async with trio.open_nursery() as moving:
            moving.start_soon(rows_moved, cluster)
            while moving.child_tasks:
                post_ids = await all_posts(clients, first)
                assert post_ids is None or expected <= post_ids
        install_on(added)
        await until_all_are_found(clients, cluster.up)
        await checks.digests_equal(cluster.up)

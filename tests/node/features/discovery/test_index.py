"""The index of a running node survives damage, is built again on request, and follows after a restart."""

from contextlib import closing
from unittest.mock import Mock

import pytest
import trio
from structlog.testing import capture_logs

from cluster.replication.holdings import Holdings
from node.features.discovery import index
from node.features.discovery.index_parts import index_parts
from storage.shard import Shard
from tests.node.cluster_fixture import running_cluster
from tests.node.features.discovery.test_search import captions, until
from tests.node.node_fixture import PASSWORD, picture, running


async def state(node):
    return (await node.admin.get("/v1/admin/status")).json()["search_index"]


@pytest.mark.slow
async def test_a_lost_damaged_or_old_index_is_replaced(tmp_path):
    data = tmp_path / "node"
    folder = data / "cache" / "discovery"
    async with running(data) as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(picture((1, 0, 0)), caption="before")
        await until(lambda: captions(ada, "before"))
        [first] = folder.glob("*.db")

        await node.admin.post("/v1/admin/search/reindex")

        async def replaced():
            return not first.exists() and await state(node) == "current"

        await until(replaced)
        assert await captions(ada, "before") == ["before"]

        [second] = folder.glob("*.db")
        with second.open("r+b") as file:  # the disk has returned something else
            file.seek(0)
            file.write(b"\x17" * second.stat().st_size)
        await ada.post_photo(picture((2, 0, 0)), caption="afterwards")
        await until(lambda: captions(ada, "afterwards"))
        await until(lambda: captions(ada, "before"))
        metrics = (await node.admin.get("/metrics")).text
        assert "heliograph_search_rebuilds_total" in metrics

    for path in folder.iterdir():
        path.unlink()
    async with running(data) as node:
        ada = await node.sign_in("ada")
        await until(lambda: captions(ada, "before"))
        assert await captions(ada, "afterwards") == ["afterwards"]


@pytest.mark.slow
async def test_a_node_that_joins_finds_what_was_there_before(tmp_path):
    async with running(tmp_path / "a") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(picture((1, 0, 0)), caption="before #dusk")
        await node.sign_up("bob")
    async with running_cluster(tmp_path, "ab") as (a, b):
        there, here = await a.node.sign_in("ada"), await b.node.sign_in("bob")
        await until(lambda: captions(here, "before"))
        await here.call("POST", "/v1/tags/dusk/follow")
        post = await there.post_photo(picture((2, 0, 0)), caption="later #dusk")
        await until(lambda: captions(here, "later"))
        assert [one["caption"] for one in await here.feed()] == ["later #dusk", "before #dusk"]
        await there.call("PATCH", f"/v1/posts/{post['id']}", json={"caption": "edited"})
        await until(lambda: captions(here, "edited"))
        assert await captions(here, "later") == []


@pytest.mark.slow
async def test_the_words_of_a_deleted_account_leave_the_disk(tmp_path, monkeypatch):
    monkeypatch.setattr(index, "SCRUB_REST_RATIO", 0)
    async with running(tmp_path / "node") as node:
        ada, bob = await node.sign_up("qqzebra"), await node.sign_up("bob")
        kept = await bob.post_photo(picture((1, 0, 0)), caption="kept")
        await ada.call("POST", f"/v1/posts/{kept['id']}/comments", json={"text": "wwokapi"})
        post = await ada.post_photo(picture((2, 0, 0)), caption="xxgiraffe #yytapir", location="Zzlemur")
        await bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "vvwombat"})
        words = {b"zebra", b"okapi", b"giraffe", b"tapir", b"lemur", b"wombat"}

        async def on_disk(expected):
            stored = b"".join(path.read_bytes() for path in (node.data / "cache" / "discovery").iterdir())
            return {word for word in words if word in stored} == expected

        await until(lambda: on_disk(words))
        await ada.call("POST", "/v1/users/me/delete", json={"password": PASSWORD})
        await until(lambda: on_disk(set()))
        assert await captions(bob, "kept") == ["kept"]


async def test_an_index_is_replaced_before_scrubs_wear_it_out(tmp_path, monkeypatch):
    monkeypatch.setattr("node.features.discovery.index_file.SCRUBS_MAX", 1)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        post = await ada.post_photo(caption="before")
        await until(lambda: captions(ada, "before"))
        [first] = (node.data / "cache" / "discovery").glob("*.db")
        await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"caption": "afterwards"})

        async def replaced():
            return not first.exists() and await captions(ada, "afterwards")

        await until(replaced)


async def test_a_partition_may_leave_before_the_index_is_notified(tmp_path, monkeypatch):
    monkeypatch.setattr(index, "RETRY_DELAY_S", 0.01)
    holdings = Holdings()
    holdings.update({1}, {})
    with closing(Shard(tmp_path / "shard")) as shard, capture_logs() as logs:
        source = Mock(wraps=index.ShardSource([shard], holdings))
        search = index.DiscoveryIndex(tmp_path / "index", source, 2, index_parts())

        async def has_retried():
            return source.read.call_count > 10

        async def has_dropped_it():
            return search.complete() == {0}

        async with trio.open_nursery() as nursery:
            nursery.start_soon(search.run)
            await until(has_retried)
            assert not search.statistics().failure
            search.hold(holdings.absent, is_distributed=True)
            await until(has_dropped_it)
            nursery.cancel_scope.cancel()
    assert not [line for line in logs if line["log_level"] == "error"]

"""How a busy node keeps its copy of a partition current: by shared confirmations, and by notices."""

from contextlib import asynccontextmanager

import pytest
import trio

from cluster.beat import Beat
from cluster.peers.messages import FetchRows, Notices
from cluster.routing.footprint import FOOTPRINT
from cluster.row_cache.holder import Holder
from node.social.keys import SITE_PARTITION
from storage.ids import partition_of
from tests import syncs
from tests.crash.disks import deny_meta_pages
from tests.node.cluster_fixture import distributed_cluster
from tests.node.test_outages import eventually

pytestmark = pytest.mark.slow


@asynccontextmanager
async def node_without_ada(path, started_nodes):
    """Yield Ada, at a node that holds her partition, and the member and the database that lack it."""
    async with distributed_cluster(path, "abcd") as members:
        ada = await members[0].node.sign_up("ada")
        while (home := partition_of(int(ada.id))) == SITE_PARTITION:  # all nodes hold that one
            ada = await members[0].node.sign_up(f"{ada.name}a")
        (at,) = [at for at, node in enumerate(started_nodes) if home in node.database.holdings.absent]
        ada.node = members[at - 1].node
        yield ada, members[at], started_nodes[at].database


async def test_readers_share_their_confirmations(tmp_path, monkeypatch, started_nodes):
    for name in ("FIRST_TIMEOUT_S", "STALE_S"):
        monkeypatch.setattr(f"cluster.row_cache.fetcher.{name}", 30.0)
    async with node_without_ada(tmp_path, started_nodes) as (ada, member, database):
        fetcher, home = database.row_cache.fetcher, partition_of(int(ada.id))
        await member.until(lambda: fetcher.is_current(home))
        monkeypatch.setattr(Holder, "_send", lambda *_: None)
        await ada.node.sign_in(ada.name)
        index, requests = fetcher.index(home), fetcher.requests
        async with trio.open_nursery() as nursery:
            for _ in range(100):
                nursery.start_soon(fetcher.confirm, (home,), 30.0)
        assert fetcher.index(home) > index
        assert 2 <= fetcher.requests - requests < 20  # the first, all others, and those of background tasks


async def test_a_deletion_arrives_although_its_notice_is_lost(tmp_path, monkeypatch, started_nodes):
    async with node_without_ada(tmp_path, started_nodes) as (ada, member, _):
        path, home = f"/v1/posts/{(await ada.post_photo())['id']}", partition_of(int(ada.id))
        await eventually(lambda: member.node.http.get(path), lambda answer: answer.is_success)
        send = Holder._send

        def lose_changes(holder, message):
            if all(notice.partition != home for notice in message.notices):
                send(holder, message)

        monkeypatch.setattr(Holder, "_send", lose_changes)
        monkeypatch.setattr(Beat, "is_on", lambda _: True)
        await ada.call("DELETE", path)
        await eventually(lambda: member.node.http.get(path), lambda answer: answer.status_code == 404)


async def test_a_confirmation_leaves_a_silent_holder_when_another_one_leads(
    tmp_path, monkeypatch, started_nodes
):
    for name in ("FETCH_TIMEOUT_S", "STALE_S"):
        monkeypatch.setattr(f"cluster.row_cache.fetcher.{name}", 30.0)
    async with node_without_ada(tmp_path, started_nodes) as (ada, member, database):
        fetcher, home = database.row_cache.fetcher, partition_of(int(ada.id))
        await member.until(lambda: fetcher.is_current(home))
        monkeypatch.setattr(Holder, "_send", lambda *_: None)
        index, call, silent, has_sent = fetcher.index(home), fetcher.links.call, set(), trio.Event()
        await ada.node.sign_in(ada.name)

        async def lose_confirmation(node, request, *, deadline_s):
            if isinstance(request, FetchRows) and deadline_s == 3600:
                silent.add(node)
                has_sent.set()
                await trio.sleep_forever()
            return await call(node, request, deadline_s=deadline_s)

        monkeypatch.setattr(fetcher.links, "call", lose_confirmation)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(fetcher.confirm, (home,), 3600)
            await has_sent.wait()
            # After a real transfer, the rebalancer can return the leadership before any notice is sent.
            successor = min(set(database.holdings.holders[home]) - silent)
            term = database.holdings.leader_status(home).term + 1
            fetcher.receive(successor, Notices([(home, term, index)], []))
        assert fetcher.index(home) > index


@pytest.mark.parametrize("is_older", [False, True], ids=["new holders", "older holders"])
async def test_the_confirmation_brings_the_session_and_its_neighbours(
    tmp_path, monkeypatch, started_nodes, is_older
):
    """Older holders ignore the wish for neighbours, so readers need more rounds."""
    monkeypatch.setattr("cluster.row_cache.fetcher.STALE_S", 30.0)
    async with node_without_ada(tmp_path, started_nodes) as (ada, member, database):
        cache, home = database.row_cache, partition_of(int(ada.id))
        for node in started_nodes if is_older else ():
            node.database.row_cache.holder.history.neighbours = lambda _key, _value: ()
        await member.until(lambda: cache.fetcher.is_current(home))
        rounds, fetch = [], cache._fetch

        async def count_rounds_of_requests(*arguments):
            rounds.extend([1] if FOOTPRINT.get() else [])
            await fetch(*arguments)

        monkeypatch.setattr(cache, "_fetch", count_rounds_of_requests)
        ada.node = member.node
        assert (await ada.call("GET", "/v1/conversations"))["conversations"] == []
        assert len(rounds) == is_older


async def test_kept_views_do_not_prevent_a_shard_from_reopening(tmp_path, monkeypatch, started_nodes):
    monkeypatch.setattr(syncs, "are_on", lambda: True)
    monkeypatch.setattr("storage.shard.READS_END_TIMEOUT_S", 20.0)
    async with node_without_ada(tmp_path, started_nodes) as (ada, member, database):
        home = partition_of(int(ada.id))
        holder = next(
            node.database.row_cache.holder for node in started_nodes if node.database is not database
        )
        shard = holder._engine._shards[home % len(holder._engine._shards)]
        await member.until(lambda: holder._views)
        environment = shard._environment
        deny_meta_pages(shard.path)
        path = f"/v1/posts/{(await ada.post_photo())['id']}"
        await member.until(lambda: shard._environment is not environment)
        await eventually(lambda: member.node.http.get(path), lambda answer: answer.is_success)

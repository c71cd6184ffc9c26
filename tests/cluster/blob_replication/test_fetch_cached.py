"""Blobs that a node does not store: from the nearest node, once for all readers, into the cache."""

import os

import pytest
import trio

from cluster.blob_replication import fetching
from cluster.blob_replication.fetching import BlobUnavailable
from cluster.blob_replication.sources import Source, order_sources
from cluster.peers.messages import FetchBlob
from storage.blobs import BlobMissing, BlobsFull
from tests.cluster.blob_fixture import PARTITIONS, cluster

DATA = b"photograph" * 1000


def content(file):
    return os.pread(file.fileno(), len(DATA) + 1, 0)


async def test_readers_share_one_fetch_and_the_blob_stays_in_the_cache(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        a.follow(1, *["b"] * PARTITIONS)
        digest = b.put(DATA)
        a.rows.refer(DATA)

        async def read():
            assert content(await a.fetching.fetch_cached(digest)) == DATA

        async with trio.open_nursery() as nursery:
            for _ in range(50):
                nursery.start_soon(read)
        assert b.fetching.statistics().sent == 1
        found = a.cache.statistics()
        assert (found.files, found.fetched, found.hits) == (1, 1, 49)
        assert not a.has(digest) and content(a.cache.share(digest)) == DATA


async def test_a_fetch_that_begins_while_the_node_stops_is_unavailable(tmp_path):
    async with cluster(tmp_path, "ab") as (a, _):
        digest = a.rows.refer(DATA)
    with pytest.raises(BlobUnavailable):
        await a.fetching.fetch_cached(digest)


async def test_a_cached_blob_helps_other_nodes_and_is_taken_over_by_an_owner(tmp_path):
    async with cluster(tmp_path, "abc") as (a, b, c):
        digest = b.put(DATA)
        a.rows.refer(DATA, index=5)
        await a.fetching.fetch_cached(digest)
        b.blobs.unlink(digest, 100)
        assert await c.fetching.request_indexes(a.me, [a.rows.reference(digest)], 5.0) == (0,)
        assert content(await c.fetching.fetch_cached(digest)) == DATA
        a.cache.remove([digest])

        assert await c.fetching.fetch_from(a.rows.reference(digest), [a.me]) == c.me
        assert c.read(digest) == DATA and c.has(digest) == 5 and digest not in c.cache


@pytest.mark.slow
async def test_a_slow_source_is_replaced(tmp_path, monkeypatch, mock_clock):
    monkeypatch.setattr(fetching, "SOURCE_TIMEOUT_S", 0.3)
    mock_clock.rate = 1
    async with cluster(tmp_path, "abc") as (a, b, c):
        a.zones = {"a": "attic", "b": "attic", "c": "cellar"}
        digest = a.rows.refer(DATA)
        c.put(DATA)
        asked = []

        async def hang(sender, request):
            asked.append(sender)
            mock_clock.rate = 1
            monkeypatch.setattr(fetching, "SOURCE_TIMEOUT_S", 60.0)  # for the next source
            yield DATA[:10]
            await trio.sleep_forever()

        b.node.links.serve_stream(FetchBlob, hang)
        mock_clock.rate = 0  # until the request has arrived
        assert content(await a.fetching.fetch_cached(digest)) == DATA
        assert asked == [a.me] and not list((a.path / "cache" / "new").iterdir())


@pytest.mark.slow
async def test_slow_sources_get_more_time_if_there_are_no_others(tmp_path, monkeypatch):
    monkeypatch.setattr(fetching, "SOURCE_TIMEOUT_S", 0.1)
    async with cluster(tmp_path, "abc") as (a, b, c):
        digest = a.rows.refer(DATA)

        async def hesitate(sender, request):
            yield DATA[:10]
            await trio.sleep(0.4)
            yield DATA[10:]

        for keeper in (b, c):
            keeper.node.links.serve_stream(FetchBlob, hesitate)
        assert content(await a.fetching.fetch_cached(digest)) == DATA


async def test_a_full_disk_first_costs_the_cache(tmp_path, monkeypatch):
    async with cluster(tmp_path, "ab") as (a, b):
        digests = [b.put(DATA + bytes([number])) for number in range(4)]
        for number in range(4):
            a.rows.refer(DATA + bytes([number]))
        for digest in digests[:3]:
            await a.fetching.fetch_cached(digest)
        stage = a.cache.stage

        def full(bytes_max):
            if a.cache.statistics().files == 3:
                raise BlobsFull("no space")
            return stage(bytes_max)

        monkeypatch.setattr(a.cache, "stage", full)
        assert content(await a.fetching.fetch_cached(digests[3])) == DATA + b"\3"
        assert a.cache.statistics().files <= 3


async def test_errors_say_whether_the_blob_may_still_exist(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        with pytest.raises(BlobMissing, match="does not exist"):
            await a.fetching.fetch_cached(b.put(DATA))
        digest = a.rows.refer(DATA + b"?")
        with pytest.raises(BlobMissing, match="could not be fetched"):
            await a.fetching.fetch_cached(digest)
        a.node.links.connect_to({b.me: "127.0.0.1:1"})
        with pytest.raises(BlobUnavailable):
            await a.fetching.fetch_cached(digest)


def test_near_sources_come_first_and_busy_ones_last():
    nodes = [Source(b"far", "cellar"), Source(b"own", "attic"), Source(b"cut", "attic")]
    nodes += [Source(b"hot", "cellar", 95), Source(b"edge", "attic"), Source(b"former", "cellar")]
    owners = {b"far", b"own", b"cut", b"hot"}
    reachable = {one.node for one in nodes} - {b"cut"}
    order = order_sources(b"blob", "attic", nodes, owners, reachable)
    assert order == [b"own", b"edge", b"far", b"hot", b"former", b"cut"]
    # Without zones, no node is near.
    plain = [Source(one.node) for one in nodes]
    assert order_sources(b"blob", "", plain, owners, reachable)[:3] == [b"far", b"own", b"hot"]


def test_only_two_caches_of_a_zone_are_asked_first():
    edges = [Source(bytes([number]), "attic") for number in range(9)]
    order = order_sources(
        b"blob", "attic", [*edges, Source(b"own", "cellar")], {b"own"}, {b"own"} | {e.node for e in edges}
    )
    assert order.index(b"own") == 2

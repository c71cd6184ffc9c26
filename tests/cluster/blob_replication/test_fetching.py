"""Fetching over real links: a missing blob comes from a node that has it, once for all readers."""

import os
import socket

import pytest
import trio
import trio.testing

from cluster.blob_replication import fetching
from cluster.blob_replication.fetching import BlobUnavailable
from cluster.peers.errors import PeerRefused
from cluster.peers.messages import FetchBlob
from storage.blobs import BlobMissing
from tests.cluster.blob_fixture import cluster
from tests.cycles import no_cycles

DATA = b"photograph" * 1000


async def test_a_missing_blob_is_fetched_from_a_node_that_has_it(tmp_path):
    async with cluster(tmp_path, "abc") as (a, b, c):
        digest = c.put(DATA, index=3)
        a.rows.refer(DATA, index=8)
        await a.fetching.fetch(digest)
        assert a.read(digest) == DATA
        assert a.has(digest) == 8  # the index at which the reference was seen
        assert not b.has(digest)


async def test_concurrent_readers_share_one_fetch(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        digest = b.put(DATA)
        a.rows.refer(DATA)
        async with trio.open_nursery() as nursery:
            for _ in range(50):
                nursery.start_soon(a.fetching.fetch, digest)
        assert b.fetching.statistics().sent == 1 and a.fetching.statistics().fetched == 1


async def test_a_cancelled_reader_does_not_stop_the_fetch(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        digest = b.put(DATA)
        a.rows.refer(DATA)
        async with trio.open_nursery() as nursery:
            with trio.move_on_after(0):
                await a.fetching.fetch(digest)
            nursery.start_soon(a.fetching.fetch, digest)
        assert a.read(digest) == DATA


async def test_a_blob_is_missing_only_if_every_node_was_asked(tmp_path):
    async with cluster(tmp_path, "abc") as (a, b, c):
        digest = a.rows.refer(DATA)
        with pytest.raises(BlobMissing):
            await a.fetching.fetch(digest)
        b.meet([])  # it dials nobody, and others dial a wrong address
        a.node.links.connect_to({c.me: c.node.address, b.me: "127.0.0.1:1"})
        with pytest.raises(
            BlobUnavailable, match=f"blob {digest.hex()[:8]}… could not be fetched: .*node 62626262"
        ):
            await a.fetching.fetch(digest)
        c.put(DATA)
        await a.fetching.fetch(digest)
        assert a.read(digest) == DATA


@pytest.mark.parametrize("method", ["fetch", "fetch_cached"])
async def test_a_failed_fetch_needs_no_garbage_collector(tmp_path, method):
    async with cluster(tmp_path, "ab") as (a, b):
        fetch, digest = getattr(a.fetching, method), a.rows.refer(DATA)
        with socket.socket() as closed, no_cycles():
            with pytest.raises(BlobMissing, match="could not be fetched"):
                await fetch(digest)
            closed.bind(("127.0.0.1", 0))  # nothing listens on it
            a.node.links.connect_to({b.me: f"127.0.0.1:{closed.getsockname()[1]}"})
            with pytest.raises(BlobUnavailable, match="could not be fetched"):
                await fetch(digest)


async def test_a_blob_without_references_is_not_fetched(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        digest = b.put(DATA)
        with pytest.raises(BlobMissing):
            await a.fetching.fetch(digest)
        assert b.fetching.statistics().sent == 0


async def test_a_single_node_reports_a_missing_blob_at_once(tmp_path):
    async with cluster(tmp_path, "a") as (a,):
        with pytest.raises(BlobMissing):
            await a.fetching.fetch(a.rows.refer(DATA))


async def test_a_damaged_copy_is_not_sent_and_the_next_node_is_asked(tmp_path):
    async with cluster(tmp_path, "abc") as keepers:
        a, b, c = keepers
        digest = a.rows.refer(DATA)
        for keeper in (b, c):
            keeper.put(DATA)
        b.file_of(digest).write_bytes(b"rotten")
        for _ in range(2):  # in either order
            await a.fetching.fetch(digest)
            assert a.read(digest) == DATA
            a.blobs.unlink(digest, 100)
        assert not b.has(digest) and len(list((b.path / "quarantine").iterdir())) == 1


async def test_wrong_bytes_are_rejected_and_the_next_node_is_asked(tmp_path):
    async with cluster(tmp_path, "abc") as (a, b, c):
        digest = a.rows.refer(DATA)
        c.put(DATA)

        async def lie(sender, request):
            yield DATA[:-1] + b"X"

        b.node.links.serve_stream(FetchBlob, lie)
        for _ in range(2):
            await a.fetching.fetch(digest)
            assert a.read(digest) == DATA
            a.blobs.unlink(digest, 100)
        assert not list((a.path / "staging").iterdir())


async def test_a_broken_stream_leaves_no_file(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        data = os.urandom(3 << 20)
        digest = a.rows.refer(data)

        async def break_off(sender, request):
            yield data[: 2 << 20]
            raise PeerRefused("not_found", "it was damaged after all")

        b.node.links.serve_stream(FetchBlob, break_off)
        with pytest.raises(BlobMissing):
            await a.fetching.fetch(digest)
        assert not a.has(digest) and not list((a.path / "staging").iterdir())
        assert a.blobs.statistics().staged == 0


async def test_too_many_fetches_are_rejected_and_not_queued(tmp_path, monkeypatch):
    monkeypatch.setattr(fetching, "FETCHES_MAX", 1)
    async with cluster(tmp_path, "ab") as (a, b):
        first, second = a.rows.refer(DATA), a.rows.refer(DATA * 2)
        b.put(DATA)
        b.put(DATA * 2)
        rejected = []

        async def fetch(digest):
            try:
                await a.fetching.fetch(digest)
            except BlobUnavailable:
                rejected.append(digest)

        async with trio.open_nursery() as nursery:
            for digest in (first, second):
                nursery.start_soon(fetch, digest)
        [digest] = rejected
        await a.fetching.fetch(digest)

"""Many blobs in one stream: its format, and fetches between nodes over real links."""

import pytest
import trio
import trio.testing
from blake3 import blake3

from cluster.blob_replication import batches
from cluster.blob_replication.blob_stream import HEAD, BlobStreamReader, StreamInvalid, encode_head
from cluster.blob_replication.copies import BlobReference
from cluster.blob_replication.transfers import split
from storage.blobs import SYNCED_TOGETHER_MIN
from tests.cluster.blob_fixture import cluster
from tests.cluster.blob_replication.test_repair import fill


def reference(data, index=1):
    return BlobReference(blake3(data).digest(), len(data), index)


# --- the format --------------------------------------------------------------------------------------
@pytest.mark.parametrize("step", [1, 7, HEAD.size, 1000])
def test_blobs_are_found_in_chunks_of_any_size(step):
    contents = [b"first", b"", b"x" * 100]
    stream = b"".join(encode_head(reference(data, 7)) + data for data in contents)
    reader = BlobStreamReader({reference(data).digest: len(data) for data in contents})
    found = [piece for at in range(0, len(stream), step) for piece in reader.feed(stream[at : at + step])]
    assert b"".join(piece.data for piece in found) == b"".join(contents)
    assert [piece.blob for piece in found if piece.is_last] == [reference(data, 7) for data in contents]


@pytest.mark.parametrize("sent", [reference(b"other"), reference(b"wanted")._replace(size=7)])
def test_blobs_that_were_not_requested_end_the_stream(sent):
    reader = BlobStreamReader({reference(b"wanted").digest: 6})
    with pytest.raises(StreamInvalid):
        list(reader.feed(encode_head(sent)))


def test_batches_are_limited_in_number_and_size():
    small = [reference(b"%d" % number) for number in range(batches.BLOBS_MAX + 1)]
    assert [len(batch) for batch in split(small)] == [batches.BLOBS_MAX, 1]
    large = [reference(b"large")._replace(size=batches.BYTES_MAX)] * 2
    assert [len(batch) for batch in split(large)] == [1, 1]


# --- between nodes -----------------------------------------------------------------------------------
def use_batches(*keepers):
    for keeper in keepers:
        keeper.level = batches.BATCH_LEVEL


async def test_a_node_fetches_small_and_large_blobs_in_one_stream(tmp_path, monkeypatch):
    monkeypatch.setattr(batches, "GROUP_BYTES", 5000)
    monkeypatch.setattr(batches, "PIECE_BYTES", 3000)
    async with cluster(tmp_path, "ab") as (a, b):
        use_batches(a, b)
        held = fill([a], 50, size=100) | fill([a], 3, size=20_000)
        newer = sorted(held)[7]
        a.blobs.raise_index(newer, 9)
        done = await b.repair.run_round()
        assert (done.fetched, done.last_missing, done.wanted_bytes) == (len(held), 0, 0)
        assert {digest: b.read(digest) for digest in held} == held
        assert b.has(newer) == 9
        assert a.fetching.statistics().sent == 0  # nothing was fetched one by one
        assert not list((b.path / "staging").iterdir())


@pytest.mark.slow
async def test_damaged_and_missing_blobs_come_from_another_node(tmp_path):
    async with cluster(tmp_path, "abc") as (a, b, c):
        use_batches(a, b, c)
        held = fill([a, b], 30)
        for digest in held:
            a.file_of(digest).write_bytes(b"x" * len(held[digest]))
        assert (await c.repair.run_round()).last_missing == 0
        assert {digest: c.read(digest) for digest in held} == held


@pytest.mark.slow
async def test_a_damaged_and_a_missing_blob_leave_the_rest_of_a_large_group_intact(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        use_batches(a, b)
        held = fill([a], 2 * SYNCED_TOGETHER_MIN)
        wanted = [BlobReference(digest, len(held[digest]), 1) for digest in sorted(held)]
        a.file_of(wanted[0].digest).write_bytes(bytes(wanted[0].size))
        a.file_of(wanted[1].digest).unlink()
        stored = []
        await b.batches.fetch(a.me, wanted, stored.append)
        assert stored == wanted[2:] and not b.has(wanted[0].digest)
        assert all(b.read(blob.digest) == held[blob.digest] for blob in stored)


async def test_a_broken_stream_keeps_the_blobs_before_the_break(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        use_batches(a, b)
        held = fill([a], 20)
        wanted = [BlobReference(digest, len(held[digest]), 1) for digest in sorted(held)]
        stream = b"".join(encode_head(blob) + held[blob.digest] for blob in wanted)

        async def break_off(_sender, _request):
            yield stream[: len(stream) // 2]
            raise batches.PeerRefused("unavailable", "the disk is gone")

        a.node.links.serve_stream(batches.FetchBlobs, break_off)
        stored = []
        await batches.Batches.fetch(b.batches, a.me, wanted, stored.append)
        assert 8 <= len(stored) <= 11 and stored == wanted[: len(stored)]
        assert (await b.repair.run_round()).last_missing == 0  # the others were fetched one by one


async def test_paused_moves_do_not_delay_blobs_with_too_few_copies(tmp_path):
    async with cluster(tmp_path, "abc") as (a, b, c):
        use_batches(a, b, c)
        for keeper in (a, b, c):
            keeper.follow(1, *["ac"] * 4)  # c has replaced b
        moved, lost = fill([a, b], 10), fill([a], 3, size=50)
        c.throttle.configure(0, is_paused=True)
        done = await c.repair.run_round()
        assert (done.fetched, done.wanted, done.lacking, done.last_missing) == (len(lost), len(moved), 0, 0)
        assert done.wanted_bytes == sum(map(len, moved.values()))
        c.repair._rounds.delay_s = 0.05
        async with trio.open_nursery() as nursery:
            nursery.start_soon(c.repair.run)
            await trio.testing.wait_all_tasks_blocked()
            c.throttle.configure(0, is_paused=False)
            for digest in moved:
                await c.until_has(digest)
            nursery.cancel_scope.cancel()


@pytest.mark.slow
async def test_a_move_continues_after_the_receiver_was_killed(tmp_path, monkeypatch):
    monkeypatch.setattr(batches, "GROUP_BLOBS", 3)
    monkeypatch.setattr(batches, "PIECE_BYTES", 5000)
    async with cluster(tmp_path, "ab") as (a, b):
        use_batches(a, b)
        held = fill([a], 40)
        b.throttle.configure(1000, is_paused=False)  # a minute for all, so the kill comes in the middle
        async with trio.open_nursery() as nursery:
            nursery.start_soon(b.repair.run_round)
            with trio.fail_after(30):
                while sum(b.has(digest) > 0 for digest in held) < 3:
                    await trio.sleep(0.005)
            nursery.cancel_scope.cancel()
        kept = sum(b.has(digest) > 0 for digest in held)
        assert 3 <= kept < len(held)
        (b.path / "staging" / "left by the kill").write_bytes(b"half of a blob")
        b.begin()
        done = await b.repair.run_round()
        assert (done.fetched, done.last_missing) == (len(held) - kept, 0)
        assert {digest: b.read(digest) for digest in held} == held
        assert not list((b.path / "staging").iterdir())

"""Placement over real links: when an upload may continue, the errors, and wrong data from peers."""

import pytest
import trio
import trio.testing
from blake3 import blake3

from cluster.blob_replication import placement
from cluster.blob_replication.placement import NotEnoughCopies
from cluster.peers.errors import PeerRefused
from cluster.peers.messages import Done, FetchBlob, OfferBlob
from tests.cluster.blob_fixture import PARTITIONS, WAIT_S, cluster

DATA = b"photograph" * 1000


@pytest.fixture
def no_timeout(monkeypatch):
    """A placement that waits for a node that has refused the blob hangs."""
    monkeypatch.setattr(placement, "PLACE_TIMEOUT_S", 3600.0)


async def test_place_returns_when_a_majority_has_the_blob(tmp_path):
    async with cluster(tmp_path, "abc") as keepers:
        a, b, c = keepers
        digest = a.put(DATA, index=7)
        await a.placement.place(digest, len(DATA), 7)
        assert b.has(digest) == 7 or c.has(digest) == 7
        for keeper in keepers:
            await keeper.until_has(digest)
            assert keeper.read(digest) == DATA and keeper.has(digest) == 7


async def test_large_blobs_are_sent_in_pieces(tmp_path):
    data = bytes(range(256)) * 20_000
    async with cluster(tmp_path, "ab") as (a, b):
        digest = a.put(data)
        await a.placement.place(digest, len(data), 1)
        assert b.read(digest) == data
        assert not list((b.path / "staging").iterdir())


async def test_a_blob_that_a_peer_has_is_not_sent_again(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        digest = a.put(DATA, index=9)
        b.put(DATA, index=4)
        b.full = True  # it has no space
        await a.placement.place(digest, len(DATA), 9)
        assert b.has(digest) == 9 and b.placement.statistics().pulled == 0


async def test_a_damaged_copy_is_replaced(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        digest = a.put(DATA, index=9)
        b.put(DATA, index=4)
        b.file_of(digest).write_bytes(b"rotten")
        await a.placement.place(digest, len(DATA), 9)
        assert b.has(digest) == 9 and b.read(digest) == DATA


async def test_only_copies_of_voters_are_waited_for(tmp_path):
    async with cluster(tmp_path, "ab", voters="a") as (a, b):
        first = b.put(DATA)
        await b.placement.place(first, len(DATA), 1)
        assert a.has(first)
        b.full = True
        second = a.put(DATA * 2)
        await a.placement.place(second, len(DATA) * 2, 1)


async def test_one_of_three_nodes_may_be_down(tmp_path, no_timeout):
    async with cluster(tmp_path, "abc") as (a, b, c):
        c.full = True
        digest = a.put(DATA)
        with trio.fail_after(WAIT_S):
            await a.placement.place(digest, len(DATA), 1)
        assert b.has(digest) and not c.has(digest)


async def test_too_few_copies_raise_with_the_errors(tmp_path, no_timeout):
    async with cluster(tmp_path, "abc") as (a, b, c):
        b.full = c.full = True
        digest = a.put(DATA)
        with trio.fail_after(WAIT_S), pytest.raises(NotEnoughCopies) as raised:
            await a.placement.place(digest, len(DATA), 1)
        assert f"blob {digest.hex()[:8]}…: 1 of 2 copies written" in str(raised.value)
        assert "node 62626262: storage_full" in str(raised.value) and "node 63636363" in str(raised.value)


@pytest.mark.slow
async def test_a_silent_majority_raises_after_the_timeout(tmp_path, monkeypatch):
    monkeypatch.setattr(placement, "PLACE_TIMEOUT_S", 0.5)
    async with cluster(tmp_path, "abc") as (a, b, c):

        async def never(sender, offer):
            await trio.sleep_forever()

        for keeper in (b, c):
            keeper.node.links.serve(OfferBlob, never)
        digest = a.put(DATA)
        with pytest.raises(NotEnoughCopies, match="no response within"):
            await a.placement.place(digest, len(DATA), 1)


async def test_a_node_that_returns_in_time_counts(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        asked, taken = 0, b.placement._receive_offer

        async def at_the_third_time(sender, offer):
            nonlocal asked
            asked += 1
            if asked < 3:
                raise PeerRefused("unavailable", "not yet")
            return await taken(sender, offer)

        b.node.links.serve(OfferBlob, at_the_third_time)
        digest = a.put(DATA)
        await a.placement.place(digest, len(DATA), 1)
        assert b.has(digest) and asked == 3


async def test_a_single_node_does_not_wait(tmp_path):
    async with cluster(tmp_path, "a") as (a,):
        digest = a.put(DATA)
        await a.placement.place(digest, len(DATA), 1)
        assert a.placement.statistics().offered == 0


async def test_wrong_or_too_many_bytes_of_a_peer_are_rejected(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        digest = blake3(DATA).digest()
        for sent, size in ((b"other bytes", 11), (DATA, 5)):

            async def lie(sender, request, sent=sent):
                yield sent

            a.node.links.serve_stream(FetchBlob, lie)
            with pytest.raises(PeerRefused, match="could not be fetched"):
                await a.node.links.call(b.me, OfferBlob(digest, size, 1), deadline_s=5)
        assert not b.has(digest) and not list((b.path / "staging").iterdir())
        with pytest.raises(PeerRefused):
            await a.node.links.call(b.me, OfferBlob(b"no hash", 5, 1), deadline_s=5)


@pytest.mark.slow
async def test_many_small_blobs_at_once(tmp_path, monkeypatch):
    monkeypatch.setattr(placement, "PLACE_TIMEOUT_S", 60.0)  # a busy machine needs long for 300 files
    async with cluster(tmp_path, "abc") as keepers:
        a = keepers[0]
        digests = {a.put(b"thumbnail %d" % n): b"thumbnail %d" % n for n in range(100)}
        async with trio.open_nursery() as nursery:
            for digest, data in digests.items():
                nursery.start_soon(a.placement.place, digest, len(data), 1)
        with trio.fail_after(60):
            while a.placement.statistics().under_way:
                await trio.sleep(0.01)
        assert all(keeper.read(digest) == data for keeper in keepers for digest, data in digests.items())


async def test_offers_of_a_cancelled_upload_are_still_answered(tmp_path):
    """The client has disconnected. Nobody waits, and the copy does no harm."""
    async with cluster(tmp_path, "ab") as (a, b):
        digest = a.put(DATA)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(a.placement.place, digest, len(DATA), 1)
            await trio.testing.wait_all_tasks_blocked()
            nursery.cancel_scope.cancel()
        await b.until_has(digest)
        assert await a.node.links.call(b.me, OfferBlob(digest, len(DATA), 3), deadline_s=5) == Done()
        assert b.has(digest) == 3


@pytest.mark.slow
@pytest.mark.parametrize("has_changed", [False, True])
async def test_a_full_node_deletes_its_copy_unless_the_owners_have_changed(tmp_path, has_changed):
    """After a change, the others may delete theirs because this node has one."""
    async with cluster(tmp_path, "abc") as (a, b, c):
        a.full = True
        digest = a.put(DATA)
        await a.placement.place(digest, len(DATA), 1)
        if has_changed:
            a.follow(1, *["a"] * PARTITIONS)
        await b.until_has(digest)
        await c.until_has(digest)
        with trio.move_on_after(1 if has_changed else 10):
            while a.has(digest):
                await trio.sleep(0.01)
        assert bool(a.has(digest)) is has_changed


@pytest.mark.slow
async def test_a_blob_is_placed_again_if_its_owners_change_meanwhile(tmp_path, monkeypatch):
    async with cluster(tmp_path, "abcde") as (a, _, *new_owners):
        a.follow(1, *["abc"] * PARTITIONS)
        call = a.node.links.call

        async def change_layout_before_the_answer(node, request, **options):
            answer = await call(node, request, **options)
            a.follow(2, *["cde"] * PARTITIONS)
            return answer

        monkeypatch.setattr(a.node.links, "call", change_layout_before_the_answer)
        digest = a.put(DATA, index=7)
        await a.placement.place(digest, len(DATA), 7)
        assert len([owner for owner in new_owners if owner.has(digest)]) >= 2


async def test_a_transfer_that_makes_progress_outlasts_the_timeout(tmp_path, mock_clock):
    async def slowly(digest):
        for start in range(0, len(DATA), 500):
            yield DATA[start : start + 500]
            await trio.testing.wait_all_tasks_blocked(0.005)
            mock_clock.jump(1)

    async with cluster(tmp_path, "ab") as (a, b):
        a.fetching.send_from_backup, digest = slowly, blake3(DATA).digest()
        await a.placement.place(digest, len(DATA), 1)
        assert b.read(digest) == DATA
        b.fetching.send_from_backup = slowly
        b.blobs.unlink(digest, 2)
        await a.fetching.fetch(a.rows.refer(DATA))
        assert a.read(digest) == DATA

"""Repair and scrub over real links: missing and damaged blobs are restored from other nodes."""

import shutil

import pytest
import trio

from cluster.blob_replication import repair
from cluster.peers.errors import PeerRefused
from cluster.peers.messages import HaveBlobs
from tests.cluster.blob_fixture import PARTITIONS, cluster


def fill(keepers, count, size=1000):
    """Store blobs with references on each of these nodes, and return their bytes by digest."""
    found = {}
    for number in range(count):
        data = b"%d" % number * size
        for keeper in keepers:
            digest = keeper.put(data)
        found[digest] = data
        keepers[0].rows.refer(data)
    return found


@pytest.mark.slow
async def test_an_empty_node_gets_every_blob_from_the_others(tmp_path):
    async with cluster(tmp_path, "abc") as (a, b, c):
        held = fill([a, b], 60)
        done = await c.repair.run_round()
        assert {digest: c.read(digest) for digest in held} == held
        assert (done.checked, done.missing, done.fetched, done.last_missing) == (60, 60, 60, 0)
        assert done.bytes == sum(map(len, held.values()))
        assert 20 <= a.fetching.statistics().sent <= 40  # each node sent its share
        again = await c.repair.run_round()
        assert (again.checked, again.missing, again.rounds) == (120, 60, 2)


async def test_a_node_may_lack_blobs_until_a_round_after_its_last_snapshot_has_ended(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        fill([a], 3)
        assert b.repair.statistics().is_unchecked
        assert not (await b.repair.run_round()).is_unchecked
        b.repair.hurry()  # a link was opened, which adds no rows
        assert not b.repair.statistics().is_unchecked
        b.repair.expect_missing()
        assert b.repair.statistics().is_unchecked
        assert not (await b.repair.run_round()).is_unchecked


async def test_every_portion_of_the_rows_is_checked(tmp_path, monkeypatch):
    monkeypatch.setattr(repair, "ROWS_AT_ONCE", 3)
    monkeypatch.setattr(repair, "HASHES_MAX", 4)
    async with cluster(tmp_path, "ab") as (a, b):
        held = fill([a], 40)
        lost = sorted(held)[::7]
        for digest in held:
            if digest not in lost:
                b.put(held[digest])
        done = await b.repair.run_round()
        assert (done.checked, done.missing, done.fetched) == (40, len(lost), len(lost))
        assert all(b.read(digest) == held[digest] for digest in held)


async def test_blobs_that_no_node_has_are_counted_and_retried_soon(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        held = fill([a], 3)
        lost = a.rows.refer(b"nobody has it")
        done = await b.repair.run_round()
        assert done.last_missing == 1 and all(b.has(digest) for digest in held)
        assert b.repair._rounds.interval_s == repair.MISSING_INTERVAL_S
        a.put(b"nobody has it")
        assert (await b.repair.run_round()).last_missing == 0 and b.has(lost)
        assert b.repair._rounds.interval_s == repair.INTERVAL_S


@pytest.mark.slow
async def test_a_lost_blob_is_searched_again_although_others_of_its_partition_have_moved(tmp_path):
    async with cluster(tmp_path, "abc") as keepers:
        a, b, c = keepers
        for keeper in keepers:
            keeper.follow(1, *["ac"] * PARTITIONS)
        held = fill([a, b], 4 * PARTITIONS)
        lost = a.rows.refer(b"on a node that is switched off")
        assert (await c.repair.run_round()).last_missing == 1 and all(map(c.has, held))
        assert c.repair.statistics().absent == 1
        a.put(b"on a node that is switched off")  # it is back
        await c.repair._run_round()
        assert c.has(lost) and not c.repair.statistics().wanted


async def test_blobs_may_arrive_in_other_ways_between_search_and_move(tmp_path):
    async with cluster(tmp_path, "abc") as keepers:
        a, b, c = keepers
        for keeper in keepers:
            keeper.follow(1, *["ac"] * PARTITIONS)
        held = fill([a, b], 4 * PARTITIONS)
        moves = await c.repair._search()
        assert moves.are_complete
        for digest in held:
            if a.rows.home(digest) == 1:
                c.repair._note_fetched(a.rows.reference(digest))
        await c.repair._move(moves)
        assert all(map(c.has, held))


async def test_a_blob_is_not_lost_while_a_reachable_node_does_not_say_what_it_has(tmp_path):
    async def refuse(sender, request):
        raise PeerRefused("overloaded", "this node is busy")

    async with cluster(tmp_path, "abc") as (a, _, c):
        a.rows.refer(b"lost")
        a.node.links.serve(HaveBlobs, refuse)
        await c.repair.run_round()
        assert (c.repair.statistics().wanted, c.repair.statistics().absent) == (1, 0)
        a.node.links.serve(HaveBlobs, a.fetching._list_held)
        await c.repair.run_round()
        assert (c.repair.statistics().wanted, c.repair.statistics().absent) == (1, 1)


async def test_a_blob_is_not_lost_if_only_old_rows_need_it(tmp_path):
    async with cluster(tmp_path, "ab") as (_, b):
        released, lost = b.rows.refer(b"deleted, or in a bucket"), b.rows.refer(b"lost")

        async def catch_up(partitions):
            assert set(partitions) == {b.rows.home(released), b.rows.home(lost)}
            del b.rows.referred[released]
            return True

        b.repair._catch_up = catch_up
        done = await b.repair.run_round()
        assert (done.wanted, done.absent, done.absent_bytes) == (1, 1, len(b"lost"))


@pytest.mark.parametrize("is_uploaded_again", [False, True])
async def test_a_missing_blob_is_counted_again_when_its_rows_change(tmp_path, is_uploaded_again):
    async with cluster(tmp_path, "ab") as (a, b), trio.open_nursery() as nursery:
        b.repair._rounds.delay_s = b.repair._noted_schedule.delay_s = 0.01
        digest = b.rows.refer(b"missing")
        nursery.start_soon(b.repair.run)
        with trio.fail_after(repair.MISSING_INTERVAL_S / 3):
            while not b.repair.statistics().rounds:
                await trio.sleep(0.005)
            assert b.repair.statistics().absent == 1
            if is_uploaded_again:
                a.put(b"missing")
            else:
                del b.rows.referred[digest]
            b.repair.note([digest])
            while b.repair.statistics().wanted or b.repair.statistics().is_running:
                await trio.sleep(0.005)
        assert not b.repair.statistics().absent
        nursery.cancel_scope.cancel()


async def test_an_unreachable_node_does_not_delay_repair(tmp_path):
    async with cluster(tmp_path, "abc") as (a, b, c):
        held = fill([a], 10)
        c.node.links.connect_to({a.me: a.node.address, b.me: "127.0.0.1:1"})
        with trio.fail_after(5):
            assert (await c.repair.run_round()).fetched == len(held)


async def test_rounds_start_soon_after_a_start_and_a_request(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b), trio.open_nursery() as nursery:
        b.repair._rounds.delay_s = 0.05
        held = fill([a], 5)
        nursery.start_soon(b.repair.run)
        for digest in held:
            await b.until_has(digest)
        with trio.fail_after(5):
            while not b.repair.statistics().rounds:
                await trio.sleep(0.005)
        later = a.put(b"later")
        a.rows.refer(b"later")
        b.repair.expect_missing()
        await b.until_has(later)
        nursery.cancel_scope.cancel()


async def test_new_references_are_checked_without_a_round(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b), trio.open_nursery() as nursery:
        b.repair._rounds.delay_s = 3600  # no round comes, however slow this machine is
        b.repair._noted_schedule.delay_s = 0.05
        held = fill([a], 5)
        nursery.start_soon(b.repair.run)
        unknown = b"nothing refers to it".ljust(32)
        b.repair.note([*held, unknown])
        for digest in held:
            await b.until_has(digest)
        later = a.put(b"later")
        a.rows.refer(b"later")
        b.repair.note([later])
        await b.until_has(later)
        assert b.repair.statistics().rounds == 0
        nursery.cancel_scope.cancel()


async def test_too_many_new_references_start_a_round(tmp_path, monkeypatch):
    monkeypatch.setattr(repair, "NOTED_MAX", 3)
    async with cluster(tmp_path, "ab") as (a, b), trio.open_nursery() as nursery:
        b.repair._rounds.delay_s = 0.3
        held = fill([a], 5)
        nursery.start_soon(b.repair.run)
        b.repair.note(held)
        for digest in held:
            await b.until_has(digest)
        with trio.fail_after(5):
            while b.repair.statistics().rounds == 0:
                await trio.sleep(0.005)
        nursery.cancel_scope.cancel()


async def test_snapshots_postpone_a_round_until_they_end_but_not_forever(tmp_path):
    async with cluster(tmp_path, "ab") as (_, b):
        b.repair.expect_missing(0)
        first = b.repair._next_round_at()
        await trio.sleep(0.01)
        b.repair.hurry()
        assert b.repair._next_round_at() == first
        b.repair.expect_missing(1)
        assert first + 0.01 <= b.repair._next_round_at() <= trio.current_time() + b.repair._rounds.delay_s
        b.repair._rounds.hurry(first - 2 * repair.ROWS_WAIT_S_MAX)  # as if they had arrived since then
        assert b.repair._next_round_at() < trio.current_time()


async def test_a_single_node_reports_missing_blobs(tmp_path):
    async with cluster(tmp_path, "a") as (a,):
        a.rows.refer(b"lost")
        done = await a.repair.run_round()
        assert (done.rounds, done.checked, done.missing, done.fetched, done.last_missing) == (1, 1, 1, 0, 1)


# --- scrub -------------------------------------------------------------------------------------------
async def test_damaged_blobs_are_quarantined_and_fetched_again(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        held = fill([a, b], 30)
        rotten = sorted(held)[3::9]
        for digest in rotten:
            assert b.read(digest) == held[digest]  # remembered as verified, so only a scrub finds the damage
            b.file_of(digest).write_bytes(b"rotten")
        done = await b.scrub.run_round()
        assert (done.checked, done.damaged, done.fetched, done.last_damaged) == (30, 3, 3, 3)
        assert {digest: b.read(digest) for digest in held} == held
        assert len(list((b.path / "quarantine").iterdir())) == 3
        assert (await b.scrub.run_round()).last_damaged == 0


async def test_a_single_node_quarantines_damaged_blobs(tmp_path):
    async with cluster(tmp_path, "a") as (a,):
        (digest,) = fill([a], 1)
        a.file_of(digest).write_bytes(b"rotten")
        done = await a.scrub.run_round()
        assert (done.damaged, done.fetched) == (1, 0) and not a.has(digest)


async def test_a_damaged_blob_without_references_is_not_fetched(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        digest = a.put(b"left over")
        b.put(b"left over")
        b.file_of(digest).write_bytes(b"rotten")
        done = await b.scrub.run_round()
        assert (done.damaged, done.fetched) == (1, 0) and not b.has(digest)


@pytest.mark.parametrize("begin_at", [b"", b"\x00", b"\x80", b"\xff" * 32])
async def test_a_round_checks_every_file_once_from_any_beginning(tmp_path, begin_at):
    async with cluster(tmp_path, "a") as (a,):
        fill([a], 50)
        a.scrub._begin_at = begin_at.ljust(32, b"\x00")
        done = await a.scrub.run_round()
        assert done.checked == 50 and done.bytes == sum(entry.size for entry in a.blobs.iterate())


async def test_one_round_restores_a_node_that_lost_its_blobs(tmp_path):
    async with cluster(tmp_path, "ab") as (a, b):
        held = fill([a, b], 20)
        shutil.rmtree(b.path / "blobs")
        (b.path / "blobs").mkdir()
        b.begin()
        async with trio.open_nursery() as nursery:
            await nursery.start(b.fetching.run)
            await b.repair.run_round()
            nursery.cancel_scope.cancel()
        assert {digest: b.read(digest) for digest in held} == held


async def test_a_round_skips_partitions_that_the_node_has_lost_meanwhile(tmp_path, monkeypatch):
    async with cluster(tmp_path, "ab") as (_, b):
        read = []

        def referenced(partition, beyond, limit):
            read.append(partition)
            monkeypatch.setattr(b.repair._fetching, "owns", lambda other: other == partition)
            return []

        monkeypatch.setattr(b.rows, "referenced", referenced)
        assert b.rows.partitions > 1
        done = await b.repair.run_round()
        assert len(read) == 1 and not done.is_unchecked

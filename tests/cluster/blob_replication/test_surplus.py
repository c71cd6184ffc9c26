"""Surplus blobs: a node deletes its copy only when all owners have theirs, even if layouts arrive late."""

from random import Random

import pytest
import trio

from cluster.blob_replication.surplus import KEPT_S
from tests.cluster.blob_fixture import PARTITIONS, cluster

DATA = b"photograph" * 1000


async def aged(keepers):
    """Let all blobs be old enough to be deleted."""
    for keeper in keepers:
        keeper.ahead_ms = int(KEPT_S * 2000)


def follow(keepers, version, owners):
    for keeper in keepers:
        keeper.follow(version, *[owners] * PARTITIONS)


async def test_a_copy_is_deleted_when_all_owners_have_theirs(tmp_path):
    async with cluster(tmp_path, "abcd") as keepers:
        a, b, c, d = keepers
        await aged(keepers)
        digest = a.rows.refer(DATA, index=5)
        for keeper in (a, b, d):
            keeper.put(DATA, index=5)
        assert (await a.surplus.run_round()).version == 0  # all members store everything
        follow(keepers, 3, "bcd")
        found = await a.surplus.run_round()
        assert a.has(digest) and (found.left, found.deleted, found.version) == (1, 0, 3)
        await c.repair.run_round()
        found = await a.surplus.run_round()
        assert not a.has(digest) and (found.left, found.deleted, found.bytes) == (0, 1, len(DATA))
        assert all(keeper.read(digest) == DATA for keeper in (b, c, d))
        assert (await b.surplus.run_round()).deleted == 0


async def test_a_damaged_copy_confirms_nothing_and_is_replaced(tmp_path):
    async with cluster(tmp_path, "ab") as keepers:
        a, b = keepers
        await aged(keepers)
        digest = a.rows.refer(DATA)
        for keeper in keepers:
            keeper.put(DATA)
        b.file_of(digest).write_bytes(b"rotten" * 1000)
        follow(keepers, 1, "b")
        assert (await a.surplus.run_round()).left == 1
        assert a.read(digest) == DATA and not b.has(digest)
        await b.repair.run_round()
        assert (await a.surplus.run_round()).left == 0
        assert b.read(digest) == DATA and not a.has(digest)


async def test_only_owners_fetch_missing_and_damaged_blobs(tmp_path):
    async with cluster(tmp_path, "abc") as keepers:
        a, b, c = keepers
        damaged, missing = a.rows.refer(DATA), a.rows.refer(b"other")
        for keeper in keepers:
            keeper.put(DATA)
        c.put(b"other")
        follow(keepers, 1, "bc")
        for keeper in (a, b):
            keeper.file_of(damaged).write_bytes(b"rotten")
            assert (await keeper.scrub.run_round()).damaged == 1
            await keeper.repair.run_round()
        assert (a.has(damaged), a.has(missing)) == (0, 0)
        assert b.read(damaged) == DATA and b.read(missing) == b"other"


async def test_blobs_stay_while_they_are_new_unless_space_is_short(tmp_path):
    async with cluster(tmp_path, "ab") as keepers:
        a, b = keepers
        digest = a.put(DATA)
        b.put(DATA)
        follow(keepers, 1, "b")
        assert (await a.surplus.run_round()).left == 0 and a.has(digest)
        a.full = True
        assert (await a.surplus.run_round()).deleted == 1 and not a.has(digest)


async def test_the_owners_file_gets_the_newer_index(tmp_path):
    """Otherwise an earlier `Collect` could delete the only copy of a blob that was reserved again."""
    async with cluster(tmp_path, "ab") as keepers:
        a, b = keepers
        await aged(keepers)
        digest = a.put(DATA, index=9)
        b.put(DATA, index=4)
        follow(keepers, 1, "b")
        await a.surplus.run_round()
        assert (a.has(digest), b.has(digest)) == (0, 9)


async def test_nodes_with_different_layouts_confirm_nothing(tmp_path):
    async with cluster(tmp_path, "ab") as keepers:
        a, b = keepers
        await aged(keepers)
        digest = a.put(DATA)
        b.put(DATA)
        a.follow(1, *["b"] * PARTITIONS)
        b.follow(2, *["a"] * PARTITIONS)
        async with trio.open_nursery() as nursery:
            for keeper in keepers:
                nursery.start_soon(keeper.surplus.run_round)
        assert a.has(digest) and b.has(digest)
        follow(keepers, 2, "a")
        await b.surplus.run_round()
        assert a.has(digest) and not b.has(digest)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.release) for seed in (1, 2, 3))])
async def test_no_blob_is_lost_while_layouts_arrive_at_different_times(tmp_path, seed):
    random = Random(seed)
    async with cluster(tmp_path, "abcd") as keepers:
        await aged(keepers)
        digests = [keepers[0].rows.refer(bytes([number]) * 500) for number in range(20)]
        for number in range(20):
            for keeper in keepers:
                keeper.put(bytes([number]) * 500)
        layouts = [[random.sample("abcd", 2) for _ in range(PARTITIONS)] for _ in range(13)]

        async def live(keeper):
            """Follow the layouts in order, and skip some."""
            while keeper.version < len(layouts):
                version = min(len(layouts), keeper.version + random.randint(1, 3))
                keeper.follow(version, *layouts[version - 1])
                for _ in range(random.randint(0, 2)):
                    await random.choice((keeper.surplus.run_round, keeper.repair.run_round))()
                    for digest in digests:
                        assert any(other.has(digest) for other in keepers), f"{digest.hex()} is lost"

        async with trio.open_nursery() as nursery:
            for keeper in keepers:
                nursery.start_soon(live, keeper)
        for _ in range(2):
            for keeper in keepers:
                await keeper.repair.run_round()
            for keeper in keepers:
                await keeper.surplus.run_round()
        for digest in digests:
            owners = keepers[0].of(keepers[0].rows.home(digest)).nodes
            assert {keeper.me for keeper in keepers if keeper.has(digest)} == set(owners)

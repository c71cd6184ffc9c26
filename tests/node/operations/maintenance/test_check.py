"""Checking and compacting the data of a stopped node: intact data passes, and damage is described."""

import os
import shutil

import msgspec
import pytest
import trio

from cluster.partition.keys import HEADS, HEADS_PARTITION
from cluster.snapshots.installing import install_steps
from cluster.snapshots.spool import FOLDER
from node.operations.maintenance.check import check
from node.operations.maintenance.compaction import compact
from node.social.keys import CountsKey, FollowerKey, PostKey
from node.social.records import COUNTS, FOLLOWERS, POSTS
from storage.directory import PARTITION_COUNT, DirectoryDamaged, DirectoryInUse
from storage.ids import partition_of
from storage.memory_rows import MemoryRows
from storage.shard import Shard
from tests.cluster.snapshot_fixture import PARTITION, fill, some_notes, spooled
from tests.node.node_fixture import picture, running
from tests.storage.free_numbers import free_kinds


def silent(_what, _done, _total):
    pass


class Rows:
    """A write transaction as a Writer, to change rows of a stopped node."""

    def __init__(self, transaction):
        self._transaction = transaction
        self.get, self.scan = transaction.get, transaction.scan

    def put(self, key, value):
        self._transaction.write({key: value})

    def delete(self, key):
        self._transaction.write({key: None})


def change(data, partition, work):
    """Call `work(rows)` with the rows of the partition's shard."""
    shard = Shard(data / "shards" / f"{partition & 1:02}")
    transaction = shard.begin()
    result = work(Rows(transaction))
    transaction.commit()
    shard.close()
    return result


async def create_data(data):
    """Create data with some rows of every kind, and return the ids of ada, bob and ada's post, and a blob of
    the post."""
    async with running(data, partitions=PARTITION_COUNT) as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        await bob.follow(ada)
        post = await ada.post_photo(picture())
        await bob.call("POST", f"/v1/posts/{post['id']}/like")
        await bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "well seen"})
        gone = await ada.post_photo(picture((1, 1, 1)))
        await ada.call("DELETE", f"/v1/posts/{gone['id']}")
        await bob.call("POST", f"/v1/users/{ada.id}/block")
        await bob.call("DELETE", f"/v1/users/{ada.id}/block")
        await bob.follow(ada)
        await bob.call("POST", f"/v1/posts/{post['id']}/like")
        await node.settled()
        with pytest.raises(DirectoryInUse):
            check(data, silent)
        return (
            int(ada.id),
            int(bob.id),
            int(post["id"]),
            post["photo_url"].rpartition("/")[2].partition(".")[0],
        )


@pytest.fixture(scope="module")
def intact(tmp_path_factory):
    """The data that `create_data` made, and its result. Created once; tests change copies."""
    data = tmp_path_factory.mktemp("whole") / "node"
    return data, trio.run(create_data, data)


@pytest.fixture
def data(intact, tmp_path):
    return shutil.copytree(intact[0], tmp_path / "node")


@pytest.mark.slow
async def test_intact_data_passes_before_and_after_compaction(data):
    before = check(data, silent)
    assert before.damage == () and before.at_rest and before.blobs > 0
    assert before.rows["users"] == 2 and before.rows["posts"] == 1
    done = compact(data, silent)
    assert done.shards_after <= done.shards_before and done.journal_after <= done.journal_before
    after = check(data, silent)
    assert after.damage == () and after.rows == before.rows
    async with running(data) as node:
        assert len(await (await node.sign_in("bob")).feed()) == 1


@pytest.mark.slow
def test_each_kind_of_damage_is_described(intact, tmp_path):
    intact, (ada, bob, post, digest) = intact
    (blob,) = (intact / "blobs").rglob(digest + ".*")

    def flipped_value(rows):
        key = PostKey(post).encode()
        value = rows.get(key)
        rows.put(key, value[:-1] + bytes((value[-1] ^ 1,)))

    def one_follower_too_many(rows):
        key = CountsKey(ada)
        counts = COUNTS.get(rows, key)
        COUNTS.put(rows, key, msgspec.structs.replace(counts, followers=7))

    def no_follower(rows):
        FOLLOWERS.delete(rows, FollowerKey(ada, bob))

    def unknown_kind(rows):
        rows.put(partition_of(ada).to_bytes(2, "big") + bytes((free_kinds()[0], 0)), b"?")

    def fewer_likes(rows):
        key = PostKey(post)
        record = POSTS.get(rows, key)
        POSTS.put(rows, key, msgspec.structs.replace(record, likes=5))

    for work, expected in [
        (flipped_value, "Post at key"),
        (one_follower_too_many, "followers is 7, but the number of rows is 1"),
        (no_follower, "who has no record of it"),
        (unknown_kind, "its kind is unknown"),
        (fewer_likes, "likes is 5, but the number of rows is 1"),
    ]:
        data = tmp_path / work.__name__
        shutil.copytree(intact, data)
        change(data, partition_of(ada), work)
        found = check(data, silent)
        assert any(expected in finding for finding in found.damage), (work.__name__, found.damage)

    for name, spoil, expected in [
        ("bitten", lambda path: path.write_bytes(b"x" + path.read_bytes()[1:]), "have the hash"),
        ("missing", os.unlink, "but it is missing"),
    ]:
        data = tmp_path / name
        shutil.copytree(intact, data)
        spoil(data / blob.relative_to(intact))
        (finding,) = check(data, silent).damage
        assert expected in finding


@pytest.mark.slow
def test_a_damaged_journal_is_reported_and_not_changed(data):
    segment = min((data / "journal").glob("*.log"))
    content = bytearray(segment.read_bytes())
    content[4200] ^= 1
    segment.write_bytes(content)
    found = check(data, silent)
    assert any(str(segment) in finding and "synced" in finding for finding in found.damage)
    assert segment.read_bytes() == content


@pytest.mark.slow
async def test_commands_that_the_shards_have_not_applied_are_not_damage(data, tmp_path):
    """After a kill, the journal may be ahead of the shards."""
    early = tmp_path / "early"
    shutil.copytree(data, early)
    async with running(data) as node:
        await node.sign_up("carl")
    for segment in (early / "journal").iterdir():
        segment.unlink()
    shutil.copytree(data / "journal", early / "journal", dirs_exist_ok=True)
    found = check(early, silent)
    assert found.damage == () and found.journal_ahead > 0 and not found.at_rest
    compact(early, silent)
    again = check(early, silent)
    assert again.damage == () and again.journal_ahead == 0 and again.rows["users"] == 3


def test_a_directory_without_data_is_rejected(tmp_path):
    with pytest.raises(DirectoryDamaged, match=r"node\.json"):
        check(tmp_path, silent)
    assert os.listdir(tmp_path) == []


@pytest.mark.slow
def test_the_counts_of_a_partition_are_compared_with_its_rows(intact, data):
    partition = partition_of(intact[1][0])

    def lie(rows):
        for key, head in list(HEADS.scan(rows, HEADS_PARTITION)):
            if key.of == partition:
                HEADS.put(rows, key, msgspec.structs.replace(head, dead_rows=3))

    change(data, partition, lie)
    (finding,) = check(data, silent).damage
    assert finding == f"partition {partition}: dead_rows is 3, but the number of rows is 0"


@pytest.mark.slow
def test_an_unfinished_snapshot_is_damage_only_if_its_file_is_missing(intact, tmp_path, monkeypatch):
    monkeypatch.setattr("cluster.snapshots.installing.INSTALL_ROWS", 20)
    data, source = shutil.copytree(intact[0], tmp_path / "n"), MemoryRows()
    fill(source, PARTITION, some_notes(200, 1), index=10_000)
    folder = data / "staging" / FOLDER
    shard = Shard(data / "shards" / "01")
    next(install_steps(shard.begin, spooled(source, folder)))
    shard.close()
    report = check(data, silent)
    assert report.damage == () and not report.at_rest
    (spool,) = folder.iterdir()
    spool.unlink()
    (finding,) = check(data, silent).damage
    assert finding.startswith("partition 5: its partly installed snapshot is missing")

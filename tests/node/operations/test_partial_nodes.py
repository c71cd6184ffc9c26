"""Photos, backups, digests, checks and recoveries in a cluster in which no node holds all partitions."""

import json

import pytest
import trio

from node.blobs.blob_index import BlobIndex, RowsUnavailable
from node.operations.backups import gathering
from node.operations.backups.restore import restore
from node.operations.backups.sites import find_backup
from node.operations.maintenance import recovery
from node.operations.maintenance.check import check
from node.operations.maintenance.compaction import compact
from node.operations.maintenance.shard_rebuild import request_rebuild
from tests.node.cluster_fixture import Member, distributed_cluster, ready, rows_moved
from tests.node.node_fixture import picture, running
from tests.node.operations.admin.test_majority_recovery import planned
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, back_up, silent
from tests.node.test_cluster import order, stopped

pytestmark = [pytest.mark.proof, pytest.mark.release]


async def test_a_backup_under_load_restores_to_one_node_with_everything(tmp_path):
    async with distributed_cluster(tmp_path, "abc", replication_factor=1) as (a, b, c):
        users = [await a.node.sign_up(f"user{number}") for number in range(5)]
        post = await users[0].post_photo(picture())
        blobs = a.blobs() | b.blobs() | c.blobs()

        async def follow_and_leave(user):
            while True:
                await user.follow(users[0])
                await user.ask("DELETE", f"/v1/follows/{users[0].id}")

        async with trio.open_nursery() as nursery:
            for user in users[1:]:
                nursery.start_soon(follow_and_leave, user)
            made = (await back_up(b.node, tmp_path / "backups"))[-1]
            nursery.cancel_scope.cancel()
        assert made["type"] == "made", made
        assert (made["blobs"], made["missing_count"]) == (len(blobs), 0)
        assert not list((b.data / "staging" / gathering.FOLDER).iterdir())
        for member in (a, b, c):
            for digest in blobs:
                for path in member.files_of(digest):
                    path.unlink()
        request = {"backup": str(tmp_path / "backups"), "passphrase": PASSPHRASE}
        lines = await c.node.admin.post("/v1/admin/backups/restore-photos", json=request)
        assert json.loads(lines.text.splitlines()[-1])["restored"] == len(blobs)
        assert a.blobs() | b.blobs() | c.blobs() == blobs
        compared = await order(c, "digest")
        assert compared["compared"] and not compared["different"] and not compared["unheard"]
    compact(b.data, silent)
    assert not check(b.data, silent).damage
    restore(find_backup(tmp_path / "backups"), tmp_path / "new", PASSPHRASE, now=NOW, on_progress=silent)
    async with running(tmp_path / "new") as node:
        author = await node.sign_in("user0")
        assert (await author.call("GET", f"/v1/posts/{post['id']}"))["id"] == post["id"]
        await node.settled()
    report = check(tmp_path / "new", silent)
    assert report.at_rest and not report.damage and report.blobs == len(blobs)


async def test_without_a_holder_no_file_is_deleted_and_no_backup_is_made(tmp_path, monkeypatch):
    monkeypatch.setattr(gathering, "ATTEMPTS_MAX", 2)
    indexes, init = [], BlobIndex.__init__
    monkeypatch.setattr(BlobIndex, "__init__", lambda *given: indexes.append(given[0]) or init(*given))
    async with distributed_cluster(tmp_path, "abc", replication_factor=1) as (a, b, c):
        index = indexes[0]  # of the first node
        unknown = [number.to_bytes(2, "big") + bytes(range(30)) for number in range(index.partitions)]
        assert {blob.digest for blob in index.collected(unknown)[0]} == set(unknown)
        await stopped(b)
        await stopped(c)
        plan = await planned(a, 2)
        assert plan["needed"] and plan["lost_partitions"]
        _, undecided = index.collected(unknown)
        assert sorted(map(index.home, undecided)) == plan["lost_partitions"]
        with pytest.raises(RowsUnavailable):
            index.reference(undecided[0])
        refused = await order(a, "recovery", 409, lost=[one["node"] for one in plan["lost"]])
        assert "no reachable node has these" in refused["detail"]
        failed = (await back_up(a.node, tmp_path / "backups"))[-1]
        assert failed["type"] == "failed" and "have no holder" in failed["reason"]
        assert (await a.node.admin.get("/metrics")).status_code == 200
    assert list(recovery.plan(a.data).lost_partitions) == plan["lost_partitions"]
    recovery.recover(a.data, now=NOW, report=silent)
    async with running(a.data) as node:
        for number in range(8):
            await node.sign_up(f"user{number}")


async def test_a_damaged_shard_of_a_partial_node_is_rebuilt(tmp_path):
    async with distributed_cluster(tmp_path, "abcd") as (a, b, c, d):
        await a.node.sign_up("ada")
        await stopped(d)
        request_rebuild(d.data / "shards" / "00", "damaged")
        async with running(d.data) as node:
            await ready(node)
            await rows_moved([a, b, c, Member(node, d.data)])
            await node.sign_in("ada")
            compared = await order(a, "digest")
            assert compared["compared"] and not compared["different"] and not compared["unheard"]

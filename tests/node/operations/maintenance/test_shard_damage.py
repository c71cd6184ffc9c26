"""Damaged pages of a shard are found at the start and while the node runs, and repaired."""

from contextlib import closing

import httpx
import pytest
import trio

from cluster.blob_replication import surplus
from node.app import run_node
from node.features.posts import feature
from node.operations.maintenance import shard_rebuild, shard_watch
from node.operations.maintenance.replica_comparison import find_differences
from node.operations.maintenance.shard_watch import ShardsDamaged
from node.operations.maintenance.startup import StoppedEarly
from node.runtime import supervision
from node.runtime.settings_sources import load
from node.social.keys import UserKey
from storage import clean_stop
from storage.directory import PARTITION_COUNT, DataDirectory  # enough rows for branch pages
from storage.ids import partition_of
from storage.shard import Shard, ShardDamaged
from storage.shard_check import check
from tests.cli.operator.test_operator import heliograph
from tests.cli.operator.test_operator import node as node_process
from tests.node.cluster_fixture import ready, running_cluster
from tests.node.node_fixture import PARTITIONS, SMALL, running
from tests.node.test_cluster import ends_with, leaves, stopped, well
from tests.storage.lmdb_pages import PAGE, Pages

PEOPLE = 6


def lose_pages(shard):
    """Overwrite all pages except the two meta pages with zeros, including free pages, which contain the
    previous commit."""
    pages = Pages(shard)
    for number in range(2, pages.path.stat().st_size // PAGE):
        pages.zero(number)


async def populated(node, count=PEOPLE):
    return [await node.sign_up(f"person{number}") for number in range(count)]


@pytest.mark.slow
async def test_a_single_node_rebuilds_a_shard_with_damaged_branch_pages(tmp_path):
    data = tmp_path / "node"
    async with running(data, partitions=PARTITION_COUNT) as node:
        await populated(node)
    for number in (0, 1):
        Pages(data / "shards" / f"{number:02}").change_separators()
        assert check(data / "shards" / f"{number:02}").is_complete
    async with running(data) as node:
        for number in range(6):
            await node.sign_in(f"person{number}")
    assert not check(data / "shards" / "00").finding


@pytest.mark.slow
async def test_a_single_node_continues_from_the_commit_before_a_damaged_page(tmp_path):
    """The commands applied since then are in the journal."""
    data = tmp_path / "node"
    async with running(data) as node:
        await populated(node)
    pages, before = Pages(data / "shards" / "00"), Pages(data / "shards" / "00", before=True)
    pages.zero(next(number for number in pages.leaves if number not in before.leaves))
    async with running(data) as node:
        for number in range(6):
            await node.sign_in(f"person{number}")
    assert not check(data / "shards" / "00").finding


def hide_damage(data):
    """A disk loses data without changing the times of files, so the mark of a clean stop stays valid."""
    with DataDirectory.open(data, now=0, boot=False) as directory:
        clean_stop.mark(directory)


@pytest.mark.slow
async def test_after_a_clean_stop_damage_is_found_while_the_node_serves(tmp_path):
    data = tmp_path / "node"
    async with running(data) as node:
        ada = (await populated(node))[0]
    assert clean_stop.is_marked(data)
    key = UserKey(int(ada.id)).encode()
    Pages(data / "shards" / f"{key[1] & 1:02}").damage_value(key)
    hide_damage(data)
    async with running(data) as node:
        assert (await node.http.get(f"/v1/users/{ada.id}")).status_code == 503
        await until_damaged(node)
    supervision.failures.clear()  # tasks that read next to the damaged row fail too
    assert not clean_stop.is_marked(data)


@pytest.mark.slow
@pytest.mark.parametrize("damage", ["branches", "root"])
async def test_a_start_without_a_check_restarts_to_repair_the_damage_that_it_meets(tmp_path, damage):
    data = tmp_path / "node"
    async with running(data, partitions=PARTITION_COUNT) as node:
        await populated(node)
    pages = Pages(data / "shards" / "00")
    if damage == "branches":
        pages.change_separators()
    else:
        pages.zero(pages.branches[0])
    hide_damage(data)
    with node_process(data):
        pass
    assert not check(data / "shards" / "00").finding
    async with running(data) as node:
        await node.sign_in("person3")


@pytest.mark.slow
async def test_a_single_node_does_not_start_if_records_are_lost(tmp_path):
    data = tmp_path / "node"
    async with running(data) as node:
        await populated(node)
    lose_pages(data / "shards" / "00")
    checked = heliograph("node", "check", "--data", data)
    assert checked.returncode == 1 and "shards/00" in checked.stderr
    with pytest.RaisesGroup(ShardDamaged, allow_unwrapped=True, flatten_subgroups=True):
        async with running(data):
            pass


@pytest.mark.proof
@pytest.mark.release
@pytest.mark.parametrize("shard", ["00", "01"])  # the second shard contains the meta group
async def test_a_member_restores_a_damaged_shard_from_other_members(tmp_path, shard):
    async with running_cluster(tmp_path, "abc") as (a, _, c):
        await populated(a.node)
        await well(a, 3)
        await stopped(c)
        lose_pages(c.data / "shards" / shard)
        async with running(c.data) as again:
            await ready(again)
            for number in range(6):
                await again.sign_in(f"person{number}")
            await well(a, 3)
            compared = await a.node.admin.post("/v1/admin/cluster/digest", json={}, timeout=60)
            assert (compared.json()["different"], compared.json()["unheard"]) == ([], [])
        assert not check(c.data / "shards" / shard).finding


@pytest.mark.slow
async def test_damage_is_detected_while_a_node_runs(tmp_path, monkeypatch):
    monkeypatch.setattr(shard_watch, "PAUSE_S", 0.1)
    monkeypatch.setattr(shard_watch, "PAUSE_SHARE", 1)
    monkeypatch.setattr(surplus, "START_DELAY_S", 3600)  # on a busy machine, it would meet the damage first
    data = tmp_path / "node"
    try:
        with trio.fail_after(60):
            async with running(data, partitions=PARTITION_COUNT) as node:
                await populated(node)
                await node.settled()
                Pages(data / "shards" / "00").change_separators()
                await trio.sleep_forever()
    except* ShardsDamaged as ended:
        assert "lookups miss records" in str(leaves(ended)[0])
    async with running(data) as node:
        await node.sign_in("person3")


@pytest.mark.slow
async def test_a_request_for_damaged_data_fails_and_others_succeed(tmp_path, monkeypatch):
    """A single node cannot repair its data, so it serves the rest and reports the damage."""
    monkeypatch.setattr(shard_watch, "PAUSE_SHARE", 1)
    engines, install = [], feature.install
    monkeypatch.setattr(feature, "install", lambda app: (engines.append(app.node.engine), install(app)))
    async with running(tmp_path / "node") as node:
        people = await populated(node)
        await node.settled()
        # In partition 0, her row could be next to where the audit log writes, and that would stop the node.
        ada = next(person for person in people if partition_of(int(person.id)) != 0)
        key = UserKey(int(ada.id)).encode()
        # Lookups next to a damaged row fail too, because they cannot prove that a row is absent.
        while UserKey(int(people[-1].id)).encode()[1] & 1 == key[1] & 1:
            people.append(await node.sign_up(f"other{len(people)}"))
        shard = tmp_path / "node" / "shards" / f"{key[1] & 1:02}"
        await committed(node, engines[0], len(people))
        Pages(shard).damage_value(key)
        answer = await node.http.get(f"/v1/users/{ada.id}")
        assert (answer.status_code, answer.json()["code"]) == (503, "unavailable")
        assert answer.headers["Retry-After"]
        assert (await node.http.get(f"/v1/users/{people[-1].id}")).status_code == 200
        status = await until_damaged(node)
        assert "1 records do not match their checksums" in status["shard_damage"]
        assert "heliograph_records_damaged 1.0" in (await node.admin.get("/metrics")).text
        found = (await node.admin.get("/v1/admin/cluster/status")).json()
        assert not found["healthy"] and "damaged data" in found["words"][0]
        compared = (await node.admin.post("/v1/admin/cluster/digest", json={})).json()
        assert compared["compared"] == 0 and "damaged data" in compared["unheard"][0]["why"]


async def committed(node, engine, count=PEOPLE):
    """Return when nothing writes to the files of the shards any more. The audit log writes a second later."""
    with trio.fail_after(10):
        while len((await node.admin.get("/v1/admin/log")).json()["entries"]) < count:
            await trio.sleep(0.02)
        await engine.at_rest()


async def until_damaged(node):
    with trio.fail_after(60):
        while not (status := (await node.admin.get("/v1/admin/status")).json())["shard_damage"]:
            await trio.sleep(0.05)
    return status


@pytest.mark.proof
@pytest.mark.release
async def test_a_replica_that_differs_from_the_majority_is_rebuilt(tmp_path, monkeypatch):
    """The records match their checksums, but one is missing, because the disk lost a write."""
    monkeypatch.setattr(shard_watch, "PAUSE_S", 0.5)
    monkeypatch.setattr(shard_watch, "PAUSE_SHARE", 1)
    async with running_cluster(tmp_path, "abc") as (a, _, c):
        ada = (await populated(a.node))[0]
        await well(a, 3)
        await stopped(c)
        key = UserKey(int(ada.id)).encode()
        path = c.data / "shards" / f"{key[1] & 1:02}"
        with closing(Shard(path)) as shard:
            transaction = shard.begin()
            assert transaction.get(key)
            transaction.write({key: None})
            transaction.commit()
        words = await ends_with(ShardsDamaged, c.data)
        assert "differ from those of the majority" in words
        assert f"partition {key[1]} differs from the replicas of the majority" in shard_rebuild.resume(path)
        async with running(c.data) as again:
            await ready(again)
            assert (await again.http.get(f"/v1/users/{ada.id}")).status_code == 200
            found = await well(a, 3)
            assert any("repaired 1 damaged shard " in warning for warning in found["warnings"])


@pytest.mark.slow
async def test_a_node_reports_that_it_is_repairing_its_data(tmp_path):
    """The only other member is offline, so the repair waits for it, also after a restart."""
    async with running_cluster(tmp_path, "ab") as (a, b):
        await well(a, 2)
        await stopped(b)
        await stopped(a)
    shard_rebuild.request_rebuild(tmp_path / "b" / "shards" / "00", "it was lost")
    with trio.socket.socket() as free:
        await free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    settings = load(flags=[*SMALL, f"admin.port={port}"], environment={})
    token = (tmp_path / "b" / "keys" / "admin.token").read_text().strip()
    for _ in range(2):
        stop = trio.Event()
        with pytest.RaisesGroup(StoppedEarly, allow_unwrapped=True, flatten_subgroups=True):
            async with trio.open_nursery() as nursery, httpx.AsyncClient(trust_env=False) as client:
                nursery.start_soon(run_node, tmp_path / "b", settings, stop)
                url = f"http://127.0.0.1:{port}"
                with trio.fail_after(60):
                    while not await answers(
                        client, url, token, " partitions are back (shard 00: it was lost"
                    ):
                        await trio.sleep(0.05)
                assert "lost" not in (await client.get(f"{url}/readyz")).text
                assert (await client.get(f"{url}/healthz")).status_code == 200
                stop.set()


async def answers(client, url, token, words):
    try:
        answer = await client.get(f"{url}/v1/admin/status", headers={"Authorization": f"Bearer {token}"})
    except httpx.TransportError:
        return False
    assert answer.status_code == 503
    return words in answer.json()["detail"]


@pytest.mark.proof
@pytest.mark.release
async def test_an_interrupted_rebuild_continues_with_the_missing_partitions(tmp_path, monkeypatch):
    installed, stop = [], trio.Event()
    install = shard_rebuild._Rebuild._install

    def install_and_stop(rebuild, spooled):
        install(rebuild, spooled)
        installed.append(spooled.begin.partition)
        trio.from_thread.run_sync(stop.set)

    monkeypatch.setattr(shard_rebuild._Rebuild, "_install", install_and_stop)
    async with running_cluster(tmp_path, "abc") as (a, _, c):
        await populated(a.node)
        await well(a, 3)
        await stopped(c)
        lose_pages(c.data / "shards" / "00")
        with pytest.RaisesGroup(StoppedEarly, allow_unwrapped=True, flatten_subgroups=True):
            await run_node(c.data, load(flags=SMALL, environment={}), stop)
        assert 0 < len(installed) < PARTITIONS // 2
        async with running(c.data) as again:
            await ready(again)
            await again.sign_in("person3")
    assert sorted(installed) == list(range(0, PARTITIONS, 2))  # each partition of shard 00 once


def test_an_interrupted_rebuild_is_completed(tmp_path):
    """The node was killed after all partitions had been written to the new environment."""
    with closing(Shard(tmp_path / "00")), closing(Shard(tmp_path / "00" / shard_rebuild.REBUILT)) as new:
        transaction = new.begin()
        transaction.write({b"\0\0": b"new"})
        transaction.commit()
    shard_rebuild.request_rebuild(tmp_path / "00", "why")
    assert shard_rebuild.resume(tmp_path / "00") == "why"
    with closing(Shard(tmp_path / "00")) as shard, shard.reading() as rows:
        assert rows.get(b"\0\0") is None
    (tmp_path / "00" / shard_rebuild.DAMAGED).unlink()
    assert shard_rebuild.resume(tmp_path / "00") == ""
    with closing(Shard(tmp_path / "00")) as shard, shard.reading() as rows:
        assert rows.get(b"\0\0") == b"new"
    assert sorted(path.name for path in (tmp_path / "00").iterdir()) == ["data.mdb", "lock.mdb"]


A, B, C = b"a", b"b", b"c"


@pytest.mark.parametrize(
    ("states", "wrong", "has_majority"),
    [
        ({A: {(7, 5): b"x"}, B: {(7, 5): b"x"}, C: {(7, 5): b"x"}}, set(), False),
        ({A: {(7, 5): b"x"}, B: {(7, 5): b"y"}, C: {(7, 5): b"x"}}, {B}, True),
        ({A: {(7, 5): b"x"}, B: {(7, 5): b"y"}}, {A, B}, False),
        ({A: {(7, 5): b"x"}, B: {(7, 6): b"y"}}, set(), False),
        # at the newer index they are equal, so the difference was repaired
        ({A: {(7, 5): b"x", (7, 6): b"z"}, B: {(7, 5): b"y", (7, 6): b"z"}}, set(), False),
    ],
)
def test_replicas_are_compared_at_equal_indexes(states, wrong, has_majority):
    found = find_differences(states)
    assert [(one.partition, one.wrong, one.has_majority) for one in found] == (
        [(7, frozenset(wrong), has_majority)] if wrong else []
    )

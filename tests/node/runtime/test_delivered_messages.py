"""A message between partitions counts as delivered before readers see its effect. Each test holds a node in
such a moment until a reader waits."""

from contextlib import asynccontextmanager

import pytest
import trio
import trio.testing

from cluster.replication.applier import ApplySettings
from cluster.routing.router import Router
from node.runtime.database import Behind, Database
from tests.cluster import single_engine
from tests.cluster.bank_machine import BalanceKey, balance, encode
from tests.cluster.cluster_fixture import SHARDS, WITHIN_S, formed
from tests.node.features.federation.peers import federating
from tests.node.node_fixture import picture, running

SOURCE, DESTINATION = 5, 2  # in different shards
PAYMENT = encode(["tell", DESTINATION, "pay", 7])
NEVER_MS = 3_600_000
# As under load, results come before their commit. Here, only a waiting reader causes one.
COMMITS_ON_DEMAND = ApplySettings(early_results_from=1, commit_delay_ms=NEVER_MS, linger_ms=NEVER_MS)


@pytest.fixture(autouse=True)
def patience(monkeypatch):
    for name in ("CATCH_UP_TIMEOUT_S", "CURRENT_TIMEOUT_S", "VISIBLE_TIMEOUT_S"):
        monkeypatch.setattr(f"node.runtime.database.{name}", WITHIN_S)


@pytest.fixture
def commits_on_demand(monkeypatch):
    monkeypatch.setattr("node.engine_start.ApplySettings", lambda *_: COMMITS_ON_DEMAND)


@asynccontextmanager
async def single_node(path, settings=None):
    async with single_engine.running(single_engine.Node(path, shards=SHARDS, settings=settings)) as node:
        yield Database(Router(node.engine, lambda: False), SHARDS)


@asynccontextmanager
async def cluster_member(path):
    async with formed(path, 1) as cluster:
        yield Database(cluster.nodes[0].router, SHARDS)


async def test_a_delivery_is_committed_before_it_is_read(tmp_path):
    async with single_node(tmp_path, COMMITS_ON_DEMAND) as database:
        sent = await database.router.execute(SOURCE, PAYMENT)
        await database.router.wait_for(sent.messages[0])
        await database.visible(SOURCE)
        await database.require_delivered(DESTINATION)
        with database.read() as rows:
            assert balance(rows, DESTINATION) == 7


async def test_a_message_that_the_relay_does_not_know_yet_is_not_delivered(tmp_path, monkeypatch):
    async with single_node(tmp_path) as database:
        with monkeypatch.context() as held:
            relay = database.router.engine.leader_tasks.outbox_relay
            held.setattr(relay, "next_batch", lambda: None)
            held.setattr(relay, "on_delivery", lambda *_: False)
            held.setattr("node.runtime.database.VISIBLE_TIMEOUT_S", 0.05)
            await database.router.execute(SOURCE, PAYMENT)
            await database.visible(SOURCE)
            with pytest.raises(Behind):
                await database.require_delivered(DESTINATION)


@pytest.mark.parametrize("started", [single_node, cluster_member])
async def test_caches_learn_of_a_delivery_that_snapshots_show_already(tmp_path, started):
    async with started(tmp_path) as database, trio.open_nursery() as nursery:
        engine, changed, held, is_committed = database.router.engine, [], [], trio.Event()
        engine.on_rows(changed.extend, BalanceKey.KIND)
        take_report = engine._take_apply_report

        def hold_report(report):
            if report.shard != DESTINATION % SHARDS or engine._take_apply_report is take_report:
                return take_report(report)
            held.append(report)
            with database.read() as rows:
                if balance(rows, DESTINATION):
                    is_committed.set()

        async def release_reports():
            await trio.testing.wait_all_tasks_blocked()
            engine._take_apply_report = take_report
            for report in held:
                take_report(report)

        engine._take_apply_report = hold_report
        await database.router.execute(SOURCE, PAYMENT)
        await is_committed.wait()
        assert not changed
        nursery.start_soon(release_reports)
        await database.require_delivered(DESTINATION)
        assert changed == [BalanceKey(DESTINATION).encode()]


@pytest.mark.slow
@pytest.mark.usefixtures("commits_on_demand")
async def test_a_new_photo_is_served_while_its_publication_waits_for_a_commit(tmp_path, monkeypatch):
    monkeypatch.setattr("node.http.media_files.PUBLISHED_WITHIN_S", WITHIN_S)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        medium = await ada.upload(picture())
        await node.settled()
        post = await ada.call("POST", "/v1/posts", json={"media_ids": [medium]})
        assert (await node.http.get(post["photo_url"])).status_code == 200


@pytest.mark.slow
@pytest.mark.usefixtures("commits_on_demand")
async def test_a_first_message_is_checked_against_its_new_conversation(tmp_path):
    async with federating(tmp_path) as (node, peer):
        ada = await node.sign_up("ada")
        remote = await peer.actor("sam").followed_by(ada)
        post = await ada.post_photo(local_only="true")
        sent = await ada.ask("POST", f"/v1/users/{remote}/messages", json={"post_id": post["id"]})
        assert sent.status_code == 422 and "on another server" in sent.json()["detail"]

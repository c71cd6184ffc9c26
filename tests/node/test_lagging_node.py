"""A node that cannot tell whether it has the newest rows never says for good that something is missing."""

import pytest
import trio

from cluster.replication.multiraft import MultiRaft
from cluster.routing.read_index import ReadIndexes
from node.features.archives import builder
from node.runtime.database import Database
from storage.ids import partition_of
from tests import late
from tests.node.cluster_fixture import READY_S, invited, ready, running_cluster
from tests.node.features.archives.test_api import made
from tests.node.node_fixture import picture, running, spread_blobs
from tests.node.test_any_node import session_at


async def test_a_node_without_a_leader_asks_clients_to_try_again(tmp_path):
    async with running_cluster(tmp_path, "a") as (a,):
        ada, photo = await a.node.sign_up("ada"), picture()
        promised = {"content_type": "image/jpeg", "size": len(photo)}
        promise = await ada.call("POST", "/v1/media/upload", json=promised)
        post = await ada.call("POST", "/v1/posts", json={"media_ids": [promise["media_id"]]})
        await ada.call("DELETE", f"/v1/posts/{post['id']}")
        await a.node.settled()
        unknown = str(int(ada.id) + 1)

        async def statuses():
            answers = (
                await a.node.http.put(promise["upload_url"], content=photo),
                await a.node.http.get("/v1/topics/unknown/records"),
                await a.node.http.get(f"/media/{'ab' * 32}.jpg"),
                await ada.ask("POST", "/v1/conversations", json={"user_ids": [unknown]}),
                await ada.ask("POST", f"/v1/users/{unknown}/block"),
            )
            return [answer.status_code for answer in answers]

        assert await statuses() == [404] * 5
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("node.runtime.database.CURRENT_TIMEOUT_S", 0.1)
            patch.setattr("cluster.routing.forwarding_state.WRITE_TIMEOUT_MS", 100)
            patch.setattr(ReadIndexes, "confirmed", no_leader_answers)
            assert await statuses() == [503] * 5


async def no_leader_answers(*_):
    return None


@pytest.mark.slow
async def test_a_new_photo_is_not_denied_while_another_node_publishes_it(tmp_path, monkeypatch):
    async with running_cluster(tmp_path, "a") as (a,):
        ada = await a.node.sign_up("ada")
        async with running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as edge:
            await ready(edge)  # it leads nothing, so it has no messages to deliver
            medium = await ada.upload(picture())
            await a.node.settled()
            monkeypatch.setenv(late.IN_FORCE, "700")
            post = await ada.call("POST", "/v1/posts", json={"media_ids": [medium]})
            with trio.fail_after(READY_S):
                while not (shown := await edge.http.get(f"/v1/posts/{post['id']}")).is_success:
                    await trio.sleep(0.02)
            assert (await edge.http.get(shown.json()["photo_url"])).status_code == 200


@pytest.mark.slow
async def test_a_ready_archive_is_served_by_a_node_that_lacks_the_row_of_its_plan(tmp_path, monkeypatch):
    step, deliver, require_current = MultiRaft.step, MultiRaft.deliver, Database.require_current
    lagging = set()

    def step_unless_lagging(rafts, sender, messages):
        step(rafts, sender, [message for message in messages if message.group not in lagging])

    def deliver_unless_lagging(rafts, partition, *relayed):
        if partition not in lagging:
            deliver(rafts, partition, *relayed)

    async def end_lag(database, *partitions):
        lagging.difference_update(partitions)
        await require_current(database, *partitions)

    monkeypatch.setattr(MultiRaft, "step", step_unless_lagging)
    monkeypatch.setattr(MultiRaft, "deliver", deliver_unless_lagging)
    monkeypatch.setattr(builder, "CHECK_INTERVAL_S", 0.02)
    monkeypatch.setattr("node.runtime.database.CURRENT_TIMEOUT_S", READY_S)
    async with running_cluster(tmp_path, "a") as (a,):
        ada = await a.node.sign_up("ada")
        while partition_of(int(ada.id)) == 0:
            ada = await a.node.sign_up(f"{ada.name}a")
        async with running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as edge:
            await ready(edge)
            spread_blobs(1)  # the plan's row is then in partition 0
            lagging.add(0)
            archive, at_edge = await made(ada.ask, "/v1/archives"), session_at(edge, ada)
            path = f"/v1/archives/{archive['id']}"
            with trio.fail_after(READY_S):
                while '"ready"' not in (await at_edge.ask("GET", path)).text:
                    await trio.sleep(0.02)
            monkeypatch.setattr(Database, "require_current", end_lag)
            answer = await at_edge.ask("GET", f"{path}/file")
            assert (answer.status_code, len(answer.content)) == (200, archive["size"]), answer.text

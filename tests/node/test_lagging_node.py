"""A node that cannot tell whether it has the newest rows never says for good that something is missing."""

from contextlib import aclosing
from itertools import filterfalse

import pytest
import trio

from cluster.replication.multiraft import MultiRaft
from cluster.routing.read_index import ReadIndexes
from node.features.archives import builder
from node.runtime.database import Database
from storage.ids import partition_of
from tests import late
from tests.node.cluster_fixture import READY_S, invited, ready, running_cluster
from tests.node.features.archives.test_api import made, opened
from tests.node.node_fixture import PARTITIONS, picture, running, spread_blobs
from tests.node.test_any_node import session_at
from tests.node.test_cluster import well


@pytest.mark.slow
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


class Lag:
    """Followers get no entries of `partitions`: all of them, or only `node`."""

    def __init__(self, monkeypatch):
        self.partitions, self.node, self._patch = set(), None, monkeypatch
        step, deliver = MultiRaft.step, MultiRaft.deliver

        def lags(rafts, partition):
            return partition in self.partitions and self.node in (None, rafts.me)

        def step_unless_lagging(rafts, sender, messages):
            step(rafts, sender, [message for message in messages if not lags(rafts, message.group)])

        def deliver_unless_lagging(rafts, partition, *relayed):
            if not lags(rafts, partition):
                deliver(rafts, partition, *relayed)

        monkeypatch.setattr(MultiRaft, "step", step_unless_lagging)
        monkeypatch.setattr(MultiRaft, "deliver", deliver_unless_lagging)
        monkeypatch.setattr(builder, "CHECK_INTERVAL_S", 0.02)
        monkeypatch.setattr("node.runtime.database.CURRENT_TIMEOUT_S", READY_S)

    def end_on_demand(self):
        """From now on, a partition stops lagging when a node requires its newest rows."""
        require_current = Database.require_current

        async def end_lag(database, *partitions):
            self.partitions.difference_update(partitions)
            await require_current(database, *partitions)

        self._patch.setattr(Database, "require_current", end_lag)


@pytest.mark.slow
async def test_a_ready_archive_is_served_by_a_node_that_lacks_the_row_of_its_plan(tmp_path, monkeypatch):
    lag = Lag(monkeypatch)
    async with running_cluster(tmp_path, "a") as (a,):
        ada = await a.node.sign_up("ada")
        while partition_of(int(ada.id)) == 0:
            ada = await a.node.sign_up(f"{ada.name}a")
        async with running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as edge:
            await ready(edge)
            spread_blobs(1)  # the plan's row is then in partition 0
            lag.partitions.add(0)
            archive, at_edge = await made(ada.ask, "/v1/archives"), session_at(edge, ada)
            path = f"/v1/archives/{archive['id']}"
            with trio.fail_after(READY_S):
                while '"ready"' not in (await at_edge.ask("GET", path)).text:
                    await trio.sleep(0.02)
            lag.end_on_demand()
            answer = await at_edge.ask("GET", f"{path}/file")
            assert (answer.status_code, len(answer.content)) == (200, archive["size"]), answer.text


@pytest.mark.slow
async def test_streams_get_a_follower_who_is_new_to_their_node(tmp_path, monkeypatch):
    lag = Lag(monkeypatch)
    lag.end_on_demand()
    async with running_cluster(tmp_path, "a") as (a,):
        ada = await a.node.sign_up("ada")
        signed = {"Authorization": f"Bearer {ada.access_token}"}
        async with running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as edge:
            await ready(edge)
            with trio.fail_after(READY_S):
                for name, path, event in (
                    ("bob", "/v1/events", "follow"),
                    ("cem", "/api/v1/streaming/user", "notification"),
                ):
                    async with (
                        edge.http.stream("GET", path, headers=signed) as response,
                        aclosing(response.aiter_lines()) as lines,
                    ):
                        await anext(lines)
                        lag.partitions = set(range(PARTITIONS)) - {partition_of(int(ada.id))}
                        follower = await a.node.sign_up(name)
                        while partition_of(int(follower.id)) not in lag.partitions:
                            follower = await a.node.sign_up(f"{follower.name}x")
                        await follower.follow(ada)
                        while await anext(lines) != f"event: {event}":
                            pass
                        assert follower.id in await anext(lines)
                        lag.partitions.clear()


@pytest.mark.slow
async def test_an_archive_has_the_comment_of_a_member_who_is_new_to_its_node(tmp_path, monkeypatch):
    lag, engines, run = Lag(monkeypatch), [], builder.ArchiveBuilder.run

    async def note_engine(task, partitions):
        engines.append(task.database.router.engine)
        await run(task, partitions)

    monkeypatch.setattr(builder.ArchiveBuilder, "run", note_engine)
    async with running_cluster(tmp_path, "abc") as members:
        await well(members[0], 3)
        await members[0].until(lambda: all(any(map(engine.leads, range(PARTITIONS))) for engine in engines))
        ada = await members[0].node.sign_up("ada")
        post, home = await ada.post_photo(), partition_of(int(ada.id))
        await members[0].until(lambda: any(engine.leads(home) for engine in engines))
        leader = next(engine for engine in engines if engine.leads(home))
        other = members[engines.index(leader) - 1].node
        lag.node, lag.partitions = leader.me, set(filterfalse(leader.leads, range(PARTITIONS)))
        bob = await other.sign_up("bob")
        while partition_of(int(bob.id)) not in lag.partitions:
            bob = await other.sign_up(f"{bob.name}b")
        await bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Lovely light"})
        lag.end_on_demand()
        # A follower that gets no messages may forget its leader, as it does during an election.
        monkeypatch.setattr(Database, "is_reachable", lambda _, partition: partition not in lag.partitions)
        ask = session_at(other, ada).ask
        assert b"Lovely light" in (await opened(ask, await made(ask, "/v1/archives"))).read("posts/0001.json")

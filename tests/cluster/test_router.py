"""Any node accepts any command and serves any read: three real nodes over loopback, with broken links."""

from contextlib import asynccontextmanager

import pytest
import trio

from cluster.partition.commands import Declined, Deliver, Delivery, Digest, DropDeadLetter, Refused
from cluster.peers.errors import PeerRefused
from cluster.peers.messages import (
    OVERLOADED,
    UNKNOWN_REQUEST,
    CloseLane,
    CompareTerms,
    Index,
    Propose,
    ReadIndex,
)
from cluster.raft.roles import Role
from cluster.replication.apply_thread import Pause
from cluster.replication.engine import Overloaded, StorageFull
from cluster.routing import forwarding, read_index
from cluster.routing.forwarding import NOT_LEADER, STORAGE_FULL
from cluster.routing.forwarding_state import LEADERLESS_TIMEOUT_MS
from cluster.routing.router import Unavailable
from storage.ids import SEQUENCE_BITS
from tests.cluster.bank_machine import decode, encode
from tests.cluster.cluster_fixture import PARTITIONS, WITHIN_S, add, formed

P = 5  # the partition of most tests
SCOPE = P << SEQUENCE_BITS | 1  # a user of this partition


@pytest.fixture(autouse=True)
def patience(monkeypatch):
    """A busy machine may need more time for responses and elections than the normal timeouts."""
    monkeypatch.setattr("cluster.routing.router.READ_INDEX_TIMEOUT_S", 10.0)
    monkeypatch.setattr("cluster.routing.read_index.READ_INDEX_TIMEOUT_S", 10.0)
    monkeypatch.setattr("cluster.routing.read_index.SERVE_TIMEOUT_S", 9.0)
    monkeypatch.setattr("cluster.routing.router.CONFIRM_TIMEOUT_S", 10.0)
    monkeypatch.setattr("cluster.routing.forwarding_state.LEADERLESS_TIMEOUT_MS", 9_000)


@pytest.fixture
def soon_given_up(patience, monkeypatch):
    """Restore the timeout, for tests in which there is no leader."""
    monkeypatch.setattr("cluster.routing.forwarding_state.LEADERLESS_TIMEOUT_MS", LEADERLESS_TIMEOUT_MS)


@pytest.fixture
def never_given_up(patience, monkeypatch):
    """A command that waits for one of its timeouts hangs."""
    monkeypatch.setattr("cluster.routing.forwarding.WRITE_TIMEOUT_MS", 3_600_000)
    monkeypatch.setattr("cluster.routing.forwarding_state.WRITE_TIMEOUT_MS", 3_600_000)
    monkeypatch.setattr("cluster.routing.forwarding_state.LEADERLESS_TIMEOUT_MS", 3_600_000)


def make_older(node):
    """Let a node answer like one that confirms reads only with `ReadIndex`."""
    del node.links._acceptor.instant_handlers[CompareTerms]


@asynccontextmanager
async def three(path):
    async with formed(path, 3) as cluster:
        yield cluster, cluster.leader(P), *[node for node in cluster.nodes if not node.engine.leads(P)]


@pytest.mark.slow
async def test_a_command_takes_effect_once_from_any_node(tmp_path):
    async with formed(tmp_path, 3) as cluster:
        indexes = {}
        for number in range(30):
            node, partition = cluster.nodes[number % 3], number % PARTITIONS
            done = await node.router.execute(partition, add(2**number))
            assert done.partition == partition and done.index > indexes.get(partition, 0)
            indexes[partition] = done.index
        await cluster.level()
        for node in cluster.nodes:
            assert sum(node.balances()) == 2**30 - 1


@pytest.mark.slow
async def test_results_and_refusals_are_returned_by_the_leader(tmp_path):
    async with three(tmp_path) as (_, leader, follower, _other):
        for node in (leader, follower):
            assert decode((await node.router.execute(P, add(0))).result) == 0
            with pytest.raises(Refused, match="insufficient: less than 5"):
                await node.router.execute(P, encode(["give", 1, 5]))


@pytest.mark.slow
async def test_messages_of_forwarded_commands_are_waited_for(tmp_path):
    async with three(tmp_path) as (_, _leader, follower, _other):
        await follower.router.execute(P, add(100))
        for destination in range(PARTITIONS):
            done = await follower.router.execute(P, encode(["give", destination, 1]))
            assert done.messages and done.messages[0][:2] == (P, destination)
            assert await follower.router.delivered(done) == ()
            assert follower.balance(destination) >= 1


@pytest.mark.slow
async def test_a_retry_at_another_node_gets_the_first_result(tmp_path):
    async with three(tmp_path) as (cluster, *_):
        results = [
            decode((await node.router.execute(P, add(3), scope=SCOPE, command_id=b"i" * 16)).result)
            for node in cluster.nodes
        ]
        assert results == [3, 3, 3]


@pytest.mark.slow
async def test_a_follower_shows_its_own_writes(tmp_path):
    async with three(tmp_path) as (_, _leader, follower, _other):
        for number in range(1, 20):
            await follower.router.execute(P, add())
            await follower.router.visible(P)
            assert follower.router.readable(P)
            assert follower.balance(P) == number


@pytest.mark.slow
async def test_catch_up_shows_writes_of_other_nodes(tmp_path):
    async with three(tmp_path) as (_, leader, follower, other):
        for number in range(1, 20):
            await (follower, leader)[number % 2].router.execute(P, add())
            for node in (leader, follower, other):
                assert await node.router.catch_up(P)
                assert node.balance(P) == number
        assert follower.router.statistics().stale == 0


@pytest.mark.slow
async def test_positions_of_a_token_are_waited_for(tmp_path):
    async with three(tmp_path) as (_, leader, follower, _other):
        done = await leader.router.execute(P, add(7))
        with trio.fail_after(WITHIN_S):
            await follower.router.wait_for((P, done.index))
        assert follower.balance(P) == 7
        sent = await leader.router.execute(P, encode(["give", 2, 7]))
        with trio.fail_after(WITHIN_S):
            await follower.router.wait_for(sent.messages[0])
            await follower.router.wait_for((4000, 10**9))  # an unknown partition is not waited for
        assert follower.balance(2) == 7
        with trio.fail_after(WITHIN_S):  # positions that were never answered are not waited for
            await follower.router.wait_for((P, sent.index + 1000))
            await follower.router.wait_for((P, 2, 10**6))
            await follower.router.wait_for((2, P, 1))


@pytest.mark.parametrize("way", ["cut", pytest.param("freeze", marks=pytest.mark.slow)])
async def test_a_node_without_links_is_not_current(tmp_path, way):
    async with three(tmp_path) as (cluster, leader, follower, _other):
        network = cluster.network
        for lost in (follower, leader):
            await cluster.until(lambda: all(node.router.is_current() for node in cluster.nodes))
            others = [node for node in cluster.nodes if node is not lost]
            for node in others:
                if way == "cut":
                    await network.cut(lost, node)
                else:
                    network.freeze(lost, node)
            await cluster.until(lambda lost=lost: not lost.router.is_current((P,)))
            await cluster.until(lambda lost=lost: not lost.router.is_current())
            await cluster.until(lambda others=others: all(node.router.is_current() for node in others))
            for node in others:
                (network.join if way == "cut" else network.thaw)(lost, node)


@pytest.mark.slow
async def test_readers_share_a_request_that_is_not_sent_yet(tmp_path):
    async with three(tmp_path) as (_, leader, follower, _other):
        await follower.router.catch_up(P)
        asked = follower.router.statistics().read_index_requests
        led = [one for one in range(PARTITIONS) if leader.engine.leads(one)]
        seen = []

        async def read(partition):
            assert await follower.router.catch_up(partition)
            seen.append(partition)

        async with trio.open_nursery() as nursery:
            for number in range(60):
                nursery.start_soon(read, led[number % len(led)])
        assert len(seen) == 60
        # The first request, then one for all others.
        assert 2 <= follower.router.statistics().read_index_requests - asked <= 4


async def test_a_request_in_progress_does_not_serve_later_readers(tmp_path):
    async with three(tmp_path) as (_, leader, follower, _other):
        asked = []

        async def held(sender, request):
            """Return an old index after many later writes."""
            asked.append(request)
            index = leader.engine.committed_index(P)
            if len(asked) == 1:
                await go_on.wait()
            return Index((index,) * len(request.partitions))

        go_on = trio.Event()
        make_older(leader)
        leader.links.serve(ReadIndex, held)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(follower.router.catch_up, P)
            while not asked:
                await trio.sleep(0.001)
            await leader.router.execute(P, add(9))
            nursery.start_soon(_set, go_on)
            assert await follower.router.catch_up(P)
            assert follower.balance(P) == 9
        assert len(asked) == 2


@pytest.mark.slow
async def test_decisions_wait_longer_than_readers_for_a_distant_leader(tmp_path, monkeypatch):
    async with three(tmp_path) as (_, leader, follower, _other):
        arrived, go_on = trio.Event(), trio.Event()

        async def distant(sender, request):
            arrived.set()
            await go_on.wait()
            return Index(tuple(leader.engine.committed_index(one) for one in request.partitions))

        make_older(leader)
        leader.links.serve(ReadIndex, distant)
        monkeypatch.setattr("cluster.routing.router.READ_INDEX_TIMEOUT_S", 0.02)
        monkeypatch.setattr("cluster.routing.read_index.READ_INDEX_TIMEOUT_S", 0.02)
        confirmed = []

        async def decide():
            confirmed.append(await follower.router.confirm(P))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(decide)
            await arrived.wait()
            assert not await follower.router.catch_up(P)
            go_on.set()
        assert confirmed == [True]
        assert follower.router.statistics().stale == 1


@pytest.mark.slow
async def test_a_leader_waits_for_distant_voters_unless_others_have_confirmed(tmp_path, monkeypatch):
    monkeypatch.setattr("cluster.routing.read_index.SERVE_TIMEOUT_S", 0.02)
    monkeypatch.setattr("cluster.routing.read_index.CONFIRM_TIMEOUT_S", 60.0)
    async with three(tmp_path) as (_, leader, _follower, _other):
        confirm, never = leader.engine.read_index, {2}

        async def distant(partition):
            await trio.sleep(0.1)
            if partition in never:
                await trio.sleep_forever()
            return await confirm(partition)

        monkeypatch.setattr(leader.engine, "read_index", distant)
        serve = leader.router._indexes.serve
        assert (await serve(b"", ReadIndex((P,)))).indexes[0] > 0
        with trio.fail_after(20):
            found = await serve(b"", ReadIndex((2, P)))
        assert found.indexes[0] == 0 < found.indexes[1]


@pytest.mark.slow
async def test_concurrent_readers_do_not_disturb_each_other(tmp_path, monkeypatch):
    monkeypatch.setattr(read_index, "ANNOUNCED_S", 0.0)  # the leader is asked at once
    async with three(tmp_path) as (_, leader, follower, _other):
        asked, go_on = trio.Event(), trio.Event()

        async def held(sender, request):
            asked.set()
            await go_on.wait()
            return Index(tuple(leader.engine.committed_index(one) for one in request.partitions))

        make_older(leader)
        leader.links.serve(ReadIndex, held)
        with trio.fail_after(30):
            while not asked.is_set():  # until a response arrives before its command is applied here
                go_on = trio.Event()
                await follower.router.execute(P, add())
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(follower.router.visible, P)
                    await trio.sleep(0)
                    while not follower.router.readable(P):
                        await trio.sleep(0.001)
                    go_on.set()
        assert follower.balance(P) == leader.balance(P)


async def _set(event):
    event.set()


async def execute(node, command):
    with trio.fail_after(WITHIN_S):
        await node.router.execute(P, command)


@pytest.mark.slow
async def test_a_stopped_leader_only_delays_commands(tmp_path, never_given_up):
    async with three(tmp_path) as (cluster, leader, follower, other):
        done = 0
        writing = True

        async def write(node):
            nonlocal done
            while writing:
                await execute(node, add())
                done += 1

        async with trio.open_nursery() as nursery:
            for node in (follower, other):
                for _ in range(5):
                    nursery.start_soon(write, node)
            await cluster.until(lambda: done > 50)
            await cluster.stop(leader)
            before = done
            await cluster.until(lambda: done > before + 50)
            writing = False
        await cluster.level()
        assert {node.balance(P) for node in cluster.living} == {done}


@pytest.mark.slow
async def test_a_leadership_transfer_under_load_fails_no_command(tmp_path):
    async with three(tmp_path) as (cluster, leader, follower, other):
        done = 0
        writing = True

        async def write(node):
            nonlocal done
            while writing:
                await node.router.execute(P, add())
                done += 1

        async with trio.open_nursery() as nursery:
            for node in cluster.nodes:
                for _ in range(3):
                    nursery.start_soon(write, node)
            for heir in (follower, other, leader):
                before = done
                await cluster.hand_over(P, heir)
                await cluster.until(lambda before=before: done > before + 20)
            writing = False
        await cluster.level()
        assert {node.balance(P) for node in cluster.nodes} == {done}


@pytest.mark.slow
async def test_commands_do_not_wait_for_a_hanging_leader(tmp_path, never_given_up, monkeypatch):
    """Its connections are frozen: nothing breaks, and nothing is answered. Commands that it accepted have no
    effect."""
    for name in ("PINGS_MISSED_MAX", "SEND_TIMEOUT_S"):  # so that no broken link ends the wait
        monkeypatch.setattr(f"cluster.peers.link.{name}", 3600)
    async with three(tmp_path) as (cluster, leader, follower, other):
        await follower.router.execute(P, add(5))
        for node in (follower, other):
            cluster.network.freeze(leader, node)
        await execute(follower, add(1))
        for node in (follower, other):
            cluster.network.thaw(leader, node)
        await cluster.agreed(P)
        await cluster.level()
        assert {node.balance(P) for node in cluster.nodes} == {6}


async def called(cluster, node, leader):
    """Return when the node has asked the leader something that is not answered."""
    await cluster.until(lambda: node.links._peers[leader.me]._calls)


@pytest.mark.slow
async def test_a_request_lost_with_its_link_is_repeated(tmp_path, never_given_up):
    async with three(tmp_path) as (cluster, leader, follower, _other):
        await follower.router.execute(P, add(5))
        term = leader.engine.leader_status(P).term
        async with trio.open_nursery() as nursery:
            cluster.network.freeze(leader, follower)
            for amount in (1, 10, 100):
                nursery.start_soon(execute, follower, add(amount))
            await called(cluster, follower, leader)
            await cluster.network.cut(leader, follower)
            cluster.network.thaw(leader, follower)
            cluster.network.join(leader, follower)
        await cluster.level()
        assert {node.balance(P) for node in cluster.nodes} == {116}
        if leader.engine.leader_status(P).term == term:
            assert follower.router.statistics().repeated >= 1


@pytest.mark.slow
async def test_a_response_lost_with_its_link_is_found_among_applied_commands(tmp_path):
    """However late the command is applied on the asking node, it is not reported as lost before."""
    async with three(tmp_path) as (cluster, leader, follower, _other):
        taken, closed = trio.Event(), trio.Event()
        pauses = [Pause(lambda: None) for _ in follower.engine._apply_threads]

        async def close(sender, request):
            said = await leader.router._forwarding.close_lane(sender, request)
            closed.set()
            return said

        async def mute(sender, request):
            await leader.router._forwarding.serve(sender, request)
            taken.set()
            await trio.sleep_forever()

        leader.links.serve(Propose, mute)
        leader.links.serve(CloseLane, close)
        for writer, pause in zip(follower.engine._apply_threads, pauses, strict=True):
            writer.pause(pause)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(follower.router.execute, P, add(7))
            await taken.wait()
            leader.links.serve(Propose, leader.router._forwarding.serve)
            await cluster.network.cut(leader, follower)
            cluster.network.join(leader, follower)
            await closed.wait()
            await cluster.until(lambda: not follower.links._peers[leader.me]._calls)
            await leader.router.execute(P, add(0))  # a repeated request would come before or after it
            for pause in pauses:
                pause.abandoned = True
                pause.resume.set()
        await cluster.level()
        assert {node.balance(P) for node in cluster.nodes} == {7}


@pytest.mark.slow
async def test_a_closed_lane_accepts_no_commands(tmp_path):
    async with three(tmp_path) as (_, leader, follower, other):
        term = leader.engine.leader_status(P).term
        command = encode(["DropDeadLetter", 1])
        before = await follower.links.call(leader.me, Propose(P, term, command, lane=9), deadline_s=5)
        said = await follower.links.call(leader.me, CloseLane(P, term, 9), deadline_s=5)
        assert said.indexes[0] > before.index
        with pytest.raises(PeerRefused, match="lost: the lane is closed"):
            await follower.links.call(leader.me, Propose(P, term, command, lane=9), deadline_s=5)
        for lane, node in ((10, follower), (9, other)):  # another lane, and a lane of another node
            await node.links.call(leader.me, Propose(P, term, command, lane=lane), deadline_s=5)
        for asked, question in ((leader, CloseLane(P, term + 1, 8)), (other, CloseLane(P, term, 8))):
            with pytest.raises(PeerRefused, match=NOT_LEADER):
                await follower.links.call(asked.me, question, deadline_s=5)


@pytest.mark.slow
async def test_a_command_lost_with_its_leader_is_proposed_again(tmp_path):
    async with three(tmp_path) as (cluster, leader, follower, other):
        await leader.router.execute(P, add(5))
        for node in (follower, other):
            cluster.network.freeze(leader, node)
        answers = []

        async def late():
            answers.append(await leader.router.execute(P, add(1)))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(late)  # it still believes that it leads
            await cluster.until(lambda: follower.engine.leader_status(P).leader not in (None, leader.me))
            await follower.router.execute(P, add(10))
            for node in (follower, other):
                cluster.network.thaw(leader, node)
        await cluster.level()
        assert {node.balance(P) for node in cluster.nodes} == {16} and len(answers) == 1
        assert leader.router.statistics().repeated >= 1


@pytest.mark.slow
async def test_without_a_majority_writes_fail_and_reads_are_stale(tmp_path, soon_given_up, monkeypatch):
    async with three(tmp_path) as (cluster, leader, follower, other):
        await leader.router.execute(P, add(5))
        await cluster.level()
        await cluster.stop(leader)
        await cluster.stop(other)
        await cluster.until(lambda: follower.engine.leader_status(P).leader is None)
        waits, changed = [], follower.router._forwarding.changed

        async def wait_for_leader(partition):
            await changed(partition)
            waits.append(partition)

        monkeypatch.setattr(follower.router._forwarding, "changed", wait_for_leader)
        monkeypatch.setattr("cluster.routing.router.READ_INDEX_TIMEOUT_S", 3600.0)
        with trio.fail_after(WITHIN_S):
            assert not await follower.router.catch_up(P)
        assert not waits
        assert follower.balance(P) == 5 and follower.router.statistics().stale == 1
        with pytest.raises(Unavailable, match="it had no effect") as refused:
            await follower.router.execute(P, add(1))
        assert refused.value.settled
        waits.clear()
        with pytest.raises(Unavailable):
            await follower.router.execute(P, add(1))
        assert not waits  # known for long, so callers do not wait again


@pytest.mark.slow
async def test_the_first_command_for_a_leader_that_has_returned_gets_its_time(tmp_path, monkeypatch):
    async with three(tmp_path) as (cluster, leader, follower, other):
        for node in (leader, other):
            await cluster.network.cut(node, follower)
        await cluster.until(lambda: not follower.links.reachable(leader.me))
        with monkeypatch.context() as patch:
            an_hour_ago = forwarding._now() - 3_600_000
            patch.setattr(forwarding, "_now", lambda: an_hour_ago)
            assert follower.router._forwarding.leader(P) is None
        for node in (leader, other):
            cluster.network.join(node, follower)
        await cluster.until(lambda: follower.links.reachable(leader.me))
        await cluster.agreed(P)
        assert decode((await follower.router.execute(P, add(1))).result) == 1


@pytest.mark.slow
async def test_a_leader_without_followers_reports_an_unknown_outcome(tmp_path, soon_given_up):
    async with three(tmp_path) as (cluster, leader, follower, other):
        await cluster.network.cut(leader, follower)
        await cluster.network.cut(leader, other)
        with pytest.raises(Unavailable, match="not known whether") as refused:
            await leader.router.execute(P, add(1))
        assert not refused.value.settled
        assert leader.engine.leader_status(P).role is not Role.LEADER


@pytest.mark.slow
async def test_a_follower_without_space_forwards_commands(tmp_path):
    async with three(tmp_path) as (_, leader, follower, _other):
        follower.full = True
        await follower.router.execute(P, add(1))
        with pytest.raises(StorageFull):
            follower.router.require_space()  # new data on this node is rejected
        follower.full, leader.full = False, True
        for node in (leader, follower):
            with pytest.raises(StorageFull, match="no space left"):
                await node.router.execute(P, add(1))
            await node.router.execute(P, add(1), grows=False)


@pytest.mark.slow
async def test_overload_of_the_leader_is_reported_to_the_caller(tmp_path, monkeypatch):
    async with three(tmp_path) as (_, _leader, follower, _other):
        monkeypatch.setattr("cluster.replication.engine.PROPOSALS_MAX", 0)
        with pytest.raises(Overloaded, match="in progress"):
            await follower.router.execute(P, add(1))


@pytest.mark.slow
async def test_only_valid_requests_of_members_are_served(tmp_path):
    async with three(tmp_path) as (_, leader, follower, other):
        term = leader.engine.leader_status(P).term

        async def refused(node, request):
            with pytest.raises(PeerRefused) as error:
                await follower.links.call(node.me, request, deadline_s=5)
            return error.value

        good = Propose(P, term, encode(["Trim", []]))
        assert (await refused(leader, good)).code == UNKNOWN_REQUEST  # only leaders create this command
        for bad in (b"", b"\xc1", encode(["Execute", 1])):
            assert (await refused(leader, Propose(P, term, bad))).code == UNKNOWN_REQUEST
        assert (await refused(leader, Propose(77, term, bad))).code == UNKNOWN_REQUEST
        command = encode(["DropDeadLetter", 1])
        elsewhere = await refused(other, Propose(P, 0, command))
        assert (elsewhere.code, elsewhere.leader) == (NOT_LEADER, leader.me)
        assert (await refused(leader, Propose(P, term + 1, command))).code == NOT_LEADER
        said = await follower.links.call(leader.me, Propose(P, term, command), deadline_s=5)
        assert said.index > 0
        answer = await follower.links.call(other.me, ReadIndex((P, 77)), deadline_s=5)
        assert answer.indexes == (0, 0)
        assert {OVERLOADED, STORAGE_FULL}.isdisjoint({NOT_LEADER, UNKNOWN_REQUEST})


@pytest.mark.slow
async def test_repeatable_commands_and_messages_reach_the_leader(tmp_path):
    async with three(tmp_path) as (_, leader, follower, _other):
        outcome = await follower.router.execute_repeatable(P, DropDeadLetter(99))
        assert isinstance(outcome, Declined) and outcome.code == "not_found"
        message = Deliver(0, 1, b"r" * 16, (Delivery(7000, 0, 1, encode(["pay", 4])),))
        for node in (follower, leader, follower):  # repeated from any node
            assert await node.router.deliver(P, message) == {7000: 1}
        assert await follower.router.catch_up(P) and follower.balance(P) == 4


@pytest.mark.slow
async def test_repeatable_commands_and_confirmations_leave_a_frozen_leader_for_the_next_one(
    tmp_path, monkeypatch
):
    monkeypatch.setattr("cluster.peers.link.PINGS_MISSED_MAX", 10**6)  # the link never counts as broken
    monkeypatch.setattr("cluster.routing.router.CONFIRM_TIMEOUT_S", 60)
    monkeypatch.setattr("cluster.routing.forwarding_state.LEADERLESS_TIMEOUT_MS", 60_000)
    async with formed(tmp_path) as cluster:
        leader, node = cluster.leader(0), cluster.follower(0)
        for other in cluster.nodes:
            cluster.network.freeze(leader, other)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(node.router.execute_repeatable, 0, Digest())
            assert await node.router.confirm(0)
        assert node.engine.leader_status(0).leader != leader.me

"""Replicas that a node deletes, and commands of nodes without a replica."""

from contextlib import closing
from random import Random

import pytest
import trio

from cluster.partition.apply import Applied
from cluster.partition.commands import Accepted
from cluster.peers.messages import Propose
from cluster.raft.dropped import Position
from cluster.raft.messages import Append, Configuration, Dropped, Heartbeat, Install, PreVote, Vote
from cluster.raft.ready import HardState, NeedSnapshot, Start
from cluster.replication.apply_thread import load_groups
from cluster.replication.holdings import Leader
from cluster.replication.log_recovery import LogRecovery
from cluster.replication.multiraft import MultiRaft
from cluster.replication.recent_outcomes import RESULT_BYTES, RecentOutcomes
from cluster.routing.forwarding import Unavailable
from cluster.snapshots.installing import INSTALL_ROWS, drop_steps
from cluster.snapshots.spool import finish_installs
from storage import entries
from storage.keys import partition_range
from storage.shard import Shard
from tests.cluster.cluster_fixture import add, formed
from tests.cluster.test_multiraft import GROUP, A, B, C, drive, lead, of_five
from tests.cycles import no_cycles

THREE = Configuration((A, B, C))


def former_voter():
    groups = MultiRaft(
        A, 1, {GROUP: Start(THREE, HardState(4, B, 20), 20, 3, (), 20, (), 20)}, Random(1).randrange
    )
    drive(groups)
    return groups


def sent(groups, *messages):
    groups.step(C, messages)
    return [message for batch in drive(groups) for _, message in batch.messages]


def test_a_dropped_replica_needs_no_garbage_collector():
    with no_cycles():
        groups = former_voter()
        assert sent(groups, Append(GROUP, 4, 20, 3, 20, 4, []))
        assert groups.drop(GROUP, Position(4, 30))


def test_a_dropped_replica_keeps_its_vote_and_takes_no_part_until_it_has_a_newer_snapshot():
    groups = former_voter()
    assert groups.drop(GROUP, Position(3, 19)) is None  # it may have been added again since
    assert groups.drop(GROUP, Position(4, 30)) == (3, 20)
    groups.deleted(GROUP)
    assert not sent(
        groups, PreVote(GROUP, 5, 1, 1), Vote(GROUP, 5, 1, 1, True), Heartbeat(GROUP, 3, 0, 0, False)
    )
    assert groups.hard_states() == [entries.HardState(GROUP, 4, B, 0)]
    assert groups.idle
    assert sent(groups, Append(GROUP, 5, 0, 0, 1, 1, [b""])) == [Dropped(GROUP, 5)]
    assert not sent(groups, Install(GROUP, 5, 19, 3, THREE))
    groups.step(C, [Install(GROUP, 5, 18, 5, THREE)])
    (batch,) = drive(groups)
    assert batch.installs
    assert entries.Truncation(GROUP, 19) in batch.records


def test_a_leader_sends_a_dropped_replica_one_snapshot():
    groups = of_five()
    lead(groups)
    groups.step(B, [Dropped(GROUP, 1)] * 2)
    assert [need for batch in drive(groups) for need in batch.needs] == [(GROUP, NeedSnapshot(B, 1))]


def test_the_next_start_finishes_an_interrupted_deletion(tmp_path):
    with closing(Shard(tmp_path / "shard")) as shard:
        keys = [
            partition_range(p)[0] + n.to_bytes(4) for p in (GROUP, 8) for n in range(2 * INSTALL_ROWS + 1)
        ]
        transaction = shard.begin()
        transaction.write(dict.fromkeys(keys, b"row"))
        transaction.commit()
        assert len(next(drop_steps(shard.begin, GROUP, 3, 20))) == INSTALL_ROWS
        finish_installs([shard], tmp_path / "spools")
        with shard.reading() as rows:
            assert [key for key in keys if rows.get(key)] == keys[len(keys) // 2 :]
        recovery = LogRecovery([GROUP], {}, load_groups(shard), THREE)
    recovery.take(entries.Entry(GROUP, 3, 20, b"\x01"))
    recovery.take(entries.HardState(GROUP, 4, B, 20))
    assert recovery.starts() == {GROUP: Start(hard_state=HardState(4, B, 0), dropped=(3, 20))}


def test_a_forgotten_result_proves_nothing():
    recent = RecentOutcomes({GROUP: 10}, 2 * RESULT_BYTES)
    assert (recent.has_all(GROUP, 9), recent.has_all(GROUP, 10)) == (False, True)
    recent.add(Applied(GROUP, index, Accepted(b""), [], [], {}, id=bytes([index])) for index in (11, 12, 13))
    assert [bool(recent.find(GROUP, bytes([index]), 10)) for index in (11, 12, 13)] == [False, True, True]
    assert (recent.has_all(GROUP, 10), recent.has_all(GROUP, 11)) == (False, True)


class Copies:
    def __init__(self, index):
        self.index = lambda partition: index


@pytest.mark.slow
@pytest.mark.parametrize("lost", ["request", "response", "results"])
async def test_a_command_of_a_node_without_a_replica_takes_effect_once(tmp_path, lost):
    async with formed(tmp_path, nodes=2, voters=1) as cluster:
        (leader, other), arrived = cluster.nodes, trio.Event()
        serve, holders = leader.router._forwarding.serve, {1: (leader.me,)}
        leader.engine.holdings.update((), holders)
        other.router.copies = Copies(leader.engine.committed_index(1))
        other.engine.holdings.update({1}, holders)
        other.engine.holdings.note_leader(1, Leader(leader.engine.leader_status(1).term, leader.me))

        async def mute(sender, request):
            if lost != "request":
                await serve(sender, request)
            if lost == "results":  # as after a restart
                leader.engine.holdings.update((), {})
                leader.engine.holdings.update((), holders)
            arrived.set()
            await trio.sleep_forever()

        async def cut():
            await arrived.wait()
            leader.links.serve(Propose, serve)
            await cluster.network.cut(leader, other)
            cluster.network.join(leader, other)

        leader.links.serve(Propose, mute)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(cut)
            if lost == "results":
                with pytest.raises(Unavailable, match="not known"):
                    await other.router.execute(1, add(7))
            else:
                await other.router.execute(1, add(7))
        await leader.router.visible(1)
        assert leader.balance(1) == 7
        assert other.router.statistics().repeated == (lost == "request")

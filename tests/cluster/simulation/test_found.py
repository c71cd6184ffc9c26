"""Bugs that the simulation found, each as a short scenario or as the seed that showed it."""

from random import Random
from types import SimpleNamespace

import pytest

from cluster.members.reconcile import Transfer
from cluster.raft.messages import Configuration
from cluster.raft.ready import ChangeRefused, Demote, Promote, Start
from cluster.raft.roles import Role
from cluster.replication.multiraft import ELECTION_TICKS, NODE_HEARTBEAT_TICKS, SILENT_TICKS, MultiRaft
from cluster.simulation.build import PRODUCTION
from cluster.simulation.history import insufficient_coverage
from cluster.simulation.options import Options
from cluster.simulation.runner import run_one
from cluster.simulation.scheduler import SECOND
from cluster.simulation.world import World
from node.simulation.booking_workload import BookingApplication
from node.simulation.workload import SocialApplication
from node.simulation.workloads import BUILDS, WORKLOADS
from tests.cluster.raft.replica_fixture import node

A, B, C, D, E = map(node, (1, 2, 3, 4, 5))
GROUP = 7
QUIET_BY = 4 * ELECTION_TICKS


class Three:
    """Three nodes with one group, whose messages arrive immediately. `learners` are further nodes."""

    def __init__(self, *learners):
        self.start = Start(configuration=Configuration((A, B, C), learners))
        self.members = (A, B, C, *learners)
        self.entries = {}  # committed ones, which a quiet leader has only in its journal
        self.closed = set()  # nodes that send, but receive nothing
        self.nodes = {me: self.begin(me) for me in self.members}

    def begin(self, me):
        groups = MultiRaft(me, 1, {GROUP: self.start}, Random(me[0]).randrange)
        groups.peers(other for other in self.members if other != me)
        return groups

    def tick(self, count):
        for _ in range(count):
            for groups in self.nodes.values():
                groups.tick()
            while any(self._drive(me, groups) for me, groups in list(self.nodes.items())):
                pass

    def _drive(self, me, groups):
        moved = False
        while (batch := groups.ready()) is not None:
            moved = True
            groups.synced()
            for run in batch.committed:
                groups.applied(GROUP, run.first + len(run.entries) - 1)
                self.entries.update(enumerate(run.entries, run.first))
            for _, need in batch.needs:
                groups.supply(
                    GROUP, need, [self.entries[index] for index in range(need.first, need.last + 1)]
                )
            for to, message in batch.messages:
                if to in self.nodes.keys() - self.closed:
                    self.nodes[to].step(me, [message])
            for to, heartbeat in batch.heartbeats.items():
                if to in self.nodes.keys() - self.closed:
                    self.nodes[to].heartbeat(me, heartbeat)
        return moved

    def take(self, step):
        """Let the leader take this step as soon as it can."""
        for _ in range(QUIET_BY):
            groups = self.nodes[self.leader()]
            try:
                if isinstance(step, Transfer):
                    groups.transfer(GROUP, step.target)
                else:
                    groups.change(GROUP, step)
            except ChangeRefused:
                self.tick(1)
            else:
                self.tick(2)
                return
        raise AssertionError(f"{step} is refused")

    def leader(self):
        roles = {me: groups.raft(GROUP).role for me, groups in self.nodes.items()}
        leaders = [me for me, role in roles.items() if role is Role.LEADER]
        return leaders[0] if leaders else None


def test_a_node_finds_the_new_leader_of_an_idle_group():
    """It once sent heartbeats to nobody, because it only knew former voters. So its log stayed behind."""
    cluster = Three(D, E)
    for groups in cluster.nodes.values():
        groups.use_relays()
    del cluster.nodes[C]
    cluster.tick(QUIET_BY)
    first = cluster.leader()
    (second,) = {A, B} - {first}
    for step in (Demote(C), Promote(D), Promote(E), Demote(second), Transfer(D), Demote(first)):
        cluster.take(step)
    assert cluster.leader() == D
    cluster.tick(QUIET_BY)
    assert cluster.nodes[D].raft(GROUP).quiet
    cluster.nodes[C] = cluster.begin(C)
    cluster.nodes[C].use_relays()
    cluster.tick(QUIET_BY)
    returned, leader = cluster.nodes[C].raft(GROUP), cluster.nodes[D].raft(GROUP)
    assert returned.leader == D and returned.log.last == leader.log.last


def test_an_idle_group_elects_a_new_leader_when_its_leader_leaves_the_cluster():
    """The followers of an idle group once ignored the silence of a removed leader, and refused to vote for
    others."""
    three = Three()
    three.tick(QUIET_BY)
    leader = three.leader()
    assert leader is not None
    assert all(groups.raft(GROUP).quiet for groups in three.nodes.values())
    del three.nodes[leader]
    for me, groups in three.nodes.items():
        groups.peers(other for other in three.nodes if other != me)
    three.tick(SILENT_TICKS + NODE_HEARTBEAT_TICKS + 4 * ELECTION_TICKS)
    assert three.leader() is not None


@pytest.mark.parametrize("is_leader", [True, False])
def test_an_idle_group_replaces_only_a_leader_that_receives_nothing(is_leader):
    """The heartbeats of a node with a closed port must not keep its followers from an election."""
    three = Three()
    for groups in three.nodes.values():
        groups.use_relays()
    three.tick(QUIET_BY)
    first = three.leader()
    three.closed = {first if is_leader else min({A, B, C} - {first})}
    three.tick(2 * SILENT_TICKS)
    (leader,) = {three.nodes[me].raft(GROUP).leader for me in {A, B, C} - three.closed}
    assert leader is not None and (leader != first) == is_leader
    three.closed = set()
    three.tick(QUIET_BY)
    assert {groups.raft(GROUP).leader for groups in three.nodes.values()} == {leader}


SEEDS = {
    6: "a group stayed idle forever after its leader was revoked",
    179: "a node that had been offline rejected a newer member, which led the meta group",
    1143: "clocks still drifted after all faults had ended, and a group kept four voters",
    4295: "the checker did not know the configuration of a leader that died before it could send it",
    387: "the checker mistook a truncation that survived a torn write for a lost entry",
    18: "a trim was refused during a leadership transfer that failed, and was not repeated",
}


@pytest.mark.proof
@pytest.mark.parametrize("seed", SEEDS)
def test_seeds_that_once_failed_pass(seed):
    result = run_one(SocialApplication, Options(nodes=0), PRODUCTION, seed)
    assert not result.detail, f"{SEEDS[seed]}: {result.detail}"


@pytest.mark.proof
@pytest.mark.parametrize("seed", [0, 1])
def test_histories_with_five_voters_pass(seed):
    """With five voters, an entry that one node has truncated can still be committed. With three, it
    cannot."""
    options = Options(nodes=5, factor=5, partitions=4, clients=10, pause_ms=150, seconds=25)
    result = run_one(SocialApplication, options, PRODUCTION, seed)
    assert not result.detail, result.detail


@pytest.mark.slow
def test_new_members_are_relays_as_soon_as_they_are_reachable():
    """The simulated relays of a new node believed to be alone, until somebody was unreachable."""
    options = Options(
        nodes=1,
        seconds=20,
        partitions=3,
        clients=20,
        pause_ms=40,
        operations_ms=3000,
        faults="isolated leaders",
    )
    result = run_one(BookingApplication, options, PRODUCTION, 8_160_031)
    assert not result.detail, result.detail


@pytest.mark.slow
@pytest.mark.parametrize("seed", [11, 12])
def test_either_of_two_nodes_may_keep_the_vote(seed):
    """The vote leaves a node that is unfit to lead, and does not return to the voter of the layout."""
    options = Options(nodes=2, partitions=1, clients=12, pause_ms=100, seconds=20, faults="disks")
    result = run_one(SocialApplication, options, PRODUCTION, seed)
    assert not result.detail, result.detail


@pytest.mark.slow
def test_a_history_that_draws_too_few_faults_gets_more():
    options = Options(nodes=6, seconds=30, operations_ms=3_000)
    result = run_one(BookingApplication, options, PRODUCTION, 11_000_962)
    assert not result.detail, result.detail
    assert not insufficient_coverage(result.history, options.seconds)


def test_a_copy_is_refused_before_the_later_start_is_reported_to_a_blocked_loop(monkeypatch):
    world = World(1, SocialApplication(), Options(nodes=3, partitions=1, clients=0, faults="none"))
    world.scheduler.run_until(5 * SECOND)
    blocked, original, _ = world.nodes
    membership = blocked.service.membership
    copy = SimpleNamespace(id=original.id, boot=original.boot, start_id=original.start_id, is_copy=False)
    assert membership.admits(copy)
    monkeypatch.setattr(membership, "read", lambda: None)
    world.kill(original)
    original.start()
    world.scheduler.run_until(10 * SECOND)
    assert membership.admits(original)
    assert not membership.admits(copy)


@pytest.mark.slow
def test_simulated_admins_keep_the_only_voter_of_a_drained_cluster():
    options = Options(nodes=5, seconds=30, operations_ms=3_000)
    result = run_one(WORKLOADS["rows"], options, BUILDS["rows"], 1_200_484)
    assert not result.detail, result.detail

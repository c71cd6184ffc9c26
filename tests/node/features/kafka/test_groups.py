"""Groups of Kafka's clients in the state machine: rounds, generations, commits, and members that vanish."""

import pytest

from cluster.partition.commands import Refused
from node.features.topics.state import kafka_groups
from node.features.topics.state.kafka_groups import (
    EMPTY,
    FIRST_ROUND_MS,
    GROUP_FULL,
    JOINING,
    NO_COMMON_PROTOCOL,
    OLD_GENERATION,
    REBALANCING,
    STABLE,
    SYNCING,
    UNKNOWN_MEMBER,
    JoinKafkaGroup,
    KeepKafkaMember,
    LeaveKafkaGroup,
    OpenKafkaGroup,
    Protocol,
    SyncKafkaGroup,
    members_of,
    read,
)
from node.features.topics.state.offsets import CommitOffsets, LogOffset, SweepGroups, offsets_of
from tests.node.social.media_fixture import MediaNetwork
from tests.node.social.social_fixture import refused

SESSION_MS, REBALANCE_MS = 10_000, 60_000


class Group:
    def __init__(self):
        self.network = MediaNetwork()
        self.user = self.network.sign_up("ada")
        self.group = 0

    def join(self, member, *protocols, type="consumer"):
        chosen = tuple(Protocol(name, b"wishes of " + member.encode()) for name in protocols or ("range",))
        command = JoinKafkaGroup(
            self.user, "scores", member, "client", "", SESSION_MS, REBALANCE_MS, type, chosen
        )
        self.group = self.network.run(self.user, command, int)

    def keep(self, *members):
        for member in members:
            self.network.run(self.user, KeepKafkaMember(self.user, self.group, member))

    def sync(self, member, **assignments):
        shares = tuple((name, share.encode()) for name, share in assignments.items())
        command = SyncKafkaGroup(self.user, self.group, member, self.now.generation, shares)
        self.network.run(self.user, command)

    def commit(self, member, generation, offset):
        offsets = (LogOffset(7, 0, offset),)
        self.network.run(self.user, CommitOffsets(self.user, self.group, member, generation, offsets))

    def leave(self, *members):
        self.network.run(self.user, LeaveKafkaGroup(self.user, self.group, members))

    def sweep(self):
        self.network.run(self.user, SweepGroups(0), int)

    @property
    def now(self):
        return read(self.network.rows, self.group)

    @property
    def members(self):
        return members_of(self.network.rows, self.group)

    def start(self, *members):
        """A stable group."""
        for member in members:
            self.join(member)
        self.network.now += FIRST_ROUND_MS
        self.keep(members[0])
        self.sync(self.now.leader, **dict.fromkeys(members, "all"))
        assert self.now.phase == STABLE


@pytest.fixture
def group():
    return Group()


def test_members_who_start_together_are_in_one_generation(group):
    group.join("a", "sticky", "range")
    group.join("b", "range")
    assert group.now.phase == JOINING
    group.network.now += FIRST_ROUND_MS
    group.keep("b")
    assert (group.now.phase, group.now.generation, group.now.protocol) == (SYNCING, 1, "range")
    assert group.now.leader == "a"
    refused(REBALANCING, group.commit, "a", 1, 5)
    group.sync("b", a="ignored")  # only the leader makes assignments
    assert group.now.phase == SYNCING
    group.sync("a", a="first", b="second")
    assert [one.assignment for one in group.members.values()] == [b"first", b"second"]
    group.commit("b", 1, 5)
    assert offsets_of(group.network.rows, group.group, 7)[0].next == 5


def test_a_new_member_begins_another_generation(group):
    group.start("a")
    group.join("b")
    assert group.now.phase == JOINING
    group.commit("a", 1, 8)  # it still has its partitions
    group.join("a")
    assert (group.now.phase, group.now.generation) == (SYNCING, 2)
    refused(OLD_GENERATION, group.commit, "a", 1, 9)
    refused(UNKNOWN_MEMBER, group.commit, "c", 2, 9)
    refused(NO_COMMON_PROTOCOL, group.join, "c", "sticky")
    refused(NO_COMMON_PROTOCOL, group.join, "c", type="connect")


def test_a_repeated_join_changes_nothing(group):
    group.start("a", "b")
    before = group.now
    group.join("b")  # the response was lost
    assert group.now == before
    group.join("a")  # the leader wants another assignment
    assert group.now.phase == JOINING


def test_a_silent_member_is_given_up(group):
    group.start("a", "b")
    group.network.now += SESSION_MS - 1
    group.keep("b")
    group.network.now += 2
    group.sweep()
    assert (list(group.members), group.now.phase) == (["b"], JOINING)
    refused(UNKNOWN_MEMBER, group.keep, "a")
    group.join("b")
    assert (group.now.leader, group.now.generation) == ("b", 2)


def test_who_dies_in_a_round_falls_by_the_session_timeout(group):
    """The round itself may last much longer."""
    group.start("a", "b")
    group.join("c")
    group.join("a")
    for _ in range(3):
        group.network.now += SESSION_MS // 2
        group.keep("a", "c")
        group.sweep()
    assert (list(group.members), group.now.phase) == (["a", "c"], SYNCING)


def test_who_joins_too_late_is_removed(group):
    group.start("a", "b")
    group.join("c")
    group.join("a")
    for _ in range(REBALANCE_MS // 5000):
        assert group.now.phase == JOINING
        group.network.now += 5000
        group.keep("b", "a", "c")
    assert (list(group.members), group.now.phase) == (["a", "c"], SYNCING)


def test_a_leader_without_an_assignment_is_replaced(group):
    group.join("a")
    group.join("b")
    group.network.now += FIRST_ROUND_MS
    group.keep("a")
    assert group.now.leader == "a"
    for _ in range(REBALANCE_MS // 5000 + 1):
        group.network.now += 5000
        group.keep(*group.members)
    assert (list(group.members), group.now.phase) == (["b"], JOINING)


def test_the_last_member_leaves_its_offsets_behind(group):
    group.start("a")
    group.commit("a", 1, 5)
    group.leave("a")
    assert (group.now.phase, group.members) == (EMPTY, {})
    refused(UNKNOWN_MEMBER, group.commit, "a", 1, 6)
    group.commit("", -1, 3)  # a client that chose its partitions itself, and went back
    assert offsets_of(group.network.rows, group.group, 7)[0].next == 3
    group.join("b")
    refused(UNKNOWN_MEMBER, group.commit, "", -1, 4)


def test_members_together_say_as_much_as_a_command_may_have(group, monkeypatch):
    monkeypatch.setattr(kafka_groups, "GROUP_BYTES_MAX", 100)  # each says 16
    for member in "abcdef":
        group.join(member)
    refused(GROUP_FULL, group.join, "g")
    group.join("f")  # it was counted already
    refused("invalid_field", group.sync, "a", a="x" * 60, b="x" * 60)
    refused("invalid_field", group.leave, *map(str, range(200)))


def test_groups_can_be_opened_without_members(group):
    ids = [group.network.run(group.user, OpenKafkaGroup(group.user, "scores"), int) for _ in range(2)]
    assert ids[0] == ids[1]
    with pytest.raises(Refused):
        group.network.run(group.user, OpenKafkaGroup(group.user, ""), int)

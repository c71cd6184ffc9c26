"""Consumer groups in the state machine: one member per partition and epoch, sticky shares, leases, resets."""

from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.partition.apply import DELIVER_ROWS_MAX
from cluster.partition.commands import Refused
from node.features.deletion.commands import DeleteAccount
from node.features.topics.state.groups import Joined, JoinGroup, LeaveGroup, RenewLease, logs_of, read
from node.features.topics.state.offsets import (
    GROUP_NAMES,
    GROUPS,
    GROUPS_MAX,
    UNUSED_MS,
    CommitOffsets,
    GroupKey,
    LogOffset,
    ResetGroup,
    SweepGroups,
    find_group,
    groups_of,
    next_due_ms,
    offsets_of,
)
from node.features.topics.state.partition_shares import share
from node.features.topics.state.topics import DeleteTopic
from storage.ids import partition_of
from tests.node.features.topics.test_state import create
from tests.node.social.media_fixture import MediaNetwork
from tests.node.social.social_fixture import refused

TOPIC = 77
LEASE_MS = 60_000


class Members:
    """A group of `user` over a topic with some partitions."""

    def __init__(self, network, user, logs=4):
        self.network, self.user, self.logs, self.group = network, user, logs, 0

    def join(self, name="", start=()):
        command = JoinGroup(self.user, TOPIC, "matches", "scores", self.logs, name, LEASE_MS, start)
        joined = self.network.run(self.user, command, Joined)
        self.group = joined.group
        return joined.member

    def poll(self, member):
        """Ask for more records, which returns the epoch."""
        return self.network.run(self.user, RenewLease(self.user, self.group, member, True), int)

    def commit(self, member, epoch, **offsets):
        named = tuple(LogOffset(TOPIC, int(log[1:]), offset) for log, offset in offsets.items())
        self.network.run(self.user, CommitOffsets(self.user, self.group, str(member), epoch, named))

    def leave(self, member):
        self.network.run(self.user, LeaveGroup(self.user, self.group, member))

    def sweep(self, led_since_ms=0):
        return self.network.run(self.user, SweepGroups(led_since_ms), int)

    def has(self, member):
        return logs_of(read(self.network.rows, self.group), member)

    def offsets(self):
        return {log: one.next for log, one in offsets_of(self.network.rows, self.group, TOPIC).items()}


@pytest.fixture
def members(network, ann):
    return Members(network, ann)


def test_a_new_member_gets_partitions_once_the_others_have_finished(members):
    first = members.join()
    assert members.has(first) == (0, 1, 2, 3)
    epoch = members.poll(first)
    second = members.join()
    assert members.has(second) == ()
    members.commit(first, epoch, p3=5)  # what it had read when the other one joined
    members.poll(first)
    assert (members.has(first), members.has(second)) == ((0, 1), (2, 3))
    refused("conflict", members.commit, first, epoch, p0=1, p3=9)
    members.commit(first, epoch, p0=1)
    assert members.offsets() == {0: 1, 3: 5}


def test_a_member_that_hangs_is_removed_and_gets_its_partitions_again(members, network):
    names = ("a", "b", "c")
    numbers = dict(zip(names, [members.join(name) for name in names], strict=True))
    for _ in range(2):
        for number in numbers.values():
            epoch = members.poll(number)
    before = {name: members.has(number) for name, number in numbers.items()}
    network.now += LEASE_MS - 10
    for name in ("a", "b"):
        members.poll(numbers[name])
    network.now += 20
    assert members.sweep() == 1
    assert members.has(numbers["c"]) == ()
    refused("conflict", members.commit, numbers["c"], epoch, **{f"p{before['c'][0]}": 1})
    refused("conflict", members.poll, numbers["c"])
    numbers["c"] = members.join("c")
    for number in numbers.values():
        members.poll(number)
    assert {name: members.has(number) for name, number in numbers.items()} == before


def test_a_restarted_process_takes_the_place_of_its_predecessor(members):
    first, other = members.join("a"), members.join("b")
    members.poll(first)
    had = members.has(first)
    again = members.join("a")
    assert members.has(again) == had and members.has(other)
    assert "join again" in refused("conflict", members.poll, first)


def test_leases_last_for_their_full_time_after_a_change_of_the_leader(members, network):
    member = members.join()
    network.now += 10 * LEASE_MS
    assert members.sweep(led_since_ms=network.now - LEASE_MS + 10) == 1
    assert members.has(member)
    assert next_due_ms(network.rows, partition_of(members.user)) > network.now
    network.now += 20
    members.sweep(led_since_ms=network.now - LEASE_MS)
    assert not members.has(member)


def test_commits_never_go_back(members):
    member = members.join(start=(7, 7, 7, 7))
    epoch = members.poll(member)
    members.commit(member, epoch, p0=20)
    members.commit(member, epoch, p0=10)
    assert members.offsets() == {0: 20, 1: 7, 2: 7, 3: 7}


def test_a_reset_group_begins_anew(members, network, ann, bob):
    member = members.join()
    epoch, group = members.poll(member), members.group
    members.commit(member, epoch, p0=20)
    reset = ResetGroup(ann, group, (LogOffset(TOPIC, 0, 3),))
    refused("not_found", network.run, ann, ResetGroup(bob, group, ()))
    members.group = network.run(ann, reset, int)
    assert members.offsets() == {0: 3}
    network.settle()
    members.group = group
    assert "join it again" in refused("not_found", members.commit, member, epoch, p0=21)
    assert not members.offsets()


def test_unused_groups_expire(members, network, ann):
    member = members.join()
    members.commit(member, members.poll(member), p0=1)
    members.leave(member)
    assert [group for group, _ in groups_of(network.rows, partition_of(ann), TOPIC)] == [members.group]
    network.now += UNUSED_MS - 1000
    members.sweep()
    assert find_group(network.rows, ann, TOPIC, "scores")
    network.now += 2000
    members.sweep()
    network.settle()
    assert not find_group(network.rows, ann, TOPIC, "scores")
    assert not list(groups_of(network.rows, partition_of(ann), TOPIC))
    assert next_due_ms(network.rows, partition_of(ann)) is None


def test_groups_end_with_their_account(members, network, ann):
    member = members.join()
    network.run(ann, DeleteAccount(ann))
    refused("unauthenticated", members.poll, member)
    network.settle()
    assert GROUPS.get(network.rows, GroupKey(members.group)) is None


def test_groups_of_the_owner_end_with_their_topic(network, ann):
    topic = create(network, ann)
    network.run(ann, JoinGroup(ann, topic, "matches", "scores", 2, "", LEASE_MS, ()))
    network.run(topic, DeleteTopic(ann, topic))
    network.settle()
    assert not find_group(network.rows, ann, topic, "scores")


@pytest.mark.slow
@given(st.lists(st.integers(0, 5), min_size=1, max_size=64), st.sets(st.integers(1, 5)), st.data())
def test_shares_are_equal_and_disturb_as_few_as_possible(present, members, data):
    members = sorted(members)
    wishes = {one: data.draw(st.lists(st.integers(0, 70), max_size=9)) for one in members[:2]}
    shared = share(present, members, wishes)
    if not members:
        assert set(shared) == {0}
        return
    counts, had = Counter(shared), Counter(one for one in present if one in members)
    assert (
        set(shared) <= set(members)
        and max(counts[one] for one in members) - min(counts[one] for one in members) <= 1
    )
    kept = sum(before == after for before, after in zip(present, shared, strict=True))
    least, more = divmod(len(present), len(members))
    most = sorted((had[one] for one in members), reverse=True)
    assert kept == sum(min(count, least + (place < more)) for place, count in enumerate(most))


@pytest.mark.slow
@settings(max_examples=60, deadline=None)
@given(
    st.lists(
        st.tuples(st.sampled_from(["join", "poll", "commit", "leave", "hang"]), st.integers(0, 3)),
        max_size=40,
    )
)
def test_whatever_members_do_no_record_is_skipped_or_confirmed_twice(steps):
    """Each member reads a record of all its partitions when it polls, and confirms it later."""
    network = MediaNetwork()
    group = Members(network, network.sign_up("ann", 3), logs=3)
    numbers, pages, confirmed, owners = {}, {}, {}, {}
    for action, who in steps:
        number = numbers.get(who)
        if action == "join":
            numbers[who] = group.join(f"m{who}")
            pages.pop(who, None)
        elif action == "hang":
            network.now += LEASE_MS + 1
            group.sweep()
        elif number is None:
            continue
        elif action == "leave":
            group.leave(number)
        else:
            try:
                if action == "poll":
                    epoch = group.poll(number)
                    at = group.offsets()
                    pages[who] = epoch, {log: at.get(log, 0) + 1 for log in group.has(number)}
                elif who in pages:
                    epoch, offsets = pages[who]
                    before = group.offsets()
                    group.commit(number, epoch, **{f"p{log}": offset for log, offset in offsets.items()})
                    for log, offset in offsets.items():
                        if offset > before.get(log, 0):
                            assert offset == confirmed.get(log, 0) + 1
                            confirmed[log] = offset
            except Refused as refusal:
                assert refusal.code == "conflict", refusal
        if group.group:
            found = read(network.rows, group.group)
            for log, one in enumerate(found.shares):
                assert owners.setdefault((found.epoch, log), one.member) == one.member
            assert group.offsets() == confirmed


def test_a_message_does_not_delete_more_groups_than_it_has_room_for(network, ann):
    """A delivery may have changed a thousand rows before, and two thousand stop every node."""
    topic = create(network, ann)
    for number in range(GROUPS_MAX):
        network.run(ann, JoinGroup(ann, topic, "matches", f"group{number}", 2, "", 5000, ()), Joined)
    network.run(topic, DeleteTopic(ann, topic))
    before = sum(1 for _ in GROUP_NAMES.scan(network.rows, ann))
    network.settle()
    assert before - sum(1 for _ in GROUP_NAMES.scan(network.rows, ann)) <= DELIVER_ROWS_MAX // 6

"""Which leaderships a node hands over, and to whom, without a cluster and with a clock of the test."""

import pytest

from cluster.members.layout import GroupLayout, Layout
from cluster.members.rebalance import (
    ANNOUNCE_INTERVAL_MS,
    HAND_OVER_TIMEOUT_MS,
    TRANSFER_RETRY_DELAY_MS,
    UNFIT_MS,
    RebalancePlanner,
)
from cluster.members.reconcile import Transfer
from cluster.raft.messages import Configuration
from cluster.raft.ready import Promote, RaftStatistics

A, B, C = MEMBERS = tuple(bytes([letter]) * 16 for letter in b"abc")
GROUP = 4
VOTERS = Configuration(MEMBERS)
# Both followers have all entries.
STATISTICS = {
    GROUP: RaftStatistics(
        *("leader", 3, A, False, 9, 9, 9, 9, 0, 0, 0), dict.fromkeys((B, C), ("replicate", 9, 10))
    )
}


def layout(*voters):
    return Layout(1, {GROUP: GroupLayout(voters, ())}, MEMBERS)


class Planner(RebalancePlanner):
    """The planner of node A, which leads the group."""

    def ask(self, wanted, now):
        """Return the steps for the group, or None if it is as the layout wants it."""
        for node in (B, C):
            self.detector.frame_received(node, now)
        unsettled = self.unsettled({GROUP: VOTERS}, wanted, MEMBERS, now)
        return (
            [step for _, step in self.steps(unsettled, STATISTICS, wanted, MEMBERS, now)]
            if unsettled
            else None
        )


@pytest.fixture
def planner():
    planner = Planner(A)
    planner.detector.set_members(MEMBERS, 0)
    assert planner.ask(layout(A, B, C), 0) is None
    return planner


def test_the_preferred_leader_gets_the_leadership_once_per_retry_delay(planner):
    wanted = layout(B, A, C)
    assert planner.ask(wanted, 0) == [Transfer(B)]
    assert planner.ask(wanted, TRANSFER_RETRY_DELAY_MS - 1) == []
    assert planner.ask(wanted, TRANSFER_RETRY_DELAY_MS) == [Transfer(B)]


def test_an_operator_can_keep_a_leadership_for_a_while(planner):
    wanted = layout(B, A, C)
    planner.keep([GROUP], 100)
    assert planner.ask(wanted, 99) is None
    assert planner.ask(wanted, 100) == [Transfer(B)]


def test_a_node_that_announced_a_hindrance_gets_no_leadership_until_it_returns(planner):
    wanted = layout(B, A, C)
    planner.announced(B, 0)
    assert planner.ask(wanted, UNFIT_MS - 1) == []
    planner.connected(B)
    assert planner.ask(wanted, UNFIT_MS - 1) == [Transfer(B)]


def test_an_announcement_expires(planner):
    planner.announced(B, 0)
    assert planner.ask(layout(B, A, C), UNFIT_MS) == [Transfer(B)]


def test_a_node_with_a_hindrance_hands_over_and_repeats_its_announcement(planner):
    planner.leader_changed(GROUP, 0, is_me=True)
    assert not planner.should_announce(0)
    assert planner.set_hindrance("no space", 1000)
    assert not planner.set_hindrance("still no space", 1001)
    assert planner.should_announce(1001)
    assert not planner.should_announce(1000 + ANNOUNCE_INTERVAL_MS)
    assert planner.should_announce(1001 + ANNOUNCE_INTERVAL_MS)
    assert planner.ask(layout(A, B, C), 1001) == [Transfer(B)]
    assert planner.is_handing_over(GROUP, VOTERS, 1000 + HAND_OVER_TIMEOUT_MS)
    assert not planner.is_handing_over(GROUP, VOTERS, 1001 + HAND_OVER_TIMEOUT_MS)
    assert planner.set_hindrance("", 7000)
    assert planner.ask(layout(A, B, C), 7000) is None


def test_a_stopping_node_hands_over_to_a_node_that_is_fit(planner):
    planner.announced(B, 0)
    planner.stop()
    assert planner.ask(layout(A, B, C), 0) == [Transfer(C)]


def test_of_two_nodes_the_voter_gives_its_vote_away_if_it_leaves(planner):
    group, members = Configuration((A,), (B,)), (A, B)
    wanted = Layout(1, {GROUP: GroupLayout((B,), (A,))}, members)
    assert not planner.unsettled({GROUP: group}, wanted, members, 0)  # moving it would gain nothing
    wanted = Layout(2, wanted.groups, members, leaving=frozenset({A}))
    assert planner.unsettled({GROUP: group}, wanted, members, 0) == {GROUP: group}
    assert planner.steps({GROUP: group}, STATISTICS, wanted, members, 0) == [(GROUP, Promote(B))]
    group = Configuration((A, B))
    assert planner.steps({GROUP: group}, STATISTICS, wanted, members, 0) == [(GROUP, Transfer(B))]

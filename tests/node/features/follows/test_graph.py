"""Random commands on the graph of follows, blocks, mutes and close friends, with messages delivered in any
order that keeps the order of each pair of partitions.

When no messages are pending, both sides of every follow and block agree, counts and lists are exact, deleted
accounts have no rows, and there are no dead letters.

Some messages arrive twice. A second state machine allows only two follows per user, so many follows are
declined.
"""

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule

from cluster.partition.commands import Refused
from node.features.accounts.commands import Suspend, Unsuspend, UpdateProfile
from node.features.blocks.commands import BlockUser, UnblockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows import edges as follow_edges
from node.features.follows.close_friend_commands import AddCloseFriend, RemoveCloseFriend
from node.features.follows.commands import Accept, Follow, Reject, RemoveFollower, Unfollow
from node.features.follows.mute_commands import MuteUser, UnmuteUser
from tests.node.social.social_fixture import SocialNetwork
from tests.storage.examples import examples

PEOPLE = 4
ANYBODY = st.integers(0, PEOPLE - 1)
EXPECTED = {"not_found", "unauthenticated", "invalid_field", "conflict"}


class Graph(RuleBasedStateMachine):
    follows_max = 7500

    def __init__(self):
        super().__init__()
        self._patch = pytest.MonkeyPatch()
        self._patch.setattr(follow_edges, "FOLLOWS_MAX", self.follows_max)
        self.network = SocialNetwork()
        self.gone = set()

    @initialize(private=st.lists(st.booleans(), min_size=PEOPLE, max_size=PEOPLE))
    def sign_up(self, private):
        # The last two users share a partition, so messages within a partition are tested too.
        homes = (1, 2, 3, 3)
        self.people = [
            self.network.sign_up(f"person{i}", homes[i], private=private[i]) for i in range(PEOPLE)
        ]

    def _run(self, home, command):
        try:
            # Deleted users cannot send commands. A result kept for them would be a row that is left over.
            self.network.run(home, command, scope=0 if home in self.gone else home)
        except Refused as refusal:
            assert refusal.code in EXPECTED, refusal

    @rule(a=ANYBODY, v=ANYBODY, event=st.sampled_from([Follow, Follow, Unfollow]))
    def follow_or_leave(self, a, v, event):
        author, viewer = self.people[a], self.people[v]
        if viewer not in self.gone:  # the route checks the viewer's session first
            self._run(author, event(author, viewer))

    @rule(a=ANYBODY, v=ANYBODY, event=st.sampled_from([Accept, Reject, RemoveFollower]))
    def decide(self, a, v, event):
        self._run(self.people[a], event(self.people[a], self.people[v]))

    @rule(a=ANYBODY, b=ANYBODY, event=st.sampled_from([BlockUser, UnblockUser]))
    def block(self, a, b, event):
        self._run(self.people[a], event(self.people[a], self.people[b]))

    @rule(a=ANYBODY, b=ANYBODY, event=st.sampled_from([AddCloseFriend, RemoveCloseFriend]))
    def choose_friends(self, a, b, event):
        self._run(self.people[a], event(self.people[a], self.people[b]))

    @rule(a=ANYBODY, b=ANYBODY, event=st.sampled_from([MuteUser, MuteUser, UnmuteUser]))
    def mute(self, a, b, event):
        self._run(self.people[a], event(self.people[a], self.people[b]))

    @rule(a=ANYBODY, private=st.booleans())
    def change_privacy(self, a, private):
        self._run(self.people[a], UpdateProfile(self.people[a], private=private))

    @rule(a=ANYBODY, event=st.sampled_from([Suspend, Unsuspend, Unsuspend]))
    def suspend(self, a, event):
        self._run(self.people[a], event(self.people[a]))

    @precondition(lambda self: len(self.gone) < 2)
    @rule(a=ANYBODY)
    def delete(self, a):
        self._run(self.people[a], DeleteAccount(self.people[a]))
        self.gone.add(self.people[a])

    @precondition(lambda self: self.network.pending_pairs())
    @rule(data=st.data(), times=st.integers(1, 2))
    def deliver(self, data, times):
        self.network.deliver(data.draw(st.sampled_from(self.network.pending_pairs())), times)

    @precondition(lambda self: self.network.working_partitions())
    @rule(data=st.data())
    def continue_work(self, data):
        self.network.continue_work(data.draw(st.sampled_from(self.network.working_partitions())))

    @rule()
    def settle(self):
        self.network.settle()
        self.network.check_graph([p for p in self.people if p not in self.gone], self.gone)

    def teardown(self):
        if hasattr(self, "people"):
            self.settle()
        self._patch.undo()


class GraphWithFewFollows(Graph):
    follows_max = 2


TestGraph = Graph.TestCase
TestGraphWithFewFollows = GraphWithFewFollows.TestCase
TestGraph.settings = TestGraphWithFewFollows.settings = settings(
    max_examples=examples(150), stateful_step_count=40, deadline=None
)

"""Random commands on conversations, with messages between partitions and work in random order."""

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule

from cluster.partition.commands import Refused
from node.features.blocks import commands as blocks
from node.features.deletion import commands as account_deletion
from node.features.follows import commands as follows
from node.features.messages import list_commands
from node.features.messages.commands import (
    ArrangeConversation,
    DeleteMessage,
    MarkRead,
    OpenConversation,
    SendMessage,
    Sent,
)
from node.features.messages.group_commands import AddMembers, CreateGroup, RemoveMember
from node.features.messages.reads import (
    conversations_of,
    newest_conversations,
    unread_conversations,
    unread_messages,
    with_new_messages,
)
from node.features.moderation import decision_commands as decisions
from node.features.moderation.message_report_commands import ReportMessage
from node.social.conversation_rows import (
    CONVERSATIONS,
    DECLINED,
    MEMBERSHIPS,
    MESSAGES_SENT,
    REPORTED_MESSAGES,
    MembershipKey,
    find_member,
    unread,
)
from node.social.media import message_of
from node.social.records import BLOCKS, COUNTS, MEDIA
from tests.node.social.media_fixture import MediaNetwork, all_rows
from tests.node.social.moderation_fixture import MODERATOR, decide

USERS = 4
NUMBERS = st.integers(min_value=0, max_value=1 << 16)
REFUSALS = {"not_found", "forbidden", "conflict", "invalid_field", "unauthenticated", "rate_limited"}


@pytest.fixture(autouse=True)
def _early_long_lists(monkeypatch):
    monkeypatch.setattr(list_commands, "LONG_LIST_MIN", 2)
    monkeypatch.setattr(list_commands, "PLACES_AT_ONCE", 1)


class Talks(RuleBasedStateMachine):
    """When nothing is pending, members and conversations agree; after the deletion of all accounts, no rows
    are left."""

    @initialize()
    def begin(self):
        self.network = MediaNetwork()
        self.users = [self.network.sign_up(f"user{i}", partition=i * 60) for i in range(USERS)]
        self.talks, self.sent = [], []

    def attempt(self, home, command, result=None):
        try:
            return self.network.run(home, command, result)
        except Refused as refusal:
            assert refusal.code in REFUSALS, refusal
            return None

    def user(self, number):
        return self.users[number % USERS]

    def pick(self, things, number):
        return things[number % len(things)] if things else 0

    @rule(who=NUMBERS, whom=NUMBERS)
    def open_conversation(self, who, whom):
        made = self.attempt(self.user(who), OpenConversation(self.user(who), self.user(whom), 0), int)
        if made and made not in self.talks:
            self.talks.append(made)

    @rule(who=NUMBERS, whom=st.lists(NUMBERS, min_size=1, max_size=3))
    def create_group(self, who, whom):
        others = tuple(self.user(one) for one in whom)
        made = self.attempt(self.user(who), CreateGroup(self.user(who), others, "", 0), int)
        if made:
            self.talks.append(made)

    @rule(who=NUMBERS, which=NUMBERS, whom=NUMBERS, adds=st.booleans())
    def change_members(self, who, which, whom, adds):
        talk, user, other = self.pick(self.talks, which), self.user(who), self.user(whom)
        if talk and adds:
            self.attempt(user, AddMembers(user, talk, (other,), 0))
        elif talk:
            self.attempt(talk, RemoveMember(user, talk, other))

    @rule(who=NUMBERS, which=NUMBERS, photo=st.integers(0, 4))
    def send(self, who, which, photo):
        talk, user = self.pick(self.talks, which), self.user(who)
        if talk:
            photos = ()
            if not photo and user not in self.gone():
                photos = (self.network.ready_medium(user),)
            made = self.attempt(talk, SendMessage(user, talk, "Hello", photos), Sent)
            if made:
                self.sent.append((talk, made.message, user))

    def gone(self):
        return [user for user in self.users if not self.network.rows.get(COUNTS.key(user).encode())]

    @rule(who=NUMBERS, which=NUMBERS, kind=st.sampled_from(["everyone", "me", "read", "report"]))
    def do_to_message(self, who, which, kind):
        if not self.sent:
            return
        talk, message, sender = self.pick(self.sent, which)
        user = sender if kind == "everyone" else self.user(who)
        if kind == "read":
            self.attempt(talk, MarkRead(user, talk, message))
        elif kind == "report":
            self.attempt(user, ReportMessage(user, talk, message, "spam", ""))
        else:
            self.attempt(talk, DeleteMessage(user, talk, message, kind == "everyone"))

    @rule(who=NUMBERS, which=NUMBERS, accepts=st.sampled_from([None, True, False]), clears=st.booleans())
    def arrange(self, who, which, accepts, clears):
        if talk := self.pick(self.talks, which):
            self.attempt(talk, ArrangeConversation(self.user(who), talk, accepts, None, clears))

    @rule(which=NUMBERS, actions=st.sampled_from(["remove", "delete", "hide", "dismiss", "warn"]))
    def decide(self, which, actions):
        if self.sent:
            _, message, sender = self.pick(self.sent, which)
            try:
                decide(self.network, sender, actions, ("message", message), appeal_ms=10**6)
            except Refused as refusal:
                assert refusal.code in REFUSALS, refusal

    @rule(who=NUMBERS, which=NUMBERS)
    def undo(self, who, which):
        user = self.user(who)
        found = self.pick([one for one, _ in decisions.notices(self.network.rows, user)], which)
        if found:
            self.attempt(user, decisions.UndoDecision(user, found, MODERATOR, False))

    @rule()
    def delete_removed(self):
        self.network.now += 10**6
        for user in self.users:
            self.attempt(user, decisions.DeleteRemoved())

    @rule(who=NUMBERS, whom=NUMBERS, kind=st.sampled_from([blocks.BlockUser, blocks.UnblockUser]))
    def block(self, who, whom, kind):
        self.attempt(self.user(who), kind(self.user(who), self.user(whom)))

    @rule(who=NUMBERS, whom=NUMBERS)
    def follow(self, who, whom):
        self.attempt(self.user(whom), follows.Follow(self.user(whom), self.user(who)))

    @rule(who=NUMBERS, sure=st.integers(0, 5))
    def delete_account(self, who, sure):
        if not sure:
            self.network.run(self.user(who), account_deletion.DeleteAccount(self.user(who)))

    @precondition(lambda self: self.network.pending_pairs())
    @rule(which=NUMBERS, times=st.integers(1, 2))
    def deliver(self, which, times):
        self.network.deliver(self.pick(self.network.pending_pairs(), which), times)

    @precondition(lambda self: self.network.working_partitions())
    @rule(which=NUMBERS)
    def continue_work(self, which):
        self.network.continue_work(self.pick(self.network.working_partitions(), which))

    @rule()
    def settle(self):
        self.network.settle()
        self.network.check()
        rows = self.network.rows
        found = {key.conversation: one for key, one in all_rows(rows, CONVERSATIONS)}
        for talk, conversation in found.items():
            for member in conversation.members:
                membership = MEMBERSHIPS.get(rows, MembershipKey(member.user, talk))
                assert membership is not None and not membership.left
                new = [one for _, one in MESSAGES_SENT.scan(rows, talk) if one.number > member.read]
                assert not any(one.sender == member.user for one in new)
                assert unread(conversation, member) <= conversation.number
            blocked = set(conversation.blocked_by)
            pair = [member.user for member in conversation.members]
            if not conversation.is_group:
                keys = [(one, other) for one in pair for other in pair if one != other]
                really = {one for one, other in keys if self.blocks(one, other)}
                assert blocked == really
        for key, membership in all_rows(rows, MEMBERSHIPS):
            if not membership.left:
                assert find_member(found.get(key.conversation), key.user) is not None
        messages = {key.message for key, one in all_rows(rows, MESSAGES_SENT)}
        for _, medium in all_rows(rows, MEDIA):
            assert not message_of(medium) or message_of(medium) in messages | self.reported()
        for user in self.users:
            computed = [one for one in conversations_of(rows, user) if one.me.request_state != DECLINED]
            assert list(newest_conversations(rows, user, 1)) == computed
            waiting = [one for one in with_new_messages(rows, user) if any(unread_messages(rows, user, one))]
            assert sum(map(len, unread_conversations(user, 99, rows))) == len(waiting)

    def blocks(self, one, other):
        row = BLOCKS.get(self.network.rows, BLOCKS.key(one, other))
        return row is not None and row.by_user

    def reported(self):
        return {key.message for key, _ in all_rows(self.network.rows, REPORTED_MESSAGES)}

    def teardown(self):
        if not hasattr(self, "network"):
            return
        self.settle()
        for user in self.users:
            self.network.run(user, account_deletion.DeleteAccount(user))
        self.network.settle()
        assert self.network.dead_letters() == 0
        self.network.collect_all()
        assert self.network.leftovers() == set()


TestTalks = Talks.TestCase
TestTalks.settings = settings(
    max_examples=20,
    stateful_step_count=40,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.data_too_large],
)

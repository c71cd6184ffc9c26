"""Messages between people: who can write to whom, what each one sees, and what remains after deletions."""

import pytest

from node.features.accounts.push_subscription_commands import PushSubscription
from node.features.archives.export import messages
from node.features.blocks.commands import BlockUser, UnblockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows.commands import Follow
from node.features.follows.mute_commands import MuteUser
from node.features.imports.commands import ImportedFile, ImportPost
from node.features.messages import commands as conversations
from node.features.messages import reads as conversation_lists
from node.features.messages.commands import (
    REQUESTS_PER_DAY,
    WAITING_MAX,
    ArrangeConversation,
    DeleteMessage,
    MarkRead,
    OpenConversation,
    SendMessage,
    Sent,
)
from node.features.messages.group_commands import AddMembers, CreateGroup, RemoveMember, RenameGroup
from node.features.messages.reads import (
    check_room,
    conversation_page,
    count_requests,
    find_conversation,
    last_message,
    message_page,
    unread_conversations,
)
from node.features.moderation import legal_hold_commands as legal_holds
from node.features.moderation.decision_commands import DeleteRemoved, UndoDecision
from node.features.moderation.evidence_documents import EvidenceDocuments
from node.features.moderation.message_report_commands import ReportMessage
from node.features.moderation.report_commands import reports_of
from node.features.notifications.push_news import find_news
from node.features.notifications.setting_commands import NotificationSettings
from node.features.posts.choices import Choices
from node.features.posts.commands import CreatePost
from node.social import changes
from node.social.conversation_rows import (
    FORMER_MEMBERS,
    GROUP_NAMES_CHOSEN,
    HIDDEN_MESSAGES,
    MEMBERS_MAX,
    MESSAGES_SENT,
    Attachment,
    find_reported,
    pair_id,
)
from node.social.feature_levels import Level
from node.social.findings import MESSAGE
from node.social.validation import IMPORT_MARK_BYTES
from tests.node.features.moderation.test_legal_holds import hold, kept
from tests.node.social.media_fixture import all_rows
from tests.node.social.moderation_fixture import APPEAL_MS, MODERATOR, decide
from tests.node.social.social_fixture import DAY_MS, refused


def talk(network, one, other):
    """Open the conversation of two people who follow each other. Returns its id."""
    for author, viewer in ((one, other), (other, one)):
        network.run(author, Follow(author, viewer))
    network.settle()
    conversation = network.run(one, OpenConversation(one, other, 0), int)
    network.settle()
    return conversation


def send(network, sender, conversation, text="Hello", *more):
    return network.run(conversation, SendMessage(sender, conversation, text, *more), Sent).message


def listed(network, user, **how):
    page = conversation_page(network.rows, user, None, 30, **how)
    return [(one.id, one.conversation.number - max(one.me.read, one.me.hidden)) for one in page.conversations]


def count_unread(rows, user, now, at_most):
    return unread_conversations(user, at_most, rows).count_at(now, at_most)


def texts(network, user, conversation):
    page = message_page(network.rows, find_conversation(network.rows, conversation, user), None, 100)
    return [one.gone or one.event or one.text for _, one in page.messages]


def test_two_people_who_write_to_each_other_at_once_have_one_conversation(network, ann, bob):
    """Both begin before any message between partitions has arrived."""
    opened = {
        network.run(one, OpenConversation(one, other, 0), int) for one, other in ((ann, bob), (bob, ann))
    }
    network.settle()
    assert opened == {pair_id(ann, bob)} == {pair_id(bob, ann)}
    (conversation,) = opened
    for sender in (ann, bob):
        send(network, sender, conversation)
    assert texts(network, ann, conversation) == texts(network, bob, conversation) == ["Hello", "Hello"]


def test_unread_messages_are_counted_and_lists_are_ordered_by_the_newest_message(network, ann, bob, cat):
    with_bob, with_cat = talk(network, ann, bob), talk(network, ann, cat)
    assert listed(network, ann) == []  # nobody has written anything
    for sender, conversation in ((bob, with_bob), (cat, with_cat), (bob, with_bob)):
        last = send(network, sender, conversation)
    assert listed(network, ann) == [(with_bob, 2), (with_cat, 1)]
    assert listed(network, bob) == [(with_bob, 0)]
    assert count_unread(network.rows, ann, network.now, 99) == 2
    network.run(with_bob, MarkRead(ann, with_bob, last))
    network.run(with_bob, MarkRead(ann, with_bob, 0))
    network.run(with_cat, ArrangeConversation(ann, with_cat, muted_until_ms=network.now + DAY_MS))
    assert count_unread(network.rows, ann, network.now, 99) == 0
    assert count_unread(network.rows, ann, network.now + DAY_MS, 99) == 1
    page = conversation_page(network.rows, ann, None, 1)
    rest = conversation_page(network.rows, ann, page.after, 1)
    assert [one.id for one in (*page.conversations, *rest.conversations)] == [with_bob, with_cat]
    assert rest.after is None


def test_a_stranger_waits_among_the_requests(network, ann, bob):
    conversation = network.run(ann, OpenConversation(ann, bob, 0), int)
    network.settle()
    for _ in range(WAITING_MAX):
        send(network, ann, conversation)
    refused("conflict", send, network, ann, conversation)
    assert listed(network, bob) == [] and listed(network, bob, requests=True) == [(conversation, WAITING_MAX)]
    assert count_unread(network.rows, bob, network.now, 99) == 0
    assert count_requests(network.rows, bob, 99) == 1
    network.run(conversation, ArrangeConversation(bob, conversation, accepts=False))
    assert not listed(network, bob, requests=True)
    refused("conflict", send, network, ann, conversation)
    send(network, bob, conversation)  # changes his mind
    send(network, ann, conversation)
    assert listed(network, bob) == [(conversation, 1)]


def test_strangers_are_limited_and_new_accounts_write_only_to_their_followers(network, ann, bob):
    refused("new_account_limit", network.run, ann, OpenConversation(ann, bob, DAY_MS))
    network.run(ann, Follow(ann, bob))
    network.run(ann, OpenConversation(ann, bob, DAY_MS))
    decide(network, bob, "limit", ("user", bob))
    network.settle()
    refused("forbidden", network.run, bob, OpenConversation(bob, network.sign_up("dan"), 0))
    others = [network.sign_up(f"other{number}") for number in range(REQUESTS_PER_DAY + 1)]
    for other in others[:-1]:
        network.run(ann, OpenConversation(ann, other, 0))
    refused("rate_limited", network.run, ann, OpenConversation(ann, others[-1], 0))
    network.now += DAY_MS
    network.run(ann, OpenConversation(ann, others[-1], 0))


@pytest.mark.parametrize("is_settled", [True, False])
def test_blocked_people_cannot_write_and_see_no_conversation(network, ann, bob, is_settled):
    """Also if the block begins before the other partition knows of the conversation."""
    conversation = pair_id(ann, bob)
    if is_settled:
        talk(network, ann, bob)
        send(network, ann, conversation)
        network.run(bob, BlockUser(bob, ann))
    else:
        network.run(ann, OpenConversation(ann, bob, 0))
        network.run(bob, BlockUser(bob, ann))
    network.settle()
    for user in (ann, bob):
        refused("not_found", send, network, user, conversation)
        refused("not_found", find_conversation, network.rows, conversation, user)
        assert listed(network, user) == listed(network, user, requests=True) == []
    refused("not_found", network.run, ann, OpenConversation(ann, bob, 0))
    network.run(bob, UnblockUser(bob, ann))
    network.settle()
    send(network, ann, conversation)


def test_a_message_is_deleted_for_everyone_with_its_photos_or_for_oneself(network, ann, bob):
    conversation = talk(network, ann, bob)
    photo = network.ready_medium(ann)
    sent = send(network, ann, conversation, "", (photo,), Attachment("post", 7))
    network.settle()
    refused("invalid_field", network.run, ann, CreatePost(ann, "", "", (), (photo,)))
    network.run(conversation, DeleteMessage(bob, conversation, sent, False))
    assert texts(network, bob, conversation) == [] and texts(network, ann, conversation) == [""]
    refused("forbidden", network.run, conversation, DeleteMessage(bob, conversation, sent, True))
    for _ in range(2):
        network.run(conversation, DeleteMessage(ann, conversation, sent, True))
    network.settle()
    network.check()
    assert texts(network, ann, conversation) == ["deleted"] and network.medium(ann, photo) is None
    send(network, ann, conversation, "again")
    for user in (ann, bob):
        assert len(list(all_rows(network.rows, MESSAGES_SENT))) == 2
        network.run(conversation, ArrangeConversation(user, conversation, clears=True))
        assert texts(network, user, conversation) == [] == listed(network, user)
    network.settle()
    assert not list(all_rows(network.rows, MESSAGES_SENT))  # nobody sees them any more
    send(network, bob, conversation, "new")
    assert texts(network, ann, conversation) == ["new"]


def test_a_sent_photo_belongs_to_its_message_alone(network, ann, bob):
    """A post would name a medium without a row once the message is deleted, which stops every node."""
    conversation, photo = talk(network, ann, bob), network.ready_medium(ann)
    sent = send(network, ann, conversation, "", (photo,))
    network.settle()
    command = ImportPost(
        ann,
        bytes(IMPORT_MARK_BYTES),
        1,
        "",
        "",
        (),
        (ImportedFile("", media=photo),),
        False,
        Choices(draft=True),
    )
    refused("invalid_field", network.run, ann, command)
    network.run(conversation, DeleteMessage(ann, conversation, sent, True))
    network.settle()
    network.check()


def test_groups_gain_and_lose_members(network, ann, bob, cat):
    talk(network, ann, bob)
    group = network.run(ann, CreateGroup(ann, (bob,), "Family", 0), int)
    network.settle()
    send(network, bob, group, "before")
    network.run(bob, AddMembers(bob, group, (cat, ann), 0))
    network.settle()
    send(network, ann, group, "after")
    assert listed(network, cat, requests=True) == [(group, 2)]  # cat does not follow bob
    assert texts(network, cat, group) == ["after", "added"]
    network.run(group, RenameGroup(cat, group, "Friends"))
    refused("forbidden", network.run, group, RemoveMember(bob, group, cat))
    network.run(group, RemoveMember(ann, group, ann))
    network.run(group, RemoveMember(bob, group, cat))  # now bob is the first
    network.settle()
    for user in (ann, cat):
        refused("not_found", send, network, user, group)
        assert listed(network, user) == listed(network, user, requests=True) == []
    assert texts(network, bob, group)[:3] == ["removed", "left", "renamed"]
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert "after" not in texts(network, bob, group) and "before" in texts(network, bob, group)
    network.run(group, RemoveMember(bob, group, bob))
    network.settle()
    assert not list(all_rows(network.rows, MESSAGES_SENT))


def test_nothing_of_a_blocked_member_reaches_a_device(network, ann, bob, cat):
    for other in (bob, cat):
        talk(network, ann, other)
    group = network.run(ann, CreateGroup(ann, (bob, cat), "Family", 0), int)
    network.settle()
    device = PushSubscription("https://push.example/1", b"", b"", "en", network.now)
    network.now += 1000
    network.run(ann, BlockUser(ann, bob))
    for sender, text, expected in ((bob, "Hello", []), (cat, "Hi", ["Hi"])):
        send(network, sender, group, text)
        news = find_news(network.rows, ann, device, NotificationSettings(), network.now)
        assert [one.text for one in news if one.conversation] == expected


def test_only_what_somebody_has_to_read_makes_a_conversation_unread(network, ann, bob, cat):
    """The newest message may be deleted, hidden, or only say that the group has changed."""
    for other in (bob, cat):
        talk(network, ann, other)
    group = network.run(ann, CreateGroup(ann, (bob, cat), "Family", 0), int)
    network.settle()
    network.run(ann, BlockUser(ann, cat))
    network.settle()
    device = PushSubscription("https://push.example/1", b"", b"", "en", network.now)

    def pushed():
        news = find_news(network.rows, ann, device, NotificationSettings(), network.now)
        return [(one.text, one.others) for one in news if one.conversation]

    network.now += 1000
    send(network, cat, group, "hidden")
    assert (count_unread(network.rows, ann, network.now, 99), pushed()) == (0, [])
    send(network, bob, group, "See you at six?")
    network.run(group, DeleteMessage(bob, group, send(network, bob, group, "oops"), True))
    send(network, cat, group, "hidden")
    network.run(group, RenameGroup(bob, group, "All"))
    assert (count_unread(network.rows, ann, network.now, 99), pushed()) == (1, [("See you at six?", 0)])
    listed = find_conversation(network.rows, group, ann)
    assert last_message(network.rows, listed)[1].event == "renamed"
    network.run(ann, MuteUser(ann, bob))
    assert (count_unread(network.rows, ann, network.now, 99), pushed()) == (0, [])


def test_an_archive_has_nothing_of_a_group_from_which_somebody_was_removed(network, ann, bob):
    """Also before the message about it has arrived."""
    talk(network, ann, bob)
    group = network.run(ann, CreateGroup(ann, (bob,), "Family", 0), int)
    network.settle()
    network.run(group, RemoveMember(ann, group, bob))
    send(network, ann, group, "without bob")
    assert not list(messages(network.rows, bob))


def test_a_group_has_a_limited_number_of_members(network, ann):
    others = tuple(network.sign_up(f"other{number}") for number in range(MEMBERS_MAX))
    for other in others:
        network.run(ann, Follow(ann, other))
    refused("invalid_field", network.run, ann, CreateGroup(ann, others, "", 0))
    group = network.run(ann, CreateGroup(ann, others[:-2], "", 0), int)
    network.run(ann, AddMembers(ann, group, others, 0))
    network.settle()
    assert len(find_conversation(network.rows, group, ann).conversation.members) == MEMBERS_MAX
    refused("not_found", send, network, others[-1], group)


def test_moderators_see_a_reported_message_with_those_around_it(network, ann, bob, cat):
    conversation = talk(network, ann, bob)
    photo = network.ready_medium(ann)
    send(network, bob, conversation, "Who are you?")
    bad = send(network, ann, conversation, "Rubbish", (photo,))
    send(network, bob, conversation, "Stop it")
    network.run(cat, ReportMessage(cat, conversation, bad, "hate", ""))
    network.run(bob, ReportMessage(bob, conversation, bad, "hate", ""))
    network.settle()
    assert [report.answer for _, report in reports_of(network.rows, cat)] == ["gone"]  # not a member
    network.run(conversation, DeleteMessage(ann, conversation, bad, True))  # hides nothing from moderators
    network.settle()
    reported = find_reported(network.rows, bad)
    assert [one.text for _, one in reported.messages] == ["Who are you?", "Rubbish", "Stop it"]
    assert network.medium(ann, photo) is not None
    decide(network, ann, "warn", (MESSAGE, bad))
    network.settle()
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert find_reported(network.rows, bad) is None and not network.dead_letters()


def test_a_message_that_moderators_removed_returns_or_is_deleted(network, ann, bob):
    conversation = talk(network, ann, bob)
    bad = send(network, ann, conversation, "Rubbish")
    network.run(bob, ReportMessage(bob, conversation, bad, "hate", ""))
    network.settle()
    decision = decide(network, ann, "remove", (MESSAGE, bad))
    network.settle()
    assert texts(network, bob, conversation) == ["removed"]
    network.run(ann, UndoDecision(ann, decision, MODERATOR, False))
    network.settle()
    assert texts(network, bob, conversation) == ["Rubbish"]
    decide(network, ann, "remove", (MESSAGE, bad))
    network.settle()
    network.now += APPEAL_MS
    network.run(ann, DeleteRemoved())
    network.settle()
    assert texts(network, bob, conversation) == ["deleted"]


def test_the_change_stream_names_what_happened(network, ann, bob):
    conversation = talk(network, ann, bob)
    network.changes.clear()
    sent = send(network, ann, conversation)
    network.run(conversation, MarkRead(bob, conversation, 0))
    network.run(conversation, DeleteMessage(ann, conversation, sent, True))
    assert list(changes.decode_all(network.changes)) == [
        changes.MessageSent(conversation, sent, ann),
        changes.MessagesRead(conversation, bob, 1),
        changes.MessageWithdrawn(conversation, sent),
    ]


def test_archives_have_what_a_person_sees_and_legal_holds_what_they_delete(network, ann, bob):
    conversation = talk(network, ann, bob)
    photo = network.ready_medium(ann)
    hold(network, "user", ann, ann)
    sent = send(network, ann, conversation, "a threat", (photo,))
    send(network, bob, conversation, "an answer")
    network.settle()
    assert [(one["by"], one["with"], one["text"]) for one in messages(network.rows, bob)] == [
        ("bob", ["ann"], "an answer"),
        ("ann", ["ann"], "a threat"),
    ]
    network.run(conversation, DeleteMessage(ann, conversation, sent, True))
    network.settle()
    assert kept(network, "message") == [("deleted", "a threat")]
    assert kept(network, "medium") == [("deleted", "")]
    assert [one["text"] for one in messages(network.rows, ann)] == ["an answer"]
    found = legal_holds.list_all(network.rows)[0]
    documents = EvidenceDocuments(network.rows, *found, network.now)
    assert [(one.state, one.text) for one in dict(documents.all())["messages"]] == [("deleted", "a threat")]


def stored_texts(network):
    return sorted(one.text for _, one in all_rows(network.rows, MESSAGES_SENT) if not one.event)


def group_of(network, maker, *others, name="Family"):
    for other in others:
        talk(network, maker, other)
    group = network.run(maker, CreateGroup(maker, others, name, 0), int)
    network.settle()
    return group


@pytest.mark.parametrize("level", [Level.STRICT - 1, Level.STRICT])
def test_a_full_list_loses_no_acknowledged_message(network, ann, bob, cat, monkeypatch, level):
    network.level = level
    for limit in ("CONVERSATIONS_MAX", "MEMBERSHIPS_MAX"):
        monkeypatch.setattr(conversations, limit, 1)
    talk(network, ann, bob)
    conversation = talk(network, cat, ann)
    if level < Level.STRICT:  # as older nodes do
        refused("not_found", send, network, cat, conversation)
        return
    send(network, cat, conversation)
    network.settle()
    assert listed(network, ann) == [(conversation, 1)]


def test_one_person_cannot_fill_a_list_and_blocks_and_deletions_make_room(
    network, ann, bob, cat, monkeypatch
):
    monkeypatch.setattr(conversation_lists, "ADDED_MAX", 2)
    monkeypatch.setattr(conversation_lists, "LISTED_MAX", 2)
    groups = [group_of(network, bob, ann, cat), group_of(network, bob, ann)]
    assert "2 groups" in refused("conflict", check_room, network.rows, ann, bob, network.now, is_group=True)
    refused("conflict", check_room, network.rows, ann, cat, network.now, is_group=False)
    network.run(ann, BlockUser(ann, bob))
    check_room(network.rows, ann, cat, network.now, is_group=False)
    network.run(ann, UnblockUser(ann, bob))
    network.run(groups[0], ArrangeConversation(ann, groups[0], clears=True))
    check_room(network.rows, ann, cat, network.now, is_group=False)


def test_a_group_that_nobody_has_accepted_is_limited_like_a_request(network, ann, bob, cat):
    group = network.run(ann, CreateGroup(ann, (bob, cat), "", 0), int)
    network.settle()
    for _ in range(WAITING_MAX):
        send(network, ann, group)
    refused("conflict", send, network, ann, group)
    refused("conflict", network.run, group, RenameGroup(ann, group, "One more message"))
    network.run(group, ArrangeConversation(bob, group, accepts=True))
    send(network, ann, group)


def test_a_message_that_no_member_sees_is_deleted(network, ann, bob):
    conversation, photo = talk(network, ann, bob), network.ready_medium(ann)
    first = send(network, ann, conversation, "first", (photo,))
    send(network, ann, conversation, "second")
    for user in (ann, bob):
        assert stored_texts(network) == ["first", "second"]
        network.run(conversation, DeleteMessage(user, conversation, first, False))
    network.settle()
    assert stored_texts(network) == ["second"] and network.medium(ann, photo) is None
    network.run(conversation, ArrangeConversation(ann, conversation, clears=True))
    third = send(network, bob, conversation, "third")
    send(network, bob, conversation, "fourth")
    network.run(conversation, DeleteMessage(ann, conversation, third, False))
    network.run(conversation, ArrangeConversation(bob, conversation, clears=True))
    network.settle()
    assert stored_texts(network) == ["fourth"] == texts(network, ann, conversation)
    assert not list(all_rows(network.rows, HIDDEN_MESSAGES))


@pytest.mark.parametrize("is_deleted", [False, True])
def test_messages_end_with_the_last_member_who_sees_them(network, ann, bob, is_deleted):
    group = group_of(network, ann, bob)
    send(network, ann, group)
    network.run(group, RenameGroup(bob, group, "Bob's"))
    network.run(group, ArrangeConversation(ann, group, clears=True))
    network.settle()
    assert stored_texts(network) == ["Hello"]
    network.run(*((bob, DeleteAccount(bob)) if is_deleted else (group, RemoveMember(bob, group, bob))))
    network.settle()
    assert stored_texts(network) == []
    network.run(group, RemoveMember(ann, group, ann))
    network.settle()
    assert not [*all_rows(network.rows, FORMER_MEMBERS), *all_rows(network.rows, GROUP_NAMES_CHOSEN)]


def test_an_archive_has_only_the_messages_that_its_owner_sees(network, ann, bob, cat):
    def archived():
        return [(one["conversation"], one["with"], one["text"]) for one in messages(network.rows, ann)]

    group = group_of(network, ann, bob, cat)
    send(network, ann, group, "cleared")
    network.run(group, ArrangeConversation(ann, group, clears=True))
    for sender in (ann, cat):
        network.run(group, DeleteMessage(ann, group, send(network, sender, group, "deleted"), False))
    for sender, text in ((ann, "own"), (bob, "by the blocker"), (cat, "seen")):
        send(network, sender, group, text)
    send(network, bob, pair_id(ann, bob), "before the block")
    network.run(bob, BlockUser(bob, ann))
    network.run(group, RenameGroup(bob, group, "Without Ann"))
    network.settle()
    assert archived() == [("Family", ["cat"], "seen"), ("Family", ["cat"], "own")]
    network.run(group, RemoveMember(ann, group, ann))
    network.settle()
    assert archived() == [("", [], "own")]

"""Messages: conversations between two people, and what their members do in them.

`OpenConversation` is sent to the partition of the person who begins. It knows whether the other one follows
them and whether one of the two blocks the other, and counts how many strangers they wrote to. The
conversation then exists, and everything else is a command to its own partition:

    conversation = OpenConversation(ada, ben, …)
    SendMessage(ada, conversation, "Hello")

The first message to somebody who does not follow the sender waits among the requests of the recipient.
`group_commands.py` has groups.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.mail import throttle
from node.features.messages import mark_commands, photo_commands
from node.features.messages.list_commands import delete_list_piece, note_membership, put_conversation
from node.social import changes, legal_copies, newcomers
from node.social.conversation_rows import (
    ACCEPTED,
    ATTACHMENTS,
    CONVERSATIONS,
    CONVERSATIONS_MAX,
    COVERED_MESSAGES,
    DECLINED,
    DELETED,
    FORMER_MEMBERS,
    GROUP_NAMES_CHOSEN,
    HERE,
    HIDDEN_MESSAGES,
    MEMBERS_MAX,
    MEMBERSHIPS,
    MEMBERSHIPS_MAX,
    MESSAGES_SENT,
    MESSAGING,
    PHOTOS_MAX,
    REPORTED_MESSAGES,
    REQUESTED,
    TEXT_MAX,
    TOO_MANY,
    UNMARKED,
    WAITING_MAX,
    Attachment,
    Conversation,
    ConversationKey,
    CoveredMessageKey,
    FormerMemberKey,
    GroupNamesKey,
    HiddenMessageKey,
    Member,
    Membership,
    MembershipKey,
    Message,
    MessageKey,
    MessageMarks,
    Messaging,
    MessagingKey,
    ReportedMessageKey,
    find_member,
    find_reported,
    has_lost_partner,
    is_covered,
    messaging_of,
    not_found,
    pair_id,
    require_member,
    require_message,
    with_member,
)
from node.social.feature_levels import Level
from node.social.keys import BlockKey, CountsKey, FollowerKey, UserKey
from node.social.media import check_text
from node.social.published_texts import UnreviewedProse
from node.social.records import BLOCKS, COUNTS, FOLLOWERS, USERS, User
from node.social.state_machine import encode
from node.social.stored_notifications import forget, notify
from node.social.visibility import hidden_between, is_limited, is_remote, require_active_user, user_not_found
from storage.ids import partition_of
from storage.rows import PRESENT

DAY_MS: Final = 24 * 3600 * 1000
REQUESTS_PER_DAY: Final = 30  # strangers to whom somebody can write
SCANNED_PER_PIECE: Final = 500  # messages that one piece of work reads
ROWS_PER_MESSAGE: Final = 12  # that its deletion changes, with a copy for a legal hold

replace = msgspec.structs.replace


# --- commands ------------------------------------------------------------------------------------------
class OpenConversation(msgspec.Struct, array_like=True, frozen=True, tag=800):
    """Sent to the user's partition, after the caller checked that the user `other` is visible. Returns the id
    of their conversation, which exists once the command's message is delivered. Refused `not_found`,
    `forbidden`, `new_account_limit`, `rate_limited`, `conflict`, `unauthenticated`."""

    user: int
    other: int
    new_ms: int  # how long an account is new
    for_comment: bool = False  # the limits of comments replace those of requests. Only from level 11 on


class SendMessage(msgspec.Struct, array_like=True, frozen=True, tag=801):
    """Sent to the conversation's partition. Returns `Sent`. Refused `not_found`, also if one of the two
    blocks the other; `conflict`, `invalid_field`."""

    sender: int
    conversation: int
    text: UnreviewedProse
    photos: tuple[int, ...] = ()  # media of the sender that are in no post
    attachment: Attachment | None = None
    notifies: bool = False  # older logs have commands that notified nobody
    answers: int = 0  # as in `MessageMarks`; only from `Level.VERSION_1_1` on


class Sent(msgspec.Struct, array_like=True, frozen=True):
    message: int
    number: int


class DeleteMessage(msgspec.Struct, array_like=True, frozen=True, tag=802):
    """For everyone, which only its sender can; or for the user alone. Refused `not_found`, `forbidden`."""

    user: int
    conversation: int
    message: int
    for_everyone: bool


class RetractMessage(msgspec.Struct, array_like=True, frozen=True, tag=2251):
    """Like `DeleteMessage` for everyone, but the photos become temporary uploads, which can be sent again.
    Those of a reported message stay with its case."""

    user: int
    conversation: int
    message: int


class MarkRead(msgspec.Struct, array_like=True, frozen=True, tag=803):
    """Refused `not_found`."""

    user: int
    conversation: int
    message: int  # up to this one; 0: all


class ArrangeConversation(msgspec.Struct, array_like=True, frozen=True, tag=804):
    """Changes what a member has decided about a conversation; None leaves it as it is. Refused
    `not_found`."""

    user: int
    conversation: int
    accepts: bool | None = None  # a request; False: nothing more of it is shown
    muted_until_ms: int | None = None
    clears: bool = False  # delete all present messages for the user alone


class SetMessaging(msgspec.Struct, array_like=True, frozen=True, tag=805):
    """Refused `unauthenticated`."""

    user: int
    hides_receipts: bool


# --- messages and work ---------------------------------------------------------------------------------
class Opened(msgspec.Struct, array_like=True, frozen=True, tag=800):
    """Sent to the partition of a conversation between two people: creates it, unless it exists."""

    conversation: int
    by: int
    other: int
    request_state: str  # of the other


class Joined(msgspec.Struct, array_like=True, frozen=True, tag=801):
    """Sent to the partition of a new member."""

    user: int
    conversation: int
    by: int  # who wrote to them, or added them
    is_group: bool


class MemberGone(msgspec.Struct, array_like=True, frozen=True, tag=802):
    """Sent by the partition of a member who was deleted, or cannot join."""

    conversation: int
    user: int


class Parted(msgspec.Struct, array_like=True, frozen=True, tag=803):
    """Sent to the partition of somebody who is no longer a member."""

    user: int
    conversation: int
    is_over: bool  # no message of theirs is left


class PartnerGone(msgspec.Struct, array_like=True, frozen=True, tag=3222):
    """Sent to the partition of the remaining one of two people."""

    user: int
    conversation: int


class PairBlocked(msgspec.Struct, array_like=True, frozen=True, tag=806):
    """Sent to the conversation of two people: the user has blocked the other one, or no longer does."""

    conversation: int
    user: int
    blocks: bool


class ForgetMessages(msgspec.Struct, array_like=True, frozen=True, tag=800):
    """Work: delete the messages older than `beyond`; only those by or about `user`, if one is given."""

    conversation: int
    user: int
    beyond: int


class ForgetUnseen(msgspec.Struct, array_like=True, frozen=True, tag=1000):
    """Work: delete the messages that no member sees, of those older than `beyond`."""

    conversation: int
    beyond: int
    above: int  # the number at which the search ends


# --- beginning -----------------------------------------------------------------------------------------
def open_conversation(apply: Apply, command: OpenConversation) -> int:
    user, other = command.user, command.other
    account = require_active_user(apply, user)
    conversation = pair_id(user, other)
    if hidden_between(apply, user, other):
        raise user_not_found(other)
    if MEMBERSHIPS.has(apply, MembershipKey(user, conversation)):
        return conversation
    require_room(apply, user)
    if command.for_comment and not FOLLOWERS.has(apply, FollowerKey(user, other)):
        request_state = REQUESTED
    else:
        request_state = introduce(apply, account, user, other, command.new_ms)
    apply.send(partition_of(conversation), encode(Opened(conversation, user, other, request_state)))
    return conversation


def require_room(apply: Apply, user: int) -> None:
    if apply.level < Level.VERSION_1_3 and is_full(apply, user):
        raise Refused("conflict", f"you are in {TOO_MANY}: leave some groups first")


def is_full(apply: Apply, user: int) -> bool:
    """Return whether the user is in as many conversations as somebody can be. Which of them are in the list
    is known only in their partitions, so callers check that with `reads.check_room`."""
    limit = MEMBERSHIPS_MAX if apply.level >= Level.STRICT else CONVERSATIONS_MAX
    return sum(not membership.left for _, membership in MEMBERSHIPS.scan(apply, user)) >= limit


def introduce(apply: Apply, account: User, user: int, other: int, new_ms: int) -> str:
    """Return how the conversation begins for somebody else. Raises Refused if the user may not write to
    them."""
    if user == other:
        raise Refused("invalid_field", "one cannot write to oneself")
    if hidden_between(apply, user, other):
        raise user_not_found(other)
    if FOLLOWERS.has(apply, FollowerKey(user, other)):
        return ACCEPTED
    if is_limited(account):
        raise Refused("forbidden", "your account is limited: you can write only to people who follow you")
    if newcomers.is_new(account, apply.now, new_ms):
        detail = "a new account can write only to people who follow it"
        raise Refused("new_account_limit", detail)
    known = messaging_of(apply, user)
    due_ms = throttle.spend(known.requests_due_ms, apply.now, DAY_MS // REQUESTS_PER_DAY, REQUESTS_PER_DAY)
    if due_ms is None:
        detail = f"you can write to {REQUESTS_PER_DAY} people a day who do not follow you"
        raise Refused("rate_limited", detail)
    MESSAGING.put(apply, MessagingKey(user), replace(known, requests_due_ms=due_ms))
    return REQUESTED


def opened(apply: Apply, _: int, message: Opened) -> None:
    key = ConversationKey(message.conversation)
    if CONVERSATIONS.has(apply, key):
        return  # the other one was faster
    by, other = new_member(message.by, ACCEPTED), new_member(message.other, message.request_state)
    CONVERSATIONS.put(apply, key, Conversation(False, "", (by, other), 0, message.conversation, ()))
    for joiner, another in ((by, other), (other, by)):
        joined = Joined(joiner.user, message.conversation, another.user, False)
        apply.send(partition_of(joiner.user), encode(joined))


def new_member(user: int, request_state: str, number: int = 0) -> Member:
    """Return a member who sees the messages after this number."""
    return Member(user, request_state, number, number, 0)


def joined(apply: Apply, _: int, message: Joined) -> None:
    user, conversation = message.user, message.conversation
    block = BLOCKS.get(apply, BlockKey(user, message.by))
    is_blocked = block is not None and block.by_user
    is_refused = message.is_group and is_blocked
    # Messages may have been acknowledged already, so a full list is no reason to refuse.
    is_strict = apply.level >= Level.STRICT
    if not COUNTS.has(apply, CountsKey(user)) or is_refused or (not is_strict and is_full(apply, user)):
        apply.send(partition_of(conversation), encode(MemberGone(conversation, user)))
        return
    was_added = is_strict and message.is_group and message.by != user
    membership = Membership(False, message.by) if was_added else HERE
    MEMBERSHIPS.put(apply, MembershipKey(user, conversation), membership)
    note_membership(apply, user, conversation)
    if is_blocked:
        apply.send(partition_of(conversation), encode(PairBlocked(conversation, user, True)))


# --- writing -------------------------------------------------------------------------------------------
def send_message(apply: Apply, command: SendMessage, *, is_comment: bool = False) -> Sent:
    """A message in place of a comment on the attached post arrives whether or not a request is accepted. Once
    that is declined, it is an ordinary message."""
    sender, conversation_id = command.sender, command.conversation
    conversation, me = require_member(apply, conversation_id, sender)
    if conversation.blocked_by:
        raise not_found(conversation_id)
    if has_lost_partner(conversation):
        raise Refused("not_found", "the other person has deleted their account, and gets no messages")
    if not (command.text.strip() or command.photos or command.attachment):
        raise Refused("invalid_field", f"text: empty, want 1 to {TEXT_MAX} characters")
    check_text("text", command.text, TEXT_MAX)
    if len(set(command.photos)) != len(command.photos) or len(command.photos) > PHOTOS_MAX:
        raise Refused("invalid_field", f"media_ids: want at most {PHOTOS_MAX} different ones")
    if command.attachment is not None and command.attachment.kind not in ATTACHMENTS:
        raise Refused("invalid_field", f"attachment: want one of {', '.join(ATTACHMENTS)}")
    if is_comment and apply.level >= Level.VERSION_1_4:
        is_comment = all(member.request_state != DECLINED for member in conversation.members)
    if is_comment:
        conversation = _requested_again(conversation)
    else:
        require_accepted(apply, conversation, sender)
    number = conversation.number + 1
    conversation = with_member(conversation, replace(me, request_state=ACCEPTED, read=number))
    message = Message(number, sender, command.text, command.photos, command.attachment)
    message_id = add_message(apply, conversation_id, conversation, message)
    photo_commands.send_photos(apply, sender, message_id, command.photos)
    if command.answers:
        mark_commands.put_marks(apply, conversation_id, message_id, MessageMarks(answers=command.answers))
    if is_comment and (post := command.attachment):
        for member in conversation.members:
            if member.muted_until_ms <= apply.now:
                notify(apply, member.user, "private_reply", by=sender, post=post.id, subject=message_id)
    elif number == 1 and command.notifies:  # a group begins with a line about it, so these are two people
        for member in conversation.members:
            is_request = member.request_state == REQUESTED
            notify(
                apply,
                member.user,
                "message_request" if is_request else "first_message",
                by=sender,
                subject=conversation_id,
            )
    return Sent(message_id, number)


def _requested_again(conversation: Conversation) -> Conversation:
    """Return a declined conversation as a request, whose present messages stay hidden. Only below level 14
    does a comment reach one."""
    for member in conversation.members:
        if member.request_state == DECLINED:
            number = conversation.number
            requested = replace(member, request_state=REQUESTED, hidden=number, read=number)
            conversation = with_member(conversation, requested)
    return conversation


def require_accepted(apply: Apply, conversation: Conversation, sender: int) -> None:
    """Raise Refused `conflict` if nobody else has accepted the conversation, and it has as many messages as
    a request can have."""
    request_states = {member.request_state for member in conversation.members if member.user != sender}
    if (
        not request_states
        or ACCEPTED in request_states
        or (conversation.is_group and apply.level < Level.STRICT)
    ):
        return
    if conversation.number - conversation.is_group >= WAITING_MAX:  # a group begins with a line about it
        raise Refused("conflict", "wait until the other person has accepted your messages")


def add_message(apply: Apply, conversation_id: int, conversation: Conversation, message: Message) -> int:
    """Write the next message, and the conversation. Returns its id."""
    message_id = apply.mint()
    MESSAGES_SENT.put(apply, MessageKey(conversation_id, message_id), message)
    after = replace(conversation, number=message.number, newest=message_id)
    put_conversation(apply, conversation_id, after)
    changes.announce(apply, changes.MessageSent(conversation_id, message_id, message.sender))
    return message_id


def delete_message(apply: Apply, command: DeleteMessage) -> None:
    user, conversation_id, message_id = command.user, command.conversation, command.message
    conversation, me = require_member(apply, conversation_id, user)
    message = require_message(apply, conversation_id, me, message_id)
    if not command.for_everyone:
        HIDDEN_MESSAGES.put(apply, HiddenMessageKey(conversation_id, user, message_id), PRESENT)
        if apply.level >= Level.STRICT:
            _forget_if_unseen(apply, conversation, MessageKey(conversation_id, message_id), message)
            _end_if_empty(apply, conversation_id)
    elif message.sender != user or message.event:
        raise Refused("forbidden", f"message {message_id} is not yours")
    elif message.gone != DELETED:
        erase(apply, conversation_id, message_id, message)


def retract_message(apply: Apply, command: RetractMessage) -> None:
    _, me = require_member(apply, command.conversation, command.user)
    message = require_message(apply, command.conversation, me, command.message)
    if message.sender != command.user or message.event:
        raise Refused("forbidden", f"message {command.message} is not yours")
    if find_reported(apply, command.message) is None:
        photo_commands.return_photos(apply, message.sender, command.message, message.photos)
    if message.gone != DELETED:
        erase(apply, command.conversation, command.message, replace(message, photos=()))


def erase(apply: Apply, conversation_id: int, message_id: int, message: Message) -> None:
    """Delete the content of a message. Its number stays, so that counts are right."""
    _release(apply, conversation_id, message_id, message)
    erased = Message(message.number, message.sender, "", gone=DELETED)
    MESSAGES_SENT.put(apply, MessageKey(conversation_id, message_id), erased)
    changes.announce(apply, changes.MessageWithdrawn(conversation_id, message_id))


def _forget_if_unseen(apply: Apply, conversation: Conversation, key: MessageKey, message: Message) -> None:
    """Delete a message if all members have deleted it for themselves, or joined after it."""
    marks = {
        member: HiddenMessageKey(key.conversation, member.user, key.message)
        for member in conversation.members
    }
    if all(
        message.number <= member.hidden or HIDDEN_MESSAGES.has(apply, mark) for member, mark in marks.items()
    ):
        _release(apply, key.conversation, key.message, message)
        MESSAGES_SENT.delete(apply, key)
        for mark in HIDDEN_MESSAGES.get_many(apply, list(marks.values())):
            HIDDEN_MESSAGES.delete(apply, mark)


def forget_unseen_later(
    apply: Apply, conversation_id: int, conversation: Conversation, member: Member
) -> None:
    """Delete the messages that only this member still saw. `conversation` is the row after the member has
    deleted them or left, and `member` is from before."""
    oldest = next((message for _, message in MESSAGES_SENT.scan(apply, conversation_id, reverse=True)), None)
    if oldest is not None:
        # Lower feature levels leave older messages behind.
        has_older = all(oldest.number <= member.hidden for member in conversation.members)
        work = ForgetUnseen(conversation_id, conversation.newest + 1, 0 if has_older else member.hidden)
        apply.add_work(encode(work))


def forget_unseen(apply: Apply, work: ForgetUnseen) -> ForgetUnseen | None:
    conversation = CONVERSATIONS.get(apply, ConversationKey(work.conversation))
    if conversation is None:
        return None
    scan = MESSAGES_SENT.scan(apply, work.conversation, beyond=MessageKey(work.conversation, work.beyond))
    messages = list(islice(scan, SCANNED_PER_PIECE))
    for key, message in messages:
        if message.number <= work.above:
            break
        if not apply.has_room(ROWS_PER_MESSAGE + MEMBERS_MAX):
            return work
        _forget_if_unseen(apply, conversation, key, message)
        work = replace(work, beyond=key.message)
    else:
        if len(messages) == SCANNED_PER_PIECE:
            return work
    _end_if_empty(apply, work.conversation)
    return None


def _release(apply: Apply, conversation_id: int, message_id: int, message: Message) -> None:
    """Copy the message for legal holds, and delete its photos. Those of a reported message stay until
    moderators have decided (`moderation/message_report_commands.py`)."""
    if message.text and not message.event:
        legal_copies.keep_message(apply, conversation_id, message_id, message.sender, message.text)
    mark_commands.put_marks(apply, conversation_id, message_id, UNMARKED)
    if is_covered(apply, conversation_id, message_id):
        COVERED_MESSAGES.delete(apply, CoveredMessageKey(conversation_id, message_id))
    if message.photos and not REPORTED_MESSAGES.has(apply, ReportedMessageKey(apply.partition, message_id)):
        photo_commands.drop_photos(apply, message.sender, message_id, message.photos)


# --- reading -------------------------------------------------------------------------------------------
def mark_read(apply: Apply, command: MarkRead) -> None:
    conversation, me = require_member(apply, command.conversation, command.user)
    number = conversation.number
    if command.message:
        number = require_message(apply, command.conversation, me, command.message).number
    if number > me.read:
        after = with_member(conversation, replace(me, read=number))
        put_conversation(apply, command.conversation, after)
        changes.announce(apply, changes.MessagesRead(command.conversation, command.user, number))


def arrange_conversation(apply: Apply, command: ArrangeConversation) -> None:
    conversation, me = require_member(apply, command.conversation, command.user)
    after, number = me, conversation.number
    if command.accepts and me.request_state != ACCEPTED:
        after = replace(after, request_state=ACCEPTED)
    elif command.accepts is False and me.request_state == REQUESTED:
        after = replace(after, request_state=DECLINED, hidden=number, read=number)
    if command.muted_until_ms is not None:
        after = replace(after, muted_until_ms=command.muted_until_ms)
    if command.clears:
        after = replace(after, hidden=number, read=number)
    if after == me:
        return
    conversation = with_member(conversation, after)
    put_conversation(apply, command.conversation, conversation)
    if after.request_state == ACCEPTED and me.request_state != ACCEPTED:
        changes.announce(apply, changes.ConversationChanged(command.conversation))
    else:
        changes.announce_to_some_members(apply, changes.ConversationArranged(command.conversation, me.user))
    if apply.level >= Level.STRICT:
        if after.hidden > me.hidden:
            forget_unseen_later(apply, command.conversation, conversation, me)
    elif command.clears and number and all(member.hidden == number for member in conversation.members):
        apply.add_work(encode(ForgetMessages(command.conversation, 0, conversation.newest + 1)))


def set_messaging(apply: Apply, command: SetMessaging) -> None:
    require_active_user(apply, command.user)
    after = replace(messaging_of(apply, command.user), hides_receipts=command.hides_receipts)
    if after == Messaging():
        clear(apply, command.user)
    else:
        MESSAGING.put(apply, MessagingKey(command.user), after)


# --- blocks --------------------------------------------------------------------------------------------
def tell_block(apply: Apply, user: int, other: int, *, blocks: bool) -> None:
    """Called in the partition of a user who blocks another one, or no longer does."""
    conversation = pair_id(user, other)
    if MEMBERSHIPS.has(apply, MembershipKey(user, conversation)):
        apply.send(partition_of(conversation), encode(PairBlocked(conversation, user, blocks)))


def pair_blocked(apply: Apply, _: int, message: PairBlocked) -> None:
    key = ConversationKey(message.conversation)
    conversation = CONVERSATIONS.get(apply, key)
    if conversation is not None and not has_lost_partner(conversation):
        others = tuple(blocker for blocker in conversation.blocked_by if blocker != message.user)
        blocked_by = (*others, message.user) if message.blocks else others
        put_conversation(apply, message.conversation, replace(conversation, blocked_by=blocked_by))
        changes.announce(apply, changes.ConversationChanged(message.conversation))


# --- the end -------------------------------------------------------------------------------------------
def member_gone(apply: Apply, _: int, message: MemberGone) -> None:
    """The conversation loses the member, with their messages. The others keep what they wrote."""
    conversation_id, user = message.conversation, message.user
    conversation = CONVERSATIONS.get(apply, ConversationKey(conversation_id))
    if conversation is None:
        return
    rest = tuple(member for member in conversation.members if member.user != user)
    if not rest or (not conversation.is_group and apply.level < Level.VERSION_1_4):
        end_conversation(apply, conversation_id, conversation, rest)
        return
    if not conversation.is_group:
        conversation = replace(conversation, blocked_by=())
        apply.send(partition_of(rest[0].user), encode(PartnerGone(rest[0].user, conversation_id)))
    if len(rest) < len(conversation.members):
        put_conversation(apply, conversation_id, replace(conversation, members=rest))
        changes.announce(apply, changes.ConversationChanged(conversation_id))
    apply.add_work(encode(ForgetMessages(conversation_id, user, conversation.newest + 1)))
    if apply.level >= Level.STRICT:
        group = replace(conversation, members=rest)
        _forget_member(apply, conversation_id, group, user)
        if member := find_member(conversation, user):
            forget_unseen_later(apply, conversation_id, group, member)


def partner_gone(apply: Apply, _: int, message: PartnerGone) -> None:
    """Nobody here reads the side of a remote account, so that ends too."""
    account = USERS.get(apply, UserKey(message.user))
    if account is not None and is_remote(account):
        parted(apply, 0, Parted(message.user, message.conversation, True))
        apply.send(partition_of(message.conversation), encode(MemberGone(message.conversation, message.user)))


def _end_if_empty(apply: Apply, conversation_id: int) -> None:
    """Delete a conversation with a deleted partner once it has no messages."""
    conversation = CONVERSATIONS.get(apply, ConversationKey(conversation_id))
    if conversation is None or not has_lost_partner(conversation):
        return
    if not any(MESSAGES_SENT.scan(apply, conversation_id)):
        end_conversation(apply, conversation_id, conversation, conversation.members)


def _forget_member(apply: Apply, conversation_id: int, group: Conversation, user: int) -> None:
    FORMER_MEMBERS.delete(apply, FormerMemberKey(conversation_id, user))
    key = GroupNamesKey(conversation_id)
    if names := GROUP_NAMES_CHOSEN.get(apply, key):
        later = tuple(choice for choice in names.later if choice[0] != user)
        GROUP_NAMES_CHOSEN.put(apply, key, replace(names, later=later))
        name = later[0][1] if later else names.first
        put_conversation(apply, conversation_id, replace(group, name=name))


def end_conversation(
    apply: Apply, conversation_id: int, conversation: Conversation, members: tuple[Member, ...]
) -> None:
    """Delete a conversation. `members`: those who are still in it."""
    put_conversation(apply, conversation_id, None)
    if apply.level >= Level.STRICT:
        GROUP_NAMES_CHOSEN.delete(apply, GroupNamesKey(conversation_id))
    for member in members:
        apply.send(partition_of(member.user), encode(Parted(member.user, conversation_id, True)))
    apply.add_work(encode(ForgetMessages(conversation_id, 0, conversation.newest + 1)))


def parted(apply: Apply, _: int, message: Parted) -> None:
    forget(apply, message.user, ("first_message", "message_request"), message.conversation)
    key = MembershipKey(message.user, message.conversation)
    if MEMBERSHIPS.has(apply, key):
        if message.is_over:
            MEMBERSHIPS.delete(apply, key)
        else:
            MEMBERSHIPS.put(apply, key, Membership(True))


def forget_messages(apply: Apply, work: ForgetMessages) -> ForgetMessages | None:
    conversation, user = work.conversation, work.user
    beyond = MessageKey(conversation, work.beyond)
    scanned = list(islice(MESSAGES_SENT.scan(apply, conversation, beyond=beyond), SCANNED_PER_PIECE))
    for key, message in scanned:
        if not apply.has_room(ROWS_PER_MESSAGE):
            return work
        if not user or user == message.sender or user in message.about:
            _release(apply, conversation, key.message, message)
            MESSAGES_SENT.delete(apply, key)
        else:
            mark_commands.forget_marks(apply, key, user)
        work = replace(work, beyond=key.message)
    if len(scanned) == SCANNED_PER_PIECE:
        return work
    if not apply.has_room(SCANNED_PER_PIECE):
        return work
    scan = HIDDEN_MESSAGES.scan(apply, conversation, *([user] if user else []))
    hidden = [key for key, _ in islice(scan, SCANNED_PER_PIECE)]
    for hidden_key in hidden:
        HIDDEN_MESSAGES.delete(apply, hidden_key)
    if len(hidden) == SCANNED_PER_PIECE:
        return work
    if user and apply.level >= Level.VERSION_1_4:
        if not apply.has_room(ROWS_PER_MESSAGE):
            return work
        _end_if_empty(apply, conversation)
    if user or apply.level < Level.STRICT or CONVERSATIONS.has(apply, ConversationKey(conversation)):
        return None
    for former, _ in list(islice(FORMER_MEMBERS.scan(apply, conversation), SCANNED_PER_PIECE)):
        if apply.has_room(1):
            FORMER_MEMBERS.delete(apply, former)
    return work if next(FORMER_MEMBERS.scan(apply, conversation), None) else None


def leave_conversations_piece(apply: Apply, user: int, limit: int) -> bool:
    """Leave up to `limit` conversations of a deleted account; True when none is left."""
    if not delete_list_piece(apply, user):
        return False
    membership_keys = [key for key, _ in islice(MEMBERSHIPS.scan(apply, user), limit)]
    for key in membership_keys:
        MEMBERSHIPS.delete(apply, key)
        apply.send(partition_of(key.conversation), encode(MemberGone(key.conversation, user)))
    return len(membership_keys) < limit


def clear(apply: Apply, user: int) -> None:
    """Delete the settings of a deleted account."""
    if MESSAGING.has(apply, MessagingKey(user)):
        MESSAGING.delete(apply, MessagingKey(user))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    OpenConversation: open_conversation,
    SendMessage: send_message,
    DeleteMessage: delete_message,
    RetractMessage: retract_message,
    MarkRead: mark_read,
    ArrangeConversation: arrange_conversation,
    SetMessaging: set_messaging,
}
MESSAGES: Final[_Functions] = {
    Opened: opened,
    Joined: joined,
    MemberGone: member_gone,
    Parted: parted,
    PartnerGone: partner_gone,
    PairBlocked: pair_blocked,
}
WORK: Final[_Functions] = {ForgetMessages: forget_messages, ForgetUnseen: forget_unseen}

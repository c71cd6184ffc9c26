"""The rows of conversations and their messages, and what follows from them.

A conversation has a partition of its own, with everything about it: who belongs to it, what each member has
read, and the messages. So sending a message is one command that changes two rows, however many people read
it. The partition of a member only knows in which conversations they are. Lists, their order and unread counts
are computed when they are read (`messages/reads.py`). Only long lists are stored.
"""

from typing import Final

import msgspec
from blake3 import blake3

from cluster.partition.commands import Refused
from node.social.keys import USER_ROWS
from storage.ids import SEQUENCE_MAX, compose, partition_of
from storage.keys import U16, U64, Descending, Id, Key
from storage.records import Codec, GrownCodec
from storage.rows import Present, Reader, Table

CONVERSATION_ROWS: Final = 0x44  # rows of a conversation: partition | 0x44 | conversation | kind | …

MEMBERS_MAX: Final = 32  # of a group: their row is written with each message
TEXT_MAX: Final = 4000  # characters of a message
PHOTOS_MAX: Final = 10  # of a message
NAME_MAX: Final = 100  # characters of a group's name
LISTED_MAX: Final = 10_000  # conversations that a person sees in the list and among the requests
MEMBERSHIPS_MAX: Final = 4000  # with deleted, declined and blocked ones; only below level 13
CONVERSATIONS_MAX: Final = 1000  # the same below `Level.STRICT`
ADDED_MAX: Final = 100  # active groups to which one person has added another, so that nobody fills a list
WAITING_MAX: Final = 10  # messages that somebody gets before accepting the conversation
TOO_MANY: Final = "too many conversations"  # in every refusal for these limits
FOREVER_MS: Final = (1 << 53) - 1  # muted until then; the largest number that JavaScript can hold

# What a member has decided about a conversation.
ACCEPTED: Final = "accepted"
REQUESTED: Final = "requested"  # it waits among the requests
DECLINED: Final = "declined"  # nothing more of it is shown, until the member writes

# The sections of a list. The place of an UNSORTED conversation has yet to arrive from its partition.
UNSORTED: Final = 0
READ: Final = 1
UNREAD: Final = 2
READ_REQUESTS: Final = 3
UNREAD_REQUESTS: Final = 4

DELETED: Final = "deleted"  # by its sender, with its content
REMOVED: Final = "removed"  # by moderators; the content is kept until the decision cannot be undone any more

POST: Final = "post"
STORY: Final = "story"
ATTACHMENTS: Final = (POST, STORY)

# Ids of conversations between two people follow from theirs. Their times lie after 2041, so no group has one.
_PAIR_TIMES: Final = 1 << 39
_PAIR_BITS: Final = 39  # of the digest; ten more are in the sequence


# --- rows ----------------------------------------------------------------------------------------------
class ConversationKey(Key, kind=0x01, family=CONVERSATION_ROWS):
    conversation: Id


class MessageKey(Key, kind=0x02, family=CONVERSATION_ROWS):
    """Messages, newest first."""

    conversation: Id
    message: Descending


class HiddenMessageKey(Key, kind=0x03, family=CONVERSATION_ROWS):
    """Messages that a member has deleted for themselves."""

    conversation: Id
    user: U64
    message: U64


class FormerMemberKey(Key, kind=0x04, family=CONVERSATION_ROWS):
    """People who have left a group, and whose messages may still be there."""

    conversation: Id
    user: U64


class GroupNamesKey(Key, kind=0x05, family=CONVERSATION_ROWS):
    conversation: Id


class MessageMarksKey(Key, kind=0x06, family=CONVERSATION_ROWS):
    """Only messages that are edited, liked, saved or answer across servers have this row. Newest first."""

    conversation: Id
    message: Descending


class CoveredMessageKey(Key, kind=0x07, family=CONVERSATION_ROWS):
    """Messages whose photos moderators have marked as sensitive. Only from level 12 on."""

    conversation: Id
    message: U64


class WatchersKey(Key, kind=0x08, family=CONVERSATION_ROWS):
    """The members who have long lists."""

    conversation: Id


class LongListKey(Key, kind=0x36, family=USER_ROWS):
    """The order of this user's conversations is stored. Only from level 13 on."""

    user: Id


class ListEntryKey(Key, kind=0x37, family=USER_ROWS):
    """The ids of the conversations in a long list, by their places."""

    user: Id
    section: U16
    newest: Descending


class ListPlaceKey(Key, kind=0x39, family=USER_ROWS):
    user: Id
    conversation: U64


class MembershipKey(Key, kind=0x68, family=USER_ROWS):
    """The conversations of a user, in no useful order."""

    user: Id
    conversation: U64


class MessagingKey(Key, kind=0x69, family=USER_ROWS):
    user: Id


class ReportedMessageKey(Key, kind=0xC8):
    """Messages that were reported, as long as their case exists."""

    partition: U16
    message: U64


class Member(msgspec.Struct, array_like=True, frozen=True):
    user: int
    request_state: str  # ACCEPTED | REQUESTED | DECLINED
    hidden: int  # up to this number, the member sees no message: deleted, or from before they joined
    read: int  # the number of the last message that they have read
    muted_until_ms: int  # 0: not muted


class Conversation(msgspec.Struct, array_like=True, frozen=True):
    is_group: bool
    name: str  # of a group
    members: tuple[Member, ...]  # in the order in which they joined; the first one may remove others
    number: int  # of the newest message; they are counted from 1, without gaps
    newest: int  # its id, which orders lists
    blocked_by: tuple[int, ...]  # who of the two blocks the other; nobody can write then


class Attachment(msgspec.Struct, array_like=True, frozen=True):
    """A post or story, shown to those who may see it."""

    kind: str  # one of ATTACHMENTS
    id: int


class Message(msgspec.Struct, array_like=True, frozen=True):
    number: int
    sender: int
    text: str
    photos: tuple[int, ...] = ()  # media of the sender
    attachment: Attachment | None = None
    # Of a group: "created" | "added" | "left" | "removed" | "renamed" (to `text`), in place of a content.
    event: str = ""
    about: tuple[int, ...] = ()  # who was added or removed
    gone: str = ""  # DELETED | REMOVED: nobody sees the content


class MessageMarks(msgspec.Struct, array_like=True, frozen=True):
    edited_ms: int = 0
    liked_by: tuple[int, ...] = ()
    saved_by: tuple[int, ...] = ()  # no member learns this about the others
    answers: int = 0  # the message, comment or post to which it replies, on another server than its sender


class Membership(msgspec.Struct, array_like=True, frozen=True):
    # The user has left the group, but their messages are still there: they end with the account.
    left: bool
    by: int = 0  # who added the user to the group; 0: nobody else, or unknown


class LongList(msgspec.Struct, frozen=True, omit_defaults=True):
    is_complete: bool = False  # it has the conversations from before it became long


class ListPlace(msgspec.Struct, array_like=True, frozen=True):
    section: int
    newest: int  # as in `Conversation`; the conversation's id while it is UNSORTED


class FormerMember(msgspec.Struct, array_like=True, frozen=True):
    hidden: int  # as in `Member`, when they left


class GroupNames(msgspec.Struct, array_like=True, frozen=True):
    """The names of a renamed group, so that nobody sees one from a person whom they block."""

    first: str
    later: tuple[tuple[int, str], ...]  # the last name that each person chose, the newest first


class Messaging(msgspec.Struct, frozen=True, omit_defaults=True):
    """A user's settings for messages, and how many strangers they wrote to. Stored as a map, so that fields
    can be added."""

    hides_receipts: bool = False  # others do not see what the user has read, and the reverse
    requests_due_ms: int = 0  # as in `throttle.spend`


class ReportedMessage(msgspec.Struct, array_like=True, frozen=True):
    """A reported message with those around it, as they were at the time of the report."""

    conversation: int
    sender: int
    messages: tuple[tuple[int, Message], ...]  # with their ids, the oldest first


CONVERSATIONS: Final = Table(ConversationKey, Codec(Conversation))
MESSAGES_SENT: Final = Table(MessageKey, Codec(Message))
COVERED_MESSAGES: Final = Table(CoveredMessageKey, Codec(Present))
MESSAGE_MARKS: Final = Table(MessageMarksKey, GrownCodec(MessageMarks))
HIDDEN_MESSAGES: Final = Table(HiddenMessageKey, Codec(Present))
MEMBERSHIPS: Final = Table(MembershipKey, GrownCodec(Membership))
WATCHERS: Final = Table(WatchersKey, Codec(tuple[int, ...]))
LONG_LISTS: Final = Table(LongListKey, Codec(LongList))
LIST_ENTRIES: Final = Table(ListEntryKey, Codec(int))
LIST_PLACES: Final = Table(ListPlaceKey, Codec(ListPlace))
FORMER_MEMBERS: Final = Table(FormerMemberKey, Codec(FormerMember))
GROUP_NAMES_CHOSEN: Final = Table(GroupNamesKey, Codec(GroupNames))
MESSAGING: Final = Table(MessagingKey, Codec(Messaging))
REPORTED_MESSAGES: Final = Table(ReportedMessageKey, Codec(ReportedMessage))

HERE: Final = Membership(False)
UNMARKED: Final = MessageMarks()


# --- what follows from them ----------------------------------------------------------------------------
def pair_id(user: int, other: int) -> int:
    """Return the id of the conversation between two people, whoever of them begins it, and on whichever node.
    Its rows are in the partition of the older account."""
    first, second = min(user, other), max(user, other)
    digest = blake3(first.to_bytes(8, "big") + second.to_bytes(8, "big")).digest(length=8)
    number = int.from_bytes(digest, "big")
    time = _PAIR_TIMES | (number >> 10) % (1 << _PAIR_BITS)
    return compose(time, partition_of(first), number & SEQUENCE_MAX)


def not_found(conversation: int) -> Refused:
    return Refused("not_found", f"there is no conversation {conversation}")


def find_member(conversation: Conversation | None, user: int) -> Member | None:
    if conversation is not None:
        for member in conversation.members:
            if member.user == user:
                return member
    return None


def require_member(rows: Reader, conversation_id: int, user: int) -> tuple[Conversation, Member]:
    """Raises Refused `not_found` for everybody else."""
    conversation = CONVERSATIONS.get(rows, ConversationKey(conversation_id))
    member = find_member(conversation, user)
    if conversation is None or member is None:
        raise not_found(conversation_id)
    return conversation, member


def has_lost_partner(conversation: Conversation) -> bool:
    """Return whether one of two people was deleted. Below level 14, that ended the conversation."""
    return not conversation.is_group and len(conversation.members) == 1


def with_member(conversation: Conversation, after: Member) -> Conversation:
    """Return the conversation with this member changed."""
    members = tuple([after if member.user == after.user else member for member in conversation.members])
    return msgspec.structs.replace(conversation, members=members)


def last_shown(conversation: Conversation, member: Member) -> int:
    """Return the number of the newest message that the member sees. A group goes on once somebody has
    accepted it, but the others see only its first messages, after the line about their joining."""
    if member.request_state == ACCEPTED or not conversation.is_group:
        return conversation.number
    return min(conversation.number, member.hidden + 1 + WAITING_MAX)


def unread(conversation: Conversation, member: Member) -> int:
    return max(0, last_shown(conversation, member) - max(member.read, member.hidden))


def section_of(conversation: Conversation, member: Member) -> int | None:
    """Return the section of the member's list that has the conversation, if any."""
    if member.request_state == DECLINED or conversation.number <= member.hidden or conversation.blocked_by:
        return None
    if member.request_state == REQUESTED:
        return UNREAD_REQUESTS if unread(conversation, member) else READ_REQUESTS
    return UNREAD if unread(conversation, member) else READ


def place_in_list(conversation: Conversation | None, user: int) -> ListPlace | None:
    member = find_member(conversation, user)
    if conversation is None or member is None or (section := section_of(conversation, member)) is None:
        return None
    return ListPlace(section, conversation.newest)


def require_message(rows: Reader, conversation_id: int, member: Member, message_id: int) -> Message:
    """Return a message that the member sees, even if its content is gone. Raises Refused `not_found`."""
    message = MESSAGES_SENT.get(rows, MessageKey(conversation_id, message_id))
    if message is None or message.number <= member.hidden:
        raise Refused("not_found", f"there is no message {message_id}")
    return message


def marks_of(rows: Reader, conversation_id: int, message_id: int) -> MessageMarks:
    return MESSAGE_MARKS.get(rows, MessageMarksKey(conversation_id, message_id)) or UNMARKED


def messaging_of(rows: Reader, user: int) -> Messaging:
    return MESSAGING.get(rows, MessagingKey(user)) or Messaging()


def is_covered(rows: Reader, conversation_id: int, message_id: int) -> bool:
    return COVERED_MESSAGES.has(rows, CoveredMessageKey(conversation_id, message_id))


def find_reported(rows: Reader, message: int) -> ReportedMessage | None:
    return REPORTED_MESSAGES.get(rows, ReportedMessageKey(partition_of(message), message))

"""Lists of conversations with their unread counts, and pages of messages. Pure reads.

A list is computed from the rows of all conversations of a user, of which there are at most MEMBERSHIPS_MAX.
So sending a message changes no list, and a list can never disagree with the conversations.

A conversation between two people is hidden while the other one is hidden from the reader: blocked, suspended
or deleted. In groups, only what they wrote is hidden, and makes no conversation unread.
"""

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Final, NamedTuple

from cluster.partition.commands import Refused
from node.social.checked_media import listed_category
from node.social.conversation_rows import (
    ACCEPTED,
    ADDED_MAX,
    CONVERSATIONS,
    DECLINED,
    FORMER_MEMBERS,
    GROUP_NAMES_CHOSEN,
    HIDDEN_MESSAGES,
    LISTED_MAX,
    MEMBERSHIPS,
    MESSAGES_SENT,
    REQUESTED,
    TOO_MANY,
    Conversation,
    ConversationKey,
    FormerMemberKey,
    GroupNamesKey,
    HiddenMessageKey,
    Member,
    Message,
    MessageKey,
    MessageMarks,
    find_member,
    last_shown,
    marks_of,
    not_found,
    require_member,
    unread,
)
from node.social.keys import BlockKey, MediaKey, UserKey
from node.social.media import message_of
from node.social.records import BLOCKS, MEDIA, USERS, Media
from node.social.visibility import muted, remote_among
from storage.ids import partition_of
from storage.rows import Reader

LIMIT_MAX: Final = 100  # of a page
SCANNED_MAX: Final = 1000  # messages read for one page; then it ends short, with a cursor
NEWEST_READ: Final = 50  # messages among which a list looks for one that somebody has to read


class Listed(NamedTuple):
    id: int
    conversation: Conversation
    me: Member

    def shows(self, message: Message) -> bool:
        """Return whether the message is among those that the member sees, unless they deleted it."""
        return self.me.hidden < message.number <= last_shown(self.conversation, self.me)


class Located(NamedTuple):
    """A message, and its conversation as one member has it."""

    listed: Listed
    id: int
    message: Message


class ConversationPage(NamedTuple):
    conversations: list[Listed]
    after: int | None  # the newest message of the last one; None at the end


class MessagePage(NamedTuple):
    messages: list[tuple[int, Message]]  # newest first
    after: int | None  # the last message passed; None at the end


def conversations_of(rows: Reader, user: int) -> list[Listed]:
    """Return all conversations that have something to show, whatever the user decided about them, the newest
    first."""
    keys = [
        ConversationKey(key.conversation) for key, member in MEMBERSHIPS.scan(rows, user) if not member.left
    ]
    conversations = []
    for key, conversation in CONVERSATIONS.get_many(rows, keys).items():
        me = find_member(conversation, user)
        if me is not None and conversation.number > me.hidden and not conversation.blocked_by:
            conversations.append(Listed(key.conversation, conversation, me))
    conversations.sort(key=lambda listed: -listed.conversation.newest)
    return conversations


def conversation_page(
    rows: Reader, user: int, after: int | None, limit: int, *, requests: bool = False
) -> ConversationPage:
    """Return a page of the list, or of the requests."""
    limit = max(1, min(limit, LIMIT_MAX))
    candidates = [
        listed
        for listed in conversations_of(rows, user)
        if (listed.me.request_state == REQUESTED) == requests
        and listed.me.request_state != DECLINED
        and (after is None or listed.conversation.newest < after)
    ]
    page = _visible(rows, user, candidates, limit + 1)
    return ConversationPage(page[:limit], page[limit - 1].conversation.newest if len(page) > limit else None)


def _visible(rows: Reader, user: int, listed: Iterable[Listed], limit: int) -> list[Listed]:
    """Return the first conversations that are not with somebody who is hidden from the user."""
    visible = (entry for entry in listed if is_visible(rows, user, entry.conversation))
    return list(islice(visible, limit))


def is_visible(rows: Reader, user: int, conversation: Conversation) -> bool:
    if conversation.is_group:
        return True
    return not any(
        is_hidden(rows, user, member.user) for member in conversation.members if member.user != user
    )


def is_hidden(rows: Reader, user: int, other: int) -> bool:
    account = USERS.get(rows, UserKey(other))
    return account is None or account.state != "active" or BLOCKS.has(rows, BlockKey(user, other))


def name_of(rows: Reader, listed: Listed) -> str:
    """Return the name of a group for this member: the last one that no blocked person has chosen."""
    names = GROUP_NAMES_CHOSEN.get(rows, GroupNamesKey(listed.id)) if listed.conversation.is_group else None
    if names is None:
        return listed.conversation.name
    allowed = (name for by, name in names.later if not BLOCKS.has(rows, BlockKey(listed.me.user, by)))
    return next(allowed, names.first)


def check_room(rows: Reader, user: int, by: int, *, is_group: bool) -> None:
    """Raise Refused `conflict` if `by` cannot begin another conversation with the user, who may be `by`.

    It reads many partitions, so it runs before the command. Requests at the same time can exceed the limits;
    their conversations are kept."""
    added_by = {
        key.conversation: membership.by
        for key, membership in MEMBERSHIPS.scan(rows, user)
        if not membership.left
    }
    if is_group and sum(other == by for other in added_by.values()) >= ADDED_MAX:
        raise Refused(
            "conflict", f"{TOO_MANY}: you have added user {user} to {ADDED_MAX} groups; use one of them"
        )
    if len(added_by) < LISTED_MAX:
        return
    blocked = {key.other for key, _ in BLOCKS.scan(rows, user)}
    counted = sum(
        listed.me.request_state != DECLINED
        and added_by[listed.id] not in blocked
        and not {member.user for member in listed.conversation.members} - {user} <= blocked
        and is_visible(rows, user, listed.conversation)
        for listed in conversations_of(rows, user)
    )
    if counted < LISTED_MAX:
        return
    if user == by:
        raise Refused("conflict", f"you are in {TOO_MANY}: delete some, or leave some groups")
    raise Refused("conflict", f"user {user} is in {TOO_MANY} to get another one")


def with_new_messages(user: int, rows: Reader) -> list[Listed]:
    """Return the conversations that have messages after the last one that the user has read."""
    return [entry for entry in conversations_of(rows, user) if unread(entry.conversation, entry.me)]


def count_unread(
    rows: Reader,
    user: int,
    now: int,
    at_most: int,
    *,
    requests: bool = False,
    among: list[Listed] | None = None,
) -> int:
    """Return the number of conversations with unread messages, without muted conversations and people, and
    unless `requests`, without requests; counting stops at `at_most`. `among` is the result of
    `with_new_messages`, if the caller has it."""
    left_out = (DECLINED,) if requests else (REQUESTED, DECLINED)
    listed = (
        entry
        for entry in (with_new_messages(user, rows) if among is None else among)
        if entry.me.request_state not in left_out
        and entry.me.muted_until_ms <= now
        and next(unread_messages(rows, user, entry), None)
    )
    return len(_visible(rows, user, listed, at_most))


def count_requests(rows: Reader, user: int, at_most: int) -> int:
    listed = (entry for entry in conversations_of(rows, user) if entry.me.request_state == REQUESTED)
    return len(_visible(rows, user, listed, at_most))


def find_conversation(rows: Reader, conversation_id: int, user: int) -> Listed:
    """Raises Refused `not_found` for everybody who is not a member, and while the other person is hidden."""
    conversation, me = require_member(rows, conversation_id, user)
    if conversation.blocked_by or not is_visible(rows, user, conversation):
        raise not_found(conversation_id)
    return Listed(conversation_id, conversation, me)


def is_member(rows: Reader, conversation_id: int, user: int) -> bool:
    return find_member(CONVERSATIONS.get(rows, ConversationKey(conversation_id)), user) is not None


def message_page(rows: Reader, listed: Listed, after: int | None, limit: int) -> MessagePage:
    """Return the messages that the member sees, also those whose content is gone."""
    limit = max(1, min(limit, LIMIT_MAX))
    beyond = None if after is None else MessageKey(listed.id, after)
    page: list[tuple[int, Message]] = []
    last = 0
    for key, message in islice(MESSAGES_SENT.scan(rows, listed.id, beyond=beyond), SCANNED_MAX):
        if message.number <= listed.me.hidden:
            return MessagePage(page, None)
        if len(page) == limit:
            return MessagePage(page, last)
        last = key.message
        if _is_shown(rows, listed, last, message):
            page.append((last, message))
    return MessagePage(page, last if last and _has_older(rows, listed, last) else None)


def _is_shown(rows: Reader, listed: Listed, message_id: int, message: Message) -> bool:
    deleted = HiddenMessageKey(listed.id, listed.me.user, message_id)
    return listed.shows(message) and not HIDDEN_MESSAGES.has(rows, deleted)


def _has_older(rows: Reader, listed: Listed, message: int) -> bool:
    older = next(MESSAGES_SENT.scan(rows, listed.id, beyond=MessageKey(listed.id, message)), None)
    return older is not None and older[1].number > listed.me.hidden


def find_message(rows: Reader, listed: Listed, message_id: int) -> Message:
    """Raises Refused `not_found`."""
    message = MESSAGES_SENT.get(rows, MessageKey(listed.id, message_id))
    if message is None or not _is_shown(rows, listed, message_id, message):
        raise Refused("not_found", f"there is no message {message_id}")
    return message


def has_message(rows: Reader, user: int, conversation_id: int, message_id: int) -> bool:
    """Return whether the user's clients may have the message, even if the user has deleted it since. The
    members of a group get only a part of its messages."""
    try:
        listed = Listed(conversation_id, *require_member(rows, conversation_id, user))
    except Refused:
        return False
    message = MESSAGES_SENT.get(rows, MessageKey(conversation_id, message_id))
    return not listed.conversation.is_group or (message is not None and listed.shows(message))


def locate_message(rows: Reader, user: int, message_id: int) -> Located | None:
    """Return a message that the user can read, by its id alone."""
    conversation_id = conversation_with(rows, user, message_id)
    return find_readable(rows, user, conversation_id, message_id) if conversation_id else None


def conversation_with(rows: Reader, user: int, message_id: int) -> int:
    """Return the present or former conversation of the user that has this message, or 0. Both ids are from
    one partition."""
    keys = [
        MessageKey(key.conversation, message_id)
        for key, _ in MEMBERSHIPS.scan(rows, user)
        if partition_of(key.conversation) == partition_of(message_id)
    ]
    return next((key.conversation for key in MESSAGES_SENT.get_many(rows, keys)), 0)


def find_readable(rows: Reader, user: int, conversation_id: int, message_id: int) -> Located | None:
    try:
        listed = find_conversation(rows, conversation_id, user)
        located = Located(listed, message_id, find_message(rows, listed, message_id))
    except Refused:
        return None
    return located if _is_readable(rows, located) else None


def _is_readable(rows: Reader, located: Located) -> bool:
    """Return whether the member sees content in the message."""
    listed, message_id, message = located
    if message.gone or message.event or not _is_shown(rows, listed, message_id, message):
        return False
    return not is_hidden(rows, listed.me.user, message.sender)


def notifies_apps(rows: Reader, listed: Listed, message_id: int) -> bool:
    """Return whether apps are notified of a message. They have no list of requests, so the first message of a
    request notifies them."""
    if listed.me.request_state != REQUESTED:
        return listed.me.request_state == ACCEPTED
    first = next(readable_messages(rows, listed, are_later=True), None)
    return first is not None and first.id == message_id


def readable_messages(
    rows: Reader, listed: Listed, beyond: int | None = None, *, are_later: bool = False
) -> Iterator[Located]:
    """Yield the messages with content before this one, or after it, the nearest first."""
    start = None if beyond is None else MessageKey(listed.id, beyond)
    scan = MESSAGES_SENT.scan(rows, listed.id, beyond=start, reverse=are_later)
    for key, message in islice(scan, SCANNED_MAX):
        if message.number <= listed.me.hidden:
            return
        if _is_readable(rows, located := Located(listed, key.message, message)):
            yield located


def photos_of(rows: Reader, message_id: int, message: Message) -> dict[int, Media]:
    """Return the photos of a message, in order. Forbidden pictures are left out."""
    if not message.photos:
        return {}
    uploads = MEDIA.get_many(rows, [MediaKey(message.sender, photo) for photo in message.photos])
    media = {key.media: medium for key, medium in uploads.items()}
    return {
        photo: media[photo]
        for photo in message.photos
        if photo in media
        and message_of(media[photo]) in (0, message_id)  # 0: it was sent a moment ago
        and not listed_category(rows, photo)
    }


def commented_item(rows: Reader, conversation_id: int, message_id: int, message: Message) -> int:
    """Return the answered post or comment, if the message is a private reply from another server; or 0."""
    answered = marks_of(rows, conversation_id, message_id).answers if message.attachment else 0
    return answered if answered and remote_among(rows, [message.sender]) else 0


def likers(rows: Reader, user: int, marks: MessageMarks) -> list[int]:
    return [liker for liker in marks.liked_by if not is_hidden(rows, user, liker)]


def has_kept(rows: Reader, user: int, key: MessageKey, message: Message) -> bool:
    """Return whether the message has content that the user, a present or former member, has not deleted."""
    member = find_member(CONVERSATIONS.get(rows, ConversationKey(key.conversation)), user)
    known = member or FORMER_MEMBERS.get(rows, FormerMemberKey(key.conversation, user))
    if message.gone or message.event or (known is not None and message.number <= known.hidden):
        return False
    return not HIDDEN_MESSAGES.has(rows, HiddenMessageKey(key.conversation, user, key.message))


def kept_messages(rows: Reader, user: int, message_ids: Iterable[int]) -> set[int]:
    """Return the ids of the user's own messages that the user has not deleted."""
    by_partition: dict[int, list[int]] = {}
    for membership, _ in MEMBERSHIPS.scan(rows, user):
        by_partition.setdefault(partition_of(membership.conversation), []).append(membership.conversation)
    keys = [
        MessageKey(conversation, message_id)
        for message_id in message_ids
        for conversation in by_partition.get(partition_of(message_id), ())
    ]
    messages = MESSAGES_SENT.get_many(rows, keys)
    return {key.message for key, message in messages.items() if has_kept(rows, user, key, message)}


def last_message(rows: Reader, listed: Listed) -> tuple[int, Message] | None:
    """Return the newest message that the member sees, for lists; without those of hidden people, if
    possible."""
    newest = None
    for entry in _newest(rows, listed):
        if not listed.conversation.is_group or not is_hidden(rows, listed.me.user, entry[1].sender):
            return entry
        newest = newest or entry
    return newest


def unread_messages(
    rows: Reader, user: int, listed: Listed, *, of_muted: bool = False
) -> Iterator[tuple[int, Message]]:
    """Yield the messages that the user has to read, newest first, of the last NEWEST_READ: without deleted
    ones, those of hidden people, and unless `of_muted`, those of muted ones."""
    silent: dict[int, bool] = {user: True}
    for message_id, message in _newest(rows, listed):
        if message.number <= listed.me.read:
            return
        sender = message.sender
        if sender not in silent:
            is_muted = not of_muted and bool(muted(rows, user, [sender]))
            silent[sender] = is_muted or is_hidden(rows, user, sender)
        if not (message.gone or silent[sender]):
            yield message_id, message


def _newest(rows: Reader, listed: Listed) -> Iterator[tuple[int, Message]]:
    """Yield the last NEWEST_READ messages without those that the member has deleted, newest first."""
    for key, message in islice(MESSAGES_SENT.scan(rows, listed.id), NEWEST_READ):
        if message.number <= listed.me.hidden:
            return
        if _is_shown(rows, listed, key.message, message):
            yield key.message, message

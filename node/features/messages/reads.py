"""Lists of conversations with their unread counts, and pages of messages. Pure reads.

A short list is computed from the rows of all its conversations. The order of a long one is stored, and
follows a moment later; the rows of the conversations still decide what is shown.

A conversation between two people is hidden while the other one is blocked or suspended. In groups, only
what they wrote is hidden, and makes no conversation unread. A deleted account takes only its own messages.
"""

from collections.abc import Iterable, Iterator
from functools import cache, partial
from heapq import merge
from itertools import islice
from operator import itemgetter
from typing import Final, NamedTuple

from cluster.partition.commands import Refused
from cluster.row_cache.exactness import exactness
from cluster.row_cache.read_ahead import first_rows
from node.features.messages import list_commands
from node.social.checked_media import listed_category
from node.social.conversation_rows import (
    ACCEPTED,
    ADDED_MAX,
    CONVERSATIONS,
    DECLINED,
    FORMER_MEMBERS,
    GROUP_NAMES_CHOSEN,
    HIDDEN_MESSAGES,
    LIST_ENTRIES,
    LISTED_MAX,
    LONG_LISTS,
    MEMBERSHIPS,
    MESSAGES_SENT,
    READ,
    READ_REQUESTS,
    REQUESTED,
    TOO_MANY,
    UNREAD,
    UNREAD_REQUESTS,
    UNSORTED,
    Conversation,
    ConversationKey,
    FormerMemberKey,
    GroupNamesKey,
    HiddenMessageKey,
    ListEntryKey,
    LongListKey,
    Member,
    MembershipKey,
    Message,
    MessageKey,
    MessageMarks,
    find_member,
    last_shown,
    marks_of,
    not_found,
    require_member,
    section_of,
)
from node.social.keys import BlockKey, MediaKey, UserKey
from node.social.media import message_of
from node.social.records import BLOCKS, MEDIA, MUTES, USERS, Media
from node.social.visibility import muted, remote_among
from storage.ids import partition_of, time_of
from storage.keys import after as after_prefix
from storage.rows import Reader

LIMIT_MAX: Final = 100  # of a page
SCANNED_MAX: Final = 1000  # messages read for one page; then it ends short, with a cursor
NEWEST_READ: Final = 50  # messages of each conversation that a list may read without its `Allowance`
BATCH_GROWTH: Final = 4  # of the batches of a long list, so that hidden conversations cost few rounds
ACTIVE_MS: Final = 365 * 24 * 3600 * 1000  # for so long after its last message, a group counts for ADDED_MAX
ACCEPTED_SECTIONS: Final = (READ, UNREAD)
REQUEST_SECTIONS: Final = (READ_REQUESTS, UNREAD_REQUESTS)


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


class UnreadConversations(NamedTuple):
    """The time until which each unread conversation is muted. It does not depend on the clock."""

    accepted: list[int]
    requests: list[int]

    def count_at(self, now: int, at_most: int, *, requests: bool = False) -> int:
        times = self.accepted + self.requests if requests else self.accepted
        return min(at_most, sum(map(now.__ge__, times)))


class Allowance:
    """The further messages that all conversations of one list may read together, to find an unread one behind
    those of muted and hidden people. So such people cannot slow a list down with many groups."""

    def __init__(self) -> None:
        self._remaining = SCANNED_MAX

    def spend(self) -> bool:
        """Return whether another message may be read."""
        self._remaining -= 1
        return self._remaining >= 0


def conversations_of(rows: Reader, user: int) -> list[Listed]:
    """Return all conversations that have something to show, whatever the user decided about them, the newest
    first. They may be thousands, so pages use a `ConversationList`."""
    ids = [key.conversation for key, member in MEMBERSHIPS.scan(rows, user) if not member.left]
    return conversations_with_ids(rows, user, ids) if ids else []


def conversations_with_ids(rows: Reader, user: int, conversation_ids: Iterable[int]) -> list[Listed]:
    conversations = []
    for key, conversation in CONVERSATIONS.get_many(rows, map(ConversationKey, conversation_ids)).items():
        me = find_member(conversation, user)
        if me is not None and conversation.number > me.hidden and not conversation.blocked_by:
            conversations.append(Listed(key.conversation, conversation, me))
    conversations.sort(key=lambda listed: -listed.conversation.newest)
    return conversations


class ConversationList:
    """A user's conversations and requests, for one snapshot. It includes those with hidden people."""

    def __init__(self, rows: Reader, user: int) -> None:
        self._rows, self._user = rows, user
        first = first_rows(MEMBERSHIPS.scan(rows, user), list_commands.LONG_LIST_MIN)
        is_short = len(first) < list_commands.LONG_LIST_MIN
        # Most lists are short, and proving that a row is absent is dear. On other nodes, both share a round.
        stored = LONG_LISTS.get(rows, LongListKey(user)) if exactness.attempt or not is_short else None
        self._is_stored = not is_short and stored is not None and stored.is_complete
        if is_short:
            ids = [key.conversation for key, member in first if not member.left]
            self._unsorted = conversations_with_ids(rows, user, ids) if ids else []
        elif self._is_stored:
            unsorted = [id for _, id in LIST_ENTRIES.scan(rows, user, UNSORTED)]
            self._unsorted = conversations_with_ids(rows, user, unsorted)
        else:
            self._unsorted = conversations_of(rows, user)
        self.may_have_entries = self._is_stored or bool(self._unsorted)

    def entries(
        self, sections: tuple[int, ...], expected: int, after: int | None = None
    ) -> Iterator[tuple[int, Listed]]:
        """Yield the conversations of these sections with their positions, the newest first. `expected` is the
        number that the caller probably takes."""
        unsorted = (
            (listed.conversation.newest, listed)
            for listed in self._unsorted
            if after is None or listed.conversation.newest < after
        )
        stored = self._stored(sections, expected, after) if self._is_stored else ()
        for position, listed in merge(unsorted, stored, key=itemgetter(0), reverse=True):
            if section_of(listed.conversation, listed.me) in sections:
                yield position, listed

    def _stored(
        self, sections: tuple[int, ...], size: int, after: int | None
    ) -> Iterator[tuple[int, Listed]]:
        rows, user, guesses = self._rows, self._user, exactness.guesses
        scans = [
            LIST_ENTRIES.scan(
                rows, user, section, beyond=None if after is None else ListEntryKey(user, section, after)
            )
            for section in sections
        ]
        entries = merge(*scans, key=lambda entry: -entry[0].newest)
        while exactness.guesses == guesses and (
            batch := {id: key.newest for key, id in islice(entries, size)}
        ):
            by_id = {listed.id: listed for listed in conversations_with_ids(rows, user, batch)}
            yield from ((position, by_id[id]) for id, position in batch.items() if id in by_id)
            size *= BATCH_GROWTH


def newest_conversations(
    rows: Reader, user: int, expected: int, before: int | None = None
) -> Iterator[Listed]:
    """Yield conversations and requests together, as in `ConversationList.entries`."""
    entries = ConversationList(rows, user).entries(ACCEPTED_SECTIONS + REQUEST_SECTIONS, expected, before)
    return (listed for _, listed in entries)


def group_with(rows: Reader, user: int, others: Iterable[int]) -> int | None:
    """Return the user's newest conversation of exactly these people. Reads only those that they all share,
    beginning with a short list."""
    people = {user, *others}
    first, *rest = sorted(people, key=lambda person: LONG_LISTS.has(rows, LongListKey(person)))
    ids = [key.conversation for key, _ in MEMBERSHIPS.scan(rows, first)]
    for person in rest:
        shared = MEMBERSHIPS.get_many(rows, [MembershipKey(person, id) for id in ids])
        ids = [key.conversation for key in shared]
    for listed in conversations_with_ids(rows, user, ids):
        if {member.user for member in listed.conversation.members} == people:
            return listed.id
    return None


def conversation_page(
    rows: Reader, user: int, after: int | None, limit: int, *, requests: bool = False
) -> ConversationPage:
    """Return a page of the list, or of the requests."""
    limit = max(1, min(limit, LIMIT_MAX))
    page = _visible(rows, user, REQUEST_SECTIONS if requests else ACCEPTED_SECTIONS, limit + 1, after)
    return ConversationPage(
        [listed for _, listed in page[:limit]], page[limit - 1][0] if page[limit:] else None
    )


def _visible(
    rows: Reader, user: int, sections: tuple[int, ...], limit: int, after: int | None = None
) -> list[tuple[int, Listed]]:
    """Return the first entries that are not with somebody who is hidden from the user."""
    entries = ConversationList(rows, user).entries(sections, _with_reserve(limit), after)
    return list(islice((entry for entry in entries if is_visible(rows, user, entry[1].conversation)), limit))


def _with_reserve(count: int) -> int:
    """Return how many conversations to read at once, so that a few hidden ones cost no further rounds."""
    return 2 * count if exactness.attempt else count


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


def check_room(rows: Reader, user: int, by: int, now: int, *, is_group: bool) -> None:
    """Raise Refused `conflict` if `by` cannot begin another conversation with the user, who may be `by`.

    It reads many partitions, so it runs before the command. Requests at the same time can exceed the limits;
    their conversations are kept."""
    if not is_group and _stored_list_has_room(rows, user):
        return
    added_by = {
        key.conversation: membership.by
        for key, membership in MEMBERSHIPS.scan(rows, user)
        if not membership.left
    }
    added = [ConversationKey(id) for id, other in added_by.items() if is_group and other == by]
    groups = CONVERSATIONS.get_many(rows, added) if len(added) >= ADDED_MAX else {}
    if sum(now < time_of(group.newest) + ACTIVE_MS for group in groups.values()) >= ADDED_MAX:
        raise Refused(
            "conflict", f"{TOO_MANY}: you have added user {user} to {ADDED_MAX} groups; use one of them"
        )
    if len(added_by) < LISTED_MAX or _stored_list_has_room(rows, user):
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


def _stored_list_has_room(rows: Reader, user: int) -> bool:
    stored, prefix = LONG_LISTS.get(rows, LongListKey(user)), ListEntryKey.prefix(user)
    if stored is None or not stored.is_complete:
        return False
    return not any(islice(rows.scan(prefix, after_prefix(prefix)), LISTED_MAX - 1, None))


def with_new_messages(rows: Reader, user: int) -> Iterator[Listed]:
    """Yield the conversations and requests that have messages after the last one that the user has read."""
    return (
        listed for _, listed in ConversationList(rows, user).entries((UNREAD, UNREAD_REQUESTS), LIMIT_MAX)
    )


def unread_conversations(user: int, at_most: int, rows: Reader) -> UnreadConversations:
    """Return enough conversations to count up to `at_most`. Messages of muted people make none unread."""
    conversations, result, counted = ConversationList(rows, user), UnreadConversations([], []), 0
    if not conversations.may_have_entries:
        return result
    avoided, allowance = _avoided_people(rows, user), Allowance()
    for section, times in ((UNREAD, result.accepted), (UNREAD_REQUESTS, result.requests)):
        if counted == at_most:
            break
        for _, listed in conversations.entries((section,), _with_reserve(at_most)):
            if _ends_unread(rows, listed, avoided) or any(unread_messages(rows, user, listed, allowance)):
                times.append(listed.me.muted_until_ms)
                counted += not listed.me.muted_until_ms
                if counted == at_most:
                    break
    return result


def _avoided_people(rows: Reader, user: int) -> set[int] | None:
    """Return the muted and blocked people, or None if looking up each sender is cheaper."""
    if exactness.attempt:
        return None
    people = [key.other for key, _ in islice(MUTES.scan(rows, user), LIMIT_MAX)]
    people += [key.other for key, _ in islice(BLOCKS.scan(rows, user), LIMIT_MAX)]
    return {user, *people} if len(people) < LIMIT_MAX else None


def _ends_unread(rows: Reader, listed: Listed, avoided: set[int] | None) -> bool:
    """A shortcut for an unread conversation: True implies that `unread_messages` has its newest message."""
    if avoided is None:
        return False
    newest = listed.conversation.newest
    message = MESSAGES_SENT.get(rows, MessageKey(listed.id, newest))
    if message is None or message.gone or message.event or message.sender in avoided:
        return False
    sender = USERS.get(rows, UserKey(message.sender))
    return sender is not None and sender.state == "active" and _is_shown(rows, listed, newest, message)


def count_requests(rows: Reader, user: int, at_most: int) -> int:
    return len(_visible(rows, user, REQUEST_SECTIONS, at_most))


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
    page: list[tuple[int, Message]] = []
    last, is_from_hidden = 0, cache(partial(_is_from_hidden, rows, listed))
    for key, message in islice(_older(rows, listed, after), SCANNED_MAX):
        if len(page) == limit:
            return MessagePage(page, last)
        last = key.message
        if _is_shown(rows, listed, last, message) and not is_from_hidden(message.sender):
            page.append((last, message))
    return MessagePage(page, last if last and _has_older(rows, listed, last) else None)


def _older(rows: Reader, listed: Listed, before: int | None = None) -> Iterator[tuple[MessageKey, Message]]:
    """Yield the messages that the conversation `shows` to the member, newest first."""
    last = last_shown(listed.conversation, listed.me)
    if before is None and listed.conversation.number - last >= NEWEST_READ:
        before = _id_above(rows, listed, last)
    beyond = None if before is None else MessageKey(listed.id, before)
    for key, message in MESSAGES_SENT.scan(rows, listed.id, beyond=beyond):
        if message.number <= listed.me.hidden:
            return
        if message.number <= last:
            yield key, message


def _later(rows: Reader, listed: Listed, after: int | None) -> Iterator[tuple[MessageKey, Message]]:
    """The same, oldest first."""
    if after is None and listed.me.hidden:
        first_ones = _older(rows, listed, _id_above(rows, listed, listed.me.hidden + 1))
        after = min((key.message - 1 for key, _ in first_ones), default=listed.conversation.newest)
    beyond = None if after is None else MessageKey(listed.id, after)
    for key, message in MESSAGES_SENT.scan(rows, listed.id, beyond=beyond, reverse=True):
        if not listed.shows(message):
            return
        yield key, message


def _id_above(rows: Reader, listed: Listed, number: int) -> int:
    """Return an id above that of the message with this number, and at most NEWEST_READ messages away from it.
    Ids and numbers grow together, so a binary search finds it."""
    conversation, guesses = listed.conversation, exactness.guesses
    low, high = listed.id if conversation.is_group else 0, conversation.newest + 1
    distance = conversation.number - number
    while distance >= NEWEST_READ and high - low > 1 and exactness.guesses == guesses:
        middle = (low + high) // 2
        older = next(MESSAGES_SENT.scan(rows, listed.id, beyond=MessageKey(listed.id, middle)), None)
        if older is not None and older[1].number >= number:
            high, distance = older[0].message + 1, older[1].number - number
        else:
            low = middle
    return high


def _is_shown(rows: Reader, listed: Listed, message_id: int, message: Message) -> bool:
    deleted = HiddenMessageKey(listed.id, listed.me.user, message_id)
    return listed.shows(message) and not HIDDEN_MESSAGES.has(rows, deleted)


def _is_from_hidden(rows: Reader, listed: Listed, sender: int) -> bool:
    return sender != listed.me.user and is_hidden(rows, listed.me.user, sender)


def _has_older(rows: Reader, listed: Listed, message: int) -> bool:
    older = next(MESSAGES_SENT.scan(rows, listed.id, beyond=MessageKey(listed.id, message)), None)
    return older is not None and older[1].number > listed.me.hidden


def find_message(rows: Reader, listed: Listed, message_id: int) -> Message:
    """Raises Refused `not_found`."""
    message = MESSAGES_SENT.get(rows, MessageKey(listed.id, message_id))
    if (
        message is None
        or not _is_shown(rows, listed, message_id, message)
        or _is_from_hidden(rows, listed, message.sender)
    ):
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
    """Yield the messages with content before this one, or after it, the nearest first. Ends after SCANNED_MAX
    in a row that have none for the member."""
    skipped = 0
    for key, message in (_later if are_later else _older)(rows, listed, beyond):
        if _is_readable(rows, located := Located(listed, key.message, message)):
            skipped = 0
            yield located
        elif (skipped := skipped + 1) == SCANNED_MAX:
            return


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
    """Return the newest message that the member sees, for lists."""
    shown = (entry for entry in _newest(rows, listed) if not _is_from_hidden(rows, listed, entry[1].sender))
    return next(shown, None)


def unread_count(rows: Reader, listed: Listed, allowance: Allowance) -> int:
    """Return the number of `unread_messages`, with those of muted people. Once the allowance is spent, all
    older ones count."""
    count, is_from_hidden = 0, cache(partial(_is_from_hidden, rows, listed))
    read = max(listed.me.read, listed.me.hidden)
    for position, (key, message) in enumerate(_older(rows, listed)):
        if message.number <= read:
            break
        if position >= NEWEST_READ and not allowance.spend():
            return count + message.number - read
        if not (message.gone or message.event or is_from_hidden(message.sender)):
            count += _is_shown(rows, listed, key.message, message)
    return count


def unread_messages(
    rows: Reader, user: int, listed: Listed, allowance: Allowance | None = None, *, of_muted: bool = False
) -> Iterator[tuple[int, Message]]:
    """Yield the messages that the user has to read, newest first: without deleted ones, lines about the
    group, those of hidden people, and unless `of_muted`, those of muted ones. Beyond the last NEWEST_READ, it
    needs an allowance."""
    silent: dict[int, bool] = {user: True}
    for count, (key, message) in enumerate(_older(rows, listed)):
        if message.number <= listed.me.read or not (count < NEWEST_READ or (allowance and allowance.spend())):
            return
        sender = message.sender
        if sender not in silent:
            is_muted = not of_muted and bool(muted(rows, user, [sender]))
            silent[sender] = is_muted or is_hidden(rows, user, sender)
            if silent[sender] and not listed.conversation.is_group:
                return
        if message.gone or message.event or silent[sender]:
            continue
        if _is_shown(rows, listed, key.message, message):
            yield key.message, message


def _newest(rows: Reader, listed: Listed) -> Iterator[tuple[int, Message]]:
    """Yield the last NEWEST_READ messages without those that the member has deleted, newest first."""
    for key, message in islice(_older(rows, listed), NEWEST_READ):
        if _is_shown(rows, listed, key.message, message):
            yield key.message, message

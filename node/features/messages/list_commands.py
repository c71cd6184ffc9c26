"""Keeps long lists of conversations in order, so that a page reads only those that it shows.

The partition of a user with many conversations *watches* each of them. The conversation's partition then
reports every change of its place in the user's list. Short lists cost no rows and no messages.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.social import changes
from node.social.conversation_rows import (
    CONVERSATIONS,
    LIST_ENTRIES,
    LIST_PLACES,
    LONG_LISTS,
    MEMBERSHIPS,
    UNSORTED,
    WATCHERS,
    Conversation,
    ConversationKey,
    ListEntryKey,
    ListPlace,
    ListPlaceKey,
    LongList,
    LongListKey,
    MembershipKey,
    WatchersKey,
    find_member,
    place_in_list,
)
from node.social.feature_levels import Level
from node.social.state_machine import encode
from storage.ids import partition_of

LONG_LIST_MIN: Final = 100  # conversations; reading fewer takes less than a millisecond
PLACES_AT_ONCE: Final = 300  # that one apply adds or deletes, with up to five changes each


class WatchConversation(msgspec.Struct, array_like=True, frozen=True, tag=3020):
    """Sent to the conversation's partition, which always answers with `ConversationMoved`."""

    conversation: int
    user: int


class ConversationMoved(msgspec.Struct, array_like=True, frozen=True, tag=3021):
    """Sent to the partition of a watcher."""

    user: int
    conversation: int
    place: ListPlace | None  # None: the list does not show it


class WatchConversations(msgspec.Struct, array_like=True, frozen=True, tag=3020):
    """Work: watch the user's conversations with ids above `beyond`."""

    user: int
    beyond: int


# --- the conversation's partition ----------------------------------------------------------------------
def put_conversation(apply: Apply, conversation_id: int, conversation: Conversation | None) -> None:
    """Write a conversation, or delete it for None, and notify the watchers in whose lists it moves."""
    key, watchers_key = ConversationKey(conversation_id), WatchersKey(conversation_id)
    if watchers := WATCHERS.get(apply, watchers_key):
        before = CONVERSATIONS.get(apply, key)
        for user in watchers:
            if (place := place_in_list(conversation, user)) != place_in_list(before, user):
                apply.send(partition_of(user), encode(ConversationMoved(user, conversation_id, place)))
        remaining = tuple(user for user in watchers if find_member(conversation, user))
        if not remaining:
            WATCHERS.delete(apply, watchers_key)
        elif remaining != watchers:
            WATCHERS.put(apply, watchers_key, remaining)
    if conversation is None:
        CONVERSATIONS.delete(apply, key)
    else:
        CONVERSATIONS.put(apply, key, conversation)


def watch_conversation(apply: Apply, _: int, message: WatchConversation) -> None:
    user, key = message.user, WatchersKey(message.conversation)
    conversation = CONVERSATIONS.get(apply, ConversationKey(message.conversation))
    watchers = WATCHERS.get(apply, key) or ()
    if find_member(conversation, user) and user not in watchers:
        WATCHERS.put(apply, key, (*watchers, user))
    moved = ConversationMoved(user, message.conversation, place_in_list(conversation, user))
    apply.send(partition_of(user), encode(moved))


# --- the user's partition ------------------------------------------------------------------------------
def note_membership(apply: Apply, user: int, conversation_id: int) -> None:
    """Watch a new conversation of a long list, or all of them if the list has become long."""
    if LONG_LISTS.has(apply, LongListKey(user)):
        _watch(apply, user, conversation_id)
    elif apply.level >= Level.VERSION_1_3 and any(
        islice(MEMBERSHIPS.scan(apply, user), LONG_LIST_MIN - 1, None)
    ):
        LONG_LISTS.put(apply, LongListKey(user), LongList())
        apply.add_work(encode(WatchConversations(user, 0)))


def watch_conversations(apply: Apply, work: WatchConversations) -> WatchConversations | None:
    user = work.user
    if not LONG_LISTS.has(apply, LongListKey(user)):
        return None
    scan = MEMBERSHIPS.scan(apply, user, beyond=MembershipKey(user, work.beyond))
    conversation_ids = [key.conversation for key, _ in islice(scan, PLACES_AT_ONCE)]
    for conversation_id in conversation_ids:
        _watch(apply, user, conversation_id)
    if len(conversation_ids) == PLACES_AT_ONCE:
        return WatchConversations(user, conversation_ids[-1])
    LONG_LISTS.put(apply, LongListKey(user), LongList(is_complete=True))
    return None


def _watch(apply: Apply, user: int, conversation_id: int) -> None:
    _move(apply, user, conversation_id, ListPlace(UNSORTED, conversation_id))
    apply.send(partition_of(conversation_id), encode(WatchConversation(conversation_id, user)))


def conversation_moved(apply: Apply, _: int, message: ConversationMoved) -> None:
    if LONG_LISTS.has(apply, LongListKey(message.user)):
        before = _move(apply, message.user, message.conversation, message.place)
        if before is None or before.section != UNSORTED:  # Clients may have read the list too early.
            changes.announce(apply, changes.ConversationArranged(message.conversation, message.user))


def _move(apply: Apply, user: int, conversation_id: int, place: ListPlace | None) -> ListPlace | None:
    """Give the conversation this place, and return its previous one."""
    key = ListPlaceKey(user, conversation_id)
    if before := LIST_PLACES.get(apply, key):
        LIST_ENTRIES.delete(apply, ListEntryKey(user, before.section, before.newest))
    if place:
        LIST_ENTRIES.put(apply, ListEntryKey(user, place.section, place.newest), conversation_id)
        LIST_PLACES.put(apply, key, place)
    elif before:
        LIST_PLACES.delete(apply, key)
    return before


def delete_list_piece(apply: Apply, user: int) -> bool:
    """Delete a part of a deleted account's long list. Returns whether it had none."""
    if not LONG_LISTS.has(apply, LongListKey(user)):
        return True
    for key, _ in list(islice(LIST_PLACES.scan(apply, user), PLACES_AT_ONCE)):
        if apply.has_room(3):
            _move(apply, user, key.conversation, None)
    if not any(LIST_PLACES.scan(apply, user)):
        LONG_LISTS.delete(apply, LongListKey(user))
    return False


_Functions = dict[type, Callable[..., Any]]
MESSAGES: Final[_Functions] = {WatchConversation: watch_conversation, ConversationMoved: conversation_moved}
WORK: Final[_Functions] = {WatchConversations: watch_conversations}

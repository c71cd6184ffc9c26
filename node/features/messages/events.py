"""Events about messages, for the members of their conversation. Pure."""

from typing import Final

import msgspec

from cluster.partition.commands import Refused
from node.features.live_events.event_types import EventType, View
from node.features.messages.reads import Listed, find_conversation, find_readable, has_message, is_hidden
from node.runtime.text_input import cut
from node.social import changes
from node.social.conversation_rows import (
    ACCEPTED,
    CONVERSATIONS,
    DECLINED,
    MESSAGES_SENT,
    ConversationKey,
    MessageKey,
    find_member,
    messaging_of,
)
from node.social.people import ShortUser, short_users
from node.social.visibility import muted
from storage.ids import time_of
from storage.rows import Reader

TEXT_MAX: Final = 200  # characters; clients get the whole message with GET

Change = (
    changes.MessageSent
    | changes.MessageWithdrawn
    | changes.MessageChanged
    | changes.MessagesRead
    | changes.ConversationChanged
)


class MessageEvent(msgspec.Struct, frozen=True):
    """Somebody in a conversation, perhaps the user on another device, has sent a message."""

    conversation_id: str
    message_id: str
    number: int
    user: ShortUser
    text: str  # the beginning
    # No sound and no banner: the sender is a stranger who waits for an answer, or somebody is muted.
    silent: bool


class MessageDeletedEvent(msgspec.Struct, frozen=True):
    conversation_id: str
    message_id: str


class MessagesReadEvent(msgspec.Struct, frozen=True):
    """The user has read messages on another device, or somebody else has and shows it."""

    conversation_id: str
    user_id: str
    number: int  # of the last message that was read


class ConversationEvent(msgspec.Struct, frozen=True):
    """Its members, its name, or the text or likes of a message have changed, or what the user decided."""

    conversation_id: str


def _members(rows: Reader, change: Change) -> tuple[int, ...]:
    conversation = CONVERSATIONS.get(rows, ConversationKey(change.conversation))
    return tuple(member.user for member in conversation.members) if conversation else ()


def _user(_: Reader, change: changes.ConversationArranged) -> tuple[int, ...]:
    return (change.user,)


def _find(view: View, conversation: int, viewer: int) -> Listed | None:
    """Return the conversation, unless the viewer may not see it any more, or has declined it."""
    try:
        listed = find_conversation(view.rows, conversation, viewer)
    except Refused:
        return None
    return None if listed.me.request_state == DECLINED else listed


def _sent(view: View, change: changes.MessageSent, viewer: int) -> MessageEvent | None:
    listed = _find(view, change.conversation, viewer)
    message = MESSAGES_SENT.get(view.rows, MessageKey(change.conversation, change.message))
    # Members of a conversation see each other, even if lists leave one of them out.
    is_seen = change.sender == viewer or not is_hidden(view.rows, viewer, change.sender)
    user = short_users(view.rows, [change.sender], view.avatar_url).get(change.sender) if is_seen else None
    if listed is None or message is None or message.gone or not listed.shows(message) or user is None:
        return None
    is_muted = listed.me.muted_until_ms > time_of(change.message)
    is_own = change.sender == viewer
    silent = (
        is_own
        or is_muted
        or listed.me.request_state != ACCEPTED
        or bool(muted(view.rows, viewer, [change.sender]))
    )
    text = "" if message.event else cut(message.text, TEXT_MAX)
    return MessageEvent(
        str(change.conversation),
        str(change.message),
        message.number,
        user,
        text,
        silent or user.id == str(viewer),
    )


def _withdrawn(view: View, change: changes.MessageWithdrawn, viewer: int) -> MessageDeletedEvent | None:
    if not has_message(view.rows, viewer, change.conversation, change.message):
        return None
    if _find(view, change.conversation, viewer) is None:
        return None
    return MessageDeletedEvent(str(change.conversation), str(change.message))


def _read(view: View, change: changes.MessagesRead, viewer: int) -> MessagesReadEvent | None:
    listed = _find(view, change.conversation, viewer)
    reader = find_member(listed.conversation, change.user) if listed else None
    if reader is None or (change.user != viewer and is_hidden(view.rows, viewer, change.user)):
        return None
    hides = any(messaging_of(view.rows, user).hides_receipts for user in (viewer, change.user))
    if change.user != viewer and (hides or reader.request_state != ACCEPTED):
        return None
    return MessagesReadEvent(str(change.conversation), str(change.user), change.number)


def _changed(
    view: View, change: Change | changes.ConversationArranged, viewer: int
) -> ConversationEvent | None:
    return ConversationEvent(str(change.conversation)) if _find(view, change.conversation, viewer) else None


def _message_changed(view: View, change: changes.MessageChanged, viewer: int) -> ConversationEvent | None:
    if change.liker and is_hidden(view.rows, viewer, change.liker):
        return None
    is_readable = find_readable(view.rows, viewer, change.conversation, change.message) is not None
    return _changed(view, change, viewer) if is_readable else None


EVENT_TYPES: Final = (
    EventType("message", changes.MessageSent, _members, _sent),
    EventType("message_deleted", changes.MessageWithdrawn, _members, _withdrawn),
    EventType("messages_read", changes.MessagesRead, _members, _read, has_secret_time=True),
    EventType("conversation", changes.ConversationChanged, _members, _changed),
    EventType("conversation", changes.ConversationArranged, _user, _changed),
    EventType("conversation", changes.MessageChanged, _members, _message_changed),
)

"""Conversations and messages as the API and the web app show them to one of their members."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final, Literal

import msgspec

from cluster.clock import now_ms
from node.features.accounts import mention_reads
from node.features.messages.attachments import AttachedView, view_attachment
from node.features.messages.reads import (
    Allowance,
    Listed,
    UnreadConversations,
    conversation_page,
    count_requests,
    find_conversation,
    find_message,
    is_hidden,
    last_message,
    likers,
    name_of,
    photos_of,
    unread_conversations,
    unread_count,
    unread_messages,
)
from node.features.posts.reply_photos import MessagePhoto as MessagePhoto
from node.features.posts.reply_photos import photo_views
from node.features.posts.viewing import signed_urls
from node.http.pagination import PAGE_LIMIT, ListCursors
from node.runtime.node import ReadNode
from node.social.conversation_rows import (
    ACCEPTED,
    MESSAGING,
    REQUESTED,
    UNMARKED,
    Message,
    MessagingKey,
    is_covered,
    marks_of,
    messaging_of,
    unread,
)
from node.social.people import ShortUser, rfc3339, short_users
from storage.ids import time_of
from storage.rows import Reader

Event = Literal["created", "added", "left", "removed", "renamed"]
COUNTED_MAX: Final = 99  # unread conversations; more are shown as "99+"


class MessageView(msgspec.Struct, frozen=True):
    """A message as one member sees it."""

    id: str
    conversation_id: str
    number: int  # counts the messages of a conversation
    user: ShortUser | None  # null for an account that was deleted, or is hidden from the reader
    text: str
    photos: tuple[MessagePhoto, ...]
    attachment: AttachedView | None
    # What happened in the group, in place of a content; `about`: who was added or removed.
    event: Event | None
    about: tuple[ShortUser, ...]
    deleted: bool  # for everyone, or removed by moderators
    created_at: str
    unlinked_mentions: tuple[str, ...] = ()  # names in the text that belong to somebody else by now
    edited_at: str | None = None
    like_count: int = 0


class ConversationMember(msgspec.Struct, frozen=True):
    user: ShortUser
    # The number of the last message that this member has read; null if they or the reader hide it, and for
    # somebody who has not accepted the conversation.
    read: int | None


class ConversationView(msgspec.Struct, frozen=True):
    id: str
    is_group: bool
    name: str  # of a group; may be empty
    members: tuple[ConversationMember, ...]  # without the reader; the first one may remove others
    unread: int
    request: bool  # it waits until the reader accepts it
    muted: bool
    may_remove: bool  # the reader can remove members
    last_message: MessageView | None
    updated_at: str


class Conversations(msgspec.Struct, frozen=True):
    conversations: tuple[ConversationView, ...]  # the newest message first
    next_cursor: str | None
    unread: int  # conversations with unread messages, without requests and muted ones; at most 99
    requests: int  # that wait; at most 99
    unread_with_requests: int = 0  # like `unread`; the number in the navigation


def view_conversations(
    node: ReadNode, rows: Reader, viewer: int, conversations: Sequence[Listed]
) -> list[ConversationView]:
    """Return the views of conversations that are visible to the viewer."""
    users = {member.user for listed in conversations for member in listed.conversation.members}
    lasts = [last_message(rows, listed) for listed in conversations]
    named = {user for _, message in filter(None, lasts) for user in (message.sender, *message.about)}
    shown = _shown(node, rows, viewer, users | named)
    hide_receipts = _receipts_hidden(rows, viewer, users)
    now, finding, counting = now_ms(), Allowance(), Allowance()
    views = []
    for entry, last in zip(conversations, lasts, strict=True):
        conversation, me = entry.conversation, entry.me
        is_unread = unread(conversation, me) and any(
            unread_messages(rows, viewer, entry, finding, of_muted=True)
        )
        members = tuple(
            ConversationMember(
                shown[member.user],
                None if hide_receipts(member.user) or member.request_state != ACCEPTED else member.read,
            )
            for member in conversation.members
            if member.user != viewer and member.user in shown
        )
        views.append(
            ConversationView(
                id=str(entry.id),
                is_group=conversation.is_group,
                name=name_of(rows, entry),
                members=members,
                unread=unread_count(rows, entry, counting) if is_unread else 0,
                request=me.request_state == REQUESTED,
                muted=me.muted_until_ms > now,
                may_remove=conversation.is_group and conversation.members[0].user == viewer,
                last_message=_view_message(node, rows, viewer, entry.id, *last, shown) if last else None,
                updated_at=rfc3339(time_of(last[0] if last else conversation.newest)),
            )
        )
    return views


def _shown(node: ReadNode, rows: Reader, viewer: int, users: Iterable[int]) -> dict[int, ShortUser]:
    views = short_users(rows, users, node.avatar_url)
    return {user: view for user, view in views.items() if user == viewer or not is_hidden(rows, viewer, user)}


def _receipts_hidden(rows: Reader, viewer: int, users: Iterable[int]) -> Callable[[int], bool]:
    """Whoever hides what they have read does not see that of others either."""
    if messaging_of(rows, viewer).hides_receipts:
        return lambda user: True
    settings = MESSAGING.get_many(rows, [MessagingKey(user) for user in users])
    hiding = {key.user for key, messaging in settings.items() if messaging.hides_receipts}
    return hiding.__contains__


def view_messages(
    node: ReadNode, rows: Reader, viewer: int, conversation: int, messages: Sequence[tuple[int, Message]]
) -> list[MessageView]:
    """Return the messages that the viewer sees, in the same order."""
    users = {user for _, message in messages for user in (message.sender, *message.about)}
    shown = _shown(node, rows, viewer, users)
    return [
        _view_message(node, rows, viewer, conversation, message_id, message, shown)
        for message_id, message in messages
    ]


def _view_message(
    node: ReadNode,
    rows: Reader,
    viewer: int,
    conversation: int,
    message_id: int,
    message: Message,
    shown: dict[int, ShortUser],
) -> MessageView:
    sender = shown.get(message.sender)
    has_content = not message.gone and sender is not None
    attached, text = (message.attachment, message.text) if has_content else (None, "")
    marks = marks_of(rows, conversation, message_id) if has_content else UNMARKED
    covered = bool(message.photos) and is_covered(rows, conversation, message_id)
    return MessageView(
        id=str(message_id),
        conversation_id=str(conversation),
        number=message.number,
        user=sender,
        text=text,
        unlinked_mentions=mention_reads.in_fixed_text(rows, node.find_user, message_id, text),
        photos=view_photos(node, rows, viewer, message_id, message, covered=covered) if has_content else (),
        attachment=view_attachment(node, rows, viewer, attached) if attached else None,
        event=msgspec.convert(message.event, Event) if message.event else None,
        about=tuple(shown[user] for user in message.about if user in shown),
        deleted=bool(message.gone),
        created_at=rfc3339(time_of(message_id)),
        edited_at=rfc3339(marks.edited_ms) if marks.edited_ms else None,
        like_count=len(likers(rows, viewer, marks)),
    )


def view_photos(
    node: ReadNode, rows: Reader, viewer: int, message_id: int, message: Message, *, covered: bool = False
) -> tuple[MessagePhoto, ...]:
    """Return the photos of a message, with URLs that are signed for the viewer."""
    return photo_views(signed_urls(node), viewer, photos_of(rows, message_id, message), is_covered=covered)


def read_unread(node: ReadNode, rows: Reader, viewer: int) -> UnreadConversations:
    compute = partial(unread_conversations, viewer, COUNTED_MAX)
    return node.hot.values_for(rows).get(rows, ("unread conversations", viewer), compute)


def read_list(
    node: ReadNode,
    rows: Reader,
    viewer: int,
    cursor: str | None = None,
    limit: int | None = None,
    *,
    requests: bool = False,
) -> Conversations:
    """Return a page of the viewer's conversations, or of the requests. Raises Problem invalid_cursor."""
    cursors = ListCursors(node.cursors, f"conversations/{requests}", viewer)
    after = cursors.position(cursor, int)
    page = conversation_page(rows, viewer, after, limit or PAGE_LIMIT, requests=requests)
    waiting, now = read_unread(node, rows, viewer), now_ms()
    count = partial(count_requests, user=viewer, at_most=COUNTED_MAX)
    return Conversations(
        tuple(view_conversations(node, rows, viewer, page.conversations)),
        cursors.next(page.after),
        waiting.count_at(now, COUNTED_MAX),
        node.hot.values_for(rows).get(rows, ("message requests", viewer), count),
        waiting.count_at(now, COUNTED_MAX, requests=True),
    )


def read_message(
    node: ReadNode, rows: Reader, viewer: int, conversation_id: int, message_id: int
) -> MessageView:
    """Raises Refused `not_found`."""
    message = find_message(rows, find_conversation(rows, conversation_id, viewer), message_id)
    return view_messages(node, rows, viewer, conversation_id, [(message_id, message)])[0]


def read_conversation(node: ReadNode, rows: Reader, viewer: int, conversation_id: int) -> ConversationView:
    """Raises Refused `not_found`."""
    listed = find_conversation(rows, conversation_id, viewer)
    return view_conversations(node, rows, viewer, [listed])[0]

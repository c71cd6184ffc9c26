"""Edits, likes and bookmarks of messages. Their row is next to the message, and ends with it."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.messages.photo_commands import replace_photos
from node.social import changes, legal_copies
from node.social.conversation_rows import (
    MESSAGE_MARKS,
    MESSAGES_SENT,
    REPORTED_MESSAGES,
    TEXT_MAX,
    UNMARKED,
    Conversation,
    Message,
    MessageKey,
    MessageMarks,
    MessageMarksKey,
    ReportedMessageKey,
    find_member,
    find_reported,
    last_shown,
    marks_of,
    require_member,
    require_message,
)
from node.social.legal_rows import CHANGED
from node.social.media import check_text
from node.social.published_texts import UnreviewedProse

replace = msgspec.structs.replace


class EditMessage(msgspec.Struct, array_like=True, frozen=True, tag=2252):
    """Replaces the text. Refused `not_found`, `forbidden`, `invalid_field`."""

    user: int
    conversation: int
    message: int
    text: UnreviewedProse


class MarkMessage(msgspec.Struct, array_like=True, frozen=True, tag=2253):
    """Sets or removes a member's like and bookmark; None changes nothing. Refused `not_found`."""

    user: int
    conversation: int
    message: int
    is_liked: bool | None = None
    is_saved: bool | None = None


def edit_message(apply: Apply, command: EditMessage, photos: tuple[int, ...] | None = None) -> None:
    """Other servers can also replace the `photos`, unless a report needs them."""
    conversation_id, message_id = command.conversation, command.message
    _, message = _require_content(apply, command)
    if message.sender != command.user:
        raise Refused("forbidden", f"message {message_id} is not yours")
    if photos is None or find_reported(apply, message_id):
        photos = message.photos
    if not (command.text.strip() or photos or message.attachment):
        raise Refused("invalid_field", f"text: empty, want 1 to {TEXT_MAX} characters")
    check_text("text", command.text, TEXT_MAX)
    if (command.text, photos) == (message.text, message.photos):
        return
    legal_copies.keep_message(apply, conversation_id, message_id, message.sender, message.text, CHANGED)
    edited = replace(message, text=command.text, photos=photos)
    replace_photos(apply, message.sender, message_id, message.photos, photos)
    MESSAGES_SENT.put(apply, MessageKey(conversation_id, message_id), edited)
    _show_moderators(apply, message_id, edited)
    marks = marks_of(apply, conversation_id, message_id)
    put_marks(apply, conversation_id, message_id, replace(marks, edited_ms=apply.now))
    changes.announce_to_some_members(apply, changes.MessageChanged(conversation_id, message_id))


def _show_moderators(apply: Apply, message_id: int, edited: Message) -> None:
    """Put the present text after the reported one, because later reports join the same case. Refusing the
    edit would reveal the report."""
    if reported := find_reported(apply, message_id):
        places = [at for at, (copied, _) in enumerate(reported.messages) if copied == message_id]
        before, after = reported.messages[: places[0] + 1], reported.messages[places[-1] + 1 :]
        reported = replace(reported, messages=(*before, (message_id, edited), *after))
        REPORTED_MESSAGES.put(apply, ReportedMessageKey(apply.partition, message_id), reported)


def mark_message(apply: Apply, command: MarkMessage) -> None:
    conversation, _ = _require_content(apply, command)

    def changed(users: tuple[int, ...], is_set: bool | None) -> tuple[int, ...]:
        """Former members are dropped, so that the row stays small."""
        if is_set is None or is_set == (command.user in users):
            return users
        others = tuple(user for user in users if user != command.user and find_member(conversation, user))
        return (command.user, *others) if is_set else others

    before = marks_of(apply, command.conversation, command.message)
    after = replace(
        before,
        liked_by=changed(before.liked_by, command.is_liked),
        saved_by=changed(before.saved_by, command.is_saved),
    )
    put_marks(apply, command.conversation, command.message, after)
    if after.liked_by != before.liked_by:
        change = changes.MessageChanged(command.conversation, command.message, liker=command.user)
        changes.announce_to_some_members(apply, change)


def _require_content(apply: Apply, command: EditMessage | MarkMessage) -> tuple[Conversation, Message]:
    conversation, me = require_member(apply, command.conversation, command.user)
    message = require_message(apply, command.conversation, me, command.message)
    if (
        conversation.blocked_by
        or message.gone
        or message.event
        or message.number > last_shown(conversation, me)
    ):
        raise Refused("not_found", f"there is no message {command.message}")
    return conversation, message


def put_marks(apply: Apply, conversation_id: int, message_id: int, marks: MessageMarks) -> None:
    if marks == marks_of(apply, conversation_id, message_id):
        return
    if marks == UNMARKED:
        MESSAGE_MARKS.delete(apply, MessageMarksKey(conversation_id, message_id))
    else:
        MESSAGE_MARKS.put(apply, MessageMarksKey(conversation_id, message_id), marks)


def forget_marks(apply: Apply, key: MessageKey, user: int) -> None:
    """Remove the like and the bookmark of a deleted account."""
    marks = marks_of(apply, key.conversation, key.message)
    liked_by, saved_by = (
        tuple(other for other in users if other != user) for users in (marks.liked_by, marks.saved_by)
    )
    put_marks(apply, key.conversation, key.message, replace(marks, liked_by=liked_by, saved_by=saved_by))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {EditMessage: edit_message, MarkMessage: mark_message}

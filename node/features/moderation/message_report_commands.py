"""Reports of messages to the moderators.

Moderators see a message only if a member of its conversation reports it, and then with the messages around
it. They are copied at the moment of the report, so that deleting them hides nothing. The copy is deleted with
its case.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.messages import photo_commands
from node.features.messages.commands import erase
from node.features.moderation import report_commands
from node.features.moderation.case_commands import ForgetReportedMessage, ReportGone
from node.features.posts.held_comment_commands import TEXT_KEPT, CommentHeld
from node.social import changes
from node.social.conversation_rows import (
    CONVERSATIONS,
    DELETED,
    MESSAGES_SENT,
    REMOVED,
    REPORTED_MESSAGES,
    ConversationKey,
    Message,
    MessageKey,
    ReportedMessage,
    ReportedMessageKey,
    find_member,
)
from node.social.findings import MESSAGE, REPORT, Finding, send_finding
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import Reader

AROUND: Final = 10  # messages before the reported one, and after it, that moderators see
AROUND_TEXT_MAX: Final = 1000  # characters of each of them, so that the copy stays small

replace = msgspec.structs.replace


class ReportMessage(msgspec.Struct, array_like=True, frozen=True, tag=820):
    """`MakeReport` for a message: sent to the reporter's partition."""

    user: int
    conversation: int
    message: int
    category: str
    text: str


class MessageReported(msgspec.Struct, array_like=True, frozen=True, tag=820):
    """Sent to the conversation's partition."""

    by: int
    conversation: int
    message: int
    category: str
    text: str


class ModerateMessage(msgspec.Struct, array_like=True, frozen=True, tag=821):
    """The decision of moderators about a reported message."""

    message: int
    sender: int
    decision: int  # 0: another one was undone
    gone: str  # REMOVED, DELETED, or empty: it is shown again


def report_message(apply: Apply, command: ReportMessage) -> None:
    if report_commands.record(apply, command.user, MESSAGE, command.message, command.category, command.text):
        reported = MessageReported(
            command.user, command.conversation, command.message, command.category, command.text
        )
        apply.send(partition_of(command.message), encode(reported))


def is_reportable(rows: Reader, conversation_id: int, message_id: int, by: int) -> bool:
    """Return whether the user can report this message: they see it, and it is by somebody else. Blocks do not
    count, because many people block somebody first, and report them then."""
    conversation = CONVERSATIONS.get(rows, ConversationKey(conversation_id))
    message = MESSAGES_SENT.get(rows, MessageKey(conversation_id, message_id))
    me = find_member(conversation, by)
    if me is None or message is None or message.event or message.gone:
        return False
    return message.sender != by and message.number > me.hidden


def message_reported(apply: Apply, _: int, report: MessageReported) -> None:
    conversation, message_id = report.conversation, report.message
    if not is_reportable(apply, conversation, message_id, report.by):
        apply.send(partition_of(report.by), encode(ReportGone(report.by, message_id, False)))
        return
    message = MESSAGES_SENT.get(apply, MessageKey(conversation, message_id))
    if message is None:
        raise AssertionError(f"message {message_id} can be reported, but has no row")
    key = ReportedMessageKey(apply.partition, message_id)
    if not REPORTED_MESSAGES.has(apply, key):
        me = find_member(CONVERSATIONS.get(apply, ConversationKey(conversation)), report.by)
        copied = _around(apply, conversation, message_id, message, me.hidden if me else message.number)
        REPORTED_MESSAGES.put(apply, key, ReportedMessage(conversation, message.sender, copied))
    send_finding(
        apply,
        Finding(MESSAGE, message_id, message.sender, REPORT, report.category, report.text, report.by),
    )


def _around(
    rows: Reader, conversation: int, message_id: int, message: Message, hidden: int
) -> tuple[tuple[int, Message], ...]:
    """Return the message with those around it that the reporter sees, the oldest first."""
    place = MessageKey(conversation, message_id)
    before = list(islice(MESSAGES_SENT.scan(rows, conversation, beyond=place), AROUND))
    after = list(islice(MESSAGES_SENT.scan(rows, conversation, beyond=place, reverse=True), AROUND))
    messages = [
        (key.message, _shortened(earlier)) for key, earlier in reversed(before) if earlier.number > hidden
    ]
    messages.append((message_id, message))
    return (*messages, *((key.message, _shortened(later)) for key, later in after))


def _shortened(message: Message) -> Message:
    return replace(message, text=message.text[:AROUND_TEXT_MAX])


def moderate_message(apply: Apply, _: int, message: ModerateMessage) -> None:
    reported = REPORTED_MESSAGES.get(apply, ReportedMessageKey(apply.partition, message.message))
    if reported is None or reported.sender != message.sender:
        return
    key = MessageKey(reported.conversation, message.message)
    stored = MESSAGES_SENT.get(apply, key)
    copy = next(seen for message_id, seen in reported.messages if message_id == message.message)
    if message.decision:  # the notice about the decision shows its author what it is about
        before = stored.gone if stored else DELETED
        held = CommentHeld(message.sender, message.decision, message.message, copy.text[:TEXT_KEPT], before)
        apply.send(partition_of(message.sender), encode(held))
    if stored is None or stored.gone in (DELETED, message.gone):
        return
    if message.gone == DELETED:
        if not message.decision and stored.gone != REMOVED:
            return  # the decision was undone before the time for an appeal was over
        erase(apply, reported.conversation, message.message, stored)
        return
    MESSAGES_SENT.put(apply, key, replace(stored, gone=message.gone))
    changes.announce(apply, changes.MessageWithdrawn(reported.conversation, message.message))


def forget_reported_message(apply: Apply, _: int, message: ForgetReportedMessage) -> None:
    """Delete the copy of a message whose case is deleted, and its photos, if the message is gone."""
    key = ReportedMessageKey(apply.partition, message.message)
    reported = REPORTED_MESSAGES.get(apply, key)
    if reported is None:
        return
    REPORTED_MESSAGES.delete(apply, key)
    stored = MESSAGES_SENT.get(apply, MessageKey(reported.conversation, message.message))
    if stored is None or stored.gone == DELETED:
        copy = next(seen for message_id, seen in reported.messages if message_id == message.message)
        photo_commands.drop_photos(apply, reported.sender, message.message, copy.photos)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {ReportMessage: report_message}
MESSAGES: Final[_Functions] = {
    MessageReported: message_reported,
    ModerateMessage: moderate_message,
    ForgetReportedMessage: forget_reported_message,
}

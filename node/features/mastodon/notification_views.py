"""Notifications and conversations, as apps expect them."""

from typing import Any

from msgspec import Raw

from cluster.partition.commands import Refused
from node.features.mastodon.entities import Attachment, AttachmentMeta, Size, Status, StatusMention
from node.features.mastodon.notification_reads import Event
from node.features.mastodon.rendering import Rendering
from node.features.messages.reads import find_conversation
from node.features.messages.views import (
    ConversationView,
    MessagePhoto,
    MessageView,
    read_message,
    view_conversations,
)
from node.social.conversation_rows import DECLINED
from node.social.people import rfc3339
from storage.ids import time_of


def notification(rendering: Rendering, event: Event) -> dict[str, Any] | None:
    """Return None if the reader may not see its status any more."""
    shown: dict[str, Any] = {
        "id": str(event.id),
        "type": event.type,
        "created_at": rfc3339(time_of(event.id)),
        "account": Raw(rendering.author(event.user)),
    }
    if event.conversation:
        message = read_message(rendering.node, rendering.rows, rendering.viewer, event.conversation, event.id)
        shown["status"] = message_status(rendering, message, [rendering.viewer])
    elif event.comment:
        shown["status"] = rendering.comment(event.post, event.comment)
    elif event.post:
        shown["status"] = rendering.post(event.post)
    return None if shown.get("status", "") is None else shown


def conversation(rendering: Rendering, view: ConversationView) -> dict[str, Any]:
    members, last = [int(member.user.id) for member in view.members], view.last_message
    return {
        "id": view.id,
        "unread": view.unread > 0,
        "accounts": rendering.accounts(members or [rendering.viewer], lists=False),
        "last_status": message_status(rendering, last, [*members, rendering.viewer]) if last else None,
    }


def conversation_update(conversation_id: int, rendering: Rendering) -> dict[str, Any] | None:
    """Return a conversation for a stream; None if the reader has declined it, or may not see it."""
    try:
        listed = find_conversation(rendering.rows, conversation_id, rendering.viewer)
    except Refused:
        return None
    if listed.me.request_state == DECLINED:
        return None
    return conversation(
        rendering, view_conversations(rendering.node, rendering.rows, rendering.viewer, [listed])[0]
    )


def message_status(rendering: Rendering, message: MessageView, members: list[int]) -> Status | None:
    """Return a message as a direct status that mentions the other members."""
    if message.user is None:
        return None
    sender, url = int(message.user.id), f"{rendering.base}/messages/{message.conversation_id}"
    others = rendering.accounts([member for member in members if member != sender], lists=False)
    uri = rendering.origin(rendering.rows, int(message.id), f"{url}#{message.id}").id
    return Status(
        id=message.id, uri=uri, url=url, created_at=message.created_at, visibility="direct",
        content=rendering.html(message.text, (), message.unlinked_mentions),
        account=Raw(rendering.author(sender)),
        mentions=tuple(StatusMention(other.id, other.username, other.acct, other.url) for other in others),
        media_attachments=tuple(_photo(rendering.base, photo) for photo in message.photos if photo.large_url),
        favourited=False, reblogged=False, bookmarked=False, muted=False,
    )  # fmt: skip


def _photo(base: str, photo: MessagePhoto) -> Attachment:
    large, small = (
        base + url if url and url[0] == "/" else url for url in (photo.large_url, photo.small_url)
    )
    size = Size(
        photo.width, photo.height, f"{photo.width}x{photo.height}", photo.width / max(photo.height, 1)
    )
    return Attachment(photo.id, "image", large, small, AttachmentMeta(size, size), photo.alt or None, None)

"""Notifications and conversations, as apps expect them."""

from typing import Any

from msgspec import Raw

from cluster.partition.commands import Refused
from node.features.mastodon.direct_statuses import Thread, direct_status, is_listed
from node.features.mastodon.notification_reads import Event
from node.features.mastodon.rendering import Rendering
from node.features.messages.reads import find_conversation, find_readable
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
        located = find_readable(
            rendering.rows, rendering.viewer, event.conversation, event.comment or event.id
        )
        shown["status"] = direct_status(rendering, located) if located else None
    elif event.comment:
        shown["status"] = rendering.comment(event.post, event.comment)
    elif event.post:
        shown["status"] = rendering.post(event.post)
    return None if shown.get("status", "") is None else shown


def conversation_update(conversation_id: int, rendering: Rendering) -> dict[str, Any] | None:
    """Return a conversation for a stream; None if the reader has declined it, or may not see it."""
    try:
        listed = find_conversation(rendering.rows, conversation_id, rendering.viewer)
    except Refused:
        return None
    return Thread(rendering, listed).conversation() if is_listed(rendering, listed) else None

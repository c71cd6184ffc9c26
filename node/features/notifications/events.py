"""Events about notifications, and about what was read of them. Pure.

Likes, comments and followers have events of their own (`live_events/social_events.py`).
"""

from typing import Final

import msgspec

from node.features.live_events.event_types import EventType, View
from node.features.notifications.groups import count_unread
from node.features.notifications.reads import OF_OTHERS, find_notified
from node.social import changes
from node.social.people import ShortUser
from storage.rows import Reader


class NotificationEvent(msgspec.Struct, frozen=True):
    """A new notification, with its `id` and `type` in `GET /v1/notifications`."""

    id: str
    type: str
    user: ShortUser
    post_id: str | None
    impersonal: bool  # `user` is the reader, and has not acted


class ReadEvent(msgspec.Struct, frozen=True):
    """The user has read notifications on one of their devices."""

    unread_count: int


def _user(_: Reader, change: changes.Notified | changes.NotificationsRead) -> tuple[int, ...]:
    return (change.user,)


def _notified(view: View, change: changes.Notified, viewer: int) -> NotificationEvent | None:
    notification = find_notified(view.rows, viewer, change.notification)
    user = view.person(notification.user, viewer) if notification else None
    if notification is None or user is None:
        return None
    post_id = str(notification.post) if notification.post else None
    kind = notification.kind
    return NotificationEvent(str(change.notification), kind, user, post_id, impersonal=kind not in OF_OTHERS)


def _read(view: View, _: changes.NotificationsRead, viewer: int) -> ReadEvent:
    return ReadEvent(count_unread(view.rows, viewer))


EVENT_TYPES: Final = (
    EventType("notification", changes.Notified, _user, _notified),
    EventType("notifications_read", changes.NotificationsRead, _user, _read),
)

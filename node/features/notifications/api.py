"""Notifications: the list, one by one or grouped, and what of it was read."""

import msgspec

from node.features.notifications import actions
from node.features.notifications.groups import count_unread
from node.features.notifications.views import LIST, NotificationView, find_entries, find_notifications
from node.features.posts.views import Renderer
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node, ReadNode
from storage.rows import Reader

routes = Routes("notifications")


class NotificationQuery(PageQuery, frozen=True):
    grouped: bool = False  # one entry for the likes of a post, and for the new followers, of one day


class Unread(msgspec.Struct, frozen=True):
    unread_count: int  # entries of the grouped list; at most 100 are counted


class NewestRead(Body, frozen=True):
    """Without fields: all notifications."""

    up_to: str | None = None  # the newest one that was shown
    user_id: str | None = None  # only those caused by this user


class Notifications(msgspec.Struct, frozen=True):
    notifications: tuple[NotificationView, ...]
    next_cursor: str | None


@routes.add(
    "GET", "/v1/notifications", "New followers, likes, comments, and removals by admins, newest first",
    query=NotificationQuery, answers={200: Notifications}, problems=("invalid_cursor",),
)  # fmt: skip
def notifications(
    node: ReadNode, rows: Reader, viewer: int, query: NotificationQuery, page: Page
) -> Response:
    find = find_entries if query.grouped else find_notifications
    views, last = find(rows, node.get(Renderer), viewer, page.open(LIST, int), page.limit)
    return render(Notifications(views, page.seal(last)))


@routes.add("GET", "/v1/notifications/unread", "The number of unread notifications", answers={200: Unread})
def unread(rows: Reader, viewer: int) -> Response:
    return render(Unread(count_unread(rows, viewer)))


@routes.add(
    "PUT", "/v1/notifications/read", "Mark notifications as read, on all devices",
    body=NewestRead, answers={200: Unread}, problems=("invalid_field", "conflict"),
)  # fmt: skip
async def mark_read(node: Node, caller: Caller, body: NewestRead) -> Response:
    up_to = 0 if body.up_to is None else checked_id("up_to", body.up_to)
    caused_by = 0 if body.user_id is None else checked_id("user_id", body.user_id)
    await actions.mark_read(caller, up_to, caused_by)
    with node.database.read() as rows:
        return render(Unread(count_unread(rows, caller.user)))

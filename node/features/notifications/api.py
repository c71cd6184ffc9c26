"""Notifications: the list, one by one or grouped, and what of it was read."""

import msgspec

from node.features.notifications.groups import Entry, count_unread
from node.features.notifications.read_mark_commands import ReadNotifications
from node.features.notifications.reads import notifications_page
from node.features.notifications.views import LIST, NotificationView, _views, find_entries
from node.features.posts.views import Renderer
from node.http.consistency import add_token
from node.http.pagination import PAGE_LIMIT, ListCursors, PageQuery
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from storage.ids import IdError, parse_id, partition_of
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
def notifications(node: ReadNode, rows: Reader, viewer: int, query: NotificationQuery) -> Response:
    cursors = ListCursors(node.cursors, LIST, viewer)
    after = cursors.position(query.cursor, int)
    find = find_entries if query.grouped else find_notifications
    found, last = find(rows, node.get(Renderer), viewer, after, query.limit or PAGE_LIMIT)
    return render(Notifications(found, cursors.next(last)))


@routes.add("GET", "/v1/notifications/unread", "The number of unread notifications", answers={200: Unread})
def unread(rows: Reader, viewer: int) -> Response:
    return render(Unread(count_unread(rows, viewer)))


@routes.add(
    "PUT", "/v1/notifications/read", "Mark notifications as read, on all devices",
    body=NewestRead, answers={200: Unread}, problems=("invalid_field", "conflict"),
)  # fmt: skip
async def mark_read(node: Node, request: Request, viewer: int, body: NewestRead) -> Response:
    up_to, by = (_id(name, getattr(body, name)) for name in ("up_to", "user_id"))
    home = partition_of(viewer)
    add_token(request, await node.database.do(home, ReadNotifications(viewer, up_to, by), grows=False))
    await node.database.visible(home)
    with node.database.read() as rows:
        return render(Unread(count_unread(rows, viewer)))


def _id(name: str, text: str | None) -> int:
    try:
        return 0 if text is None else parse_id(text)
    except IdError as error:
        raise Problem("invalid_field", f"{name}: {error}") from None


def find_notifications(
    rows: Reader, renderer: Renderer, user: int, after: int | None, limit: int
) -> tuple[tuple[NotificationView, ...], int | None]:
    """A page of notifications, and the position after which the next page begins; None at the end."""
    page = notifications_page(rows, user, after, limit)
    return _views(rows, renderer, user, [Entry(one, 0, False) for one in page.notifications]), page.after

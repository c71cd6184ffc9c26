"""Pagination of lists: the `cursor` and `limit` of requests, and the `next_cursor` of responses."""

from collections.abc import Callable
from typing import Annotated, Any, Final

import msgspec

from cluster.clock import now_s
from node.http.problems import Body
from node.http.request import Response, render
from node.runtime.cursors import Cursors
from node.runtime.node import ReadNode
from node.social.people import AvatarUrl, PeoplePage, UserView

PAGE_LIMIT: Final = 30  # items of a page, if neither the request nor the list says otherwise
Limit = Annotated[int, msgspec.Meta(ge=1, le=100)]


class PageQuery(Body, frozen=True):
    """Without a `limit`, each list has its own default."""

    cursor: str | None = None
    limit: Limit | None = None


class Users(msgspec.Struct, frozen=True):
    users: tuple[UserView, ...]
    next_cursor: str | None


class ListCursors:
    """The cursors of one list for one viewer. `name` identifies the list with its owner: `followers/123`."""

    def __init__(self, cursors: Cursors, name: str, viewer: int) -> None:
        self._cursors = cursors
        self._name = name
        self._viewer = viewer

    def position[T](self, cursor: str | None, kind: type[T]) -> T | None:
        """Return where the page begins; None for the first page. Raises Problem invalid_cursor."""
        if cursor is None:
            return None
        return self._cursors.open(cursor, kind, reader=self._viewer, name=self._name, now=now_s())

    def next(self, position: Any) -> str | None:
        """Return the `next_cursor` for the position after which the next page begins; None at the end."""
        if position is None:
            return None
        return self._cursors.seal(position, reader=self._viewer, name=self._name, now=now_s())


def render_people(
    node: ReadNode,
    viewer: int,
    query: PageQuery,
    name: str,
    page_of: Callable[[int | None, int, AvatarUrl], PeoplePage],
) -> Response:
    """Return a page of a list of users. `page_of` reads it, from a position and a limit."""
    cursors = ListCursors(node.cursors, name, viewer)
    after = cursors.position(query.cursor, int)
    page = page_of(after, query.limit or PAGE_LIMIT, node.avatar_url)
    return render(Users(page.users, cursors.next(page.after)))


class Page:
    """The page of a list that a request asks for. A handler takes it as `page`, if its query is a
    PageQuery."""

    def __init__(self, cursors: Cursors, viewer: int, query: PageQuery) -> None:
        self._cursors, self._viewer, self._query = cursors, viewer, query
        self.limit = query.limit or PAGE_LIMIT

    def open[T](self, name: str, kind: type[T]) -> T | None:
        """Return where the page begins, or None for the first one. `name` identifies the list with its owner,
        such as `followers/123`. Raises Problem invalid_cursor."""
        self._list = ListCursors(self._cursors, name, self._viewer)
        return self._list.position(self._query.cursor, kind)

    def seal(self, position: Any) -> str | None:
        """Return the `next_cursor` for the position after which the next page begins, or None at the end."""
        return self._list.next(position)

"""Posts whose photos the node fetches from another server: what became of them, and how to stop."""

from typing import Final, Literal, NamedTuple

import msgspec

from node.features.imports import linked_post_commands as linked_posts
from node.features.imports.linked_post_commands import FAILED, IMPORTED, WAITING, ClearLinkedPosts, LinkedPost
from node.http.consistency import add_token
from node.http.pagination import ListCursors, PageQuery
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.node import Node, ReadNode
from storage.ids import partition_of
from storage.rows import Reader

PAGE_LIMIT: Final = 100
NAMES: Final[dict[int, Literal["fetching", "imported", "failed"]]] = {
    WAITING: "fetching", IMPORTED: "imported", FAILED: "failed",
}  # fmt: skip
SHOWN_FIRST: Final = (FAILED, WAITING, IMPORTED)

routes = Routes("imports")


class LinkedItem(msgspec.Struct, frozen=True):
    key: str  # as in the plan
    name: str
    state: Literal["fetching", "imported", "failed"]
    post_id: str | None
    detail: str | None  # why it failed, or which photos are missing


class LinkedItems(msgspec.Struct, frozen=True):
    fetching: int  # posts that still wait
    items: tuple[LinkedItem, ...]  # failed ones first, then those that wait
    next_cursor: str | None


class Place(NamedTuple):
    state: int
    mark: bytes


@routes.add(
    "GET", "/v1/imports/linked", "Imported posts whose photos the node fetches, and the results of a week",
    query=PageQuery, answers={200: LinkedItems}, problems=("invalid_cursor",),
)  # fmt: skip
def linked(node: ReadNode, rows: Reader, viewer: int, query: PageQuery) -> Response:
    cursors = ListCursors(node.cursors, "linked imports", viewer)
    after = cursors.position(query.cursor, tuple[int, bytes])
    found, following = page(rows, viewer, Place(*after) if after else None, query.limit or PAGE_LIMIT)
    return render(LinkedItems(linked_posts.waiting_posts(rows, viewer), found, cursors.next(following)))


@routes.add(
    "DELETE", "/v1/imports/linked", "Stop fetching photos, and forget the results", answers={204: None}
)
async def clear(node: Node, request: Request, viewer: int) -> Response:
    await clear_all(node, request, viewer)
    return empty()


async def clear_all(node: Node, request: Request, viewer: int) -> None:
    is_empty = False
    while not is_empty:
        command = ClearLinkedPosts(viewer)
        done = await node.database.do(partition_of(viewer), command, bool, grows=False)
        add_token(request, done)
        is_empty = done.result


def page(
    rows: Reader, owner: int, after: Place | None, limit: int
) -> tuple[tuple[LinkedItem, ...], Place | None]:
    """Items after a place, and the place of the last one if there may be more."""
    found: list[tuple[int, bytes, LinkedPost]] = []
    for state in SHOWN_FIRST[SHOWN_FIRST.index(after.state) if after else 0 :]:
        beyond = after.mark if after and after.state == state else None
        some = linked_posts.linked_posts(rows, owner, state, beyond, limit - len(found))
        found += [(state, mark, post) for mark, post in some]
        if len(found) == limit:
            break
    items = tuple(
        LinkedItem(
            mark.hex(), post.name, NAMES[state], str(post.post) if post.post else None, post.reason or None
        )
        for state, mark, post in found
    )
    return items, Place(*found[-1][:2]) if len(found) == limit else None

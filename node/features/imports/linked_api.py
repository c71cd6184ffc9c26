"""Posts whose photos the node fetches from another server: what became of them, and how to stop."""

import msgspec

from node.features.imports import actions, linked_post_commands
from node.features.imports.views import PAGE_LIMIT, LinkedItem, Position, linked_page
from node.http.pagination import Page, PageQuery
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from storage.rows import Reader

routes = Routes("imports")


class LinkedItems(msgspec.Struct, frozen=True):
    fetching: int  # posts that still wait
    items: tuple[LinkedItem, ...]  # failed ones first, then those that wait
    next_cursor: str | None


@routes.add(
    "GET", "/v1/imports/linked", "Imported posts whose photos the node fetches, and the results of a week",
    query=PageQuery, answers={200: LinkedItems}, problems=("invalid_cursor",),
)  # fmt: skip
def linked(rows: Reader, viewer: int, query: PageQuery, page: Page) -> Response:
    after = page.open("linked imports", tuple[int, bytes])
    items, following = linked_page(
        rows, viewer, Position(*after) if after else None, query.limit or PAGE_LIMIT
    )
    return render(LinkedItems(linked_post_commands.waiting_posts(rows, viewer), items, page.seal(following)))


@routes.add(
    "DELETE", "/v1/imports/linked", "Stop fetching photos, and forget the results", answers={204: None}
)
async def clear(caller: Caller) -> Response:
    await actions.clear_linked_posts(caller)
    return empty()

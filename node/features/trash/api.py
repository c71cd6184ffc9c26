"""The trash: list it, put posts and albums into it, restore them, and delete them for good."""

from typing import Annotated, Final

import msgspec

from node.features.trash import actions
from node.features.trash.actions import Stamps
from node.features.trash.commands import Item
from node.features.trash.views import LIST_NAME, TrashAnswers, TrashList, trash_page, view_answers
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from storage.rows import Reader

IDS_MAX: Final = 1000  # of each kind in one request

Ids = Annotated[tuple[str, ...], msgspec.Meta(max_length=IDS_MAX)]

routes = Routes("trash")


class TrashChoice(Body, frozen=True):
    post_ids: Ids = ()  # posts and uploads
    album_ids: Ids = ()


class EmptyingChoice(TrashChoice, frozen=True):
    all: bool = False  # in place of ids: the whole trash


class RestoringChoice(EmptyingChoice, frozen=True):
    guest_links: bool = False  # let their guest links work again


def _items(body: TrashChoice) -> list[Item]:
    if not (body.post_ids or body.album_ids):
        whole = ", or all: true for the whole trash" if isinstance(body, EmptyingChoice) else ""
        raise Problem("invalid_field", f"post_ids: want at least one id here or in album_ids{whole}")
    return actions.items_of(
        [checked_id("post_ids", text) for text in body.post_ids],
        [checked_id("album_ids", text) for text in body.album_ids],
    )


def _items_or_all(body: EmptyingChoice) -> list[Item] | Stamps:
    if body.all and (body.post_ids or body.album_ids):
        raise Problem("invalid_field", "all: send either this or ids")
    return Stamps() if body.all else _items(body)


@routes.add(
    "GET", "/v1/trash", "Your trash, the items trashed last first", query=PageQuery,
    answers={200: TrashList}, problems=("invalid_cursor",),
)  # fmt: skip
def list_trash(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, page: Page) -> Response:
    listed, last = trash_page(node, rows, viewer, page.open(LIST_NAME, int), page.limit)
    return render(msgspec.structs.replace(listed, next_cursor=page.seal(last)))


@routes.add(
    "POST", "/v1/trash", "Move your posts, uploads and albums into the trash", body=TrashChoice,
    answers={200: TrashAnswers}, problems=("invalid_field", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def move_to_trash(caller: Caller, body: TrashChoice) -> Response:
    return render(view_answers(await actions.trash(caller, _items(body))))


@routes.add(
    "POST", "/v1/trash/restore", "Restore items from your trash", body=RestoringChoice,
    answers={200: TrashAnswers}, problems=("invalid_field", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def restore_from_trash(caller: Caller, body: RestoringChoice) -> Response:
    return render(
        view_answers(await actions.restore(caller, _items_or_all(body), with_links=body.guest_links))
    )


@routes.add(
    "POST", "/v1/trash/empty", "Delete items of your trash for good", body=EmptyingChoice,
    answers={200: TrashAnswers}, problems=("invalid_field", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def empty_trash(caller: Caller, body: EmptyingChoice) -> Response:
    return render(view_answers(await actions.empty(caller, _items_or_all(body))))

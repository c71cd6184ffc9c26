"""The pages of saved posts and collections, which work without scripts."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.posts import reads as post_pages
from node.features.posts.viewing import view_post
from node.features.posts.views import decode_post
from node.features.saved import actions
from node.features.saved.commands import NAME_MAX
from node.features.saved.reads import saved_of
from node.features.saved.rows import EVERYTHING
from node.features.saved.views import list_name, saved_page, view_collections
from node.http.idempotency import WITHDRAWAL_HEADER
from node.http.pagination import PAGE_LIMIT
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.lists import list_of
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import Web
from storage.rows import Reader

SAVED: Final = "/saved"

routes = Routes(WEB)


@routes.add("GET", SAVED, "All saved posts, and the collections")
def everything(node: Node, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    return _list(node, web, request, rows, EVERYTHING)


@routes.add("GET", f"{SAVED}/<id:collection_id>", "The posts of a collection")
def collection(node: Node, web: Web, request: Request, rows: Reader, collection_id: int) -> Response:
    return _list(node, web, request, rows, collection_id)


def _list(
    node: Node,
    web: Web,
    request: Request,
    rows: Reader,
    shown: int,
    error: Mistake | None = None,
    typed: str = "",
) -> Response:
    """Raises Problem not_found for an unknown collection."""
    overview = view_collections(node, rows, request.viewer)
    current = next((view for view in overview.collections if view.id == str(shown)), None)
    if shown != EVERYTHING and current is None:
        raise Problem("not_found")
    cursors, after = list_of(node, request, list_name(shown), int)
    posts, last = saved_page(node, rows, request.viewer, shown, after, PAGE_LIMIT)
    return web.page(
        request, "saved.html", 422 if error else 200, rows=rows, overview=overview, current=current,
        name_max=NAME_MAX, error=error, typed=typed,
        tiles=list(map(decode_post, posts)), cursor=cursors.next(last),
    )  # fmt: skip


@routes.add("POST", f"{SAVED}/<id:collection_id>", "Rename or delete a collection")
async def change_collection(caller: Caller, web: Web, request: Request, collection_id: int) -> Response:
    page = f"{SAVED}/{collection_id}"
    fields = await web.session_form(request, page, "saved_posts")
    if (step := fields.get("do")) in ("delete", "withdraw"):
        delete = actions.delete_collection if step == "delete" else actions.withdraw_collection
        await delete(caller, collection_id)
        return web.redirect(SAVED)
    try:
        await actions.rename_collection(caller, collection_id, fields.get("name", ""))
    except (Refused, Problem) as refusal:
        error = mistake_of(web.words(request), refusal, fields, "name")
        with caller.node.database.read() as rows:
            return _list(caller.node, web, request, rows, collection_id, error, fields.get("name", ""))
    return web.redirect(page)


# --- one post ------------------------------------------------------------------------------------------
@routes.add("GET", "/p/<id:post_id>/save", "Choose a collection for a post")
def choose(node: Node, web: Web, request: Request, post_id: int) -> Response:
    return _choice(node, web, request, post_id)


def _choice(
    node: Node, web: Web, request: Request, post_id: int, error: Mistake | None = None, typed: str = ""
) -> Response:
    viewer = request.viewer
    with node.database.read() as rows:
        post = view_post(node, rows, viewer, post_pages.post_page(rows, post_id, viewer))
        state = saved_of(rows, viewer, [post_id])
        overview = view_collections(node, rows, viewer)
        return web.page(
            request, "save.html", 422 if error else 200, rows=rows, view=post, overview=overview, error=error,
            name_max=NAME_MAX, into=str(state[post_id]) if post_id in state else None, typed=typed,
        )  # fmt: skip


@routes.add("POST", "/p/<id:post_id>/save", "Save a post, move it to a collection, or remove it")
async def save(caller: Caller, web: Web, request: Request, post_id: int) -> Response:
    page = f"/p/{post_id}/save"
    fields = await web.session_form(request, page, "save_post", once=caller)
    if "remove" in fields:
        await actions.unsave_post(caller, post_id)
        return web.redirect(f"/p/{post_id}")
    chosen = checked_id("into", fields["into"]) if fields.get("into") else EVERYTHING
    try:
        if name := fields.get("name", "").strip():
            chosen = await actions.create_collection(caller, name)
        await actions.save_post(caller, post_id, chosen)
    except (Refused, Problem) as refusal:
        error = mistake_of(
            web.words(request), refusal, fields, "name" if name else "", not_found="refusal_gone"
        )
        return _choice(caller.node, web, request, post_id, error, name)
    response = web.redirect(f"{SAVED}/{chosen}" if chosen else SAVED)
    return response.add(WITHDRAWAL_HEADER, f"{SAVED}/{chosen}?do=withdraw") if name else response

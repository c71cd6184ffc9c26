"""The forms that move an album, and that give a whole tree one audience. They work without scripts."""

from itertools import islice
from typing import Final

from cluster.partition.commands import Refused
from node.features.album_access.rows import require_own_album
from node.features.album_access.tree_rows import ancestors
from node.features.albums import actions, tree_actions
from node.features.albums.commands import TITLE_MAX, AlbumChoices
from node.features.albums.list_reads import albums_titled
from node.features.albums.page_parts import ALBUM, ALBUMS
from node.features.albums.tree_views import view_preview
from node.features.albums.views import view_album
from node.features.member_groups.audience_views import form_audience, group_choices
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.audiences import BY_NAME, group_of
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import Web
from storage.ids import partition_of

PLACES_SHOWN: Final = 50  # albums among which the owner chooses; a search finds the others

routes = Routes(WEB)


@routes.add("GET", f"{ALBUM}/move", "Move an album: the form")
def move_album_form(node: Node, web: Web, request: Request, album_id: int) -> Response:
    return _move_page(node, web, request, album_id)


def _move_page(
    node: Node, web: Web, request: Request, album_id: int, error: Mistake | None = None
) -> Response:
    text, user = request.query.get("q", "").strip()[:TITLE_MAX], request.viewer
    with node.database.read() as rows:
        require_own_album(rows, album_id, user)
        paths = (
            {place_id: place, **dict(ancestors(rows, place))}
            for place_id, place in albums_titled(rows, user, text)
            if place.owner == user and partition_of(place_id) == partition_of(album_id)
        )
        places = [
            (str(next(iter(path))), [above.title for above in reversed(path.values())])
            for path in islice((path for path in paths if album_id not in path), PLACES_SHOWN + 1)
        ]
        album = view_album(node, rows, album_id, user)
    return web.page(
        request, "album_move.html", 422 if error else 200, album=album, parents=places[:PLACES_SHOWN],
        has_more=len(places) > PLACES_SHOWN, text=text, error=error,
    )  # fmt: skip


@routes.add("POST", f"{ALBUM}/move", "Move an album into another one, or to the top")
async def move_album(node: Node, caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    page = f"{ALBUMS}/{album_id}"
    fields = await web.session_form(request, f"{page}/move", "trees_move")
    parent = checked_id("parent", fields["parent"]) if fields.get("parent") else 0
    try:
        await actions.change_album(caller, album_id, AlbumChoices(parent=parent))
    except (Refused, Problem) as refusal:
        error = mistake_of(web.words(request), refusal, fields, not_found="refusal_gone")
        return _move_page(node, web, request, album_id, error)
    return web.redirect(page)


@routes.add("GET", f"{ALBUM}/tree-audience", "Give a tree of albums one audience: the preview")
def tree_audience_form(node: Node, web: Web, request: Request, album_id: int) -> Response:
    return _audience_page(node, web, request, album_id, request.query.get("audience", ""))


def _audience(chosen: str) -> str | None:
    return chosen if group_of(chosen) else next((BY_NAME[name] for name in BY_NAME if name == chosen), None)


def _audience_page(
    node: Node, web: Web, request: Request, album_id: int, chosen: str, error: Mistake | None = None
) -> Response:
    with node.database.read() as rows:
        album = view_album(node, rows, album_id, request.viewer)
        groups = group_choices(rows, request.viewer, album.group_id)
        if chosen not in (*BY_NAME, *groups):
            chosen = form_audience(album.audience, album.group_id)
        preview = view_preview(rows, album_id, request.viewer, _audience(chosen))
    return web.page(
        request, "album_tree_audience.html", 422 if error else 200, album=album, preview=preview,
        chosen=chosen, audiences=tuple(BY_NAME), groups=groups, error=error,
    )  # fmt: skip


@routes.add("POST", f"{ALBUM}/tree-audience", "Give a tree of albums one audience", publishes=True)
async def choose_tree_audience(
    node: Node, caller: Caller, web: Web, request: Request, album_id: int
) -> Response:
    page = f"{ALBUMS}/{album_id}"
    fields = await web.session_form(request, f"{page}/tree-audience", "trees_audience")
    chosen = fields.get("audience", "")
    try:
        await tree_actions.apply_audience(caller, album_id, _audience(chosen), fields.get("version", ""))
    except (Refused, Problem) as refusal:
        error = mistake_of(web.words(request), refusal, fields)
        return _audience_page(node, web, request, album_id, chosen, error)
    return web.redirect(page)

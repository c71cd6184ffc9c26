"""The forms that add photos to an album. `static/album_upload.js` sends files one by one."""

from functools import partial

from cluster.partition.commands import Refused
from node.features.album_access.rows import require_open_album
from node.features.albums import actions, reads
from node.features.albums.page_parts import ALBUM, ALBUMS, explain
from node.features.albums.upload_actions import (
    upload_photo,
)
from node.features.albums.upload_files import add_files, form_events, form_values
from node.features.albums.views import view_album
from node.features.posts.reads import GridCursor
from node.features.posts.viewing import render_grid
from node.features.posts.views import decode_post
from node.http.bodies import Field
from node.http.pagination import PAGE_LIMIT
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.lists import list_of
from node.web.shell import StaleForm, Web

routes = Routes(WEB)


@routes.add("GET", f"{ALBUM}/add", "Add photos to an album: the forms")
def add_form(node: Node, web: Web, request: Request, album_id: int) -> Response:
    return _add_page(node, web, request, album_id, [])


def _add_page(
    node: Node, web: Web, request: Request, album_id: int, errors: list[str], added: int = 0
) -> Response:
    viewer = request.viewer
    cursors, after = list_of(node, request, f"photos/{viewer}", GridCursor)
    with node.database.read() as rows:
        listed = album_id, require_open_album(rows, album_id, viewer)
        raws, last = render_grid(node, rows, viewer, viewer, after, PAGE_LIMIT)
        present = set(map(str, reads.shown_order(rows, listed)))
        posts = [
            post
            for post in map(decode_post, raws)
            if any(
                medium.urls and actions.takes_type(node, medium.type) and medium.id not in present
                for medium in post.media
            )
        ]
        return web.page(
            request, "album_add.html", 422 if errors else 200, rows=rows, errors=errors, added=added,
            album=view_album(node, rows, album_id, viewer), posts=posts, cursor=cursors.next(last),
            **form_values(node, is_guest=False),
        )  # fmt: skip


@routes.add("POST", f"{ALBUM}/add", "Add the photos of your posts to an album", publishes=True)
async def add_posts(node: Node, caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    fields = await web.session_form(request, f"{ALBUMS}/{album_id}/add", "albums_add")
    posts = [checked_id("post", name.removeprefix("post_")) for name in fields if name.startswith("post_")]
    if not posts:
        return _add_page(node, web, request, album_id, [web.words(request)("albums_choose_posts")])
    try:
        await actions.add_posts(caller, album_id, posts)
    except (Refused, Problem) as refusal:
        return _add_page(node, web, request, album_id, [explain(web, request, refusal)])
    return web.redirect(f"{ALBUMS}/{album_id}")


@routes.add("POST", f"{ALBUM}/upload", "Upload photos to an album", limit="album_uploads", publishes=True)
async def upload(node: Node, caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    """The field `csrf` comes first. Files are added while they arrive, and never twice."""
    page = f"{ALBUMS}/{album_id}"
    events = form_events(node, request, "csrf")
    first = await anext(events, None)
    try:
        web.cookies.check(
            request, f"session:{request.session.session}", first.value if isinstance(first, Field) else ""
        )
    except Problem:
        raise StaleForm(f"{page}/add", "albums_add") from None

    errors, added = await add_files(
        caller, web, request, events, partial(upload_photo, caller, album_id),
        partial(actions.require_room, caller, album_id),
    )  # fmt: skip
    return _add_page(node, web, request, album_id, errors, added) if errors else web.redirect(page)

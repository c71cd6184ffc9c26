"""The page that adds photos to an album. With scripts, its uploader sends the files one by one."""

from functools import partial

from node.features.album_access.rows import require_open_album
from node.features.albums import actions
from node.features.albums.commands import PHOTOS_MAX
from node.features.albums.page_parts import ALBUM, ALBUMS
from node.features.albums.upload_files import add_files, checked_events, form_values
from node.features.albums.views import view_album
from node.features.library.album_actions import upload_photo
from node.features.posts.choices import usual_choices
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social.feature_levels import Level
from node.web.shell import Web

routes = Routes(WEB)


@routes.add("GET", f"{ALBUM}/add", "Add photos to an album: the forms")
def add_form(node: Node, web: Web, request: Request, album_id: int) -> Response:
    return _add_page(node, web, request, album_id, [])


def _add_page(
    node: Node, web: Web, request: Request, album_id: int, errors: list[str], added: int = 0
) -> Response:
    with node.database.read() as rows:
        album = require_open_album(rows, album_id, request.viewer)
        return web.page(
            request, "album_add.html", 422 if errors else 200, rows=rows, errors=errors, added=added,
            album=view_album(node, rows, album_id, request.viewer), limits=form_values(node, is_guest=False),
            has_library=node.database.level >= Level.VERSION_1_3, is_own=album.owner == request.viewer,
            file_texts=usual_choices(rows, request.viewer)["file_texts"], is_full=album.photos >= PHOTOS_MAX,
        )  # fmt: skip


@routes.add("POST", f"{ALBUM}/upload", "Upload photos to an album", limit="album_uploads", publishes=True)
async def upload(node: Node, caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    """Files are added while they arrive, and never twice."""
    page = f"{ALBUMS}/{album_id}"
    events = await checked_events(node, web, request, f"{page}/add", "for_guests")
    errors, added = await add_files(
        caller, web, request, events, partial(upload_photo, caller, album_id),
        partial(actions.require_room, caller, album_id),
    )  # fmt: skip
    return _add_page(node, web, request, album_id, errors, added) if errors else web.redirect(page)

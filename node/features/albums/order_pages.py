"""The page on which an album is sorted, and many photos are moved or removed. Contributors get their own."""

from typing import Final

from node.features.album_access.reads import find_shown
from node.features.album_access.rows import require_album
from node.features.albums import order_actions
from node.features.albums.commands import PHOTOS_MAX
from node.features.albums.page_parts import ALBUM, ALBUMS
from node.features.albums.photographers import own_photos
from node.features.albums.reads import SeenPhoto, shown_order
from node.features.albums.views import view_thumbnail
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.web.shell import Web

routes = Routes(WEB)

PAGE_PHOTOS: Final = 200  # each is checked and signed in the event loop
FORM_BYTES_MAX: Final = 32 << 10  # with all photos of a page
DONE: Final = {"sorted": "albums_done_sorted", "moved": "albums_done_moved", "removed": "albums_done_removed"}


@routes.add("GET", f"{ALBUM}/arrange", "Sort an album, and move or remove photos: the forms")
def arrange_form(node: Node, web: Web, request: Request, album_id: int) -> Response:
    return _arrange_page(node, web, request, album_id, {})


def _arrange_page(
    node: Node, web: Web, request: Request, album_id: int, fields: dict[str, str], error: str = ""
) -> Response:
    viewer, done = request.viewer, request.query.get("done", "")
    with node.database.read() as rows:
        album = require_album(rows, album_id, viewer)
        listed = album_id, album
        places = list(enumerate(shown_order(rows, listed), 1))
        if viewer != album.owner:
            own = {photo.media for photo in own_photos(node, rows, album_id, viewer)}
            places = [place for place in places if place[1] in own]
        parts = [places[start : start + PAGE_PHOTOS] for start in range(0, len(places), PAGE_PHOTOS)] or [[]]
        part = min(_part(request), len(parts))
        seen = (SeenPhoto(id, at, find_shown(rows, listed, id, viewer)) for at, id in parts[part - 1])
        photos = [view_thumbnail(node, rows, photo, viewer, sizes=1) for photo in seen]
        return web.page(
            request, "album_arrange.html", 422 if error else 200, rows=rows, album=album, album_id=album_id,
            is_owner=viewer == album.owner, photos=photos, parts=parts, part=part, fields=fields, error=error,
            done=DONE.get(done),
        )  # fmt: skip


def _part(request: Request) -> int:
    return max(1, checked_id("part", request.query.get("part", "1")))


@routes.add("POST", f"{ALBUM}/arrange", "Sort an album, or move or remove the selected photos")
async def arrange(node: Node, caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    page = f"{ALBUMS}/{album_id}/arrange?part={_part(request)}"
    fields = await web.session_form(
        request, page, "albums_arrange", bytes_max=FORM_BYTES_MAX, fields_max=PAGE_PHOTOS + 3
    )
    media = [checked_id("photo", name.removeprefix("photo_")) for name in fields if name.startswith("photo_")]
    do = fields.get("do", "")
    if node.database.level < Level.VERSION_1_1:
        return _arrange_page(node, web, request, album_id, fields, "problem_upgrade")
    if do == "sort":
        by, _, direction = fields.get("by", "").partition("_")
        await order_actions.sort_photos(
            caller, album_id, "name" if by == "name" else "taken", descending=direction == "descending"
        )
        return web.redirect(f"{page}&done=sorted")
    if not media:
        return _arrange_page(node, web, request, album_id, fields, "albums_select_some")
    if do == "remove":
        await order_actions.remove_photos(caller, album_id, media)
        return web.redirect(f"{page}&done=removed")
    try:
        position = {"start": 1, "end": PHOTOS_MAX}.get(do) or checked_id(
            "position", fields.get("position", "")
        )
    except Problem:
        return _arrange_page(node, web, request, album_id, fields, "albums_position_needed")
    await order_actions.move_photos(caller, album_id, media, min(position, PHOTOS_MAX))
    return web.redirect(f"{page}&done=moved")

"""The pages of the library: its list, one photo, and uploads that nobody else sees."""

from functools import partial
from itertools import groupby
from typing import Final
from urllib.parse import urlencode

from node.features.albums.upload_files import add_files, checked_events, form_values
from node.features.library import actions
from node.features.library.finding import Catalogue, Sort
from node.features.library.forms import FILTERS, LIBRARY, query_fields, query_of
from node.features.library.viewers import Uses
from node.features.library.views import (
    Facet,
    LibraryPhoto,
    find_photos,
    require_photo,
    view_photo,
    view_values,
)
from node.features.posts import preference_commands
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social.feature_levels import Level
from node.web.lists import list_of
from node.web.shell import Web
from storage.rows import Reader

SHOWN: Final = 30  # photos on a page; twice as many on those that scripts add
OFFERED_MAX: Final = 100  # cameras, lenses or keywords in a list; others can be typed
YEARS_MAX: Final = 10_000

routes = Routes(WEB)


def _month_of(sort: Sort, photo: LibraryPhoto) -> str:
    """Return the value of the filter `month`."""
    return photo.uploaded_at[:7] if sort == "uploaded" else f"{photo.taken or '0000'}-00"[:7]


@routes.add("GET", LIBRARY, "Your photos and videos")
def show_library(node: Node, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    """Scripts add `more` for the further pages, which then have only their tiles."""
    query, is_further = query_of(fields := query_fields(request)), "more" in request.query
    cursors, after = list_of(node, request, query.list_name(), tuple[int, int])
    catalogue, uses = Catalogue(rows, viewer), Uses(rows, viewer)
    photos, last = find_photos(catalogue, query.filter(), after or query.start(), SHOWN * (1 + is_further))
    views = (view_photo(node, uses, photo, is_tile=True) for photo in photos)
    months = [(month, list(tiles)) for month, tiles in groupby(views, partial(_month_of, query.sort))]
    facets: dict[str, tuple[Facet, int]] = {
        "year": ("year" if query.sort == "taken" else "upload_year", YEARS_MAX),
        **{name: (name, OFFERED_MAX) for name in ("camera", "lens", "keyword", "kind")},
    }
    offered = {name: view_values(catalogue, *facet) for name, facet in facets.items() if not is_further}
    here = fields | ({"cursor": request.query["cursor"]} if after else {})
    return web.page(
        request, "library.html", rows=rows, months=months, fields=fields, offered=offered,
        is_filtered=any(name in fields for name in FILTERS), has_start=bool(after) or "until" in fields,
        back=f"{LIBRARY}?{urlencode(here)}".rstrip("?"), cursor=cursors.next(last),
        selects_all="all" in request.query, lacks_choice="none" in request.query,
        changed=int(count) if (count := request.query.get("changed", "")[:6]).isdecimal() else None,
        can_change=node.database.level >= Level.VERSION_1_3,
    )  # fmt: skip


@routes.add("GET", f"{LIBRARY}/<id:media_id>", "A photo of your library, and where it is used")
def show_library_photo(
    node: Node, web: Web, request: Request, rows: Reader, viewer: int, media_id: int
) -> Response:
    photo = view_photo(node, Uses(rows, viewer), require_photo(rows, viewer, media_id))
    return web.page(
        request, "library_photo.html", rows=rows, photo=photo, is_changed="changed" in request.query,
        can_change=node.database.level >= Level.VERSION_1_3,
    )  # fmt: skip


@routes.add("GET", "/settings/album-uploads", "The earlier address of your library")
def show_album_uploads(web: Web, request: Request) -> Response:
    return web.redirect(f"{LIBRARY}?in_no_album=true" if request.query.get("unused") == "true" else LIBRARY)


@routes.add("GET", f"{LIBRARY}/upload", "Upload to your library: the form")
def library_upload_form(node: Node, web: Web, request: Request) -> Response:
    return _upload_page(node, web, request, [])


def _upload_page(node: Node, web: Web, request: Request, errors: list[str], added: int = 0) -> Response:
    with node.database.read() as rows:
        return web.page(
            request, "library_upload.html", 422 if errors else 200, rows=rows, errors=errors, added=added,
            limits=form_values(node, is_guest=False),
            file_texts=preference_commands.read(rows, request.viewer).file_texts,
        )  # fmt: skip


@routes.add("POST", f"{LIBRARY}/upload", "Upload to your library", limit="album_uploads", publishes=True)
async def upload_library_files(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    events = await checked_events(node, web, request, f"{LIBRARY}/upload")
    errors, added = await add_files(caller, web, request, events, partial(actions.upload_photo, caller))
    return (
        _upload_page(node, web, request, errors, added)
        if errors
        else web.redirect(f"{LIBRARY}?sort=uploaded")
    )

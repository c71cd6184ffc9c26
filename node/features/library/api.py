"""The library: list, find and upload photos, and change many at once."""

from itertools import islice
from typing import Final

from node.features.albums.upload_actions import admitted
from node.features.albums.upload_form import UPLOAD_FORM, WRONG_FILE, received_upload
from node.features.checks.publishing import CHECKED
from node.features.library import actions
from node.features.library.answers import LibraryPreview, LibraryResults, view_preview, view_results
from node.features.library.changes import LibraryChange, LibraryUndo
from node.features.library.finding import Catalogue
from node.features.library.queries import LibraryQuery, LibraryValuesQuery
from node.features.library.viewers import Uses
from node.features.library.views import (
    LibraryIds,
    LibraryPage,
    LibraryPhoto,
    LibraryValues,
    find_photos,
    require_photo,
    view_photo,
    view_values,
)
from node.http.callers import caller_of
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import Page
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.web.shell import Web
from storage.rows import Reader

LIBRARY: Final = "/v1/library"
IDS_MAX: Final = 5000  # of a page of ids

routes = Routes("library")


@routes.add(
    "GET", LIBRARY, "Your photos and videos, the latest first", query=LibraryQuery,
    answers={200: LibraryPage}, problems=("invalid_cursor",),
)  # fmt: skip
def list_library(node: Node, rows: Reader, viewer: int, query: LibraryQuery, page: Page) -> Response:
    after = page.open(query.list_name(), tuple[int, int]) or query.start()
    photos, last = find_photos(Catalogue(rows, viewer), query.filter(), after, page.limit)
    uses = Uses(rows, viewer)
    return render(LibraryPage(tuple(view_photo(node, uses, photo) for photo in photos), page.seal(last)))


@routes.add(
    "GET", f"{LIBRARY}/ids", f"The ids of your photos that a filter finds, {IDS_MAX} on a page",
    query=LibraryQuery, answers={200: LibraryIds}, problems=("invalid_cursor",),
)  # fmt: skip
def list_library_ids(rows: Reader, viewer: int, query: LibraryQuery, page: Page) -> Response:
    after, limit = page.open(query.list_name(), tuple[int, int]) or query.start(), query.limit or IDS_MAX
    places = [found.place for found in islice(Catalogue(rows, viewer).find(query.filter(), after), limit + 1)]
    last = places[limit - 1] if len(places) > limit else None
    return render(LibraryIds(tuple(str(place[1]) for place in places[:limit]), page.seal(last)))


@routes.add(
    "GET", f"{LIBRARY}/values", "The years, cameras, lenses, keywords or kinds that occur in your library",
    query=LibraryValuesQuery, answers={200: LibraryValues}, problems=("invalid_cursor",),
)  # fmt: skip
def list_library_values(rows: Reader, viewer: int, query: LibraryValuesQuery, page: Page) -> Response:
    after = page.open(f"library/values/{query.of}", bytes)
    values, last = view_values(Catalogue(rows, viewer), query.of, page.limit, query.begins, after)
    return render(LibraryValues(values, page.seal(last)))


@routes.add(
    "GET", f"{LIBRARY}/<id:media_id>", "A photo or video of your library", answers={200: LibraryPhoto},
    problems=("not_found",),
)  # fmt: skip
def get_library_photo(node: Node, rows: Reader, viewer: int, media_id: int) -> Response:
    return render(view_photo(node, Uses(rows, viewer), require_photo(rows, viewer, media_id)))


@routes.add(
    "POST", LIBRARY, "Upload a photo or video that only you see", upload="multipart/form-data",
    form=UPLOAD_FORM, form_required=("photo",), answers={201: LibraryPhoto}, limit="album_uploads",
    problems=(*WRONG_FILE, "conflict", "not_found", *CHECKED), idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def upload_to_library(node: Node, request: Request, idempotency: IdempotencyKeys) -> Response:
    with admitted(caller_of(node, request)):
        async with received_upload(node, request) as upload:
            texts = f"{upload.alt}\0{upload.caption}".encode()
            async with idempotency.once(request, upload.file.hash + texts) as retry:
                media_id = await actions.upload_photo(caller_of(node, request, retry), upload)
    with node.database.read() as rows:
        photo = require_photo(rows, request.viewer, media_id)
        return render(view_photo(node, Uses(rows, request.viewer), photo), 201)


_PROBLEMS: Final = ("invalid_field", "not_found", "forbidden", "conflict")


@routes.add(
    "POST", f"{LIBRARY}/preview", "Learn what a change of your photos would do", body=LibraryChange,
    answers={200: LibraryPreview}, problems=_PROBLEMS, idempotent_by_key=True,
)  # fmt: skip
async def preview_library_change(node: Node, caller: Caller, body: LibraryChange) -> Response:
    return render(view_preview(node, body, await actions.plan_change(caller, body)))


@routes.add(
    "POST", f"{LIBRARY}/change", "Change many of your photos, and get an answer for each",
    body=LibraryChange, answers={200: LibraryResults}, problems=(*_PROBLEMS, *CHECKED),
    idempotent_by_key=True,
)  # fmt: skip
async def change_library_photos(caller: Caller, web: Web, request: Request, body: LibraryChange) -> Response:
    return render(view_results(await actions.change_photos(caller, body), web.script_words(request), body))


@routes.add(
    "POST", f"{LIBRARY}/undo", "Bring back the values that a change of your photos has replaced",
    body=LibraryUndo, answers={200: LibraryResults}, problems=(*_PROBLEMS, *CHECKED), idempotent_by_key=True,
)  # fmt: skip
async def undo_library_change(caller: Caller, web: Web, request: Request, body: LibraryUndo) -> Response:
    return render(view_results(await actions.undo_changes(caller, body), web.script_words(request)))

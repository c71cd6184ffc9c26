"""Downloads of the originals of photos that are selected in the library."""

from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import Annotated, Final

import trio
from msgspec import Meta

from node.features.archives.album_downloads import safe_name, send_file, send_full_sizes
from node.features.archives.bundle_checksums import Checksums
from node.features.archives.downloads import ANY_FILE, IDS_CHARACTERS_MAX, ZIP, DownloadItem, username_of
from node.features.library.forms import ticked_ids
from node.features.library.reads import not_found, photos_among
from node.features.media.derived_queue import Photo
from node.features.trash.notices import with_parameter
from node.http.problems import Body, checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import Node
from node.social.custody import with_held
from node.social.media import NO_MORE
from node.web.shell import Web, safe_path
from storage.rows import Reader

PHOTOS_MAX: Final = 10_000  # in one ZIP file
STEM_BYTES_MAX: Final = 150

routes = Routes("library")
page_routes = Routes(WEB)


class LibraryDownloadQuery(Body, frozen=True):
    """Up to 350 ids, separated by commas."""

    media_ids: Annotated[str, Meta(min_length=1, max_length=IDS_CHARACTERS_MAX)] = ""


def _items(rows: Reader, user: int, media_ids: Sequence[int]) -> list[DownloadItem]:
    """Files keep their names; one that is taken gets the photo's id, too. Raises Refused `not_found`."""
    photos = {
        id: photo
        for account in with_held(rows, user)
        for id, photo in photos_among(rows, account, media_ids).items()
    }
    items: dict[str, DownloadItem] = {}
    for media_id in dict.fromkeys(media_ids):
        if (photo := photos.get(media_id)) is None:
            raise not_found(media_id)
        stem = safe_name(PurePosixPath((photo.medium.more or NO_MORE).name).stem, STEM_BYTES_MAX)
        while not stem or stem.casefold() in items:
            stem = f"{stem or 'photo'}-{media_id}"
        items[stem.casefold()] = DownloadItem(stem, Photo(photo.owner, media_id), photo.medium, True, True)
    return list(items.values())


async def _send(
    node: Node, request: Request, checksums: Checksums, media_ids: Sequence[int], *, is_zip: bool
) -> Response:
    def read() -> tuple[list[DownloadItem], str]:
        with node.database.read() as rows:
            return _items(rows, request.viewer, media_ids), username_of(rows, request.viewer)

    items, username = await trio.to_thread.run_sync(read)
    if is_zip:
        return await send_full_sizes(node, request, checksums, items, request.viewer, f"{username}-photos")
    return await send_file(node, request, items[0], request.viewer)


@routes.add(
    "GET", "/v1/library/download", "The originals of your photos and videos, as a ZIP file",
    query=LibraryDownloadQuery, answers={200: ZIP, 206: ZIP, 304: None},
    problems=("not_found", "invalid_field", "range_not_satisfiable"),
)  # fmt: skip
async def download_library_photos(
    node: Node, request: Request, checksums: Checksums, query: LibraryDownloadQuery
) -> Response:
    media_ids = [checked_id("media_ids", text) for text in query.media_ids.split(",")]
    return await _send(node, request, checksums, media_ids, is_zip=True)


@routes.add(
    "GET", "/v1/library/<id:media_id>/download", "The original of your photo or video",
    answers={200: ANY_FILE, 206: ANY_FILE, 304: None}, problems=("not_found", "range_not_satisfiable"),
)  # fmt: skip
async def download_library_photo(
    node: Node, request: Request, checksums: Checksums, media_id: int
) -> Response:
    return await _send(node, request, checksums, [media_id], is_zip=False)


@page_routes.add(
    "POST", "/library/download", "Download the selected photos of your library", limit="reads",
    works_without_majority=True,
)  # fmt: skip
async def download_library_selection(
    node: Node, web: Web, request: Request, checksums: Checksums
) -> Response:
    fields_max = PHOTOS_MAX + 10
    fields = await web.session_form(
        request, "/library", "go_back", bytes_max=32 * fields_max, fields_max=fields_max
    )
    if not (media_ids := ticked_ids(fields)):
        return web.redirect(with_parameter(safe_path(fields.get("back") or "/library"), "none", "1"))
    return await _send(node, request, checksums, media_ids, is_zip=len(media_ids) > 1)

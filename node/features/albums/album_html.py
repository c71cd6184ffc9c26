"""The values of the templates that show an album, for members and for guests."""

from typing import Any, Final

from node.features.album_access.reads import Listed
from node.features.albums import reads
from node.features.albums.consent_reads import awaits_consent
from node.features.albums.views import view_photo
from node.http.request import Request
from node.runtime.node import ReadNode
from node.web.lists import list_of
from storage.rows import Reader

PAGE_PHOTOS: Final = 90
FIRST_PHOTOS: Final = 24  # of the first page, which with its scripts stays below 60 KB


def wall_values(
    node: ReadNode,
    request: Request,
    rows: Reader,
    listed: Listed,
    viewer: int,
    link: int = 0,
    *,
    may_download: bool = True,
) -> dict[str, Any]:
    """Return the page of photos that the request asks for. `link` is that of a guest, with `may_download`."""
    cursors, after = list_of(node, request, f"album/{listed[0]}", tuple[int, int])
    photos, last = reads.photos_page(
        rows, listed, viewer, after, PAGE_PHOTOS if after else FIRST_PHOTOS, link
    )
    return {
        "photos": [view_photo(node, rows, photo, viewer) for photo in photos],
        "has_download": may_download and reads.has_download(rows, listed, viewer, link),
        "awaits_consent": after is None and awaits_consent(rows, listed, viewer, link),
        "cursor": cursors.next(last),
    }

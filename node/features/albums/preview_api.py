"""Serves the pictures of `link_previews.py`."""

from typing import Final

import msgspec

from node.blobs.opening import open_blob
from node.features.albums.link_previews import previewed
from node.features.albums.page_parts import ALBUM
from node.http.files import answer_file
from node.http.media_files import FILE_POLICY
from node.http.request import Request, Response
from node.http.routes import Routes
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.social.records import VARIANTS
from node.social.visibility import NOBODY

_HEADERS: Final = {
    "Content-Type": "image/jpeg",
    "Cache-Control": "no-cache",  # Caches ask again, so their copies end with the address.
    "Content-Security-Policy": FILE_POLICY,
    "X-Robots-Tag": "noindex",
}

routes = Routes("media")


class PreviewQuery(msgspec.Struct, frozen=True):
    """Unknown parameters are ignored, because other sites add their own."""

    maxwidth: int = 0  # in pixels; 0: the size `large`


@routes.add(
    "GET", f"{ALBUM}/<id:media_id>/preview.jpg", "A photo for previews of links, while its album is public",
    query=PreviewQuery, answers={200: "image/jpeg", 206: "image/jpeg", 304: None}, sign_in="ignored",
    problems=("not_found", "range_not_satisfiable"),
)  # fmt: skip
async def link_preview(
    node: ReadNode, request: Request, query: PreviewQuery, album_id: int, media_id: int
) -> Response:
    with node.database.read() as rows:
        shown = previewed(node, rows, album_id, media_id)
    if shown is None:
        raise Problem("not_found")
    sizes = shown.medium.variants[VARIANTS.index("small") :]
    fitting = [size for size in sizes if not query.maxwidth or size.width <= query.maxwidth]
    digest = (fitting or sizes[:1])[-1].jpeg
    blob = await open_blob(node, digest, lambda: NOBODY)
    return answer_file(request, blob, etag=digest.hex(), headers=dict(_HEADERS))

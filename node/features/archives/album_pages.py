"""The form with which members download a selection of an album's photos."""

from node.features.album_access.rows import require_album
from node.features.albums.page_parts import ALBUM, ALBUMS
from node.features.archives.album_downloads import send_album
from node.features.archives.album_selection import FORM_BYTES_MAX, FORM_FIELDS_MAX, retry_path, selected_media
from node.features.archives.bundle_checksums import Checksums
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import Node
from node.web.shell import Web

routes = Routes(WEB)


@routes.add(
    "POST", f"{ALBUM}/download", "Download the selected photos of an album", limit="reads",
    works_without_majority=True,
)  # fmt: skip
async def download_album_selection(
    node: Node, web: Web, request: Request, checksums: Checksums, viewer: int, album_id: int
) -> Response:
    page = f"{ALBUMS}/{album_id}"
    fields = await web.session_form(
        request, page, "go_back", bytes_max=FORM_BYTES_MAX, fields_max=FORM_FIELDS_MAX
    )
    if not (selected := selected_media(fields)):
        return web.redirect(retry_path(page, request))
    with node.database.read() as rows:
        listed = album_id, require_album(rows, album_id, viewer)
    return await send_album(node, request, checksums, listed, viewer, selected=selected)

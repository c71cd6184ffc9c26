"""Downloads of all photos of a post, an album or a profile, as one ZIP file, and of one photo of an album.

The ZIP file is made while it is sent (`bundle.py`), so it takes no space and little memory.
Browsers and `heliograph download` can continue it.
"""

from typing import Annotated

from msgspec import Meta

from node.features.album_access.reads import in_albums
from node.features.album_access.rows import require_album
from node.features.albums.api_parts import ALBUM, PHOTO
from node.features.albums.photographers import By
from node.features.archives.album_downloads import album_items, send_album, send_full_sizes, send_tree
from node.features.archives.bundle_checksums import Checksums
from node.features.archives.bundle_responses import send_post, send_profile
from node.features.archives.downloads import ANY_FILE, IDS_CHARACTERS_MAX, POSTS_MAX, ZIP
from node.features.media.rights_commands import require_download
from node.features.posts import reads as post_pages
from node.http.problems import Body, checked_id
from node.http.request import Request, Response
from node.http.routes import Routes
from node.http.years import YEAR_MAX
from node.runtime.node import Node
from node.social.visibility import find_post

routes = Routes("posts")


class AlbumDownloadQuery(Body, frozen=True, forbid_unknown_fields=False):  # Version 1.1 ignored any query.
    """`photo_ids` selects up to 350 photos, separated by commas. One id gives its file, not a ZIP file.
    Without it and `by`, `tree` adds the albums below this one as folders."""

    photo_ids: Annotated[str, Meta(min_length=1, max_length=IDS_CHARACTERS_MAX)] | None = None
    by: By = ""
    tree: bool = False


class ProfileDownloadQuery(Body, frozen=True, forbid_unknown_fields=False):  # Version 1.2 ignored any query.
    """`year` selects the posts of one year. If they need several files, `part` selects one of these."""

    year: Annotated[int, Meta(ge=1, le=YEAR_MAX)] | None = None
    part: Annotated[int, Meta(ge=1)] | None = None


@routes.add(
    "GET", "/v1/posts/<id:post_id>/download", "All photos of a post, also those of guests, as a ZIP file",
    answers={200: ZIP, 206: ZIP, 304: None}, problems=("not_found", "forbidden", "range_not_satisfiable"),
)  # fmt: skip
async def download_post(
    node: Node, request: Request, checksums: Checksums, viewer: int, post_id: int
) -> Response:
    with node.database.read() as rows:
        post = post_pages.post_page(rows, post_id, viewer).post
        require_download(rows, post.author, viewer, post)
        is_addressed = find_post(rows, post_id, viewer) is not None
        photos = (shown for _, shown in in_albums(rows, post_id, viewer))
        items = [] if is_addressed else album_items(rows, photos, viewer)
    if is_addressed:
        return await send_post(node, request, checksums, post_id, viewer)
    return await send_full_sizes(node, request, checksums, items, viewer, str(post_id))


@routes.add(
    "GET", f"{ALBUM}/download", "The photos of an album that their authors offer, as a ZIP file",
    query=AlbumDownloadQuery, answers={200: ZIP, 206: ZIP, 304: None},
    problems=("not_found", "forbidden", "invalid_field", "conflict", "range_not_satisfiable"),
)  # fmt: skip
async def download_album(
    node: Node, request: Request, checksums: Checksums, viewer: int, query: AlbumDownloadQuery, album_id: int
) -> Response:
    ids = query.photo_ids.split(",") if query.photo_ids else []
    selected = {checked_id("photo_ids", text) for text in ids}
    with node.database.read() as rows:
        listed = album_id, require_album(rows, album_id, viewer)
    if query.tree and not (selected or query.by):
        return await send_tree(node, request, checksums, listed, viewer)
    return await send_album(node, request, checksums, listed, viewer, by=query.by, selected=selected)


@routes.add(
    "GET", f"{PHOTO}/download", "One photo or video of an album as a file, if its author offers it",
    answers={200: ANY_FILE, 206: ANY_FILE, 304: None},
    problems=("not_found", "forbidden", "range_not_satisfiable"),
)  # fmt: skip
async def download_album_photo(
    node: Node, request: Request, checksums: Checksums, viewer: int, album_id: int, media_id: int
) -> Response:
    with node.database.read() as rows:
        listed = album_id, require_album(rows, album_id, viewer)
    return await send_album(node, request, checksums, listed, viewer, selected={media_id})


@routes.add(
    "GET", "/v1/users/<id:user_id>/download",
    f"The photos of a profile or of one of its years, as a ZIP file with at most {POSTS_MAX} posts",
    query=ProfileDownloadQuery, answers={200: ZIP, 206: ZIP, 304: None},
    problems=("not_found", "forbidden", "conflict", "range_not_satisfiable"),
)  # fmt: skip
async def download_profile(
    node: Node, request: Request, checksums: Checksums, viewer: int, query: ProfileDownloadQuery, user_id: int
) -> Response:
    return await send_profile(node, request, checksums, user_id, viewer, query.year, query.part)

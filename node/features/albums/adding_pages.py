"""The forms that add photos to an album. `static/album_upload.js` sends files one by one."""

import secrets
from typing import Final

from cluster.clock import now_s
from cluster.partition.commands import Refused
from node.blobs.receiver import TooLarge, UploadReceiver
from node.features.album_access.rows import require_open_album
from node.features.albums import actions, reads
from node.features.albums.page_parts import ALBUM, ALBUMS, explain
from node.features.albums.upload_actions import Upload, admitted, clean_name, upload_photo
from node.features.albums.views import view_album
from node.features.posts.photo_form import OVERHEAD_BYTES, file_chunks
from node.features.posts.reads import GridCursor
from node.features.posts.viewing import render_grid
from node.features.posts.views import decode_post
from node.http.bodies import Field, FileStart, form
from node.http.pagination import PAGE_LIMIT
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.web.lists import list_of
from node.web.shell import StaleForm, Web

routes = Routes(WEB)

AT_ONCE_MAX: Final = 50  # files of one form without scripts
# Problem code, words of its detail, and the text for both. `static/problems.js` has these for scripts.
CAUSES: Final = (
    ("invalid_media", "damaged or cut short", "photo_damaged"),
    ("invalid_media", "may be incomplete", "photo_damaged"),
    ("invalid_media", "megapixels", "photo_pixels"),
    ("invalid_media", "no large preview", "photo_no_preview"),
    ("invalid_media", "cannot read JPEG XL", "photo_no_jxl"),
    ("invalid_media", "32 bits per colour", "photo_too_deep"),
    ("invalid_field", "is empty", "albums_file_empty"),
    ("unsupported_media", "only photos", "albums_file_video"),
    ("rate_limited", "", "rate_limited"),
)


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
            if any(medium.urls and not medium.video and medium.id not in present for medium in post.media)
        ]
        return web.page(
            request, "album_add.html", 422 if errors else 200, rows=rows, errors=errors, added=added,
            album=view_album(node, rows, album_id, viewer), posts=posts, cursor=cursors.next(last),
            at_once_max=AT_ONCE_MAX, photo_bytes_max=node.settings.media.photo_bytes_max,
            has_batches=node.database.level >= Level.PHOTO_APPROVALS,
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
    page, bytes_max = f"{ALBUMS}/{album_id}", node.settings.media.photo_bytes_max
    events = form(
        request, AT_ONCE_MAX * bytes_max + OVERHEAD_BYTES, files=("photo",), texts=("csrf",),
        parts_max=AT_ONCE_MAX + 1,
    )  # fmt: skip
    first = await anext(events, None)
    try:
        web.cookies.check(
            request, f"session:{request.session.session}", first.value if isinstance(first, Field) else ""
        )
    except Problem:
        raise StaleForm(f"{page}/add", "albums_add") from None
    errors, added, batch = list[str](), 0, secrets.token_hex(4)
    async for event in events:
        if not isinstance(event, FileStart):
            continue
        name = clean_name(event.file_name or "")
        try:
            if added or errors:  # the route has counted the first file
                node.limits.take("album_uploads", [f"user:{caller.user}"], now_s())
            await actions.require_room(caller, album_id)
            with admitted(caller):
                received = await node.get(UploadReceiver).receive(file_chunks(events), bytes_max)
                try:
                    if name or received.size:  # a form without a chosen file has an empty one
                        await upload_photo(caller, album_id, Upload(received, name, batch=batch, rank=added))
                        added += 1
                finally:
                    received.staged.abandon()
        except TooLarge:
            errors.append(f"{name}: {web.words(request)('albums_file_large', megabytes=bytes_max // 10**6)}")
        except (Refused, Problem) as refusal:
            errors.append(f"{name}: {_cause(web, request, refusal)}")
    return _add_page(node, web, request, album_id, errors, added) if errors else web.redirect(page)


def _cause(web: Web, request: Request, refusal: Refused | Problem) -> str:
    """Say why a file was not added. Raises the refusal if it is not about the file."""
    for code, words, key in CAUSES:
        if refusal.code == code and words in refusal.detail:
            return web.words(request)(key)
    return explain(web, request, refusal)

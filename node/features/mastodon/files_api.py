"""The files of attachments. `attachments.py` makes their URLs."""

from base64 import b64decode
from functools import partial
from typing import Final

import trio

from cluster.clock import now_s
from node.blobs.opening import open_blob
from node.features.mastodon.attachments import (
    FILES,
    FULL,
    NEVER_S,
    NO_PICTURE,
    PREVIEW,
    best_rendition,
    signed_fields,
    video_name,
)
from node.features.mastodon.routes import MastodonRoutes
from node.features.mastodon.shown_media import ShownMedium, require_medium
from node.features.media.derived_files import DerivedFiles
from node.features.media.derived_queue import Photo
from node.features.video.files import parts_of_file
from node.features.video.plain_files import PlainFiles
from node.http.media_files import FILE_POLICY, PRIVATE, PUBLIC, VIEW
from node.http.part_files import answer_parts
from node.http.remote_files import answer_remote
from node.http.request import Request, Response
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import TokenError
from node.social import photo_sizes

MADE_WITHIN_S: Final = 4.0  # for the largest size; apps keep what they get first
PLAYABLE_WITHIN_S: Final = 8.0  # players give up after 10 s without a byte
PLAYABLE_INTERVAL_S: Final = 0.25
SHARED: Final = "public, max-age=3600"
GREY_PIXEL: Final = (  # a PNG file
    "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAAAAAA6fptVAAAACklEQVR4nGPYAAAAsgCxVQroKgAAAABJRU5ErkJggg=="
)

routes = MastodonRoutes()


@routes.add("GET", NO_PICTURE, "In place of an avatar or a header", sign_in="ignored", limit="none")
def no_picture() -> Response:
    return Response(200, b64decode(GREY_PIXEL), [("Content-Type", "image/png"), ("Cache-Control", PUBLIC)])


@routes.add(
    "GET", f"{FILES}/<id:post_id>/<id:media_id>/<id:reader>/<signature>/<name>", "The file of an attachment",
    sign_in="ignored", limit="none", allows_slash=False,
)  # fmt: skip
async def attachment_file(
    node: Node, request: Request, post_id: int, media_id: int, reader: int, signature: str, name: str
) -> Response:
    try:
        node.signer.verify(VIEW, signed_fields(post_id, media_id, reader), NEVER_S, signature, now_s())
    except TokenError:
        raise Problem("not_found") from None
    find = partial(require_medium, node, post_id, media_id, reader)
    medium = await find()
    if (remote := photo_sizes.remote_name(medium.entry.variants[0].jpeg)) is not None:
        return await answer_remote(
            node, request, remote._replace(file=_remote_file(medium, name)), lambda: reader
        )
    if name.endswith(".mp4"):
        with trio.move_on_after(PLAYABLE_WITHIN_S):
            while (video := medium.more.video) and not video.renditions and video.progress is not None:
                await trio.sleep(PLAYABLE_INTERVAL_S)
                medium = await find()
        return await _video(node, request, medium, name)
    if name not in (f"{FULL}.jpeg", f"{PREVIEW}.jpeg"):
        raise Problem("not_found")
    entry = medium.entry
    size = photo_sizes.exact_size(name.removesuffix(".jpeg"), entry.width, entry.height)
    name, photo = f"{size}.jpeg", Photo(medium.owner, media_id)
    is_missing = name not in photo_sizes.files_of(entry.variants, medium.more.derived)
    if is_missing and entry.type.startswith("image/") and node.get(DerivedFiles).request(photo, name):
        await node.get(DerivedFiles).wait(photo, name, MADE_WITHIN_S)
        medium = await find()
    files = photo_sizes.files_of(medium.entry.variants, medium.more.derived)
    blob = files[photo_sizes.next_best(size, "jpeg", files)]
    return await _stored(node, request, blob, "image/jpeg", is_shared=medium.is_public and name in files)


def _remote_file(medium: ShownMedium, name: str) -> str:
    if name.endswith(".mp4"):
        return "video.mp4"
    if name not in (f"{FULL}.jpeg", f"{PREVIEW}.jpeg"):
        raise Problem("not_found")
    entry = medium.entry
    size = photo_sizes.exact_size(name.removesuffix(".jpeg"), entry.width, entry.height)
    return photo_sizes.next_best(size, "jpeg", photo_sizes.files_of(entry.variants, medium.more.derived))


async def _video(node: Node, request: Request, medium: ShownMedium, name: str) -> Response:
    video = medium.more.video
    if video is None or (not (video.renditions or video.plain) and video.progress is None):
        raise Problem("not_found")
    named = next((size for size in video.renditions if video_name(size.blob) == name), None)
    if video.plain and named is None:
        return await _stored(node, request, video.plain, "video/mp4", is_shared=medium.is_public)
    size = named or best_rendition(video)
    if size is None:
        raise Problem("unavailable", "this video is still being encoded", {"Retry-After": "10"})
    blobs = [size.blob, video.sound] if video.sound else [size.blob]
    return await node.get(PlainFiles).answer(request, blobs, _headers("video/mp4", medium.is_public))


async def _stored(node: Node, request: Request, blob: bytes, mime: str, *, is_shared: bool) -> Response:
    http = node.settings.http
    if is_shared and http.media_url:
        return Response(302, b"", [("Location", f"{http.files_url}{blob.hex()}.{mime.partition('/')[2]}")])
    parts, headers = parts_of_file(node, blob), _headers(mime, is_shared)
    return await answer_parts(request, parts, partial(open_blob, node), etag=blob.hex(), headers=headers)


def _headers(mime: str, is_shared: bool) -> dict[str, str]:
    return {
        "Content-Type": mime, "Cache-Control": SHARED if is_shared else PRIVATE,
        "Content-Security-Policy": FILE_POLICY, "X-Robots-Tag": "noindex",
    }  # fmt: skip

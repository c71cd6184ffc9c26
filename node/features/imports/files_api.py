"""Files for imported posts: photos, videos and subtitles.

Each is stored at once, and the client gets a signed token for it. The request that creates the post names the
tokens. A file that no post uses is deleted after a day.
"""

import re
from collections.abc import AsyncIterator
from typing import Final

import msgspec

from node.features.imports import actions
from node.features.imports.files import StoredFile
from node.features.media.part_receiver import PartReceiver
from node.features.video import webvtt
from node.http.bodies import read_whole, stream
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from storage.part_list import PART_BYTES

PHOTOS_MAX: Final = 16  # uploaded in one request


routes = Routes("imports")


@routes.add(
    "POST", "/v1/imports/files", "Upload a photo or video for an imported post",
    upload="application/octet-stream", answers={201: StoredFile}, limit="imports",
    problems=("unsupported_media", "too_large", "quota_reached", "too_slow"), idempotent_by_key=True,
    publishes=True,
)  # fmt: skip
async def upload_file(node: Node, request: Request, caller: Caller) -> Response:
    # A retry stores the same file again, and the first one expires.
    chunks = stream(request, node.get(PartReceiver).types.bytes_max)
    return render(await actions.store_file(caller, chunks), 201)


@routes.add(
    "POST", "/v1/imports/captions", "Upload subtitles for a video of an imported post", upload="text/vtt",
    answers={201: StoredFile}, limit="imports", problems=("unsupported_media", "too_large", "quota_reached"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def upload_captions(request: Request, caller: Caller) -> Response:
    return render(await actions.store_subtitles(caller, await read_whole(request, webvtt.BYTES_MAX)), 201)


class StoredFiles(msgspec.Struct, frozen=True):
    files: tuple[StoredFile, ...]  # in their order


@routes.add(
    "POST", "/v1/imports/photos", "Upload several photos for imported posts in one body",
    upload="application/octet-stream", answers={201: StoredFiles}, limit="imports",
    problems=("unsupported_media", "too_large", "quota_reached", "too_slow", "size_mismatch"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def upload_photos(node: Node, request: Request, caller: Caller) -> Response:
    """The header `Heliograph-Sizes` has the sizes of the photos, such as `1200300, 98000`. If one of them is
    refused, none is stored."""
    sizes = _sizes(request.header("heliograph-sizes") or "", node.settings.media.photo_bytes_max)
    body = Divided(stream(request, sum(sizes)))
    files = await actions.store_photos(caller, ((body.take(size), size) for size in sizes))
    return render(StoredFiles(files), 201)


def _sizes(text: str, photo_bytes_max: int) -> list[int]:
    """Raises Problem."""
    words = [word.strip() for word in text.split(",")]
    if len(words) > PHOTOS_MAX or not all(re.fullmatch("[1-9][0-9]{0,8}", word) for word in words):
        raise Problem("invalid_field", f"Heliograph-Sizes: want the sizes of 1 to {PHOTOS_MAX} photos")
    sizes = [int(word) for word in words]
    bytes_max = min(PART_BYTES, photo_bytes_max)
    if max(sizes) > bytes_max:
        raise Problem("too_large", f"Heliograph-Sizes: a photo has at most {bytes_max} bytes; send it alone")
    return sizes


class Divided:
    """The chunks of a body, for several readers one after the other."""

    def __init__(self, chunks: AsyncIterator[bytes]) -> None:
        self._chunks = chunks
        self._rest = b""

    async def take(self, size: int) -> AsyncIterator[bytes]:
        """Yield the next `size` bytes, or fewer at the end."""
        while size:
            chunk = self._rest or await anext(self._chunks, b"")
            if not chunk:
                return
            taken, self._rest = chunk[:size], chunk[size:]
            size -= len(taken)
            yield taken

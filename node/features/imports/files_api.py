"""Files for imported posts: photos, videos and subtitles.

Each is stored at once, and the client gets a signed token for it. The request that creates the post names the
tokens. A file that no post uses is deleted after a day.
"""

import re
from collections.abc import AsyncIterator, Iterable
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from cluster.clock import now_s
from node.blobs.receiver import Received, Stored, UploadReceiver
from node.features.imports.commands import FileDetails, ImportedCaption, ImportedFile
from node.features.media.focal_point_commands import PERCENT_MAX
from node.features.media.part_receiver import PartReceiver
from node.features.posts.fields import Alt
from node.features.video import webvtt
from node.features.video.actions import LANGUAGE, WEBVTT, store_captions
from node.features.video.commands import CAPTIONS_MAX, LABEL_MAX, LANGUAGE_MAX
from node.http.bodies import read_whole, stream
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.images.probe import SNIFF_BYTES
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import TokenError
from node.social.feature_levels import Level
from storage.ids import IdError, parse_id
from storage.part_list import PART_BYTES

PHOTOS_MAX: Final = 16  # uploaded in one request
FILE: Final = "imported file"  # the purpose of the signatures
FILE_S: Final = 20 * 3600  # below the day after which files that no post uses are deleted
URL_MAX: Final = 2048  # characters

Token = Annotated[str, Meta(max_length=500)]
Percent = Annotated[int, Meta(ge=0, le=PERCENT_MAX)]

routes = Routes("imports")


class NewCaptions(Body, frozen=True):
    """Subtitles of a video."""

    file: Token
    language: Annotated[str, Meta(max_length=LANGUAGE_MAX)]
    label: Annotated[str, Meta(max_length=LABEL_MAX)] = ""


class NewFile(Body, frozen=True):
    """Either a token, a finished resumable upload, or an address that the node fetches."""

    file: Token | None = None
    media_id: str | None = None
    url: Annotated[str, Meta(max_length=URL_MAX)] | None = None
    alt: Alt = ""
    focus: tuple[Percent, Percent] | None = None  # what crops must show: from the left and from the top
    captions: Annotated[list[NewCaptions], Meta(max_length=CAPTIONS_MAX)] = []


class StoredFile(msgspec.Struct, frozen=True):
    file: str  # a token that creates posts with this file, for 20 hours
    type: str
    size: int


@routes.add(
    "POST", "/v1/imports/files", "Upload a photo or video for an imported post",
    upload="application/octet-stream", answers={201: StoredFile}, limit="imports",
    problems=("unsupported_media", "too_large", "quota_reached", "too_slow"), idempotent_by_key=True,
    publishes=True,
)  # fmt: skip
async def upload_file(node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int) -> Response:
    check_level(node)
    async with idempotency.once(request):  # a retry stores the same file again, and the first one expires
        chunks = stream(request, node.get(PartReceiver).types.bytes_max)
        return render(await store_file(node, viewer, chunks), 201)


async def store_file(node: Node, viewer: int, chunks: AsyncIterator[bytes]) -> StoredFile:
    """Store a photo or video. Raises Problem, Refused, TooLarge."""
    types, receiver = node.get(PartReceiver).types, node.get(UploadReceiver)
    head = bytearray()

    async def watched() -> AsyncIterator[bytes]:
        async for chunk in chunks:
            if len(head) < SNIFF_BYTES:
                head.extend(chunk[: SNIFF_BYTES - len(head)])
            yield chunk

    received = await receiver.receive(watched(), types.bytes_max)
    try:
        kind = types.check(bytes(head), received.size)
        typed = msgspec.structs.replace(received, type=kind, refusal="")
        stored = await receiver.store(typed, viewer)
    finally:
        received.staged.abandon()
    return _token(node, viewer, stored, kind.mime)


@routes.add(
    "POST", "/v1/imports/captions", "Upload subtitles for a video of an imported post", upload="text/vtt",
    answers={201: StoredFile}, limit="imports", problems=("unsupported_media", "too_large", "quota_reached"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def upload_captions(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int
) -> Response:
    check_level(node, Level.CONVERSATIONS)
    async with idempotency.once(request):
        stored = await store_captions(node, await read_whole(request, webvtt.BYTES_MAX), viewer, "")
    return render(_token(node, viewer, stored, WEBVTT.mime), 201)


class StoredFiles(msgspec.Struct, frozen=True):
    files: tuple[StoredFile, ...]  # in their order


@routes.add(
    "POST", "/v1/imports/photos", "Upload several photos for imported posts in one body",
    upload="application/octet-stream", answers={201: StoredFiles}, limit="imports",
    problems=("unsupported_media", "too_large", "quota_reached", "too_slow", "size_mismatch"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def upload_photos(node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int) -> Response:
    """The header `Heliograph-Sizes` has the sizes of the photos, such as `1200300, 98000`. If one of them is
    refused, none is stored."""
    check_level(node)
    sizes = _sizes(request.header("heliograph-sizes") or "", node.settings.media.photo_bytes_max)
    body = Divided(stream(request, sum(sizes)))
    photos: list[Received] = []
    async with idempotency.once(request):
        try:
            for size in sizes:
                photos.append(await node.get(UploadReceiver).receive_sized(body.take(size), size))
                if photos[-1].size < size:
                    raise Problem("size_mismatch", f"the body ends within photo {len(photos)}")
                if photos[-1].type is None:
                    raise Problem("unsupported_media", f"photo {len(photos)}: {photos[-1].refusal}")
            stored = await node.get(UploadReceiver).store_all(photos, viewer)
        finally:
            for photo in photos:
                photo.staged.abandon()
    types = [photo.type.mime if photo.type else "" for photo in photos]
    files = [_token(node, viewer, one, mime) for one, mime in zip(stored, types, strict=True)]
    return render(StoredFiles(tuple(files)), 201)


def _sizes(text: str, photo_bytes_max: int) -> list[int]:
    """Raises Problem."""
    words = [word.strip() for word in text.split(",")]
    if len(words) > PHOTOS_MAX or not all(re.fullmatch("[1-9][0-9]{0,8}", word) for word in words):
        raise Problem("invalid_field", f"Heliograph-Sizes: want the sizes of 1 to {PHOTOS_MAX} photos")
    sizes = [int(word) for word in words]
    most = min(PART_BYTES, photo_bytes_max)
    if max(sizes) > most:
        raise Problem("too_large", f"Heliograph-Sizes: a photo has at most {most} bytes; send it alone")
    return sizes


class Divided:
    """The chunks of a body, for several readers one after the other."""

    def __init__(self, chunks: AsyncIterator[bytes]) -> None:
        self._chunks = chunks
        self._rest = b""

    async def take(self, size: int) -> AsyncIterator[bytes]:
        """The next `size` bytes, or fewer at the end."""
        while size:
            chunk = self._rest or await anext(self._chunks, b"")
            if not chunk:
                return
            taken, self._rest = chunk[:size], chunk[size:]
            size -= len(taken)
            yield taken


def _token(node: Node, viewer: int, stored: Stored, mime: str) -> StoredFile:
    until_s = int(now_s()) + FILE_S
    fields = (stored.hash.hex(), mime, str(stored.size), str(stored.media))
    signature = node.signer.sign(FILE, (str(viewer), *fields), until_s)
    return StoredFile(" ".join((*fields, str(until_s), signature)), mime, stored.size)


def imported_file(node: Node, viewer: int, given: NewFile) -> ImportedFile:
    """Raises Problem invalid_field, upload_expired."""
    if given.media_id is not None:
        try:
            media = parse_id(given.media_id)
        except IdError as error:
            raise Problem("invalid_field", f"media_id: {error}") from None
        return ImportedFile(given.alt, media=media)
    return msgspec.structs.replace(_stored(node, viewer, given.file or ""), alt=given.alt)


def file_details(node: Node, viewer: int, given: NewFile) -> FileDetails:
    """Raises Problem invalid_field, upload_expired."""
    return FileDetails(given.focus, tuple(_captions(node, viewer, one) for one in given.captions))


def caption_sizes(node: Node, viewer: int, given: Iterable[NewFile]) -> tuple[tuple[bytes, int], ...]:
    """The blob and the size of each subtitle file. Raises Problem invalid_field, upload_expired."""
    files = (_stored(node, viewer, one.file) for file in given for one in file.captions)
    return tuple({file.hash: file.size for file in files}.items())


def _captions(node: Node, viewer: int, given: NewCaptions) -> ImportedCaption:
    file = _stored(node, viewer, given.file)
    if file.mime != WEBVTT.mime or not LANGUAGE.fullmatch(given.language):
        raise Problem("invalid_field", "captions: want the token of subtitles, and a language such as en")
    return ImportedCaption(given.language, given.label or given.language, file.hash, file.provisional)


def _stored(node: Node, viewer: int, token: str) -> ImportedFile:
    """The file of a token. Raises Problem invalid_field, upload_expired."""
    fields = token.split(" ")
    if len(fields) != 6 or not fields[4].isdecimal():
        raise Problem("invalid_field", "file: send the token of an uploaded file, or a media_id")
    digest, mime, size, provisional, until_s, signature = fields
    try:
        node.signer.verify(
            FILE, (str(viewer), digest, mime, size, provisional), int(until_s), signature, now_s()
        )
    except TokenError:
        raise Problem("upload_expired", "file: upload it again") from None
    return ImportedFile("", bytes.fromhex(digest), mime, int(size), int(provisional))


def check_level(node: Node, level: int = Level.MODERATION) -> None:
    """Raises Problem unavailable while some nodes of the cluster are older."""
    if node.engine.level < level:
        raise Problem("unavailable", "all nodes of the cluster must be upgraded first")

"""Resumable uploads with the protocol tus 1.0 (https://tus.io/protocols/resumable-upload), at /v1/uploads.

The extensions are creation, creation-with-upload, concatenation, termination, expiration and checksum. Any
node can continue an upload. When all bytes are stored, the upload is the medium with the same id.
"""

from base64 import b64decode
from email.utils import formatdate
from typing import Final

import msgspec

from cluster.clock import now_ms, now_s
from node.features.checks.publishing import CHECKED
from node.features.media import resumable_upload_actions, resumable_upload_commands
from node.features.media.part_receiver import CHECKSUMS, Checksum, PartReceiver
from node.features.media.resumable_upload_commands import Begun, Resumable
from node.http.bodies import stream
from node.http.callers import caller_of
from node.http.forwarded import answer_problem as answer
from node.http.idempotency import IdempotencyKeys
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.database import Behind
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social.people import rfc3339
from storage.ids import IdError, parse_id, partition_of

VERSION: Final = "1.0.0"
EXTENSIONS: Final = "creation,creation-with-upload,concatenation,termination,expiration,checksum"
BODY_TYPE: Final = "application/offset+octet-stream"
PATH: Final = "/v1/uploads"
FINAL: Final = "final;"
LENGTH_DIGITS_MAX: Final = 18
# A request with fewer bytes counts as a write, because it may take as much work as a whole part.
SMALL_BYTES: Final = 1 << 20


def answer_problem(node: ReadNode, request: Request, problem: Problem) -> Response:
    """Problems with the header that clients expect in all responses."""
    return answer(node, request, problem).add("Tus-Resumable", VERSION)


routes = Routes("media", answer_problem)


class UploadState(msgspec.Struct, frozen=True):
    upload_id: str
    size: int
    offset: int  # bytes that are stored
    expires_at: str
    media_id: str | None  # once all bytes are stored


@routes.add(
    "OPTIONS", PATH, "What resumable uploads (tus) support", answers={204: None}, sign_in="ignored",
    limit="none", allows_slash=True,
)  # fmt: skip
def describe(node: Node) -> Response:
    return Response(
        204,
        headers=[
            ("Tus-Resumable", VERSION),
            ("Tus-Version", VERSION),
            ("Tus-Extension", EXTENSIONS),
            ("Tus-Checksum-Algorithm", ",".join(CHECKSUMS)),
            ("Tus-Max-Size", str(node.get(PartReceiver).types.bytes_max)),
        ],
    )


@routes.add(
    "POST", PATH, "Begin a resumable upload (tus), or join partial ones", answers={201: None},
    problems=(
        "invalid_field", "length_required", "not_found", "conflict", "quota_reached", "too_many_uploads",
        "too_large", "unsupported_media", "too_slow", "size_mismatch",
        "checksum_mismatch", *CHECKED,
    ),
    idempotent_by_key=True, allows_slash=True,  # the documentation of all clients shows it with a slash
)  # fmt: skip
async def begin(node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int) -> Response:
    check_version(request)
    metadata, concat = request.header("upload-metadata") or "", request.header("upload-concat") or ""
    if concat.startswith(FINAL):
        return await join(caller_of(node, request), request, concat.removeprefix(FINAL).split(), metadata)
    if concat not in ("", "partial"):
        raise Problem("invalid_field", "Upload-Concat: expected partial, or final; and addresses of uploads")
    size = length_in(request, "upload-length")
    resumable_upload_actions.check_size(
        node, size, metadata, is_partial=bool(concat)
    )  # a rejected file is not counted
    if not concat:
        count_upload(node, request)
    async with idempotency.once(request, msgspec.msgpack.encode((size, concat, metadata))) as retry:
        caller = caller_of(node, request, retry)
        begun = await resumable_upload_actions.begin_upload(caller, size, metadata, is_partial=bool(concat))
    response = created(node, begun)
    if request.mimetype == BODY_TYPE:
        await node.database.require_visible(caller.home)
        upload = state_of(node, viewer, begun.upload)
        if upload is not None and upload.offset == 0:  # else this is a retry
            chunks = stream(request, upload.size)
            await resumable_upload_actions.continue_upload(
                caller, begun.upload, 0, chunks, checksum_in(request)
            )
        response.add("Upload-Offset", str(await stored_bytes(node, viewer, begun.upload)))
    return response


async def join(caller: Caller, request: Request, addresses: list[str], metadata: str) -> Response:
    if request.header("upload-length") is not None:
        raise Problem("invalid_field", "Upload-Length: the length of joined uploads is the sum of theirs")
    count_upload(caller.node, request)
    return created(
        caller.node,
        await resumable_upload_actions.join_uploads(caller, tuple(map(id_in, addresses)), metadata),
    )


@routes.add(
    "GET", PATH + "/<id:media_id>", "How much of a resumable upload is stored", answers={200: UploadState},
    problems=("not_found", "conflict"),
)  # fmt: skip
async def look(node: Node, request: Request, viewer: int, media_id: int) -> Response:
    if request.method == "HEAD":  # the client is about to continue, so the offset must not change any more
        check_version(request)
        await node.get(PartReceiver).interrupt(viewer, media_id)
    upload = await find(node, request, viewer, media_id)
    media = str(upload.media) if upload.media else None
    state = UploadState(str(media_id), upload.size, upload.offset, rfc3339(upload.expires_ms), media)
    response = render(state)
    response.headers += [
        ("Upload-Offset", str(upload.offset)),
        ("Upload-Length", str(upload.size)),
        ("Upload-Expires", http_date(upload.expires_ms)),
    ]
    if upload.metadata:
        response.add("Upload-Metadata", upload.metadata)
    if upload.form == resumable_upload_commands.PARTIAL:
        response.add("Upload-Concat", "partial")
    elif upload.form == resumable_upload_commands.JOINED:
        response.add("Upload-Concat", FINAL + " ".join(address(node, part) for part in upload.joined))
    return response.add("Tus-Resumable", VERSION)


@routes.add(
    "PATCH", PATH + "/<id:media_id>", "Continue a resumable upload (tus)", upload=BODY_TYPE,
    answers={204: None}, limit="reads",
    problems=(
        "not_found", "conflict", "invalid_field", "length_required", "size_mismatch", "checksum_mismatch",
        "forbidden",
    ),
)  # fmt: skip
async def append(node: Node, caller: Caller, request: Request, viewer: int, media_id: int) -> Response:
    check_version(request)
    if request.mimetype != BODY_TYPE:
        raise Problem("unsupported_media", f"send the next bytes as {BODY_TYPE}")
    offset = length_in(request, "upload-offset")
    upload = await find(node, request, viewer, media_id)
    if upload.form == resumable_upload_commands.JOINED:
        raise Problem("forbidden", "this upload was joined from others, so it cannot be continued")
    announced = request.content_length
    if announced is not None and announced < min(SMALL_BYTES, upload.size - offset):
        request.answer_headers.update(node.limits.take("writes", [f"user:{viewer}"], now_s()).headers())
    chunks = stream(request, max(0, upload.size - offset))
    await resumable_upload_actions.continue_upload(caller, media_id, offset, chunks, checksum_in(request))
    response = empty().add("Upload-Offset", str(await stored_bytes(node, viewer, media_id)))
    return response.add("Upload-Expires", http_date(upload.expires_ms))


@routes.add(
    "DELETE", PATH + "/<id:media_id>", "Delete a resumable upload (tus)", answers={204: None},
    problems=("not_found", "conflict"),
)  # fmt: skip
async def end(caller: Caller, request: Request, media_id: int) -> Response:
    check_version(request)
    await resumable_upload_actions.delete_upload(caller, media_id)
    return empty()


# --- checks --------------------------------------------------------------------------------------------
def check_version(request: Request) -> None:
    """Raises Problem precondition_failed."""
    request.answer_headers["Tus-Resumable"] = VERSION
    if request.header("tus-resumable") != VERSION:
        detail = f"send the header Tus-Resumable: {VERSION}"
        raise Problem("precondition_failed", detail, {"Tus-Version": VERSION})


def length_in(request: Request, header: str) -> int:
    """Return the number in a header. Raises Problem length_required, invalid_field."""
    text = request.header(header)
    name = header.title()
    if text is None:
        raise Problem("length_required", f"send the header {name}")
    if not text.isascii() or not text.isdecimal() or len(text) > LENGTH_DIGITS_MAX:
        raise Problem("invalid_field", f"{name}: expected a number of bytes")
    return int(text)


def checksum_in(request: Request) -> Checksum | None:
    """Return the checksum of the body, if there is one. Raises Problem malformed_request."""
    text = request.header("upload-checksum")
    if text is None:
        return None
    algorithm, _, expected = text.strip().partition(" ")
    if algorithm not in CHECKSUMS:
        raise Problem("malformed_request", f"Upload-Checksum: expected one of {', '.join(CHECKSUMS)}")
    try:
        return Checksum(algorithm, b64decode(expected, validate=True))
    except ValueError:
        raise Problem("malformed_request", "Upload-Checksum: the checksum is not base64") from None


def count_upload(node: Node, request: Request) -> None:
    """Count a file against the limit of uploads, however many requests it takes. Raises Problem."""
    verdict = node.limits.take("uploads", [f"user:{request.viewer}"], now_s())
    request.answer_headers.update(verdict.headers())


def id_in(address: str) -> int:
    """Return the upload's id at the end of its address."""
    try:
        return parse_id(address.rstrip("/").rpartition("/")[2])
    except IdError as error:
        raise Problem("invalid_field", f"Upload-Concat: {error}") from None


# --- the upload ----------------------------------------------------------------------------------------
def state_of(node: Node, viewer: int, upload: int) -> Resumable | None:
    with node.database.read() as rows:
        return resumable_upload_commands.find(rows, viewer, upload, now_ms())


async def find(node: Node, request: Request, viewer: int, upload: int) -> Resumable:
    """Return the upload. A node that may not know it yet must not deny it, because the client would begin
    again. Raises Problem not_found, and Behind."""
    state = state_of(node, viewer, upload)
    if state is None:
        if request.is_behind:
            raise Behind(partition_of(viewer))
        await node.database.require_current(partition_of(viewer))
        state = state_of(node, viewer, upload)
    if state is None:
        raise Problem("not_found", "this upload does not exist, has expired, or its medium was deleted")
    return state


async def stored_bytes(node: Node, viewer: int, upload: int) -> int:
    """Return the offset after a request."""
    await node.database.require_visible(partition_of(viewer))
    state = state_of(node, viewer, upload)
    if state is None:
        raise Problem("not_found", "this upload was deleted")
    return state.offset


def created(node: Node, begun: Begun) -> Response:
    headers = [("Location", address(node, begun.upload)), ("Upload-Expires", http_date(begun.expires_ms))]
    return Response(201, headers=headers)


def address(node: Node, upload: int) -> str:
    """Without a host, so that clients can continue at any node."""
    return f"{node.settings.http.path}{PATH}/{upload}"


def http_date(time_ms: int) -> str:
    return formatdate(time_ms / 1000, usegmt=True)

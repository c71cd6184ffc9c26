"""Uploads of photos and videos to signed URLs, for a new post, an album or an avatar.

An upload URL needs no access token. Its signature allows one upload with a certain size and type, and
expires.
"""

from typing import Annotated, Final
from urllib.parse import quote

import msgspec
import trio

from cluster.clock import now_s
from node.blobs.receiver import Received, TooLarge, UploadReceiver
from node.features.media import upload_commands as uploads
from node.features.media.accepted_types import TypeNotAccepted
from node.features.media.job_runner import JobRunner
from node.features.media.part_receiver import PartReceiver
from node.features.media.upload_commands import Promised, PromiseUpload
from node.http.bodies import stream
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.images.probe import BY_MIME, MP4, VIDEO, VIDEO_TYPES, declared
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import Expired, TokenError
from node.social import media
from node.social.feature_levels import Level
from node.social.people import rfc3339
from storage.ids import partition_of

UPLOAD: Final = "upload"  # the purpose of the signatures

routes = Routes("media")


class NewUpload(Body, frozen=True):
    content_type: str
    size: int
    alt: Annotated[str, msgspec.Meta(max_length=media.ALT_MAX)] = ""


class UploadQuery(Body, frozen=True):
    owner: int
    size: int
    type: str
    expires: int
    signature: str


class PromisedUpload(msgspec.Struct, frozen=True):
    media_id: str
    upload_url: str
    expires_at: str


class StoredUpload(msgspec.Struct, frozen=True):
    media_id: str
    size: int
    blake3: str


@routes.add(
    "POST", "/v1/media/upload", "Get a URL to upload a photo or a video", body=NewUpload,
    answers={201: PromisedUpload}, limit="uploads",
    problems=("invalid_field", "too_large", "unsupported_media"), idempotent_by_key=True,
)  # fmt: skip
async def promise_upload(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, body: NewUpload
) -> Response:
    content_type, size = declared_upload(node, body.content_type, body.size)
    command = PromiseUpload(viewer, content_type, size, body.alt, upload_lifetime_ms(node))
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        done = await node.database.do(partition_of(viewer), command, Promised, by=viewer, retry=retry)
    add_token(request, done)
    return render(promise_url(node, viewer, done.result, content_type, size), 201)


@routes.add(
    "PUT", "/v1/uploads/<id:media_id>", "Upload a photo or a video to its URL",
    upload="application/octet-stream", query=UploadQuery, answers={200: StoredUpload}, sign_in="ignored",
    limit="reads",
    problems=(
        "invalid_signature", "not_found", "upload_expired", "upload_mismatch", "size_mismatch",
        "type_mismatch", "quota_reached",
    ),
)  # fmt: skip
async def upload(node: Node, request: Request, query: UploadQuery, media_id: int) -> Response:
    check_url(node, request, media_id, query)
    if not is_promised(node, media_id, query):  # another node may have promised it a moment ago
        await node.database.require_current(partition_of(query.owner))
        if not is_promised(node, media_id, query):
            raise Problem("not_found", "this upload does not exist, or its post was deleted")
    if query.type.startswith(VIDEO):
        await node.get(UploadReceiver).quota.check_room(query.owner, query.size)
    received = await receive(node, request, query)
    try:
        stored = await node.get(UploadReceiver).store(received, query.owner, media_id)
    finally:
        received.staged.abandon()
    content_type = received.type.mime if received.type else query.type
    command = uploads.StoreUpload(query.owner, media_id, stored.hash, stored.size, content_type)
    limited = node.get(UploadReceiver).quota.limited(query.owner, command)
    add_token(request, await node.database.do(partition_of(query.owner), limited, uploads.Stored))
    node.get(JobRunner).wake(media_id)
    return render(StoredUpload(str(media_id), stored.size, received.hash.hex()))


def check_url(node: Node, request: Request, media_id: int, query: UploadQuery) -> None:
    """Check the signature, the rate limit and the announced length, before the body is read. Raises
    Problem."""
    fields = (str(media_id), str(query.owner), str(query.size), query.type)
    try:
        node.signer.verify(UPLOAD, fields, query.expires, query.signature, now_s())
    except Expired:
        raise Problem("upload_expired", "request a new upload URL") from None
    except TokenError as error:
        raise Problem("invalid_signature", str(error)) from None
    verdict = node.limits.take("uploads", [f"user:{query.owner}:put"], now_s())
    request.answer_headers.update(verdict.headers())
    if request.content_length not in (None, query.size):
        raise Problem("size_mismatch", f"announced {query.size} bytes, sent {request.content_length}")


def is_promised(node: Node, media_id: int, query: UploadQuery) -> bool:
    with node.database.read() as rows:
        return media.get(rows, query.owner, media_id) is not None


async def receive(node: Node, request: Request, query: UploadQuery) -> Received:
    """Receive the body, which must have the announced size and type. Raises Problem, TypeNotAccepted or
    TooLarge, and then deletes the file."""
    # One byte more is accepted, to tell the client that there are too many.
    received = await node.get(UploadReceiver).receive(stream(request, query.size + 1), query.size + 1)
    try:
        if received.size != query.size:
            raise Problem("size_mismatch", f"announced {query.size} bytes, sent {received.size} or more")
        if node.engine.level >= Level.STRICT:
            kind = node.get(PartReceiver).types.check(received.head, received.size)
            return msgspec.structs.replace(received, type=kind, refusal="")
        if received.type is None:
            raise Problem("unsupported_media", received.refusal)
        if received.type.mime != query.type and node.engine.level < Level.SITE:
            raise Problem("type_mismatch", f"announced {query.type}, but this is {received.type.mime}")
    except (Problem, TypeNotAccepted, TooLarge):
        received.staged.abandon()
        raise
    return received


# --- shared with posts/api.py ------------------------------------------------------------------------------
def upload_lifetime_ms(node: Node) -> int:
    """How long an upload URL is valid."""
    return int(node.settings.media.upload_expiry_s * 1000)


def declared_upload(node: Node, content_type: str | None, size: int | None) -> tuple[str, int]:
    """The declared type and size, checked. Raises Problem invalid_field, unsupported_media, too_large,
    and the errors of `AcceptedTypes`."""
    if content_type is None or size is None:
        raise Problem("invalid_field", "want content_type and size, or media_ids")
    if size < 1:
        raise Problem("invalid_field", "size: a file has at least one byte")
    name = content_type.partition(";")[0].strip().lower()
    if name.startswith(VIDEO):
        if node.engine.level < Level.STRICT:
            advice = "until all nodes are upgraded, upload videos with tus at /v1/uploads"
            raise Problem("unsupported_media", f"content_type: {advice}")
        node.get(PartReceiver).types.check_declared(name, size)
        # Videos have many other names, and the content decides once it is there.
        return next((kind for kind in VIDEO_TYPES if kind.mime == name), MP4).mime, size
    kind = declared(content_type)
    if kind is None:
        raise Problem("unsupported_media", f"content_type: want one of {', '.join(BY_MIME)}, or video/*")
    most = node.settings.media.photo_bytes_max
    if size > most:
        raise Problem("too_large", f"size: a photo has at most {most} bytes")
    return kind.mime, size


def promise_url(node: Node, owner: int, promised: Promised, content_type: str, size: int) -> PromisedUpload:
    """The signed URL to which the client uploads the file."""
    expires_s = promised.expires_ms // 1000
    fields = (str(promised.media), str(owner), str(size), content_type)
    signature = node.signer.sign(UPLOAD, fields, expires_s)
    url = (
        f"{node.settings.http.public_url.rstrip('/')}/v1/uploads/{promised.media}?owner={owner}&size={size}"
        f"&type={quote(content_type, safe='')}&expires={expires_s}&signature={signature}"
    )
    return PromisedUpload(str(promised.media), url, rfc3339(expires_s * 1000))


async def wait_for_variants(node: Node, media: int, timeout_s: float | None = None) -> None:
    """Start the medium's job and wait briefly until it ends, so that most responses contain all URLs."""
    job_runner = node.get(JobRunner)
    with job_runner.expected(media) as done:
        job_runner.wake(media)
        with trio.move_on_after(timeout_s or node.settings.media.photo_wait_s):
            is_current = await node.database.catch_up(None, (partition_of(media),))
            if not is_current or job_runner.attempt_of(media) is not None:
                await done.wait()

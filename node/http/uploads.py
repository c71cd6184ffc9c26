"""Uploads of photos and videos to signed URLs, for a new post, an album or an avatar.

An upload URL needs no access token. Its signature allows one upload with a certain size and type, and
expires.
"""

from typing import Annotated, Final
from urllib.parse import quote

import msgspec
import trio

from cluster.clock import now_s
from node.auth.tokens import Expired, TokenError
from node.http.bodies import stream
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body, Problem
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.media.accepted_types import TypeNotAccepted
from node.media.probe import BY_MIME, MP4, VIDEO, VIDEO_TYPES, declared
from node.media.uploads import Received, TooLarge
from node.services import Services
from node.social import media, uploads
from node.social.people import rfc3339
from node.social.uploads import Promised, PromiseUpload
from storage.ids import partition_of

UPLOAD: Final = "upload"  # the purpose of the signatures

routes = Routes("media", "uploads")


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
    services: Services, request: Request, idempotency: IdempotencyKeys, viewer: int, body: NewUpload
) -> Response:
    content_type, size = declared_upload(services, body.content_type, body.size)
    command = PromiseUpload(viewer, content_type, size, body.alt, upload_lifetime_ms(services))
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        done = await services.database.do(partition_of(viewer), command, Promised, by=viewer, retry=retry)
    add_token(request, done)
    return render(promise_url(services, viewer, done.result, content_type, size), 201)


@routes.add(
    "PUT", "/v1/uploads/<id:media_id>", "Upload a photo or a video to its URL",
    upload="application/octet-stream", query=UploadQuery, answers={200: StoredUpload}, sign_in="ignored",
    limit="reads",
    problems=(
        "invalid_signature", "not_found", "upload_expired", "upload_mismatch", "size_mismatch",
        "type_mismatch", "quota_reached",
    ),
)  # fmt: skip
async def upload(services: Services, request: Request, query: UploadQuery, media_id: int) -> Response:
    check_url(services, request, media_id, query)
    if not is_promised(services, media_id, query):  # another node may have promised it a moment ago
        await services.database.require_current(partition_of(query.owner))
        if not is_promised(services, media_id, query):
            raise Problem("not_found", "this upload does not exist, or its post was deleted")
    if query.type.startswith(VIDEO):
        await services.upload_receiver.quota.check_room(query.owner, query.size)
    received = await receive(services, request, query)
    try:
        stored = await services.upload_receiver.store(received, query.owner, media_id)
    finally:
        received.staged.abandon()
    content_type = received.type.mime if received.type else query.type
    command = uploads.StoreUpload(query.owner, media_id, stored.hash, stored.size, content_type)
    limited = services.upload_receiver.quota.limited(query.owner, command)
    add_token(request, await services.database.do(partition_of(query.owner), limited, uploads.Stored))
    services.job_runner.wake(media_id)
    return render(StoredUpload(str(media_id), stored.size, received.hash.hex()))


def check_url(services: Services, request: Request, media_id: int, query: UploadQuery) -> None:
    """Check the signature, the rate limit and the announced length, before the body is read. Raises
    Problem."""
    fields = (str(media_id), str(query.owner), str(query.size), query.type)
    try:
        services.signer.verify(UPLOAD, fields, query.expires, query.signature, now_s())
    except Expired:
        raise Problem("upload_expired", "request a new upload URL") from None
    except TokenError as error:
        raise Problem("invalid_signature", str(error)) from None
    verdict = services.limits.take("uploads", [f"user:{query.owner}:put"], now_s())
    request.answer_headers.update(verdict.headers())
    if request.content_length not in (None, query.size):
        raise Problem("size_mismatch", f"announced {query.size} bytes, sent {request.content_length}")


def is_promised(services: Services, media_id: int, query: UploadQuery) -> bool:
    with services.database.read() as rows:
        return media.get(rows, query.owner, media_id) is not None


async def receive(services: Services, request: Request, query: UploadQuery) -> Received:
    """Receive the body, which must have the announced size and type. Raises Problem, TypeNotAccepted or
    TooLarge, and then deletes the file."""
    # One byte more is accepted, to tell the client that there are too many.
    received = await services.upload_receiver.receive(stream(request, query.size + 1), query.size + 1)
    try:
        if received.size != query.size:
            raise Problem("size_mismatch", f"announced {query.size} bytes, sent {received.size} or more")
        if services.engine.level >= uploads.MORE_VIDEOS_LEVEL:
            kind = services.part_receiver.types.check(received.head, received.size)
            return msgspec.structs.replace(received, type=kind, refusal="")
        if received.type is None:
            raise Problem("unsupported_media", received.refusal)
        if received.type.mime != query.type and services.engine.level < uploads.TYPE_BY_CONTENT_LEVEL:
            raise Problem("type_mismatch", f"announced {query.type}, but this is {received.type.mime}")
    except (Problem, TypeNotAccepted, TooLarge):
        received.staged.abandon()
        raise
    return received


# --- shared with posts.py ------------------------------------------------------------------------------
def upload_lifetime_ms(services: Services) -> int:
    """How long an upload URL is valid."""
    return int(services.settings.media.upload_expiry_s * 1000)


def declared_upload(services: Services, content_type: str | None, size: int | None) -> tuple[str, int]:
    """The declared type and size, checked. Raises Problem invalid_field, unsupported_media, too_large,
    and the errors of `AcceptedTypes`."""
    if content_type is None or size is None:
        raise Problem("invalid_field", "want content_type and size, or media_ids")
    if size < 1:
        raise Problem("invalid_field", "size: a file has at least one byte")
    name = content_type.partition(";")[0].strip().lower()
    if name.startswith(VIDEO):
        if services.engine.level < uploads.MORE_VIDEOS_LEVEL:
            advice = "until all nodes are upgraded, upload videos with tus at /v1/uploads"
            raise Problem("unsupported_media", f"content_type: {advice}")
        services.part_receiver.types.check_declared(name, size)
        # Videos have many other names, and the content decides once it is there.
        return next((kind for kind in VIDEO_TYPES if kind.mime == name), MP4).mime, size
    kind = declared(content_type)
    if kind is None:
        raise Problem("unsupported_media", f"content_type: want one of {', '.join(BY_MIME)}, or video/*")
    most = services.settings.media.photo_bytes_max
    if size > most:
        raise Problem("too_large", f"size: a photo has at most {most} bytes")
    return kind.mime, size


def promise_url(
    services: Services, owner: int, promised: Promised, content_type: str, size: int
) -> PromisedUpload:
    """The signed URL to which the client uploads the file."""
    expires_s = promised.expires_ms // 1000
    fields = (str(promised.media), str(owner), str(size), content_type)
    signature = services.signer.sign(UPLOAD, fields, expires_s)
    url = (
        f"{services.settings.http.public_url.rstrip('/')}/v1/uploads/{promised.media}?owner={owner}&size={size}"
        f"&type={quote(content_type, safe='')}&expires={expires_s}&signature={signature}"
    )
    return PromisedUpload(str(promised.media), url, rfc3339(expires_s * 1000))


async def wait_for_variants(services: Services, media: int, timeout_s: float | None = None) -> None:
    """Start the medium's job and wait briefly until it ends, so that most responses contain all URLs."""
    job_runner = services.job_runner
    with job_runner.expected(media) as done:
        job_runner.wake(media)
        with trio.move_on_after(timeout_s or services.settings.media.photo_wait_s):
            is_current = await services.database.catch_up(None, (partition_of(media),))
            if not is_current or job_runner.attempt_of(media) is not None:
                await done.wait()

"""Uploads of photos and videos to signed URLs, for a new post, an album or an avatar.

An upload URL needs no access token. Its signature allows one upload with a certain size and type, and
expires.
"""

from typing import Annotated

import msgspec

from cluster.clock import now_s
from node.features.checks.publishing import CHECKED
from node.features.media import actions
from node.features.media.views import UPLOAD, FileName, PromisedUpload, promise_url
from node.http.bodies import stream
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import Expired, TokenError
from node.social import media

routes = Routes("media")


class NewUpload(Body, frozen=True):
    content_type: str
    size: int
    alt: Annotated[str, msgspec.Meta(max_length=media.ALT_MAX)] = ""
    name: FileName = ""  # of the file; only you see it


class UploadQuery(Body, frozen=True):
    owner: int
    size: int
    type: str
    expires: int
    signature: str


class StoredUpload(msgspec.Struct, frozen=True):
    media_id: str
    size: int
    blake3: str


@routes.add(
    "POST", "/v1/media/upload", "Get a URL to upload a photo or a video", body=NewUpload,
    answers={201: PromisedUpload}, limit="uploads",
    problems=("invalid_field", "too_large", "unsupported_media", *CHECKED), idempotent_by_key=True,
)  # fmt: skip
async def promise_upload(caller: Caller, body: NewUpload) -> Response:
    promise = await actions.promise_upload(caller, body.content_type, body.size, body.alt, body.name)
    return render(promise_url(caller.node, caller.user, *promise), 201)


@routes.add(
    "PUT", "/v1/uploads/<id:media_id>", "Upload a photo or a video to its URL",
    upload="application/octet-stream", query=UploadQuery, answers={200: StoredUpload}, sign_in="ignored",
    limit="reads",
    problems=(
        "invalid_signature", "not_found", "upload_expired", "upload_mismatch", "size_mismatch",
        "type_mismatch", "quota_reached",
    ),
)  # fmt: skip
async def upload(caller: Caller, request: Request, query: UploadQuery, media_id: int) -> Response:
    check_url(caller.node, request, media_id, query)
    chunks = stream(request, query.size + 1)
    digest = await actions.receive_upload(caller, query.owner, media_id, query.type, query.size, chunks)
    return render(StoredUpload(str(media_id), query.size, digest.hex()))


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

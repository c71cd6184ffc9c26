"""Files for the records of topics: stores data that is too large for a record, and serves it.

The bytes can be anything, so browsers save them and never show them as a page of this site.
"""

import re
from functools import partial
from typing import Final

import msgspec

from node.blobs.opening import open_blob
from node.blobs.receiver import UploadReceiver
from node.features.topics import actions
from node.features.topics.lookup import find_topic, find_writable
from node.features.topics.requests import PATH, with_cors
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.state.files import has_file
from node.http.bodies import stream
from node.http.callers import caller_of
from node.http.files import answer_file
from node.http.idempotency import IdempotencyKeys
from node.http.media_files import FILE_POLICY, PRIVATE
from node.http.part_files import answer_parts
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import blob_references
from node.social.people import rfc3339
from storage.part_list import PartList

FILE_BYTES_MAX: Final = 64 << 20  # a topic may keep as much by default
ANY_TYPE: Final = "application/octet-stream"
HEADERS: Final = {
    "Content-Type": ANY_TYPE,
    "Content-Disposition": "attachment",
    "X-Content-Type-Options": "nosniff",
    "Content-Security-Policy": FILE_POLICY,
    "Cache-Control": PRIVATE,  # each download checks who may read the topic
}
_HASH: Final = re.compile("[0-9a-f]{64}", re.ASCII)

routes = Routes("topics")


class StoredTopicFile(msgspec.Struct, frozen=True):
    url: str  # for a record; valid on all nodes
    size: int
    expires_at: str  # later if the same bytes are uploaded again


@routes.add(
    "POST", f"{PATH}/<name>/files", "Store a file for records", upload=ANY_TYPE,
    answers={201: StoredTopicFile}, limit="topic_writes", idempotent_by_key=True,
    problems=("not_found", "forbidden", "quota_reached", "invalid_field", "too_large", "too_slow"),
    publishes=True,
)  # fmt: skip
async def store_file(
    node: Node, request: Request, viewer: int, idempotency: IdempotencyKeys, name: str
) -> Response:
    await find_writable(node, name, viewer)
    receiver = node.get(UploadReceiver)
    received = await receiver.receive(stream(request, FILE_BYTES_MAX), FILE_BYTES_MAX)
    try:
        if not received.size:
            raise Problem("invalid_field", "the body is empty; send the bytes of a file")
        topic = await find_writable(node, name, viewer)  # the upload may have taken minutes
        async with idempotency.once(request, received.hash) as retry:
            stored = await actions.store_file(caller_of(node, request, retry), topic, received)
    finally:
        received.staged.abandon()
    url = f"{PATH}/{topic.name}/files/{stored.hash.hex()}"
    return render(StoredTopicFile(url, stored.size, rfc3339(stored.expires_ms)), 201)


@routes.add(
    "GET", f"{PATH}/<name>/files/<file>", "A file of a topic",
    answers={200: ANY_TYPE, 206: ANY_TYPE, 304: None}, sign_in="optional", limit="topic_reads",
    problems=("not_found", "range_not_satisfiable"),
)  # fmt: skip
async def read_file(node: Node, request: Request, viewer: int, name: str, file: str) -> Response:
    topic = await find_topic(node, name, viewer)
    if not _HASH.fullmatch(file):
        raise _file_not_found(name)
    digest = bytes.fromhex(file)
    parts = await _find_parts(node, topic, digest)
    if parts is not None:
        open_part = partial(open_blob, node)
        response = await answer_parts(request, parts, open_part, etag=file, headers=HEADERS)
    else:
        response = answer_file(request, await open_blob(node, digest), etag=file, headers=HEADERS)
    return with_cors(topic, response)


async def _find_parts(node: Node, topic: TopicInfo, digest: bytes) -> PartList | None:
    """Return the parts of a file; None if it is stored as one. Raises Problem not_found, but only after a
    look at the newest data: another node may just have stored it."""
    for is_last in (False, True):
        with node.database.read() as rows:
            blob = blob_references.served(rows, digest) if has_file(rows, topic.id, digest) else None
            if blob is not None:
                return blob_references.part_list(rows, digest, blob)
        if not is_last:
            homes = (node.get(Topics).home(topic.name), blob_references.blob_partition(digest))
            await node.database.require_current(*homes)
    raise _file_not_found(topic.name)


def _file_not_found(name: str) -> Problem:
    return Problem("not_found", f"the topic {name} has no such file, or no longer")

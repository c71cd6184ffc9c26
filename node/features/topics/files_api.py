"""Files for the records of topics: stores data that is too large for a record, and serves it.

The bytes can be anything, so browsers save them and never show them as a page of this site.
"""

import re
from functools import partial
from typing import Final

import msgspec

from node.blobs.opening import open_blob
from node.blobs.receiver import Received, UploadReceiver
from node.features.topics.api import PATH, find_topic, with_cors
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.state.files import AddTopicFile, check_room, has_file
from node.features.topics.state.rows import check_writer, size_of
from node.http.bodies import stream
from node.http.consistency import add_token
from node.http.files import answer_file
from node.http.idempotency import IdempotencyKeys
from node.http.media_files import FILE_POLICY, PRIVATE
from node.http.part_files import answer_parts
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.images.probe import MediaType
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import blob_references as blobs
from node.social.people import rfc3339
from storage.ids import partition_of
from storage.part_list import PartList, list_name
from storage.staged_parts import StagedParts

FILE_BYTES_MAX: Final = 64 << 20  # a topic may keep as much by default
ANY_TYPE: Final = "application/octet-stream"
# The same bytes may also be a photo, whose type must stay.
STORED_TYPE: Final = MediaType("file of a topic", blobs.PART_TYPE, "")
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
    await _find_writable(node, name, viewer)
    receiver = node.get(UploadReceiver)
    received = await receiver.receive(stream(request, FILE_BYTES_MAX), FILE_BYTES_MAX)
    try:
        if not received.size:
            raise Problem("invalid_field", "the body is empty; send the bytes of a file")
        topic = await _find_writable(node, name, viewer)  # the upload may have taken minutes
        async with idempotency.once(request, received.hash) as retry:
            with node.database.read() as rows:
                room = size_of(topic.logs, topic.settings)
                check_room(rows, topic.id, room, _blob_name(received), received.size)
            typed = msgspec.structs.replace(received, type=STORED_TYPE, refusal="")
            stored = await receiver.store(typed, topic.owner, is_original=False)
            command = AddTopicFile(viewer, topic.id, stored.hash, stored.size, stored.media)
            done = await node.database.do(partition_of(topic.id), command, int, by=viewer, retry=retry)
    finally:
        received.staged.abandon()
    add_token(request, done)
    url = f"{PATH}/{topic.name}/files/{stored.hash.hex()}"
    return render(StoredTopicFile(url, stored.size, rfc3339(done.result)), 201)


async def _find_writable(node: Node, name: str, viewer: int) -> TopicInfo:
    """Raises Refused `not_found`, `forbidden`, and Problem forbidden for topics of the site."""
    topic = await find_topic(node, name, viewer, writes=True)
    if topic.built_in:
        raise Problem("forbidden", f"only the site itself writes to the topic {name}")
    check_writer(topic.settings, topic.owner, viewer, name)
    return topic


def _blob_name(received: Received) -> bytes:
    """The name that the blob will have."""
    staged = received.staged
    return list_name(staged.part_list().encode()) if isinstance(staged, StagedParts) else received.hash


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
    """The parts of a file; None if it is stored as one. Raises Problem not_found, but only after a look at
    the newest data: another node may just have stored it."""
    for is_last in (False, True):
        with node.database.read() as rows:
            blob = blobs.served(rows, digest) if has_file(rows, topic.id, digest) else None
            if blob is not None:
                return blobs.part_list(rows, digest, blob)
        if not is_last:
            homes = (node.get(Topics).home(topic.name), blobs.blob_partition(digest))
            await node.database.require_current(*homes)
    raise _file_not_found(topic.name)


def _file_not_found(name: str) -> Problem:
    return Problem("not_found", f"the topic {name} has no such file, or no longer")

"""Receiving photos and videos, and changing them. The actions raise Refused, Problem, TypeNotAccepted and
TooLarge."""

from collections.abc import AsyncIterable, Sequence
from typing import NamedTuple

import msgspec
import trio

from node.blobs.receiver import Received, UploadReceiver
from node.features.media.focal_point_commands import SetFocus
from node.features.media.job_runner import JobRunner
from node.features.media.part_receiver import PartReceiver
from node.features.media.remaker import Remaker
from node.features.media.upload_commands import Promised, PromiseUpload, Stored, StoreUpload
from node.images.probe import BY_MIME, MP4, VIDEO, VIDEO_TYPES, MediaType, declared
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import media as media_rows
from node.social.feature_levels import Level
from storage.ids import partition_of


class Promise(NamedTuple):
    """A medium that awaits its file, with the type and size that the file must have."""

    promised: Promised
    content_type: str
    size: int


def upload_lifetime_ms(node: Node) -> int:
    """Return how long an upload URL is valid."""
    return int(node.settings.media.upload_expiry_s * 1000)


def declared_upload(node: Node, content_type: str, size: int) -> tuple[str, int]:
    """Return the declared type and size, checked. Raises Problem invalid_field, unsupported_media, too_large,
    and the errors of `AcceptedTypes`."""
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
    bytes_max = node.settings.media.photo_bytes_max
    if size > bytes_max:
        raise Problem("too_large", f"size: a photo has at most {bytes_max} bytes")
    return kind.mime, size


async def wait_for_variants(node: Node, media: int, timeout_s: float | None = None) -> None:
    """Start the medium's job and wait briefly until it ends, so that most responses contain all URLs."""
    job_runner = node.get(JobRunner)
    with job_runner.expected(media) as done:
        job_runner.wake(media)
        with trio.move_on_after(timeout_s or node.settings.media.photo_wait_s):
            is_current = await node.database.catch_up(None, (partition_of(media),))
            if not is_current or job_runner.attempt_of(media) is not None:
                await done.wait()


async def wait_for_media(node: Node, owner: int, media: Sequence[int]) -> None:
    """Wait briefly for new photos, because a published post only shows processed ones."""
    with node.database.read() as rows:
        stored = [(media_id, media_rows.get(rows, owner, media_id)) for media_id in media]
    async with trio.open_nursery() as nursery:
        for media_id, row in stored:
            if row is not None and row.state == media_rows.STORED:
                nursery.start_soon(wait_for_variants, node, media_id)


async def promise_upload(caller: Caller, content_type: str, size: int, alt: str = "") -> Promise:
    """Create a medium whose file is sent next, with `receive_upload`."""
    content_type, size = declared_upload(caller.node, content_type, size)
    command = PromiseUpload(caller.user, content_type, size, alt, upload_lifetime_ms(caller.node))
    return Promise(await caller.do(caller.home, command, Promised), content_type, size)


async def receive_upload(
    caller: Caller, owner: int, media: int, content_type: str, size: int, chunks: AsyncIterable[bytes]
) -> bytes:
    """Store the file of a promised medium, start processing it, and return its hash. The caller need not be
    signed in, but must have proved that `owner` promised this type and size."""
    node, receiver = caller.node, caller.node.get(UploadReceiver)
    if not _is_promised(node, owner, media):  # another node may have promised it a moment ago
        await node.database.require_current(partition_of(owner))
        if not _is_promised(node, owner, media):
            raise Problem("not_found", "this upload does not exist, or its post was deleted")
    if content_type.startswith(VIDEO):
        await receiver.quota.check_room(owner, size)
    received = await receiver.receive(
        chunks, size + 1
    )  # one more, to tell the client that there are too many
    try:
        if received.size != size:
            raise Problem("size_mismatch", f"announced {size} bytes, sent {received.size} or more")
        await _store(caller, owner, media, received)
    finally:
        received.staged.abandon()
    return received.hash


def _is_promised(node: Node, owner: int, media: int) -> bool:
    with node.database.read() as rows:
        return media_rows.get(rows, owner, media) is not None


def _accepted_type(node: Node, received: Received) -> MediaType:
    if node.engine.level >= Level.STRICT:
        return node.get(PartReceiver).types.check(received.head, received.size)
    if received.type is None:
        raise Problem("unsupported_media", received.refusal)
    return received.type


async def _store(caller: Caller, owner: int, media: int, received: Received) -> None:
    node, receiver = caller.node, caller.node.get(UploadReceiver)
    kind = _accepted_type(node, received)
    stored = await receiver.store(msgspec.structs.replace(received, type=kind, refusal=""), owner, media)
    command = receiver.quota.limited(owner, StoreUpload(owner, media, stored.hash, stored.size, kind.mime))
    await caller.do(partition_of(owner), command, Stored, retry=None)
    node.get(JobRunner).wake(media)


async def set_focus(caller: Caller, media: int, focus: tuple[int, int] | None) -> None:
    """Choose the point that crops show, in percent from the left and the top; None is the centre."""
    await caller.do(caller.home, SetFocus(caller.user, media, focus))
    await caller.node.database.require_visible(caller.home)
    caller.node.get(Remaker).request(caller.user, media)

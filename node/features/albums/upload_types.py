"""Decides which files an album takes, by their first bytes: photos, and the videos of members."""

from collections.abc import AsyncIterator
from typing import Final

from msgspec.structs import replace

from node.blobs.receiver import Received, TooLarge, UploadReceiver
from node.features.video import support as video_support
from node.images.probe import SNIFF_BYTES, sniff, sniff_video
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level

# The reasons to refuse a video: the key of the pages' text, and the detail for the API.
VIDEO_REFUSALS: Final = {
    "albums_video_of_guest": "this is a video, and guests can send only photos",
    "albums_video_upgrade": "this is a video, and albums take only photos until all nodes are upgraded",
    "albums_video_unsupported": "this server cannot process videos, so its albums take only photos",
    "contests_entry_video": "this is a video, and contests take only photos",
}


class FileTooLarge(TooLarge):
    def __init__(self, kind: str, bytes_max: int) -> None:
        super().__init__(f"a {kind} has at most {bytes_max} bytes")
        self.bytes_max = bytes_max


def video_refusal(node: Node, *, is_guest: bool) -> str:
    """Return a key of VIDEO_REFUSALS, or "" if videos can be uploaded."""
    if is_guest:
        return "albums_video_of_guest"
    if node.database.level < Level.VERSION_1_2:
        return "albums_video_upgrade"
    return "albums_video_unsupported" if video_support.missing() else ""


async def receive_file(node: Node, chunks: AsyncIterator[bytes], refusal: str) -> Received:
    """Stage a file within the limit of its kind. `refusal` is like a result of `video_refusal`.
    Raises Problem, FileTooLarge, StorageFull."""
    head = b""
    while len(head) < SNIFF_BYTES and (chunk := await anext(chunks, None)) is not None:
        head += chunk
    video = None if sniff(head) else sniff_video(head)
    if video and refusal:
        raise Problem("unsupported_media", VIDEO_REFUSALS[refusal])

    async def whole() -> AsyncIterator[bytes]:
        yield head
        async for chunk in chunks:
            yield chunk

    bytes_max = node.settings.media.video_bytes_max if video else node.settings.media.photo_bytes_max
    try:
        file = await node.get(UploadReceiver).receive(whole(), bytes_max)
    except TooLarge:
        raise FileTooLarge("video" if video else "photo", bytes_max) from None
    return replace(file, type=video, refusal="") if video else file

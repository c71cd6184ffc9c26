"""Adding captions to videos, and removing them. The actions raise Refused and Problem."""

import re
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

import msgspec
import trio

from node.blobs.receiver import Stored, UploadReceiver
from node.features.video import commands as videos
from node.features.video import webvtt
from node.features.video.caption_files import as_webvtt
from node.images.probe import MediaType
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.records import Caption

WEBVTT: Final = MediaType("WebVTT", "text/vtt", "vtt")
LANGUAGE: Final = re.compile("[A-Za-z]{2,8}(?:-[A-Za-z0-9]{1,8})*")
CONVERTED_BYTES_MAX: Final = 8 * webvtt.BYTES_MAX  # UTF-8 and escapes take more bytes than some SRT files
CONVERTERS: Final = trio.CapacityLimiter(1)  # threads; more would only take turns with the event loop


def _check_language(language: str) -> None:
    if len(language) > videos.LANGUAGE_MAX or not LANGUAGE.fullmatch(language):
        raise Problem("invalid_field", f"{language[:40]!r} is no language tag, such as en or pt-BR")


async def _whole(data: bytes) -> AsyncIterator[bytes]:
    yield data


async def set_captions(
    caller: Caller, media: int, language: str, label: str, read: Callable[[], Awaitable[bytes]]
) -> None:
    """Add captions to the caller's video, or replace those in the same language. `read` returns the WebVTT or
    SRT file; it is only called if the video can take them."""
    caller.require_accepted_texts()
    _check_language(language)
    checked = await caller.check(Caption(language, label or language, b""))
    with caller.node.database.read() as rows:
        videos.check_caption(rows, caller.user, media, language)
    stored = await store_captions(caller.node, await read(), caller.user, language)
    caption = Caption(language, checked.label, stored.hash)
    command = videos.SetCaption(caller.user, media, caption, stored.media, stored.size)
    await caller.do(caller.home, command, checked=checked)


async def remove_captions(caller: Caller, media: int, language: str) -> None:
    await caller.do(caller.home, videos.RemoveCaption(caller.user, media, language), grows=False)


async def store_captions(node: Node, data: bytes, owner: int, language: str) -> Stored:
    """Store WebVTT or SRT captions as a WebVTT file. Raises Problem unsupported_media."""
    try:
        data = await trio.to_thread.run_sync(as_webvtt, data, language, limiter=CONVERTERS)
    except webvtt.InvalidCaptions as error:
        raise Problem("unsupported_media", f"these are no WebVTT or SRT captions: {error}") from None
    receiver = node.get(UploadReceiver)
    received = await receiver.receive(_whole(data), CONVERTED_BYTES_MAX)
    return await receiver.store(msgspec.structs.replace(received, type=WEBVTT, refusal=""), owner)

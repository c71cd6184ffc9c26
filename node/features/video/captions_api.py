"""Captions of videos: files that authors add to their own videos, one for each language."""

import re
from collections.abc import AsyncIterator
from typing import Annotated, Final

import msgspec
import trio

from node.blobs.receiver import Stored, UploadReceiver
from node.features.video import commands as videos
from node.features.video import webvtt
from node.features.video.caption_files import as_webvtt
from node.http.bodies import read_whole
from node.http.consistency import add_token
from node.http.problems import Body
from node.http.request import Request, Response, empty
from node.http.routes import Routes
from node.images.probe import MediaType
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.records import Caption
from storage.ids import partition_of

WEBVTT: Final = MediaType("WebVTT", "text/vtt", "vtt")
LANGUAGE: Final = re.compile("[A-Za-z]{2,8}(?:-[A-Za-z0-9]{1,8})*")
CONVERTED_BYTES_MAX: Final = 8 * webvtt.BYTES_MAX  # UTF-8 and escapes take more bytes than some SRT files
CONVERTERS: Final = trio.CapacityLimiter(1)  # threads; more would only take turns with the event loop
PATH: Final = "/v1/media/<id:media_id>/captions/<language>"

routes = Routes("media")


class CaptionsQuery(Body, frozen=True):
    label: Annotated[str, msgspec.Meta(max_length=videos.LABEL_MAX)] = ""  # empty: the language


@routes.add(
    "PUT", PATH, "Add captions to a video, or replace those in the same language", upload="text/vtt",
    query=CaptionsQuery, answers={204: None}, limit="uploads",
    problems=("not_found", "conflict", "invalid_field", "unsupported_media", "quota_reached"), publishes=True,
)  # fmt: skip
async def set_captions(
    node: Node, request: Request, viewer: int, query: CaptionsQuery, media_id: int, language: str
) -> Response:
    _check_language(language)
    _check_level(node)
    with node.database.read() as rows:
        videos.check_caption(rows, viewer, media_id, language)
    stored = await store_captions(node, request, viewer, language)
    caption = Caption(language, query.label or language, stored.hash)
    command = videos.SetCaption(viewer, media_id, caption, stored.media, stored.size)
    add_token(request, await node.database.do(partition_of(viewer), command))
    return empty()


async def store_captions(node: Node, request: Request, viewer: int, language: str) -> Stored:
    """Store the body as a WebVTT file. Raises Problem unsupported_media."""
    data = await read_whole(request, webvtt.BYTES_MAX)
    try:
        data = await trio.to_thread.run_sync(as_webvtt, data, language, limiter=CONVERTERS)
    except webvtt.InvalidCaptions as error:
        raise Problem("unsupported_media", f"these are no WebVTT or SRT captions: {error}") from None
    received = await node.get(UploadReceiver).receive(_whole(data), CONVERTED_BYTES_MAX)
    known = msgspec.structs.replace(received, type=WEBVTT, refusal="")
    return await node.get(UploadReceiver).store(known, viewer)


@routes.add(
    "DELETE", PATH, "Remove captions from a video", answers={204: None}, problems=("not_found", "conflict"),
)  # fmt: skip
async def remove_captions(
    node: Node, request: Request, viewer: int, media_id: int, language: str
) -> Response:
    _check_level(node)
    command = videos.RemoveCaption(viewer, media_id, language)
    add_token(request, await node.database.do(partition_of(viewer), command, grows=False))
    return empty()


def _check_level(node: Node) -> None:
    """Raises Problem conflict while nodes of an older release would not understand the commands."""
    if node.engine.level < Level.VIDEOS:
        raise Problem("conflict", "captions need a newer version on all nodes; upgrade them first")


def _check_language(language: str) -> None:
    if len(language) > videos.LANGUAGE_MAX or not LANGUAGE.fullmatch(language):
        raise Problem("invalid_field", f"{language[:40]!r} is no language tag, such as en or pt-BR")


async def _whole(data: bytes) -> AsyncIterator[bytes]:
    yield data

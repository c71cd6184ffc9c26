"""Captions of videos: files that authors add to their own videos, one for each language."""

from functools import partial
from typing import Annotated, Final

import msgspec

from node.features.checks.publishing import CHECKED
from node.features.video import actions, webvtt
from node.features.video import commands as videos
from node.http.bodies import read_whole
from node.http.problems import Body
from node.http.request import Request, Response, empty
from node.http.routes import Routes
from node.runtime.caller import Caller

PATH: Final = "/v1/media/<id:media_id>/captions/<language>"

routes = Routes("media")


class CaptionsQuery(Body, frozen=True):
    label: Annotated[str, msgspec.Meta(max_length=videos.LABEL_MAX)] = ""  # empty: the language


@routes.add(
    "PUT", PATH, "Add captions to a video, or replace those in the same language", upload="text/vtt",
    query=CaptionsQuery, answers={204: None}, limit="uploads",
    problems=("not_found", "conflict", "invalid_field", "unsupported_media", "quota_reached", *CHECKED),
    publishes=True,
)  # fmt: skip
async def set_captions(
    caller: Caller, request: Request, query: CaptionsQuery, media_id: int, language: str
) -> Response:
    read = partial(read_whole, request, webvtt.BYTES_MAX)
    await actions.set_captions(caller, media_id, language, query.label, read)
    return empty()


@routes.add(
    "DELETE", PATH, "Remove captions from a video", answers={204: None}, problems=("not_found", "conflict"),
)  # fmt: skip
async def remove_captions(caller: Caller, media_id: int, language: str) -> Response:
    await actions.remove_captions(caller, media_id, language)
    return empty()

"""Uploads of photos and videos, with their descriptions and focal points."""

from typing import Final

import msgspec
import trio

from node.features.mastodon.attachments import NO_POST, attachment
from node.features.mastodon.parameters import MULTIPART, uploaded
from node.features.mastodon.posting import MediumTexts, change_focus, focus_given
from node.features.mastodon.rendering import base_of
from node.features.mastodon.routes import MastodonRoutes, not_offered
from node.features.media import actions
from node.features.media.edit_commands import own_medium
from node.features.media.part_receiver import PartReceiver
from node.features.posts.actions import describe_medium
from node.http.request import Request, Response, render
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social import media

PROCESSED_WITHIN_S: Final = 30.0  # if the app cannot ask again, or a focal point waits for the photo
ENCODED_INTERVAL_S: Final = 0.25
SCOPE: Final = "write:media"
NO_THUMBNAIL: Final = "This site makes the previews itself; send no thumbnail."

routes = MastodonRoutes()


@routes.add("POST", "/api/v2/media", "Upload a medium", upload=MULTIPART, limit="uploads", scope=SCOPE)
async def upload(caller: Caller, request: Request) -> Response:
    return _answer(caller, request, await _receive(caller, request), unfinished=202)


@routes.add("POST", "/api/v1/media", "Upload and wait", upload=MULTIPART, limit="uploads", scope=SCOPE)
async def upload_and_wait(caller: Caller, request: Request) -> Response:
    media_id = await _receive(caller, request)
    request.end_turn()
    with trio.move_on_after(PROCESSED_WITHIN_S):
        while _answer(caller, request, media_id, unfinished=202).status == 202:
            await trio.sleep(ENCODED_INTERVAL_S)
    return _answer(caller, request, media_id, unfinished=202)


@routes.add("GET", "/api/v1/media/<id:media_id>", "An upload; 206 while it is processed", scope=SCOPE)
async def own_upload(caller: Caller, request: Request, media_id: int) -> Response:
    return _answer(caller, request, media_id, unfinished=206)


@routes.add("PUT", "/api/v1/media/<id:media_id>", "Describe an upload", upload=MULTIPART, scope=SCOPE)
async def describe(caller: Caller, request: Request, media_id: int) -> Response:
    bytes_max = {"thumbnail": caller.node.settings.media.photo_bytes_max}
    async with uploaded(caller.node, request, MediumTexts, bytes_max) as (parameters, files):
        if files:
            raise not_offered(NO_THUMBNAIL)
    focus = focus_given(parameters.focus)
    if parameters.description is not None:
        await describe_medium(caller, media_id, parameters.description, refuses_published=True)
    await change_focus(caller, media_id, focus)
    return _answer(caller, request, media_id, unfinished=200)


@routes.add("DELETE", "/api/v1/media/<id:media_id>", "Delete an upload that nothing shows", scope=SCOPE)
async def discard(caller: Caller, media_id: int) -> Response:
    await actions.discard_medium(caller, media_id)
    return render({})


async def _receive(caller: Caller, request: Request) -> int:
    node = caller.node
    bytes_max = {
        "file": node.get(PartReceiver).types.bytes_max,
        "thumbnail": node.settings.media.photo_bytes_max,
    }
    async with uploaded(node, request, MediumTexts, bytes_max) as (texts, files):
        if "file" not in files:
            raise not_offered("Send a photo or a video as `file`, in a multipart form.")
        if "thumbnail" in files:
            raise not_offered(NO_THUMBNAIL)
        focus = focus_given(texts.focus)
        media_id = await actions.store_temporary(caller, files["file"], texts.description or "")
    await actions.wait_for_variants(node, media_id, PROCESSED_WITHIN_S if focus else None)
    await node.database.require_visible(caller.home)
    await change_focus(caller, media_id, focus)
    return media_id


def _answer(caller: Caller, request: Request, media_id: int, *, unfinished: int) -> Response:
    node = caller.node
    with node.database.read() as rows:
        medium = own_medium(rows, caller.user, media_id)
    entry, more = media.embedded(media_id, medium, medium.alt), media.shown_more(medium)
    video = None if media.is_photo(medium) else more.video
    if medium.state == media.FAILED or (video and video.failure and not video.renditions):
        raise Problem("invalid_media", medium.failure or (video.failure if video else ""))
    shown = attachment(node.signer, base_of(node, request), NO_POST, caller.user, entry, more)
    if medium.state != media.READY or (video and not video.renditions):
        return render(msgspec.structs.replace(shown, url=None), unfinished)
    return render(shown)

"""Photos that guests add to a post: who sees them, and how they arrive."""

from collections.abc import Collection
from typing import Final, Literal, NamedTuple

import msgspec
import trio

from cluster.partition.commands import Refused
from node.blobs.receiver import Received, TooLarge, UploadReceiver
from node.features.checks.publishing import screen_text
from node.features.guests.commands import AddGuestPhoto
from node.features.guests.views import GuestPhotoView, view_guest_photos
from node.features.media.actions import wait_for_variants
from node.features.media.job_runner import JobRunner
from node.features.posts import reads as post_pages
from node.features.posts.photo_form import OVERHEAD_BYTES, file_chunks
from node.http.admin_routes import AdminRoutes
from node.http.bodies import Field, FileStart, form
from node.http.consistency import add_token
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social.guest_photos import (
    NAME_MAX,
    AcceptGuestPhoto,
    RemoveGuestPhoto,
)
from node.social.validation import has_control
from storage.ids import partition_of
from storage.rows import Reader

AT_ONCE_MAX: Final = 50  # photos of one form
PATH: Final = "/v1/posts/<id:post_id>/guest-photos"

routes = Routes("guests")
admin_routes = AdminRoutes("moderation", moderators=True)


class GuestPhotos(msgspec.Struct, frozen=True):
    photos: tuple[GuestPhotoView, ...]  # in the order in which they were added


class GuestPhotoChange(Body, frozen=True):
    state: Literal["shown"]


# --- for members ---------------------------------------------------------------------------------------
@routes.add(
    "GET", PATH, "Photos that guests added to a post", answers={200: GuestPhotos}, sign_in="optional",
    problems=("not_found",),
)  # fmt: skip
def guest_photos(node: ReadNode, rows: Reader, viewer: int, post_id: int) -> Response:
    post = post_pages.post_page(rows, post_id, viewer).post
    return render(GuestPhotos(view_guest_photos(node, rows, post_id, post.author, viewer)))


@routes.add(
    "PATCH", f"{PATH}/<id:photo_id>", "Accept a photo of a guest, so that others see it",
    body=GuestPhotoChange, answers={204: None}, problems=("not_found", "forbidden", "in_review"),
    publishes=True,
)  # fmt: skip
async def accept_photo(node: Node, request: Request, viewer: int, post_id: int, photo_id: int) -> Response:
    command = AcceptGuestPhoto(viewer, post_id, photo_id)
    add_token(request, await node.database.do(partition_of(post_id), command))
    return empty()


@routes.add(
    "DELETE", f"{PATH}/<id:photo_id>", "Remove a photo that a guest added to your post", answers={204: None},
    problems=("not_found", "forbidden"),
)  # fmt: skip
async def remove_photo(node: Node, request: Request, viewer: int, post_id: int, photo_id: int) -> Response:
    command = RemoveGuestPhoto(viewer, post_id, photo_id)
    add_token(request, await node.database.do(partition_of(post_id), command, grows=False))
    return empty()


# --- for moderators ------------------------------------------------------------------------------------
@admin_routes.add(
    "DELETE", "/v1/admin/posts/<id:post_id>/guest-photos/<id:photo_id>",
    "Remove a photo that a guest added to a post, but not the post", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def remove_guest_photo(node: Node, request: Request, post_id: int, photo_id: int) -> Response:
    await remove_as_moderator(node, request, post_id, photo_id)
    return empty()


async def remove_as_moderator(node: Node, request: Request, post_id: int, photo_id: int) -> None:
    """Raises Refused not_found."""
    home = partition_of(post_id)
    command = RemoveGuestPhoto(request.viewer, post_id, photo_id, as_moderator=True)
    add_token(request, await node.database.do(home, command, grows=False))
    await node.database.visible(home)


# --- reading -------------------------------------------------------------------------------------------


# --- receiving -----------------------------------------------------------------------------------------
class Added(NamedTuple):
    """The result of a guest's form."""

    photos: int  # that were added
    refused: int  # files that are no photos
    ended: str  # the code of the problem after which the remaining photos were not read; "" if all were


async def receive_guest_photos(node: Node, request: Request, user: int, link: int) -> Added:
    """Add the photos of a form with the fields `name` and `photo`, one after the other while they arrive. A
    photo that was added before is not added twice, so a form can be sent again. Raises Problem."""
    most = node.settings.media.photo_bytes_max
    name, added, refused, ended = "", set[int](), 0, ""
    events = form(
        request, AT_ONCE_MAX * most + OVERHEAD_BYTES, files=("photo",), texts=("name",),
        parts_max=AT_ONCE_MAX + 1,
    )  # fmt: skip
    async for event in events:
        match event:
            case Field(name="name", value=value):
                name = _checked_name(node, value)
            case FileStart(name="photo"):
                try:
                    received = await node.get(UploadReceiver).receive(file_chunks(events), most)
                    if received.type is not None:
                        added.add(await _add(node, received, user, link, name))
                    elif received.size:  # a form without a chosen file has an empty one
                        refused += 1
                    received.staged.abandon()
                except TooLarge:
                    ended = "too_large"
                    break
                except Refused as refusal:
                    ended = refusal.code
                    break
            case Field() | FileStart():
                raise Problem("unknown_field", f"{event.name[:40]}: want name and photo")
    await node.database.visible(partition_of(user))
    await _wait(node, added)
    return Added(len(added), refused, ended)


def _checked_name(node: Node, text: str) -> str:
    """Raises Problem text_not_allowed, also for a text that a moderator would have to read first."""
    name = " ".join(text.split())[:NAME_MAX]
    if has_control(name) or screen_text(node, name) is not None:
        raise Problem("text_not_allowed", "name: choose another one")
    return name


async def _add(node: Node, received: Received, user: int, link: int, name: str) -> int:
    """Returns the medium. Raises Refused, and then deletes the file."""
    assert received.type is not None
    try:
        stored = await node.get(UploadReceiver).store(received, user)
        command = AddGuestPhoto(user, link, name, stored.hash, received.type.mime, stored.size, stored.media)
        limited = node.get(UploadReceiver).quota.limited(user, command)
        done = await node.database.do(partition_of(user), limited, int)
    except BaseException:
        received.staged.abandon()
        raise
    node.get(JobRunner).wake(done.result)
    return done.result


async def _wait(node: Node, media: Collection[int]) -> None:
    """Wait briefly, so that the next page shows the photos."""
    async with trio.open_nursery() as nursery:
        for one in media:
            nursery.start_soon(wait_for_variants, node, one)

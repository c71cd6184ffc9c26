"""Photos that guests add to a post: members list, accept and remove them."""

from typing import Final, Literal

import msgspec

from node.features.guests import actions
from node.features.guests.views import GuestPhotoView, view_guest_photos
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.social.visibility import require_visible_post
from storage.rows import Reader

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
    post = require_visible_post(rows, post_id, viewer)
    return render(GuestPhotos(view_guest_photos(node, rows, post_id, post.author, viewer)))


@routes.add(
    "PATCH", f"{PATH}/<id:photo_id>", "Accept a photo of a guest, so that others see it",
    body=GuestPhotoChange, answers={204: None}, problems=("not_found", "forbidden", "in_review"),
    publishes=True,
)  # fmt: skip
async def accept_photo(caller: Caller, post_id: int, photo_id: int) -> Response:
    await actions.accept_photo(caller, post_id, photo_id)
    return empty()


@routes.add(
    "DELETE", f"{PATH}/<id:photo_id>", "Remove a photo that a guest added to your post", answers={204: None},
    problems=("not_found", "forbidden"),
)  # fmt: skip
async def remove_photo(caller: Caller, post_id: int, photo_id: int) -> Response:
    await actions.remove_photo(caller, post_id, photo_id)
    return empty()


# --- for moderators ------------------------------------------------------------------------------------
@admin_routes.add(
    "DELETE", "/v1/admin/posts/<id:post_id>/guest-photos/<id:photo_id>",
    "Remove a photo that a guest added to a post, but not the post", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def remove_guest_photo(caller: Caller, post_id: int, photo_id: int) -> Response:
    await actions.remove_as_moderator(caller, post_id, photo_id)
    return empty()

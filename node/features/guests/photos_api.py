"""Photos that guests add to a post or an album: members list, accept and remove them."""

from typing import Annotated, Final, Literal

import msgspec

from node.features.album_access.rows import require_own_album
from node.features.albums.api_parts import ALBUM, OWN, IdText
from node.features.albums.reads import waiting_page
from node.features.albums.upload_commands import WAITING_MAX
from node.features.albums.views import AlbumPhotoView, view_photo
from node.features.guests import actions
from node.features.guests.views import GuestPhotoView, view_guest_photos
from node.http.admin_routes import AdminRoutes
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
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


class WaitingPhotos(msgspec.Struct, frozen=True):
    photos: tuple[AlbumPhotoView, ...]  # `position` is that among the waiting ones
    next_cursor: str | None


class DecidedPhotos(Body, frozen=True):
    photo_ids: Annotated[list[IdText], msgspec.Meta(min_length=1, max_length=WAITING_MAX)]

    def media(self) -> list[int]:
        return [checked_id("photo_ids", text) for text in self.photo_ids]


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
    "DELETE", f"{PATH}/<id:photo_id>", "Delete a photo that a guest added to your post, for good",
    answers={204: None}, problems=("not_found", "forbidden", "in_review"),
)  # fmt: skip
async def remove_photo(caller: Caller, post_id: int, photo_id: int) -> Response:
    await actions.remove_photo(caller, post_id, photo_id)
    return empty()


@routes.add(
    "GET", f"{ALBUM}/waiting", "Photos of guests that wait for your album", query=PageQuery,
    answers={200: WaitingPhotos}, problems=(*OWN, "invalid_cursor"),
)  # fmt: skip
def list_waiting_photos(node: ReadNode, rows: Reader, viewer: int, page: Page, album_id: int) -> Response:
    require_own_album(rows, album_id, viewer)
    after = page.open(f"waiting/{album_id}", tuple[int, int, int])
    photos, last = waiting_page(rows, album_id, after, page.limit)
    views = tuple(view_photo(node, rows, photo, viewer) for photo in photos)
    return render(WaitingPhotos(views, page.seal(last)))


@routes.add(
    "POST", f"{ALBUM}/accept", "Add waiting photos of guests to your album, except hidden ones",
    body=DecidedPhotos, answers={204: None}, problems=(*OWN, "invalid_field", "conflict"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def accept_waiting_photos(caller: Caller, body: DecidedPhotos, album_id: int) -> Response:
    await actions.decide_uploads(caller, album_id, body.media(), accepts=True)
    return empty()


@routes.add(
    "POST", f"{ALBUM}/reject", "Delete photos of guests that wait for your album, for good",
    body=DecidedPhotos, answers={204: None}, problems=(*OWN, "invalid_field", "conflict"),
    idempotent_by_key=True,
)  # fmt: skip
async def reject_waiting_photos(caller: Caller, body: DecidedPhotos, album_id: int) -> Response:
    await actions.decide_uploads(caller, album_id, body.media(), accepts=False)
    return empty()


# --- for moderators ------------------------------------------------------------------------------------
@admin_routes.add(
    "DELETE", "/v1/admin/posts/<id:post_id>/guest-photos/<id:photo_id>",
    "Delete a photo that a guest added to a post for good, but not the post", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def remove_guest_photo(caller: Caller, post_id: int, photo_id: int) -> Response:
    await actions.remove_as_moderator(caller, post_id, photo_id)
    return empty()

"""Ordering the photos of an album, and removing them. `library/album_api.py` adds them."""

from typing import Annotated

from msgspec import Meta

from node.features.albums import actions, order_actions
from node.features.albums.api_parts import ALBUM, OWN, PHOTO, IdText
from node.features.albums.commands import PHOTOS_MAX
from node.features.albums.order_reads import SortedBy
from node.http.problems import Body, checked_id
from node.http.request import Response, empty
from node.http.routes import Routes
from node.runtime.caller import Caller

routes = Routes("albums")


class PhotoMove(Body, frozen=True):
    position: Annotated[int, Meta(ge=1, le=PHOTOS_MAX)]


class AlbumSorting(Body, frozen=True):
    by: SortedBy
    descending: bool = False


class SelectedPhotos(Body, frozen=True):
    photo_ids: Annotated[list[IdText], Meta(min_length=1, max_length=PHOTOS_MAX)]

    def media(self) -> list[int]:
        return [checked_id("photo_ids", text) for text in self.photo_ids]


class MovedPhotos(SelectedPhotos, frozen=True):
    position: Annotated[int, Meta(ge=1, le=PHOTOS_MAX, description="of the first; beyond the last: the end")]


@routes.add(
    "PATCH", PHOTO, "Move a photo within your album", body=PhotoMove, answers={204: None}, problems=OWN
)
async def move_album_photo(caller: Caller, body: PhotoMove, album_id: int, media_id: int) -> Response:
    await actions.move_photo(caller, album_id, media_id, body.position)
    return empty()


@routes.add(
    "DELETE", PHOTO, "Remove your photo from an album, or any from your album", answers={204: None},
    problems=OWN,
)  # fmt: skip
async def remove_album_photo(caller: Caller, album_id: int, media_id: int) -> Response:
    await actions.remove_photo(caller, album_id, media_id)
    return empty()


@routes.add(
    "POST", f"{ALBUM}/sort", "Sort your album by the time of capture or by the names of the files",
    body=AlbumSorting, answers={204: None}, problems=(*OWN, "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def sort_album(caller: Caller, body: AlbumSorting, album_id: int) -> Response:
    await order_actions.sort_photos(caller, album_id, body.by, descending=body.descending)
    return empty()


@routes.add(
    "POST", f"{ALBUM}/move", "Move photos within your album, in the given order", body=MovedPhotos,
    answers={204: None}, problems=(*OWN, "invalid_field", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def move_album_photos(caller: Caller, body: MovedPhotos, album_id: int) -> Response:
    await order_actions.move_photos(caller, album_id, body.media(), body.position)
    return empty()


@routes.add(
    "POST", f"{ALBUM}/remove", "Remove your photos from an album, or any from your album",
    body=SelectedPhotos, answers={204: None}, problems=(*OWN, "invalid_field", "conflict"),
    idempotent_by_key=True,
)  # fmt: skip
async def remove_album_photos(caller: Caller, body: SelectedPhotos, album_id: int) -> Response:
    await order_actions.remove_photos(caller, album_id, body.media())
    return empty()

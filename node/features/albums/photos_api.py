"""Adding photos to an album, ordering them, and removing them."""

from typing import Annotated, Final

from msgspec import Meta

from node.features.album_access.rows import require_album
from node.features.albums import actions, reads
from node.features.albums.api_parts import ALBUM, OWN, PHOTO, IdText, render_album
from node.features.albums.commands import PHOTOS_MAX
from node.features.albums.upload_actions import upload_photo
from node.features.albums.upload_form import UPLOAD_FORM, received_upload
from node.features.albums.views import AlbumPhotoView, AlbumView, view_photo
from node.features.checks.publishing import CHECKED
from node.http.callers import caller_of
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node

routes = Routes("albums")

POSTS_MAX: Final = 100  # of one request
WRONG_FILE: Final = ("malformed_form", "unknown_field", "invalid_field", "invalid_media")


class AddedPosts(Body, frozen=True):
    post_ids: Annotated[list[IdText], Meta(min_length=1, max_length=POSTS_MAX)]


class PhotoMove(Body, frozen=True):
    position: Annotated[int, Meta(ge=1, le=PHOTOS_MAX)]


@routes.add(
    "POST", f"{ALBUM}/photos", "Add the photos of your posts to an album; they keep their audience",
    body=AddedPosts, answers={200: AlbumView}, problems=(*OWN, "invalid_field", "conflict"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def add_album_posts(caller: Caller, body: AddedPosts, album_id: int) -> Response:
    await actions.add_posts(caller, album_id, [checked_id("post_ids", text) for text in body.post_ids])
    return render_album(caller, album_id)


@routes.add(
    "POST", f"{ALBUM}/uploads", "Upload a photo for those who see the album now; it is in no feed",
    upload="multipart/form-data", form=UPLOAD_FORM,
    form_required=("photo",), answers={201: AlbumPhotoView}, limit="uploads",
    problems=(*OWN, *WRONG_FILE, "conflict", *CHECKED),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def upload_album_photo(
    node: Node, request: Request, idempotency: IdempotencyKeys, album_id: int
) -> Response:
    await actions.require_room(caller_of(node, request), album_id)
    async with received_upload(node, request) as upload:
        texts = "\0".join((upload.alt, upload.caption)).removesuffix("\0")
        async with idempotency.once(request, upload.file.hash + texts.encode()) as retry:
            media = await upload_photo(caller_of(node, request, retry), album_id, upload)
    with node.database.read() as rows:
        listed = album_id, require_album(rows, album_id, request.viewer)
        photo, _, _ = reads.photo_with_neighbours(rows, listed, media, request.viewer)
        return render(view_photo(node, rows, photo, request.viewer), 201)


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

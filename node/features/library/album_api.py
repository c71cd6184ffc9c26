"""Adding files and the photos of posts to an album, and their texts there."""

from typing import Annotated, Final

from msgspec import Meta

from node.features.album_access.rows import require_album
from node.features.albums import actions, reads
from node.features.albums.api_parts import ALBUM, OWN, IdText, render_album
from node.features.albums.upload_actions import admitted
from node.features.albums.upload_form import (
    ALBUM_TEXTS_MAX,
    ALBUM_UPLOAD_FORM,
    FOR_GUESTS,
    WRONG_FILE,
    received_upload,
)
from node.features.albums.views import AlbumPhotoView, AlbumView, view_photo
from node.features.checks.publishing import CHECKED
from node.features.library.album_actions import add_posts, upload_photo
from node.features.library.text_actions import write_in_album
from node.features.posts.field_types import Alt, Caption
from node.http.callers import caller_of
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node

routes = Routes("albums")

POSTS_MAX: Final = 100  # of one request


class AddedPosts(Body, frozen=True):
    post_ids: Annotated[list[IdText], Meta(min_length=1, max_length=POSTS_MAX)]
    for_guests: Annotated[bool, Meta(description=FOR_GUESTS)] = False


class PhotoTexts(Body, frozen=True):
    caption: Caption | None = None
    alt: Alt | None = None
    everywhere: Annotated[bool, Meta(description="Accept that other places get the texts too")] = False


@routes.add(
    "POST", f"{ALBUM}/photos",
    "Add your posts' photos and videos to an album. Those of posts keep their audience; uploads get that of "
    "the album, as from the library",
    body=AddedPosts, answers={200: AlbumView}, problems=(*OWN, "invalid_field", "conflict"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def add_album_posts(caller: Caller, body: AddedPosts, album_id: int) -> Response:
    post_ids = [checked_id("post_ids", text) for text in body.post_ids]
    await add_posts(caller, album_id, post_ids, for_guests=body.for_guests)
    return render_album(caller, album_id)


@routes.add(
    "POST", f"{ALBUM}/uploads",
    "Upload a photo or video for those who see the album now. From feature level 12 on, it also appears in "
    "their feeds, weekly mail and search, but not on your profile",
    upload="multipart/form-data", form=ALBUM_UPLOAD_FORM,
    form_required=("photo",), answers={201: AlbumPhotoView}, limit="album_uploads",
    problems=(*OWN, *WRONG_FILE, "conflict", *CHECKED),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def upload_album_photo(
    node: Node, request: Request, idempotency: IdempotencyKeys, album_id: int
) -> Response:
    caller = caller_of(node, request)
    await actions.require_room(caller, album_id)
    with admitted(caller):
        async with received_upload(node, request, ALBUM_TEXTS_MAX) as upload:
            texts = "\0".join((upload.alt, upload.caption)).removesuffix("\0")
            async with idempotency.once(request, upload.file.hash + texts.encode()) as retry:
                media = await upload_photo(caller_of(node, request, retry), album_id, upload)
    return render(_photo_view(caller, album_id, media), 201)


@routes.add(
    "PATCH", f"{ALBUM}/photos/<id:media_id>/texts",
    "Change the texts of your photo for this album. If its upload is in other places too, the album may get "
    "a separate one, without likes, comments and tags. Otherwise that needs `everywhere`, as a post does",
    body=PhotoTexts, answers={200: AlbumPhotoView},
    problems=(*OWN, "invalid_field", "conflict", "edit_locked", *CHECKED), publishes=True,
)  # fmt: skip
async def change_album_photo_texts(
    caller: Caller, body: PhotoTexts, album_id: int, media_id: int
) -> Response:
    await write_in_album(
        caller, album_id, media_id, caption=body.caption, alt=body.alt, everywhere=body.everywhere
    )
    return render(_photo_view(caller, album_id, media_id))


def _photo_view(caller: Caller, album_id: int, media_id: int) -> AlbumPhotoView:
    with caller.node.database.read() as rows:
        listed = album_id, require_album(rows, album_id, caller.user)
        photo, _, _ = reads.photo_with_neighbours(rows, listed, media_id, caller.user)
        return view_photo(caller.node, rows, photo, caller.user)

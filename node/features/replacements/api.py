"""The route that replaces a photo's file."""

import msgspec

from node.features.albums.upload_form import WRONG_FILE, received_upload
from node.features.media.own_views import OwnMedium, own_medium_view
from node.features.posts.photo_form import PHOTO_FORM
from node.features.replacements import actions
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller

routes = Routes("posts")


class ReplacedFile(msgspec.Struct, frozen=True):
    medium: OwnMedium
    trashed_post_id: str | None  # has the old file; null without a trash, or if the file is the same


@routes.add(
    "PUT", "/v1/media/<id:media_id>/file", "Replace the file of one of your photos, in all posts and albums",
    upload="multipart/form-data", form={"photo": PHOTO_FORM["photo"]}, form_required=("photo",),
    answers={200: ReplacedFile}, limit="uploads", publishes=True,
    problems=(
        *WRONG_FILE, "not_found", "conflict", "edit_locked", "in_review", "quota_reached", "unavailable",
        "texts_not_accepted",
    ),
)  # fmt: skip
async def replace_file(caller: Caller, request: Request, media_id: int) -> Response:
    await actions.require_replaceable(caller, media_id)
    async with received_upload(caller.node, request, {}) as upload:
        file = msgspec.structs.replace(upload.file, name=upload.name)
        old_post = await actions.replace_file(caller, media_id, file)
    with caller.node.database.read() as rows:
        return render(
            ReplacedFile(own_medium_view(rows, caller.user, media_id), str(old_post) if old_post else None)
        )

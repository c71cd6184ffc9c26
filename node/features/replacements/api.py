"""The route that replaces a photo's file."""

import msgspec

from node.features.albums.upload_form import NO_FILE, WRONG_FILE, staged_form
from node.features.albums.upload_types import video_refusal
from node.features.media.own_views import OwnMedium, own_medium_view
from node.features.replacements import actions
from node.features.replacements.forms import EDIT_MAX, REPLACEMENT_FORM, edit_in
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.problems import Problem

routes = Routes("posts")


class ReplacedFile(msgspec.Struct, frozen=True):
    medium: OwnMedium
    trashed_post_id: str | None  # has the old file; null without a trash, or if the file is the same


@routes.add(
    "PUT", "/v1/media/<id:media_id>/file", "Replace the file of one of your photos, in all posts and albums",
    upload="multipart/form-data", form=REPLACEMENT_FORM, form_required=("photo",),
    answers={200: ReplacedFile}, limit="uploads", publishes=True,
    problems=(
        *WRONG_FILE, "not_found", "conflict", "edit_locked", "in_review", "quota_reached", "unavailable",
        "texts_not_accepted", "crop_needed",
    ),
)  # fmt: skip
async def replace_file(caller: Caller, request: Request, media_id: int) -> Response:
    await actions.require_replaceable(caller, media_id)
    fields, refusal = dict[str, str](), video_refusal(caller.node, is_guest=False)
    async with staged_form(caller.node, request, {"edit": EDIT_MAX}, fields, refusal) as upload:
        if upload is None:
            raise Problem("invalid_field", NO_FILE)
        file = msgspec.structs.replace(upload.file, name=upload.name)
        old_post = await actions.replace_file(caller, media_id, file, edit_in(fields.get("edit", "")))
    with caller.node.database.read() as rows:
        return render(
            ReplacedFile(own_medium_view(rows, caller.user, media_id), str(old_post) if old_post else None)
        )

"""Copies of photos in the library."""

import msgspec

from node.features.reuse import actions
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller

routes = Routes("library")


class CopiedPhoto(msgspec.Struct, frozen=True):
    """A medium for `POST /v1/stories`. It is deleted if nothing shows it after a day."""

    id: str


@routes.add(
    "POST", "/v1/library/<id:media_id>/copies", "Copy one of your photos or videos, for a story",
    answers={201: CopiedPhoto}, limit="uploads", idempotent_by_key=True,
    problems=("not_found", "conflict", "unsupported_media", "unavailable"),
)  # fmt: skip
async def copy_library_photo(caller: Caller, media_id: int) -> Response:
    return render(CopiedPhoto(str(await actions.copy_photo(caller, media_id))), 201)

"""A user's own media: their state, what is known about how they were taken, the focal point, and edits."""

from node.features.media import actions
from node.features.media.detail_views import FactsView, facts_view
from node.features.media.own_views import Edit, OwnMedium, own_medium_view
from node.http.media_files import FILE_POLICY, PRIVATE
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from storage.rows import Reader

routes = Routes("media")


@routes.add(
    "GET", "/v1/media/<id:media_id>", "One of your photos, with everything known about how it was taken",
    answers={200: OwnMedium}, problems=("not_found",),
)  # fmt: skip
def medium(rows: Reader, viewer: int, media_id: int) -> Response:
    return render(own_medium_view(rows, viewer, media_id))


@routes.add(
    "PUT", "/v1/media/<id:media_id>/edit", "Rotate, straighten and crop a photo; `{}` restores it", body=Edit,
    answers={200: OwnMedium}, limit="uploads",
    problems=("not_found", "conflict", "edit_locked", "invalid_field", "invalid_media", "unavailable"),
)  # fmt: skip
async def edit_photo(caller: Caller, body: Edit, media_id: int) -> Response:
    await actions.edit_photo(caller, media_id, body.stored(), body.keep_credits)
    with caller.node.database.read() as rows:
        return medium(rows, caller.user, media_id)


@routes.add(
    "GET", "/v1/media/<id:media_id>/unedited", "One of your photos without its edit, in the large size",
    answers={200: "image/jpeg"}, limit="uploads",
    problems=("not_found", "conflict", "invalid_media", "unavailable"),
)  # fmt: skip
async def unedited_photo(caller: Caller, media_id: int) -> Response:
    headers = {"Content-Type": "image/jpeg", "Cache-Control": PRIVATE, "Content-Security-Policy": FILE_POLICY}
    return Response(200, await actions.unedited_photo(caller, media_id), list(headers.items()))


@routes.add(
    "GET", "/v1/media/<id:media_id>/file-facts", "The facts in the file of one of your photos, read again",
    answers={200: FactsView}, limit="uploads",
    problems=("not_found", "conflict", "invalid_media", "unavailable"),
)  # fmt: skip
async def file_facts(caller: Caller, media_id: int) -> Response:
    return render(facts_view(await actions.facts_in_file(caller, media_id)) or FactsView())


@routes.add(
    "PUT", "/v1/media/<id:media_id>/temporary", "Have an upload deleted if nothing shows it after a day",
    answers={204: None}, problems=("not_found",),
)  # fmt: skip
async def make_temporary(caller: Caller, media_id: int) -> Response:
    await actions.make_temporary(caller, media_id)
    return Response(204, b"", [])


@routes.add(
    "DELETE", "/v1/media/<id:media_id>", "Delete an upload that nothing shows", answers={204: None},
    problems=("not_found", "conflict"),
)  # fmt: skip
async def discard_medium(caller: Caller, media_id: int) -> Response:
    await actions.discard_medium(caller, media_id)
    return Response(204, b"", [])

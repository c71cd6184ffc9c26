"""A user's own media: their state, what is known about how they were taken, the focal point, and edits."""

from typing import Annotated, Literal

import msgspec

from node.features.checks.publishing import CHECKED
from node.features.media import actions
from node.features.media.detail_views import FactsView, Focus, facts_view, focus_view
from node.features.media.focal_point_commands import PERCENT_MAX
from node.features.media.typed_facts import TypedFacts
from node.http.media_files import FILE_POLICY, PRIVATE
from node.http.problems import Body
from node.http.request import Response, render
from node.http.routes import Routes
from node.images.raw import SENSOR_EDGE_MIN
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social import media
from node.social.held_uploads import is_held_medium
from node.social.records import UNCROPPED, WHOLE, MediaMore, PhotoDescription, PhotoEdit
from storage.rows import Reader

Percent = Annotated[int, msgspec.Meta(ge=0, le=PERCENT_MAX)]
Share = Annotated[float, msgspec.Meta(ge=0, le=1)]

routes = Routes("media")


class NewFocus(Body, frozen=True):
    """In percent from the left and from the top."""

    x: Percent
    y: Percent


class MediumChange(Body, frozen=True):
    focus: NewFocus | msgspec.UnsetType | None = msgspec.UNSET  # null: the centre
    alt: Annotated[str, msgspec.Meta(max_length=media.ALT_MAX)] | None = None  # for its next post
    facts: TypedFacts | None = None  # those that are left out stay


class Crop(Body, frozen=True):
    """In shares of the width and the height, from the left and from the top."""

    x: Share
    y: Share
    width: Share
    height: Share


class Edit(Body, frozen=True):
    """Applied to the original in this order; both angles are clockwise, in degrees. A straightened photo is
    enlarged until it covers its frame again, of which `crop` is a part. `keep_credits` keeps creator and
    copyright in the files; if it is left out, that is unchanged."""

    rotate: Literal[0, 90, 180, 270] = 0
    straighten: Annotated[float, msgspec.Meta(ge=-45, le=45)] = 0.0
    crop: Crop | None = None
    keep_credits: bool | None = None


class Description(msgspec.Struct, frozen=True):
    """What the file says in XMP, IPTC or EXIF; empty for what it does not."""

    title: str
    caption: str
    keywords: tuple[str, ...]
    alt: str
    creator: str
    copyright: str


def _edit_view(edit: PhotoEdit) -> Edit:
    crop = None if edit.crop == UNCROPPED else Crop(*(part / WHOLE for part in edit.crop))
    return Edit((0, 90, 180, 270)[edit.turns], edit.angle / 10, crop, edit.credits)


def _stored_crop(crop: Crop) -> tuple[int, int, int, int]:
    x, y = round(crop.x * WHOLE), round(crop.y * WHOLE)
    return x, y, round((crop.x + crop.width) * WHOLE) - x, round((crop.y + crop.height) * WHOLE) - y


class RawPreview(msgspec.Struct, frozen=True):
    """The picture in a raw file that is published in place of its sensor data."""

    width: int
    height: int
    small: bool  # warn the author before posting


class OwnMedium(msgspec.Struct, frozen=True):
    id: str
    type: str
    state: str  # awaiting, stored, ready, failed
    failure: str | None
    width: int
    height: int
    alt: str
    facts: FactsView | None  # all of them; posts show what their author chooses
    focus: Focus | None
    edit: Edit
    description: Description
    # Of an animated GIF, WebP or PNG file. It is still if it is too long, or if the server has no videos.
    animation: Literal["loop", "still"] | None
    raw_preview: RawPreview | None


@routes.add(
    "GET", "/v1/media/<id:media_id>", "One of your photos, with everything known about how it was taken",
    answers={200: OwnMedium}, problems=("not_found",),
)  # fmt: skip
def medium(rows: Reader, viewer: int, media_id: int) -> Response:
    row = media.get(rows, viewer, media_id)
    if row is None or is_held_medium(rows, media_id, row):
        raise Problem("not_found")
    more = row.more or MediaMore()
    return render(
        OwnMedium(
            str(media_id), row.type, row.state, row.failure or None, row.width, row.height,
            row.alt, facts_view(more.facts), focus_view(more.focus), _edit_view(more.edit or PhotoEdit()),
            Description(**msgspec.structs.asdict(more.description or PhotoDescription())),
            ("loop" if more.video else "still") if more.animated else None,
            more.raw_preview and RawPreview(*more.raw_preview, max(more.raw_preview) < SENSOR_EDGE_MIN),
        )
    )  # fmt: skip


@routes.add(
    "PATCH", "/v1/media/<id:media_id>", "Change the focal point, the alt text or the facts",
    body=MediumChange, answers={200: OwnMedium},
    problems=("not_found", "conflict", "edit_locked", "invalid_field", *CHECKED),
)  # fmt: skip
async def change_medium(caller: Caller, body: MediumChange, media_id: int) -> Response:
    if body.facts is not None:
        await actions.set_facts(caller, media_id, body.facts)
    if body.alt is not None:
        await actions.set_alt(caller, media_id, body.alt)
    if body.focus is not msgspec.UNSET:
        await actions.set_focus(caller, media_id, (body.focus.x, body.focus.y) if body.focus else None)
    with caller.node.database.read() as rows:
        return medium(rows, caller.user, media_id)


@routes.add(
    "PUT", "/v1/media/<id:media_id>/edit", "Rotate, straighten and crop a photo; `{}` restores it", body=Edit,
    answers={200: OwnMedium}, limit="uploads",
    problems=("not_found", "conflict", "edit_locked", "invalid_field", "invalid_media", "unavailable"),
)  # fmt: skip
async def edit_photo(caller: Caller, body: Edit, media_id: int) -> Response:
    crop = _stored_crop(body.crop) if body.crop else UNCROPPED
    edit = PhotoEdit(body.rotate // 90, round(body.straighten * 10), crop)
    await actions.edit_photo(caller, media_id, edit, body.keep_credits)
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

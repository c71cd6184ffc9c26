"""A user's own media: their state, what is known about how they were taken, and the focal point."""

from typing import Annotated

import msgspec

from node.features.media import actions
from node.features.media.detail_views import FactsView, Focus, facts_view, focus_view
from node.features.media.focal_point_commands import PERCENT_MAX
from node.http.problems import Body
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social import media
from node.social.records import MediaMore
from storage.rows import Reader

Percent = Annotated[int, msgspec.Meta(ge=0, le=PERCENT_MAX)]

routes = Routes("media")


class NewFocus(Body, frozen=True):
    """In percent from the left and from the top."""

    x: Percent
    y: Percent


class MediumChange(Body, frozen=True):
    focus: NewFocus | None  # null: the centre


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


@routes.add(
    "GET", "/v1/media/<id:media_id>", "One of your photos, with everything known about how it was taken",
    answers={200: OwnMedium}, problems=("not_found",),
)  # fmt: skip
def medium(rows: Reader, viewer: int, media_id: int) -> Response:
    row = media.get(rows, viewer, media_id)
    if row is None:
        raise Problem("not_found")
    more = row.more or MediaMore()
    return render(
        OwnMedium(
            str(media_id), row.type, row.state, row.failure or None, row.width, row.height,
            row.alt, facts_view(more.facts), focus_view(more.focus),
        )
    )  # fmt: skip


@routes.add(
    "PATCH", "/v1/media/<id:media_id>", "Choose the point that thumbnails and other crops show",
    body=MediumChange, answers={200: OwnMedium}, problems=("not_found", "conflict"),
)  # fmt: skip
async def change_medium(caller: Caller, body: MediumChange, media_id: int) -> Response:
    await actions.set_focus(caller, media_id, (body.focus.x, body.focus.y) if body.focus else None)
    with caller.node.database.read() as rows:
        return medium(rows, caller.user, media_id)

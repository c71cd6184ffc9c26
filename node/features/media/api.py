"""A user's own media: their state, what is known about how they were taken, and the focal point."""

from typing import Annotated

import msgspec

from node.features.media.focal_point_commands import PERCENT_MAX, SetFocus
from node.features.media.remaker import Remaker
from node.features.media.views import FactsView, Focus, facts_view, focus_view
from node.http.consistency import add_token
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social import media
from node.social.records import MediaMore
from storage.ids import partition_of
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
def medium(node: ReadNode, rows: Reader, viewer: int, media_id: int) -> Response:
    found = media.get(rows, viewer, media_id)
    if found is None:
        raise Problem("not_found")
    more = found.more or MediaMore()
    return render(
        OwnMedium(
            str(media_id), found.type, found.state, found.failure or None, found.width, found.height,
            found.alt, facts_view(more.facts), focus_view(more.focus),
        )
    )  # fmt: skip


@routes.add(
    "PATCH", "/v1/media/<id:media_id>", "Choose the point that thumbnails and other crops show",
    body=MediumChange, answers={200: OwnMedium}, problems=("not_found", "conflict"),
)  # fmt: skip
async def change_medium(
    node: Node, request: Request, viewer: int, body: MediumChange, media_id: int
) -> Response:
    focus = (body.focus.x, body.focus.y) if body.focus else None
    home = partition_of(viewer)
    add_token(request, await node.database.do(home, SetFocus(viewer, media_id, focus)))
    await node.database.require_visible(home)
    node.get(Remaker).request(viewer, media_id)
    with node.database.read() as rows:
        return medium(node, rows, viewer, media_id)

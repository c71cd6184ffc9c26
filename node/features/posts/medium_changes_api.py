"""Changes of a user's own medium. The route is in this feature because a description also changes drafts."""

from typing import Annotated

import msgspec

from node.features.checks.publishing import CHECKED
from node.features.media.actions import set_facts, set_focus
from node.features.media.focal_point_commands import PERCENT_MAX
from node.features.media.own_views import OwnMedium, own_medium_view
from node.features.media.typed_facts import TypedFacts
from node.features.posts.actions import describe_medium
from node.http.problems import Body
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.social.media import ALT_MAX

Percent = Annotated[int, msgspec.Meta(ge=0, le=PERCENT_MAX)]

routes = Routes("media")


class NewFocus(Body, frozen=True):
    """In percent from the left and from the top."""

    x: Percent
    y: Percent


class MediumChange(Body, frozen=True):
    """`alt` describes the photo for later posts, and in its drafts and scheduled posts. Published posts and
    album uploads keep their description: change it with `alts` in `PATCH /v1/posts/{id}`."""

    focus: NewFocus | msgspec.UnsetType | None = msgspec.UNSET  # null: the centre
    alt: Annotated[str, msgspec.Meta(max_length=ALT_MAX)] | None = None
    facts: TypedFacts | None = None  # those that are left out stay


@routes.add(
    "PATCH", "/v1/media/<id:media_id>",
    "Change the focal point, the facts, or the alt text for drafts and later posts; edit published posts",
    body=MediumChange, answers={200: OwnMedium},
    problems=("not_found", "conflict", "edit_locked", "invalid_field", *CHECKED),
)  # fmt: skip
async def change_medium(caller: Caller, body: MediumChange, media_id: int) -> Response:
    if body.facts is not None:
        await set_facts(caller, media_id, body.facts)
    if body.alt is not None:
        await describe_medium(caller, media_id, body.alt)
    if body.focus is not msgspec.UNSET:
        await set_focus(caller, media_id, (body.focus.x, body.focus.y) if body.focus else None)
    with caller.node.database.read() as rows:
        return render(own_medium_view(rows, caller.user, media_id))

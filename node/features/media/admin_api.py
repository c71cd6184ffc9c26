"""Making the files of old photos and videos again, after a new version has better encoding settings."""

from datetime import UTC, datetime
from typing import Annotated, Final

import msgspec

from node.features.media import remake_actions
from node.features.media.remake_views import RemakeStatus, view_remake
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, render
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from storage.rows import Reader

USERNAME_MAX: Final = 100  # characters that are looked up; no name is as long


routes = AdminRoutes("admin_media")


class NewRemake(Body, frozen=True):
    since: str = ""  # only what was uploaded from this day on (UTC): 2026-12-23
    username: Annotated[str, msgspec.Meta(max_length=USERNAME_MAX)] = ""  # only this user's


@routes.add(
    "GET",
    "/v1/admin/media/remake",
    "The progress of making photos and videos again",
    answers={200: RemakeStatus},
)
def show_remake(node: Node, rows: Reader) -> Response:
    return render(view_remake(rows, node.partitions))


@routes.add(
    "POST", "/v1/admin/media/remake", "Make photos and videos again, with the present settings",
    body=NewRemake, answers={202: RemakeStatus}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def begin_remake(node: Node, caller: Caller, body: NewRemake) -> Response:
    user = 0
    if body.username:
        with node.database.read() as rows:
            user = node.find_user(rows, body.username) or 0
        if not user:
            raise Problem("not_found", f"there is no account named {body.username}")
    await remake_actions.begin_remake(caller, _day_ms(body.since) if body.since else 0, user)
    with node.database.read() as rows:
        return render(view_remake(rows, node.partitions), 202)


@routes.add(
    "POST", "/v1/admin/media/remake/stop", "Stop making photos and videos again; what was made stays",
    answers={200: RemakeStatus},
)  # fmt: skip
async def stop_remake(node: Node, caller: Caller) -> Response:
    await remake_actions.stop_remake(caller)
    with node.database.read() as rows:
        return render(view_remake(rows, node.partitions))


def _day_ms(text: str) -> int:
    """Return the beginning of a day (UTC), in milliseconds since 1970. Raises Problem invalid_field."""
    try:
        day = datetime.strptime(text, "%Y-%m-%d").replace(tzinfo=UTC)
    except ValueError:
        raise Problem("invalid_field", f"since: {text[:40]!r} is not a date such as 2026-12-23") from None
    return max(0, int(day.timestamp() * 1000))

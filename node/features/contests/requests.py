"""Finds out as whom a request opens a contest: as a member, a visitor, or a judge with a link."""

from typing import Annotated, Any, Final

from msgspec import Meta

from node.features.contests.access import ContestAccess, find_contest, require_contest
from node.features.contests.judge_links import open_link
from node.http.problems import Body
from node.http.request import Request
from node.http.years import year_end_ms
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.runtime.site_settings import MEMBERS
from node.social.visibility import NOBODY
from storage.ids import EPOCH_MS, TIME_MAX, compose, partition_of
from storage.rows import Reader

CONTEST_API: Final = "/v1/contests/<id:contest_id>"
ENTRY_API: Final = f"{CONTEST_API}/entries/<id:entry_id>"
CONTEST_PAGE: Final = "/contests/<id:contest_id>"
SEASON_PAGE: Final = "/contests/seasons/<id:season_id>"
ORGANISED: Final = ("not_found", "forbidden", "invalid_field", "conflict")  # problems of organisers' routes

JudgeToken = Annotated[str, Meta(max_length=200, description="From a judge's link, in place of a session")]


class JudgeQuery(Body, frozen=True):
    judge_token: JudgeToken | None = None


async def catch_up(node: ReadNode, request: Request) -> None:
    """Another node may have made or revoked a judge's link a moment ago. Raises Behind."""
    if "judge_token" in request.query and isinstance(node, Node):
        await node.database.require_current(partition_of(request.parameters["contest_id"]))


# The description of a route that judges can use. Its handler calls `access_of`.
FOR_JUDGES: Final[dict[str, Any]] = {"sign_in": "optional", "for_visitors": True, "before": catch_up}


def access_of(node: ReadNode, rows: Reader, request: Request, contest_id: int) -> ContestAccess:
    """A token takes precedence over a session. Raises Refused `not_found`, `link_ended`, and Problem
    unauthenticated for visitors, whether or not the contest exists."""
    if (token := request.query.get("judge_token")) is not None:
        return open_link(node.signer, rows, contest_id, token)
    if request.signed is not None:
        return require_contest(rows, contest_id, request.viewer)
    access = None if node.site.view().readers == MEMBERS else find_contest(rows, contest_id, NOBODY)
    if access is None:
        raise Problem("unauthenticated", "sign in to see this contest")
    return access


def year_position(year: int | None) -> int | None:
    """Return the position in a list after which the contests follow that were made in this year or before."""
    return compose(min(max(1, year_end_ms(year) - EPOCH_MS), TIME_MAX), 0, 0) if year else None

"""Seasons without an organiser, for admins."""

import msgspec

from node.features.contests import actions
from node.features.contests.fields import RowId
from node.features.contests.leaving_reads import waiting_seasons_page
from node.features.contests.views import WaitingSeason, view_waiting_season
from node.http.admin_routes import AdminRoutes
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.runtime.caller import Caller
from storage.rows import Reader

routes = AdminRoutes("contests")


class NewOrganiser(Body, frozen=True):
    user_id: RowId


class WaitingSeasonList(msgspec.Struct, frozen=True):
    seasons: tuple[WaitingSeason, ...]
    next_cursor: str | None  # it can follow a short or empty page


@routes.add(
    "GET", "/v1/admin/seasons", "The seasons and single contests that need an organiser", query=PageQuery,
    answers={200: WaitingSeasonList}, problems=("invalid_cursor",),
)  # fmt: skip
def list_waiting_seasons(rows: Reader, page: Page) -> Response:
    seasons, last = waiting_seasons_page(rows, page.open("waiting seasons", int), page.limit)
    views = tuple(view_waiting_season(rows, season_id, season) for season_id, season in seasons.items())
    return render(WaitingSeasonList(views, page.seal(last)))


@routes.add(
    "PUT", "/v1/admin/seasons/<id:season_id>/organiser", "Name an organiser for a season that needs one",
    body=NewOrganiser, answers={204: None}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def name_season_organiser(caller: Caller, body: NewOrganiser, season_id: int) -> Response:
    await actions.name_organiser(caller, season_id, checked_id("user_id", body.user_id))
    return empty()

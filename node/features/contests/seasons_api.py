"""Seasons, the classes of their members, and their tables."""

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from node.features.checks.publishing import CHECKED
from node.features.contests import actions
from node.features.contests.fields import ClassName, NewSeason, RowId, SeasonFields
from node.features.contests.league_views import LeagueGap, LeagueLine, LeaguePage, league_page
from node.features.contests.reads import own_seasons
from node.features.contests.requests import ORGANISED
from node.features.contests.rows import ORGANISERS_MAX
from node.features.contests.views import AssignedClass, SeasonView, assigned_classes, view_season
from node.features.member_groups.audience_views import parse_group_id
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from storage.rows import Reader

SEASONS_API: Final = "/v1/contests/seasons"
SEASON_API: Final = f"{SEASONS_API}/<id:season_id>"

routes = Routes("contests")


class SeasonChanges(SeasonFields, frozen=True):
    organiser_ids: Annotated[list[RowId], Meta(min_length=1, max_length=ORGANISERS_MAX)] | None = None


class ClassAssignment(Body, frozen=True):
    class_name: Annotated[ClassName, Meta(description='"" lets the member choose')]


class LeagueQuery(PageQuery, frozen=True):
    class_name: ClassName | None = None


class SeasonTitle(msgspec.Struct, frozen=True):
    id: str
    title: str


class SeasonList(msgspec.Struct, frozen=True):
    seasons: tuple[SeasonTitle, ...]


class AssignedClassList(msgspec.Struct, frozen=True):
    members: tuple[AssignedClass, ...]
    next_cursor: str | None


@routes.add("GET", SEASONS_API, "The seasons that you organise or take part in", answers={200: SeasonList})
def list_seasons(rows: Reader, viewer: int) -> Response:
    seasons = own_seasons(rows, viewer).items()
    return render(SeasonList(tuple(SeasonTitle(str(key), season.terms.title) for key, season in seasons)))


@routes.add(
    "POST", SEASONS_API, "Start a season of contests", body=NewSeason, answers={201: SeasonView},
    problems=(*ORGANISED, *CHECKED), idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def create_season(node: Node, caller: Caller, body: NewSeason) -> Response:
    group_id = parse_group_id(body.group_id)
    season_id = await actions.create_season(caller, body.changes(), group_id=group_id, classes=body.classes)
    with node.database.read() as rows:
        return render(view_season(node, rows, season_id, caller.user), 201)


@routes.add(
    "GET", SEASON_API, "A season with its contests", answers={200: SeasonView}, problems=("not_found",)
)
def show_season(node: Node, rows: Reader, viewer: int, season_id: int) -> Response:
    return render(view_season(node, rows, season_id, viewer))


@routes.add(
    "PATCH", SEASON_API, "Change a season's rules, classes or organisers", body=SeasonChanges,
    answers={204: None}, problems=(*ORGANISED, *CHECKED), publishes=True,
)  # fmt: skip
async def change_season(caller: Caller, body: SeasonChanges, season_id: int) -> Response:
    organisers = tuple(checked_id("organiser_ids", text) for text in body.organiser_ids or ()) or None
    await actions.change_season(
        caller, season_id, body.changes(), classes=body.classes, organisers=organisers
    )
    return empty()


@routes.add(
    "POST", f"{SEASON_API}/take-over", "As a group's leader, organise its season that has no organiser",
    answers={200: SeasonView}, problems=ORGANISED, idempotent_by_key=True,
)  # fmt: skip
async def take_over_season(node: Node, caller: Caller, season_id: int) -> Response:
    await actions.take_over_season(caller, season_id)
    with node.database.read() as rows:
        return render(view_season(node, rows, season_id, caller.user))


@routes.add(
    "DELETE", f"{SEASON_API}/restrictions", "Show a season to those who could not see a former organiser",
    answers={204: None}, problems=ORGANISED,
)  # fmt: skip
async def lift_season_restrictions(caller: Caller, season_id: int) -> Response:
    await actions.lift_restrictions(caller, season_id)
    return empty()


@routes.add("DELETE", SEASON_API, "Delete a season without contests", answers={204: None}, problems=ORGANISED)
async def delete_season(caller: Caller, season_id: int) -> Response:
    await actions.delete_season(caller, season_id)
    return empty()


@routes.add(
    "GET", f"{SEASON_API}/members", "The members to whom organisers have assigned a class", query=PageQuery,
    answers={200: AssignedClassList}, problems=("not_found", "forbidden", "invalid_cursor"),
)  # fmt: skip
def list_season_members(node: Node, rows: Reader, viewer: int, page: Page, season_id: int) -> Response:
    after = page.open(f"classes/{season_id}", int)
    members, last = assigned_classes(node, rows, season_id, viewer, after, page.limit)
    return render(AssignedClassList(tuple(members), page.seal(last)))


@routes.add(
    "PUT", f"{SEASON_API}/members/<id:user_id>", "Assign a class to a member", body=ClassAssignment,
    answers={204: None}, problems=ORGANISED,
)  # fmt: skip
async def assign_season_class(
    caller: Caller, body: ClassAssignment, season_id: int, user_id: int
) -> Response:
    await actions.assign_class(caller, season_id, user_id, body.class_name)
    return empty()


@routes.add(
    "GET", f"{SEASON_API}/table", "The league table, by class and rank", query=LeagueQuery,
    answers={200: LeaguePage}, problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def season_table(
    node: Node, rows: Reader, viewer: int, query: LeagueQuery, page: Page, season_id: int
) -> Response:
    start = page.open(f"league/{season_id}", int) or 0
    lines, end = league_page(node, rows, season_id, viewer, start, page.limit, query.class_name)
    standings = tuple(line for line in lines if isinstance(line, LeagueLine))
    gaps = tuple(line for line in lines if isinstance(line, LeagueGap))
    return render(LeaguePage(standings, page.seal(end), gaps))

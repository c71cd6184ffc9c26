"""The pages of a season: its table, its rules, and the classes of its members."""

from collections.abc import Mapping
from typing import Final

from cluster.partition.commands import Refused
from node.features.accounts.typed_names import TypedPeople, typed_people
from node.features.contests import actions
from node.features.contests.access import require_season, sees_season
from node.features.contests.fields import NewSeason, SeasonFields
from node.features.contests.forms import LIMITS, body_of, form_of, organiser_form
from node.features.contests.league_views import league_page
from node.features.contests.leaving_reads import season_to_take_over
from node.features.contests.page_parts import explain_refusal
from node.features.contests.requests import SEASON_PAGE
from node.features.contests.rows import SeasonTerms
from node.features.contests.views import AssignedClass, assigned_classes, view_season
from node.features.member_groups.audience_views import group_choices, parse_group_id
from node.http.idempotency import WITHDRAWAL_HEADER
from node.http.pagination import PAGE_LIMIT
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.people import usernames
from node.social.visibility import account_access
from node.web.i18n import Words
from node.web.lists import list_of
from node.web.mistakes import Mistake
from node.web.shell import Web
from storage.rows import Reader

NAMED_MAX: Final = 100  # members in one form
NEW_SEASON: Final = "/contests/seasons/new"

routes = Routes(WEB)


@routes.add("GET", SEASON_PAGE, "A season's contests and table")
def season_page(
    node: Node, web: Web, request: Request, rows: Reader, viewer: int, season_id: int
) -> Response:
    if (waiting := season_to_take_over(rows, season_id, viewer)) and not sees_season(rows, waiting, viewer):
        return web.redirect(f"{request.path}/take-over")
    cursors, start = list_of(node, request, f"league/{season_id}", int)
    class_name = request.query.get("class")
    lines, end = league_page(node, rows, season_id, viewer, start or 0, PAGE_LIMIT, class_name)
    return web.page(
        request, "season.html", rows=rows, season=view_season(node, rows, season_id, viewer), lines=lines,
        cursor=cursors.next(end), class_name=class_name,
    )  # fmt: skip


@routes.add("GET", NEW_SEASON, "Start a season: the form")
def new_season_form(node: Node, web: Web, request: Request) -> Response:
    return _form_page(node, web, request, 0, {})


@routes.add("GET", f"{SEASON_PAGE}/edit", "Change a season: the forms")
def edit_season_form(node: Node, web: Web, request: Request, season_id: int) -> Response:
    return _form_page(node, web, request, season_id, {})


def _form_page(
    node: Node,
    web: Web,
    request: Request,
    season_id: int,
    typed: Mapping[str, str],
    error: Mistake | None = None,
) -> Response:
    viewer, (cursors, after) = request.viewer, list_of(node, request, f"classes/{season_id}", int)
    form, view, members, last = form_of(SeasonTerms()), None, list[AssignedClass](), None
    with node.database.read() as rows:
        if season_id:
            season = require_season(rows, season_id, viewer, organised=True)
            names = usernames(rows, {*season.organisers})
            form, view = form_of(season.terms, season), view_season(node, rows, season_id, viewer)
            form["organisers"] = ", ".join(f"@{names[user]}" for user in season.organisers if user in names)
            members, last = assigned_classes(node, rows, season_id, viewer, after, PAGE_LIMIT)
        return web.page(
            request, "season_form.html", 422 if error else 200, rows=rows, form={**form, **typed},
            error=error, season=view, members=members, cursor=cursors.next(last),
            groups=group_choices(rows, viewer), limits=LIMITS,
        )  # fmt: skip


@routes.add("POST", NEW_SEASON, "Start a season", publishes=True)
async def send_new_season(caller: Caller, web: Web, request: Request) -> Response:
    form = await organiser_form(web, request, NEW_SEASON, once=caller)
    try:
        body = body_of(NewSeason, form)
        group_id = parse_group_id(body.group_id)
        season_id = await actions.create_season(
            caller, body.changes(), group_id=group_id, classes=body.classes
        )
    except (Refused, Problem) as error:
        return _form_page(caller.node, web, request, 0, form, explain_refusal(web, request, error, form))
    page = f"/contests/seasons/{season_id}"
    return web.redirect(page).add(WITHDRAWAL_HEADER, f"{page}/edit?do=delete")


@routes.add("POST", f"{SEASON_PAGE}/edit", "Change or delete a season, or assign a class", publishes=True)
async def send_season_changes(
    node: Node, caller: Caller, web: Web, request: Request, season_id: int
) -> Response:
    form = await organiser_form(web, request, request.path)
    try:
        if form.get("do") == "delete":
            await actions.delete_season(caller, season_id)
            return web.redirect("/contests")
        if form.get("do") == "lift":
            await actions.lift_restrictions(caller, season_id)
            return web.redirect(f"/contests/seasons/{season_id}")
        is_assignment = form.get("do") == "assign"
        field = "members" if is_assignment else "organisers"
        user_ids, reason = await _users_named(caller, season_id, form.get(field, ""), web.words(request))
        if reason:
            return _form_page(node, web, request, season_id, form, Mistake(reason, field))
        if is_assignment:
            for user in user_ids:
                await actions.assign_class(caller, season_id, user, form.get("class_name", ""))
            return web.redirect(f"{request.path}#members")
        body, organisers = body_of(SeasonFields, form), tuple(user_ids)
        await actions.change_season(
            caller, season_id, body.changes(), classes=body.classes, organisers=organisers
        )
    except (Refused, Problem) as error:
        return _form_page(node, web, request, season_id, form, explain_refusal(web, request, error, form))
    return web.redirect(f"/contests/seasons/{season_id}" if caller.user in organisers else "/contests")


async def _users_named(caller: Caller, season_id: int, typed: str, t: Words) -> TypedPeople:
    """Organisers stay in the form even if the caller no longer sees their accounts."""

    def accepts(rows: Reader, user: int) -> bool:
        season = require_season(rows, season_id, caller.user, organised=True)
        return user in season.organisers or account_access(rows, user, caller.user).account

    return await typed_people(caller.node, caller.user, typed, t, most=NAMED_MAX, accepts=accepts)

"""The pages on which leaders and admins give a season a new organiser."""

from collections.abc import Mapping
from typing import Final

from cluster.partition.commands import Refused
from node.features.accounts.typed_names import typed_people
from node.features.contests import actions
from node.features.contests.forms import organiser_form
from node.features.contests.leaving_reads import season_to_take_over, waiting_seasons_page
from node.features.contests.page_parts import explain_refusal
from node.features.contests.requests import SEASON_PAGE
from node.features.contests.views import view_waiting_season
from node.http.pagination import PAGE_LIMIT
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.web.lists import list_of
from node.web.mistakes import Mistake
from node.web.shell import Web
from storage.rows import Reader

ADMIN_PAGE: Final = "/admin/seasons"

routes = Routes(WEB)


@routes.add("GET", f"{SEASON_PAGE}/take-over", "Take over a season of your group: the form")
def take_over_season_form(web: Web, request: Request, rows: Reader, viewer: int, season_id: int) -> Response:
    season = season_to_take_over(rows, season_id, viewer)
    if season is None:
        return web.redirect(f"/contests/seasons/{season_id}")
    view = view_waiting_season(rows, season_id, season)
    return web.page(request, "season_take_over.html", rows=rows, season=view)


@routes.add("POST", f"{SEASON_PAGE}/take-over", "Take over a season of your group")
async def send_season_take_over(caller: Caller, web: Web, request: Request, season_id: int) -> Response:
    await organiser_form(web, request, request.path)
    await actions.take_over_season(caller, season_id)
    return web.redirect(f"/contests/seasons/{season_id}")


@routes.add("GET", ADMIN_PAGE, "The seasons that need an organiser", admins_only=True)
def waiting_seasons_form(node: Node, web: Web, request: Request) -> Response:
    return _admin_page(node, web, request, {})


def _admin_page(node: Node, web: Web, request: Request, form: Mapping[str, str], error: str = "") -> Response:
    cursors, after = list_of(node, request, "waiting seasons", int)
    with node.database.read() as rows:
        seasons, last = waiting_seasons_page(rows, after, PAGE_LIMIT)
        return web.page(
            request, "admin_seasons.html", 422 if error else 200, rows=rows, form=form,
            error=Mistake(error, form.get("season", "")) if error else None,
            seasons=[view_waiting_season(rows, season_id, season) for season_id, season in seasons.items()],
            cursor=cursors.next(last), done="done" in request.query,
        )  # fmt: skip


@routes.add("POST", ADMIN_PAGE, "Name an organiser for a season", admins_only=True)
async def send_season_organiser(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    form = await organiser_form(web, request, ADMIN_PAGE)
    typed, t = form.get("username", ""), web.words(request)
    user_ids, reason = await typed_people(node, caller.user, typed, t, accepts=lambda _rows, _user: True)
    if reason:
        return _admin_page(node, web, request, form, reason)
    try:
        await actions.name_organiser(caller, checked_id("season", form.get("season", "")), user_ids[0])
    except Refused as error:
        is_gone = error.code == "not_found"
        text = t("admin_gone") if is_gone else explain_refusal(web, request, error).text
        return _admin_page(node, web, request, form, text)
    return web.redirect(f"{ADMIN_PAGE}?done=1")

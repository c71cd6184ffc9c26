"""The page for legal duties: what is kept as evidence, and how long data about people is stored.

Admins begin a hold on the page of a case."""

from typing import Any, Final

from cluster.partition.commands import Refused
from node.features.moderation import legal_actions
from node.features.moderation.views import view_holds
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import KEPT_DAYS_MAX, TRASH_DAYS_MAX, SiteChanges
from node.web.admin_shell import DONE, LEGAL, admin_mistake, admin_page
from node.web.mistakes import Mistake, typed_number
from node.web.shell import Web

STALE: Final = (LEGAL, "admin")  # where a stale form leads
PERIODS: Final = ("addresses_days", "log_days", "decisions_days")
TRASH_PERIOD: Final = "trash_days"  # Forms of version 1.2 lack it.

routes = Routes(WEB)


@routes.add("GET", LEGAL, "What is kept as evidence, and for how long data is stored", admins_only=True)
def show_legal(node: Node, web: Web, request: Request) -> Response:
    return legal_page(node, web, request, {})


def legal_page(
    node: Node, web: Web, request: Request, fields: dict[str, str], error: Mistake | None = None
) -> Response:
    """`fields`: of the form that was sent, if it was wrong."""
    with node.database.read() as rows:
        holds = view_holds(rows)
    site = node.site.view()
    present = {name: getattr(site, name) for name in (*PERIODS, TRASH_PERIOD)}
    return admin_page(
        web, request, "admin_legal.html", error, holds=holds, fields={**present, **fields}, periods=PERIODS,
    )  # fmt: skip


@routes.add("POST", f"{LEGAL}/holds/<id:hold_id>/end", "End a legal hold", admins_only=True)
async def end_hold(caller: Caller, web: Web, request: Request, hold_id: int) -> Response:
    await web.session_form(request, *STALE)
    await legal_actions.end_hold(caller, hold_id)
    return web.redirect(f"{LEGAL}?{DONE}")


@routes.add("POST", f"{LEGAL}/retention", "Change for how long data is stored", admins_only=True)
async def change_retention(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, *STALE)
    t, limits = web.words(request), dict.fromkeys(PERIODS, KEPT_DAYS_MAX)
    if TRASH_PERIOD in fields:
        limits[TRASH_PERIOD] = TRASH_DAYS_MAX
    try:
        days: dict[str, Any] = {name: typed_number(t, fields, name, 0, most) for name, most in limits.items()}
        await legal_actions.change_retention(caller, SiteChanges(**days))
    except (Refused, Problem) as refusal:
        return legal_page(node, web, request, fields, admin_mistake(t, refusal, fields))
    return web.redirect(f"{LEGAL}?{DONE}")

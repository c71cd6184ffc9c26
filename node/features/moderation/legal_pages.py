"""The page for legal duties: what is kept as evidence, and how long data about people is stored.

Admins begin a hold on the page of a case."""

from typing import Any, Final

from cluster.partition.commands import Refused
from node.features.moderation import legal_actions
from node.features.moderation.views import HELD_ITEMS_MAX, HOLD_DAYS, view_holds
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import KEPT_DAYS_MAX, TRASH_DAYS_MAX, SiteChanges
from node.web.admin_shell import DONE, admin_page, error_text
from node.web.shell import Web

LEGAL: Final = "/admin/legal"
STALE: Final = (LEGAL, "admin")  # where a stale form leads
PERIODS: Final = ("addresses_days", "log_days", "decisions_days")
TRASH_PERIOD: Final = "trash_days"  # Forms of version 1.2 lack it.

routes = Routes(WEB)


@routes.add("GET", LEGAL, "What is kept as evidence, and for how long data is stored", admins_only=True)
def show_legal(node: Node, web: Web, request: Request) -> Response:
    return legal_page(node, web, request, {})


def legal_page(node: Node, web: Web, request: Request, fields: dict[str, str], error: str = "") -> Response:
    """`fields`: of the form that was sent, if it was wrong."""
    with node.database.read() as rows:
        holds = view_holds(rows)
    site = node.site.view()
    present = {name: getattr(site, name) for name in (*PERIODS, TRASH_PERIOD)}
    return admin_page(
        web, request, "admin_legal.html", error, holds=holds, fields={**present, **fields}, periods=PERIODS,
        days_max=KEPT_DAYS_MAX, trash_days_max=TRASH_DAYS_MAX,
    )  # fmt: skip


@routes.add("POST", f"{LEGAL}/holds", "Keep content as evidence", admins_only=True)
async def begin_hold(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, *STALE)
    days, reason = fields.get("days", ""), fields.get("reason", "").strip()
    try:
        if days not in map(str, HOLD_DAYS) or not reason:
            raise Refused("invalid_field", "reason: empty, or days that the form does not offer")
        for subject in fields.get("what", "").split(",")[:HELD_ITEMS_MAX]:
            kind, _, text = subject.partition("-")
            await legal_actions.hold_content(
                caller, kind, checked_id("id", text), reason, float(days) or None
            )
    except (Refused, Problem) as refusal:
        if refusal.code not in ("invalid_field", "conflict"):
            raise
        error = error_text(web, request, Refused(refusal.code, refusal.detail))
        return legal_page(node, web, request, {}, error)
    return web.redirect(f"{LEGAL}?{DONE}")


@routes.add("POST", f"{LEGAL}/holds/<id:hold_id>/end", "End a legal hold", admins_only=True)
async def end_hold(caller: Caller, web: Web, request: Request, hold_id: int) -> Response:
    await web.session_form(request, *STALE)
    await legal_actions.end_hold(caller, hold_id)
    return web.redirect(f"{LEGAL}?{DONE}")


@routes.add("POST", f"{LEGAL}/retention", "Change for how long data is stored", admins_only=True)
async def change_retention(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, *STALE)
    texts = {name: fields.get(name, "") for name in PERIODS}
    if TRASH_PERIOD in fields:
        texts[TRASH_PERIOD] = fields[TRASH_PERIOD]
    try:
        if not all(text.isascii() and text.isdecimal() and len(text) < 6 for text in texts.values()):
            raise Refused("invalid_field", "want numbers of days")
        days: dict[str, Any] = {name: int(text) for name, text in texts.items()}
        await legal_actions.change_retention(caller, SiteChanges(**days))
    except Refused as refusal:
        return legal_page(node, web, request, texts, error_text(web, request, refusal))
    return web.redirect(f"{LEGAL}?{DONE}")

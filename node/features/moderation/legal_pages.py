"""The page for legal duties: what is kept as evidence, and how long data about people is stored.

Admins begin a hold on the page of a case."""

from typing import Any, Final

from cluster.partition.commands import Refused
from node.features.moderation import legal_api as legal_holds
from node.features.moderation.legal_api import HoldView, NewHold
from node.features.moderation.views import CaseView
from node.http.admin_routes import log_action
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import AuditNote
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import KEPT_DAYS_MAX, SiteChanges
from node.social.findings import COMMENT, POST, USER
from node.web.admin_shell import DONE, admin_page, error_text
from node.web.shell import Web

LEGAL: Final = "/admin/legal"
STALE: Final = (LEGAL, "admin")  # where a stale form leads
DAYS: Final = (90, 365, 0)  # what the form offers; 0: until an admin ends the hold
ITEMS_MAX: Final = 20  # reported items that are held separately; for more, hold the account
PERIODS: Final = ("addresses_days", "log_days", "decisions_days")

routes = Routes(WEB)


@routes.add("GET", LEGAL, "What is kept as evidence, and for how long data is stored", admins_only=True)
def show_legal(node: Node, web: Web, request: Request) -> Response:
    return legal_page(node, web, request, {})


def legal_page(node: Node, web: Web, request: Request, fields: dict[str, str], error: str = "") -> Response:
    """`fields`: of the form that was sent, if it was wrong."""
    with node.database.read() as rows:
        found = legal_holds.views(rows)
    site = node.site.view()
    present = {name: getattr(site, name) for name in PERIODS}
    return admin_page(
        web, request, "admin_legal.html", error, holds=found, fields={**present, **fields}, periods=PERIODS,
        days_max=KEPT_DAYS_MAX,
    )  # fmt: skip


@routes.add("POST", f"{LEGAL}/holds", "Keep content as evidence", admins_only=True)
async def begin_hold(node: Node, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, *STALE)
    days = fields.get("days", "")
    try:
        if days not in map(str, DAYS) or not fields.get("reason", "").strip():
            raise Refused("invalid_field", "reason: empty, or days that the form does not offer")
        for subject in fields.get("what", "").split(",")[:ITEMS_MAX]:
            kind, _, id = subject.partition("-")
            wanted = NewHold(kind=kind, id=id, reason=fields["reason"].strip(), days=float(days) or None)
            await legal_holds.hold(node, request, wanted)
            await log_action(node, request, "hold_content", request.note)
    except (Refused, Problem) as refusal:
        if refusal.code not in ("invalid_field", "conflict"):
            raise
        error = error_text(web, request, Refused(refusal.code, refusal.detail))
        return legal_page(node, web, request, {}, error)
    return web.redirect(f"{LEGAL}?{DONE}")


@routes.add("POST", f"{LEGAL}/holds/<id:hold_id>/end", "End a legal hold", admins_only=True)
async def end_hold(node: Node, web: Web, request: Request, hold_id: int) -> Response:
    await web.session_form(request, *STALE)
    await legal_holds.end(node, request, hold_id)
    await log_action(node, request, "end_hold", request.note)
    return web.redirect(f"{LEGAL}?{DONE}")


@routes.add("POST", f"{LEGAL}/retention", "Change for how long data is stored", admins_only=True)
async def change_retention(node: Node, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, *STALE)
    texts = {name: fields.get(name, "") for name in PERIODS}
    try:
        if not all(text.isascii() and text.isdecimal() and len(text) < 6 for text in texts.values()):
            raise Refused("invalid_field", "want numbers of days")
        days: dict[str, Any] = {name: int(text) for name, text in texts.items()}
        changes = SiteChanges(**days)
        await node.site.change(changes, request.viewer)
    except Refused as refusal:
        return legal_page(node, web, request, texts, error_text(web, request, refusal))
    await log_action(node, request, "change_site", AuditNote(", ".join(changes.names())))
    return web.redirect(f"{LEGAL}?{DONE}")


# --- on the page of a case -----------------------------------------------------------------------------
def choices_of(found: CaseView) -> list[tuple[str, str]]:
    """What the page of a case offers to keep: pairs (text, value of the field)."""
    if found.case.account is None:
        return []
    choices = [("hold_account", f"{USER}-{found.case.account.id}")]
    items = [one for one in found.items if one.post and one.kind in (POST, COMMENT)]
    if 0 < len(items) <= ITEMS_MAX and found.next is None:
        choices.insert(0, ("hold_reported", ",".join(f"{one.kind}-{one.id}" for one in items)))
    return choices


def holds_of(node: Node, found: CaseView) -> list[HoldView]:
    """The holds of the content of the account that a case is about."""
    if found.case.account is None:
        return []
    with node.database.read() as rows:
        return legal_holds.views(rows, int(found.case.account.id))

"""The admins' pages for federation: its mode and rules, and one page for each server."""

from collections.abc import Sequence
from typing import Any, Final, get_args

from cluster.partition.commands import Refused
from node.features.federation.activation import Activation
from node.features.federation.admin.late import actions, checking
from node.features.federation.admin.views import Remark, RuleLevel
from node.features.site.actions import change_settings
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.site_settings import FEDERATION_MODES, SiteChanges
from node.web.admin_shell import DONE, admin_mistake, admin_page
from node.web.i18n import Words
from node.web.mistakes import Mistake
from node.web.shell import Web

PAGE: Final = "/admin/federation"
FORM_BYTES_MAX: Final = 1 << 20  # a pasted list
RULES_SHOWN_MAX: Final = 500
SWITCHES: Final = ("rejects_media", "rejects_reports")
LEVELS: Final = get_args(RuleLevel)

routes = Routes(WEB)


async def _page(
    activation: Activation,
    web: Web,
    request: Request,
    error: Mistake | None = None,
    mode: str = "",
    **values: Any,
) -> Response:
    federation = await activation.load()
    rules = await actions.rules(federation.node)
    return admin_page(
        web, request, "admin_federation.html", error, mode=mode or web.node.site.view().federation,
        modes=FEDERATION_MODES, known=await actions.servers(federation), rules=rules[:RULES_SHOWN_MAX],
        rule_count=len(rules), **values,
    )  # fmt: skip


@routes.add("GET", PAGE, "Federation", admins_only=True)
async def federation_page(activation: Activation, web: Web, request: Request) -> Response:
    return await _page(activation, web, request)


@routes.add("POST", PAGE, "Turn federation on or off", admins_only=True)
async def save_federation(caller: Caller, activation: Activation, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, PAGE, "federation")
    try:
        await change_settings(caller, SiteChanges(federation=fields.get("federation", "")))
    except (Problem, Refused) as refusal:
        error = admin_mistake(
            web.words(request), refusal, fields, "federation", conflict="federation_needs_url"
        )
        return await _page(activation, web, request, error, mode=fields.get("federation", ""))
    return web.redirect(f"{PAGE}?{DONE}")


@routes.add("POST", f"{PAGE}/check", "Test the setup or a remote account", admins_only=True)
async def check_page(activation: Activation, web: Web, request: Request) -> Response:
    subject = (await web.session_form(request, PAGE, "federation")).get("subject", "")
    federation = await activation.load()
    return await _page(
        activation, web, request, subject=subject, check=await checking.check(federation, subject)
    )


@routes.add("POST", f"{PAGE}/rules", "Add the rules of a pasted list", admins_only=True)
async def paste_rules(caller: Caller, activation: Activation, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, PAGE, "federation", bytes_max=FORM_BYTES_MAX)
    federation, text, t = await activation.load(), fields.get("list", ""), web.words(request)
    try:
        count, skipped = await actions.add_listed_rules(caller, federation, text, fields.get("level", ""))
    except actions.ListRefused as refusal:
        error = Mistake(" ".join([t("federation_list_refused"), *_explained(t, refusal.remarks)]), "list")
        return await _page(activation, web, request, error, pasted=text)
    except (Problem, Refused) as refusal:
        error = admin_mistake(t, refusal, {}, "list", conflict="admin_limit_reached")
        return await _page(activation, web, request, error, pasted=text)
    shown = _explained(t, skipped[: actions.SKIPPED_SHOWN_MAX])
    return await _page(
        activation, web, request, imported=count, skipped=shown, more_skipped=len(skipped) - len(shown),
        pasted=text if skipped else "",
    )  # fmt: skip


def _explained(t: Words, remarks: Sequence[Remark]) -> list[str]:
    return [
        (t("import_line", line=remark.line) + " " if remark.line else "")
        + t(f"federation_remark_{remark.code}", name=remark.name)
        for remark in remarks
    ]


@routes.add("GET", f"{PAGE}/server", "The servers of a domain, and its rule", admins_only=True)
async def server_page(activation: Activation, web: Web, request: Request) -> Response:
    return await _server_page(activation, web, request, request.query.get("domain", ""))


async def _server_page(
    activation: Activation, web: Web, request: Request, typed: str, error: Mistake | None = None,
    sent: dict[str, str] | None = None,
) -> Response:  # fmt: skip
    """`sent`: the fields of the form, if it was refused."""
    federation = await activation.load()
    try:
        domain = actions.checked_domain(typed)
    except Problem:
        error = Mistake(web.words(request)("federation_remark_domain", name=typed), "domain")
        return await _page(activation, web, request, error, typed_domain=typed)
    rule = next((rule for rule in await actions.rules(federation.node) if rule.domain == domain), None)
    known = await actions.servers(federation, domain)
    return admin_page(
        web, request, "admin_server.html", error, domain=domain, known=known, levels=LEVELS,
        rule=dict.fromkeys(("level", "comment", *SWITCHES), "") | sent if sent else rule,
    )  # fmt: skip


@routes.add("POST", f"{PAGE}/server", "Set or remove the rule for a domain", admins_only=True)
async def save_rule(caller: Caller, activation: Activation, web: Web, request: Request) -> Response:
    fields, federation = await web.session_form(request, PAGE, "federation"), await activation.load()
    domain, level = fields.get("domain", ""), fields.get("level", "")
    switches = {name: name in fields for name in SWITCHES}
    if level not in LEVELS or (level == "none" and not any(switches.values())):
        level = ""
    try:
        domain = actions.checked_domain(domain)
        await actions.set_rule(
            caller, federation, domain, level, comment=fields.get("comment", ""), **switches
        )
    except (Problem, Refused) as refusal:
        error = admin_mistake(web.words(request), refusal, fields, conflict="admin_limit_reached")
        return await _server_page(activation, web, request, domain, error, fields)
    return web.redirect(f"{PAGE}/server?domain={domain}&{DONE}")

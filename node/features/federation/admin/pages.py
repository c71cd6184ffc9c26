"""The admins' pages for federation: its mode and rules, and one page for each server."""

from typing import Any, Final, get_args

from cluster.partition.commands import Refused
from node.features.federation.activation import Activation
from node.features.federation.admin.late import actions, checking
from node.features.federation.admin.views import RuleLevel
from node.features.site.actions import change_settings
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.site_settings import FEDERATION_MODES, SiteChanges
from node.web.admin_shell import DONE, admin_page
from node.web.shell import Web

PAGE: Final = "/admin/federation"
FORM_BYTES_MAX: Final = 1 << 20  # a pasted list
RULES_SHOWN_MAX: Final = 500
LEVELS: Final = get_args(RuleLevel)

routes = Routes(WEB)


async def _page(
    activation: Activation, web: Web, request: Request, error: str = "", **values: Any
) -> Response:
    federation = await activation.load()
    rules = await actions.rules(federation.node)
    return admin_page(
        web, request, "admin_federation.html", error, mode=web.node.site.view().federation,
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
    except (Problem, Refused) as error:
        return await _page(activation, web, request, error.detail)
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
    federation, text = await activation.load(), fields.get("list", "")
    try:
        imported = await actions.import_rules(caller, federation, text, fields.get("level", ""))
    except (Problem, Refused) as error:
        return await _page(activation, web, request, error.detail, pasted=text)
    return await _page(activation, web, request, imported=imported)


@routes.add("GET", f"{PAGE}/server", "The servers of a domain, and its rule", admins_only=True)
async def server_page(activation: Activation, web: Web, request: Request) -> Response:
    federation = await activation.load()
    try:
        domain = actions.checked_domain(request.query.get("domain", ""))
    except Problem as problem:
        return await _page(activation, web, request, problem.detail)
    rule = next((rule for rule in await actions.rules(federation.node) if rule.domain == domain), None)
    known = await actions.servers(federation, domain)
    return admin_page(web, request, "admin_server.html", domain=domain, rule=rule, known=known, levels=LEVELS)


@routes.add("POST", f"{PAGE}/server", "Set or remove the rule for a domain", admins_only=True)
async def save_rule(caller: Caller, activation: Activation, web: Web, request: Request) -> Response:
    fields, federation = await web.session_form(request, PAGE, "federation"), await activation.load()
    domain, level = actions.checked_domain(fields.get("domain", "")), fields.get("level", "")
    switches = {name: name in fields for name in ("rejects_media", "rejects_reports")}
    if level not in LEVELS or (level == "none" and not any(switches.values())):
        level = ""
    await actions.set_rule(caller, federation, domain, level, comment=fields.get("comment", ""), **switches)
    return web.redirect(f"{PAGE}/server?domain={domain}&{DONE}")

"""Other servers and their rules, for admins. Rules can be set before federation is turned on."""

from typing import Annotated, Final

from msgspec import Meta

from node.features.federation.activation import Activation
from node.features.federation.admin.late import actions, checking
from node.features.federation.admin.views import Check, RuleLevel, Rules, RulesImported, Servers
from node.http.admin_routes import AdminRoutes
from node.http.bodies import read_whole
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.text_input import NotText, decode

PATH: Final = "/v1/admin/federation"
LIST_BYTES_MAX: Final = 4 << 20
Text = Annotated[str, Meta(max_length=2048)]

routes = AdminRoutes("federation")


class ServersQuery(Body, frozen=True):
    domain: Text = ""  # only its servers: what a rule for it would affect


class CheckQuery(Body, frozen=True):
    subject: Text = ""  # a username, a handle or a URL; empty: the site's own setup


class RuleListQuery(Body, frozen=True):
    level: RuleLevel = "block"  # of lines without a severity


class RuleChange(Body, frozen=True):
    domain: Text  # includes its subdomains
    level: RuleLevel | None  # None removes the rule
    rejects_media: bool = False
    rejects_reports: bool = False
    comment: Text = ""


@routes.add(
    "GET",
    f"{PATH}/servers",
    "Other servers: follows, deliveries and errors",
    query=ServersQuery,
    answers={200: Servers},
    problems=("invalid_field",),
)
async def list_servers(activation: Activation, query: ServersQuery) -> Response:
    federation = await activation.load()
    return render(await actions.servers(federation, query.domain and actions.checked_domain(query.domain)))


@routes.add("GET", f"{PATH}/rules", "The allowed, limited and blocked domains", answers={200: Rules})
async def list_server_rules(node: Node, activation: Activation) -> Response:
    await activation.load()
    return render(Rules(await actions.rules(node)))


@routes.add(
    "PUT",
    f"{PATH}/rule",
    "Set or remove the rule for a domain",
    body=RuleChange,
    answers={204: None},
    problems=("invalid_field", "not_found", "conflict"),
)
async def set_server_rule(caller: Caller, activation: Activation, body: RuleChange) -> Response:
    federation = await activation.load()
    is_done = await actions.set_rule(
        caller,
        federation,
        body.domain,
        body.level or "",
        rejects_media=body.rejects_media,
        rejects_reports=body.rejects_reports,
        comment=body.comment,
    )
    if not is_done:
        raise Problem("not_found", f"there is no rule for {actions.checked_domain(body.domain)}")
    return empty()


@routes.add(
    "PUT",
    f"{PATH}/rules",
    "Add the rules of a list: Mastodon's CSV, or one domain per line",
    query=RuleListQuery,
    upload="text/csv",
    answers={200: RulesImported},
    problems=("invalid_field", "conflict", "too_large"),
)
async def import_server_rules(
    caller: Caller, activation: Activation, request: Request, query: RuleListQuery
) -> Response:
    try:
        text = decode(await read_whole(request, LIST_BYTES_MAX))
    except NotText as error:
        raise Problem("invalid_field", str(error)) from None
    federation = await activation.load()
    return render(await actions.import_rules(caller, federation, text, query.level))


@routes.add(
    "GET",
    f"{PATH}/check",
    "Test the site's setup, or a remote account, step by step",
    query=CheckQuery,
    answers={200: Check},
)
async def check_federation(activation: Activation, query: CheckQuery) -> Response:
    federation = await activation.load()
    return render(await checking.check(federation, query.subject))

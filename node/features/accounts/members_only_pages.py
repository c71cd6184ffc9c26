"""The page on which users hide their account from visitors and other servers."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.accounts.actions import choose_members_only
from node.features.accounts.members_only_commands import members_only_of
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.web.shell import Web

PAGE: Final = "/settings/members-only"

routes = Routes(WEB)


@routes.add("GET", PAGE, "Whether the account is for members only")
def members_only_page(web: Web, request: Request) -> Response:
    return _page(web, request)


def _page(web: Web, request: Request, refusal: str = "") -> Response:
    with web.node.database.read() as rows:
        choice = members_only_of(rows, request.viewer)
    return web.page(request, "own_members_only.html", 422 if refusal else 200, choice=choice, refusal=refusal)


@routes.add("POST", PAGE, "Hide the account from visitors, or show it to them")
async def save_members_only(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, PAGE, "members_only_title")
    try:
        await choose_members_only(caller, is_on=fields.get("do") != "clear")
    except Refused as refusal:
        if refusal.code not in ("forbidden", "conflict"):
            raise
        return _page(web, request, refusal.code)
    return web.redirect(PAGE)

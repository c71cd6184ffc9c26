"""The page on which users change their username."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.accounts.username_actions import change_username
from node.features.accounts.username_commands import CHANGES_MAX, NAMES_MAX, PERIOD_DAYS
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.web.mistakes import mistake_of
from node.web.shell import Web

PAGE: Final = "/settings/username"
LIMITS: Final = {"changes": CHANGES_MAX, "days": PERIOD_DAYS, "names": NAMES_MAX}

routes = Routes(WEB)


@routes.add("GET", PAGE, "The form for a new username")
def username_page(web: Web, request: Request) -> Response:
    return web.page(request, "username.html", typed="", limits=LIMITS)


@routes.add("POST", PAGE, "Change the username")
async def rename_form(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, PAGE, "rename")
    username = fields.get("username", "").strip().removeprefix("@")
    try:
        await change_username(caller, username)
    except (Problem, Refused) as error:
        mistake = mistake_of(web.words(request), error, {}, "username", text_not_allowed="rename_forbidden")
        return web.page(request, "username.html", 422, typed=username, error=mistake, limits=LIMITS)
    return web.redirect(f"/@{username}")

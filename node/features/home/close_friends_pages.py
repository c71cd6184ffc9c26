"""The pages for close friends and muted people. They work without scripts, like the buttons at profiles."""

from collections.abc import Awaitable, Callable
from typing import Final

from cluster.partition.commands import Refused
from node.features.accounts.typed_names import typed_people
from node.features.follows import actions, reads
from node.http.pagination import PAGE_LIMIT
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.validation import HANDLE, check_username
from node.web.i18n import Words
from node.web.lists import list_of
from node.web.mistakes import Mistake, sentence_of
from node.web.shell import Web
from storage.ids import IdError, parse_id

FRIENDS: Final = "/settings/close-friends"
MUTES: Final = "/settings/mutes"
ACTIONS: Final[dict[str, Callable[[Caller, int], Awaitable[None]]]] = {
    "add_friend": actions.add_close_friend,
    "remove_friend": actions.remove_close_friend,
    "mute": actions.mute,
    "unmute": actions.unmute,
}

routes = Routes(WEB)


@routes.add("GET", FRIENDS, "Your close friends")
def friends_page(node: Node, web: Web, request: Request) -> Response:
    return people_page(node, web, request, FRIENDS)


@routes.add("GET", MUTES, "The people whom you muted")
def mutes_page(node: Node, web: Web, request: Request) -> Response:
    return people_page(node, web, request, MUTES)


def people_page(
    node: Node, web: Web, request: Request, path: str, error: Mistake | None = None, typed: str = ""
) -> Response:
    cursors, after = list_of(node, request, path, int)
    read = reads.close_friends if path == FRIENDS else reads.mutes
    with node.database.read() as rows:
        page = read(rows, request.viewer, after, PAGE_LIMIT, node.avatar_url)
        return web.page(
            request, "chosen_people.html", 422 if error else 200, rows=rows, users=page.users, error=error,
            cursor=cursors.next(page.after), is_friends=path == FRIENDS, typed=typed,
        )  # fmt: skip


@routes.add("POST", FRIENDS, "Add or remove a close friend, or mute or unmute somebody")
async def change_people(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    """The form has the fields `do`, `user` or `username`, and `at`, the page to which the response leads."""
    fields = await web.session_form(request, "/settings", "settings")
    at, t = fields.get("at", ""), web.words(request)
    action = ACTIONS.get(fields.get("do", ""))
    if action is None:
        raise Problem("invalid_field", f"do: want one of {', '.join(ACTIONS)}")
    other = await _user_of(caller, fields, t)
    try:
        if not other:
            raise Problem("not_found")
        await action(caller, other)
    except (Problem, Refused) as error:
        if at or error.code not in ("not_found", "conflict", "invalid_field"):
            raise
        is_full = "close friends: remove" in error.detail
        mistake = Mistake(sentence_of(t, error) if is_full else t("close_friend_unknown"), "username")
        return people_page(node, web, request, FRIENDS, mistake, fields.get("username", ""))
    if at in ("", MUTES):
        return web.redirect(at or FRIENDS)
    if not HANDLE.fullmatch(at):
        check_username(at)
    return web.redirect(f"/@{at}")


async def _user_of(caller: Caller, fields: dict[str, str], t: Words) -> int:
    """Return the user whom a form names; 0 if there is none."""
    if name := fields.get("username"):
        return next(iter((await typed_people(caller.node, caller.user, name, t)).user_ids), 0)
    try:
        return parse_id(fields.get("user", ""))
    except IdError:
        return 0

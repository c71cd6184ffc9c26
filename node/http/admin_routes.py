"""Routes for admins and moderators: on the admin listener for the CLI, and on the public listener for users
with these roles.

All requests that change something are written to the audit log, and all that show private content.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from node.http.forwarded import readable_address
from node.http.request import Request, Response
from node.http.routes import Answer, Handler, Route, Routes
from node.runtime.caller import AuditNote
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.keys import UserKey
from node.social.records import USERS

FORM: Final = "multipart/form-data"
# Lists would otherwise be read together with the lines of the form around them.
NO_FORM: Final = (
    "send the file itself, not a form with it: with curl, use `--data-binary @FILE` instead of `-F` or `-d`"
)


class AdminRoutes(Routes):
    is_for_operator = True

    def __init__(self, tag: str, *, moderators: bool = False) -> None:
        """`moderators`: the routes are for moderators, too."""
        super().__init__(tag)
        self._role = "moderators_only" if moderators else "admins_only"

    def add(self, method: str, path: str, summary: str, **description: Any) -> Callable[[Handler], Handler]:
        problems = ("forbidden", "session_too_old", *description.pop("problems", ()))
        description[self._role] = True
        return super().add(method, path, summary, problems=problems, **description)

    def answer(self, route: Route, handler: Callable[..., Any], given: Mapping[type, Any]) -> Answer:
        handle, node = super().answer(route, handler, given), given[Node]
        if route.method == "GET" and not route.is_logged:
            return handle

        async def handle_and_log(request: Request) -> Response:
            if route.upload is not None and request.mimetype == FORM:
                raise Problem("unsupported_media", NO_FORM)
            request.note = AuditNote(_subject(node, request.parameters))
            response = await handle(request)
            if request.note.is_change:
                await log_action(node, request, route.name, request.note)
            return response

        return handle_and_log


async def log_action(node: Node, request: Request, event: str, note: AuditNote) -> None:
    """Write an admin's action to the audit log."""
    node.audit.note(
        "admin", event, actor=request.viewer, subject=note.subject, detail=note.detail,
        address=readable_address(request),
    )  # fmt: skip
    await node.audit.flush()


def _subject(node: Node, parameters: Mapping[str, Any]) -> str:
    """Return the object that the path names. Accounts are logged by username, because an id would mean
    nothing after the account was deleted."""
    user = parameters.get("user_id")
    if user is None:
        return " ".join(map(str, parameters.values()))
    with node.database.read() as rows:
        account = USERS.get(rows, UserKey(user))
    return account.username if account and account.username else str(user)

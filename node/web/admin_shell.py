"""What the pages for admins and moderators share."""

from typing import Any, Final

from cluster.partition.commands import Refused
from node.http.request import Request, Response
from node.web.shell import Web

SITE: Final = "/admin/site"
DONE: Final = "done"  # in the query after a form was saved


STALE: Final = (SITE, "admin")  # where a stale form leads
QUEUE: Final = "/admin/queue"


def admin_page(web: Web, request: Request, template: str, error: str = "", **values: Any) -> Response:
    """`error` says what is wrong with the form that was sent."""
    done = DONE in request.query
    return web.page(request, template, 422 if error else 200, error=error, done=done, **values)


def error_text(web: Web, request: Request, refusal: Refused) -> str:
    """Return a rejection in the reader's language. These forms conflict only with a full list."""
    return web.words(request)("admin_limit_reached" if refusal.code == "conflict" else "admin_invalid")

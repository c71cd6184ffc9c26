"""What the pages for admins and moderators share."""

from collections.abc import Mapping
from typing import Any, Final

from cluster.partition.commands import Refused
from node.http.request import Request, Response
from node.runtime.problems import Problem
from node.web.i18n import Words
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import Web

SITE: Final = "/admin/site"
DONE: Final = "done"  # in the query after a form was saved


STALE: Final = (SITE, "admin")  # where a stale form leads
QUEUE: Final = "/admin/queue"
LEGAL: Final = "/admin/legal"
CARDS: Final = "/admin/import/links"


def admin_page(
    web: Web, request: Request, template: str, error: Mistake | None = None, **values: Any
) -> Response:
    done = DONE in request.query and not error
    return web.page(request, template, 422 if error else 200, error=error, done=done, **values)


def admin_mistake(
    t: Words, refusal: Refused | Problem, fields: Mapping[str, str], field: str = "", **keys: str
) -> Mistake:
    """Like `mistake_of`, but the page also stays if the form's subject is gone, or is not the admin's."""
    keys = {"not_found": "admin_gone", "forbidden": "admin_forbidden", **keys}
    return mistake_of(t, refusal, fields, field, **keys)

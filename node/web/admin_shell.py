"""What the pages for admins and moderators share."""

import re
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from cluster.partition.commands import Refused
from node.http.request import Request, Response
from node.runtime.database import NOT_UPGRADED
from node.runtime.problems import Problem
from node.social.validation import is_blank, plain_lines
from node.web.i18n import Words
from node.web.numbers import read_number
from node.web.shell import StaleForm, Web

SITE: Final = "/admin/site"
DONE: Final = "done"  # in the query after a form was saved


STALE: Final = (SITE, "admin")  # where a stale form leads
QUEUE: Final = "/admin/queue"
LEGAL: Final = "/admin/legal"
CARDS: Final = "/admin/import/links"

_BY_CODE: Final = {
    "conflict": "problem_conflict",
    "not_found": "admin_gone",
    "forbidden": "admin_forbidden",
    "too_large": "problem_too_large",
    "text_not_allowed": "text_not_allowed",
    "texts_not_accepted": "texts_not_accepted",
}
_LIMIT: Final = re.compile(r"(?:at most|1 to) ([0-9]+)")


class Mistake(NamedTuple):
    """What is wrong with a form, in the reader's language. It stands next to `field`, if the page has that
    (`admin_fields.html`), and otherwise at the top."""

    text: str
    field: str = ""


class WrongNumber(Problem):
    def __init__(self, mistake: Mistake) -> None:
        super().__init__("invalid_field", mistake.text)
        self.mistake = mistake


def admin_page(
    web: Web, request: Request, template: str, error: Mistake | None = None, **values: Any
) -> Response:
    done = DONE in request.query and not error
    return web.page(request, template, 422 if error else 200, error=error, done=done, **values)


def mistake_of(
    t: Words, refusal: Refused | Problem, fields: Mapping[str, str], field: str = "", **keys: str
) -> Mistake:
    """Explain why a form with these `fields` was refused. Raises the refusal if the form is not its cause.

    The detail of a refusal begins with its field; `field` is for those that name none. `keys` has the form's
    own texts, by field or by problem code."""
    if isinstance(refusal, WrongNumber):
        return refusal.mistake
    if refusal.code == "conflict" and refusal.detail == NOT_UPGRADED:
        return Mistake(t("problem_upgrade"))
    named = refusal.detail.partition(":")[0]
    if named in fields or named in keys:
        field = named
    if refusal.code == "invalid_field":
        text = t(keys[field]) if field in keys else _about_text(t, refusal.detail, fields.get(field))
        return Mistake(text, field)
    key = keys.get(refusal.code, _BY_CODE.get(refusal.code))
    if key is None or isinstance(refusal, StaleForm):
        raise refusal
    return Mistake(t(key), field)


def _about_text(t: Words, detail: str, typed: str | None) -> str:
    if typed is None or "one of" in detail:
        return t("admin_field_choose")
    if is_blank(typed):
        return t("admin_field_empty")
    if (limit := _LIMIT.search(detail)) and len(plain_lines(typed).strip()) > int(limit[1]):
        return t("admin_field_long", most=limit[1])
    return t("admin_field_characters")


def typed_number(t: Words, fields: Mapping[str, str], name: str, least: int, most: int) -> int:
    """Return the whole number in a field. Raises WrongNumber."""
    number = read_number(fields.get(name, ""))
    if number is None or not least <= number <= most:
        raise WrongNumber(Mistake(t("admin_field_number", least=least, most=most), name))
    return int(number)

"""Converts between the organisers' forms and the types of the API."""

from collections.abc import Mapping
from typing import Any, Final

import msgspec
from msgspec.structs import asdict

from node.features.contests.rows import (
    CONTESTS_MAX,
    EDGE_MAX,
    EDGE_MIN,
    ENTRIES_EACH_MAX,
    MARK_MAX,
    NAME_MAX,
    NOTE_MAX,
    RULES_MAX,
    TITLE_MAX,
    ContestTerms,
    Season,
    SeasonTerms,
    named_classes,
)
from node.http.moments import read_time
from node.http.problems import Body, of_validation
from node.http.request import Request
from node.runtime.caller import Caller
from node.social.audiences import GROUP
from node.social.people import rfc3339
from node.social.validation import plain_lines
from node.web.shell import Web

FORM_BYTES_MAX: Final = 64 << 10  # a description, with each of its bytes escaped
LIMITS: Final = {
    "title": TITLE_MAX, "name": NAME_MAX, "rules": RULES_MAX, "note": NOTE_MAX, "entries": ENTRIES_EACH_MAX,
    "mark": MARK_MAX, "edge_min": EDGE_MIN, "edge": EDGE_MAX, "contests": CONTESTS_MAX,
}  # fmt: skip


async def organiser_form(web: Web, request: Request, back: str, once: Caller | None = None) -> dict[str, str]:
    return await web.session_form(request, back, "contests", bytes_max=FORM_BYTES_MAX, once=once)


def body_of[FormBody: Body](kind: type[FormBody], form: Mapping[str, str]) -> FormBody:
    """Raises Problem invalid_field."""
    values: dict[str, Any] = {name: plain_lines(text) for name, text in form.items()}
    values["half_marks"] = "half_marks" in form
    values["group_id"] = form.get("audience", "").removeprefix(GROUP)
    if "classes" in form:
        values["classes"] = [line.strip() for line in form["classes"].splitlines() if line.strip()]
    if "deadline" in form:
        values["deadline"] = read_time(form, "deadline")
    try:
        known = {name: values[name] for name in kind.__struct_fields__ if name in values}
        return msgspec.convert(known, kind, strict=False)
    except msgspec.ValidationError as error:
        raise of_validation(error) from None


def form_of(terms: ContestTerms | SeasonTerms, season: Season | None = None) -> dict[str, Any]:
    """Return the values with which a form begins."""
    form = asdict(terms)
    if deadline_ms := form.pop("deadline_ms", 0):
        form["deadline"] = form["shown_deadline"] = rfc3339(deadline_ms)
    return form | (
        {"classes": "\n".join(named_classes(season)), "audience": season.audience} if season else {}
    )

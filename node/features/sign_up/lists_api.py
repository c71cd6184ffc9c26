"""The routes that create accounts for the people of a list, and show their links."""

import re
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from node.features.sign_up.list_actions import DAYS, read_list
from node.features.sign_up.list_choice_actions import Hiding, ListChoices, carry_out, plan_list
from node.features.sign_up.list_views import (
    ImportedPerson,
    ImportResult,
    english,
    explain,
    import_result,
    not_joined,
)
from node.features.sign_up.lists.errors import NotAList
from node.features.sign_up.lists.reading import BYTES_MAX, CELL_MAX
from node.features.sign_up.missing_people_actions import MissingAction
from node.http.admin_routes import AdminRoutes
from node.http.bodies import read_whole
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, render
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem

DAYS_MAX: Final = 365
CONFIRM_MAX: Final = 16_000  # characters; the head of a request has no room for more

routes = AdminRoutes("account_import")


class ImportQuery(Body, frozen=True):
    create: bool = False  # otherwise, the response only shows what would be created
    days: Annotated[int, Meta(ge=1, le=DAYS_MAX)] = DAYS
    members_only: Hiding = ""  # empty: the site's default for new accounts, and no change for the others
    group_column: Annotated[str, Meta(max_length=CELL_MAX)] = ""  # the heading of the column with groups
    confirm: Annotated[str, Meta(max_length=CONFIRM_MAX)] = ""  # of the `matches`: LINE:USERNAME,…
    confirm_imported: bool = False  # confirms all `matches` that are `unambiguous`
    split_groups: bool = False  # reads a cell of `group_column` such as "7a, Choir" as several groups
    missing: MissingAction = ""  # for the members of `missing_from` who are not in the list
    missing_from: Annotated[str, Meta(max_length=CONFIRM_MAX)] = ""  # ids of groups, with commas
    confirm_missing: Annotated[str, Meta(max_length=CELL_MAX)] = ""  # `missing.confirmation` of the preview


class NotJoined(msgspec.Struct, frozen=True):
    people: tuple[ImportedPerson, ...]


@routes.add(
    "POST", "/v1/admin/accounts/import", "Create accounts for the people of a CSV file", upload="text/csv",
    query=ImportQuery, answers={200: ImportResult},
    problems=("invalid_field", "conflict", "not_found", "unsupported_media"),
)  # fmt: skip
async def import_accounts(node: Node, request: Request, caller: Caller, query: ImportQuery) -> Response:
    try:
        listed = await read_list(await read_whole(request, BYTES_MAX), query.group_column)
    except NotAList as error:
        finding = error.finding
        where = f"line {finding.line}: " if finding.line else ""
        raise Problem("invalid_field", where + explain(finding, english())) from None
    confirmed = frozenset(query.confirm.lower().replace(",", " ").split())
    if wrong := sorted(text for text in confirmed if not re.fullmatch(r"[0-9]+:[\w.]+", text)):
        raise Problem("invalid_field", f"confirm: want LINE:USERNAME, such as 2:anna, not {wrong[0][:40]!r}")
    if query.split_groups and not query.group_column:
        raise Problem("invalid_field", "split_groups: name the column with the groups in group_column")
    named_groups = query.missing_from.replace(",", " ").split()
    group_ids = tuple(checked_id("missing_from", text) for text in named_groups)
    if bool(query.missing) != bool(group_ids):
        raise Problem("invalid_field", "missing_from: name the groups for `missing`, or send neither")
    choices = ListChoices(
        query.members_only, query.group_column, confirmed, query.confirm_imported, query.split_groups,
        query.missing, group_ids,
    )  # fmt: skip
    planned = await plan_list(node, listed, choices)
    if planned.wrong_confirmations:
        raise Problem("invalid_field", f"confirm: {explain(planned.wrong_confirmations[0], english())}")
    if query.create:
        planned = await carry_out(caller, planned, query.days, query.confirm_missing)
    caller.note.is_change = False  # a preview is not logged, and the action logs an import
    return render(await import_result(node, listed, planned, created=query.create))


@routes.add(
    "GET", "/v1/admin/accounts/import", "People of imported lists who have not signed in yet",
    answers={200: NotJoined},
)  # fmt: skip
async def list_not_joined(node: Node) -> Response:
    return render(NotJoined(tuple(await not_joined(node, node.urls.own))))

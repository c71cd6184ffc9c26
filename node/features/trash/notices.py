"""Leads from a form that has trashed, restored or deleted something to the next page, with a notice."""

from collections.abc import Mapping
from typing import Final
from urllib.parse import parse_qsl, urlencode

import msgspec

from node.features.member_groups.custody_reads import OUTSIDE
from node.features.trash.actions import Done, Result, Stamps
from node.features.trash.commands import Outcome
from node.features.trash.views import has_draft
from node.http.pagination import ListCursors
from node.http.request import Request, Response
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.web.shell import Web, safe_path

TRASH: Final = "/trash"
NOTICE: Final = "trash_notice"  # the parameter of the address, and the value of the layout


class Notice(msgspec.Struct, array_like=True, frozen=True):
    """The result of a form. It is sealed like a cursor, so that no link of others can offer an *Undo*."""

    done: Done
    count: int
    failed: int
    reason: str  # the key of the text that explains the first failure
    has_drafts: bool  # among the restored posts
    stamps: Stamps
    back: str


def _seals(node: ReadNode, request: Request) -> ListCursors:
    return ListCursors(node.cursors, NOTICE, request.viewer)


def notice_of(node: ReadNode, request: Request) -> Notice | None:
    """Return the notice in the address, unless it is old or another user's."""
    try:
        return _seals(node, request).position(request.query[NOTICE], Notice)
    except Problem:
        return None


def path_in(fields: Mapping[str, str], name: str) -> str:
    return safe_path(fields.get(name) or fields.get("back") or TRASH)


def with_parameter(path: str, name: str, value: str) -> str:
    path, _, query = path.partition("#")[0].partition("?")
    return f"{path}?{urlencode({**dict(parse_qsl(query)), name: value})}"


async def report(
    caller: Caller, web: Web, request: Request, fields: Mapping[str, str], result: Result
) -> Response:
    """Lead to the next page, with a notice. If nothing has changed, that is the page of the form."""
    node, back = caller.node, path_in(fields, "back")
    passed = [outcome.item for outcome in result.outcomes if not outcome.code]
    failures = [outcome for outcome in result.outcomes if outcome.code]
    has_drafts = result.done == "restored" and await node.database.with_rows(
        lambda rows: has_draft(node, rows, passed)
    )
    reason = _reason(failures[0]) if failures else ""
    notice = Notice(result.done, len(passed), len(failures), reason, has_drafts, result.stamps, back)
    sealed = _seals(node, request).next(notice) or ""
    return web.redirect(with_parameter(path_in(fields, "next") if passed else back, NOTICE, sealed))


def _reason(failure: Outcome) -> str:
    if failure.detail == OUTSIDE:
        return "trash_why_group"
    reasons = {"not_found": "trash_why_gone", "outcome_unknown": "problem_outcome_unknown"}
    return reasons.get(failure.code, "trash_why_refused")

"""The texts with which the forms of contests explain refusals."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.albums.upload_files import upload_cause
from node.features.contests.refusals import REFUSALS
from node.features.member_groups.sharing_commands import ARCHIVED
from node.http.request import Request
from node.runtime.problems import Problem
from node.web.shell import Web

_BY_DETAIL: Final = {detail: name for name, (_, detail) in REFUSALS.items()}


def explain_refusal(web: Web, request: Request, error: Refused | Problem) -> str:
    """Raises the error if no form can explain it."""
    t = web.words(request)
    if error.detail in _BY_DETAIL:
        return t(f"contests_no_{_BY_DETAIL[error.detail]}")
    if error.code in ("invalid_field", "conflict") and error.detail != ARCHIVED:
        return t("contests_refused", detail=error.detail)
    return upload_cause(web, request, error)

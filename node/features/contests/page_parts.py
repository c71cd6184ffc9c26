"""The texts with which the forms of contests explain refusals."""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from cluster.partition.commands import Refused
from node.features.albums.upload_files import upload_cause
from node.features.contests.refusals import REFUSALS
from node.http.request import Request
from node.runtime.problems import Problem
from node.web.mistakes import Mistake, field_of, mistake_of
from node.web.shell import Web

_BY_DETAIL: Final = {detail: name for name, (_, detail) in REFUSALS.items()}


def explain_refusal(
    web: Web, request: Request, error: Refused | Problem, form: Mapping[str, str] = MappingProxyType({})
) -> Mistake:
    """Raises the error if no form can explain it."""
    t = web.words(request)
    if error.detail in _BY_DETAIL:
        return Mistake(t(f"contests_no_{_BY_DETAIL[error.detail]}"), field_of(error))
    if error.code in ("invalid_media", "unsupported_media"):
        return Mistake(upload_cause(web, request, error))
    return mistake_of(t, error, form, "organisers" if field_of(error) == "organiser_ids" else "")

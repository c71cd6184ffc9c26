"""Problems as HTTP responses (RFC 9457), and the strict parsing of request bodies."""

import re
from functools import cache
from typing import Any, Final, cast

import msgspec

from node.http.request import Response
from node.runtime.logs import get_logger
from node.runtime.problems import CODES, Problem
from storage.ids import IdError, parse_id

WANT: Final = re.compile(r"^(\w+): want ")  # in rejections by the state machine, whose words are stored
STORAGE_PAGE: Final = "/settings/storage"
STORED_ADVICE: Final = "; delete some of them"  # ends the rejections for an account's full quota
QUOTA_ADVICE: Final = f"; see what takes the space at {STORAGE_PAGE}, or with GET /v1/users/me/storage"
MEDIA_TYPE: Final = "application/problem+json"
RETRY_AFTER_S: Final = "1"  # of a 503 that names no other time
TYPE_PREFIX: Final = "/docs#problem-"  # RFC 9457 §3.1.1: an address that documents the problem

log = get_logger("http")


# For errors that the web framework raises itself, by status; all others are malformed_request.
FRAMEWORK_CODES: Final = {
    404: "not_found",
    405: "method_not_allowed",
    408: "too_slow",
    411: "length_required",
    413: "too_large",
    415: "unsupported_media",
    416: "range_not_satisfiable",
    431: "headers_too_large",
    500: "internal",
    503: "unavailable",
}


class Body(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The base of all JSON request bodies and queries: unknown fields are rejected."""


def document(problem: Problem) -> bytes:
    """Return the problem as RFC 9457 JSON."""
    return msgspec.json.encode(
        {
            "type": TYPE_PREFIX + problem.code,
            "title": problem.kind.title,
            "status": problem.status,
            "detail": problem.detail,
            "code": problem.code,
            **problem.members,
        }
    )


def answer(problem: Problem) -> Response:
    """Return the problem as a response."""
    response = Response(problem.status, document(problem), [("Content-Type", MEDIA_TYPE)])
    response.headers += problem.headers.items()
    if problem.status == 503 and "Retry-After" not in problem.headers:
        response.add("Retry-After", RETRY_AFTER_S)
    if problem.status == 401:
        response.add("WWW-Authenticate", "Bearer")  # RFC 9110 §11.6.1: a 401 must name a scheme
    return response


def refusal(code: str, detail: str = "") -> Problem:
    """Return the problem for a command that the state machine rejected. A code that is not in the table is a
    bug."""
    if code not in CODES:
        log.error("rejection_without_problem_code", code=code)
        return Problem("internal")
    if code == "quota_reached":
        detail = detail.replace(STORED_ADVICE, QUOTA_ADVICE)
    return Problem(code, WANT.sub(r"\1: expected ", detail))


def of_validation(error: msgspec.ValidationError) -> Problem:
    """Return the problem for a value of the wrong type. The detail begins with the field: `text: expected
    …`."""
    words, _, path = str(error).partition(" - at `$")
    code = "unknown_field" if "unknown field" in words else "invalid_field"
    field = path.removesuffix("`").removeprefix(".")
    words = words.replace("Expected ", "expected ", 1)
    return Problem(code, f"{field}: {words}" if field else words)


def parse[T](kind: type[T], raw: bytes) -> T:
    """Decode a JSON body strictly.

    Raises Problem: 400 malformed_json for what is not JSON or not UTF-8, 422 unknown_field, 422 invalid_field
    for wrong types, missing fields, values out of bounds, NUL characters.
    """
    if not raw:
        raise Problem(
            "malformed_json", "the body is empty; send a JSON object with Content-Type: application/json"
        )
    try:
        value: T = _decoder(cast(Any, kind)).decode(raw)
    except msgspec.ValidationError as error:
        raise of_validation(error) from None
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise Problem("malformed_json", str(error)) from None
    except RecursionError:
        raise Problem("malformed_json", "the JSON is nested too deeply") from None
    if b"\\u0000" in raw:  # the only spelling of NUL in JSON, unless a backslash precedes it
        _check_nul(value)
    return value


def text(value: str, name: str, length_max: int, least: int = 0) -> str:
    """Check a text that did not come in JSON (a form field or a query argument) by the same rules.

    Lengths are in code points. Raises Problem 422 invalid_field.
    """
    if "\0" in value:
        raise Problem("invalid_field", f"{name} contains a NUL character; leave it out")
    if not least <= len(value) <= length_max:
        raise Problem(
            "invalid_field", f"{name} has {len(value)} characters; {least} to {length_max} are allowed"
        )
    return value


@cache
def _decoder(kind: Any) -> msgspec.json.Decoder[Any]:
    """One decoder per type. Raises TypeError for a struct that would accept unknown fields."""
    if issubclass(kind, msgspec.Struct) and not kind.__struct_config__.forbid_unknown_fields:
        raise TypeError(f"{kind.__name__} must derive from problems.Body, which rejects unknown fields")
    return msgspec.json.Decoder(kind, strict=True)


def _check_nul(value: object) -> None:
    pending = [msgspec.to_builtins(value, enc_hook=lambda _: None)]  # the values of records may contain any
    while pending:
        item = pending.pop()
        if isinstance(item, str):
            text(item, "a text", len(item))
        elif isinstance(item, dict):
            pending.extend([*item.keys(), *item.values()])
        elif isinstance(item, list | tuple):
            pending.extend(item)


def checked_id(field: str, text: str) -> int:
    """Return the id in a field of the body. Raises Problem invalid_field."""
    try:
        return parse_id(text)
    except IdError as error:
        raise Problem("invalid_field", f"{field}: {error}") from None


def optional_id(field: str, text: str | None) -> int | None:
    """The same for a field that may be absent or empty."""
    return checked_id(field, text) if text else None

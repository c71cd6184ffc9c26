"""Files as responses, with conditions and ranges.

The pure function `plan` decides on the status and the bytes to send (RFC 9110 §13 and §14). `sendfile.py`
sends them.
"""

import os
from collections.abc import Callable, Mapping
from io import FileIO

import msgspec

from node.http.conditions import precondition_status
from node.http.request import Request, Response
from node.http.sendfile import FilePart
from node.runtime.problems import Problem
from storage.shared_files import SharedFile

RANGE_CHARACTERS_MAX = 100  # of a Range header; longer ones have several ranges or are malformed


class Plan(msgspec.Struct, frozen=True):
    """The response: `length` bytes from `start` of a file with `size` bytes."""

    status: int
    start: int
    length: int
    size: int


def plan(size: int, etag: str, header: Callable[[str], str | None], method: str = "GET") -> Plan:
    """Decide how to respond. `etag` is strong and quoted; `header` returns a request header by its name in
    lower case, its lines joined.

    A satisfiable range results in 206, and one outside of the file in 416. Malformed and multiple ranges are
    ignored, as RFC 9110 §14.2 allows: the whole file is sent. Only GET supports ranges.
    """
    status = precondition_status(method, etag, header("if-match"), header("if-none-match"))
    if status is not None:
        return Plan(status, 0, 0, size)
    range_, if_range = header("range") if method == "GET" else None, header("if-range")
    if range_ is None or (if_range is not None and if_range.strip() != etag):
        return Plan(200, 0, size, size)
    span = _parse_range(range_)
    if span is None:
        return Plan(200, 0, size, size)
    first, last = span
    if first is None:
        assert last is not None
        start, end = max(0, size - last), size
        satisfiable = last > 0 and size > 0
    else:
        start, end = first, size if last is None else min(last + 1, size)
        satisfiable = first < size
    if not satisfiable:
        return Plan(416, 0, 0, size)
    return Plan(206, start, end - start, size)


def answer_file(
    request: Request, file: FileIO | SharedFile, *, etag: str, headers: Mapping[str, str]
) -> Response:
    """Return the response with the open `file` and `headers` (Content-Type, Cache-Control, …). `etag` has no
    quotes.

    The file is always closed: when the body has been sent, the client disconnects, the response is discarded,
    or this function raises an error.
    """
    try:
        size = file.size if isinstance(file, SharedFile) else os.fstat(file.fileno()).st_size
        decided, own = decide(request, size, etag)
    except BaseException:
        file.close()
        raise
    lines = [*headers.items(), *own]
    if request.method == "HEAD" or decided.length == 0:
        file.close()
        return Response(decided.status, b"", lines)
    return Response(decided.status, FilePart(file, decided.start, decided.length), lines)


def decide(request: Request, size: int, etag: str) -> tuple[Plan, list[tuple[str, str]]]:
    """Return the plan for a file with `size` bytes, and the headers that follow from it. `etag` has no
    quotes. Raises Problem precondition_failed, range_not_satisfiable."""
    quoted = f'"{etag}"'
    decided = plan(size, quoted, request.header, request.method)
    if decided.status == 412:
        raise Problem("precondition_failed")
    if decided.status == 416:
        raise Problem(
            "range_not_satisfiable", f"the file has {size} bytes", {"Content-Range": f"bytes */{size}"}
        )
    return decided, _headers(decided, quoted)


def _headers(decided: Plan, quoted: str) -> list[tuple[str, str]]:
    """Return the response headers that follow from the plan."""
    lines = [("ETag", quoted), ("Accept-Ranges", "bytes")]
    if decided.status != 304:
        lines.append(("Content-Length", str(decided.length)))
    if decided.status == 206:
        end = decided.start + decided.length - 1
        lines.append(("Content-Range", f"bytes {decided.start}-{end}/{decided.size}"))
    return lines


def _parse_range(text: str) -> tuple[int | None, int | None] | None:
    """(first, last), (first, None) or (None, suffix length) of one byte range; None for anything else."""
    unit, equals, spec = text.partition("=")
    if len(text) > RANGE_CHARACTERS_MAX or not equals or unit.strip().lower() != "bytes":
        return None
    first, dash, last = spec.strip().partition("-")
    if not dash or not all(part == "" or (part.isascii() and part.isdigit()) for part in (first, last)):
        return None
    if first == "":
        return None if last == "" else (None, int(last))
    if last != "" and int(last) < int(first):
        return None
    return int(first), int(last) if last else None

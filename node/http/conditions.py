"""Conditional requests (RFC 9110 §13).

Entity tags are strong, and quoted as in `ETag`. Resources have no modification date, so conditions on dates
are ignored, and an `If-Range` with a date never matches.
"""

import re
from typing import Final

TAG: Final = re.compile(
    r'(?:W/)?"[^"]*"'
)  # tags may contain commas, so splitting the list at commas would be wrong
ANY: Final = "*"
SAFE: Final = ("GET", "HEAD")


def precondition_status(
    method: str, etag: str | None, if_match: str | None, if_none_match: str | None
) -> int | None:
    """Return the status to send instead of the resource, 304 or 412; None if all conditions are met.

    `etag` is the entity tag of the current representation, or None. Headers with several lines must be joined
    with commas.
    """
    if if_match is not None and if_match.strip() != ANY and etag not in TAG.findall(if_match):
        return 412
    if if_none_match is None or etag is None:
        return None
    tags = [tag.removeprefix("W/") for tag in TAG.findall(if_none_match)]
    if if_none_match.strip() == ANY or etag.removeprefix("W/") in tags:
        return 304 if method in SAFE else 412
    return None

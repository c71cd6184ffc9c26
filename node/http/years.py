"""The parameter `year`, with which a list begins at the end of a year and goes on with older items."""

from calendar import timegm
from typing import Annotated, Final

import msgspec

from node.http.pagination import PageQuery
from node.http.request import Request

YEAR_MAX: Final = 9999
Year = Annotated[
    int, msgspec.Meta(ge=1, le=YEAR_MAX, description="Begins the list at the end of this year, in UTC.")
]


class YearQuery(PageQuery, frozen=True):
    """Send the same `year` with each `cursor`."""

    year: Year | None = None


def year_of(request: Request) -> int | None:
    """Return the year in a page's address. Like an invalid cursor, any other text opens the first page."""
    text = request.query.get("year", "").strip()
    return int(text) or None if text.isdecimal() and len(text) <= len(str(YEAR_MAX)) else None


def year_end_ms(year: int) -> int:
    """Return the Unix time of the first moment after the year."""
    return 1000 * timegm((year, 12, 31, 24, 0, 0))

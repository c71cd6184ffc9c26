"""The parameters with which the API and the pages list a library."""

from typing import Annotated, Final, Literal

from msgspec import Meta

from node.features.library.finding import TOP, Filter, Place, Sort, period_bounds
from node.features.library.views import Facet
from node.http.pagination import PageQuery
from node.http.years import YEAR_MAX
from node.social.records import FACT_MAX

QUERY_MAX: Final = 200  # characters

Value = Annotated[str, Meta(max_length=FACT_MAX)]
Month = Annotated[str, Meta(pattern="^[0-9]{4}-(0[0-9]|1[0-2])$", max_length=7)]


class LibraryQuery(PageQuery, frozen=True):
    """All filters must match. `q` finds parts of words in captions, alt texts, file names and keywords.
    `year`, `month` and `until` refer to the time by which the list is sorted. Undated photos have the year 0,
    and those with only a year the month 00. `until` begins the list at the end of a year. Send the same
    values with each `cursor`."""

    sort: Sort = "taken"
    q: Annotated[str, Meta(max_length=QUERY_MAX)] = ""
    year: Annotated[int, Meta(ge=0, le=YEAR_MAX)] | None = None
    month: Month | None = None
    until: Annotated[int, Meta(ge=0, le=YEAR_MAX)] | None = None
    camera: Value = ""
    lens: Value = ""
    keyword: Value = ""
    kind: Literal["photo", "video"] | None = None
    in_no_album: bool = False

    def filter(self) -> Filter:
        year = "" if self.year is None else f"{self.year:04}"
        # No photo is in the thirteenth month, and none in a month of another year.
        period = year if not self.month else self.month if self.month.startswith(year) else "0000-13"
        return Filter(
            self.sort, self.q, period, self.camera, self.lens, self.keyword, self.kind or "", self.in_no_album
        )

    def start(self) -> Place:
        return TOP if self.until is None else period_bounds(self.sort, f"{self.until:04}")[1]

    def list_name(self) -> str:
        return f"library/{self.sort}"


class LibraryValuesQuery(PageQuery, frozen=True):
    of: Facet = "keyword"
    begins: Value = ""

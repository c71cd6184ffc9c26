"""The fields of contests and seasons in requests. Forms are converted to the same types."""

from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta

from node.features.contests.rows import (
    CLASSES_MAX,
    CONTESTS_MAX,
    EDGE_MAX,
    EDGE_MIN,
    ENTRIES_EACH_MAX,
    MARK_MAX,
    NAME_MAX,
    NOTE_MAX,
    RULES_MAX,
    TITLE_MAX,
    Award,
    ContestTerms,
    EntryStatus,
    Judging,
    Reentry,
    SeasonTerms,
)
from node.features.member_groups.audience_views import parse_group_id
from node.http.moments import Moment, moment_ms
from node.http.problems import Body, checked_id

ContestTitle = Annotated[str, Meta(max_length=TITLE_MAX)]
ClassName = Annotated[str, Meta(max_length=NAME_MAX)]
ClassNames = Annotated[list[ClassName], Meta(max_length=CLASSES_MAX)]
EntryNote = Annotated[str, Meta(max_length=NOTE_MAX)]
EntryCount = Annotated[int, Meta(ge=1, le=ENTRIES_EACH_MAX)]
RowId = Annotated[str, Meta(max_length=20)]
_Edge = Annotated[int, Meta(ge=EDGE_MIN, le=EDGE_MAX)]
_Points = Annotated[int, Meta(ge=0, le=MARK_MAX)]


def _given(body: Body, terms: type[msgspec.Struct]) -> dict[str, Any]:
    return {
        name: value for name in terms.__struct_fields__ if (value := getattr(body, name, None)) is not None
    }


class ContestChanges(Body, frozen=True):
    theme: ContestTitle | None = None
    deadline: Moment | None = None
    description: Annotated[str, Meta(max_length=RULES_MAX)] | None = None
    entry_limit: EntryCount | None = None
    width: _Edge | None = None
    height: _Edge | None = None
    judging: Judging | None = None
    mark_min: _Points | None = None
    mark_max: _Points | None = None
    half_marks: bool | None = None
    ballot_percent: Annotated[int, Meta(ge=0, le=100)] | None = None
    classes: ClassNames | None = None

    def changes(self) -> dict[str, Any]:
        deadline = {"deadline_ms": moment_ms("deadline", self.deadline)} if self.deadline else {}
        return _given(self, ContestTerms) | deadline


class NewContest(ContestChanges, frozen=True, kw_only=True):
    theme: ContestTitle
    deadline: Moment
    season_id: RowId | None = None
    group_id: RowId | None = None
    copy_of: (
        Annotated[RowId, Meta(description="A contest of yours, which supplies missing fields")] | None
    ) = None

    def placement(self) -> dict[str, Any]:
        """Return the keywords of `actions.create_contest`."""
        ids = {
            name: checked_id(name, text) for name in ("season_id", "copy_of") if (text := getattr(self, name))
        }
        return {**ids, "group_id": parse_group_id(self.group_id), "classes": self.classes}


class SeasonFields(Body, frozen=True):
    title: ContestTitle | None = None
    classes: ClassNames | None = None
    best_entries: Annotated[int, Meta(ge=0, le=ENTRIES_EACH_MAX, description="0: all count")] | None = None
    best_contests: Annotated[int, Meta(ge=0, le=CONTESTS_MAX, description="0: all count")] | None = None
    reentry: Reentry | None = None

    def changes(self) -> dict[str, Any]:
        return _given(self, SeasonTerms)


class NewSeason(SeasonFields, frozen=True, kw_only=True):
    title: ContestTitle
    group_id: RowId | None = None


class EntryDecision(Body, frozen=True):
    status: EntryStatus | None = None
    reason: EntryNote = ""
    award: Award | Literal["by_score"] | None = None
    class_name: ClassName | None = None


class KeptEntries(Body, frozen=True):
    entries_each: EntryCount

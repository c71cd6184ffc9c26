"""The functions with which templates show scores."""

from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import groupby
from operator import attrgetter
from typing import Final

from babel.numbers import format_decimal

from node.features.contests.entry_views import NamedEntry, ResultGap
from node.features.contests.league_views import LeagueGap, LeagueLine
from node.features.contests.views import ContestSummary
from node.web.locales import locale_of

FORMATTED_MAX: Final = 8192  # scores; a table repeats few different ones
LEADING_MAX: Final = 3  # joint winners of a class that are shown large

Line = NamedEntry | ResultGap | LeagueLine | LeagueGap


@lru_cache(FORMATTED_MAX)
def points(score: float, language: str) -> str:
    return format_decimal(score, locale=locale_of(language), group_separator=False)


def by_class(lines: Iterable[Line]) -> Iterator[tuple[str, Iterator[Line]]]:
    """Unlike Jinja's `groupby`, this keeps the order of the classes."""
    return groupby(lines, attrgetter("class_name"))


def leading_ids(results: Sequence[NamedEntry | ResultGap], is_continued: bool) -> set[str]:
    """Return the entries that a page of results shows large: the winners of each class, or else the best
    entry that the reader sees, unless the place of a former member comes first. With `is_continued`, the
    first class has begun on an earlier page."""
    leading: set[str] = set()
    for number, (_, group) in enumerate(by_class(results)):
        lines = list(group)
        entries = [
            line
            for line in lines
            if isinstance(line, NamedEntry)
            and not (line.sensitive or (line.details and line.details.withheld))
        ]
        if number or not is_continued:
            winners = [entry for entry in entries if entry.award == "first"]
            best = [] if isinstance(lines[0], ResultGap) else entries[:1]
            leading.update(entry.id for entry in winners[:LEADING_MAX] or best)
    return leading


def league_cells(
    line: LeagueLine | LeagueGap, contests: Iterable[ContestSummary], language: str
) -> Iterator[tuple[str, str]]:
    """Yield each contest's total and the scores that it adds. Those that do not count are in brackets."""
    rounds = {played.contest_id: played for played in line.contests}
    for contest in contests:
        if (played := rounds.get(contest.id)) is None:
            yield "", ""
            continue
        total = points(played.total, language)
        scores = [
            (" + {}" if entry.counts else " ({})").format(points(entry.score, language))
            for entry in played.entries
        ]
        yield (
            total if played.counts else f"({total})",
            "".join(scores).removeprefix(" + ") if scores[1:] else "",
        )

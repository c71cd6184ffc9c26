"""The functions with which templates show scores."""

from collections.abc import Iterable, Iterator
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

Line = NamedEntry | ResultGap | LeagueLine | LeagueGap


@lru_cache(FORMATTED_MAX)
def points(score: float, language: str) -> str:
    return format_decimal(score, locale=locale_of(language), group_separator=False)


def by_class(lines: Iterable[Line]) -> Iterator[tuple[str, Iterator[Line]]]:
    """Unlike Jinja's `groupby`, this keeps the order of the classes."""
    return groupby(lines, attrgetter("class_name"))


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

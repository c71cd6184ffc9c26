"""Computes a season's table from its published results; pure."""

from collections import defaultdict
from collections.abc import Iterator
from fractions import Fraction
from itertools import groupby
from operator import attrgetter
from typing import NamedTuple

from node.features.contests.rows import SEASONS, SeasonKey, class_names, contests_of, published_placings
from node.features.contests.scoring import score_of
from storage.rows import Reader


class Round(NamedTuple):
    """The entries of one member in one contest and class, best first. Better rounds compare as greater."""

    total: Fraction
    counted: tuple[Fraction, ...]
    contest: int
    entries: tuple[tuple[Fraction, int], ...]  # the score and the id


class Standing(NamedTuple):
    class_id: int
    user: int  # negative for a deleted account
    total: Fraction
    top_marks: tuple[Fraction, ...]  # the counted scores, best first; they break ties
    rounds: tuple[Round, ...]  # best first
    rank: int = 0


def league_table(rows: Reader, season_id: int) -> list[Standing]:
    """Return the standings by class and rank."""
    season = SEASONS.get(rows, SeasonKey(season_id))
    if season is None:
        return []
    rounds: dict[tuple[int, int], list[Round]] = defaultdict(list)
    for contest_id, contest in contests_of(rows, season).items():
        scores: dict[tuple[int, int], list[tuple[Fraction, int]]] = defaultdict(list)
        for line in published_placings(rows, contest_id):
            score = score_of(contest.terms.judging, line.halves, line.marks)
            scores[line.class_id, line.author].append((score, abs(line.entry)))
        for member, entries in scores.items():
            entries.sort(reverse=True)
            counted = tuple(score for score, _ in entries[: season.terms.best_entries or None])
            rounds[member].append(Round(sum(counted, Fraction()), counted, contest_id, tuple(entries)))
    by_class: dict[int, list[Standing]] = {class_id: [] for class_id in class_names(season)}
    for (class_id, user), own in rounds.items():
        own.sort(reverse=True)
        best = own[: season.terms.best_contests or None]
        marks = sorted((score for played in best for score in played.counted if score), reverse=True)
        by_class[class_id].append(Standing(class_id, user, sum(marks, Fraction()), tuple(marks), tuple(own)))
    return [standing for standings in by_class.values() for standing in _ranked(standings)]


def _ranked(standings: list[Standing]) -> Iterator[Standing]:
    """Of two equal totals, the one with more top marks wins, then that with more of the next best, and so
    on."""
    merit, rank = attrgetter("total", "top_marks"), 1
    for _, group in groupby(sorted(standings, key=merit, reverse=True), merit):
        tied = list(group)
        yield from (standing._replace(rank=rank) for standing in tied)
        rank += len(tied)

"""Counts ballots, and gives places; pure. Scores are exact fractions, so rounding never decides a tie."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from fractions import Fraction
from itertools import compress
from typing import Final

from msgspec.structs import replace

from node.features.contests.access import ContestAccess
from node.features.contests.refusals import refusal
from node.features.contests.rows import (
    AWARDS,
    BALLOTS,
    TALLIES,
    Award,
    ContestEntry,
    ContestTerms,
    Gap,
    Judging,
    Placing,
    Tally,
    TallyKey,
    all_entries,
    gaps_of,
    running_order,
)
from storage.rows import Reader

PLACES: Final = AWARDS[:3]


def score_of(judging: Judging, halves: int, marks: int) -> Fraction:
    """Return the points of an entry: the sum of the judges' marks, or the average of the members'."""
    return Fraction(halves, 2 * marks if marks and judging == "members" else 2)


def add_ballots(ballots: Sequence[bytes], entry_count: int) -> Tally:
    table = b"".join(ballots)
    columns = [table[index::entry_count] for index in range(entry_count)]
    marks = tuple(len(column) - column.count(0) for column in columns)
    halves = tuple(sum(column) - count for column, count in zip(columns, marks, strict=True))
    return Tally(len(ballots), halves, marks)


def marks_needed(terms: ContestTerms, entry_count: int) -> int:
    """Return how many marks a ballot needs if the voter can mark this many entries."""
    return max(1, -(-terms.ballot_percent * entry_count // 100))


def competing_entries(rows: Reader, contest_id: int, withheld: Collection[int]) -> dict[int, ContestEntry]:
    entries, hidden = all_entries(rows, contest_id).items(), set(withheld)
    return {key: entry for key, entry in entries if entry.status == "entered" and key not in hidden}


def valid_ballots(
    rows: Reader, access: ContestAccess, withheld: Collection[int], suspended: Collection[int]
) -> list[bytes]:
    """Return the ballots that cover enough entries, without those of organisers and suspended accounts."""
    order, entries = running_order(rows, access.id), competing_entries(rows, access.id, withheld)
    competing = [entry_id in entries for entry_id in order]
    own_counts = Counter(entry.author for entry in entries.values())
    barred = {*access.contest.insiders, *suspended}
    return [
        ballot.marks
        for key, ballot in BALLOTS.scan(rows, access.id)
        if key.marker not in barred
        and len(entries) - bytes(compress(ballot.marks, competing)).count(0)
        >= marks_needed(access.contest.terms, len(entries) - own_counts[key.marker])
    ]


def present_placings(rows: Reader, access: ContestAccess, withheld: Collection[int]) -> list[Placing]:
    """Return the results as they would be published now: by class, award and score. The gaps of deleted
    accounts still compete. Raises Refused `conflict` before the closing, and during a members' vote."""
    if access.contest.state == "open":
        raise refusal("open")
    order, judging = running_order(rows, access.id), access.contest.terms.judging
    if judging == "judges":
        tally = add_ballots([ballot.marks for _, ballot in BALLOTS.scan(rows, access.id)], len(order))
    elif counted := TALLIES.get(rows, TallyKey(access.id)):
        tally = counted
    else:
        raise refusal("voting")
    gaps = {gap.number: gap for gap in gaps_of(rows, access.id)}
    order = tuple(gaps[number].entry if number in gaps else key for number, key in enumerate(order, 1))
    entries: dict[int, ContestEntry | Gap] = {gap.entry: gap for gap in gaps.values()}
    entries.update(competing_entries(rows, access.id, withheld))
    by_class: dict[int, list[Placing]] = {entry_class.id: [] for entry_class in access.season.classes}
    for entry_id, halves, marks in zip(order, tally.halves, tally.marks, strict=False):
        if entry := entries.get(entry_id):
            placing = Placing(entry_id, entry.author, entry.class_id, halves, marks, "none")
            by_class.setdefault(entry.class_id, []).append(placing)
    chosen = {entry_id: entry.award for entry_id, entry in entries.items() if entry.award}
    return [
        placing
        for placings in by_class.values()
        for placing in sorted(_awarded(placings, judging, chosen), key=lambda line: AWARDS.index(line.award))
    ]


def _awarded(placings: list[Placing], judging: Judging, chosen: Mapping[int, Award]) -> Iterator[Placing]:
    """Yield the entries of a class by score. Those without a chosen award get the places that are left.
    Equal scores share a place and use up the following ones: two firsts are followed by a third."""
    scores = {line.entry: score_of(judging, line.halves, line.marks) for line in placings}
    given = Counter(chosen.get(line.entry) for line in placings)
    used = {index + step for index, place in enumerate(PLACES) for step in range(given[place])}
    free = (place for index, place in enumerate(PLACES) if index not in used)
    shared: dict[Fraction, Award] = {}
    for line in sorted(placings, key=lambda line: (scores[line.entry], line.marks > 0), reverse=True):
        award = chosen.get(line.entry)
        if award is None and line.marks:
            award = shared.setdefault(scores[line.entry], next(free, "none"))
        yield replace(line, award=award or "none")

"""Compares scores, places and the league with a plain recount of random ballots. Short scales cause ties."""

from fractions import Fraction
from itertools import chain, combinations
from random import Random
from statistics import mean

import pytest

from node.features.contests.commands import CloseContest
from node.features.contests.entry_commands import DecideEntry, WithdrawEntry
from node.features.contests.judge_commands import AddJudge
from node.features.contests.league import league_table
from node.features.contests.rows import SeasonTerms
from node.features.contests.scoring import score_of
from node.features.contests.season_commands import CreateSeason
from tests.node.features.contests.machine import Show

CLASSES = ("Young", "Old")


def random_contest(network, chance, organiser, members, season):
    """Return (author, class, score) for each entry of a published contest, after checking its results."""
    judging, percent = chance.choice(["judges", "members"]), chance.choice([0, 20, 50])
    terms = {"judging": judging, "ballot_percent": percent, "mark_min": 0, "mark_max": 2, "half_marks": True}
    show, entries = Show(network, organiser, season=season, **terms), {}
    for number, author in enumerate(members):
        for _ in range(chance.randint(1, 3)):
            entries[show.enter(author, class_name=CLASSES[number % 2])] = author, number % 2
    show.do(CloseContest)
    ballots = {}
    for marker in members if judging == "members" else [show.do(AddJudge, name) for name in "AB"]:
        others = [entry for entry, (author, _) in entries.items() if author != marker]
        for _ in range(2):  # the second visit changes some marks
            chosen = chance.sample(others, chance.randint(1, len(others) // 2))
            marks = {entry: Fraction(chance.randint(0, 4), 2) for entry in chosen}
            show.mark(marker, marks) if judging == "members" else show.mark(organiser, marks, judge=marker)
            ballots[marker] = ballots.get(marker, {}) | marks
    withdrawn, disqualified, hidden = chance.sample(list(entries), 3)
    show.do(WithdrawEntry, withdrawn, by=entries[withdrawn][0])
    show.do(DecideEntry, disqualified, "disqualified", "Too old")
    del entries[withdrawn], entries[disqualified], entries[hidden]
    published = show.publish(withheld=(hidden,))

    for voter in members if judging == "members" else ():
        others = [entry for entry, (author, _) in entries.items() if author != voter]
        if 100 * sum(entry in ballots[voter] for entry in others) < percent * len(others):
            del ballots[voter]
    marks = {entry: [ballot[entry] for ballot in ballots.values() if entry in ballot] for entry in entries}
    scores = {entry: (sum if judging == "judges" else mean)(given or [0]) for entry, given in marks.items()}
    assert published.keys() == entries.keys()
    for entry, line in published.items():
        better = sum(
            scores[other] > scores[entry] for other in entries if entries[other][1] == entries[entry][1]
        )
        award = ["first", "second", "third"][better] if better < 3 and marks[entry] else "none"
        assert (score_of(judging, line.halves, line.marks), line.award) == (scores[entry], award)
    return [(*entries[entry], scores[entry]) for entry in entries]


@pytest.mark.parametrize(
    "seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.release) for seed in range(2, 40))]
)
def test_results_and_league_equal_a_recount(network, ann, seed):
    chance, members = Random(seed), [network.sign_up(f"member{number}") for number in range(8)]
    best_entries, best_contests = chance.randint(0, 2), chance.randint(0, 2)
    season = network.run(
        ann, CreateSeason(ann, SeasonTerms("League", best_entries, best_contests), "", CLASSES)
    )
    contests = [random_contest(network, chance, ann, members, season) for _ in range(3)]

    merits = {}
    for member in {line[:2] for lines in contests for line in lines}:
        nights = [
            sorted(line[2] for line in lines if line[:2] == member)[-best_entries:] for lines in contests
        ]
        choices = [list(chain(*chosen)) for chosen in combinations(nights, best_contests or len(nights))]
        merits[member] = max((sum(scores), sorted(filter(None, scores), reverse=True)) for scores in choices)
    expected = {
        member: (merit[0], 1 + sum(merits[other] > merit for other in merits if other[1] == member[1]))
        for member, merit in merits.items()
    }
    table = league_table(network.rows, season)
    assert {(line.user, line.class_id): (line.total, line.rank) for line in table} == expected

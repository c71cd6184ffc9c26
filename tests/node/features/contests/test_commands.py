"""The rules of contests and seasons in the state machine."""

import pytest
from msgspec.structs import replace

from node.features.contests import rows as tables
from node.features.contests.access import require_contest, require_season, shown_entries
from node.features.contests.commands import ChangeContest, CloseContest, CloseDueContests, CreateContest
from node.features.contests.deletion_commands import DeleteContest, DeleteSeason, WithdrawContest
from node.features.contests.entry_commands import (
    DecideEntry,
    EntryFields,
    KeepPriorities,
    PutEntry,
    SetEntryConsent,
    WithdrawEntry,
)
from node.features.contests.judge_commands import AddJudge, ChangeJudge
from node.features.contests.marking_commands import MarkChange, SetMarks, SetMarksIfUnchanged, marks_digest
from node.features.contests.result_commands import EndMarking, PublishResults
from node.features.contests.rows import (
    ENTRIES_EACH_MAX,
    ENTRIES_MAX,
    SeasonTerms,
    all_entries,
    ballot_of,
    class_names,
    comments_on,
    entry_numbers,
    published_placings,
    running_order,
)
from node.features.contests.scoring import competing_entries
from node.features.contests.season_commands import AssignClass, ChangeSeason, CreateSeason
from node.features.deletion.commands import DeleteAccount
from node.social.feature_levels import Level
from node.social.stored_notifications import STORED_NOTIFICATIONS
from storage.rows import Table
from tests.node.features.contests.machine import Show
from tests.node.social.media_fixture import all_rows
from tests.node.social.social_fixture import refused


def tables_with_rows(network):
    network.settle()
    return {
        name
        for name, table in vars(tables).items()
        if isinstance(table, Table) and any(all_rows(network.rows, table))
    }


def test_the_deadline_holds_before_the_leader_closes_the_contest(network, ann, bob):
    show = Show(network, ann, entry_limit=10)
    entries = [show.enter(bob) for _ in range(10)]
    assert "limit" in refused("conflict", show.enter, bob)
    assert network.run(ann, CloseDueContests()) == 0
    network.now = show.terms.deadline_ms
    assert "deadline" in refused("conflict", show.enter, ann)
    refused("conflict", show.do, PutEntry, entries[0], EntryFields("Late"), by=bob)
    assert network.run(ann, CloseDueContests()) == 1
    order = list(running_order(network.rows, show.id))
    assert sorted(order) == sorted(entries) and order not in (entries, sorted(entries))
    show.do(SetEntryConsent, order[1], True, by=bob)
    show.do(WithdrawEntry, order[0], by=bob)
    assert entry_numbers(network.rows, show.id)[order[1]] == 2


def test_a_new_deadline_reopens_a_contest_until_it_has_marks(network, ann, bob):
    show = Show(network, ann)
    show.do(CloseContest)
    later = replace(show.terms, deadline_ms=show.terms.deadline_ms + 1)
    show.do(ChangeContest, later)
    entry = show.enter(bob)
    refused("conflict", show.do, ChangeContest, replace(later, width=1600))
    show.do(CloseContest)
    show.mark(ann, {entry: 20})
    refused("conflict", show.do, ChangeContest, show.terms)
    refused("conflict", show.do, ChangeContest, replace(show.row.terms, mark_max=10))
    show.do(ChangeContest, replace(show.row.terms, theme="Rivers"))
    assert (show.row.state, show.row.terms.theme) == ("judging", "Rivers")


def test_only_organisers_run_a_contest(network, ann, bob):
    show = Show(network, ann)
    entry, judge = show.enter(bob), show.do(AddJudge, "Jo")
    for step in (
        (CloseContest,), (EndMarking,), (PublishResults,), (DeleteContest,), (ChangeContest, show.terms),
        (DecideEntry, entry), (KeepPriorities, 1), (AddJudge, "Me"), (ChangeJudge, judge, "renew"),
        (WithdrawContest,),
    ):  # fmt: skip
        refused("forbidden", show.do, *step, by=bob)
    for command in (
        ChangeSeason(bob, show.season, organisers=(ann, bob)), AssignClass(bob, show.season, bob, ""),
        CreateContest(bob, show.terms, show.season), DeleteSeason(bob, show.season),
    ):  # fmt: skip
        refused("forbidden", network.run, ann, command)
    refused("not_found", show.do, SetEntryConsent, entry, True)
    refused("not_found", show.do, WithdrawEntry, entry)


@pytest.mark.parametrize(("rule", "accepted"), [("never", 0), ("unless_awarded", 1), ("freely", 2)])
@pytest.mark.parametrize("repeated", ["title", "original"])
def test_entering_again(network, ann, bob, rule, accepted, repeated):
    season = network.run(ann, CreateSeason(ann, SeasonTerms("League", reentry=rule), "", ()))
    first, second = Show(network, ann, season=season), Show(network, ann, season=season)
    loser, winner = ({repeated: name if repeated == "title" else name.encode()} for name in ("Duck", "Swan"))
    first.enter(bob, **loser)
    refused("conflict", first.enter, bob, **loser)
    first.judge({first.enter(bob, **winner): 20})
    second.enter(ann, **winner)
    for photo in (loser, winner)[:accepted]:
        second.enter(bob, **photo)
    for photo in (loser, winner)[accepted:]:
        refused("conflict", second.enter, bob, **photo)


def test_classes_are_assigned_renamed_and_reordered(network, ann, bob):
    show = Show(network, ann, classes=("Young", "Olt", "Spare"))
    refused("invalid_field", show.enter, bob)
    show.enter(bob, class_name="Young")
    network.run(ann, AssignClass(ann, show.season, bob, "Olt"))
    refused("invalid_field", show.enter, bob, class_name="Young")
    show.enter(bob)
    refused(
        "conflict", network.run, ann, ChangeSeason(ann, show.season, classes=("Young", "New", "Old", "Spare"))
    )
    for classes in (("Young", "Old", "Spare"), ("New", "Old", "Young")):
        network.run(ann, ChangeSeason(ann, show.season, classes=classes))
    refused("conflict", network.run, ann, ChangeSeason(ann, show.season, classes=("New", "Young")))
    names = class_names(require_season(network.rows, show.season, ann))
    assert [names[entry.class_id] for entry in all_entries(network.rows, show.id).values()] == ["Old", "Old"]


def test_a_crowded_night_keeps_the_first_priorities(network, ann, bob):
    show = Show(network, ann)
    second, third, first = show.enter(bob), show.enter(bob), show.enter(bob, priority=1)
    show.do(CloseContest)
    show.do(KeepPriorities, 1)
    assert competing_entries(network.rows, show.id, ()).keys() == {first}
    show.do(DecideEntry, first, "disqualified", "Too old")
    show.do(KeepPriorities, 2)
    assert show.publish().keys() == {second, third}


@pytest.mark.parametrize(
    ("chosen", "awards"),
    [
        ({}, "first first third none"),
        ({1: "first"}, "second first third none"),
        ({0: "second"}, "second first third none"),
        ({2: "highly_commended"}, "first first highly_commended third"),
        ({2: "none", 3: "commended"}, "first first none commended"),
    ],
)
def test_the_judge_decides_ties_and_commendations(network, ann, bob, chosen, awards):
    show = Show(network, ann, entry_limit=4)
    entries = [show.enter(bob) for _ in range(4)]
    for index, award in chosen.items():
        show.do(DecideEntry, entries[index], award=award)
    given = show.judge(dict(zip(entries, (20, 20, 19, 18), strict=True)))
    assert [given[entry] for entry in entries] == awards.split()


@pytest.mark.parametrize(("level", "is_shown"), [(Level.VERSION_1_2, False), (Level.VERSION_1_3, True)])
def test_an_entry_that_a_disqualification_has_hidden_stays_hidden(network, ann, bob, cat, level, is_shown):
    show = Show(network, ann)
    entry = show.enter(bob)
    show.judge({entry: 20})
    network.settle()
    for network.level in (level, Level.VERSION_1_3):
        show.do(DecideEntry, entry, status="disqualified", reason="Too late")
    access = require_contest(network.rows, show.id, cat)
    assert bool(shown_entries(network.rows, access, all_entries(network.rows, show.id))) == is_shown


@pytest.mark.parametrize(
    ("newer", "values"),
    [
        ({"halves": 8}, (8, "", False)),
        ({"comment": "Soft"}, (None, "Soft", False)),
        ({"held": True}, (None, "", True)),
    ],
)
def test_an_import_is_refused_if_one_of_its_entries_has_changed(network, ann, bob, newer, values):
    show, blank = Show(network, ann), (None, "", False)
    first, second, other = (show.enter(bob) for _ in range(3))
    show.do(CloseContest)

    def save(entries, *seen):
        changes = tuple(MarkChange(entry, 20, "Sharp", held=False) for entry in entries)
        network.run(show.id, SetMarksIfUnchanged(show.id, ann, changes, seen=marks_digest(seen)))

    save([other], blank)
    network.run(show.id, SetMarks(show.id, ann, (MarkChange(second, **newer),)))
    refused("conflict", save, [first, second], blank, blank)
    assert not comments_on(network.rows, show.id, first)
    show.mark(ann, {other: 3})
    save([first, second], blank, values)
    assert comments_on(network.rows, show.id, second) == {show.row.judges[0].id: "Sharp"}


def test_a_removed_judge_leaves_no_marks_and_a_revoked_one_does(network, ann, bob):
    show = Show(network, ann)
    entry, stays, leaves = show.enter(bob), show.do(AddJudge, "Jo"), show.do(AddJudge, "Kim")
    show.do(CloseContest)
    judges = show.row.judges
    for judge, points in zip(judges, (7, 9), strict=True):
        show.mark(0, {entry: points}, judge.name, link=judge.link)
    show.do(ChangeJudge, stays, "revoke"), show.do(ChangeJudge, leaves, "remove")
    for judge in judges:
        refused("link_ended", show.mark, 0, {entry: 1}, link=judge.link)
    assert (show.publish()[entry].halves, comments_on(network.rows, show.id, entry)) == (14, {stays: "Jo"})


def test_the_first_judge_takes_over_marks_that_were_typed_before(network, ann, bob):
    show = Show(network, ann)
    entry = show.enter(bob)
    show.do(CloseContest)
    show.mark(ann, {entry: 3})
    show.mark(ann, {entry: 15}, judge=show.do(AddJudge, "Jo"))
    assert show.publish()[entry].halves == 30


def test_nobody_votes_who_has_seen_the_authors_or_joined_late(network, ann, bob):
    show, cyd = Show(network, ann, judging="members"), network.sign_up("cyd")
    entry = show.enter(ann)
    show.do(CloseContest)
    show.mark(bob, {entry: 1}), show.mark(cyd, {entry: 9})
    network.run(ann, ChangeSeason(ann, show.season, organisers=(ann, bob)))
    network.run(ann, ChangeSeason(bob, show.season, organisers=(ann,)))
    for user in (bob, network.sign_up("late")):
        refused("forbidden", show.mark, user, {entry: 20})
    assert show.publish()[entry].halves == 18
    network.run(cyd, DeleteAccount(cyd)), network.settle()
    assert not ballot_of(network.rows, show.id, cyd).marks and show.publish()[entry].halves == 18


def test_a_season_ended_with_its_last_organiser_below_level_13(network, ann, bob):
    network.level = Level.VERSION_1_2
    show = Show(network, ann)
    network.run(ann, ChangeSeason(ann, show.season, organisers=(ann, bob)))
    show.judge({show.enter(ann): 20, (kept := show.enter(bob)): 19})
    network.run(ann, DeleteAccount(ann)), network.settle()
    assert [(line.entry, line.award) for line in published_placings(network.rows, show.id)] == [
        (kept, "second")
    ]
    Show(network, bob, season=show.season).enter(network.sign_up("cyd"))
    network.run(bob, DeleteAccount(bob))
    assert not tables_with_rows(network)


def test_deleting_contests_leaves_only_the_photos(network, ann, bob):
    season = network.run(ann, CreateSeason(ann, SeasonTerms("League"), "", ()))
    single, show = Show(network, ann), Show(network, ann, season=season)
    show.judge({show.enter(bob): 20})
    [entry] = all_entries(network.rows, show.id).values()
    refused("conflict", network.run, ann, DeleteSeason(ann, season))
    single.do(DeleteContest), show.do(DeleteContest), network.run(ann, DeleteSeason(ann, season))
    assert not tables_with_rows(network) and network.row(entry.photo.post).published


@pytest.mark.slow
def test_each_step_of_a_full_contest_fits_into_an_apply(network, ann):
    show = Show(network, ann, entry_limit=ENTRIES_EACH_MAX)
    members = [network.sign_up(f"member{number}") for number in range(ENTRIES_MAX // 6)]
    entries = [show.enter(member) for member in members * 6]
    assert "full" in refused("conflict", show.enter, ann)
    show.do(CloseContest), show.do(KeepPriorities, 1), show.do(KeepPriorities, 6)
    assert len(show.judge(dict.fromkeys(entries, 5))) == ENTRIES_MAX
    network.settle()
    assert all(any(STORED_NOTIFICATIONS.scan(network.rows, member)) for member in members)
    show.do(ChangeJudge, show.row.judges[0].id, "remove"), show.do(DeleteContest)
    assert not tables_with_rows(network)

"""What the state machine does with a season when its organisers or entrants leave."""

import pytest
from msgspec.structs import replace

from cluster.partition.apply import CLOSING_ROWS, ROWS_PER_APPLY_MAX
from node.features.accounts.members_only_commands import SetMembersOnly
from node.features.accounts.pause_commands import RetireAccount
from node.features.blocks.commands import BlockUser
from node.features.contests import deletion_commands, leaving_reads
from node.features.contests.access import find_contest, require_judge
from node.features.contests.commands import ChangeContest, CloseContest
from node.features.contests.entry_commands import DecideEntry, WithdrawEntry
from node.features.contests.handover_commands import HandOverSeason, LiftRestrictions, NameOrganiser
from node.features.contests.judge_commands import AddJudge, KeepJudgeLink
from node.features.contests.league import league_table
from node.features.contests.leaving_reads import (
    left_by_host,
    seasons_of_leaver,
    seasons_without_organiser,
    waiting_seasons_page,
)
from node.features.contests.rows import SEASONS, SeasonKey, published_placings
from node.features.contests.season_commands import ChangeSeason
from node.features.deletion.commands import DeleteAccount
from node.features.member_groups.commands import ADMIN, AddToMemberGroup, RemoveFromMemberGroup
from node.features.member_groups.sharing_commands import SendRoll
from node.social.audiences import group_audience
from node.social.feature_levels import Level
from node.social.visibility import NOBODY
from tests.node.features.contests.machine import Show
from tests.node.features.contests.test_commands import tables_with_rows
from tests.node.features.member_groups.test_commands import make, run
from tests.node.social.social_fixture import refused

at_both_levels = pytest.mark.parametrize("level", [Level.VERSION_1_2, Level.VERSION_1_3])


def delete(network, user):
    network.settle(), network.run(user, DeleteAccount(user)), network.settle()
    assert network.dead_letters() == 0


def season_of(show):
    return SEASONS.get(show.network.rows, SeasonKey(show.season))


def name(show, user):
    season = season_of(show)
    left = left_by_host(show.network.rows, season, ())
    show.network.run(show.season, NameOrganiser(show.season, user, season.organisers, *left))


def sees(show, viewer):
    return find_contest(show.network.rows, show.id, viewer) is not None


@at_both_levels
def test_a_season_with_entries_of_others_outlasts_its_last_organiser(network, ann, bob, cat, level):
    network.level = level
    kept, own = Show(network, ann, description="My rules"), Show(network, ann)
    kept.enter(bob), own.enter(ann), kept.do(AddJudge, "Jo"), network.settle()
    network.level = Level.VERSION_1_3
    assert seasons_of_leaver(network.rows, ann) == ([kept.season], [own.season])
    assert seasons_of_leaver(network.rows, bob) == ([], [])
    delete(network, ann)
    assert own.row is None and kept.row.terms.description == "" and sees(kept, cat)
    refused("link_ended", require_judge, network.rows, kept.id, kept.row.judges[0].link)
    assert seasons_of_leaver(network.rows, bob) == ([], [kept.season])
    kept.enter(cat), name(kept, cat), kept.do(CloseContest, by=cat)
    delete(network, cat), delete(network, bob)
    assert not tables_with_rows(network)


@at_both_levels
def test_a_description_goes_with_its_writer(network, ann, bob, level):
    network.level = level
    first = Show(network, ann, description="By Ann")
    second = Show(network, ann, season=first.season, description="By Ann")
    network.level = Level.VERSION_1_3
    network.run(ann, ChangeSeason(ann, first.season, organisers=(bob,)))
    second.do(ChangeContest, replace(second.terms, description="By Bob"), by=bob)
    delete(network, ann)
    assert [show.row.terms.description for show in (first, second)] == ["", "By Bob"]


@pytest.mark.parametrize("members_only", [False, True])
def test_visitors_see_the_results_of_a_deleted_organiser_only_if_they_did(network, ann, bob, members_only):
    if members_only:
        network.run(ann, SetMembersOnly(ann))
    show = Show(network, ann)
    show.judge({show.enter(bob): 20})
    assert sees(show, NOBODY) != members_only
    delete(network, ann)
    assert sees(show, NOBODY) != members_only and sees(show, bob)


@at_both_levels
@pytest.mark.parametrize(
    ("marks", "chosen", "awards"),
    [
        ((20, 19, 18), None, ["first", "second", "third"]),
        ((20, 20, 18), None, ["first", "first", "third"]),
        ((10, 19, 18), "first", ["first", "second", "third"]),
    ],
)
def test_a_deleted_champion_leaves_a_gap(network, ann, bob, cat, level, marks, chosen, awards):
    network.level = level
    show = Show(network, ann)
    entries = [show.enter(user) for user in (bob, cat, ann)]
    show.do(DecideEntry, entries[0], award=chosen)
    show.judge(dict(zip(entries, marks, strict=True)))
    other = Show(network, ann, season=show.season)
    other.judge({other.enter(bob): 15, other.enter(cat): 1})
    network.level = Level.VERSION_1_3
    ranks = [(line.rank, line.total) for line in league_table(network.rows, show.season)]
    delete(network, bob)
    table, placings = league_table(network.rows, show.season), published_placings(network.rows, show.id)
    assert [(line.rank, line.total) for line in table] == ranks and table[0].user < 0
    assert [line.award for line in placings] == awards and sum(line.is_gap for line in placings) == 1
    assert list(show.publish().values()) == placings and not show.row.corrected_ms
    show.do(DecideEntry, entries[2], award="first")
    assert show.publish()[entries[2]].award == "first"
    delete(network, cat), delete(network, ann)
    assert not tables_with_rows(network)


def test_withdrawn_and_disqualified_entries_keep_no_place(network, ann, bob, cat):
    show = Show(network, ann)
    entries = [show.enter(user) for user in (bob, bob, cat)]
    show.judge(dict(zip(entries, (20, 19, 18), strict=True)))
    show.do(WithdrawEntry, entries[0], by=bob), show.do(DecideEntry, entries[1], "disqualified", "Late")
    delete(network, bob)
    assert [line.award for line in published_placings(network.rows, show.id)] == ["second", "third"]
    assert [(line.author, line.award) for line in show.publish().values()] == [(cat, "first")]


def test_forgetting_goes_on_in_pieces(network, ann, bob, monkeypatch):
    monkeypatch.setattr(deletion_commands, "CONTEST_CHANGES_MAX", ROWS_PER_APPLY_MAX - CLOSING_ROWS - 5)
    shows = [Show(network, ann)]
    shows += [Show(network, ann, season=shows[0].season) for _ in range(4)]
    for show in shows:
        show.judge({show.enter(ann): 20, show.enter(bob): 10})
    delete(network, ann)
    assert [line.total for line in league_table(network.rows, shows[0].season)] == [100, 50]


@at_both_levels
def test_removal_from_the_group_stops_links_and_blocks(network, ann, bob, cat, level):
    network.level = level
    group = make(network, ann, bob, cat)
    run(network, SendRoll(bob, group))
    show = Show(network, bob, audience=group_audience(group))
    judge = show.do(AddJudge, "Jo")
    link = show.row.judges[0].link
    network.level = Level.VERSION_1_3
    network.run(cat, BlockUser(cat, bob)), network.settle()
    assert not sees(show, cat) and not seasons_without_organiser(network.rows, group)
    refused("conflict", name, show, ann)

    run(network, RemoveFromMemberGroup(ann, group, bob))
    assert sees(show, cat) and seasons_without_organiser(network.rows, group) == [show.season]
    entry = show.enter(cat)
    refused("link_ended", show.mark, 0, {entry: 5}, link=link)
    run(network, AddToMemberGroup(ADMIN, group, (bob,), None))
    refused("link_ended", require_judge, network.rows, show.id, link)
    run(network, RemoveFromMemberGroup(ann, group, bob))

    refused("invalid_field", name, show, bob)
    refused("conflict", network.run, show.season, NameOrganiser(show.season, ann, ()))
    name(show, ann), show.do(CloseContest, by=ann)
    refused("link_ended", show.mark, 0, {entry: 5}, link=link)
    refused("forbidden", show.do, KeepJudgeLink, judge, by=cat)
    show.do(KeepJudgeLink, judge, by=ann), show.mark(0, {entry: 5}, link=link)


def test_only_the_links_of_the_leaver_stop(network, ann, bob):
    show = Show(network, ann)
    network.run(ann, ChangeSeason(ann, show.season, organisers=(ann, bob)))
    show.do(AddJudge, "Jo"), show.do(AddJudge, "Kim", by=bob)
    for organisers in ((bob,), (bob, ann)):
        network.run(ann, ChangeSeason(bob, show.season, organisers=organisers))
        refused("link_ended", require_judge, network.rows, show.id, show.row.judges[0].link)
        assert require_judge(network.rows, show.id, show.row.judges[1].link)


def test_a_handed_over_season_is_hidden_as_before_until_it_is_opened(network, ann, bob, cat):
    dan, show = network.sign_up("dan"), Show(network, ann)
    show.do(CloseContest), show.publish()
    network.run(ann, SetMembersOnly(ann)), network.run(ann, BlockUser(ann, cat))
    readers, blocker = left_by_host(network.rows, season_of(show), (bob,))
    network.run(ann, HandOverSeason(ann, show.season, organisers=(bob,), readers=readers, blocker=blocker))
    network.run(ann, BlockUser(ann, dan))
    assert [sees(show, viewer) for viewer in (NOBODY, cat, dan, ann)] == [False, False, True, True]
    refused("forbidden", network.run, ann, LiftRestrictions(ann, show.season))
    network.run(ann, LiftRestrictions(bob, show.season))
    assert sees(show, NOBODY) and sees(show, cat)


@pytest.mark.parametrize("limit", [1, 5])
def test_admins_find_each_season_once(network, ann, bob, monkeypatch, limit):
    monkeypatch.setattr(leaving_reads, "EXAMINED_MAX", 3)
    waiting = [Show(network, user).season for user in (ann, bob, bob, bob, bob, ann, ann)]
    Show(network, ann, season=waiting[0]), network.run(ann, RetireAccount(ann, True)), network.settle()
    page, after = waiting_seasons_page(network.rows, None, limit)
    found = [*page]
    while after:
        page, after = waiting_seasons_page(network.rows, after, limit)
        found += page
    assert sorted(found) == [waiting[0], *waiting[5:]]

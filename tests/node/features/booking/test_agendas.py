"""Lists of coming and past events are complete, however many others the site has."""

import re

import pytest

from node.features.accounts.commands import UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.booking import agenda_reads, export, reads
from node.features.booking.agenda_commands import FillAgendas, are_agendas_complete, next_fill_ms
from node.features.booking.coming import coming_in_feed, coming_of
from node.features.booking.event_commands import (
    EVENTS_MAX,
    KEPT_EVENTS_MAX,
    ChangeEvent,
    CreateEvent,
    EndEvent,
    Seats,
)
from node.features.booking.rows import EventKey, may_book
from node.features.group_pages.reads import group_events, next_events
from node.features.member_groups.sharing_commands import SendRoll
from node.runtime.derived_values import Recorder
from storage.ids import partition_of
from tests.node.features.booking.booking_fixture import HOUR_MS, Box, terms
from tests.node.features.booking.test_ends import EVENTS, WALK
from tests.node.features.hand_over.test_commands import School
from tests.node.features.member_groups.groups import change_privacy_and_delete, page_of
from tests.node.features.member_groups.test_commands import make
from tests.node.social.social_fixture import PARTITIONS, refused
from tests.node.web.visitors import Visitor


def plan(network, organiser, hours, audience=""):
    chosen = terms(network.now, starts_ms=network.now + hours * HOUR_MS, audience=audience)
    return network.run(organiser, CreateEvent(organiser, chosen, Seats(5), b"", b"", in_feeds=True))


def paged(read, rows, viewer, now, after=None):
    page, after = read(rows, viewer, after, 1, now)
    return [page[0][0], *(paged(read, rows, viewer, now, after) if after else ())] if page else []


def upgrade(network):
    network.level = 13
    for partition in range(PARTITIONS):
        if next_fill_ms(network.rows, partition) == 0:
            network.run_in(partition, FillAgendas())


@pytest.mark.parametrize("level", [12, 13])
@pytest.mark.parametrize("merged_max", [0, 9])
def test_hidden_events_take_no_place(network, ann, bob, level, merged_max, monkeypatch):
    monkeypatch.setattr(agenda_reads, "MERGED_MAX", merged_max)
    network.level = level
    ours, theirs = make(network, ann, bob), make(network, ann, name="7b")
    first, last = plan(network, ann, -9, f"group:{ours}"), plan(network, ann, -8)
    coming = plan(network, ann, 9, f"group:{ours}")
    hidden = [plan(network, ann, hours, f"group:{theirs}") for hours in (-7, 1) * 55]
    hidden += [plan(network, ann, hours, "followers") for hours in (-7, 1)]
    network.settle()

    def check(rows):
        for shown in (coming_in_feed(rows, bob, network.now), coming_of(rows, ann, bob, network.now)):
            assert [int(event.id) for event in shown] == [coming]
        assert paged(reads.upcoming, rows, bob, network.now) == [coming]
        assert paged(reads.past, rows, bob, network.now) == [last, first]

    check(network.rows)
    upgrade(network)
    check(network.rows)
    network.settle()
    check(rows := Recorder(network.rows))
    assert not any(EventKey(event).encode() in rows.keys for event in hidden)
    assert reads.offered(rows, ann, bob, None, 2)[1] == last
    assert len(paged(reads.past, rows, ann, network.now)) == 58


def test_the_page_of_a_group_finds_an_event_behind_many_newer_ones(network, ann, bob, cat):
    group = make(network, ann, bob, cat)
    network.run(0, SendRoll(cat, group))
    network.run(cat, BlockUser(cat, bob))
    network.settle()
    event = plan(network, ann, 9, f"group:{group}")
    for _ in range(101):
        plan(network, cat, 1, f"group:{group}")
    network.settle()
    assert [int(shown.id) for shown in next_events(network.rows, group, bob, network.now, 3)] == [event]
    assert group_events(network.rows, group, bob, None, 1)[0][0][0] == event


@pytest.mark.parametrize("level", [8, 12])
def test_the_agendas_get_earlier_events_in_steps(network, ann, bob, level):
    network.level = level
    home = partition_of(ann)
    organisers = ann, network.sign_up("dan", home), network.sign_up("eve", home)
    events = [plan(network, user, -1) for user in organisers for _ in range(170)]
    network.settle()
    upgrade(network)
    network.run(ann, EndEvent(ann, events.pop(0)))
    network.settle()
    assert are_agendas_complete(network.rows)
    assert [row[0] for row in reads.past(network.rows, bob, None, 999, network.now)[0]] == events[::-1]


def test_a_narrower_audience_applies_before_the_agenda_knows_it(network, ann, bob):
    event = plan(network, ann, 1)
    network.settle()
    network.run(ann, ChangeEvent(ann, event, terms(network.now, audience="followers"), None, in_feeds=True))
    assert not coming_in_feed(network.rows, bob, network.now)


def test_past_events_make_room_for_new_ones(network, ann):
    for _ in range(EVENTS_MAX):
        plan(network, ann, 1)
    refused("conflict", plan, network, ann, 1)
    network.now += 2 * HOUR_MS
    plan(network, ann, 1)


@pytest.mark.slow
def test_an_account_with_the_most_events_can_be_archived_and_deleted(network, ann):
    audience = f"group:{make(network, ann)}"
    for _ in range(KEPT_EVENTS_MAX):
        plan(network, ann, -1, audience)
    refused("conflict", plan, network, ann, 1)
    assert len(list(export.events(network.rows, ann))) == KEPT_EVENTS_MAX
    change_privacy_and_delete(network, ann)


@pytest.mark.slow
async def test_past_events_can_be_found_by_year(node):
    ada, ben = [await node.sign_up(name) for name in ("ada", "ben")]
    for year, audience in ((2019, "everyone"), (2020, "followers"), (2021, "everyone"), (2098, "everyone")):
        times = {"starts_at": f"{year}-12-31T23:00:00Z", "closes_at": WALK["starts_at"]}
        await ada.call("POST", EVENTS, json=WALK | times | {"title": f"Walk {year}", "audience": audience})
    for year, years in ((9999, [2021, 2019]), (2020, [2019]), (2019, [2019]), (1, [])):
        query, titles = f"?list=past&year={year}", [f"Walk {shown}" for shown in years]
        assert [event["title"] for event in (await ben.call("GET", EVENTS + query))["events"]] == titles
        assert re.findall(r"Walk \d+", (await page_of(ben, f"/events{query}")).text) == titles
    async with Visitor(node) as visitor:
        assert re.findall(r"Walk (\d+)", (await visitor.get("/events?list=past")).text) == ["2021", "2019"]


def test_lists_have_the_events_that_the_viewer_may_book(network):
    """Lists repeat `may_book` in parts, to check each organiser and audience only once."""
    school, rows = School(network), network.rows
    teacher, heir = school.teacher, school.heir
    audiences = ("", "followers", school.audience)
    kept, handed = ([Box(network, teacher, audience=it).id for it in audiences] for _ in range(2))
    answers = set()

    def check():
        events = {id: reads.find_event(rows, id)[0] for id in (*kept, *handed)}
        for viewer in (teacher, heir, school.pupil, school.stranger):
            allowed = {id for id, event in events.items() if may_book(rows, event, viewer)}
            assert set(paged(reads.upcoming, rows, viewer, network.now)) == allowed
            for organiser in (teacher, heir):
                organised = {id for id in allowed if events[id].organiser == organiser}
                assert {id for id, *_ in reads.offered(rows, organiser, viewer, None, 9)[0]} == organised
                assert {int(it.id) for it in coming_of(rows, organiser, viewer, network.now)} <= organised
            answers.add(frozenset(allowed))

    network.settle()
    check()
    school.run(teacher, BlockUser(teacher, school.pupil))
    check()
    for event_id in handed:
        school.hand_over(heir, "event", event_id)
        check()
    for command in (UpdateProfile(heir, private=True), BlockUser(heir, school.stranger)):
        school.run(heir, command)
        check()
    assert len(answers) > 5

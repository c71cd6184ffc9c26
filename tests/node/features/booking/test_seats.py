"""Seats in the state machine: order, limits, the waiting list, expiry, plans, check-in, deletion."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from node.features.blocks.commands import BlockUser
from node.features.booking.booking_commands import (
    CheckedIn,
    CheckIn,
    ConfirmBooking,
    LeaveWaitingList,
    ReleaseBooking,
)
from node.features.booking.event_commands import ChangeEvent, EndEvent, Seats
from node.features.booking.reads import find_event, has_ticket
from node.features.booking.rows import BOOKED_EVENTS, BOOKINGS, PlanRow
from node.features.booking.seating import choose
from node.features.deletion.commands import DeleteAccount
from node.features.follows.commands import Follow
from node.social.stored_notifications import STORED_NOTIFICATIONS
from tests.node.features.booking.booking_fixture import HOUR_MS, Box, terms
from tests.node.social.social_fixture import refused

PLAN = (PlanRow("A", ("1", "2", "", "3", "4"), (4,)), PlanRow("B", ("1", "2", "3", "4")))


def told(network, user):
    return [one.kind for _, one in STORED_NOTIFICATIONS.scan(network.rows, user)]


def test_seats_go_to_the_oldest_tokens_whenever_their_requests_arrive(network, ann, bob, cat):
    box = Box(network, ann, seats=2)
    now = network.now * 1000
    box.ask(box.request(ann, at_us=now + 30))
    first = box.ask(box.request(cat, at_us=now + 20))
    box.ask(box.request(bob, at_us=now + 10))  # arrives last, but is older than the others
    outcomes = box.give(through=first)
    assert [(one.what, one.entry) for one in outcomes] == [
        ("reserved", bob), ("reserved", cat), ("sold_out", ann),
    ]  # fmt: skip
    assert box.give() == []
    box.check()


def test_later_tokens_wait_for_the_next_round(network, ann, bob):
    box = Box(network, ann)
    first = box.ask(box.request(bob, at_us=10**18))
    box.ask(box.request(ann, at_us=10**18 + 1))
    assert [one.entry for one in box.give(first)] == [bob]
    assert [one.entry for one in box.give()] == [ann]


def test_a_request_that_is_sent_again_gets_the_same_seats(network, ann, bob):
    box = Box(network, ann)
    request = box.request(bob, 2)
    box.ask(request, request)
    outcomes = box.give()
    box.ask(request)
    outcomes += box.give()
    assert [one.what for one in outcomes] == ["reserved", "repeated", "repeated"]
    assert len({one.seats for one in outcomes}) == 1 and box.sale.used == 2


def test_all_seats_or_none_and_limits_per_account(network, ann, bob, cat):
    box = Box(network, ann, seats=5)
    assert box.reserve(bob, 4).what == "reserved"
    assert box.reserve(bob, 1).what == "too_many"
    assert box.reserve(cat, 2).what == "sold_out"
    assert box.reserve(cat, 1).what == "reserved"
    assert box.sale.free == 0
    box.check()


def test_free_seats_go_to_the_waiting_list_first(network, ann, bob, cat):
    box = Box(network, ann, seats=3)
    held = box.reserve(bob, 3)
    eve, fay = network.sign_up("eve"), network.sign_up("fay")
    assert box.reserve(cat, 3, waits=True).what == "waiting"
    assert box.reserve(eve, 2, waits=True).what == "waiting"
    assert box.reserve(fay, 1, waits=True).what == "waiting"
    assert box.reserve(fay, 1, waits=True).what == "waiting"  # asked again
    box.run(LeaveWaitingList(cat, box.id))
    box.run(ReleaseBooking(bob, box.id, held.booking))
    assert box.attendee(eve).seats == 2 and box.attendee(fay).seats == 1
    network.settle()
    assert told(network, eve) == told(network, fay) == ["seats_offered"] and not told(network, cat)
    box.check()


def test_nobody_waits_for_certain_seats_while_others_are_free(network, ann, bob, cat):
    box = Box(network, ann, plan=PLAN)
    assert box.reserve(bob, seats=(0, 1)).what == "reserved"
    assert box.reserve(cat, seats=(0, 1), waits=True).what == "taken"


def test_who_waits_keeps_the_number_of_seats_when_the_limit_falls(network, ann, bob, cat):
    box = Box(network, ann, seats=3)
    held = box.reserve(bob, 3)
    box.reserve(cat, 3, waits=True)
    network.run(box.id, ChangeEvent(ann, box.id, terms(network.now, per_account=1), None))
    network.run(box.id, ReleaseBooking(bob, box.id, held.booking))
    assert box.sale.used == 3
    box.check()
    assert box.reserve(bob, 2).what == "too_many"


def test_reservations_expire_at_a_fixed_time(network, ann, bob, cat):
    box = Box(network, ann, seats=1)
    held = box.reserve(bob)
    box.reserve(cat, waits=True)
    assert box.expire() == 0
    network.now += HOUR_MS
    refused("not_found", lambda: box.run(ConfirmBooking(bob, box.id, held.booking)))
    assert box.expire() == 1
    offered = box.attendee(cat).bookings[0]
    box.run(ConfirmBooking(cat, box.id, offered))
    box.run(ConfirmBooking(cat, box.id, offered))
    network.now += 10 * HOUR_MS
    assert box.expire() == 0 and box.sale.booked == 1
    box.check()


def test_check_in_works_once_and_then_says_when(network, ann, bob):
    box = Box(network, ann)
    number = box.reserve(bob).booking
    refused("conflict", lambda: box.run(CheckIn(ann, box.id, number)))
    box.run(ConfirmBooking(bob, box.id, number))
    refused("not_found", lambda: box.run(CheckIn(bob, box.id, number)))
    first = box.run(CheckIn(ann, box.id, number), CheckedIn)
    network.now += 5000
    again = box.run(CheckIn(ann, box.id, number), CheckedIn)
    assert (first.is_first, again.is_first) == (True, False) and again.at_ms == first.at_ms


def test_only_those_who_may_see_an_event_can_book(network, ann, bob, cat):
    box = Box(network, ann, audience="followers")
    assert box.reserve(bob).what == "not_found"
    network.run(ann, Follow(ann, bob))
    network.settle()
    assert box.reserve(bob).what == "reserved"
    assert box.reserve(bob, is_limited=True).what == "limited"
    for_all = Box(network, ann)
    network.run(ann, BlockUser(ann, cat))
    assert for_all.reserve(cat).what == "not_found"


def test_seats_of_a_plan(network, ann, bob, cat):
    box = Box(network, ann, plan=PLAN, per_account=4)
    assert box.sale.free == 7
    assert box.reserve(bob, 4).seats == (5, 6, 7, 8)  # next to each other
    assert box.reserve(cat, 0, seats=(1, 5)).what == "taken"
    assert box.reserve(cat, 0, seats=(1, 4)).what == "taken"  # blocked
    assert box.reserve(cat, 0, seats=(0, 3)).what == "reserved"
    opened = (PLAN[0].__class__("A", PLAN[0].seats), PLAN[1])
    box.run(ChangeEvent(ann, box.id, terms(network.now), Seats(plan=opened)))
    assert box.reserve(cat, 0, seats=(4,)).what == "reserved"
    refused("conflict", lambda: box.run(ChangeEvent(ann, box.id, terms(network.now), Seats(plan=PLAN))))
    refused("conflict", lambda: box.run(ChangeEvent(ann, box.id, terms(network.now), Seats(plan=PLAN[:1]))))
    box.check()


def test_more_seats_go_to_those_who_wait(network, ann, bob, cat):
    box = Box(network, ann, seats=1)
    box.reserve(bob)
    box.reserve(cat, 2, waits=True)
    box.run(ChangeEvent(ann, box.id, terms(network.now), Seats(3)))
    assert box.attendee(cat).seats == 2
    assert box.sale.free == 0
    box.check()


@pytest.mark.parametrize("who", ["organiser", "attendee"])
def test_deleted_accounts_free_their_seats(network, ann, bob, cat, who):
    box = Box(network, ann, seats=1)
    box.reserve(bob)
    box.reserve(cat, waits=True)
    network.settle()
    network.run(ann if who == "organiser" else bob, DeleteAccount(ann if who == "organiser" else bob))
    network.settle()
    if who == "attendee":
        assert box.attendee(cat).seats == 1 and box.attendee(bob) is None
        box.check()
    else:
        assert box.sale is None and told(network, bob) == told(network, cat) == ["event_cancelled"]


def test_somebody_who_is_deleted_while_booking_leaves_nothing(network, ann, bob):
    box = Box(network, ann)
    network.run(bob, DeleteAccount(bob))
    network.settle()
    assert box.reserve(bob).what == "reserved"  # the session was checked before the deletion
    network.settle()
    assert box.attendee(bob) is None and box.sale.used == 0


@pytest.mark.slow
def test_an_ended_event_tells_everybody_and_leaves_no_rows(network, ann, bob, cat):
    box = Box(network, ann, seats=300, per_account=20)
    people = [network.sign_up(f"guest{number}") for number in range(300)]
    for user in people:
        box.reserve(user)
    box.reserve(cat, waits=True)
    network.settle()
    refused("not_found", lambda: box.run(EndEvent(bob, box.id)))
    box.run(EndEvent(ann, box.id))
    refused("not_found", lambda: box.run(EndEvent(ann, box.id)))
    network.settle()
    assert all(told(network, user) == ["event_cancelled"] for user in (*people, cat))
    assert not list(BOOKINGS.scan(network.rows, box.id)) and box.sale is None
    assert not list(BOOKED_EVENTS.scan(network.rows, cat))


def test_people_who_block_each_other_see_and_hear_nothing(network, ann, bob):
    box = Box(network, ann)
    assert box.reserve(bob).what == "reserved"
    event, _ = find_event(network.rows, box.id)
    assert has_ticket(network.rows, box.id, event, bob)
    network.run(ann, BlockUser(ann, bob))
    network.settle()
    assert not has_ticket(network.rows, box.id, event, bob)
    box.run(EndEvent(ann, box.id, "a message"))
    network.settle()
    assert "event_cancelled" not in told(network, bob)


def test_wrong_values_are_refused(network, ann):
    for changes in (
        {"title": " "}, {"title": "a\nb"}, {"per_account": 0}, {"hold_ms": 1}, {"sale": "auction"},
        {"audience": "me"}, {"closes_ms": 1}, {"offer_ms": 0},
    ):  # fmt: skip
        refused("invalid_field", Box, network, ann, **changes)
    for plan in ((PlanRow("A", ()),), (PlanRow("A/", ("1",)),), (PlanRow("A", ("1", "1")),), PLAN[:1] * 2):
        refused("invalid_field", Box, network, ann, plan=plan)
    refused("invalid_field", Box, network, ann, seats=0)


@given(st.integers(1, (1 << 12) - 1), st.lists(st.integers(1, 4), min_size=3, max_size=3), st.data())
def test_chosen_seats_are_free_and_next_to_each_other_if_possible(free, rows, data):
    free &= (1 << sum(rows)) - 1
    if not free:
        return
    count = data.draw(st.integers(1, free.bit_count()))
    seats = choose(free, count, tuple(rows))
    assert len(set(seats)) == count and all(free >> seat & 1 for seat in seats)
    runs, first = [], 0
    for length in rows:
        runs += [range(at, at + count) for at in range(first, first + length - count + 1)]
        first += length
    if any(all(free >> seat & 1 for seat in run) for run in runs):
        assert range(seats[0], seats[0] + count) in runs


def test_events_have_times_that_can_be_shown(network, ann):
    """One event with another time would break the list for everybody."""
    for name in ("starts_ms", "closes_ms"):
        refused("invalid_field", lambda name=name: Box(network, ann, **{name: 253_402_300_800_000}))

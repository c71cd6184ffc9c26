"""Any sequence of actions keeps the rules: no seat twice, all or none, the waiting list first, limits."""

from functools import cache

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from node.features.booking.booking_commands import LeaveWaitingList, ReleaseBooking
from node.features.booking.draw_commands import HoldDraw
from node.features.booking.event_commands import ChangeEvent, Seats
from node.features.deletion.commands import DeleteAccount
from tests.node.features.booking.booking_fixture import HOUR_MS, SECRET, Box, terms
from tests.node.social.media_fixture import MediaNetwork

PEOPLE = 6
ACTIONS = ("ask", "ask", "ask", "give", "return", "leave", "expire", "resize", "delete")
STEPS = st.lists(
    st.tuples(st.sampled_from(ACTIONS), st.integers(0, PEOPLE - 1), st.integers(1, 4), st.integers(0, 5)),
    max_size=25,
)


@cache
def network():
    return MediaNetwork()


@pytest.mark.slow
@settings(max_examples=40, deadline=None)
@given(st.integers(1, 6), st.booleans(), STEPS)
def test_any_sequence_of_actions_keeps_the_rules(seats, is_drawn, steps):
    world = network()
    made = len(world.log)
    people = [world.sign_up(f"p{made}x{number}") for number in range(PEOPLE)]
    opens = {"sale": "draw", "opens_ms": world.now + HOUR_MS} if is_drawn else {}
    box = Box(world, world.sign_up(f"o{made}"), seats=seats, **opens)
    gone = set()
    for what, number, count, early in steps:
        user = people[number]
        attendee = box.attendee(user)
        if what == "ask":
            at_us = (world.now - early) * 1000
            box.ask(box.request(user, count, at_us=at_us, waits=bool(early % 2)))
        elif what == "give":
            box.give()
        elif what == "return" and attendee and attendee.bookings:
            box.run(ReleaseBooking(user, box.id, attendee.bookings[0]))
        elif what == "leave":
            box.run(LeaveWaitingList(user, box.id))
        elif what == "expire":
            world.now += 2 * HOUR_MS
            box.expire()
            if is_drawn:
                box.run(HoldDraw(box.id, SECRET))
                world.settle()
        elif what == "resize":
            changed = terms(world.now, **{"opens_ms": world.now - 1, **opens})
            box.run(ChangeEvent(box.organiser, box.id, changed, Seats(count + early)))
        elif what == "delete" and user not in gone and number == 0:
            gone.add(user)
            world.run(user, DeleteAccount(user))
    world.settle()
    box.give()
    world.settle()
    box.check()
    assert not any(box.attendee(user) for user in gone)

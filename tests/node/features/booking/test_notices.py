"""Notifications of organisers about bookings, and of people who lose a draw."""

import pytest

from node.features.blocks.commands import BlockUser
from node.features.booking.booking_commands import UNREAD_NOTICE_MS, ConfirmBooking, ReleaseBooking
from node.features.booking.draw_commands import HoldDraw
from node.features.booking.event_commands import EndEvent
from node.social.stored_notifications import STORED_NOTIFICATIONS
from tests.node.features.booking.booking_fixture import HOUR_MS, SECRET, Box
from tests.node.features.booking.test_ends import EVENTS, WALK
from tests.node.features.booking.test_seats import told
from tests.node.web.visitors import Visitor


def rush(box, people):
    for at in range(0, len(people), 500):
        box.ask(*[box.request(user) for user in people[at : at + 500]])
        while box.give():
            pass


def test_organisers_are_notified_of_the_bookings_and_cancellations_of_others(network, ann, bob, cat):
    box = Box(network, ann)
    own, blocked, unconfirmed, first, second = [
        box.reserve(user, at_us=at).booking for at, user in enumerate((ann, cat, bob, bob, bob))
    ]
    network.run(ann, BlockUser(ann, cat))
    for user, number in ((ann, own), (cat, blocked)):
        box.run(ConfirmBooking(user, box.id, number))
        box.run(ReleaseBooking(user, box.id, number))
    box.run(ReleaseBooking(bob, box.id, unconfirmed))
    assert told(network, ann) == []
    for number in (first, second):
        box.run(ConfirmBooking(bob, box.id, number))
    box.run(ReleaseBooking(ann, box.id, first))
    assert told(network, ann) == ["seats_booked"]
    box.run(ReleaseBooking(bob, box.id, second))
    assert told(network, ann) == ["seats_returned", "seats_booked"]
    box.run(EndEvent(ann, box.id))
    network.settle()
    assert told(network, ann) == []


def test_a_rush_writes_one_notification(network, ann, bob, cat):
    box = Box(network, ann, seats=2000, hold_ms=0)
    box.reserve(bob)
    (first,) = STORED_NOTIFICATIONS.scan(network.rows, ann)
    rush(box, [network.sign_up(f"guest{number}") for number in range(1000)])
    assert list(STORED_NOTIFICATIONS.scan(network.rows, ann)) == [first]
    network.now += UNREAD_NOTICE_MS
    box.reserve(cat)
    (renewed,) = STORED_NOTIFICATIONS.scan(network.rows, ann)
    assert renewed != first


@pytest.mark.slow
async def test_a_booking_renews_a_notification_that_was_read(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    event = (await ada.call("POST", EVENTS, json=WALK))["id"]
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        for _ in range(2):
            await ben.call("POST", f"{EVENTS}/{event}/reservations", json={"count": 1})
            await node.settled()
            (notice,) = (await ada.call("GET", "/v1/notifications"))["notifications"]
            assert (notice["type"], notice["page"]) == ("seats_booked", f"/events/{event}/manage")
            assert "happened unread" in (await visitor.get("/notifications")).text
            await visitor.send("/notifications", "/notifications", up_to=notice["id"])
            await node.settled()
            assert "happened unread" not in (await visitor.get("/notifications")).text


@pytest.mark.parametrize(
    ("level", "count", "seats"),
    [(10, 4, 1), (11, 4, 1), pytest.param(11, 4000, 1500, marks=pytest.mark.slow)],
)
def test_everybody_in_a_draw_is_notified_once(network, ann, bob, level, count, seats):
    network.level = level
    people = [network.sign_up(f"guest{number}") for number in range(count)]
    box = Box(network, ann, seats=seats, sale="draw", opens_ms=network.now + HOUR_MS)
    rush(box, [*people, bob])
    network.run(ann, BlockUser(ann, bob))
    network.now += HOUR_MS
    for _ in range(2):  # a new leader may repeat the command
        box.run(HoldDraw(box.id, SECRET))
        network.settle()
    assert box.sale.used == seats and told(network, bob) == []
    lost = ["draw_lost"] if level > 10 else []
    for user in people:
        assert told(network, user) == (["seats_offered"] if box.attendee(user).seats else lost)
    box.verify()

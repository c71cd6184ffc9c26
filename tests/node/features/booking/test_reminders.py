"""Ticket holders are reminded a day before their event."""

import pytest

from cluster.clock import now_ms
from node.features.blocks.commands import BlockUser
from node.features.booking.booking_commands import ConfirmBooking, ReleaseBooking
from node.features.booking.event_commands import ChangeEvent, EndEvent
from node.features.booking.reminder_commands import DAY_MS, REMINDER, StartReminders
from node.features.booking.rows import REMINDED_EVENTS
from node.features.notifications.push_news import find_news
from node.features.notifications.setting_commands import NotificationSettings
from node.social.people import rfc3339
from node.social.session_details import PushSubscription
from node.social.stored_notifications import STORED_NOTIFICATIONS
from tests.node.features.booking.booking_fixture import HOUR_MS, Box, terms
from tests.node.features.booking.test_notices import rush
from tests.node.features.booking.test_seats import told
from tests.node.features.notifications.test_sending import subscribed, wait_for
from tests.node.features.wall_clock import advance_clock
from tests.node.node_fixture import running
from tests.push_service import PushService


@pytest.fixture
def box(network, ann, bob):
    """An event at noon in two days, for which Bob got a ticket at an earlier level."""
    network.level, network.now = 11, (network.now // DAY_MS + 1) * DAY_MS + 12 * HOUR_MS
    box = Box(network, ann, seats=2000, hold_ms=0)
    box.reserve(bob)
    network.settle()
    network.level = 12
    return box


def remind(box, after_hours):
    box.network.now += after_hours * HOUR_MS
    count = box.run(StartReminders(), int)
    box.network.settle()
    return count


def pushed(network, user):
    device = PushSubscription("", b"", b"", "en", 0)
    return [news.kind for news in find_news(network.rows, user, device, NotificationSettings(), network.now)]


def test_one_reminder_comes_and_another_after_a_move_to_a_later_day(network, box, ann, bob):
    box.reserve(bob)
    assert [remind(box, hours) for hours in (23, 1, 0)] == [0, 1, 0]
    assert told(network, bob) == pushed(network, bob) == [REMINDER]
    first = list(STORED_NOTIFICATIONS.scan(network.rows, bob))
    box.run(ChangeEvent(ann, box.id, terms(network.now, starts_ms=network.now + 25 * HOUR_MS), None))
    assert remind(box, 2) == 0
    box.run(ChangeEvent(ann, box.id, terms(network.now), None))
    assert pushed(network, bob) == [] and [remind(box, hours) for hours in (23, 1)] == [0, 1]
    assert told(network, bob) == [REMINDER] and list(STORED_NOTIFICATIONS.scan(network.rows, bob)) != first


def test_only_confirmed_seats_count(network, ann):
    box = Box(network, ann, seats=4, hold_ms=40 * HOUR_MS)
    people = holder, returner, blocked, reserver, waiter = [network.sign_up(f"guest{n}") for n in range(5)]
    for user in (holder, blocked, returner):
        number = box.reserve(user).booking
        box.run(ConfirmBooking(user, box.id, number))
    box.run(ReleaseBooking(returner, box.id, number))
    box.reserve(reserver)
    box.reserve(waiter, 4, waits=True)
    network.run(ann, BlockUser(ann, blocked))
    remind(box, 24)
    assert [user for user in people if REMINDER in told(network, user)] == [holder]


def test_a_cancellation_ends_the_reminders(network, box, ann, bob):
    network.now += DAY_MS
    box.run(StartReminders())
    box.run(EndEvent(ann, box.id))
    assert remind(box, 0) == 0 and told(network, bob) == ["event_cancelled"]
    assert not list(REMINDED_EVENTS.scan(network.rows, box.id))


@pytest.mark.parametrize("steps", range(4))
def test_no_command_work_message_or_push_reminds_after_the_start(network, box, bob, steps):
    network.now += 47 * HOUR_MS
    if steps > 0:
        box.run(StartReminders())
    if steps > 1:
        network.continue_work(*network.working_partitions())
    if steps > 2:
        network.settle()
    assert remind(box, 1) == 0 and pushed(network, bob) == []
    assert told(network, bob) == ([REMINDER] if steps > 2 else [])


@pytest.mark.slow
def test_a_large_event_is_reminded_in_pieces(network, box):
    people = [network.sign_up(f"guest{number}") for number in range(1200)]
    rush(box, people)
    remind(box, 24)
    assert all(told(network, user) == [REMINDER] for user in people)


@pytest.mark.slow
async def test_a_reminder_that_was_due_during_downtime_is_pushed(tmp_path, monkeypatch):
    advance_clock(monkeypatch, -47 * 3600)  # the push service checks signatures by the real time
    with PushService() as service:
        async with running(tmp_path / "node", service.allowed) as node:
            ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
            walk = {"title": "Walk", "starts_at": rfc3339(now_ms() + 2 * DAY_MS), "seats": 1, "hold_s": 0}
            event = (await ada.call("POST", "/v1/booking/events", json=walk))["id"]
            await ben.call("POST", f"/v1/booking/events/{event}/reservations", json={"count": 1})
            device = await subscribed(ben, service)
        advance_clock(monkeypatch, 47 * 3600)
        async with running(node.data, service.allowed):
            await wait_for(device, body="Walk", url=f"/events/{event}")
        assert 0 < int(device.headers[-1]["ttl"]) <= 3600

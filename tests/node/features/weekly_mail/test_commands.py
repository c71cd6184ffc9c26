"""The subscription and the content of the weekly mail, on the state machine."""

import pytest

from node.features.deletion.commands import DeleteAccount
from node.features.mail import address_commands
from node.features.mail.address_commands import ConfirmAddress, SetAddress
from node.features.notifications.reads import Notification
from node.features.weekly_mail import reads
from node.features.weekly_mail.commands import ScheduleWeeklyMail, StartWeeklyMail, StopWeeklyMail
from node.features.weekly_mail.export import weekly_mail
from node.features.weekly_mail.reads import SHOWN_MAX, _quotation, weekly_content
from node.features.weekly_mail.rows import WEEK_MS, WEEKLY_MAILS_DUE, WeeklyMail, find_subscription
from storage.ids import partition_of
from tests.node.features.booking.booking_fixture import Box
from tests.node.features.sign_in.test_mail_and_recovery import LETTER, address
from tests.node.social.social_fixture import refused


def subscribe(network, user):
    network.run(user, SetAddress(user, address("ann@example.org"), "en", LETTER))
    refused("conflict", network.run, user, StartWeeklyMail(user, "en"))
    network.run(user, ConfirmAddress(user, address_commands.read(network.rows, user).link, LETTER))
    network.run(user, StartWeeklyMail(user, "en"))
    return find_subscription(network.rows, user)


def due_times(network, user):
    return [key.due_ms for key, _ in WEEKLY_MAILS_DUE.scan(network.rows, partition_of(user))]


def test_only_one_node_claims_a_mail_and_saving_again_keeps_its_time(network, ann):
    first = subscribe(network, ann)
    assert due_times(network, ann) == [network.now + WEEK_MS]
    claim = ScheduleWeeklyMail(ann, first.due_ms, first.since_ms, first.due_ms + 5, attempts=1)
    assert [network.run(ann, claim), network.run(ann, claim)] == [True, False]
    network.run(ann, StartWeeklyMail(ann, "de"))
    assert find_subscription(network.rows, ann) == WeeklyMail("de", first.since_ms, claim.due_ms, 1)
    assert due_times(network, ann) == [claim.due_ms]
    assert [row["language"] for row in weekly_mail(network.rows, ann)] == ["de"]


@pytest.mark.parametrize("end", [StopWeeklyMail, DeleteAccount])
def test_a_late_report_does_not_restore_a_subscription(network, ann, end):
    due_ms = subscribe(network, ann).due_ms
    network.run(ann, end(ann))
    assert not network.run(ann, ScheduleWeeklyMail(ann, due_ms, due_ms, due_ms + WEEK_MS, attempts=0))
    assert find_subscription(network.rows, ann) is None and due_times(network, ann) == []


def test_far_events_are_listed_when_they_are_new_and_before_their_start(network, ann, bob):
    for _ in range(SHOWN_MAX + 1):
        Box(network, bob, starts_ms=network.now + 7 * WEEK_MS // 2)
    network.settle()
    times = [network.now + 1 + week * WEEK_MS for week in range(5)]
    counts = [len(weekly_content(network.rows, range(256), ann, at_ms).events) for at_ms in times]
    assert counts == [SHOWN_MAX, 0, 0, SHOWN_MAX, 0]


@pytest.mark.parametrize("kind", ["private_reply", "story_reply", "share", "decision", "guest_photos"])
def test_private_texts_are_not_quoted(network, ann, kind):
    assert _quotation(network.rows, Notification(1, kind, ann, 0, "Secret", subject=1)) == ""


def test_a_new_event_is_listed_behind_any_number_of_known_ones(network, ann, bob, monkeypatch):
    monkeypatch.setattr(reads, "SHOWN_MAX", 2)
    for _ in range(3):
        Box(network, bob, starts_ms=network.now + 5 * WEEK_MS)
    network.now += 2 * WEEK_MS
    starts_ms = network.now + 4 * WEEK_MS
    Box(network, bob, starts_ms=starts_ms)
    network.settle()
    events = weekly_content(network.rows, range(256), ann, network.now + 1).events
    assert [event.starts_ms for event in events] == [starts_ms]

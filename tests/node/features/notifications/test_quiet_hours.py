"""Quiet hours in the time zone of the user."""

from datetime import UTC, datetime

import pytest

from node.features.notifications.quiet_hours import find_zone, quiet_until
from node.features.notifications.setting_commands import NotificationSettings


def ms(text):
    return int(datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp() * 1000)


@pytest.mark.parametrize(
    ("start", "end", "zone", "now", "until"),
    [
        (22 * 60, 7 * 60, "Europe/Berlin", "2026-07-01T19:59", None),
        (22 * 60, 7 * 60, "Europe/Berlin", "2026-07-01T20:00", "2026-07-02T05:00"),
        (22 * 60, 7 * 60, "Europe/Berlin", "2026-07-02T04:59", "2026-07-02T05:00"),
        (22 * 60, 7 * 60, "Europe/Berlin", "2026-07-02T05:00", None),
        (22 * 60, 7 * 60, "Europe/Berlin", "2026-03-28T22:00", "2026-03-29T05:00"),  # the clocks change
        (13 * 60, 14 * 60 + 30, "Asia/Kolkata", "2026-01-01T08:00", "2026-01-01T09:00"),
        (0, 60, "", "2026-01-01T00:30", "2026-01-01T01:00"),
        (0, 60, "Nowhere/Land", "2026-01-01T00:30", "2026-01-01T01:00"),
        (0, 0, "Europe/Berlin", "2026-01-01T00:30", None),
    ],
)
def test_they_end_at_the_same_time_every_day(start, end, zone, now, until):
    settings = NotificationSettings(quiet_from=start, quiet_to=end, time_zone=zone)
    assert quiet_until(settings, ms(now)) == (ms(until) if until else 0)


@pytest.mark.parametrize("name", ["", "Nowhere/Land", "../etc/passwd", "/etc/localtime", "a\0b"])
def test_names_that_are_no_time_zones(name):
    assert find_zone(name) is None

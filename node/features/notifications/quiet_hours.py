"""Quiet hours: a daily span in the user's time zone, in which nothing is sent.

Only nodes that send compute them. Apply functions could not: nodes may have different versions of the time
zone data.
"""

from datetime import UTC, datetime, timedelta
from functools import lru_cache
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from node.features.notifications.setting_commands import NotificationSettings


@lru_cache(maxsize=500)
def find_zone(name: str) -> ZoneInfo | None:
    """Return the time zone of this name, such as Europe/Berlin; None if there is none."""
    try:
        return ZoneInfo(name) if name else None
    except (ZoneInfoNotFoundError, ValueError, OSError):
        return None


def quiet_until(settings: NotificationSettings, now_ms: int) -> int:
    """Return the end of the present quiet hours in Unix ms; 0 if there are none now."""
    start, end = settings.quiet_from, settings.quiet_to
    if start == end:
        return 0
    now = datetime.fromtimestamp(now_ms / 1000, find_zone(settings.time_zone) or UTC)
    minute = now.hour * 60 + now.minute
    if not (start <= minute < end if start < end else minute >= start or minute < end):
        return 0
    day = now.date() + timedelta(days=int(minute >= end))
    over = datetime(day.year, day.month, day.day, end // 60, end % 60, tzinfo=now.tzinfo)
    # An hour that the clocks skip, or have twice, ends the quiet hours at most an hour later.
    return max(int(over.timestamp() * 1000), now_ms + 60_000)

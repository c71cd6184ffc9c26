"""Times in requests, such as `2027-01-15T08:00:00Z`; pure. All fields and arguments with a time use this."""

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Annotated, Final

from msgspec import Meta

from node.runtime.problems import Problem
from node.social.people import TIME_MS_MAX

Moment = Annotated[datetime, Meta(tz=True)]

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND: Final = timedelta(milliseconds=1)


def moment_ms(field: str, moment: datetime) -> int:
    """Unix milliseconds, at least 1 because 0 means none. Raises Problem invalid_field for times that cannot
    be shown again: the zone may move them into the year 10000."""
    at_ms = (moment - _EPOCH) // _MILLISECOND
    if not 0 <= at_ms <= TIME_MS_MAX:
        raise Problem("invalid_field", f"{field}: expected a time between 1970 and 9999, in UTC")
    return max(1, at_ms)


def read_time(fields: Mapping[str, str], name: str) -> datetime:
    """Return a form's time. A script adds it in UTC (`local_times.js`); without scripts, people choose it
    so."""
    text = fields.get(f"{name}_utc") or fields[name]
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        raise Problem("invalid_field", f"{name}: expected a time") from None
    return time if time.tzinfo else time.replace(tzinfo=UTC)

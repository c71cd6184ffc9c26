"""Times in requests, and how stored ones are shown."""

from datetime import datetime

import pytest

from node.features.imports.formats.planned import iso_ms
from node.http.moments import moment_ms
from node.runtime.problems import Problem
from node.social.people import TIME_MS_MAX, rfc3339


@pytest.mark.parametrize(
    ("text", "at_ms"),
    [
        ("1970-01-01T00:00:00Z", 1),
        ("2026-12-24T09:00:00.123999+01:00", 1798099200123),
        ("9999-12-31T23:59:59.999999Z", TIME_MS_MAX),
        ("1969-12-31T23:59:59.999Z", None),
        ("0001-01-01T00:00:00+14:00", None),
        ("9999-12-31T23:59:59-12:00", None),
    ],
)
def test_times_are_between_1970_and_9999(text, at_ms):
    moment = datetime.fromisoformat(text)
    if at_ms is None:
        with pytest.raises(Problem, match="starts_at: expected a time between"):
            moment_ms("starts_at", moment)
        assert not iso_ms(text)
    else:
        assert moment_ms("starts_at", moment) == at_ms


def test_no_stored_time_breaks_a_list():
    for at_ms in (TIME_MS_MAX, TIME_MS_MAX + 1, 1 << 64):
        assert rfc3339(at_ms) == "9999-12-31T23:59:59.999Z"
    assert rfc3339(-1) == rfc3339(0) == "1970-01-01T00:00:00.000Z"

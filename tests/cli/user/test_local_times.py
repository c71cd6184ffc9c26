"""Times in options, when the clocks change."""

import time

import click
import pytest

from cli.client.local_times import LocalTime


@pytest.fixture(autouse=True)
def berlin():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.parametrize("typed", ["2027-03-28T02:30", "2027-10-31T02:30"])
def test_a_skipped_or_repeated_time_needs_its_zone(typed):
    with pytest.raises(click.BadParameter, match=r"clocks skip or repeat .* write .*\+0[12]:00 or "):
        LocalTime()(typed)


def test_other_times_name_one_instant():
    assert LocalTime()("2027-10-31T01:30") == "2027-10-31T01:30:00+02:00"
    assert LocalTime()("2027-10-31T02:30+01:00") == "2027-10-31T02:30:00+01:00"

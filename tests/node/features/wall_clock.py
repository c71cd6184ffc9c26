"""Moves the wall clock of the nodes in the test's process. Their timers are not affected."""

from types import SimpleNamespace

from cluster import clock

LATER_S = 300  # longer than a test may take, and shorter than the life of an access token


def advance_clock(monkeypatch, seconds):
    before = clock.time
    ahead = SimpleNamespace(
        time=lambda: before.time() + seconds, time_ns=lambda: before.time_ns() + seconds * 10**9
    )
    monkeypatch.setattr(clock, "time", ahead)

"""The pace of background transfers, with a clock of the test."""

import pytest

from cluster.blob_replication.pace import (
    QUIET_S,
    RATE_MIN,
    REST_INTERVAL_S,
    REST_S,
    Pace,
)

MB = 1 << 20
SAMPLE_S = 0.01


class Node:
    """Transfers as fast as its pace allows, at most `most` bytes/s, while clients send requests."""

    def __init__(self, most=500 * MB, delay=lambda rate: 0.001):
        self.pace = Pace()
        self.now = 100.0
        self.most = most
        self.delay = delay  # of the event loop, at this rate
        self.requests = 0
        self.is_used = True
        self.ready_at = self.now

    def run(self, seconds):
        """Return the bytes/s transferred."""
        sent, end, began = 0, self.now + seconds, self.now
        while self.now < end:
            recent = 0
            while self.ready_at <= self.now:
                wait = self.pace.take(MB // 4, self.now, is_received=True)
                self.ready_at += max(wait, MB / 4 / self.most)
                recent += MB // 4
            sent += recent
            self.requests += self.is_used
            self.now += SAMPLE_S
            is_resting = self.pace._is_resting(self.now)
            self.pace.observe(self.delay(0 if is_resting else self.pace.rate), self.requests, self.now)
        return sent / (self.now - began)


def test_without_clients_only_the_limit_of_the_admins_counts():
    node = Node()
    node.is_used = False
    assert node.run(5) > 400 * MB
    node.pace.limit = 10 * MB
    assert node.run(10) == pytest.approx(10 * MB, rel=0.1)
    assert node.pace.current_speed(node.now) == pytest.approx(10 * MB, rel=0.1)
    assert node.pace.current_speed(node.now + 10) == 0


def test_transfers_slow_down_while_they_delay_clients_and_speed_up_afterwards():
    node = Node(delay=lambda rate: 0.02 if rate > 50 * MB else 0.001)
    node.run(2 * REST_INTERVAL_S)
    assert 25 * MB < node.run(2 * REST_INTERVAL_S) < 70 * MB
    node.delay = lambda rate: 0.001
    node.run(2 * REST_INTERVAL_S)
    assert node.run(5) > 200 * MB


def test_a_node_that_is_always_busy_still_transfers():
    node = Node(delay=lambda rate: 0.05 if rate else 0.001)
    node.run(10)
    assert node.run(10) == pytest.approx(RATE_MIN, rel=0.1)


def test_delays_that_transfers_do_not_cause_slow_nothing_down():
    node = Node(delay=lambda rate: 0.05)
    node.run(2 * REST_INTERVAL_S)
    assert node.run(5) > 200 * MB


def test_the_limit_ends_soon_after_the_last_request():
    node = Node(delay=lambda rate: 0.05 if rate else 0.001)
    node.run(10)
    node.is_used = False
    node.run(QUIET_S + REST_S + 1)
    assert node.run(5) > 400 * MB

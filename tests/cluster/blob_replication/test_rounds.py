"""When the next round is due."""

import math

from cluster.blob_replication.rounds import Rounds


def test_the_first_round_is_due_soon_and_later_ones_at_intervals():
    rounds = Rounds(interval_s=100, delay_s=2)
    assert rounds.next_deadline() == math.inf
    rounds.begin(10)
    assert rounds.next_deadline() == 12
    rounds.started()
    rounds.ended(20)
    assert rounds.next_deadline() == 120


def test_several_requests_cause_one_round():
    rounds = Rounds(interval_s=100, delay_s=2)
    rounds.begin(0)
    rounds.started()
    rounds.ended(10)
    rounds.hurry(50)
    rounds.hurry(51)
    assert rounds.next_deadline() == 52


def test_a_request_during_a_round_causes_another_one():
    rounds = Rounds(interval_s=100, delay_s=2)
    rounds.begin(0)
    rounds.started()
    rounds.hurry(5)
    rounds.ended(30)
    assert rounds.next_deadline() == 32


def test_a_request_right_after_a_round_is_delayed():
    rounds = Rounds(interval_s=100, delay_s=2)
    rounds.begin(0)
    rounds.started()
    rounds.ended(10)
    rounds.hurry(10)
    assert rounds.next_deadline() == 12


def test_a_shorter_interval_applies_at_once():
    rounds = Rounds(interval_s=100, delay_s=2)
    rounds.begin(0)
    rounds.started()
    rounds.interval_s = 30
    rounds.ended(10)
    assert rounds.next_deadline() == 40

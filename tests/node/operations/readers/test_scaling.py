"""The number of processes follows the load."""

from node.operations.readers.busy_time import busy
from node.operations.readers.scaling import BUSY, BUSY_S, IDLE_S, Scaling


def changes(scaling, busy, since, until):
    """The decisions of one second each."""
    return [scaling.change(busy, float(now)) for now in range(since, until)]


def test_a_process_starts_when_all_are_busy_for_a_while():
    scaling = Scaling(3)
    assert scaling.change([0.9], 10.0) == 0
    assert scaling.change([0.9], 10.0 + BUSY_S / 2) == 0
    assert scaling.change([0.9], 10.0 + BUSY_S) == 1
    assert changes(scaling, [0.9, 0.1], 20, 60) == [0] * 40, "one has time"
    assert 1 in changes(scaling, [0.9, 0.9], 60, 70)
    assert changes(scaling, [0.9, 0.9, 0.9], 70, 90) == [0] * 20, "three are allowed"


def test_a_machine_that_others_use_gets_no_more_processes():
    assert busy(running=0.3, waiting=0.4) > BUSY
    assert busy(running=0.05, waiting=0.95) < BUSY


def test_a_short_burst_starts_nothing():
    scaling = Scaling(2)
    for now in range(0, 100, 2):
        assert scaling.change([1.0], now) == 0
        assert scaling.change([0.1], now + 1) == 0


def test_the_last_process_ends_when_the_others_suffice():
    scaling = Scaling(4)
    found = changes(scaling, [0.1, 0.1, 0.1], 0, int(IDLE_S) + 2)
    assert found.count(-1) == 1 and found.index(-1) == IDLE_S
    assert changes(scaling, [0.0], 500, 900) == [0] * 400, "the main process stays"
    assert changes(scaling, [0.3, 0.3], 1000, 1400) == [0] * 400, "one alone would be busy"

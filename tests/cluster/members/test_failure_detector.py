"""Which nodes are reachable and whose clock is wrong, for every signal in every state."""

from itertools import product

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.members.clock_offsets import OFF_MS_MAX, SAMPLE_INTERVAL_MS, SAMPLES, STALE_MS
from cluster.members.failure_detector import (
    CLOCK_RECOVERED_MS_MAX,
    NEXT,
    SUSPECT_MS,
    UNREACHABLE_MS,
    ClockChanged,
    FailureDetector,
    Signal,
    State,
    StateChanged,
)
from cluster.raft.messages import MEMBERS_MAX

ME, ADA, BOB, CAM = (letter * 16 for letter in (b"m", b"a", b"b", b"c"))
NOW = 1_800_000_000_000
WAY_MS = 3
ALIVE, SUSPECT, UNREACHABLE = State.ALIVE, State.SUSPECT, State.UNREACHABLE


@pytest.fixture
def detector():
    detector = FailureDetector(ME)
    detector.set_members((ME, ADA, BOB), 0)
    return detector


def bring(detector, state):
    """Bring Ada into a state by signals."""
    if state is not SUSPECT:
        detector.frame_received(ADA, 0)
    if state is UNREACHABLE:
        for _ in range(2):
            detector.link_changed(ADA, False, 0)
    assert detector.state(ADA) is state


def give(detector, sign):
    match sign:
        case Signal.CONTACT:
            return detector.frame_received(ADA, 1)
        case Signal.LINK_LOST:
            return detector.link_changed(ADA, False, 1)
        case Signal.LATE:
            return detector.tick(SUSPECT_MS)
        case Signal.OVERDUE:
            return detector.tick(UNREACHABLE_MS)


TABLE = {  # the next state for each signal and state
    Signal.CONTACT: (ALIVE, ALIVE, ALIVE),
    Signal.LINK_LOST: (SUSPECT, UNREACHABLE, UNREACHABLE),
    Signal.LATE: (SUSPECT, SUSPECT, UNREACHABLE),
    Signal.OVERDUE: (UNREACHABLE, UNREACHABLE, UNREACHABLE),
}


@pytest.mark.parametrize(("state", "sign"), list(product(State, Signal)))
def test_every_signal_in_every_state(detector, state, sign):
    bring(detector, state)
    after = TABLE[sign][[ALIVE, SUSPECT, UNREACHABLE].index(state)]
    assert NEXT[state, sign] is after
    turned = [event for event in give(detector, sign) if event.node == ADA]
    assert turned == ([] if after is state else [StateChanged(ADA, state, after)])
    assert detector.state(ADA) is after
    assert (ADA in detector.alive()) == (after is ALIVE)


def test_a_silent_node_becomes_suspect_and_then_unreachable(detector):
    assert detector.link_changed(ADA, True, 1000) == [StateChanged(ADA, SUSPECT, ALIVE)]
    assert detector.frame_received(BOB, 1000) == [StateChanged(BOB, SUSPECT, ALIVE)]
    detector.frame_received(BOB, 1000 + UNREACHABLE_MS)
    assert detector.tick(1000 + SUSPECT_MS - 1) == []
    assert detector.tick(1000 + SUSPECT_MS) == [StateChanged(ADA, ALIVE, SUSPECT)]
    assert detector.tick(1000 + UNREACHABLE_MS - 1) == []
    assert detector.tick(1000 + UNREACHABLE_MS) == [StateChanged(ADA, SUSPECT, UNREACHABLE)]
    assert detector.alive() == {ME, BOB}
    assert detector.frame_received(ADA, 2000) == [StateChanged(ADA, UNREACHABLE, ALIVE)]


def test_a_new_member_gets_time_for_its_first_contact(detector):
    detector.set_members((ME, ADA, BOB, CAM), 10_000)
    assert detector.state(CAM) is SUSPECT
    assert StateChanged(CAM, SUSPECT, UNREACHABLE) not in detector.tick(10_000 + UNREACHABLE_MS - 1)
    assert StateChanged(CAM, SUSPECT, UNREACHABLE) in detector.tick(10_000 + UNREACHABLE_MS)


def test_nodes_that_are_not_members_are_ignored(detector):
    assert detector.frame_received(CAM, 1) == detector.clock_received(CAM, NOW, NOW, 1) == []
    assert detector.link_changed(CAM, False, 1) == []
    assert not detector.needs_clock_sample(CAM, 1)
    assert detector.state(CAM) is UNREACHABLE
    detector.frame_received(ADA, 1)
    detector.set_members((ME, BOB), 2)
    assert (detector.state(ADA), detector.alive()) == (UNREACHABLE, {ME})
    assert set(detector.statistics(2).peers) == {BOB}


def test_the_number_of_members_is_limited(detector):
    with pytest.raises(AssertionError):
        detector.set_members([bytes([number]) * 16 for number in range(MEMBERS_MAX + 1)], 0)


def sample(detector, ahead, at):
    """Let each peer send its time, this far ahead of the clock of this node, for as long as samples are
    kept."""
    events = []
    for number in range(SAMPLES):
        now = at + number * SAMPLE_INTERVAL_MS
        for node, by in ahead.items():
            assert detector.needs_clock_sample(node, now)
            detector.clock_received(node, NOW + now + by - WAY_MS, NOW + now, now)
        events += [event for event in detector.tick(now) if isinstance(event, ClockChanged)]
    return events


ROUND_MS = SAMPLES * SAMPLE_INTERVAL_MS


def test_a_node_with_a_wrong_clock_hands_over_until_it_is_clearly_right(detector):
    def both(by, rounds):
        return sample(detector, {ADA: by, BOB: by}, rounds * ROUND_MS)

    assert both(-OFF_MS_MAX + 10, 0) == []
    assert both(-OFF_MS_MAX, 1) == [ClockChanged(ME, True, OFF_MS_MAX + WAY_MS)]
    assert detector.must_hand_over and detector.unfit() == {ME}
    assert detector.statistics(ROUND_MS + 1).must_hand_over
    assert both(-CLOCK_RECOVERED_MS_MAX - 1, 2) == []
    assert detector.must_hand_over and detector.clock_off_ms(3 * ROUND_MS - 1) <= OFF_MS_MAX
    (back,) = both(-CLOCK_RECOVERED_MS_MAX + WAY_MS, 3)
    assert (back.node, back.is_off) == (ME, False) and not detector.must_hand_over


def test_a_peer_with_a_wrong_clock_is_unfit_and_misleads_nobody(detector):
    (off,) = sample(detector, {ADA: 9000, BOB: 0}, 0)
    assert (off.node, off.is_off) == (ADA, True) and off.off_ms > OFF_MS_MAX
    assert detector.unfit() == {ADA} and not detector.must_hand_over
    assert detector.statistics(ROUND_MS).peers[ADA].clock_off_ms == off.off_ms
    unheard = ROUND_MS + STALE_MS
    gone = [event for event in detector.tick(unheard) if isinstance(event, ClockChanged)]
    assert gone == [ClockChanged(ADA, False, 0)] and not detector.unfit()


def test_the_clock_of_a_silent_member_is_not_judged(detector):
    sample(detector, {ADA: 9000, BOB: 0}, 0)
    detector.set_members((ME, BOB), ROUND_MS)
    assert not detector.unfit()
    detector.set_members((ME, ADA, BOB), ROUND_MS)
    assert detector.statistics(ROUND_MS).peers[ADA].clock_off_ms is None


signs = st.tuples(st.sampled_from(["frame", "clock", "made", "cut", "tick"]), st.sampled_from((ADA, BOB)))


@pytest.mark.slow
@given(st.lists(st.tuples(signs, st.integers(0, 400), st.integers(-2000, 2000)), max_size=60))
@settings(max_examples=100, deadline=None)
def test_events_report_every_change(script):
    """A listener that follows the events knows all states."""
    detector = FailureDetector(ME)
    detector.set_members((ME, ADA, BOB), 0)
    states, off, now = {ADA: SUSPECT, BOB: SUSPECT}, set(), 0
    for (sign, node), passed, ahead in script:
        now += passed
        match sign:
            case "frame":
                events = detector.frame_received(node, now)
            case "clock":
                events = detector.clock_received(node, NOW + now + ahead, NOW + now, now)
            case "made" | "cut":
                events = detector.link_changed(node, sign == "made", now)
            case "tick":
                events = detector.tick(now)
        for event in events:
            match event:
                case StateChanged(who, before, after):
                    assert states[who] is before is not after
                    states[who] = after
                case ClockChanged(who, is_off, _):
                    assert (who in off) != is_off
                    (off.add if is_off else off.discard)(who)
        assert {who: detector.state(who) for who in states} == states
        assert detector.unfit() == off
        if sign == "tick":
            peers = detector.statistics(now).peers
            assert all(
                (peers[who].last_contact_ms < SUSPECT_MS) or state is not ALIVE
                for who, state in states.items()
            )

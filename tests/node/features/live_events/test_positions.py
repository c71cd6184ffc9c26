"""The ids of events."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from node.features.live_events.positions import EventIds, Positions

IDS = EventIds(bytes(32), 3)


@given(
    st.lists(st.integers(0, 2**63 - 1), min_size=3, max_size=3), st.integers(0, 2), st.integers(0, 2**63 - 1)
)
def test_round_trip(offsets, changed, offset):
    positions = Positions(offsets)
    positions[changed] = offset
    offsets[changed] = offset
    opened = IDS.open(IDS.seal(positions).decode())
    assert opened is not None and opened.offsets == offsets == positions.copy().offsets


@pytest.mark.parametrize("text", ["", "x", "ü", "A" * 60, "=" * 9])
def test_other_texts_are_no_ids(text):
    assert IDS.open(text) is None


def test_ids_of_other_clusters_are_not_accepted():
    assert IDS.open(EventIds(bytes(31) + b"x", 3).seal(Positions([1, 2, 3])).decode()) is None
    assert IDS.open(EventIds(bytes(32), 2).seal(Positions([1, 2])).decode()) is None


@pytest.mark.parametrize("data", [b"\x01", b"\x01\x01\x80", b"\xff" * 12, b"\x01" * 4])
def test_malformed_positions_are_rejected(data):
    with pytest.raises(ValueError):
        Positions.decode(data, 3)

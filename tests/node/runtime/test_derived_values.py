"""A derived value equals what its computation returns now, and is computed only if its rows have changed."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.row_cache.exactness import exactness
from node.runtime import derived_values
from node.runtime.derived_values import PREFIX_BYTES, VALUE_BYTES, DerivedValues
from storage.keys import after
from storage.memory_rows import MemoryRows

PREFIXES = [bytes([number]) * PREFIX_BYTES for number in (1, 2)]
KEYS = [prefix + end for prefix in PREFIXES for end in (b"", b"a", b"b")]


def write(rows, values, written):
    rows.write(written)
    rows.commit()
    values.changed(written)


def computation(values, kind, key):
    if kind == "nested":
        return lambda rows: (
            rows.get(KEYS[0]),
            values.get(rows, ("scan", key), computation(values, "scan", key)),
        )
    return {
        "get": lambda rows: rows.get(key),
        "many": lambda rows: rows.get_many(iter([key, KEYS[-1]])),
        "scan": lambda rows: list(rows.scan(key, after(key[:PREFIX_BYTES]))),
        "wide": lambda rows: list(rows.scan(key, b"\xff")),
    }[kind]


WRITES = st.dictionaries(st.sampled_from(KEYS), st.sampled_from([None, b"1", b"2"]), max_size=2)
READS = st.tuples(st.sampled_from(["get", "many", "scan", "wide", "nested"]), st.sampled_from(KEYS))


@given(st.lists(READS, min_size=1, max_size=4), st.lists(WRITES, max_size=12), st.sampled_from([3, 100]))
def test_values_equal_their_computations(reads, writes, written_max):
    rows, values = MemoryRows(), DerivedValues(12 * VALUE_BYTES)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(derived_values, "WRITTEN_MAX", written_max)
        for written in writes:
            write(rows, values, written)
            for read in reads:
                expected = computation(DerivedValues(0), *read)(rows)
                assert values.get(rows, read, computation(values, *read)) == expected


def test_only_a_write_of_its_rows_or_a_new_stamp_computes_a_value_again():
    rows, values, calls = MemoryRows(), DerivedValues(1 << 20), []

    def read(stamp):
        values.get(rows, "name", lambda rows: calls.append(rows.get(KEYS[1])), stamp)

    read(1)
    write(rows, values, {KEYS[2]: b"another"})
    read(1)
    write(rows, values, {KEYS[1]: b"new"})
    read(1)
    read(1)
    read(2)
    assert calls == [None, b"new", b"new"]


def test_memory_is_limited():
    rows, values, calls = MemoryRows(), DerivedValues(100_000), []
    for name in (*range(20), 0):
        values.get(rows, name, calls.append, size=lambda _: 10_000)
    assert len(calls) == 21


class Counted:
    """A computation that reads one row, counts its calls, and can miss a row of another node."""

    def __init__(self, key, *, misses=False):
        self.key, self.misses, self.calls = key, misses, 0

    def __call__(self, rows):
        self.calls += 1
        exactness.guesses += self.misses
        return rows.get(self.key), exactness.is_guess


def test_a_run_that_has_guessed_keeps_only_values_that_have_missed_nothing(monkeypatch):
    monkeypatch.setattr(exactness, "attempt", 1)
    monkeypatch.setattr(exactness, "guesses", 1)
    rows, values = MemoryRows(), DerivedValues(12 * VALUE_BYTES)
    complete, incomplete = Counted(KEYS[0]), Counted(KEYS[0], misses=True)
    for _ in range(2):
        assert values.get(rows, "complete", complete) == (None, False)
        values.get(rows, "outer", lambda rows: values.get(rows, "incomplete", incomplete))
    assert (complete.calls, incomplete.calls, exactness.guesses) == (1, 2, 3)


def test_values_of_partitions_that_a_notice_has_overtaken_are_neither_used_nor_kept(monkeypatch):
    rows, values = MemoryRows(), DerivedValues(12 * VALUE_BYTES)
    known, new, other = Counted(KEYS[0]), Counted(KEYS[1]), Counted(KEYS[-1])
    values.get(rows, known, known)
    with monkeypatch.context() as patch:
        patch.setattr(exactness, "overtaken", frozenset([KEYS[0][:2]]))
        for computed in (known, new, other):
            values.get(rows, computed, computed)
    for computed in (known, new, other):
        values.get(rows, computed, computed)
    assert (known.calls, new.calls, other.calls) == (2, 2, 1)


def test_a_stage_is_kept_only_for_the_runs_of_one_request(monkeypatch):
    rows, values, computed = MemoryRows(), DerivedValues(12 * VALUE_BYTES), Counted(KEYS[0])
    for attempt, calls in ((0, 1), (0, 2), (1, 3), (1, 3), (2, 4)):
        monkeypatch.setattr(exactness, "attempt", attempt)
        values.stage(rows, "stage", computed)
        assert computed.calls == calls
    write(rows, values, {KEYS[0]: b"new"})
    assert values.stage(rows, "stage", computed) == (b"new", False)

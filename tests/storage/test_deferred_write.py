"""Deferred changes read like those of a write transaction."""

from hypothesis import given
from hypothesis import strategies as st

from storage.deferred_write import DeferredWrite
from storage.memory_rows import MemoryRows

KEYS = [bytes([number]) for number in range(8)]
keys = st.sampled_from(KEYS)
changes = st.dictionaries(keys, st.none() | st.binary(max_size=1))


@given(changes, st.lists(changes, max_size=3), keys, keys, st.booleans())
def test_reads_show_the_changes_on_top_of_the_commit(first, writes, start, stop, reverse):
    committed, expected = MemoryRows(), MemoryRows()
    committed.write(first)
    expected.write(first)
    deferred = DeferredWrite(committed)
    for rows in writes:
        deferred.write(rows)
        expected.write(rows)
    assert deferred.get_many(KEYS) == expected.get_many(KEYS)
    assert [*deferred.scan(start, stop, reverse=reverse)] == [*expected.scan(start, stop, reverse=reverse)]
    committed.write(deferred.changes)
    assert committed.get_many(KEYS) == expected.get_many(KEYS)

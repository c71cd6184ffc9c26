"""A page of grouped notifications takes few rounds of fetches, however many days and people it covers."""

import itertools

import pytest

from cluster.row_cache.history import History
from cluster.row_cache.reading import Reading
from cluster.row_cache.snapshot import PartialSnapshot
from node.features.notifications import groups
from node.social.keys import FollowerListKey
from node.social.records import FOLLOWER_LIST, EdgeEnd
from storage.ids import EPOCH_MS, compose
from storage.memory_rows import MemoryRows
from storage.rows import Overlay

READER = compose(5, 3, 1)


@pytest.mark.parametrize("per_day", [1, 20, 200])
def test_the_followers_of_a_month_are_fetched_in_few_rounds(per_day):
    stored = Overlay(MemoryRows())
    for day, number in itertools.product(range(1, 41), range(per_day)):
        at_ms = (EPOCH_MS // groups.DAY_MS + day) * groups.DAY_MS + number - EPOCH_MS
        FOLLOWER_LIST.put(stored, FollowerListKey(READER, compose(at_ms, 3, 0)), EdgeEnd(number + 1))
    stored.flush()
    reading = Reading({}, lambda _: False)
    rows = PartialSnapshot(None, frozenset([3]), reading, lambda _: None)
    for _ in range(3):
        list(itertools.islice(groups._candidates(rows, READER, 1 << 62, 0), 31))
        for wanted in reading.wanted():
            reading.add(wanted, History().answer(stored, wanted, 1 << 20))
    entries = list(itertools.islice(groups._candidates(rows, READER, 1 << 62, 0), 31))
    assert ([entry.events for entry in entries], reading.wanted()) == ([per_day] * 31, [])

"""Readers see one moment of a partition, while notices are lost and overtake answers."""

import random

import pytest

from cluster.partition.keys import HEADS, HEADS_PARTITION, Head, HeadKey
from cluster.peers.row_messages import Found, Notice, Wanted
from cluster.row_cache.copies import Copies, Copy
from cluster.row_cache.exactness import Guessed
from cluster.row_cache.history import History
from cluster.row_cache.reading import Reading
from cluster.row_cache.snapshot import PartialSnapshot
from storage.memory_rows import MemoryRows
from storage.rows import Overlay

KEYS = [bytes((0, 1, kind, number)) for kind in (0x06, 0x40) for number in range(60)]
CACHE_BYTES = 9000


class World:
    """A holder with every moment of partition 1, and the copy of another node."""

    def __init__(self, seed):
        self.chance, self.rows, self.moments = random.Random(seed), {}, [None]
        self.history, self.copies = History(lambda key: key[3] % 3 == 0), Copies(CACHE_BYTES)
        self.copies[1], self.announced, self.fetches = Copy(), 0, 0
        self.history.begin(1, 0)
        self.write(200)

    def write(self, count):
        index, changed = len(self.moments), self.chance.choices(KEYS, k=count)
        self.rows |= {key: b"%d" % index if self.chance.random() < 0.7 else None for key in changed}
        moment = Overlay(MemoryRows())
        for key, value in self.rows.items():
            if value:
                moment.put(key, value)
        HEADS.put(moment, HeadKey(HEADS_PARTITION, 1), Head(applied=index))
        self.moments.append(moment)
        self.history.committed({1: index}, changed, ())

    def go_on(self):
        if self.chance.random() < 0.3:
            self.write(2)
        if self.chance.random() < 0.3:
            self.advance(
                self.history.notice(self.moments[-1], 1, self.announced), is_lost=self.chance.random() < 0.1
            )
            self.announced = len(self.moments) - 1

    def advance(self, notice, is_lost=False):
        if notice and not is_lost and notice.index > self.copies[1].index:
            self.copies.advance(notice)

    def reading(self):
        def fetch(reading):
            (wanted,) = reading.wanted()
            self.fetches += 1
            found = self.history.answer(
                self.moments[wanted.index or -1], wanted, self.chance.choice((10, 9999))
            )
            self.go_on()
            self.advance(found.notice)
            self.copies.add(wanted, found)
            reading.add(wanted, found)
            reading.index = found.index
            return True

        reading = Reading(self.copies, fetch)
        reading.index = self.copies[1].index
        return reading


@pytest.mark.parametrize("seed", range(5))
def test_every_read_shows_the_moment_of_its_first_one(seed):
    world, reads = World(seed), 0
    for _ in range(150):
        world.go_on()
        reading = world.reading()
        for _ in range(3):
            keys, values, reverse = (
                sorted(world.chance.sample(KEYS[50:80], 2)),
                {},
                world.chance.random() < 0.5,
            )
            reading.get_many([(1, key) for key in keys], values)
            scanned = list(reading.scan(1, *keys, reverse))
            moment = world.moments[reading.index]
            assert values == moment.get_many(keys)
            assert scanned == list(moment.scan(*keys, reverse=reverse))
            reads += 2
            world.go_on()
        copy = world.copies[1]
        assert copy.bytes <= CACHE_BYTES
        assert all(world.moments[copy.index].get(key) == value for key, (value, _) in copy.rows.items())
    assert 0 < world.fetches < 2 * reads


def test_a_change_of_one_list_leaves_the_other_lists_of_its_piece_known():
    owner = bytes((0, 1, 0x40)) + bytes(8)
    first, second, third = (owner + bytes((kind, 7)) for kind in (1, 2, 3))
    copy = Copy(5)
    piece = owner + b"\x01", owner + b"\x04", [(first, b"a"), (second, b"b")]
    copy.add(Wanted(1, 5), Found(5, pieces=[piece]), is_shared=True)
    assert [copy.find(key) for key in (first, second, third)] == [(b"a", 5), (b"b", 5), (None, 5)]
    assert copy.find(owner) is copy.find(owner + b"\x04") is None
    copy.advance(Notice(1, 5, 6, 0, written=[owner + bytes((2, 8))]))
    assert [copy.find(key) for key in (first, second, third)] == [(b"a", 5), None, (None, 5)]


def test_neighbours_come_only_on_request_and_from_the_same_partition():
    world = World(0)
    key = next(key for key in KEYS[60:] if world.rows.get(key))
    near, elsewhere = (KEYS[60], KEYS[70], False, 99), (b"\0\2\x40", b"\0\2\x41", False, 99)
    world.history.neighbours = lambda _key, _value: [elsewhere, near]
    plain, with_neighbours = (
        world.history.answer(world.moments[1], Wanted(1, 1, [key]), 9999, with_neighbours=wish).pieces
        for wish in (False, True)
    )
    assert (plain, with_neighbours) == ([], [(*near[:2], list(world.moments[1].scan(*near[:2])))])


def test_a_run_that_has_guessed_begins_no_walk_through_the_partitions():
    def snapshot():
        return PartialSnapshot(None, frozenset((1, 2)), Reading({}, lambda _: False), lambda _: None)

    walking, guessing = snapshot(), snapshot()
    tables = [(bytes((0, partition, 0x21)), bytes((0, partition, 0x22))) for partition in (1, 2)]
    assert [row for table in tables for row in walking.scan(*table)] == []
    assert len(walking.reading.wanted()) == 2
    assert guessing.get(KEYS[-1]) is None
    with pytest.raises(Guessed):
        guessing.scan(*tables[0])

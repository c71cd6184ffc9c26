"""The packed index of followed users, compared with a set: complete, without gaps, and in packs of limited
size."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from node.features.follows import following_index
from node.social.records import FOLLOWING_PACKS
from storage.memory_rows import MemoryRows
from storage.rows import Overlay

VIEWER = 7 << 10


def sizes(rows):
    return [len(following_index.unpack(pack)) for _, pack in FOLLOWING_PACKS.scan(rows, VIEWER)]


def test_a_pack_is_filled_before_the_next_one_begins():
    rows = Overlay(MemoryRows())
    for author in range(501):
        following_index.add(rows, VIEWER, author, author)
    assert sizes(rows) == [250, 250, 1]
    assert following_index.read(rows, VIEWER) == list(range(501))


def test_the_last_author_takes_the_place_of_a_removed_one():
    rows = Overlay(MemoryRows())
    for author in range(251):
        following_index.add(rows, VIEWER, author, author)
    following_index.remove(rows, VIEWER, 3, 251)
    assert sizes(rows) == [250]
    assert following_index.read(rows, VIEWER)[3] == 250


def test_removing_an_unknown_author_raises():
    rows = Overlay(MemoryRows())
    following_index.add(rows, VIEWER, 1, 0)
    with pytest.raises(AssertionError, match="none of the packs"):
        following_index.remove(rows, VIEWER, 2, 1)


@given(st.lists(st.integers(0, 40)), st.integers(1, 7))
def test_the_packs_contain_the_same_authors_as_a_set(toggles, pack_size):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(following_index, "PACK_AUTHORS_MAX", pack_size)
        rows, model = Overlay(MemoryRows()), set()
        for author in toggles:
            if author in model:
                following_index.remove(rows, VIEWER, author, len(model))
                model.remove(author)
            else:
                following_index.add(rows, VIEWER, author, len(model))
                model.add(author)
            found = following_index.read(rows, VIEWER)
            assert sorted(found) == sorted(model)
            assert sizes(rows)[:-1] == [pack_size] * (len(sizes(rows)) - 1)
        following_index.clear(rows, VIEWER)
        assert following_index.read(rows, VIEWER) == []

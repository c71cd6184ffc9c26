"""The check of a whole shard, and recovery from what it finds."""

import random
from contextlib import closing

import pytest

from storage.records import is_intact
from storage.shard import Shard
from storage.shard_check import check, copy_rows
from storage.shard_meta import replace_meta_page
from tests.storage.lmdb_pages import NODE, PAGE, TRANSACTION_AT, Pages
from tests.storage.test_read_check import record


@pytest.fixture
def rows():
    dice = random.Random(3)
    keys = (b"\0\1\x40" + dice.randbytes(9) for _ in range(1500))
    return {key: record(key, b"\1" + dice.randbytes(40)) for key in keys}


@pytest.fixture
def path(tmp_path, rows):
    """A shard with a history, so some of its pages are free."""
    ordered = sorted(rows)
    with closing(Shard(tmp_path / "shard")) as shard:
        for start in range(0, len(ordered), 300):
            transaction = shard.begin()
            transaction.write({key: rows[key] for key in ordered[start : start + 300]})
            transaction.commit()
    return tmp_path / "shard"


def read(path):
    with closing(Shard(path)) as shard, shard.reading() as reader:
        return dict(reader.scan(b"", b"\xff" * 8))


def test_an_intact_shard_has_no_findings(path, rows):
    found = check(path)
    assert (found.rows, found.finding, found.is_usable) == (len(rows), "", True)


@pytest.mark.slow
def test_damaged_branch_pages_lose_no_record(path, rows, tmp_path):
    Pages(path).change_separators()
    found = check(path)
    assert "lookups miss records" in found.finding and found.is_complete
    with closing(Shard(tmp_path / "copy")) as copy:
        copy_rows(path, copy)
    assert not check(tmp_path / "copy").finding and read(tmp_path / "copy") == rows


def test_a_wrong_counter_loses_no_record(path):
    pages = Pages(path)
    pages.flip(pages.meta, 120, 0)  # the number of records
    assert check(path).is_complete


def test_an_old_version_of_a_page_is_found(path):
    """It has as many records as the new version, in order, and each matches its checksum."""
    pages = Pages(path)
    leaf = pages.leaves[0]
    with closing(Shard(path)) as shard:
        with shard.reading() as reader:
            key, value = next(iter(reader.scan(b"", b"\xff" * 8)))
        transaction = shard.begin()
        transaction.write({key: record(key, value[4:-1] + b"!")})
        transaction.commit()
    pages = Pages(path)
    assert leaf not in pages.leaves
    pages.exchange_child(pages.branches[0], 0, leaf)
    found = check(path)
    assert "in the freeDB" in found.structure and not found.is_complete and not found.is_usable


def test_a_page_that_kills_its_reader_is_reported(path):
    pages = Pages(path)
    pages.zero(pages.leaves[4])
    found = check(path)
    assert f"page {pages.leaves[4]} " in found.structure and not found.is_usable


@pytest.mark.slow
def test_a_damaged_record_leaves_the_others_usable(path, rows):
    pages = Pages(path)
    leaf = pages.leaves[4]
    pages.flip(leaf, pages.nodes(leaf)[2] + NODE.size + 20, 3)  # in the value
    found = check(path)
    assert (found.records_damaged, found.structure, found.is_usable) == (1, "", True)
    pages.flip(leaf, pages.nodes(leaf)[3] + NODE.size + 3, 7)  # in the key
    found = check(path)
    assert (found.records_damaged, found.is_complete, found.is_usable) == (2, False, True)
    assert sum(not is_intact(key, value) for key, value in read(path).items()) == 2


@pytest.mark.slow
@pytest.mark.parametrize("at", [16, 44, 94, 128, 142])  # magic, flags, depth, root, last page
def test_a_damaged_meta_page_is_replaced(path, rows, at):
    pages = Pages(path)
    pages.flip(pages.meta, at, 5)
    assert check(path).finding
    assert replace_meta_page(path, lambda: not check(path).finding)
    there = read(path)
    assert there == {key: rows[key] for key in there} and len(there) >= len(rows) - 300  # one commit less


@pytest.mark.slow
def test_a_file_is_unchanged_if_no_meta_page_helps(path):
    pages = Pages(path)
    for leaf in pages.leaves:
        pages.zero(leaf)
    before = pages.path.read_bytes()
    assert not replace_meta_page(path, lambda: not check(path).finding)
    assert pages.path.read_bytes() == before
    assert TRANSACTION_AT < PAGE

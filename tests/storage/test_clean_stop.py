"""The mark of a clean stop is valid for one start, and only while nothing has touched the shards."""

import shutil

import pytest

from storage import clean_stop
from storage.directory import DataDirectory


def takes(data):
    with DataDirectory.open(data, now=0) as directory:
        return clean_stop.take(directory)


@pytest.fixture
def data(tmp_path):
    with DataDirectory.open(tmp_path / "node", now=0) as directory:
        (directory.shards / "00").mkdir()
        (directory.shards / "00" / "data.mdb").write_bytes(b"rows")
        clean_stop.mark(directory)
    return directory.path


def test_the_mark_is_valid_once(data):
    assert clean_stop.is_marked(data) and takes(data)
    assert not clean_stop.is_marked(data) and not takes(data)


@pytest.mark.parametrize(
    "change",
    [
        lambda data: (data / "shards" / "00" / "data.mdb").write_bytes(b"ROWS"),
        lambda data: (data / "shards" / "00" / "data.mdb").unlink(),
        lambda data: (data / clean_stop.STOPPED).write_bytes(b"\xff"),
        lambda data: DataDirectory.open(data, now=0).close(),  # a version that does not know the mark
    ],
)
def test_a_change_makes_the_mark_invalid(data, change):
    change(data)
    assert not takes(data)


def test_a_copy_is_not_marked(data, tmp_path):
    assert not takes(shutil.copytree(data, tmp_path / "copy"))

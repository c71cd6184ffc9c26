"""A data directory notices that it was copied, but not that it was renamed."""

import shutil

import pytest

from storage import clean_stop, origin
from storage.directory import ORIGIN, DataDirectory


@pytest.fixture
def data(tmp_path, monkeypatch):
    monkeypatch.setattr(origin, "MACHINE_ID", tmp_path / "machine-id")
    monkeypatch.setattr(origin, "INTERFACES", tmp_path / "net")
    with DataDirectory.open(tmp_path / "data", now=0) as directory:
        (directory.shards / "00").mkdir()
        (directory.shards / "00/data.mdb").touch()
        clean_stop.mark(directory)
    return directory.path


def become_machine(folder, machine_id, **cards):
    (folder / "machine-id").write_text(machine_id)
    shutil.rmtree(folder / "net", ignore_errors=True)
    for name, address in cards.items():
        (folder / "net" / name / ("device" if name.startswith("eth") else "virtual")).mkdir(parents=True)
        (folder / "net" / name / "address").write_text(address)
        (folder / "net" / name / "addr_assign_type").write_text("0\n")


@pytest.mark.parametrize("is_of_earlier_version", [False, True])
def test_a_copy_stays_one_until_that_is_settled(data, is_of_earlier_version):
    if not is_of_earlier_version:
        origin.load(data)
        (data / clean_stop.STOPPED).unlink()
    copy = shutil.copytree(data, data.with_name("copy"))
    assert [origin.load(copy).pending for _ in range(2)] == [origin.COPIED] * 2
    assert origin.load(data).pending == ""
    assert origin.load(data.rename(data.with_name("renamed"))).pending == ""


@pytest.mark.parametrize(
    ("machine_id", "cards", "pending"),
    [
        ("b", {"eth0": "1"}, origin.CLONED),
        ("a", {"eth0": "2", "veth": "9"}, origin.CLONED),
        ("a", {"eth0": "2", "eth1": "1"}, ""),
        ("", {"veth": "8"}, ""),  # a container
    ],
)
def test_a_cloned_machine_is_noticed(data, machine_id, cards, pending):
    become_machine(data.parent, "a", eth0="1", veth="9")
    origin.load(data)
    become_machine(data.parent, machine_id, **cards)
    assert origin.load(data).pending == pending


@pytest.mark.parametrize("cause", ["compaction", "a file system without lasting inodes"])
def test_an_earlier_version_s_directory_is_no_copy_only_because_of_other_inodes(data, monkeypatch, cause):
    (data / "new").write_bytes(b"rows" if cause == "compaction" else b"")
    (data / "new").rename(data / "shards/00/data.mdb")
    if cause != "compaction":
        monkeypatch.setattr(origin, "file_system_type", lambda _: "fuse.mergerfs")
    assert origin.load(data).pending == ""


def test_a_damaged_file_is_replaced(data):
    (data / ORIGIN).write_text("{")
    assert origin.load(data).pending == "" and origin.load(data).place

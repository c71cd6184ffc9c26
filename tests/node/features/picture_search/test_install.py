"""`heliograph picture-search install --from` installs all of the model or nothing."""

import json
import os
import shutil
import sys

import pytest
from msgspec.structs import replace

from bench.content.tiny_model import write_tiny_model
from cli.operator.setup.changes import Folder, User
from node.features.picture_search.model.files import MANIFEST, installed_model, model_folder
from node.features.picture_search.model.installer import InstallFailed, install
from node.features.picture_search.model.reference import least_cosine
from node.features.picture_search.model.release import WEIGHTS
from storage.directory import PICTURE_SEARCH, DataDirectory
from tests.crash.disks import MIB, fill, tmpfs


def entries(data):
    return os.listdir(data / PICTURE_SEARCH)


@pytest.mark.slow
def test_the_model_is_installed_once_and_removed_while_a_node_has_the_directory(
    command, source, data, release
):
    with DataDirectory.open(data, now=0):
        assert installed_model(data) is None
        first = command("install", "--from", source, "--json")
        assert json.loads(first.stdout)["changed"]
        assert first.stderr.splitlines() == ["verifying", "converting", "checking the results"]
        assert "already installed" in command("install", "--from", source).stderr
        assert entries(data) == ["model"] and installed_model(data).revision == release.revision
        assert least_cosine(model_folder(data), release.reference) > 0.99
        assert "was removed" in command("remove").stderr and entries(data) == []
        assert "no model" in command("remove").stderr


@pytest.mark.slow
def test_a_node_starts_in_a_directory_that_has_only_the_model(command, source, data):
    assert "no node has run" in command("install", "--from", source).stderr
    assert "give the folder" in Folder(data, "node.json").difference(User(4321, 4321))
    with DataDirectory.open(data, now=0):
        assert installed_model(data)


def test_nothing_is_installed_in_the_wrong_place(command, source, data, tmp_path, monkeypatch):
    assert "not a data directory" in command("install", "--from", source, "--data", source).stderr
    data.mkdir()
    (data / PICTURE_SEARCH).symlink_to(source)
    assert "is a link" in command("install", "--from", source).stderr
    monkeypatch.delenv("HELIOGRAPH_DATA")
    monkeypatch.setenv("HELIOGRAPH_ROOT", str(tmp_path))
    monkeypatch.chdir(source)
    assert "--data" in command("install", "--from", source).stderr
    assert not any(path.is_dir() for path in source.iterdir())


@pytest.mark.slow
@pytest.mark.parametrize("depth", range(5))
def test_the_files_are_found_in_the_cache_of_the_hubs_client(command, source, release, tmp_path, depth):
    snapshot = tmp_path / "hub/models--example--tiny/snapshots" / release.revision
    shutil.copytree(source, snapshot, copy_function=os.symlink)
    assert command("install", "--from", (snapshot / WEIGHTS).parents[depth]).exit_code == 0


FAULTS = {
    "is missing": lambda path: path.unlink(),
    "Git LFS": lambda path: path.write_text("version https://git-lfs.github.com/spec/v1\n"),
    "has 5,000 bytes": lambda path: os.truncate(path, 5000),
    "wrong checksum": lambda path: path.write_bytes(path.read_bytes()[:-4] + bytes(4)),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_wrong_file_is_named(command, source, data, fault):
    FAULTS[fault](source / WEIGHTS)
    result = command("install", "--from", source)
    assert result.exit_code == 1 and fault in result.stderr and WEIGHTS in result.stderr
    assert entries(data) == []


@pytest.mark.slow
@pytest.mark.parametrize("name", [MANIFEST, "vision.bin"])
@pytest.mark.parametrize("fault", ["is missing", "wrong checksum"])
def test_a_damaged_model_is_replaced(command, source, data, name, fault):
    command("install", "--from", source)
    path = model_folder(data) / name
    intact = path.read_bytes()
    FAULTS[fault](path)
    assert "now installed" in command("install", "--from", source).stderr
    assert path.read_bytes() == intact and entries(data) == ["model"]


@pytest.mark.slow
@pytest.mark.parametrize("step", ["verifying", "converting", "checking the results"])
def test_an_interruption_keeps_the_earlier_model(command, source, data, release, tmp_path, step):
    def begin(name, _total_bytes):
        assert "another command" in command("remove").stderr
        if name == step:
            raise KeyboardInterrupt
        return lambda _: None

    command("install", "--from", source)
    newer = write_tiny_model(tmp_path / "newer", seed=1)
    with pytest.raises(KeyboardInterrupt):
        install(data, newer, tmp_path / "newer", begin, reserve_bytes=0)
    assert entries(data) == ["model"] and least_cosine(model_folder(data), release.reference) > 0.99


@pytest.mark.slow
def test_a_model_with_wrong_results_is_not_installed(source, data, release, tmp_path):
    expecting_others = replace(release, reference=write_tiny_model(tmp_path / "other", seed=1).reference)
    with pytest.raises(InstallFailed, match="wrong results"):
        install(data, expecting_others, source, lambda *_: lambda _: None, reserve_bytes=0)
    assert entries(data) == []


def test_the_reserve_of_the_service_stays_free(command, source, data, tmp_path, monkeypatch):
    unit, config = tmp_path / "etc/systemd/system/heliograph.service", tmp_path / "etc/heliograph.toml"
    unit.parent.mkdir(parents=True)
    unit.write_text(f"ExecStart=heliograph node run --data {data} --config {config}\n")
    config.write_text(f"[storage]\nreserve_bytes = {1 << 60}\n")
    monkeypatch.setenv("HELIOGRAPH_ROOT", str(tmp_path))
    monkeypatch.delenv("HELIOGRAPH_STORAGE_RESERVE_BYTES")
    assert "free some space" in command("install", "--from", source).stderr
    assert entries(data) == []


@pytest.mark.parametrize("free_bytes", [4096, MIB // 4, MIB])
def test_a_disk_that_fills_meanwhile_keeps_nothing(command, source, data, release, monkeypatch, free_bytes):
    monkeypatch.setattr("cli.operator.picture_search.SIGLIP", replace(release, converted_bytes=0))
    with tmpfs(data, free_bytes):
        result = command("install", "--from", source)
        assert result.exit_code == 1 and "is full" in result.stderr and entries(data) == []


@pytest.mark.slow
def test_the_model_is_removed_from_a_full_disk(command, source, data):
    with tmpfs(data, 4 * MIB):
        command("install", "--from", source)
        fill(data / "reserve")
        assert "was removed" in command("remove").stderr and entries(data) == []


def test_removing_a_linked_model_keeps_its_files(command, source, data):
    (data / PICTURE_SEARCH).mkdir(parents=True)
    model_folder(data).symlink_to(source)
    assert command("remove").exit_code == 0 and entries(data) == [] and (source / WEIGHTS).exists()


@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.parametrize("below", [".", "new"])
def test_root_installs_for_the_owner_of_the_directory(command, source, data, below):
    data.mkdir()
    os.chown(data, 4321, 4321)
    assert command("install", "--from", source, "--data", data / below).exit_code == 0
    assert {path.stat().st_uid for path in data.rglob("*")} == {4321}


def test_missing_packages_are_named_with_the_command_that_adds_them(command, source, data, monkeypatch):
    monkeypatch.setitem(sys.modules, "sentencepiece", None)
    for name in ("reference", "encoders"):
        monkeypatch.delitem(sys.modules, f"node.features.picture_search.model.{name}")
    result = command("install", "--from", source)
    assert (
        result.exit_code == 1
        and "import of sentencepiece" in result.stderr
        and "pip install" in result.stderr
    )
    assert not data.exists()


@pytest.mark.parametrize("name", ["model", "unfinished", "other"])
def test_the_operators_own_files_are_never_deleted(command, source, data, name):
    own = shutil.copytree(source, data / PICTURE_SEARCH / name)
    for words in (["install", "--from", own], ["install", "--from", source], ["remove"]):
        assert "move it elsewhere" in command(*words).stderr
    assert (own / WEIGHTS).exists()

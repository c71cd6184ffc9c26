"""Machines and builds of Python that lack something, and operators who use `sudo`."""

import os
import sqlite3
import subprocess

import pytest
import trio

from tests.cli.live import HELIOGRAPH
from tests.node.node_fixture import large_picture, running
from tests.node.operations.maintenance.test_keys import heliograph

NOBODY = 65534


@pytest.mark.slow
async def test_photos_are_posted_and_served_by_a_python_with_few_system_calls(tmp_path, monkeypatch):
    for name in ("memfd_create", "pidfd_open", "RWF_NOWAIT", "splice"):
        monkeypatch.delattr(os, name, raising=False)
    async with running(tmp_path / "node", "http.processes=2") as node:
        ada, photo = await node.sign_up("ada"), large_picture(3 << 20)
        post = await ada.post_photo(photo)
        assert (await node.http.get(post["photo_url"])).status_code == 200
        original = await ada.ask("GET", post["media"][0]["urls"]["original"])
        assert original.content == photo
        assert original.headers["X-Accel-Buffering"] == "no"  # nginx would end downloads after 1 GiB


async def test_an_old_sqlite_is_named_and_disables_only_the_search(tmp_path, monkeypatch):
    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 34, 1))
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        assert "SQLite 3.35" in (await node.admin.get("/v1/admin/status")).json()["search_index"]
        assert (await ada.ask("GET", "/v1/search", params={"q": "ada"})).status_code in (200, 503)


@pytest.mark.slow
async def test_offline_commands_need_little_address_space(tmp_path):
    async with running(tmp_path / "node") as node:
        await node.sign_up("ada")

    # Not with `preexec_fn`, which can deadlock in a process that has threads.
    limited = ["sh", "-c", f'ulimit -v {16 << 20} && exec "$@"', "sh"]  # KiB
    for command in ("check", "compact"):
        words = [*limited, *HELIOGRAPH, "node", command, "--data", str(node.data)]
        with trio.fail_after(60):
            done = await trio.run_process(words, stdout=subprocess.DEVNULL, check=False)
        assert done.returncode == 0, command


@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can work in the directory of another user")
async def test_root_leaves_no_files_that_the_service_cannot_open(tmp_path):
    async with running(tmp_path / "node") as node:
        await node.sign_up("ada")
    for path in (node.data, *node.data.rglob("*")):
        os.chown(path, NOBODY, NOBODY)
    (tmp_path / "of root").touch()
    (node.data / "quarantine" / "link").symlink_to(tmp_path / "of root")
    heliograph("node", "compact", "--data", node.data)
    assert {path.lstat().st_uid for path in node.data.rglob("*")} == {NOBODY}
    assert (tmp_path / "of root").stat().st_uid == 0

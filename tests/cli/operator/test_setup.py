"""`heliograph setup`, below a folder in place of the machine's root."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.client.installed_service import CONFIG, UNIT, USUAL_DATA
from cli.client.output import Failure
from cli.main import COMMANDS, main
from cli.operator.setup import systemd
from cli.operator.setup.recipients import RECIPIENTS
from node.operations.maintenance.deployment import SERVICE, deployment_of
from node.runtime.settings import Settings
from node.runtime.settings_sources import FILE_SETTINGS, describe, load
from storage import origin
from storage.directory import DataDirectory
from tests.cli.operator import systemctl
from tests.node.mail_server import mail_server

needs_root = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("systemd-sysusers"), reason="needs root and the package systemd"
)
MAIL = (
    "--mail-user",
    "photos",
    "--mail-password-file",
    "-",
    "--set",
    "http.public_url=http://photos.example",
)


def typed(variables, *words, stdin=None, code=0):
    result = CliRunner().invoke(
        main, list(map(str, words)), input=stdin, env=variables, catch_exceptions=False
    )
    assert result.exit_code == code, result.output
    return result


@pytest.fixture
def no_systemd(tmp_path):
    return {"PATH": str(tmp_path), "HELIOGRAPH_ROOT": str(tmp_path)}


@pytest.fixture
def server():
    """A root with a space in its name, which other users can enter, and its variables."""
    with tempfile.TemporaryDirectory(prefix="a server ") as folder:
        root = Path(folder)
        for step in (root, *root.parents):
            if step == root or ".test-data" in step.parts:
                step.chmod(step.stat().st_mode | 0o011)
        yield root, systemctl.install(root / "bin", root) | {"PYTHONPATH": str(Path(__file__).parents[3])}
        systemctl.stop(root)


@pytest.fixture
def mail():
    with mail_server("sesame") as server:
        yield *MAIL, "--mail-server", f"127.0.0.1:{server.port}", "--set", "mail.security=none"


def test_without_systemd_it_writes_the_settings_and_prints_the_command(tmp_path, no_systemd, mail):
    config = tmp_path / "etc/heliograph.toml"
    config.parent.mkdir()
    config.write_bytes("# Mine.\r\n[mail]\r\nsender = 'a@example.org'  # for now\r\n".encode("utf-16"))
    words = ("setup", "--yes", *mail, "--backups", tmp_path / "copies", "--set", "backup.keep=3")
    first = typed(no_systemd, *words, stdin="sesame\r\n")
    assert "No service is installed" in first.stderr and "+keep = 3" in first.stderr
    assert f"node run --data {tmp_path}/var/lib/heliograph --config {config}" in first.stdout
    assert config.read_text().startswith("# Mine.\n[mail]\nsender = 'a@example.org'  # for now\n")
    settings = tomllib.loads(config.read_text())
    password, passphrase = (
        Path(settings["mail"]["password_file"]),
        Path(settings["backup"]["passphrase_file"]),
    )
    assert settings["accounts"]["admin_first"]
    assert password.read_text() == "sesame\n" and "sesame" not in first.output
    assert {path.stat().st_mode & 0o777 for path in (password, passphrase)} == {0o600}
    assert first.output.count(passphrase.read_text()) == 1

    second = typed(no_systemd, *words, stdin="sesame\n")
    assert "Nothing to change" in second.stderr and passphrase.read_text() not in second.output

    words = ("setup", "--dry-run", "--no-trials", "--mail-server", "localhost:465", "--mail-user", "none")
    assert '+security = "tls"' in typed(no_systemd, *words).stderr


def test_a_dry_run_changes_nothing_and_shows_no_passphrase(tmp_path, no_systemd):
    result = json.loads(typed(no_systemd, "setup", "--dry-run", "--json", "--backups", tmp_path / "b").stdout)
    assert result["changes"] and not result["applied"] and not result["backup_passphrase"]
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        ((), "no terminal"),
        (("--yes", "--set", "http.prot=1"), "did you mean http.port"),
        (("--yes", "--mail-server", "smtp://x"), "HOST:PORT"),
        (("--yes", "--mail-user", "ann"), "need --mail-server"),
        (("--yes", "--mail-server", "localhost", "--mail-user", "ann"), "--mail-password-file"),
        (("--yes", "--data", "d", "--backups", "d/b"), "would be lost with it"),
        (("--yes", "--set", "mail.oauth_file=missing"), "is not a file"),
    ],
)
def test_wrong_answers_change_nothing(tmp_path, no_systemd, monkeypatch, words, cause):
    monkeypatch.chdir(tmp_path)
    assert cause in typed(no_systemd, "setup", *words, code=2).stderr
    assert list(tmp_path.iterdir()) == []


def test_the_unit_shows_the_service_its_folders_in_homes():
    unit = systemd.unit(
        ["/root/venv/bin/x"], [Path("/home/a b"), Path("/srv/c")], [Path("/root/venv"), Path("/usr")]
    )
    assert '\nReadWritePaths=/srv/c\nBindPaths="/home/a b"\nBindReadOnlyPaths=/root/venv\n' in unit


def test_every_setting_that_names_a_file_is_known():
    named = {
        row.key for row in describe(Settings()) if row.value == "" and re.search(r"\bfile\b", row.meaning)
    }
    assert set(FILE_SETTINGS) == named - {"http.purge_url"}
    secrets = {key for key in FILE_SETTINGS if key.endswith("_file")}
    assert secrets - set(RECIPIENTS) == {"backup.passphrase_file"}  # which goes to no server


def test_no_folder_is_created_below_a_disk_that_is_not_mounted(tmp_path, no_systemd):
    disk = tmp_path / "mnt/backup disk"
    disk.mkdir(parents=True)
    typed(no_systemd, "setup", "--yes", "--backups", disk / "backups")
    (tmp_path / "var/lib/heliograph/node.json").touch()
    (disk / "backups").rmdir()
    assert "warning: backup.destination: no disk is mounted" in typed(no_systemd, "setup", "--yes").stderr
    replacing = ("setup", "--yes", "--backup-passphrase-file", "-")
    assert "cannot be tried" in typed(no_systemd, *replacing, stdin="another passphrase", code=1).stderr
    (tmp_path / "etc/fstab").write_text(f"# disks\n\nUUID=1 {tmp_path}/mnt/backup\\040disk ext4 nofail 0 2\n")
    for option in ("--backups", "--data"):
        assert (
            "no disk is mounted" in typed(no_systemd, "setup", "--yes", option, disk / "new", code=2).stderr
        )
    assert list(disk.iterdir()) == []


@needs_root
@pytest.mark.slow
def test_the_service_reads_its_secrets_and_starts_without_its_backup_disk(server):
    root, variables = server
    disk, secrets = root / "mnt/backup-disk", root / "etc/heliograph"
    disk.mkdir(parents=True)
    secrets.mkdir(0o700, parents=True)
    for name, text in (("cdn", "Authorization: Bearer 1"), ("passphrase", "a long passphrase"), ("key", "")):
        (secrets / name).touch(0o600)
        (secrets / name).write_text(text)
    (root / "etc/heliograph.toml").write_text(
        f'[http]\nport = 0\nconnections_max = 70000\nmedia_url = "https://cdn.club.test"\n'
        f'purge_header_file = "{secrets}/cdn"\n[admin]\nport = 0\n'
        f'[storage]\nold_bucket_key_file = "{secrets}/key"\n'
        f'[backup]\ndestination = "{disk}/backups"\npassphrase_file = "{secrets}/passphrase"\n'
    )
    (root / "bin/systemctl").write_text("#!/bin/sh\n[ $1 = is-system-running ]\n")  # no node is needed
    assert "systemctl daemon-reload" in typed(variables, "setup", "--yes", code=1).stderr
    for name in ("cdn", "key"):
        systemd.require_access(secrets / name, systemd.find_user(root))
        assert (secrets / name).stat().st_mode & 0o777 == 0o600
    unit = (root / UNIT).read_text()
    assert f'"-{disk}/backups"' in unit and f'\nRequiresMountsFor="{root}/var/lib/heliograph"\n' in unit
    assert "\nLimitNOFILE=80512\n" in unit
    assert deployment_of(load(config=root / "etc/heliograph.toml", environment={})) is SERVICE

    (disk / "backups").rmdir()
    assert "Nothing to change" in typed(variables, "setup", "--dry-run").stderr


@pytest.mark.slow
def test_the_settings_bring_the_data_folder_to_a_new_machine(tmp_path, no_systemd):
    data, new = tmp_path / "my photos", tmp_path / "new"
    typed(no_systemd, "setup", "--yes", "--data", data)
    shutil.copytree(tmp_path / "etc", new / "etc")
    moved = no_systemd | {"HELIOGRAPH_ROOT": str(new)}
    data.rmdir()
    assert f"its data is not in {data}" in typed(moved, "setup", "--yes", code=2).stderr and not data.exists()
    with DataDirectory.open(data, now=0):
        words = [sys.executable, "-m", "tests.crash.heliograph", "node", "run", "--config", new / CONFIG]
        assert str(data) in subprocess.run(words, capture_output=True, text=True, timeout=60).stderr  # in use
    typed(moved, "node", "adopt")
    assert origin.load(data).pending == origin.ADOPTED
    assert json.loads(typed(moved, "setup", "--yes", "--json").stdout)["data"] == str(data)


@needs_root
@pytest.mark.slow
def test_the_service_starts_no_empty_site_with_the_settings_of_an_existing_one(server):
    root, variables = server
    (root / "bin/systemctl").write_text("#!/bin/sh\n[ $1 = is-system-running -o $1 = stop ]\n")
    for folder in ("etc", USUAL_DATA):
        (root / folder).mkdir(parents=True)
    (root / CONFIG).write_text("[accounts]\nadmin_first = true\n")  # an earlier version names no folder
    assert "name its folder with --data" in typed(variables, "setup", "--yes", code=2).stderr
    assert not (root / UNIT).exists()
    for words in (("--data", root / USUAL_DATA, "--backups", root / "backups"), ()):
        assert "systemctl daemon-reload" in typed(variables, "setup", "--yes", *words, code=1).stderr
    (root / "backups/keys.json").touch()  # the site has run, and a restore into its emptied folder has failed
    assert "restore it there" in typed(variables, "setup", "--yes", "--no-trials", code=2).stderr


def test_a_file_that_the_service_cannot_read_is_named(tmp_path):
    (tmp_path / "key").touch(0o600)
    with pytest.raises(Failure, match="cannot reach"):
        systemd.require_access(tmp_path / "key", systemd.NOBODY_YET)


@needs_root
@pytest.mark.proof
@pytest.mark.release
def test_the_service_starts_once_and_restarts_for_changed_settings(server):
    root, variables = server
    words = ("setup", "--yes", "--json", "--set", "http.port=0", "--set", "admin.port=0")
    assert "has other files" in typed(variables, *words, "--data", root / "bin", code=2).stderr

    first = json.loads(typed(variables, *words, "--name", "Club", "--data", root / "my data").stdout)
    assert first["setup_url"] and first["findings"] and (root / "enabled").exists()
    verified = subprocess.run(["systemd-analyze", "verify", UNIT], cwd=root, capture_output=True, text=True)
    assert (verified.returncode, verified.stderr) == (0, "")
    pid = systemctl.running_pid(root)
    assert json.loads(typed(variables, *words).stdout)["changes"] == []
    typed(variables, *words, "--name", "Our club")
    assert systemctl.running_pid(root) == pid

    typed(variables, *words, "--backups", root / "srv/backups")
    assert systemctl.running_pid(root) not in (pid, None)
    assert "Our club" in typed(variables, "site", "show").stdout
    user = systemd.find_user(root)
    for path in ("my data", "srv/backups", "etc/heliograph.toml", "etc/heliograph/backup-passphrase"):
        systemd.require_access(root / path, user)
        assert (root / path).stat().st_mode & 0o007 == 0

    failed = typed(variables, *words, "--set", "admin.port=1234", "--set", "http.port=1234", code=1)
    assert "the node has stopped" in failed.stderr


def test_help_begins_with_three_commands_and_groups_the_others():
    first, _, rest = typed({}, "--help").stdout.partition("Start here:\n")[2].partition("\n\n")
    assert [line.split()[0] for line in first.splitlines()] == ["demo", "setup", "login"]
    assert all(f"For {readers}:" in rest for readers in ("people", "admins", "operators"))


def test_the_shell_completes_commands():
    variables = {"_MAIN_COMPLETE": "zsh_complete", "COMP_WORDS": "main se", "COMP_CWORD": "1"}
    assert typed(variables).stdout.splitlines() == ["plain", "setup", COMMANDS["setup"][1]]

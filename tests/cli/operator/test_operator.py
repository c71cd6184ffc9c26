"""The operator's commands against real nodes in processes of their own: results, exit codes, words."""

import fcntl
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
import tomllib
import traceback
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest
import trio
from click.testing import CliRunner

from cli.client.admin_client import AdminClient
from cli.main import main
from node.runtime.settings_sources import load
from node.server.repair_notice import repair_notice
from storage.directory import JOURNAL_STATE
from tests.cli.live import url_of
from tests.hangs import killed_if_late
from tests.node.node_fixture import CHEAP_PASSWORDS

ROOT = Path(__file__).resolve().parents[3]
COMMAND = [sys.executable, "-c", "from cli.main import main; main(prog_name='heliograph')"]
PASSWORD = "correct horse battery\n"
FREE = ("--http", "127.0.0.1:0", "--admin", "127.0.0.1:0")
SETTINGS = ("storage.reserve_bytes=0", "storage.segment_bytes=1048576", "media.workers=1", *CHEAP_PASSWORDS)
SMALL = tuple(word for setting in SETTINGS for word in ("--set", setting))


def environment():
    clean = {name: value for name, value in os.environ.items() if not name.startswith("HELIOGRAPH_")}
    return {**clean, "PYTHONPATH": str(ROOT), "NO_COLOR": "1"}


def heliograph(*words, stdin=""):
    """What the command answers. It runs in this process, which saves it the imports; a node gets its own."""
    words = [*map(str, words)]
    if words[:2] == ["node", "run"]:
        return subprocess.run(
            [*COMMAND, *words], input=stdin, capture_output=True, text=True, env=environment(), timeout=60
        )
    env = {**{name: None for name in os.environ if name.startswith("HELIOGRAPH_")}, "NO_COLOR": "1"}
    done = CliRunner().invoke(main, words, input=stdin, env=env, prog_name="heliograph")
    trace = "" if done.exception is None else "".join(traceback.format_exception(*done.exc_info))
    unexpected = trace if not isinstance(done.exception, SystemExit) else ""
    return subprocess.CompletedProcess(words, done.exit_code, done.stdout, done.stderr + unexpected)


def result(*words, stdin="", code=0):
    """The JSON that the command prints."""
    done = heliograph(*words, "--json", stdin=stdin)
    assert done.returncode == code, (done.returncode, done.stderr)
    return json.loads(done.stdout)


@contextmanager
def node(data, *words):
    """A node as `heliograph node run` starts it, until SIGTERM; then it must have ended well."""
    process = subprocess.Popen(
        [*COMMAND, "node", "run", "--data", str(data), *FREE, *SMALL, *words],
        stderr=subprocess.PIPE,
        text=True,
        env=environment(),
    )
    try:
        url_of(process)
        yield process
        if process.poll() is None:
            process.send_signal(signal.SIGTERM)
        _, rest = process.communicate(timeout=30)
        assert process.returncode == 0, rest
        assert "Traceback" not in rest
    finally:
        process.kill()
        process.wait()
        process.stderr.close()


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    """The data directory of a node that runs for the whole module."""
    data = tmp_path_factory.mktemp("served") / "node"
    with node(data):
        yield data


def test_help_is_quick_and_imports_little():
    program = (
        "import sys\nfrom cli.main import main\n"
        "try: main(['--help'])\nexcept SystemExit: pass\n"
        "print(*sorted({name.split('.')[0] for name in sys.modules}), file=sys.stderr)"
    )
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, env=environment(), timeout=60
    )
    assert "dead-letters" in done.stdout
    assert not {"trio", "httpx", "quart", "lmdb", "rich", "PIL", "node"} & set(done.stderr.split())


@pytest.mark.slow
def test_a_second_node_on_the_directory_says_so(served):
    done = heliograph("node", "run", "--data", served, *FREE)
    assert done.returncode == 1
    assert "in use by the node with process id" in done.stderr and "Traceback" not in done.stderr


@pytest.mark.slow
def test_ends_that_are_the_worlds_fault_have_a_clear_word(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        at = f"127.0.0.1:{taken.getsockname()[1]}"
        done = heliograph(
            "node", "run", "--data", tmp_path / "a", "--http", "127.0.0.1:0", "--admin", at, *SMALL
        )
    assert done.returncode == 1 and f"cannot listen on {at}: Address already in use;" in done.stderr
    foreign = tmp_path / "foreign"
    foreign.mkdir()
    (foreign / "letter.txt").write_text("mine")
    other = heliograph("node", "run", "--data", foreign, *FREE)
    assert other.returncode == 1 and "not a data directory" in other.stderr
    (tmp_path / "file").write_text("")
    third = heliograph("node", "run", "--data", tmp_path / "file", *FREE)
    assert third.returncode == 1 and "file" in third.stderr
    assert "Traceback" not in done.stderr + other.stderr + third.stderr


@pytest.mark.proof
def test_a_damaged_journal_stops_the_start_and_is_found_by_check(tmp_path):
    data = tmp_path / "node"
    with node(data):
        pass
    (data / JOURNAL_STATE).unlink()  # says after a regular stop that everything was applied
    segment = min((data / "journal").glob("*.log"))
    with open(segment, "r+b") as file:
        file.seek(4200)
        file.write(b"\xff\xff\xff\xff")
    done = heliograph("node", "run", "--data", data, *FREE, *SMALL)
    assert done.returncode == 1
    assert "the journal is damaged" in done.stderr and segment.name in done.stderr
    assert "Traceback" not in done.stderr
    found = heliograph("node", "check", "--data", data)
    assert found.returncode == 1 and segment.name in found.stderr
    assert heliograph("node", "drop-journal", "--data", data).returncode == 2
    assert result("node", "drop-journal", "--accept-data-loss", "--data", data)["applied"] > 0
    with node(data):
        pass


@pytest.mark.proof
def test_a_damaged_shard_stops_the_start_and_is_found_by_check(tmp_path):
    whole = tmp_path / "whole"
    with node(whole):
        result("account", "create", "ada", "--password-stdin", "--data", whole, stdin=PASSWORD)

    def refused(name, damage):
        data = tmp_path / name
        shutil.copytree(whole, data)
        damage(data / "shards" / "01" / "data.mdb")
        for words in (("run", *FREE, *SMALL), ("check",), ("compact",)):
            done = heliograph("node", words[0], "--data", data, *words[1:])
            assert done.returncode == 1, words
            assert "data.mdb" in done.stderr or "shards/01" in done.stderr, done.stderr
            assert "Traceback" not in done.stderr

    refused("missing", lambda file: file.unlink())
    refused("empty", lambda file: file.write_bytes(b""))
    refused("short", lambda file: os.truncate(file, 8192))
    refused("foreign", lambda file: file.write_bytes(os.urandom(file.stat().st_size)))


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("--set", "http.prt=1"), "did you mean http.port?"),
        pytest.param(("--set", "media.workers=many"), "media.workers", marks=pytest.mark.slow),
        (("--http", "8000"), "write HOST:PORT"),
        (("--http", "::1:8000"), "write HOST:PORT"),
        pytest.param(("--config", "/nonexistent.toml"), "cannot be read", marks=pytest.mark.slow),
    ],
)
def test_bad_settings_exit_2(tmp_path, words, said):
    done = heliograph("node", "run", "--data", tmp_path / "node", *words)
    assert done.returncode == 2 and said in done.stderr
    assert not (tmp_path / "node").exists()


@pytest.mark.slow
def test_an_interrupt_drains_and_a_restart_is_quick(tmp_path):
    with node(tmp_path / "node") as process:
        process.send_signal(signal.SIGINT)
        assert process.wait(30) == 0
    with node(tmp_path / "node"):
        assert result("node", "status", "--data", tmp_path / "node")["boots"] == 2


@pytest.mark.slow
def test_console_logs_come_with_a_greeting(tmp_path):
    process = subprocess.Popen(
        [
            *COMMAND,
            "node",
            "run",
            "--data",
            str(tmp_path / "node"),
            *FREE,
            *SMALL,
            "--set",
            "logs.format=console",
        ],
        stderr=subprocess.PIPE,
        text=True,
        env=environment(),
    )
    try:
        said = ""
        with killed_if_late(process):
            for line in process.stderr:
                said += line
                if "Ctrl-C to stop the node" in line:
                    break
        assert "Heliograph is running" in said and "/docs" in said and "--url http://127.0.0.1:" in said
    finally:
        process.terminate()
        process.wait(30)
        process.stderr.close()


def test_status_of_a_running_node_and_none(served, tmp_path):
    status = result("node", "status", "--data", served)
    assert status["ready"] is True and status["partitions"] == 256
    assert (status["journal_damage"], status["replicas_differing"]) == (0, 0)
    assert "disk free" in heliograph("node", "status", "--data", served).stdout
    assert heliograph("node", "status", "--data", tmp_path).returncode == 5
    gone = heliograph("node", "status", "--data", served, "--admin", "http://127.0.0.1:1")
    assert gone.returncode == 5 and "Is the node running?" in gone.stderr
    token = tmp_path / "token"
    token.write_text("not the token")
    assert heliograph("node", "status", "--data", served, "--token-file", token).returncode == 4


async def test_status_of_a_node_that_repairs_its_data_without_a_fixed_admin_port(tmp_path):
    """Its public listener says what it does."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    keys = tmp_path / "keys"
    keys.mkdir()
    (keys / "admin.token").write_text("secret")
    settings = load(flags=[f"http.port={port}", "admin.port=0"], environment={})
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))  # the admin port of the last run; nothing listens on it
        urls = {"http": port, "admin": closed.getsockname()[1]}
        addresses = {name: f"http://127.0.0.1:{number}" for name, number in urls.items()}
        (keys / "addresses.json").write_text(json.dumps(addresses))
        async with repair_notice(settings, "secret") as report:
            report("shard 00")
            with trio.fail_after(30):
                while True:
                    done = await trio.to_thread.run_sync(heliograph, "node", "status", "--data", tmp_path)
                    if "Connection refused" not in done.stderr:  # the public listener is open
                        break
    assert done.returncode == 5 and "this node is repairing its data" in done.stderr
    assert "Is the node running?" not in done.stderr


def test_a_reason_that_an_older_node_drops_is_noted(served, monkeypatch):
    account = result("account", "create", "mia", "--password-stdin", "--data", served, stdin=PASSWORD)
    words = ("account", "suspend", "mia", "--reason", "Ads", "--data", served)
    assert not heliograph(*words).stderr
    del account["suspension_reason"]
    monkeypatch.setattr(AdminClient, "post", lambda *_: account)
    assert "the reason was not saved" in heliograph(*words).stderr


def test_accounts(served):
    data = ("--data", served)
    made = result("account", "create", "ada", "--password-stdin", *data, stdin=PASSWORD)
    assert made["username"] == "ada" and made["state"] == "active"
    again = heliograph("account", "create", "ADA", "--password-stdin", *data, stdin=PASSWORD)
    assert again.returncode == 1 and "username_taken" in again.stderr
    assert result("account", "show", "ada", *data)["id"] == made["id"]
    assert result("account", "show", "--id", made["id"], *data)["username"] == "ada"
    assert result("account", "role", "ada", "--role", "admin", *data)["role"] == "admin"
    assert result("account", "suspend", "ada", *data)["state"] == "suspended"
    assert result("account", "unsuspend", "ada", *data)["state"] == "active"
    assert result("account", "suspend", "ada", "--reason", "Ads", *data)["suspension_reason"] == "Ads"
    assert result("account", "unsuspend", "ada", *data)["suspension_reason"] == ""
    assert (
        heliograph("account", "password", "ada", "--password-stdin", *data, stdin="short\n").returncode == 1
    )
    assert heliograph("account", "password", "ada", "--password-stdin", *data, stdin=PASSWORD).returncode == 0
    assert heliograph("account", "password", "ada", *data).returncode == 2  # no terminal to ask
    assert heliograph("account", "delete", "ada", *data).returncode == 2
    assert heliograph("account", "delete", "ada", "--yes", *data).returncode == 0
    assert heliograph("account", "show", "ada", *data).returncode == 3
    assert heliograph("account", "show", *data).returncode == 2
    assert heliograph("account", "show", "../../status", *data).returncode == 3


@pytest.mark.slow
def test_dead_letters_media_and_keys(served):
    data = ("--data", served)
    assert result("dead-letters", "list", *data) == []
    assert "there are no dead letters" in heliograph("dead-letters", "list", *data).stderr
    assert heliograph("dead-letters", "show", "3:1", *data).returncode == 3
    assert heliograph("dead-letters", "retry", "3:1", *data).returncode == 3
    assert heliograph("dead-letters", "retry", *data).returncode == 2
    assert heliograph("dead-letters", "drop", "--all", *data).returncode == 0
    assert result("media", "failed", "list", *data) == []
    assert heliograph("media", "failed", "show", "12", *data).returncode == 3
    assert heliograph("media", "failed", "retry", "12", *data).returncode == 3
    first = result("keys", "rotate", *data)
    assert result("keys", "rotate", *data)["kid"] != first["kid"]


def test_a_running_node_searches_for_cycles(served):
    url = json.loads((served / "keys" / "addresses.json").read_text())["admin"]
    token = (served / "keys" / "admin.token").read_text().strip()
    with httpx.Client(headers={"Authorization": f"Bearer {token}"}, timeout=30, trust_env=False) as admin:
        deadline = time.monotonic() + 30  # so that a hang fails the test
        while not re.search(r"\nheliograph_gc_pause_seconds_count [1-9]", admin.get(f"{url}/metrics").text):
            assert time.monotonic() < deadline, "the metrics count no search"
            time.sleep(0.05)


@pytest.mark.slow
def test_settings_are_shown_and_checked(tmp_path):
    shown = {row["key"]: row for row in result("config", "show", "--set", "http.port=99")}
    assert (shown["http.port"]["value"], shown["http.port"]["source"]) == (99, "--set")
    toml = heliograph("config", "show", "--toml", "--set", "http.trusted_proxies=10.0.0.0/8")
    file = tmp_path / "node.toml"
    file.write_text(toml.stdout)
    assert heliograph("config", "check", "--config", file).returncode == 0
    (changed,) = result("config", "show", "--changed", "--config", file)
    assert changed["key"] == "http.trusted_proxies" and changed["value"] == ["10.0.0.0/8"]
    assert heliograph("config", "check", "--set", "http.tls_cert=x").returncode == 2


@pytest.mark.slow
def test_toml_has_the_same_values_and_nothing_that_a_terminal_obeys(tmp_path):
    zone = "\x9b2J \x7f \u202eeno \U000e0041 🌄"
    shown = heliograph("config", "show", "--changed", "--toml", "--set", f"cluster.zone={zone}").stdout
    assert all(letter.isprintable() or letter == "\n" for letter in shown) and "🌄" in shown
    assert tomllib.loads(shown)["cluster"]["zone"] == zone


@pytest.mark.slow
def test_backup_check_compact_and_restore(tmp_path):
    data, destination, secret = tmp_path / "node", tmp_path / "backups", tmp_path / "passphrase"
    secret.write_text("two words or more\n")
    phrase = ("--passphrase-file", secret)
    with node(data):
        result("account", "create", "ada", "--password-stdin", "--data", data, stdin=PASSWORD)
        nowhere = heliograph("backup", "create", *phrase, "--data", data)
        assert nowhere.returncode == 2 and "set backup.destination" in nowhere.stderr
        made = result("backup", "create", destination, *phrase, "--data", data)
        assert Path(made["path"]).parent == destination and made["missing_count"] == 0
        with (destination / "lock").open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            busy = heliograph("backup", "create", destination, *phrase, "--wait", "1", "--data", data)
        assert busy.returncode == 1 and "Waiting up to 1 s" in busy.stderr and "being made" in busy.stderr
        for words in (("node", "check"), ("node", "compact")):
            running = heliograph(*words, "--data", data)
            assert running.returncode == 1 and "stop it first" in running.stderr
        assert heliograph("backup", "restore", destination, *phrase, "--data", data).returncode == 1
        again = heliograph("backup", "create", data / "inside", *phrase, "--data", data)
        assert again.returncode == 1 and "lies in the node's data" in again.stderr
    assert heliograph("backup", "create", destination, *phrase, "--data", data).returncode == 5
    assert result("backup", "verify", destination)["damage_count"] == 0
    assert [entry["path"] for entry in result("backup", "list", destination)] == [made["path"]]
    assert result("node", "check", "--data", data)["damage_count"] == 0
    assert result("node", "compact", "--data", data)["journal_after"] > 0
    secret.write_text("two words or more", "utf-16")  # saved again in another editor
    options = (*phrase, "--data", tmp_path / "restored")
    restored = result("backup", "restore", made["path"], "--without-photos", *options)
    assert restored["missing_count"] == 0
    with node(tmp_path / "restored"):
        assert result("account", "show", "ada", "--data", tmp_path / "restored")["username"] == "ada"
        status = result("node", "status", "--data", tmp_path / "restored")
        assert status["node_id"] == restored["node_id"]
        photos = result("backup", "restore-photos", destination, *options)
        assert (photos["restored"], photos["missing_count"], photos["failed"]) == (made["blobs"], 0, 0)
        wrong = heliograph("backup", "restore-photos", tmp_path / "nothing", *options)
        assert wrong.returncode == 1 and "does not exist" in wrong.stderr
    (Path(made["path"]) / "shards" / "00.mdb").write_bytes(b"")
    assert heliograph("backup", "verify", destination).returncode == 1
    assert heliograph("backup", "verify", tmp_path / "nothing").returncode == 1

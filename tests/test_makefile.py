"""The commands and ports that `make run` and `make demo` use."""

import re
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parent.parent


@pytest.mark.parametrize(
    ("words", "command"),
    [
        (["run"], "node run --data heliograph-data --http 127.0.0.1:8000"),
        (["run", "PORT=9000"], "node run --data heliograph-data --http 127.0.0.1:9000 --admin 127.0.0.1:0"),
        (["run", "PORT=9000", "DATA=other"], "node run --data other --http 127.0.0.1:9000"),
        (["demo"], "demo --http 127.0.0.1:8000"),
        (["demo", "PORT=9000"], "demo --http 127.0.0.1:9000"),
    ],
)
def test_make_starts_the_node_on_the_given_port(words, command):
    done = subprocess.run(["make", "--dry-run", *words], cwd=ROOT, capture_output=True, text=True, check=True)
    assert command in done.stdout


def commands(target):
    words = ["make", "--dry-run", "--always-make", target]
    return subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=True).stdout


def test_make_run_installs_no_tools_for_development():
    assert "'.[video,jxl]'" in commands("run") and "[dev]" not in commands("run")


def test_make_test_needs_no_system_package_and_repeats_nothing():
    assert not re.search("sudo|apt-get|--reruns", commands("test"))
    assert "\nmake test\n" in (ROOT / ".ci" / "run").read_text()


def test_every_commit_gets_all_checks_and_only_a_browser_test_is_repeated():
    script = (ROOT / ".ci" / "run").read_text()
    for target in ("lint test-slow", "proofs-real PROOFS=small", "proofs-simulated PROOFS=small", "test-web"):
        assert re.search(f"^[^#]*make .*{target}", script, re.MULTILINE)
    assert "--reruns" not in commands("test-slow") + commands("proofs")
    assert "--reruns 1 " in commands("test-web")

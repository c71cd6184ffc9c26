"""The commands and ports that `make run` and `make demo` use."""

import os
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
        (["demo", "PHOTOS=Ann's photos"], '--photos "$PHOTOS"'),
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


def test_make_test_needs_no_system_package():
    assert not re.search("sudo|apt-get|npm", commands("test") + commands("run"))


def test_a_changed_list_of_npm_packages_is_installed(tmp_path):
    (tmp_path / "Makefile").symlink_to(ROOT / "Makefile")
    (tmp_path / "node_modules").mkdir()
    for name in ("package.json", "package-lock.json", "node_modules/.installed"):
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (1000, 1000))
    words = ["make", "--dry-run", "npm-programs"]
    assert b"npm install" not in subprocess.check_output(words, cwd=tmp_path)
    (tmp_path / "package.json").touch()
    assert b"npm install" in subprocess.check_output(words, cwd=tmp_path)


def test_every_commit_gets_all_checks():
    stages = re.findall(r"(?m)^ +'make (.*?)(?: &)?'", (ROOT / ".ci" / "run").read_text())
    proofs = {f"proofs-{kind} PROOFS=small" for kind in ("real", "simulated")}
    assert set(stages) >= {"lint", "lint-scripts", "test", "test-slow", "test-web", *proofs}

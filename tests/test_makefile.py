"""The commands and ports that `make run` and `make demo` use."""

import os
import re
import shlex
import subprocess
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).parent.parent
MARKERS = ("slow", "proof", "release")


def dry_run(*words, folder=ROOT):
    """Return make's commands, without the variables of a make that runs the tests, such as SET."""
    env = {"PATH": os.environ["PATH"]}
    return subprocess.check_output(["make", "--dry-run", *words], cwd=folder, env=env, text=True)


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
    assert command in dry_run(*words)


@cache
def commands(target):
    return dry_run("--always-make", *shlex.split(target))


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
    assert "npm install" not in dry_run("npm-programs", folder=tmp_path)
    (tmp_path / "package.json").touch()
    assert "npm install" in dry_run("npm-programs", folder=tmp_path)


def stages_in(text):
    return re.findall(r"'make (.*?)(?: &)?'", text)


LANDING = stages_in((ROOT / ".ci" / "run").read_text())
NEWEST_PYTHON = "test-newest SET=release"


@pytest.mark.slow
def test_only_the_release_set_installs_its_packages():
    assert not any("haproxy:haproxy" in commands(stage) for stage in LANDING)
    for target in ("proofs-real SET=release", "proofs"):
        assert "haproxy:haproxy" in commands(target)


def test_every_commit_gets_all_checks():
    proofs = {f"proofs-{kind} PROOFS=small SET=landing" for kind in ("real", "simulated")}
    tests = {"test", "test-slow SET=landing", "test-web SET=landing"}
    assert set(LANDING) >= {"lint", "lint-scripts", *tests, *proofs}


def runs_of(stages, file, marks):
    """Count the stages whose pytest selects a test with these markers in this file."""
    count = 0
    for stage in (stage for stage in stages if not stage.startswith("lint")):
        for line in re.findall(r"(?m)^.*-m pytest.*", commands(stage).replace("\\\n", "")):
            ignored = tuple(re.findall(r"--ignore[ =](\S+)", line))
            folders = tuple(re.findall(r"(?<!--ignore) (tests\S*)", line)) or "tests"
            has_browser = "HELIOGRAPH_BROWSER" in line or not file.startswith("tests/browser")
            is_marked = eval(re.search("-m '(.*?)'", line)[1], {name: name in marks for name in MARKERS})
            count += file.startswith(folders) and not file.startswith(ignored) and has_browser and is_marked
    return count


@pytest.mark.parametrize("folder", ["node", "bench", "hosts", "shipped", "cluster/simulation", "browser"])
def test_each_test_runs_once_and_the_marker_release_decides_in_which_set(folder):
    release, file = stages_in(commands("test-release")), f"tests/{folder}/test_new.py"
    release.remove(NEWEST_PYTHON)  # it repeats the quick tests
    for marks in ([], ["slow"], ["proof"], ["slow", "proof"]):
        assert (runs_of(LANDING, file, marks), runs_of(release, file, marks)) == (1, 0)
        marks.append("release")
        assert (runs_of(LANDING, file, marks), runs_of(release, file, marks)) == (0, 1)


def test_the_release_set_has_the_quick_tests_with_the_newest_python_that_is_allowed():
    first_refused = int(re.search(r"python_requires = .*<3\.(\d+)", (ROOT / "setup.cfg").read_text())[1])
    assert f"python3.{first_refused - 1} -m venv" in commands(NEWEST_PYTHON)
    assert ".venv-newest/bin/python -m pytest" in commands(NEWEST_PYTHON)
    assert runs_of([NEWEST_PYTHON], "tests/node/test_new.py", []) == 1

"""The verdicts of `.ci/run`, with the real Makefile and pytest on a few broken tests."""

import os
import subprocess
import sys
import time
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.landing import stages

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
PRELUDE = """
import os, pathlib, pytest

def is_first_try(name):
    with open("tries", "a") as tries:
        print(name, file=tries)
    return pathlib.Path("tries").read_text().split().count(name) == 1
"""
ODD_NAME = """it's "$HOME" $(x) `y` [a::b] #é"""


@pytest.fixture
def land(tmp_path, monkeypatch, capfd):
    """Return a function that writes tests and runs stages. It returns the exit status, the summary's commands
    by verdict, and the order of the tries."""
    monkeypatch.chdir(tmp_path)
    for name in ("ONLY", "MAKEFLAGS", "PYTEST_ADDOPTS", "PYTEST_XDIST_WORKER"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    Path("Makefile").write_text(f"override STAMP :=\ninclude {ROOT}/Makefile\n")
    Path(".venv").symlink_to(sys.prefix)
    Path("pytest.ini").write_text("[pytest]\naddopts = -p xdist --maxprocesses 1\nmarkers = slow\n")
    Path("conftest.py").write_text((ROOT / "tests/landing/outcome.py").read_text())
    Path("tries").touch()

    def land(modules, *commands):
        for name, source in modules.items():
            (path := Path("tests", name)).parent.mkdir(parents=True, exist_ok=True)
            path.write_text(PRELUDE + source)
        status = stages.main(commands)
        print(output := capfd.readouterr().out)
        table, *sections, _ = output.partition("=== Summary\n")[2].split("\n\n")
        assert all(command in row for command, row in zip(commands, table.splitlines()[:-2], strict=True))
        sections = [section for section in sections if not section.startswith("The dearest")]
        lists = [[line.strip() for line in section.splitlines()] for section in sections]
        return status, {lines[0][:-1]: lines[1::2] for lines in lists}, Path("tries").read_text().split()

    return land


def test_tests_that_pass_alone_after_all_stages_are_named_and_fail_nothing(land):
    source = f"""
@pytest.mark.parametrize("name", [{ODD_NAME!r}])
def test_busy(name): assert not is_first_try("busy") and "PYTEST_XDIST_WORKER" not in os.environ
def test_hangs(): is_first_try("hangs") and os._exit(1)
@pytest.mark.slow
def test_sound(): is_first_try("sound")
"""
    status, verdicts, tries = land({"test_a.py": source}, "make test", "make test-slow")
    assert (status, tries) == (0, ["busy", "hangs", "sound", "busy", "hangs"])
    assert verdicts.keys() == {stages.PASSED_ALONE}
    assert verdicts[stages.PASSED_ALONE][1] == "ONLY=tests/test_a.py::test_hangs make test"


def test_a_second_try_that_fails_or_is_skipped_fails_the_run(land):
    source = """
def test_skips(): pytest.fail() if is_first_try("skips") else pytest.skip()
def test_wrong(): is_first_try("wrong") / 0
"""
    commands = [f"ONLY=tests/test_a.py::test_{name} make test" for name in ("skips", "wrong")]
    expected = 1, {stages.FAILED_TWICE: commands}, ["skips", "wrong"] * 2
    assert land({"test_a.py": source}, "make test") == expected


@pytest.mark.parametrize(
    ("scope", "verdict", "command"),
    [
        ("module", stages.FAILED_TWICE, "ONLY=tests/test_a.py make test"),
        ("session", stages.NO_SECOND_TRY, "make test"),
    ],
)
def test_the_last_test_does_not_excuse_a_shared_fixture_that_cannot_end(land, scope, verdict, command):
    source = f"""
@pytest.fixture(scope={scope!r})
def node(request): request.addfinalizer(lambda: 1 / 0)
def test_cause(node): pass
def test_innocent(): pass
"""
    status, verdicts, _ = land({"test_a.py": source, "test_b.py": "def test_last(): pass"}, "make test")
    assert (status, verdicts[verdict]) == (1, [command])


def test_a_stage_in_the_background_gives_way_to_later_ones_and_can_fail_the_run(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    os.mkfifo("pipe")
    policy = f"{sys.executable} -c 'import os; print(os.sched_getscheduler(0))'"
    assert stages.main([f"cat pipe; {policy}; false &", f"{policy} > pipe"]) == 1
    assert f"has ended:\n{os.sched_getscheduler(0)}\n{os.SCHED_IDLE}\n" in capfd.readouterr().out


def test_a_test_that_hangs_leaves_no_process():
    program = """
import subprocess
from tests import hangs
node = subprocess.Popen(["sh", "-c", "sleep 100 & echo >&2; wait"], stderr=subprocess.PIPE)
node.stderr.readline()
with hangs.limited("The test", 1, 1): node.wait()
"""
    # The output ends only when every process that shares it has ended.
    done = subprocess.run([sys.executable, "-c", program], cwd=ROOT, stdout=subprocess.PIPE, timeout=60)
    assert done.returncode == 1 and b"The test did not end" in done.stdout


def test_lint_simulations_and_imports_get_no_second_try_and_stop_nothing(land):
    modules = {
        "cluster/simulation/test_a.py": "def test_history(): assert not is_first_try('history')",
        "test_b.py": "assert not is_first_try('import')",
    }
    lint = "echo lint >> tries; false"
    tests = ("tests/cluster/simulation/test_a.py::test_history", "tests/test_b.py")
    commands = [lint, *(f"ONLY={test} make test" for test in tests)]
    expected = 1, {stages.NO_SECOND_TRY: commands}, ["lint", "import", "history"]
    assert land(modules, lint, "make test") == expected


def test_a_stage_that_left_tests_out_fails_although_its_failed_test_passes_alone(land, monkeypatch):
    monkeypatch.setenv("PYTEST_ADDOPTS", "--max-worker-restart 0")
    source = "def test_hangs(): is_first_try('hangs') and os._exit(1)\ndef test_next(): is_first_try('next')"
    status, verdicts, tries = land({"test_a.py": source}, "make test")
    assert (status, verdicts[stages.NO_SECOND_TRY], tries) == (1, ["make test"], ["hangs", "hangs"])


def test_a_failure_stands_when_the_time_for_second_tries_is_over(land, monkeypatch):
    monkeypatch.setattr(stages, "REPEATS_END_S", 0)
    expected = 1, {stages.NOT_REPEATED: ["ONLY=tests/test_a.py::test_busy make test"]}, ["busy"]
    assert land({"test_a.py": "def test_busy(): assert not is_first_try('busy')"}, "make test") == expected


def test_the_stages_use_up_the_time_for_second_tries(land, monkeypatch):
    clock = SimpleNamespace(monotonic=lambda: time.monotonic() + 85 * 60 * Path("late").exists())
    monkeypatch.setattr(stages, "time", clock)
    source = "def test_busy(): assert not is_first_try('busy')"
    status, verdicts, tries = land({"test_a.py": source}, "make test", "touch late")
    assert (status, verdicts.keys(), tries) == (1, {stages.NOT_REPEATED}, ["busy"])


def test_a_second_try_is_ended_at_the_deadline_with_its_children(monkeypatch):
    monkeypatch.setattr(stages, "INTERRUPT_TIMEOUT_S", 0.1)
    stage = stages.Run("trap '' INT; sleep 1000 & wait", 1, 0, is_complete=True, failed={"test": "reason"})
    reading, writing = os.pipe()
    monkeypatch.setattr(subprocess, "Popen", partial(subprocess.Popen, stdout=writing))
    [failure] = stages.judge(stage, time.monotonic() + 1)
    assert (failure.verdict, failure.reason) == (stages.NOT_REPEATED, "reason")
    os.close(writing)
    with open(reading) as output:
        assert output.read() == ""  # it ends only when every process that shares it has ended


def test_the_summary_names_the_twenty_dearest_files_of_all_stages(capsys):
    quick = stages.Run("make test", 0, 1, file_seconds={f"test_{number}.py": number for number in range(30)})
    slow = stages.Run("make test-slow", 0, 1, file_seconds={"test_2.py": 60})
    stages.print_summary([quick, slow], [], 2, 0)
    rows = [row.split() for row in capsys.readouterr().out.partition("The dearest")[2].splitlines()[1:]]
    assert rows == [["1:02", "test_2.py"], *([f"0:{n}", f"test_{n}.py"] for n in range(29, 10, -1))]


def test_only_processor_time_counts_in_the_background(land):
    with Path("conftest.py").open("a") as conftest:  # with the real policy, other tests would starve this one
        print("os.sched_getscheduler = lambda _: os.SCHED_IDLE", file=conftest)
    Path("test_waits.py").write_text("import time\ndef test_waits(): time.sleep(1)")
    work = "import time\nwhile time.process_time() < 0.3: pass"
    source = f"import subprocess, sys\ndef test_works(): subprocess.run([sys.executable, '-c', {work!r}])"
    Path("test_works.py").write_text(source)
    seconds = stages.run("make test").file_seconds
    assert seconds["test_waits.py"] < 0.25 < seconds["test_works.py"]

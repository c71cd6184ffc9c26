"""Runs the stages of `.ci/run` or `make test-release`, repeats failed tests, and prints a summary.

Each argument is a shell command. If it runs tests, `ONLY=TEST` before it must run that test alone. A
command that ends with `&` runs during the later ones, and gets only the processor time that they leave.

Tests share the cores with several others, which can starve their nodes. So a failed test gets a second try,
after all stages. Simulations get none, because they run in virtual time, and neither does a failure outside
any test. Only the standard library is imported, because the first stage installs all else.
"""

import json
import os
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from tests.landing.outcome import VARIABLE

SIMULATIONS = (  # and replays of logs, which reveal a fault if they fail only sometimes
    "tests/cli/operator/test_simulate.py",
    "tests/cluster/members/test_reconcile",
    "tests/cluster/raft/",
    "tests/cluster/simulation/",
    "tests/cluster/test_exactly_once.py",
    "tests/cluster/test_replay.py",
    "tests/upgrade/test_recorded_commands.py",
)
# Second tries end this long after the start, so that the summary appears within CI's limit of 90 minutes.
REPEATS_END_S = 85 * 60
INTERRUPT_TIMEOUT_S = 20  # for an interrupted test to stop its nodes
DEAREST_FILES = 20

PASSED_ALONE = "Failed, then passed alone. Each is a fault to fix"
FAILED_TWICE = "FAILED twice"
NO_SECOND_TRY = "FAILED, and gets no second try"
NOT_REPEATED = "FAILED, and no time was left for a second try"


@dataclass(frozen=True)
class Run:
    """The result of a command. The fields with defaults come from `outcome.py`, if pytest has finished."""

    command: str
    status: int | None  # None if the deadline has ended the command
    seconds: float
    is_complete: bool = False
    passed: int = 0
    failed: dict[str, str] = field(default_factory=dict)  # test, or module after a failed teardown: reason
    uncollected: dict[str, str] = field(default_factory=dict)  # module: reason
    file_seconds: dict[str, float] = field(default_factory=dict)  # module: its share of the run's time


class Failure(NamedTuple):
    verdict: str
    command: str
    reason: str


def call(command, deadline, **options):
    """Return the exit status. At the deadline, end the command with its children and return None."""
    options |= {"shell": True, "stdin": subprocess.DEVNULL}
    if deadline is None:
        return subprocess.call(command, **options)
    with subprocess.Popen(command, process_group=0, **options) as process:
        try:
            return process.wait(deadline - time.monotonic())
        except subprocess.TimeoutExpired:
            return None
        finally:  # also after Ctrl-C, which does not reach another process group
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGINT)
                with suppress(subprocess.TimeoutExpired):
                    process.wait(INTERRUPT_TIMEOUT_S)
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)


def run(command, *, in_background=False, deadline=None):
    """In the background, the output is printed at the end, in one piece."""
    print(f"\n=== {command}{' &' * in_background}", flush=True)
    began = time.monotonic()
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "outcome.json")
        environment = os.environ | {VARIABLE: str(path)}
        if in_background:
            with suppress(OSError):  # some sandboxes know only one policy
                os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))  # of this thread and its children
            with (log := Path(folder, "output")).open("w") as output:
                status = call(command, deadline, env=environment, stdout=output, stderr=output)
            print(f"\n=== {command} has ended:\n{log.read_text(errors='replace')}", flush=True)
        else:
            status = call(command, deadline, env=environment)
        outcome = json.loads(path.read_text()) if status is not None and path.exists() else {}
    return Run(command, status, time.monotonic() - began, **outcome)


def run_all(commands):
    """Return the runs when all have ended, those of the background last."""
    runs, futures = [], []
    with ThreadPoolExecutor() as pool:
        for command in commands:
            if command.endswith("&"):
                futures.append(pool.submit(run, command.rstrip(" &"), in_background=True))
            else:
                runs.append(run(command))
    return runs + [future.result() for future in futures]


def judge(stage, repeats_deadline):
    """Yield the failures of a stage, each after its second try if it gets one."""
    failed = stage.uncollected | stage.failed
    if stage.status and not (stage.is_complete and failed):
        reason = "It left tests out, or its final teardown failed." if failed else "See its output above."
        yield Failure(NO_SECOND_TRY, stage.command, reason)
    for test, reason in sorted(failed.items()):
        command = f"ONLY={shlex.quote(test)} {stage.command}"
        if test in stage.uncollected or test.startswith(SIMULATIONS):
            yield Failure(NO_SECOND_TRY, command, reason)
        elif (
            time.monotonic() >= repeats_deadline
            or (repeat := run(command, deadline=repeats_deadline)).status is None
        ):
            yield Failure(NOT_REPEATED, command, reason)
        elif repeat.status == 0 and repeat.passed:  # a skipped test has not passed
            yield Failure(PASSED_ALONE, command, reason)
        else:
            yield Failure(FAILED_TWICE, command, repeat.failed.get(test, reason))


def print_summary(stages, failures, stages_s, repeats_s):
    width = max(len(stage.command) for stage in stages)

    def print_row(seconds, name, result=""):
        print(f"{seconds // 60:3.0f}:{int(seconds % 60):02}  {name:{width}}  {result}".rstrip())

    print("\n=== Summary")
    for stage in stages:
        counts = f"{stage.passed} passed, {len(stage.failed | stage.uncollected)} failed"
        result = counts if stage.is_complete else "failed" if stage.status else "passed"
        print_row(stage.seconds, stage.command, result)
    print_row(repeats_s, "second tries")
    print_row(stages_s + repeats_s, "total")
    if file_seconds := sum((Counter(stage.file_seconds) for stage in stages), Counter()):
        print("\nThe dearest test files, by the time of their tests divided by their stage's processes:")
        for file, seconds in file_seconds.most_common(DEAREST_FILES):
            print_row(seconds, file)
    for verdict in (PASSED_ALONE, NOT_REPEATED, FAILED_TWICE, NO_SECOND_TRY):
        if lines := [f"  {it.command}\n      # {it.reason}" for it in failures if it.verdict == verdict]:
            print(f"\n{verdict}:", *lines, sep="\n")


def main(commands):
    """Return the exit status."""
    started = time.monotonic()
    stages = run_all(commands)
    began = time.monotonic()
    failures = [failure for stage in stages for failure in judge(stage, started + REPEATS_END_S)]
    print_summary(stages, failures, began - started, time.monotonic() - began)
    has_failed = any(failure.verdict != PASSED_ALONE for failure in failures)
    print("\nThe run has failed." if has_failed else "\nThe run has passed.")
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

"""Runs the stages of `.ci/run` one after the other, repeats failed tests, and prints a summary.

Each argument is a shell command. If it runs tests, `ONLY=TEST` before it must run that test alone. A
command that ends with `&` runs during the later ones, and gets only the processor time that they leave.

Tests share the cores with several others, which can starve their nodes. So a failed test gets a second try,
after all stages. Simulations get none, because they run in virtual time, and neither does a failure outside
any test. Only the standard library is imported, because the first stage installs all else.
"""

import json
import os
import shlex
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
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
REPEATS_S_MAX = 900  # no repeat begins later, so that hundreds of failures still get their summary

PASSED_ALONE = "Failed, then passed alone. Each is a fault to fix"
FAILED_TWICE = "FAILED twice"
NO_SECOND_TRY = "FAILED, and gets no second try"
NOT_REPEATED = "FAILED, and no time was left for a second try"


@dataclass(frozen=True)
class Run:
    """The result of a command. The fields with defaults come from `outcome.py`, if pytest has finished."""

    command: str
    status: int
    seconds: float
    is_complete: bool = False
    passed: int = 0
    failed: dict[str, str] = field(default_factory=dict)  # test, or module after a failed teardown: reason
    uncollected: dict[str, str] = field(default_factory=dict)  # module: reason


class Failure(NamedTuple):
    verdict: str
    command: str
    reason: str


def run(command, *, in_background=False):
    """In the background, the output is printed at the end, in one piece."""
    print(f"\n=== {command}{' &' * in_background}", flush=True)
    began = time.monotonic()
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "outcome.json")
        environment = os.environ | {VARIABLE: str(path)}
        call = partial(subprocess.call, command, shell=True, env=environment, stdin=subprocess.DEVNULL)
        if in_background:
            with suppress(OSError):  # some sandboxes know only one policy
                os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))  # of this thread and its children
            with (log := Path(folder, "output")).open("w") as output:
                status = call(stdout=output, stderr=output)
            print(f"\n=== {command} has ended:\n{log.read_text(errors='replace')}", flush=True)
        else:
            status = call()
        outcome = json.loads(path.read_text()) if path.exists() else {}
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
        elif time.monotonic() >= repeats_deadline:
            yield Failure(NOT_REPEATED, command, reason)
        elif (repeat := run(command)).status == 0 and repeat.passed:  # a skipped test has not passed
            yield Failure(PASSED_ALONE, command, reason)
        else:
            yield Failure(FAILED_TWICE, command, repeat.failed.get(test, reason))


def print_summary(stages, failures, stages_s, repeats_s):
    def print_row(seconds, name, result=""):
        print(f"{seconds // 60:3.0f}:{int(seconds % 60):02}  {name:36} {result}".rstrip())

    print("\n=== Summary")
    for stage in stages:
        counts = f"{stage.passed} passed, {len(stage.failed | stage.uncollected)} failed"
        result = counts if stage.is_complete else "failed" if stage.status else "passed"
        print_row(stage.seconds, stage.command, result)
    print_row(repeats_s, "second tries")
    print_row(stages_s + repeats_s, "total")
    for verdict in (PASSED_ALONE, NOT_REPEATED, FAILED_TWICE, NO_SECOND_TRY):
        if lines := [f"  {it.command}\n      # {it.reason}" for it in failures if it.verdict == verdict]:
            print(f"\n{verdict}:", *lines, sep="\n")


def main(commands):
    """Return the exit status."""
    started = time.monotonic()
    stages = run_all(commands)
    began = time.monotonic()
    failures = [failure for stage in stages for failure in judge(stage, began + REPEATS_S_MAX)]
    print_summary(stages, failures, began - started, time.monotonic() - began)
    has_failed = any(failure.verdict != PASSED_ALONE for failure in failures)
    print("\nThe run has failed." if has_failed else "\nThe run has passed.")
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

"""A plugin of pytest that writes the outcome of a run to a file, for `stages.py`.

The exit status alone does not say which tests failed, whether all others ran, or which took the time.
"""

import json
import os
from collections import Counter
from pathlib import Path

VARIABLE = "TEST_OUTCOME_FILE"
REASON_LENGTH_MAX = 200


def pytest_configure(config):
    if path := os.environ.pop(VARIABLE, None):  # so that no worker and no test's own pytest writes it
        config.pluginmanager.register(OutcomeWriter(Path(path)))
    runs_tests = hasattr(config, "workerinput") or not config.getoption("numprocesses")
    if runs_tests and os.sched_getscheduler(0) == os.SCHED_IDLE:
        config.pluginmanager.register(ProcessorClock())


class ProcessorClock:
    """Times tests by the processor time of their processes, because in the background they mostly wait for a
    core. Plugins that are registered later are called first, so all others get the new duration."""

    def pytest_runtest_logstart(self):
        self._used_s = sum(os.times()[:4])

    def pytest_runtest_logreport(self, report):
        before_s, self._used_s = self._used_s, sum(os.times()[:4])
        report.duration = self._used_s - before_s


class OutcomeWriter:
    def __init__(self, path):
        self._path = path
        self._ended, self._passed = set(), 0
        self._failed, self._uncollected = {}, {}
        self._file_seconds = Counter()
        self._ends_badly = {}  # by worker: whether its latest teardown has failed

    def pytest_collectreport(self, report):
        if report.failed:
            self._uncollected[report.nodeid] = _reason(report)

    def pytest_runtest_logreport(self, report):
        self._file_seconds[report.nodeid.partition("::")[0]] += report.duration
        self._passed += report.passed and report.when == "call"
        if report.when == "teardown":
            # Fixtures that tests share end with the last of them, but any of them may be the cause.
            has_failed = report.failed and report.nodeid not in self._failed
            self._ends_badly[getattr(report, "worker_id", None)] = has_failed
            if has_failed:
                self._failed.setdefault(report.nodeid.partition("::")[0], _reason(report))
        elif report.failed:
            self._failed[report.nodeid] = _reason(report)
        if report.failed or report.when == "teardown":  # a worker that has died reports no teardown
            self._ended.add(report.nodeid)

    def pytest_sessionfinish(self, session, exitstatus):
        has_run_all = exitstatus in (0, 1) and len(self._ended) == session.testscollected > 0
        workers = len(session.config.getoption("tx")) or 1
        outcome = {
            "is_complete": has_run_all and not any(self._ends_badly.values()),
            "passed": self._passed,
            "failed": self._failed,
            "uncollected": self._uncollected,
            "file_seconds": {file: seconds / workers for file, seconds in self._file_seconds.items()},
        }
        self._path.write_text(json.dumps(outcome))


def _reason(report):
    crash = getattr(report.longrepr, "reprcrash", None)
    line = crash.message.partition("\n")[0] if crash else report.longreprtext.rpartition("\n")[2]
    return line[:REASON_LENGTH_MAX]

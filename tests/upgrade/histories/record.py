"""Adds histories to the fixtures: `python -m tests.upgrade.histories.record TESTS …`.

It runs the given tests, captures their logs, and keeps a small set of those that do something that no
recorded log does (`traits`), and variants of them (`selection`). They go into the file of the newest feature
level. If that level is released (`tests/upgrade/releases.py`), their digests are computed in the source tree
of the release.

Logs reach large limits only after lowering them. So it also lists the numbers that apply functions read, in
`apply_limits.txt`.

It only adds, and refuses to run while a recorded history gives other results. Until a level is released, its
apply functions may change: `--again` then drops those of its histories that differ. Name the tests of their
feature, so that others replace them.
"""

import argparse
import subprocess
import sys
import tempfile
from pathlib import Path

import msgspec

from cluster.partition.commands import FEATURE_LEVEL
from tests.storage.declared import ROOT
from tests.upgrade.histories import fixtures
from tests.upgrade.histories.replay import Log, find_constant, history_of
from tests.upgrade.histories.selection import select, variants
from tests.upgrade.histories.traits import Tracer
from tests.upgrade.releases import unpacked


def capture(tests, folder):
    plugin = ["-p", "tests.upgrade.histories.capture", f"--captured-logs={folder}"]
    pytest = [sys.executable, "-m", "pytest", *plugin, "-m", "not proof", *tests]
    if subprocess.run(pytest, cwd=ROOT).returncode:
        sys.exit("Nothing was recorded, because the tests did not pass.")


def captured_logs(folder):
    """Return the distinct logs in the folder."""
    logs = {}
    for path in sorted(folder.glob("*.msgpack")):
        for log in msgspec.msgpack.decode(path.read_bytes(), type=list[Log]):
            logs.setdefault((log.partition, log.blob_partitions, *log.limits.items(), *log.entries), log)
    return list(logs.values())


def valid_histories(level, may_drop):
    """Return the histories of a level that still give their results. Exits if others must not be dropped."""
    valid = []
    for history in fixtures.read(level):
        if (difference := fixtures.difference(history)) is None:
            valid.append(history)
        elif level in fixtures.RELEASES or level < FEATURE_LEVEL:
            sys.exit(f"Level {level} is released, so undo the change to its results: {difference}")
        elif not may_drop:
            sys.exit(f"A history of level {level} differs. If that is intended, add --again: {difference}")
    return valid


def with_digests(logs):
    if not logs or FEATURE_LEVEL not in fixtures.RELEASES:
        return [history_of(log) for log in logs]
    with tempfile.TemporaryDirectory() as folder:
        return fixtures.histories_in(unpacked(fixtures.RELEASES[FEATURE_LEVEL], Path(folder)), logs)


def new_histories(logs, recorded):
    """Return the histories to add to the recorded ones, and the limits that all of them read."""
    tracer = Tracer()
    covered = {trait for history in recorded for trait in tracer.traits_of(history.log)}
    chosen = select(logs, covered, tracer)
    if tracer.errors:
        print(f"{len(tracer.errors)} logs were cut at an entry that raises, such as {tracer.errors[0]}")
    chosen += select([variant for log in chosen for variant in variants(log, tracer)], covered, tracer)
    return with_digests(chosen), {name: getattr(*find_constant(name)) for name in tracer.all_limits()}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("tests", nargs="*", help="folders, files or tests, as for pytest")
    parser.add_argument("--again", action="store_true", help="drop unreleased histories that differ")
    parser.add_argument("--logs", type=Path, help="keep the captured logs in this folder, and use all in it")
    options = parser.parse_args()
    if not options.tests and not options.logs:
        parser.error("name the tests that apply the commands, such as tests/node/features/saved")
    by_level = {level: valid_histories(level, options.again) for level in fixtures.recorded_levels()}
    recorded = [history for histories in by_level.values() for history in histories]
    with tempfile.TemporaryDirectory() as temporary:
        folder = (options.logs or Path(temporary)).resolve()
        if options.tests:
            capture(options.tests, folder)
        added, limits = new_histories(captured_logs(folder), recorded)
    if (newest := by_level.get(FEATURE_LEVEL, []) + added) != fixtures.read(FEATURE_LEVEL):
        fixtures.write(FEATURE_LEVEL, newest)
    fixtures.write_limits(limits | fixtures.read_limits())
    print(f"Added {len(added)} histories with {sum(len(history.digests) for history in added)} entries.")
    for name in fixtures.unguarded(recorded + added):
        print(f"Takes effect in no history yet: {fixtures.describe(name)}")


if __name__ == "__main__":
    main()

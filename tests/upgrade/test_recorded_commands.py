"""Recorded logs still give the same results and the same rows, and they contain every command.

Commands carry their feature level, so the digests never change: if a replay fails, replicas that apply a log
with different versions would differ. `tests/upgrade/histories/record.py` adds logs.
"""

import lzma
import shutil

import msgspec
import pytest
from blake3 import blake3

from node.features.state_machine import social_machine
from tests.node.node_fixture import spread_blobs
from tests.partition_fixture import Partitions
from tests.storage.declared import ROOT
from tests.upgrade.histories import fixtures
from tests.upgrade.histories.replay import find_constant
from tests.upgrade.releases import unpacked

# Each is (partitions, [(partition, command), …], partitions with blobs, digest of the outcomes, digest of the
# rows). The recorder does not add to them.
LEVEL_8_HISTORIES = fixtures.FIXTURES / "histories.msgpack.xz"
RECORD = ".venv/bin/python -m tests.upgrade.histories.record"
SHOWN_MAX = 10  # differences in the message of a failure


def test_recorded_histories_give_the_recorded_digests():
    histories = msgspec.msgpack.decode(lzma.decompress(LEVEL_8_HISTORIES.read_bytes()))
    machine = social_machine()
    unused = Partitions(machine, 1).digest(0)
    assert len(histories) > 100
    for number, (count, log, blob_partitions, outcomes_digest, rows_digest) in enumerate(histories):
        spread_blobs(blob_partitions)
        partitions, outcomes = Partitions(machine, count), blake3()
        for partition, command in log:
            outcomes.update(msgspec.msgpack.encode(partitions.replay(partition, command).outcome))
        assert outcomes.digest() == outcomes_digest, number
        used = {partition for partition, _ in log}
        digests = [partitions.digest(each) if each in used else unused for each in range(count)]
        assert blake3(b"".join(digests)).digest() == rows_digest, number


@pytest.mark.parametrize("level", fixtures.recorded_levels())
def test_each_recorded_entry_has_its_recorded_effects(level):
    differences = [text for history in fixtures.read(level) if (text := fixtures.difference(history))]
    if level in fixtures.RELEASES:
        advice = "This level is released. Keep the old behaviour unless `apply.level` is above it."
    else:
        advice = f"If that is intended, run `{RECORD} --again` with the tests of the feature."
    heading = f"{len(differences)} logs of level {level} give other results. {advice}"
    assert not differences, "\n".join([heading, *differences[:SHOWN_MAX]])


def test_every_command_message_and_piece_of_work_takes_effect_in_a_recorded_log():
    histories = [history for level in fixtures.recorded_levels() for history in fixtures.read(level)]
    if missing := fixtures.unguarded(histories):
        tests = sorted({folder_of_tests(fixtures.TYPES[name]) for name in missing})
        advice = f"Write a quick test that applies each, and run `{RECORD} {' '.join(tests)}`."
        heading = f"No recorded log has these accepted and changing a row. {advice}"
        pytest.fail("\n".join([heading, *map(fixtures.describe, missing)]), pytrace=False)


def folder_of_tests(type_):
    folder = ROOT.joinpath("tests", *type_.__module__.split("."))
    return str(next(path for path in folder.parents if path.is_dir()).relative_to(ROOT))


def test_the_limits_that_apply_functions_read_keep_their_values():
    changed = [
        f"{name} was {value}, and is {current}"
        for name, value in fixtures.read_limits().items()
        if (current := getattr(*find_constant(name))) != value
    ]
    advice = (
        "Another value needs a new constant and a comparison with `apply.level`. Edit "
        f"{fixtures.LIMITS.relative_to(ROOT)} only for a constant that no release has."
    )
    assert not changed, "\n".join([advice, *changed])


@pytest.mark.slow
@pytest.mark.parametrize("level", sorted(fixtures.RELEASES.keys() & fixtures.recorded_levels()))
def test_the_digests_of_a_released_level_are_those_of_its_release(level, tmp_path):
    histories, tree = fixtures.read(level), unpacked(fixtures.RELEASES[level], tmp_path)
    released = fixtures.histories_in(tree, [history.log for history in histories])
    assert [ours.log.source for ours, theirs in zip(histories, released, strict=True) if ours != theirs] == []


@pytest.mark.slow
def test_recorded_logs_give_the_same_digests_when_users_posts_and_media_get_more_fields(tmp_path):
    for package in ("storage", "cluster", "node"):
        shutil.copytree(ROOT / package, tmp_path / package, ignore=shutil.ignore_patterns("static"))
    records = tmp_path / "node" / "social" / "records.py"
    head = "class _More(msgspec.Struct, frozen=True, omit_defaults=True"
    fields = "".join(f"    later_{number}: int = 0\n" for number in range(16))
    before, after = records.read_text().split(f"{head}):\n")
    records.write_text(f"{before}{head}, kw_only=True):\n{fields}{after}")
    histories = [history for level in fixtures.recorded_levels() for history in fixtures.read(level)]
    grown = fixtures.histories_in(tmp_path, [history.log for history in histories])
    assert [ours.log.source for ours, theirs in zip(histories, grown, strict=True) if ours != theirs] == []

"""The recorded histories and limits in `tests/fixtures`, and how they compare with the code of today."""

import lzma
import os
import subprocess
import sys
import typing

import msgspec

from cluster.partition import commands
from tests.storage.declared import ROOT, UNIONS
from tests.upgrade import releases
from tests.upgrade.histories import replay
from tests.upgrade.histories.replay import History

FIXTURES = ROOT / "tests" / "fixtures"
LIMITS = FIXTURES / "apply_limits.txt"
RELEASES = {level: release for release, level in releases.LEVELS.items()}  # the last one of each level
TYPES = {  # all that a log can contain, by the names that `replay` uses
    f"{union}:{type_.__struct_config__.tag}": type_
    for union, types in (
        ("entry", typing.get_args(commands.Command)),
        *((union, UNIONS[union]) for union in ("command", "message", "work", "meta-command")),
    )
    for type_ in types
}


def path_of(level):
    return FIXTURES / f"histories-{level}.msgpack.xz"


def recorded_levels():
    return [level for level in range(commands.FEATURE_LEVEL + 1) if path_of(level).exists()]


def read(level):
    """Return the histories that were recorded while `level` was the newest feature level."""
    if not path_of(level).exists():
        return []
    return msgspec.msgpack.decode(lzma.decompress(path_of(level).read_bytes()), type=list[History])


def write(level, histories):
    data = msgspec.msgpack.encode(histories)
    path_of(level).write_bytes(lzma.compress(data, preset=7 | lzma.PRESET_EXTREME))


def describe(name):
    """Return "command:12" as "command:12 (module.Class)"."""
    return f"{name} ({TYPES[name].__module__}.{TYPES[name].__name__})" if name in TYPES else name


def unguarded(histories):
    """Return the names of the types that take effect in none of the histories."""
    effective = {name for history in histories for name in history.effective}
    return [name for name in TYPES if name not in effective]


def difference(history):
    """Replay a history, and describe the first entry whose results are not the recorded ones, if any."""
    place = f"the log of partition {history.log.partition} from {history.log.source}"
    try:
        for step, digest in zip(replay.steps(history.log), history.digests, strict=True):
            if step.digest != digest:
                types = ", ".join(map(describe, step.types[1:] or step.types))
                return f"{types}: entry {step.index} in {place}"
    except Exception as error:  # noqa: BLE001
        return f"{error!r} in {place}"
    return None


def histories_in(tree, logs):
    """Return the histories of the logs, as the apply functions of another source tree compute them."""
    output = subprocess.run(
        [sys.executable, "-P", replay.__file__],
        input=msgspec.msgpack.encode(logs),
        stdout=subprocess.PIPE,
        cwd=tree,
        env=os.environ | {"PYTHONPATH": os.fspath(tree)},
        check=True,
    ).stdout
    return msgspec.msgpack.decode(output, type=list[History])


def read_limits():
    """{"module.NAME": value}"""
    lines = [line.split() for line in LIMITS.read_text().splitlines() if not line.startswith("#")]
    return {name: int(value) for name, value in lines}


def write_limits(limits):
    lines = ["# module.NAME, value: the numbers that apply functions read; see tests/upgrade/histories"]
    lines += [f"{name} {value}" for name, value in sorted(limits.items())]
    LIMITS.write_text("\n".join(lines) + "\n")

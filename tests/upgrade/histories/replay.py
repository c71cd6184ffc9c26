"""Applies the log of one partition to empty rows, and describes what each entry did.

A partition reads only its own rows, and its log contains the messages that it received. So its log can be
replayed without the other partitions.

This module imports nothing from `tests`, because it also runs in the source trees of releases: as a program,
it reads logs from standard input and writes their histories to standard output.
"""

import sys
from contextlib import contextmanager, suppress
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import NamedTuple

import msgspec
from blake3 import blake3

from cluster.members.meta import MetaMachine
from cluster.partition import apply as partition_apply
from cluster.partition.apply import Partition
from cluster.partition.commands import Accepted
from cluster.partition.keys import META_PARTITION
from node.features.state_machine import social_machine
from storage.memory_rows import MemoryRows
from storage.rows import Overlay

NO_OP = b""  # an entry that only takes an index, as those of Raft do
DIGEST_BYTES = 4  # per entry; enough against accidents, and digests cannot be compressed
BLOB_PARTITIONS = "node.social.blob_references.BLOB_PARTITIONS"
# By design, these change no row. They take effect when they are accepted.
WITHOUT_ROWS = {"entry:Digest", "entry:BeginIncarnation", "command:60"}
# "module.NAME" in the fixtures: the present name of a constant that was moved or renamed since.
RENAMED: dict[str, str] = {
    f"node.features.albums.{name}": f"node.features.album_access.{name}"
    for name in ("consent_rows.EARLIER", "consent_rows.VERSION_BYTES", "rows.NOBODY")
} | {
    "node.features.posts.guest_consent_rows.NOBODY": "node.social.visibility.NOBODY",
    "node.social.album_uses.UPLOAD_MARK": "node.social.post_kinds.UPLOAD_MARK",
    "node.features.albums.commands.MARK_BYTES": "node.social.upload_marks.MARK_BYTES",
    "node.social.visibility.REMOVED": "node.social.post_states.REMOVED",
}


class Log(msgspec.Struct, array_like=True):
    source: str  # the test that produced it
    partition: int
    blob_partitions: int
    entries: list[bytes]
    limits: dict[str, int] = {}  # by "module.NAME": constants that the test had changed, to reach them sooner


class History(msgspec.Struct, array_like=True, frozen=True):
    """A log with the results of its replay."""

    log: Log
    digests: list[bytes]  # one for each entry, apart from no-ops
    effective: list[str]  # the types that took effect, such as "command:12", sorted


class Step(NamedTuple):
    """What one entry did."""

    index: int
    digest: bytes  # of the outcome, the head, the changed rows, and the messages and changes for others
    types: list[str]  # of the entry, and of the command, messages or work in it
    effective: list[str]  # those of them that were accepted and changed a row
    rows: list[tuple[bytes, bytes | None, bytes | None]]  # (key, value before, value after), sorted


class _Tagged(msgspec.Struct, array_like=True):
    tag: int | str


_tagged = msgspec.msgpack.Decoder(_Tagged).decode
_encode = msgspec.msgpack.Encoder().encode
_social_machine = cache(social_machine)


class _WatchedRows(Overlay):
    """An overlay that tells real changes from writes of the same value and deletions of missing rows."""

    def __init__(self, base):
        super().__init__(base)
        self.before, self.after = {}, {}
        self.real_changes = 0

    def put(self, key, value):
        self._note(key, value)
        super().put(key, value)

    def delete(self, key):
        self._note(key, None)
        super().delete(key)

    def _note(self, key, value):
        if (before := self.get(key)) != value:
            self.before.setdefault(key, before)
            self.after[key] = value
            self.real_changes += 1


class _WatchedMachine:
    """A state machine that notes which types it applies, and which of them take effect."""

    def __init__(self, partition):
        is_meta = partition == META_PARTITION
        self._machine = MetaMachine() if is_meta else _social_machine()
        self._commands = "meta-command" if is_meta else "command"

    def begin(self, rows):
        self._rows, self.types, self.effective = rows, [], []

    def execute(self, apply, body):
        return self._watch(self._commands, self._machine.execute, apply, body)

    def receive(self, apply, source, body):
        return self._watch("message", self._machine.receive, apply, source, body)

    def continue_work(self, apply, work):
        return self._watch("work", self._machine.continue_work, apply, work)

    def _watch(self, union, function, *arguments):
        name, changes = f"{union}:{_tagged(arguments[-1]).tag}", self._rows.real_changes
        self.types.append(name)
        result = function(*arguments)
        if self._rows.real_changes > changes or name in WITHOUT_ROWS:
            self.effective.append(name)
        return result


def find_constant(name):
    """Return the module that has the constant "module.NAME" in this source tree, and its name there."""
    for path in (name, RENAMED.get(name, name)):
        module, _, constant = path.rpartition(".")
        with suppress(ModuleNotFoundError):
            if hasattr(import_module(module), constant):
                return import_module(module), constant
    raise LookupError(f"{name} does not exist; add its new name to RENAMED in {__file__}")


@cache
def _copies(name):
    """Return the places of a constant in all modules that import it, so that code may move between them."""
    module, constant = find_constant(name)
    others = [other for path, other in list(sys.modules.items()) if path.startswith("node.")]
    value = getattr(module, constant)
    return [(each, constant) for each in (module, *others) if vars(each).get(constant) is value]


@contextmanager
def _with_limits(limits):
    places = {place: value for name, value in limits.items() for place in _copies(name)}
    usual = {place: getattr(*place) for place in places}
    for place, value in places.items():
        setattr(*place, value)
    try:
        yield
    finally:
        for place, value in usual.items():
            setattr(*place, value)


def steps(log, rows_type=MemoryRows):
    """Apply the log, and yield a `Step` for each entry that is not a no-op."""
    stored, machine = rows_type(), _WatchedMachine(log.partition)
    replica = Partition(log.partition, machine)
    with _with_limits({BLOB_PARTITIONS: log.blob_partitions, **log.limits}):
        for index, entry in enumerate(log.entries, 1):
            if entry == NO_OP:
                replica.skip_entry(index, 1)
            else:
                yield _step(replica, machine, stored, index, entry)


def _step(replica, machine, stored, index, entry):
    overlay = _WatchedRows(stored)
    machine.begin(overlay)
    applied = replica.apply(overlay, index, 1, entry)
    overlay.flush()
    stored.commit()
    before = overlay.before
    rows = [(key, before[key], after) for key, after in sorted(overlay.after.items()) if after != before[key]]
    effects = _encode((applied.outcome, replica.head, rows, applied.sent, applied.changes, applied.cursors))
    name = f"entry:{_tagged(entry).tag}"
    has_effect = isinstance(applied.outcome, Accepted) and (rows or name in WITHOUT_ROWS)
    effective = [name, *machine.effective] if has_effect else []
    return Step(index, blake3(effects).digest(DIGEST_BYTES), [name, *machine.types], effective, rows)


def history_of(log):
    replayed = list(steps(log))
    effective = sorted({name for step in replayed for name in step.effective})
    return History(log, [step.digest for step in replayed], effective)


if __name__ == "__main__":
    assert Path(partition_apply.__file__).is_relative_to(Path.cwd()), "imported from another source tree"
    logs = msgspec.msgpack.decode(sys.stdin.buffer.read(), type=list[Log])
    sys.stdout.buffer.write(_encode([history_of(log) for log in logs]))

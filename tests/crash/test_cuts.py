"""Power failures of a whole node at any moment: all acknowledged writes are on the disk.

A node with its listeners and media workers is used over HTTP while its file operations are recorded. Then its
directory is rebuilt as a disk could contain it after a power failure, with missing and torn writes, at 2,000
points of the trace, and opened as at a node's start. Each run after the first begins with an image of the
previous one, so that remains of earlier writes are overwritten.
"""

import json
import os
import shutil
import sys
import time
from random import Random

import msgspec
import pytest

from storage import segments
from storage.blobs import BlobDamaged, BlobMissing
from storage.directory import DirectoryDamaged
from storage.journal import JournalDamaged
from storage.keys import KeyDamaged
from storage.records import RecordDamaged
from tests.crash.crash_images import images
from tests.crash.crash_invariants import Acknowledged, check_at_rest, check_image
from tests.crash.trace import GCC, Op, run_traced
from tests.proof_scale import share

pytestmark = [
    pytest.mark.proof,
    pytest.mark.skipif(GCC is None, reason="the recorder is compiled with gcc, which is not installed"),
]

RUNS = 5
CUTS_PER_RUN = share(400)
OPERATIONS_PER_RUN = 50
REST_EVERY = 20  # number of images between two in which all messages and work are completed
# The ways in which an injected bug is detected: a failed check, or an error of a store.
DETECTED = (
    *(AssertionError, JournalDamaged, BlobDamaged, BlobMissing, DirectoryDamaged, RecordDamaged, KeyDamaged),
    msgspec.DecodeError,  # an invalid command
)


def record(directory, seed, operations, injected=None):
    argv = [sys.executable, "-m", "tests.crash.traced_node", os.fspath(directory), str(seed), str(operations)]
    return run_traced(argv, directory, env={"CRASH_PLANTED": os.fspath(injected)} if injected else None)


class Listener:
    """Passes the markers of a trace to the invariants, from image to image."""

    def __init__(self, acknowledged):
        self.acknowledged = acknowledged
        self._recorded = 0

    def record(self, image):
        for line in image.acknowledged[self._recorded :]:
            self.acknowledged.record(json.loads(line))
        self._recorded = len(image.acknowledged)
        return self.acknowledged


def test_no_acknowledged_write_is_lost_in_two_thousand_power_failures(scratch, tell):
    data, chosen = scratch / "data", scratch / "chosen"
    data.mkdir()
    begun = time.monotonic()
    acknowledged, cuts, points, posts, rests = Acknowledged(), 0, set(), 0, 0
    for turn in range(RUNS):
        trace = record(data, turn + 1, OPERATIONS_PER_RUN)
        listener = Listener(acknowledged)
        keep = Random(turn).randrange(CUTS_PER_RUN * 3 // 4, CUTS_PER_RUN)
        for number, image in enumerate(images(trace, Random(turn), CUTS_PER_RUN, scratch)):
            if number == keep:
                shutil.copytree(image.path, chosen)
                kept = Listener(Acknowledged())
                kept.acknowledged = _copy(listener.record(image)).settle()
            posts += check_image(image.path, listener.record(image))
            if number % REST_EVERY == 0:
                check_at_rest(image.path, acknowledged)
                rests += 1
            cuts += 1
            points.add((turn, image.cut))
        trace.close()
        shutil.rmtree(data)
        chosen.rename(data)
        acknowledged = kept.acknowledged
    assert cuts == RUNS * CUTS_PER_RUN and len(points) > cuts // 2 and posts > cuts
    tell(
        f"{cuts} cuts at {len(points)} points, {posts} acknowledged posts looked at, {rests} let run "
        f"to rest; {time.monotonic() - begun:.0f} s"
    )


def _copy(acknowledged):
    copy = Acknowledged()
    for name, value in vars(acknowledged).items():
        setattr(copy, name, value.copy())
    return copy


# --- bugs injected into the recorded node, which the tests must detect -----------------------------------
# Counts calls instead of measuring time, because the order of response and sync would depend on the machine.
ANSWER_BEFORE_THE_SYNC = """
import os
from itertools import count
from storage import journal
class Late:
    calls = count(1)
    def __getattr__(self, name):
        return getattr(os, name)
    def fdatasync(self, fd):
        if next(self.calls) % 8 == 0:
            os.fdatasync(fd)
journal.os = Late()
"""
BLOBS_WITHOUT_THEIR_NAMES = """
from storage.blobs import Blobs
Blobs._sync_directory = lambda self, path: None
"""
HEAD_IN_A_TRANSACTION_OF_ITS_OWN = """
from cluster.partition.apply import Partition
from cluster.replication.applier import Applier
from storage.rows import Overlay
whole, store_head = Applier.commit, Partition.store_head
def commit(self, now):
    dirty = list(self._dirty.values())
    Partition.store_head = lambda self, rows: None
    whole(self, now)
    Partition.store_head = store_head
    if dirty:
        overlay = Overlay(self._store.begin())
        for replica in dirty:
            replica.store_head(overlay)
        self._store.commit(overlay)
Applier.commit = commit
"""
INJECTED_BUGS = {
    "answers before the journal's sync": ANSWER_BEFORE_THE_SYNC,
    "blobs without their names": BLOBS_WITHOUT_THEIR_NAMES,
    "applied without the head": HEAD_IN_A_TRANSACTION_OF_ITS_OWN,
}


@pytest.mark.release
@pytest.mark.parametrize("bug", INJECTED_BUGS)
def test_an_injected_bug_is_detected(scratch, bug):
    data, injected = scratch / "data", scratch / "injected.py"
    data.mkdir()
    injected.write_text(INJECTED_BUGS[bug])
    trace = record(data, 7, 40, injected)
    listener = Listener(Acknowledged())
    found = 0
    for image in images(trace, Random(7), 1000, scratch):
        try:
            check_image(image.path, listener.record(image))
        except DETECTED as error:
            print(repr(error)[:300])
            found += 1
            break
    trace.close()
    assert found


def journal_writes(trace):
    """Return the points at which the journal is writing several sectors. An entry is synced before anything
    else."""
    appended = [
        event.op == Op.WRITE and event.offset % 512 and event.offset % 512 + len(event.data) > 512
        for event in trace.events()
    ]
    return [at for at, is_append in enumerate(appended) if is_append]


class _Agreeable(int):
    """A checksum that equals every other checksum."""

    def __ne__(self, other):
        return False

    def __eq__(self, other):
        return True

    __hash__ = int.__hash__


@pytest.mark.release
def test_a_journal_without_checksums_is_detected(scratch, monkeypatch):
    """Without checksums, the journal mistakes a torn write for records."""
    data = scratch / "data"
    data.mkdir()
    trace = record(data, 8, 40)
    listener = Listener(Acknowledged())
    crc32 = segments.crc32
    found = checked = 0
    for image in images(trace, Random(8), 4000, scratch, among=journal_writes(trace)):
        checked += 1
        whole = shutil.copytree(image.path, scratch / "whole")
        monkeypatch.setattr(segments, "crc32", lambda *data: _Agreeable(crc32(*data)))
        try:
            check_image(image.path, listener.record(image))
        except DETECTED:
            found += 1
        finally:
            monkeypatch.setattr(segments, "crc32", crc32)
        if found:
            check_image(whole, listener.record(image))  # with checksums, the same image is harmless
            break
        shutil.rmtree(whole)
    trace.close()
    print(f"{checked} images until a torn write passed for whole")
    assert found

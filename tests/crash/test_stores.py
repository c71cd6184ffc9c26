"""Journal, blobs and LMDB on disks that lose or tear unsynced writes: all acknowledged data is there."""

import shutil
from io import BytesIO
from pathlib import Path
from random import Random

import lmdb
import pytest
from blake3 import blake3

from node.operations.backups.backup_format import backups_in, listed_names
from node.operations.backups.encrypted_files import find_damage
from storage.blobs import BlobDamaged, Blobs
from storage.journal import Entry, HardState, Journal, JournalDamaged
from tests.crash.crash_images import images
from tests.crash.trace import GCC, run_python

pytestmark = [
    pytest.mark.proof,
    pytest.mark.skipif(GCC is None, reason="the recorder is compiled with gcc, which is not installed"),
]

ACKNOWLEDGE = """
import os, sys
from pathlib import Path
from random import Random
here, seed = Path(sys.argv[1]), int(sys.argv[2])
rng = Random(seed)
def acknowledge(*words):
    with open(os.environ["CRASH_MARKERS"], "a") as markers:
        markers.write(" ".join(map(str, words)) + "\\n")
"""

JOURNAL = """
from storage.journal import Entry, HardState, Journal
journal = Journal.open(here / "journal", segment_bytes=32 << 10)
last = max((r.index for r in journal.recovered_records() if isinstance(r, Entry)), default=0)
acknowledge("start", last)
for batch in range(60):
    entries = [Entry(1, seed, last + 1 + n, bytes([(last + 1 + n) % 251]) * rng.choice((10, 300, 3000)))
               for n in range(rng.randint(1, 8))]
    last = entries[-1].index
    journal.write([*entries, HardState(1, batch, b"", last)])
    acknowledge("written", last)
    if rng.random() < 0.2:
        passed = max(0, last - rng.randint(0, 30))
        acknowledge("releasing", passed)
        journal.release(lambda partition: passed, [HardState(1, batch, b"", last)])
    if rng.random() < 0.05:
        journal.close()
        journal = Journal.open(here / "journal", segment_bytes=32 << 10)
"""


def journal_found(path: Path):
    """Return the indexes of entries and the commit index of the last hard state. Also check every command,
    and that the journal accepts new ones."""
    journal = Journal.open(path / "journal", segment_bytes=32 << 10)
    recovered = list(journal.recovered_records())
    entries = {record.index: record for record in recovered if isinstance(record, Entry)}
    states = [record.commit for record in recovered if isinstance(record, HardState)]
    assert all(set(entry.command) == {index % 251} for index, entry in entries.items())
    journal.write([Entry(2, 1, 1, b"goes on")])
    journal.close()
    return sorted(entries), states[-1] if states else 0


def check_journal(image, before=(0, 0)):
    """Check the journal in an image. `before` is the result for an earlier image, whose entries may have been
    released."""
    marks = [line.split() for line in image.acknowledged]
    written = max(before[0], *(int(index) for word, index in marks if word in ("written", "start")), 0)
    released = max(before[1], *(int(index) for word, index in marks if word == "releasing"), 0)
    indexes, commit = journal_found(image.path)
    assert indexes == list(range(indexes[0], indexes[-1] + 1)) if indexes else written <= released
    assert not indexes or (indexes[0] <= released + 1 and indexes[-1] >= written)
    assert commit >= written
    return written, released


def test_the_journal_keeps_acknowledged_entries(scratch):
    (scratch / "data" / "journal").mkdir(parents=True)
    trace = run_python(ACKNOWLEDGE + JOURNAL, scratch / "data", 1)
    seen = set()
    for image in images(trace, Random(2), 500, scratch):
        check_journal(image)
        seen.add(image.cut)
    trace.close()
    assert len(seen) > 200


def test_the_journal_survives_repeated_power_failures(scratch):
    """Each run begins with an image of the previous one, so that torn writes are overwritten."""
    data = scratch / "data"
    (data / "journal").mkdir(parents=True)
    before = (0, 0)
    for turn in range(8):
        trace = run_python(ACKNOWLEDGE + JOURNAL, data, turn)
        chosen = scratch / "chosen"
        for number, image in enumerate(images(trace, Random(turn), 20, scratch)):
            if number == 12 + turn:
                shutil.copytree(image.path, chosen)
                after = check_journal(image, before)
            else:
                check_journal(image, before)
        before = after
        trace.close()
        shutil.rmtree(data)
        chosen.rename(data)


BLOBS = """
from blake3 import blake3
from storage.blobs import Blobs
for folder in ("blobs", "staging", "quarantine"):
    (here / folder).mkdir(exist_ok=True)
fd = os.open(here, os.O_RDONLY); os.fsync(fd)
blobs = Blobs(here / "blobs", here / "staging", here / "quarantine")
index = 0
for turn in range(80):
    index += 1
    data = b"%d" % rng.randint(0, 30) * 2000
    digest = blake3(data).digest()
    if rng.random() < 0.7:
        staged = blobs.stage(1 << 20)
        for at in range(0, len(data), 1500):
            staged.write(data[at : at + 1500])
        if rng.random() < 0.1:
            staged.abandon()
            continue
        staged.finish()
        blobs.place(staged, digest, index)
        acknowledge("placed", digest.hex(), index)
    else:
        acknowledge("collecting", digest.hex(), index)
        blobs.unlink(digest, index)
        acknowledge("collected", digest.hex(), index)
"""


def check_blobs(image):
    if not (image.path / "quarantine").exists() or not image.acknowledged:
        return
    blobs = Blobs(image.path / "blobs", image.path / "staging", image.path / "quarantine")
    state = {}
    for word, digest, index in (line.split() for line in image.acknowledged):
        state[bytes.fromhex(digest)] = (word, int(index))
    found = {entry.digest: entry.reserve_index for entry in blobs.iterate()}
    for digest, (word, index) in state.items():
        if word == "placed":
            assert found.get(digest, 0) >= index
            with blobs.open(digest) as file:
                assert blake3(file.read()).digest() == digest
        elif word == "collected" and digest in found:
            assert found[digest] > index, "a collected file exists again"
    for digest in found:
        blobs.verify(digest)
    assert blobs.statistics().damaged == 0
    assert not list((image.path / "staging").iterdir())


def test_blobs_keep_acknowledged_files(scratch):
    (scratch / "data").mkdir()
    trace = run_python(ACKNOWLEDGE + BLOBS, scratch / "data", 3)
    for image in images(trace, Random(4), 400, scratch):
        check_blobs(image)
    trace.close()


MANY_BLOBS = """
from blake3 import blake3
from storage import blobs as module
module.can_sync_file_system = lambda _: True
for folder in ("blobs", "staging", "quarantine"):
    (here / folder).mkdir(exist_ok=True)
fd = os.open(here, os.O_RDONLY); os.fsync(fd)
blobs = module.Blobs(here / "blobs", here / "staging", here / "quarantine")
for index in range(1, 4):
    photos = [b"%d" % rng.randint(0, 80) * 500 for _ in range(module.SYNCED_TOGETHER_MIN)]
    contents = [(data, blake3(data).digest(), index) for data in photos]
    assert all(blobs.store_all(contents))
    for _, digest, _ in contents:
        acknowledge("placed", digest.hex(), index)
"""


def test_blobs_that_are_stored_together_keep_acknowledged_files(scratch):
    (scratch / "data").mkdir()
    trace = run_python(ACKNOWLEDGE + MANY_BLOBS, scratch / "data", 3)
    for image in images(trace, Random(4), 100, scratch):
        check_blobs(image)
    trace.close()


BACKUP = """
import tempfile, trio
from blake3 import blake3
from cluster.blob_replication.throttle import Throttle
from node.operations.backups import blob_copier, destination, folder_store, parallel
from storage.blobs import Blobs
folder_store.can_sync_file_system = lambda _: True
blob_copier.LOCAL_BLOBS_MAX = 20
photos = [b"%03d" % number * 500 for number in range(45)]
with tempfile.TemporaryDirectory() as source:
    for folder in ("blobs", "staging"):
        Path(source, folder).mkdir()
    blobs = Blobs(Path(source, "blobs"), Path(source, "staging"), Path(source), is_durable=False)
    blobs.store_all([(data, blake3(data).digest(), 1) for data in photos])
    target = destination._lock(here, "two words or more")
    folder = target.begin("00000000", 0, lambda: None)
    listed = [(blake3(data).digest(), len(data)) for data in photos]
    names = target.store.new_file(folder, "names.txt")
    copier = blob_copier.BlobCopier(target, names, blobs, None, Throttle(), listed)
    while trio.run(parallel.process_some, copier.items, copier.copy):
        pass
    copier.sync()
    target.store.commit(folder, b"{}")
    acknowledge(copier.count)
"""


def test_the_named_blobs_of_a_backup_are_whole_and_a_complete_one_has_all(scratch):
    (scratch / "data").mkdir()
    trace = run_python(ACKNOWLEDGE + BACKUP, scratch / "data", 3)
    counts = set()
    for image in images(trace, Random(4), 150, scratch):
        named = [path for path in image.path.glob("encrypted/*/*/*") if not path.suffix]
        assert not any(find_damage(BytesIO(path.read_bytes())) for path in named)
        if image.acknowledged or backups_in(image.path):
            (backup,) = backups_in(image.path)
            assert sorted(listed_names(backup)) == sorted(path.name for path in named) and len(named) == 45
        counts.add(len(named))
    assert 45 in counts and len(counts) > 2
    trace.close()


LMDB = """
import lmdb
(here / "shard").mkdir()
for path in (here / "shard", here):
    fd = os.open(path, os.O_RDONLY); os.fsync(fd)
environment = lmdb.open(str(here / "shard"), map_size=1 << 30, sync=SYNC, lib_version=0)
fd = os.open(here / "shard", os.O_RDONLY); os.fsync(fd)
for number in range(1, 80):
    with environment.begin(write=True) as transaction:
        for _ in range(rng.randint(1, 30)):
            transaction.put(b"%08d" % rng.randint(0, 2000), b"%d" % number * rng.randint(1, 200))
        transaction.put(b"last", b"%d" % number)
    acknowledge(number)
"""


def lmdb_last(path: Path):
    """Return the last committed number, after reading every row."""
    environment = lmdb.open(str(path / "shard"), map_size=1 << 30, lib_version=0)
    try:
        with environment.begin() as transaction:
            last = int(transaction.get(b"last", b"0"))
            assert all(value for _, value in transaction.cursor())
        with environment.begin(write=True) as transaction:
            transaction.put(b"after", b"x")
        return last
    finally:
        environment.close()


def test_lmdb_keeps_acknowledged_commits(scratch):
    (scratch / "data").mkdir()
    trace = run_python(ACKNOWLEDGE + LMDB.replace("SYNC", "True"), scratch / "data", 5)
    for image in images(trace, Random(6), 300, scratch):
        acknowledged = int(image.acknowledged[-1]) if image.acknowledged else 0
        if acknowledged:
            assert lmdb_last(image.path) in (acknowledged, acknowledged + 1)
    trace.close()


def test_lmdb_without_syncs_is_detected(scratch):
    (scratch / "data").mkdir()
    trace = run_python(ACKNOWLEDGE + LMDB.replace("SYNC", "False"), scratch / "data", 5)
    lost = 0
    for image in images(trace, Random(6), 20, scratch):
        data = image.path / "shard" / "data.mdb"
        # Only the newest meta page is read, because reading lost pages could crash the process.
        lost += bool(image.acknowledged) and (not data.exists() or data.stat().st_size < 2 * 4096)
    trace.close()
    assert lost


JOURNAL_SYNCS = ["os.fdatasync(self._fd)", "os.fsync(self._directory)"]
BLOB_SYNCS = [
    "self._blobs._sync_file(file, self.path)",
    "self._sync_directory(leaf)",
    "list((threads.map if threads else map)(self._sync_directory, parents.values()))",
    "self._sync_directory(self._root)",
    "self._sync_directory(path.parent)",
]


def run_without_line(module, forgotten, story, scratch):
    """Run a program with one line removed from a module of `storage`."""
    source = (Path(__file__).parents[2] / "storage" / f"{module}.py").read_text()
    assert forgotten in source
    injected = scratch / "injected.py"
    injected.write_text(source.replace(forgotten, "pass"))
    load = (
        "import importlib.util as load\n"
        f"spec = load.spec_from_file_location('storage.{module}', {str(injected)!r})\n"
        f"sys.modules['storage.{module}'] = module = load.module_from_spec(spec)\n"
        "spec.loader.exec_module(module)\n"
    )
    return run_python(ACKNOWLEDGE + load + story, scratch / "data", 1)


@pytest.mark.parametrize("forgotten", JOURNAL_SYNCS)
def test_a_missing_sync_in_the_journal_is_detected(scratch, forgotten):
    """Without this line, acknowledged data is missing in some image."""
    (scratch / "data" / "journal").mkdir(parents=True)
    trace = run_without_line("journal", forgotten, JOURNAL, scratch)
    assert any(broken(check_journal, image) for image in images(trace, Random(2), 100, scratch))
    trace.close()


@pytest.mark.parametrize("forgotten", BLOB_SYNCS)
def test_a_missing_sync_of_blobs_is_detected(scratch, forgotten):
    (scratch / "data").mkdir()
    trace = run_without_line("blobs", forgotten, BLOBS, scratch)
    assert any(broken(check_blobs, image) for image in images(trace, Random(2), 200, scratch))
    trace.close()


def broken(check, image):
    try:
        check(image)
    except (AssertionError, JournalDamaged, BlobDamaged):
        return True
    return False

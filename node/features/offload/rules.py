"""Decides which blobs move, which files are released, and which objects are deleted; pure.

    on disks ──BeginOffload, upload, read back, Offloaded──▶ verified ──▶ files are released
        ▲                                                     │    ▲
        └──copies on owners, DropObjects── in doubt ◀─DoubtObjects  └── a new upload

Invariant: every referenced blob has a verified object, or is on a majority of its owners, or has an object in
doubt. Any node may do any step at any time with old rows, because commands name the object that they mean,
and because a file is released only if its index is below that of the `Offloaded`. A file with a higher index
came later, from a new upload or a backup. It may be the only copy, so it puts the object in doubt. So does
any file whose object is from before a restore, because the original site may have deleted that object.

The rules are coroutines, which await only `Effects`. Their methods raise what `Effects.execute` raises.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from itertools import islice
from typing import Any, Final, NamedTuple, Protocol

import msgspec

from cluster.members import lineages
from node.features.offload import commands
from node.features.offload.commands import BATCH_MAX, Objects, names
from node.features.offload.reads import use_of
from node.social.blob_references import blob_partition, is_file, object_of, served
from node.social.keys import BlobKey, LooseObjectKey
from node.social.records import BLOBS, LOOSE_OBJECTS, OBJECTS, BucketObject
from storage.keys import Key
from storage.rows import Reader, Table

BATCH_BYTES: Final = 16 << 20  # uploaded between two commands, unless it is a single blob
UPLOAD_MS_MAX: Final = 3600 * 1000  # then another node's upload counts as abandoned
BUSY_MS_MAX: Final = 3600 * 1000  # a blob waits this long for its processing, which would fetch it again
PRESSED_BUSY_MS_MAX: Final = 3000
BUSY_DELAY_MS: Final = 500  # at least, until such a blob is checked again
RETRY_MS: Final = 10_000
ROWS_AT_ONCE: Final = 64  # read without a pause

Entry = tuple[bytes, BucketObject]  # a blob's hash and an object


class Policy(NamedTuple):
    """The settings of a node."""

    bucket: int = 0  # that gets blobs; 0: none
    old_bucket: int = 0  # that is emptied; 0: none
    after_ms: int = 0

    @property
    def buckets(self) -> tuple[int, ...]:
        return tuple(filter(None, (self.bucket, self.old_bucket)))


class Move(NamedTuple):
    digest: bytes
    size: int
    at_ms: int  # not earlier
    is_original: bool
    is_young: bool = False  # it waits for its age, and is no backlog


class Release(NamedTuple):
    """The file of this blob can be deleted if its index is lower than `below`."""

    digest: bytes
    below: int
    is_original: bool


class Swept(msgspec.Struct):
    """The result of comparing buckets with the rows, in objects."""

    listed: int = 0
    deleted: int = 0
    missing: int = 0  # or of a wrong size
    kept: int = 0  # unused, but inherited or unmarked
    foreign: int = 0  # of a restored copy of this site


class Effects(Protocol):
    """Access to rows, files and buckets, for the rules. Failures of a bucket are results, not exceptions."""

    def now_ms(self) -> int: ...

    def read(self) -> AbstractContextManager[Reader]: ...

    def is_pressed(self) -> bool:
        """Return whether this node's disk is filling up."""
        ...

    def batch_max(self) -> int:
        """Return how many blobs may move at once; 0 while a failing bucket is left alone."""
        ...

    async def rest(self) -> None:
        """Let other tasks run."""
        ...

    async def execute(self, partition: int, command: msgspec.Struct, result: Any = None) -> Any:
        """Return the command's result when `read` shows its changes."""
        ...

    async def require_current(self, partition: int) -> None:
        """Return when `read` shows all acknowledged changes of the partition and of the meta group."""
        ...

    async def lineage(self) -> int:
        """Return the current lineage; begin one if there is none."""
        ...

    async def upload(self, objects: Sequence[Entry]) -> Sequence[Entry]:
        """Upload blobs from any source. Return those that were read back and matched their hashes."""
        ...

    async def delete(self, objects: Sequence[Entry]) -> Sequence[Entry]:
        """Return the objects that are certainly deleted."""
        ...

    async def bring_back(self, objects: Sequence[Entry]) -> Sequence[Entry]:
        """Return the blobs that enough owners have now, under the partition's present index."""
        ...

    async def listing(self, bucket: int, partition: int) -> Sequence[Entry] | None:
        """Return this site's objects, with the sizes that their blobs would have; None after a failure."""
        ...

    async def release(self, files: Sequence[Release]) -> None: ...


def next_move(rows: Reader, digest: bytes, policy: Policy, now_ms: int, *, is_pressed: bool) -> Move | None:
    """Return when the blob should move: to `policy.bucket`, or without one to the disks. None: it stays."""
    row = object_of(rows, digest)
    is_leaving = row is not None and row.object.bucket == policy.old_bucket
    if not is_leaving and (not policy.bucket or (row is not None and row.verified)):
        return None
    blob = served(rows, digest)
    if blob is None or not is_file(rows, digest, blob):
        return None
    use = use_of(rows, digest)
    age_ms = max(0, now_ms - use.since_ms)
    if row is None and not is_pressed and age_ms < policy.after_ms:
        return Move(digest, blob.size, use.since_ms + policy.after_ms, use.is_original, is_young=True)
    if use.is_busy and not is_leaving and age_ms < (PRESSED_BUSY_MS_MAX if is_pressed else BUSY_MS_MAX):
        return Move(digest, blob.size, now_ms + max(BUSY_DELAY_MS, age_ms // 4), use.is_original)
    return Move(digest, blob.size, now_ms, use.is_original)


class OffloadRules:
    """The rules as the node `me` follows them."""

    def __init__(self, me: bytes, policy: Policy, effects: Effects) -> None:
        self._me = me
        self._policy = policy
        self._effects = effects
        self._uploading: set[bytes] = set()

    # --- moving ----------------------------------------------------------------------------------------
    def blobs(self, partition: int, beyond: bytes) -> list[bytes]:
        """Return the next hashes of a partition, for `plan`."""
        with self._effects.read() as rows:
            scan = BLOBS.scan(rows, partition, beyond=BlobKey(partition, beyond) if beyond else None)
            return [key.hash for key, _ in islice(scan, ROWS_AT_ONCE)]

    def plan(self, digests: Sequence[bytes]) -> list[Move]:
        now_ms, is_pressed = self._effects.now_ms(), self._effects.is_pressed()
        with self._effects.read() as rows:
            moves = [
                next_move(rows, digest, self._policy, now_ms, is_pressed=is_pressed) for digest in digests
            ]
        return [move for move in moves if move is not None]

    async def move(self, partition: int, moves: Sequence[Move]) -> list[Move]:
        """Carry out the moves that are due, and return the rest. One call per partition at a time."""
        now_ms = self._effects.now_ms()
        left = [move for move in moves if move.at_ms > now_ms]
        due = [move for move in moves if move.at_ms <= now_ms]
        while due and (count := self._effects.batch_max()):
            batch = _first_batch(due, count)
            due = due[len(batch) :]
            step = self._offload if self._policy.bucket else self._recall
            moved = {digest for digest, _ in await step(partition, batch)}
            # The pause after a failure of the bucket is longer each time, and delays the retry enough.
            retry_ms = self._effects.now_ms() + (RETRY_MS if self._effects.batch_max() else 0)
            left += [move._replace(at_ms=retry_ms) for move in batch if move.digest not in moved]
        return left + due

    async def _offload(self, partition: int, moves: Sequence[Move]) -> Sequence[Entry]:
        blobs = tuple((move.digest, move.is_original) for move in moves)
        begin = commands.BeginOffload(self._me, self._policy.bucket, await self._effects.lineage(), blobs)
        self._uploading.update(move.digest for move in moves)
        try:
            begun: Objects = await self._effects.execute(partition, begin, Objects)
            uploaded = await self._effects.upload(begun)
            await self._record(partition, commands.Offloaded, uploaded)
        finally:
            self._uploading.difference_update(move.digest for move in moves)
        return uploaded

    async def _recall(self, partition: int, moves: Sequence[Move]) -> Sequence[Entry]:
        with self._effects.read() as rows:
            objects = [(move.digest, row.object) for move in moves if (row := object_of(rows, move.digest))]
        await self._record(partition, commands.DoubtObjects, objects)
        stored = await self._effects.bring_back(objects)
        await self._record(partition, commands.DropObjects, stored)
        return stored

    # --- files -----------------------------------------------------------------------------------------
    async def release(self, files: Mapping[bytes, int]) -> None:
        """Release those of this node's files (hash → index) that a bucket replaces."""
        releases: list[Release] = []
        doubted: dict[int, list[Entry]] = {}
        with self._effects.read() as rows:
            known = lineages.read(rows)
            trusted = known.owned - known.adopted
            for digest, index in files.items():
                row = object_of(rows, digest)
                if row is None or not row.verified:
                    continue
                if index >= row.verified or row.object.lineage not in trusted:
                    doubted.setdefault(blob_partition(digest), []).append((digest, row.object))
                elif row.object.bucket == self._policy.bucket:
                    releases.append(Release(digest, row.verified, row.object.is_original))
        await self._effects.release(releases)
        for partition, objects in doubted.items():
            await self._record(partition, commands.DoubtObjects, objects)

    # --- deleting --------------------------------------------------------------------------------------
    async def tidy(self, partition: int) -> tuple[int, int | None]:
        """Delete the objects of collected blobs and of failed uploads. Return their number, and the time of
        the next call if one is needed."""
        effects, count, times = self._effects, 0, list[int]()
        for page in self._pages(LOOSE_OBJECTS, partition):
            stale, garbage = list[Entry](), list[Entry]()
            with effects.read() as rows:
                owned = lineages.read(rows).owned
            for key, row in page:
                if not row.mover:
                    if row.object.lineage in owned and row.object.bucket in self._policy.buckets:
                        garbage.append((key.hash, row.object))
                elif (row.mover == self._me and key.hash not in self._uploading) or (
                    row.since_ms + UPLOAD_MS_MAX <= effects.now_ms()
                ):
                    stale.append((key.hash, row.object))
                else:
                    times.append(row.since_ms + UPLOAD_MS_MAX)
            if stale:
                await effects.execute(partition, commands.AbandonUploads(tuple(stale)), Objects)
                times.append(effects.now_ms())  # only the rows tell whether an `Offloaded` came first
            deleted = await self._delete(partition, garbage)
            await self._record(partition, commands.ForgetObjects, deleted)
            count += len(deleted)
            if len(deleted) < len(garbage):
                times.append(effects.now_ms() + RETRY_MS)
            await effects.rest()
        return count, min(times, default=None)

    async def _delete(self, partition: int, objects: Sequence[Entry]) -> Sequence[Entry]:
        if not objects:
            return ()
        await self._effects.require_current(partition)  # a recovery may have ended this site's ownership
        with self._effects.read() as rows:
            owned = lineages.read(rows).owned
        return await self._effects.delete([entry for entry in objects if entry[1].lineage in owned])

    async def compare(self, bucket: int, partition: int, swept: Swept) -> bool:
        """Put missing objects in doubt, and delete those without rows. Return whether the listing worked.

        Objects are expected by rows from before the listing, and protected by rows from after it."""
        expected: set[Entry] = set()
        for page in self._pages(OBJECTS, partition):
            expected.update((key.hash, row.object) for key, row in page if row.object.bucket == bucket)
            await self._effects.rest()
        listed = await self._effects.listing(bucket, partition)
        if listed is None:
            return False
        swept.listed += len(listed)
        await self._effects.require_current(partition)
        for entries in _portions(sorted(expected.difference(listed), key=lambda entry: entry[0])):
            with self._effects.read() as rows:
                missing = [entry for entry in entries if names(object_of(rows, entry[0]), entry[1])]
            swept.missing += len(missing)
            await self._record(partition, commands.DoubtObjects, missing)
        for entries in _portions([entry for entry in listed if entry not in expected]):
            orphans, found = self._unknown(partition, entries, swept)
            await self._record(partition, commands.NoteObjects, found)
            if orphans:  # the log decides, because rows are missing here while a snapshot replaces them
                unused = commands.AbandonUploads(tuple(orphans))
                orphans = await self._effects.execute(partition, unused, Objects)
            deleted = await self._delete(partition, orphans)
            swept.deleted += len(deleted)
            await self._effects.rest()
        return True

    async def has_strangers(self, bucket: int, partition: int, among: frozenset[int]) -> bool | None:
        """Return whether the bucket has objects of these lineages that no row names; None if the
        listing fails. An object that is deleted meanwhile loses its row afterwards, so a second listing lacks
        it."""
        strangers: set[Entry] | None = None
        for _ in range(2):
            listed = await self._effects.listing(bucket, partition)
            if listed is None:
                return None
            await self._effects.require_current(partition)
            suspects, strangers = [it for it in listed if strangers is None or it in strangers], set()
            for entries in _portions(suspects):
                with self._effects.read() as rows:
                    owned = lineages.read(rows).owned & among
                    strangers.update(
                        it for it in entries if it[1].lineage in owned and not _has_row(rows, *it)
                    )
                await self._effects.rest()
            if not strangers:
                return False
        return True

    def _unknown(
        self, partition: int, entries: Sequence[Entry], swept: Swept
    ) -> tuple[list[Entry], list[Entry]]:
        """Return the objects to delete, and those that may be the only copy of a blob of restored rows."""
        orphans, found = [], []
        with self._effects.read() as rows:
            known = lineages.read(rows)
            for digest, stored in entries:
                row, blob = object_of(rows, digest), served(rows, digest)
                loose = LOOSE_OBJECTS.get(
                    rows, LooseObjectKey(partition, digest, stored.lineage, stored.number)
                )
                if names(row, stored) or (loose is not None and loose.mover):
                    continue
                is_earlier = stored.lineage != known.current
                # A restored row may name a deleted object. Only one in this bucket has just been looked for.
                is_replaced = (
                    row is not None
                    and row.verified > 0
                    and (row.object.lineage == known.current or row.object.bucket == stored.bucket)
                )
                if stored.lineage not in known.owned | known.inherited:
                    swept.foreign += 1
                elif is_earlier and blob and not loose and not is_replaced:
                    if blob.size == stored.size:
                        found.append((digest, stored))
                elif stored.lineage in known.owned and (loose or stored.lineage not in known.unmarked):
                    orphans.append((digest, stored))
                else:
                    swept.kept += 1
        return orphans, found

    async def _record(
        self, partition: int, command: Callable[[Objects], msgspec.Struct], objects: Sequence[Entry]
    ) -> None:
        for portion in _portions(objects):
            await self._effects.execute(partition, command(portion))

    def _pages[K: Key, V](self, table: Table[K, V], partition: int) -> Iterator[list[tuple[K, V]]]:
        beyond = None
        while True:
            with self._effects.read() as rows:
                page = list(islice(table.scan(rows, partition, beyond=beyond), ROWS_AT_ONCE))
            if not page:
                return
            beyond = page[-1][0]
            yield page


def _has_row(rows: Reader, digest: bytes, stored: BucketObject) -> bool:
    row, key = (
        object_of(rows, digest),
        LooseObjectKey(blob_partition(digest), digest, stored.lineage, stored.number),
    )
    is_named = row is not None and (row.object.lineage, row.object.number) == (stored.lineage, stored.number)
    return is_named or LOOSE_OBJECTS.get(rows, key) is not None


def _portions(objects: Sequence[Entry]) -> list[Objects]:
    return [tuple(objects[start : start + BATCH_MAX]) for start in range(0, len(objects), BATCH_MAX)]


def _first_batch(moves: Sequence[Move], count_max: int) -> Sequence[Move]:
    size = 0
    for count, move in enumerate(moves):
        size += move.size
        if count and (count == count_max or size > BATCH_BYTES):
            return moves[:count]
    return moves

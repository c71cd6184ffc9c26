"""The lists of forbidden pictures on this node: imports new ones, and keeps an index of each for the worker
processes.

The hashes are rows, which every node has (`hash_list_commands.py`). The indexes are files in the node's
cache, which are made again if they are missing. A worker process makes them, because that takes half a minute
for a million hashes.
"""

import math
import os
from collections.abc import AsyncIterable, Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import trio

from cluster.replication.waiters import Postponed
from node.blobs.worker_files import remove_folder
from node.features.checks import hash_list_commands
from node.features.checks.hash_list_commands import (
    CHUNK_BYTES,
    CHUNKS_PER_COMMAND,
    HashChunk,
    HashListInfo,
    HashListKey,
)
from node.features.checks.jobs import HashesRead, IndexHashes, ReadHashes
from node.images.hash_index import KINDS
from node.images.matches import ListResult
from node.images.worker_pool import Pool, PoolFull, PoolSettings, WorkerDied, WorkerHindered
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.social.findings import PictureChecks
from node.social.keys import SITE_PARTITION

log = get_logger("checks")

FILE_BYTES_MAX: Final = 256 << 20  # of an imported list: 2,000,000 lines of CSV
# How long the first photos after a start wait for an index that must be made. Then they are published
# unchecked, which a metric counts.
START_TIMEOUT_S: Final = 60.0
RETRY_DELAY_S: Final = 30.0  # after an index could not be made
_TEMPORARY: Final = "new-"  # how the names of temporary folders begin
CHUNKS_READ: Final = 50  # at a time, because reading rows keeps the node from answering requests
# Reading and indexing 2,000,000 hashes takes a minute of CPU time and a gigabyte of memory. An admin waits
# for it, so other programs on a busy machine must not keep it from its turn.
CHECK_POOL: Final = PoolSettings(workers=1, nice=5, cpu_s=600, file_bytes=1 << 30)
FAILURES: Final = (
    *(OSError, WorkerDied, WorkerHindered, PoolFull),
    Postponed,
)


class Imported(NamedTuple):
    """A list that was read. `list`: 0 if it has no usable hash."""

    list: int
    read: HashesRead


class ListStatistics(msgspec.Struct, frozen=True):
    matches: int  # photos and videos that were on a list
    unchecked: int  # that were published although a list could not be used
    waiting: int  # lists without an index


class PictureLists:
    """Start `run` in the node's nursery; `rows_changed` receives the engine's events. `folder`: for the
    indexes, and for temporary files."""

    def __init__(self, database: Database, pool: Pool, folder: Path, *, classifies: bool) -> None:
        self._classifies = classifies  # the site has a classifier, which looks at all photos
        self._database = database
        self._pool = pool
        self._folder = folder
        self._lists: tuple[int, ...] = ()  # with an index
        self._woken = trio.Event()
        self._started = trio.Event()  # all lists have an index, or cannot get one now
        self._waits_until = math.inf  # trio's time
        self._number = self._matches = self._unchecked = self._waiting = 0

    def statistics(self) -> ListStatistics:
        return ListStatistics(self._matches, self._unchecked, self._waiting)

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        """Process the rows that a commit wrote or removed."""
        if any(key[2] == HashListKey.KIND for key in keys):
            self._woken.set()

    def wake(self) -> None:
        """Look for new lists, after a snapshot has replaced rows."""
        self._woken.set()

    # --- checking photos -------------------------------------------------------------------------------
    async def current(self) -> tuple[int, ...]:
        """Return the lists with which a photo is compared. After a start, waits briefly for their indexes."""
        if not self._started.is_set():
            self._waits_until = min(self._waits_until, trio.current_time() + START_TIMEOUT_S)
            with trio.move_on_at(self._waits_until):
                await self._started.wait()
        return self._lists

    def files(self, lists: Iterable[int]) -> tuple[Path, ...]:
        return tuple(map(self._path, lists))

    def result(self, lists: tuple[int, ...], comparison: ListResult) -> PictureChecks | None:
        """Return what the state machine must know about a photo that was compared with these lists, if
        anything."""
        self._unchecked += bool(comparison.failures or self._waiting)
        match = comparison.match
        if match is None:
            return PictureChecks(classify=True) if self._classifies else None
        self._matches += 1
        with self._database.read() as rows:
            info = hash_list_commands.find(rows, lists[match.list])
        name, category = (info.name, info.category) if info else ("a removed list", "illegal")
        how = f"differs in {match.distance} of 256 bits from" if match.distance else "is"
        return PictureChecks(category, f"{name}: the {match.kind} hash {how} {match.hash}", self._classifies)

    # --- the indexes of this node ----------------------------------------------------------------------
    async def run(self) -> None:
        """Run until cancelled."""
        await trio.to_thread.run_sync(_prepare, self._folder)
        while True:
            self._woken = trio.Event()
            await self._database.visible(SITE_PARTITION)
            is_complete = await self._update()
            self._started.set()
            with trio.move_on_after(math.inf if is_complete else RETRY_DELAY_S):
                await self._woken.wait()

    async def _update(self) -> bool:
        """Make missing indexes, and remove those of removed lists. Returns whether none is missing."""
        with self._database.read() as rows:
            complete_ids = [list_id for list_id, info in hash_list_commands.all_lists(rows) if info.complete]
        present = await trio.to_thread.run_sync(self._present)
        self._lists = tuple(list_id for list_id in complete_ids if list_id in present)
        self._waiting = len(complete_ids) - len(self._lists)
        for list_id in complete_ids:
            if list_id in present:
                continue
            try:
                await self._make_index(list_id)
            except FAILURES as error:
                log.warning("hash_list_not_indexed", list=str(list_id), reason=str(error))
                continue
            self._lists = (*self._lists, list_id)
            self._waiting -= 1
        for unused in present - set(complete_ids):
            # Workers that have it open keep it; others count it as one that cannot be read.
            await trio.to_thread.run_sync(partial(self._path(unused).unlink, missing_ok=True))
        return not self._waiting

    def _present(self) -> set[int]:
        return {int(path.stem) for path in self._folder.glob("*.index") if path.stem.isdecimal()}

    def _path(self, list_id: int) -> Path:
        return self._folder / f"{list_id}.index"

    async def _make_index(self, list_id: int) -> None:
        async with _Folder(self._next_folder()) as folder:
            number = 0
            while True:
                with self._database.read() as rows:
                    chunks = list(hash_list_commands.chunks(rows, list_id, number, CHUNKS_READ))
                await trio.to_thread.run_sync(_append, folder, chunks)
                number += len(chunks)
                if len(chunks) < CHUNKS_READ:
                    break
            indexed = await self._pool.run(IndexHashes(folder, folder / "made"))
            await trio.to_thread.run_sync(_move_durably, indexed.index.path, self._path(list_id))

    def _next_folder(self) -> Path:
        self._number += 1
        return self._folder / f"{_TEMPORARY}{self._number}"

    # --- importing -------------------------------------------------------------------------------------
    async def add(
        self, chunks: AsyncIterable[bytes], name: str, category: str, kind: str, by: int
    ) -> Imported:
        """Read a list and store its hashes. Raises Refused `invalid_field`, `conflict`, and the errors in
        FAILURES."""
        async with _Folder(self._next_folder()) as folder:
            source = folder / "list"
            with source.open("wb") as file:
                async for chunk in chunks:
                    await trio.to_thread.run_sync(file.write, chunk)
            read = await self._pool.run(ReadHashes(source, folder / "digests", kind))
            counts = tuple(
                (kind, file.size // KINDS[kind]) for kind, file in zip(KINDS, read.digests, strict=True)
            )
            if not any(count for _, count in counts):
                return Imported(0, read)
            created = await self._do(
                hash_list_commands.MakeHashList(by, name, category, counts), hash_list_commands.MadeList
            )
            list_id: int = created.list
            try:
                await self._store(list_id, read)
                await self._do(hash_list_commands.FinishHashList(list_id))
            except BaseException:
                with trio.CancelScope(shield=True, deadline=trio.current_time() + 2), suppress(*FAILURES):
                    await self.remove(list_id)
                raise
            await self._database.require_visible(SITE_PARTITION)
            return Imported(list_id, read)

    async def _store(self, list_id: int, read: HashesRead) -> None:
        number = 0
        for kind, file in zip(KINDS, read.digests, strict=True):
            size = CHUNK_BYTES // KINDS[kind] * KINDS[kind]
            at = 0
            while at < file.size:
                data = await trio.to_thread.run_sync(_read, file.path, at, size * CHUNKS_PER_COMMAND)
                parts = tuple(
                    HashChunk(kind, data[start : start + size]) for start in range(0, len(data), size)
                )
                await self._do(hash_list_commands.AddHashes(list_id, number, parts))
                at += len(data)
                number += len(parts)

    async def remove(self, list_id: int) -> None:
        """Raises Refused `not_found`."""
        await self._do(hash_list_commands.RemoveHashList(list_id), grows=False)
        await self._database.visible(SITE_PARTITION)

    def all(self) -> list[tuple[int, HashListInfo]]:
        """Return pairs (id, list), the newest first."""
        with self._database.read() as rows:
            return hash_list_commands.all_lists(rows)

    async def _do(
        self, command: msgspec.Struct, result: type[msgspec.Struct] | None = None, *, grows: bool = True
    ) -> hash_list_commands.MadeList:
        done = await self._database.do(SITE_PARTITION, command, result, grows=grows)
        created: hash_list_commands.MadeList = done.result
        return created


class _Folder:
    """A folder that exists during a block."""

    def __init__(self, path: Path) -> None:
        self._path = path

    async def __aenter__(self) -> Path:
        await trio.to_thread.run_sync(partial(self._path.mkdir, mode=0o700, parents=True))
        return self._path

    async def __aexit__(self, *_: object) -> None:
        with trio.CancelScope(shield=True):
            await trio.to_thread.run_sync(remove_folder, self._path)


def _append(folder: Path, chunks: list[HashChunk]) -> None:
    for chunk in chunks:
        with (folder / chunk.kind).open("ab") as file:
            file.write(chunk.digests)


def _read(path: Path, offset: int, size: int) -> bytes:
    with path.open("rb") as file:
        file.seek(offset)
        return file.read(size)


def _move_durably(source: Path, target: Path) -> None:
    """Rename a file after its bytes are synced: workers do not verify an index."""
    with source.open("rb") as file:
        os.fsync(file.fileno())
    source.rename(target)


def _prepare(folder: Path) -> None:
    """Create the folder, or remove what an earlier process has left in it."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    for left in folder.glob(f"{_TEMPORARY}*"):
        remove_folder(left)

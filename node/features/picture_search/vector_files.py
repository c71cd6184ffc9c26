"""Copies the vectors of the held partitions into files, and lets a worker scan these.

The rows are divided into spans of consecutive keys, each with one file. A change of a vector deletes that
file, and the next search writes it again. No file outlasts a restart, so none needs to be synced or repaired.
"""

import struct
from bisect import bisect, insort
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from itertools import count, islice
from operator import attrgetter
from typing import Final

import trio

from cluster.replication.holdings import NotHeld
from cluster.replication.waiters import StorageFull
from node.blobs.worker_files import remove_folder
from node.features.picture_search.jobs import Hit, Scan, ScanVectors
from node.images.worker_pool import Pool
from node.runtime.node import Node
from node.social.picture_vectors import PICTURE_VECTORS, PictureVectorKey
from storage.ids import partition_of
from storage.keys import after

SPAN_VECTORS_MAX: Final = 1000  # Requests wait while a span is read. A longer one is split at half of this.
FILES_PER_JOB: Final = 3000  # A job's frame has room for these.
HITS_MAX: Final = 2000  # of one scan; they fit into a frame, too
_PREFIX: Final = struct.Struct(">HB")  # of a key: partition and kind; the ids of owner and medium follow


@dataclass(slots=True)
class _Span:
    start: bytes
    stop: bytes
    file_number: int | None = None  # None: it must be read; 0: it has no vectors


class VectorFiles:
    def __init__(self, node: Node, pool: Pool) -> None:
        self.pool = pool
        self._node = node
        self._folder = node.directory.cache.absolute() / "picture-vectors"
        self._form = "", 0  # the model of the vectors in the files, and the bytes of each
        self._spans: dict[int, list[_Span]] = {}  # by partition, in the order of their keys
        self._numbers = count(1)
        self._obsolete: list[int] = []  # files
        self._has_obsolete = trio.Event()
        self._in_use = trio.Lock()  # Invariant: no file is deleted during a scan.

    async def scan(self, mask: Mapping[int, bytes], model: str, scan: Scan) -> list[Hit]:
        """Return the best hits among the result of `Mask.select`; HITS_MAX if there may be more. Raises
        Postponed, OSError, and the errors of `Pool.run`."""
        async with self._in_use:
            if self._form != (form := (model, len(scan.values))):
                self._form = form
                self.forget(*self._spans)
            numbers = [number for partition in mask for number in await self._files_of(partition)]
            hits: list[Hit] = []
            for start in range(0, len(numbers), FILES_PER_JOB):
                hits += await self._run(numbers[start : start + FILES_PER_JOB], b"".join(mask.values()), scan)
            return sorted(hits, reverse=True)[:HITS_MAX]

    async def _run(self, numbers: list[int], mask: bytes, scan: Scan) -> list[Hit]:
        job = ScanVectors(self._folder, self._folder, numbers, next(self._numbers), scan, HITS_MAX)
        self._delete_later(job.mask_number)
        try:
            await trio.Path(self._folder / str(job.mask_number)).write_bytes(mask)
            with trio.CancelScope(shield=True):  # A cancellation would kill the worker.
                scanned = await self.pool.run(job)
        except Exception:  # Somebody may have emptied the cache.
            self.forget(*self._spans)
            raise
        return scanned.hits

    async def _files_of(self, partition: int) -> list[int]:
        prefix = _PREFIX.pack(partition, PictureVectorKey.KIND)
        spans, numbers = self._spans.setdefault(partition, [_Span(prefix, after(prefix))]), []
        for span in spans:  # Writing may split a span, whose rest then comes next.
            if partition in self._node.engine.holdings.absent:
                raise NotHeld(partition)
            numbers.append(await self._write(span, spans) if span.file_number is None else span.file_number)
        return list(filter(None, numbers))

    async def _write(self, span: _Span, spans: list[_Span]) -> int:
        content = self._read(span, spans)
        if content and self._node.disk_space.full():
            raise StorageFull(self._node.disk_space.reason)
        span.file_number = number = next(self._numbers) if content else 0  # Later changes discard it.
        try:
            if content:
                self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
                await trio.Path(self._folder / str(number)).write_bytes(content)
        except BaseException:
            self._discard(span)
            raise
        return number

    def _read(self, span: _Span, spans: list[_Span]) -> bytes:
        with self._node.database.read() as rows:
            stored = list(islice(rows.scan(span.start, span.stop), SPAN_VECTORS_MAX + 1))
        if len(stored) > SPAN_VECTORS_MAX:
            rest = _Span(stored[SPAN_VECTORS_MAX // 2][0], span.stop)
            span.stop, stored = rest.start, stored[: SPAN_VECTORS_MAX // 2]
            insort(spans, rest, key=attrgetter("start"))
        vectors = ((key, PICTURE_VECTORS.codec.decode(key, value)) for key, value in stored)
        return b"".join(
            key[_PREFIX.size :] + vector.values
            for key, vector in vectors
            if (vector.model, len(vector.values)) == self._form
        )

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        for key in keys:
            if spans := self._spans.get(partition_of(PictureVectorKey.decode(key).owner)):
                self._discard(spans[bisect(spans, key, key=attrgetter("start")) - 1])

    def forget(self, *partitions: int) -> None:
        """Discard the files of partitions whose rows were replaced, or have left this node."""
        for partition in partitions:
            for span in self._spans.get(partition, ()):
                self._discard(span)

    def _discard(self, span: _Span) -> None:
        if span.file_number:
            self._delete_later(span.file_number)
        span.file_number = None

    def _delete_later(self, number: int) -> None:
        self._obsolete.append(number)
        self._has_obsolete.set()

    async def run(self) -> None:
        """Delete obsolete files, so that deleted vectors leave the disk. Runs until cancelled."""
        async with self._in_use:
            self.forget(*self._spans)
            await trio.to_thread.run_sync(remove_folder, self._folder)
        while True:
            await self._has_obsolete.wait()
            async with self._in_use:
                self._has_obsolete = trio.Event()
                while self._obsolete:
                    await trio.Path(self._folder / str(self._obsolete.pop())).unlink(missing_ok=True)

"""Scrub: reads the files of all blobs again at intervals, to find damaged bytes.

A file that no longer matches its name is quarantined, and fetched again from another node if this one should
store it. At BYTES_PER_S, this takes a thousandth of a processor and little of a disk, and three days for a
terabyte. Each start of a node begins with a different file, so that all files are checked even if the node
never runs for three days.

Files in the page cache are read from memory, so damage on the disk is found only after their pages have been
evicted.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Final

import msgspec
import structlog
import trio

from cluster.blob_replication.fetching import BlobUnavailable, Fetching
from cluster.blob_replication.rounds import Rounds
from cluster.blob_replication.throttle import Throttle
from storage.blobs import DIGEST_BYTES, BlobDamaged, BlobEntry, BlobMissing, Blobs

log = structlog.stdlib.get_logger("heliograph.blobs")

BYTES_PER_S: Final = 4 << 20
# While a caller waits for the result: a quarter of a processor, half of a disk.
FAST_BYTES_PER_S: Final = 200 << 20
INTERVAL_S: Final = 24 * 3600.0  # a node with few files waits this long
START_DELAY_S: Final = 60.0  # after the start of the node, which reads other data first
FILES_AT_ONCE: Final = 500  # listed at the same time
PORTION_BYTES: Final = 4 << 20  # of the files that one call of a thread checks, unless it is a single one
FILE_BYTES: Final = 16 << 10  # the minimum cost of a file for the disk


class ScrubStatistics(msgspec.Struct, frozen=True):
    """Counted since the start of the process; `last_…` refers to the last round."""

    rounds: int
    is_running: bool
    checked: int  # files
    bytes: int
    damaged: int
    fetched: int  # damaged blobs fetched from other nodes
    last_ended_ms: int  # Unix; 0 before the first round has ended
    last_seconds: float
    last_damaged: int


class Scrub:
    """Scrubs the blobs of one node. Start `run` in its nursery. `begin_at`: first bytes of the hash where it
    begins."""

    def __init__(
        self,
        blobs: Blobs,
        fetching: Fetching,
        now_ms: Callable[[], int],
        begin_at: bytes,
        throttle: Throttle | None = None,
    ) -> None:
        self._blobs = blobs
        self._fetching = fetching
        self._now_ms = now_ms
        self._throttle = throttle or Throttle()
        self._begin_at = begin_at.ljust(DIGEST_BYTES, b"\x00")
        self._rounds = Rounds(INTERVAL_S, START_DELAY_S)
        self._lock = trio.Lock()
        self._hurried = 0  # number of callers waiting for a round
        self._count = self._checked = self._bytes = self._damaged = self._fetched = 0
        self._last = (0, 0.0, 0)  # end (Unix ms), duration (s), damaged files

    def statistics(self) -> ScrubStatistics:
        return ScrubStatistics(
            self._count,
            self._lock.locked(),
            self._checked,
            self._bytes,
            self._damaged,
            self._fetched,
            *self._last,
        )

    async def run(self) -> None:
        """Run rounds until cancelled."""
        self._rounds.begin(trio.current_time())
        while True:
            await trio.sleep_until(self._rounds.next_deadline())
            await self._round()

    async def run_round(self) -> ScrubStatistics:
        """Run a whole round at FAST_BYTES_PER_S, after finishing the one in progress at that speed."""
        self._hurried += 1
        try:
            await self._round()
        finally:
            self._hurried -= 1
        return self.statistics()

    async def _round(self) -> None:
        async with self._lock:
            began, damaged = trio.current_time(), self._damaged
            self._rounds.started()
            for first, last in ((self._begin_at, b"\xff" * DIGEST_BYTES), (b"", self._begin_at)):
                await self._check_range(first, last)
            ended = trio.current_time()
            self._count += 1
            self._last = (self._now_ms(), ended - began, self._damaged - damaged)
            self._rounds.ended(ended)

    async def _check_range(self, after: bytes, last: bytes) -> None:
        """Check the files with a hash above `after` and up to `last`."""
        files = self._blobs.iterate(after)
        while batch := await trio.to_thread.run_sync(_next, files):
            for portion in _portions([file for file in batch if file.digest <= last]):
                await self._check_files(portion)
            if batch[-1].digest > last:
                return

    async def _check_files(self, files: Sequence[BlobEntry]) -> None:
        await self._throttle.use(sum(file.size for file in files))
        began = trio.current_time()
        for file, error in await trio.to_thread.run_sync(self._verify, files):
            if error is not None:
                self._damaged += 1
                log.error("blob_damaged", reason=str(error))
                await self._fetch_again(file)
            self._checked += 1
            self._bytes += file.size
        rate = FAST_BYTES_PER_S if self._hurried else BYTES_PER_S
        await trio.sleep_until(began + sum(map(_cost_bytes, files)) / rate)

    def _verify(self, files: Sequence[BlobEntry]) -> list[tuple[BlobEntry, BlobDamaged | None]]:
        """Return the files that still exist, each with its damage."""
        results: list[tuple[BlobEntry, BlobDamaged | None]] = []
        for file in files:
            try:
                self._blobs.verify(file.digest, file.reserve_index)
            except BlobMissing:  # deleted or quarantined since it was listed
                continue
            except BlobDamaged as error:
                results.append((file, error))
            else:
                results.append((file, None))
        return results

    async def _fetch_again(self, file: BlobEntry) -> None:
        try:
            if not self._fetching.owns_blob(file.digest):
                return  # its owners have copies
            await self._fetching.fetch(file.digest)
        except (BlobMissing, BlobUnavailable) as error:
            log.error("blob_not_fetched", reason=str(error))  # repair retries
        else:
            self._fetched += 1


def _next(files: Iterator[BlobEntry]) -> list[BlobEntry]:
    return list(islice(files, FILES_AT_ONCE))


def _portions(files: Sequence[BlobEntry]) -> list[list[BlobEntry]]:
    portions: list[list[BlobEntry]] = []
    size = 0
    for file in files:
        if not portions or size + _cost_bytes(file) > PORTION_BYTES:
            portions.append([])
            size = 0
        portions[-1].append(file)
        size += _cost_bytes(file)
    return portions


def _cost_bytes(file: BlobEntry) -> int:
    return max(file.size, FILE_BYTES)

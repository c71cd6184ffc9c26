"""Shows this node's files to the rules, which release those that a bucket replaces.

It checks a file soon after its rows have changed, and all files after the start, after a snapshot replaced
rows, and now and then. A restored node runs it even without a bucket, so that its files get copies again.
"""

from collections.abc import Iterable
from contextlib import suppress
from itertools import groupby, islice
from typing import Final

import trio

from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.copies.state import Copies
from node.features.offload.rules import OffloadRules
from node.runtime.logs import get_logger
from node.runtime.supervision import Skipped
from node.social.blob_references import blob_partition
from storage.blobs import DIGEST_BYTES, Blobs

log = get_logger("storage")

WHOLE_INTERVAL_S: Final = 6 * 3600.0
RETRY_S: Final = 2.0
DELAY_S: Final = 0.05  # collects changes, and separates portions
FILES_AT_ONCE: Final = 200
NOTED_MAX: Final = 100_000  # blobs, 10 MB; above it, all files are checked


class Releaser:
    def __init__(self, blobs: Blobs, rules: OffloadRules, copies: Copies) -> None:
        self._blobs = blobs
        self._rules = rules
        self._copies = copies
        self._noted: set[bytes] = set()
        self._changed, self._hurried = trio.Event(), trio.Event()

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        self._noted.update(key[-DIGEST_BYTES:] for key in keys)
        if len(self._noted) > NOTED_MAX:
            self._noted.clear()
            self.check_all_soon()
        self._changed.set()

    def check_all_soon(self) -> None:
        self._hurried.set()

    async def follow_changes(self) -> None:
        """Run until cancelled."""
        while True:
            await self._changed.wait()
            await trio.sleep(DELAY_S)
            self._changed = trio.Event()
            noted, self._noted = sorted(self._noted), set()
            for start in range(0, len(noted), FILES_AT_ONCE):
                digests = noted[start : start + FILES_AT_ONCE]
                indexes = await trio.to_thread.run_sync(self._blobs.indexes, digests)
                await self._check(
                    {digest: index for digest, index in zip(digests, indexes, strict=True) if index}
                )

    async def check_all(self) -> None:
        """Run until cancelled."""
        while True:
            self._hurried = trio.Event()
            await self._check_all()
            await trio.sleep(RETRY_S)
            with trio.move_on_after(WHOLE_INTERVAL_S):
                await self._hurried.wait()

    async def _check_all(self) -> None:
        files = self._blobs.iterate()
        while batch := await trio.to_thread.run_sync(lambda: list(islice(files, FILES_AT_ONCE))):
            await self._check({file.digest: file.reserve_index for file in batch})
            await trio.sleep(DELAY_S)

    async def _check(self, files: dict[bytes, int]) -> None:
        await self._copies.roll_call_ended.wait()  # the original deletes what a snapshot uploads until then
        try:
            await self._rules.release(files)
        except (Postponed, Refused) as error:
            log.info("release_postponed", reason=str(error))
            skipped = Skipped("release")  # one partition that is unreachable must not hold up the others
            for partition, digests in groupby(sorted(files, key=blob_partition), blob_partition):
                with suppress(Refused), skipped.if_unavailable(partition):
                    some = {digest: files[digest] for digest in digests}
                    await self._rules.release(some)
                    files = {digest: index for digest, index in files.items() if digest not in some}
            await trio.sleep(RETRY_S)
            self.rows_changed(files)

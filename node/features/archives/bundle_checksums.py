"""Checksums of the files in ZIP downloads, and how much may be read for them.

A ZIP file has the checksum of each file before its contents, and those of all files at its end. So a request
for the last bytes of a download can need all files of a profile. Each file is therefore read once for all
requests, few are read at a time, and requests that have much more read than they send are limited.
"""

import zlib
from collections.abc import Iterable
from functools import partial
from typing import Final

import trio

from cluster.clock import now_s
from node.blobs.opening import open_blob
from node.features.archives.bundle import BundledFile
from node.features.archives.file_checksums import file_crc32
from node.features.media.described_responses import made_head
from node.runtime.node import Node
from node.runtime.rate_limits import Limit, refused

KEPT_MAX: Final = 50_000  # checksums, with 100 bytes each
READERS_MAX: Final = 2  # threads; each reads 1 GB/s, and other requests need the disk, too
# Requests that have more read than this in addition to what they send are limited: a download that continues
# on another node is one of them, and there are few of those.
UNSENT_BYTES_MAX: Final = 64 << 20
UNSENT_COUNT: Final = 30  # for each client in …
UNSENT_WINDOW_S: Final = 3600.0
CLIENTS_MAX: Final = 10_000  # whose requests are counted


async def described_head(node: Node, file: BundledFile) -> bytes:
    return await made_head(file.described, partial(open_blob, node)) if file.described else b""


class Checksums:
    """Keeps checksums, so that a download that continues need not read its files again. One per listener."""

    def __init__(self) -> None:
        self._kept: dict[bytes, int] = {}  # by `BundledFile.digest`
        self._being_read: dict[bytes, trio.Event] = {}
        self._threads = trio.CapacityLimiter(READERS_MAX)
        self._limit = Limit(UNSENT_COUNT, UNSENT_WINDOW_S, CLIENTS_MAX)

    def check(self, client: str, files: Iterable[BundledFile], sent: int) -> None:
        """Count a request for `sent` bytes that contain the checksums of `files`, if much more must be read.
        Raises Problem rate_limited."""
        unread = sum(file.size for file in files if file.digest not in self._kept)
        if unread - sent > UNSENT_BYTES_MAX:
            verdict = self._limit.take(client, now_s())
            if not verdict.allowed:
                raise refused("partial_download", verdict)

    async def find(self, node: Node, file: BundledFile) -> int:
        """Raises Problem unavailable."""
        while (crc := self._kept.get(file.digest)) is None:
            other = self._being_read.get(file.digest)
            if other is not None:
                await other.wait()  # if that request has ended early, this one reads the file
                continue
            done = self._being_read[file.digest] = trio.Event()
            try:
                self._keep(file.digest, await self._read(node, file))
            finally:
                del self._being_read[file.digest]
                done.set()
        return crc

    async def _read(self, node: Node, file: BundledFile) -> int:
        crc = zlib.crc32(file.head + await described_head(node, file))
        for span in file.spans():
            opened = await open_blob(node, span.hash)
            try:
                crc = await trio.to_thread.run_sync(
                    file_crc32, opened, span.length, crc, span.start, limiter=self._threads
                )
            finally:
                opened.close()
        return crc

    def _keep(self, digest: bytes, crc: int) -> None:
        self._kept[digest] = crc
        if len(self._kept) > KEPT_MAX:
            del self._kept[next(iter(self._kept))]

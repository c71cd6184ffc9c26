"""Fetches new photos by popular authors into the cache of an edge node, in the sizes that feeds show.

The change stream announces new posts. They are fetched one at a time, slowly, and only while no client waits
for a photo. Files that nobody reads leave the cache before all others (`storage.eviction`).
"""

from collections.abc import Callable, Iterable
from typing import Final

import trio

from cluster.blob_replication.fetching import BlobUnavailable, Fetching, ReferenceIndex
from cluster.clock import now_ms
from cluster.partition.change_stream import StreamRecord
from node.blobs.prefetch_queue import PrefetchQueue
from node.images.variant_specs import RECIPES
from node.runtime.database import Database
from node.social import changes
from node.social.keys import CountsKey, PostKey
from node.social.records import COUNTS, POSTS
from storage.blob_cache import BlobCache
from storage.blobs import BlobMissing
from storage.ids import time_of

SIZES: Final = ("medium", "large")  # in a feed on a large screen, and on a phone
MEDIA_MAX: Final = 2  # of one post; the others are further to the side
BYTES_MAX: Final = 1 << 20  # of one file
BYTES_PER_S: Final = 2 << 20  # on average
AGE_MS_MAX: Final = 3600 * 1000  # of a post; a node that catches up also receives old ones
DELAY_S: Final = 1.0  # after a post was published, so that its owners have the files
CLIENTS_DELAY_S: Final = 0.2  # while clients wait for photos


class Prefetcher:
    """The prefetching of one node. Start `run` in its nursery."""

    def __init__(
        self,
        database: Database,
        fetching: Fetching,
        references: ReferenceIndex,
        cache: BlobCache,
        is_edge: Callable[[], bool],
    ) -> None:
        self._database = database
        self._fetching = fetching
        self._references = references
        self._cache = cache
        self._is_edge = is_edge
        self._queue = PrefetchQueue()
        self._wake = trio.Event()

    def changed(self, records: Iterable[StreamRecord]) -> None:
        """Process new entries of the change streams."""
        if not self._is_edge():
            return
        decoded, oldest = [changes.decode(record.body) for record in records], now_ms() - AGE_MS_MAX
        with self._database.read() as rows:
            for change in decoded:
                if isinstance(change, changes.Published) and time_of(change.published) >= oldest:
                    counts = COUNTS.get(rows, CountsKey(change.author))
                    self._queue.add(change.post, counts.followers if counts is not None else 0)
                elif isinstance(change, changes.Withdrawn):
                    self._queue.remove(change.post)
        if self._queue:
            self._wake.set()

    async def run(self) -> None:
        """Run until cancelled."""
        while True:
            self._wake = trio.Event()
            if not self._queue:
                await self._wake.wait()
            await trio.sleep(DELAY_S)
            while (post := self._queue.take()) is not None:
                for digest in self._files(post):
                    await self._fetch(digest)

    def _files(self, post: int) -> list[bytes]:
        """Return the files of a post, in the order in which feeds need them."""
        with self._database.read() as rows:
            row = POSTS.get(rows, PostKey(post))
        if row is None:
            return []
        positions = [position for position, recipe in enumerate(RECIPES) if recipe.name in SIZES]
        media = [medium for medium in row.media[:MEDIA_MAX] if medium.variants and medium.original]
        return [medium.variants[position].webp for position in positions for medium in media]

    async def _fetch(self, digest: bytes) -> None:
        while self._fetching.is_caching:
            await trio.sleep(CLIENTS_DELAY_S)
        reference = self._references.reference(digest)
        if reference is None or reference.size > BYTES_MAX or digest in self._cache:
            return
        try:
            await self._fetching.fetch_cached(digest)
        except (BlobMissing, BlobUnavailable):
            return  # a client will fetch it
        self._cache.note_prefetched()
        await trio.sleep(reference.size / BYTES_PER_S)

"""Divides profiles and posts into the pages of the sitemap, and reads them in slices."""

from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from functools import partial
from time import monotonic
from typing import Final

import trio

from node.features.crawlers.reads import LISTINGS, Entry, Listing
from node.features.discovery.scope import ALL, Scope
from node.features.discovery.site_index import SiteIndex, index_query
from node.runtime.database import Database
from node.runtime.node import Node
from node.runtime.problems import Problem
from storage.ids import EPOCH_MS, SEQUENCE_MAX, TIME_MAX, compose, time_of
from storage.rows import Reader

URLS_MAX: Final = 50_000  # of a page and of the index, by the protocol; that is far below its 50 MB
PAGE_ROWS: Final = 5_000  # about so many rows are on a page
SAMPLED_EVERY: Final = 16  # rows; a page is off by at most so many per partition
COUNTED_AT_ONCE: Final = 2_000  # keys between two turns of the event loop; a multiple of SAMPLED_EVERY
READ_AT_ONCE: Final = 100  # entries between two turns of the event loop
KEPT_TIMES: Final = 500  # boundaries are cached for this many times the duration of finding them
KEPT_S_MAX: Final = 3600.0
SAMPLES_MAX: Final = 200_000  # in one answer of a node: 2 MB
SPANS_AT_ONCE: Final = 32  # partitions whose keys are fetched in one round, if other nodes hold some
WAITING_MAX: Final = 16  # requests; one is served at a time, so that crawlers cannot crowd out people


class Sitemap:
    def __init__(self, node: Node) -> None:
        self._node = node
        self._database = node.database
        self._partitions = range(node.partitions)
        self._lock = trio.Lock()
        self._starts: dict[str, tuple[float, list[int]]] = {}  # by listing, with the end of their validity

    async def page_names(self) -> list[str]:
        """Raises Problem unavailable."""
        async with self._turn():
            counts = {name: len(await self._page_starts(name)) for name in LISTINGS}
        return [f"{name}-{number + 1}" for name, count in counts.items() for number in range(count)]

    async def entries(self, page: str) -> list[Entry]:
        """Raises Problem not_found, unavailable."""
        name, _, digits = page.partition("-")
        if name not in LISTINGS or not (digits.isascii() and digits.isdecimal()):
            raise Problem("not_found")
        listing, number = LISTINGS[name], int(digits)
        entries: list[Entry] = []
        async with self._turn():
            starts = [*await self._page_starts(name), TIME_MAX]
            if not 0 < number < len(starts):
                raise Problem("not_found")
            spans = _spans(self._partitions, starts[number - 1], starts[number])
            at_once = SPANS_AT_ONCE if self._database.holdings.absent else 1
            async for keys in _Slices(self._database, listing, spans, READ_AT_ONCE, at_once):
                entries += await self._database.with_rows(partial(_entries, listing, keys))
                if len(entries) >= URLS_MAX:
                    del self._starts[name]  # the last page has outgrown the cached boundaries
                    break
        return entries[:URLS_MAX]

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[None]:
        if self._lock.statistics().tasks_waiting >= WAITING_MAX:
            raise Problem(
                "unavailable", "many sitemaps are being read; try again soon", {"Retry-After": "30"}
            )
        async with self._lock:
            yield

    async def _page_starts(self, name: str) -> list[int]:
        """Return the time, as ids count it, at which each page begins."""
        began = monotonic()
        until, starts = self._starts.get(name, (0.0, []))
        if began < until:
            return starts
        parts = await self._node.get(SiteIndex).gather_slowly(partial(_sample_times, name=name))
        times = sorted(time for stride, samples in parts for time in samples for _ in range(stride))
        step = PAGE_ROWS // SAMPLED_EVERY
        starts = sorted({0, *times[step::step]})
        ended = monotonic()
        self._starts[name] = ended + min((ended - began) * KEPT_TIMES, KEPT_S_MAX), starts
        return starts


@index_query("sitemap_times")
async def _sample_times(node: Node, name: str, scope: Scope = ALL) -> tuple[int, list[int]]:
    """Return the times of every SAMPLED_EVERY-th row, in order. Of very many, only every nth is there, and
    the first number is that n. A node that holds the rows counts them, because all of them are read."""
    listing = LISTINGS[name]
    spans = _spans(range(node.partitions) if scope.partitions is None else scope.partitions, 0, TIME_MAX)
    times: list[int] = []
    async for keys in _Slices(node.database, listing, spans, COUNTED_AT_ONCE):
        times += (time_of(listing.id(key)) - EPOCH_MS for key in keys[SAMPLED_EVERY - 1 :: SAMPLED_EVERY])
    stride = 1 if scope == ALL else 1 + len(times) // SAMPLES_MAX
    return stride, sorted(times)[::stride]


def _entries(listing: Listing, keys: list[bytes], rows: Reader) -> list[Entry]:
    return [*filter(None, (listing.entry(rows, listing.id(key)) for key in keys))]


def _spans(partitions: Iterable[int], start: int, stop: int) -> list[tuple[int, int, int]]:
    return [(p, compose(start, p, 0), compose(stop - 1, p, SEQUENCE_MAX)) for p in partitions]


class _Slices:
    """Iterates over the keys in spans of (partition, first id, last id), in their order. A slice has up to
    `limit` keys of up to `at_once` spans."""

    def __init__(
        self,
        database: Database,
        listing: Listing,
        spans: list[tuple[int, int, int]],
        limit: int,
        at_once: int = 1,
    ) -> None:
        self._database = database
        self._listing = listing
        self._spans = spans
        self._limit = limit
        self._at_once = at_once

    def __aiter__(self) -> _Slices:
        return self

    async def __anext__(self) -> list[bytes]:
        await trio.lowlevel.checkpoint()
        if not self._spans:
            raise StopAsyncIteration
        keys, self._spans = await self._database.with_rows(self._read)
        return keys

    def _read(self, rows: Reader) -> tuple[list[bytes], list[tuple[int, int, int]]]:
        """Return the next keys, and the spans that are left."""
        keys: list[bytes] = []
        for at, (partition, first, last) in enumerate(self._spans[: self._at_once], 1):
            keys += self._listing.keys(rows, partition, first, last, self._limit + 1 - len(keys))
            if len(keys) > self._limit:
                return keys[:-1], [(partition, self._listing.id(keys[-1]), last), *self._spans[at:]]
        return keys, self._spans[self._at_once :]

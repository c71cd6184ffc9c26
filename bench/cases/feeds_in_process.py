"""Measures how many feed pages per second one process builds, from LMDB to the bytes of the response.

A page has 20 posts, with counts and `liked_by_me`. It is built for readers in turn: for some hundreds, a
typical number of active users, and for thousands, whose rows do not fit into the processor's caches.
"""

import random
import time
from functools import partial
from typing import Final

import trio

from bench.content import bench_data
from bench.content.bulk import open_directory, open_engine
from bench.measure import alternating
from bench.registry import Run
from bench.results import Row, at_least
from cluster.clock import now_ms
from cluster.replication.engine import Engine
from node.features.feeds.reader import Feeds
from node.features.posts.views import Renderer
from node.http.media_files import sign_view
from node.runtime.hot_rows import HotRows
from node.runtime.settings import Feed
from node.runtime.tokens import SECRET_BYTES, Signer

ACTIVE: Final = 400  # readers, as in `bench.cases.data_size`
MANY: Final = 4000
PAGES: Final = 1000  # per round
PAGES_OF_EAGER: Final = 200
CACHE_BYTES: Final = 256 << 20  # enough for MANY readers
PAGE: Final = 20
SEED: Final = 6
MERGED, CACHED = "merged", "cached"
GOALS: Final = {  # (method, whether readers follow many accounts) → minimum pages per second
    (MERGED, False): 6_000,
    (CACHED, False): 12_000,
    (MERGED, True): 1_000,
    (CACHED, True): 10_000,
}


def measure(run: Run) -> list[Row]:
    bench_data.ensure(run)
    return trio.run(_measure, run)


async def _measure(run: Run) -> list[Row]:
    manifest, scale = bench_data.load_manifest(run), bench_data.scale_of(run)
    users = [member.user for member in manifest.members]
    random.Random(SEED).shuffle(users)
    eager = [member.user for member in manifest.eager]
    groups = [
        (f"{scale.follows} followed accounts", users[:ACTIVE], PAGES, False, True),
        (f"{len(manifest.following[eager[0]]):,} followed accounts", eager, PAGES_OF_EAGER, True, True),
        (
            f"{scale.follows} followed accounts, {len(users[:MANY]):,} readers in turn",
            users[:MANY],
            PAGES,
            False,
            False,
        ),
    ]
    with open_directory(bench_data.node_folder(run)) as directory:
        async with open_engine(directory) as engine:
            rows = []
            for label, readers, pages, large, has_goal in groups:
                measurements = [
                    _Pages(engine, readers, pages, cache_bytes) for cache_bytes in (0, CACHE_BYTES)
                ]
                rates = alternating(measurements, rounds=run.size(15, quick=5))
                for method, rate, work in zip((MERGED, CACHED), rates, measurements, strict=True):
                    goal = at_least(GOALS[method, large]) if has_goal else None
                    note = f"{len(readers):,} readers in turn, {work.cached:.0%} of pages cached"
                    what = f"feed page of {PAGE} posts, {label}, {method}"
                    rows.append(Row(run.benchmark, what, "/s", rate, goal, note=note))
            return rows


class _Pages:
    """Reads the first feed pages of some readers in turn. Each call measures a round, in pages per second."""

    def __init__(self, engine: Engine, readers: list[int], pages: int, cache_bytes: int) -> None:
        self._engine = engine
        self._readers = readers
        self._pages = pages
        self._at = 0
        renderer = Renderer(partial(sign_view, Signer(bytes(SECRET_BYTES))))
        settings = Feed(cache_bytes=cache_bytes)
        self._feeds = Feeds(settings, renderer, shards=2, hot=HotRows(settings.rows_bytes))
        engine.on_rows(self._feeds.hot.changed)
        for reader in 2 * readers:  # a feed is cached at the second request
            self._read_page(reader)
        self._before = self._feeds.statistics()

    def __call__(self) -> float:
        readers, at = self._readers, self._at
        self._at = at + self._pages
        began = time.perf_counter()
        for number in range(at, at + self._pages):
            self._read_page(readers[number % len(readers)])
        return self._pages / (time.perf_counter() - began)

    def _read_page(self, reader: int) -> None:
        with self._engine.snapshot() as rows:
            page = self._feeds.page(rows, reader, None, PAGE, now_ms())
        if page.count != PAGE:
            raise RuntimeError(f"the page of reader {reader} has {page.count} posts")

    @property
    def cached(self) -> float:
        """The share of pages that came from the cache, in all rounds."""
        now = self._feeds.statistics()
        return (now.cached_pages - self._before.cached_pages) / (now.pages - self._before.pages)

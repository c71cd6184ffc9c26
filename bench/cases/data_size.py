"""Compares feed pages with all data and with a tenth of it, for the same number of readers.

With ten times the rows, LMDB's trees are at most one level deeper, so pages should take little longer. Both
data sets are in memory, and nothing comes from the feed cache.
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
from bench.results import Row, at_most
from cluster.clock import now_ms
from cluster.replication.engine import Engine
from node.features.feeds.reader import Feeds
from node.features.posts.views import Renderer
from node.http.media_files import sign_view
from node.runtime.hot_rows import HotRows
from node.runtime.settings import Feed
from node.runtime.tokens import SECRET_BYTES, Signer

READERS: Final = 400
SEED: Final = 5
PAGE: Final = 20
SECRET: Final = bytes(SECRET_BYTES)


def measure(run: Run) -> list[Row]:
    for tenth in (False, True):
        bench_data.ensure(run, tenth)
    return trio.run(_measure, run)


async def _measure(run: Run) -> list[Row]:
    with (
        open_directory(bench_data.node_folder(run)) as all_directory,
        open_directory(bench_data.node_folder(run, tenth=True)) as tenth_directory,
    ):
        async with open_engine(all_directory) as everything, open_engine(tenth_directory) as tenth:
            measurements = [
                _Pages(everything, [m.user for m in bench_data.load_manifest(run).members]),
                _Pages(tenth, [m.user for m in bench_data.load_manifest(run, tenth=True).members]),
            ]
            for work in measurements:
                work()
            full, small = alternating(measurements, rounds=run.size(9, quick=5))
    users = bench_data.scale_of(run).users
    details = f"{full:.0f} µs per page with {users:,} users, {small:.0f} µs with {users // 10:,}"
    return [
        Row(
            run.benchmark,
            "feed page with all data: time relative to a tenth of the data",
            "×",
            full / small,
            at_most(1.3),
            details,
        )
    ]


class _Pages:
    """Reads the feed pages of some readers, without the feed cache. Each call returns the time of a page in
    µs."""

    def __init__(self, engine: Engine, users: list[int]) -> None:
        self._engine = engine
        settings = Feed(cache_bytes=0)
        renderer = Renderer(partial(sign_view, Signer(SECRET)))
        self._feeds = Feeds(settings, renderer, shards=2, hot=HotRows(settings.rows_bytes))
        engine.on_rows(self._feeds.hot.changed)
        self._readers = random.Random(SEED).sample(users, min(READERS, len(users)))

    def __call__(self) -> float:

        began = time.perf_counter()
        for reader in self._readers:
            with self._engine.snapshot() as rows:
                page = self._feeds.page(rows, reader, None, PAGE, now_ms())
            if page.count != PAGE:
                raise RuntimeError(f"the page of reader {reader} has {page.count} posts")
        return (time.perf_counter() - began) / len(self._readers) * 1e6

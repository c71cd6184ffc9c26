"""Measures how long the pages of a ranked feed take, for readers who follow many accounts.

A page has 20 posts. The first one compares hundreds of posts, and the next ones continue in the same order.
Pages that are newest first are built in turns with them, without the cache of feeds. The popularity of posts
is that of the newest ones in the data, computed as in the index.
"""

import sqlite3
import time
from collections.abc import Callable
from functools import partial
from typing import Final

import trio

from bench.content import bench_data
from bench.content.bulk import open_directory, open_engine
from bench.measure import percentile
from bench.registry import Run
from bench.results import Row, at_most
from cluster.clock import now_ms
from cluster.replication.engine import Engine
from node.features.discovery.index_part import Batch
from node.features.discovery.popular_posts import PopularPosts, Reputations
from node.features.discovery.ranked_feed import RankedFeed
from node.features.discovery.trend_watch import find_candidates
from node.features.discovery.trending import Trending, find_trends
from node.features.feeds.reader import Feeds
from node.features.posts.views import Renderer
from node.http.media_files import sign_view
from node.runtime.hot_rows import HotRows
from node.runtime.settings import Feed
from node.runtime.tokens import SECRET_BYTES, Signer

PAGE: Final = 20
PAGES: Final = 1500
POPULAR: Final = 20_000  # newest posts whose popularity is known
MS_MAX: Final = 50


def measure(run: Run) -> list[Row]:
    bench_data.ensure(run)
    return trio.run(_measure, run)


async def _measure(run: Run) -> list[Row]:
    manifest = bench_data.load_manifest(run)
    readers = [member.user for member in manifest.eager]
    with open_directory(bench_data.node_folder(run)) as directory:
        async with open_engine(directory) as engine:
            trending = _trending(engine, [post.post for post in manifest.posts[-POPULAR:]])
            times = _times(engine, readers, trending, run.size(PAGES, quick=PAGES // 10))
    follows = len(manifest.following[readers[0]])
    newest, first, following = ([1000 * seconds for seconds in column] for column in zip(*times, strict=True))
    details = f"newest first: {_describe(newest)}; first ranked page: {_describe(first)}"
    note = f"{len(readers)} readers in turn, in one process, from the rows to JSON"
    return [
        Row(run.benchmark, f"ranked feed page of {PAGE} posts, {follows:,} followed accounts, p99", "ms",
            percentile(first, 99), at_most(MS_MAX), details, note),
        Row(run.benchmark, "… the pages after it, p99", "ms", percentile(following, 99), at_most(MS_MAX),
            _describe(following)),
    ]  # fmt: skip


def _trending(engine: Engine, posts: list[int]) -> Trending:
    tables, feature, at_ms = sqlite3.connect(":memory:"), PopularPosts(), now_ms()
    tables.executescript(feature.schema)
    with engine.snapshot() as rows:
        feature.update(tables, rows, Batch(posts=posts, is_build=True))
        candidates, popularity, newest = find_candidates(tables, at_ms)
        trends = find_trends(rows, candidates, at_ms, partial(Reputations().read, at_ms=at_ms))
    return Trending(trends, popularity, newest)


def _times(
    engine: Engine, readers: list[int], trending: Trending, pages: int
) -> list[tuple[float, float, float]]:
    """Seconds for a page that is newest first, for the first ranked page, and for the next one."""
    settings = Feed(cache_bytes=0)
    renderer = Renderer(partial(sign_view, Signer(bytes(SECRET_BYTES))))
    feeds = Feeds(settings, renderer, shards=2, hot=HotRows(settings.rows_bytes))
    engine.on_rows(feeds.hot.changed)
    ranked = RankedFeed(feeds, trending)
    rounds = []
    for number in range(pages):
        reader = readers[number % len(readers)]
        with engine.snapshot() as rows:
            newest, _ = _timed(partial(feeds.page, rows, reader, None, PAGE, now_ms()))
            first, (page, after) = _timed(partial(ranked.page, rows, reader, None, PAGE, now_ms()))
            following, _ = _timed(partial(ranked.page, rows, reader, after, PAGE, now_ms()))
        if page.count != PAGE:
            raise RuntimeError(f"the page of reader {reader} has {page.count} posts")
        rounds.append((newest, first, following))
    return rounds


def _timed(work: Callable[[], tuple[object, ...]]) -> tuple[float, tuple[object, ...]]:
    began = time.perf_counter()
    result = work()
    return time.perf_counter() - began, result


def _describe(times_ms: list[float]) -> str:
    return f"median {percentile(times_ms, 50):.1f} ms, p99 {percentile(times_ms, 99):.1f} ms"

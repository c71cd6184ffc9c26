"""Measures commands that create a post, 256 at a time, while the feeds of all followers are cached.

The authors' media are finished, so a post takes one command. It is written to the journal and synced,
applied, published in the change stream, and reported to the feed cache. Each author has 50 followers with a
cached feed, which takes over the new posts when it is read; that is measured too.
"""

import itertools
import os
import random
import shutil
import statistics
import time
from pathlib import Path
from typing import Final

import trio

from bench.comparison import finish_start
from bench.content import bench_data
from bench.content.bench_data import Member
from bench.registry import Run
from bench.results import Row, at_least
from bench.servers.in_process import copy_data, services_of
from cluster.clock import now_ms
from cluster.partition.commands import FEATURE_LEVEL, Accepted, Execute
from node.features.feeds.reader import Feeds
from node.features.posts.commands import CreatePost
from node.runtime.node import Node
from node.social.state_machine import encode
from storage.ids import partition_of

CONCURRENCY: Final = 256
CACHE: Final = f"feed.cache_bytes={1 << 30}"  # enough to cache the feeds of all readers
PAGE: Final = 20
SEED: Final = 11


def measure(run: Run) -> list[Row]:
    bench_data.ensure(run)
    data = copy_data(run, bench_data.node_folder(run))
    try:
        return trio.run(_measure, run, data)
    finally:
        shutil.rmtree(data)


async def _measure(run: Run, data: Path) -> list[Row]:
    manifest = bench_data.load_manifest(run)
    members = manifest.members
    posts, rounds = run.size((20_000, 5), quick=(4000, 3))
    rng = random.Random(SEED)
    async with services_of(data, [CACHE]) as services:
        await trio.to_thread.run_sync(finish_start, run, os.getpid())
        rates_without_readers = [await _rate(services, rng.choices(members, k=posts)) for _ in range(rounds)]
        # A feed is cached at the second request, and the node remembers only the latest first ones.
        _read_feeds(services, [member for member in members for _ in range(2)])
        rates, first_pages, next_pages = [], [], []
        before = services.get(Feeds).statistics()
        if before.cache.entries < len(members):
            raise RuntimeError(f"only {before.cache.entries} of {len(members)} feeds are cached")
        for _ in range(rounds):
            rates.append(await _rate(services, rng.choices(members, k=posts)))
            first_pages.append(_read_feeds(services, members))
            next_pages.append(_read_feeds(services, members))
        after = services.get(Feeds).statistics()
        statistics_ = services.engine.statistics()
    batch = statistics_.journal_entries / max(1, statistics_.journal_batches)
    details = (
        f"one node, {batch:.0f} commands per sync, {after.cache.entries:,} cached feeds; "
        f"from {min(rates):,.0f} to {max(rates):,.0f}/s"
    )
    what = f"commands that create a post, {CONCURRENCY} concurrent, 50 cached followers each"
    slowest, fastest = min(rates_without_readers), max(rates_without_readers)
    new = (after.cache.added - before.cache.added) / (rounds * len(members))
    cached = (after.cached_pages - before.cached_pages) / (after.pages - before.pages)
    return [
        Row(run.benchmark, what, "/s", statistics.median(rates), at_least(10_000), details),
        Row(
            run.benchmark,
            "… without cached feeds",
            "/s",
            statistics.median(rates_without_readers),
            details=f"from {slowest:,.0f} to {fastest:,.0f}/s",
        ),
        Row(
            run.benchmark,
            f"feed page of {PAGE} posts, first after {posts:,} new posts",
            "/s",
            statistics.median(first_pages),
            details=f"{new:.0f} of the posts enter each feed; {cached:.0%} of pages cached; "
            f"second page: {statistics.median(next_pages):,.0f}/s",
        ),
    ]


def _read_feeds(services: Node, members: list[Member]) -> float:
    """Read the first feed page of each member. Returns the pages per second."""
    began = time.perf_counter()
    for member in members:
        with services.database.read() as rows:
            services.get(Feeds).page(rows, member.user, None, PAGE, now_ms())
    return len(members) / (time.perf_counter() - began)


async def _rate(services: Node, authors: list[Member]) -> float:
    """Return the posts per second of one round, which ends when all messages are delivered."""
    remaining = iter(authors)
    numbers = itertools.count(1)
    propose = services.engine.propose

    async def work() -> None:
        for member in remaining:
            random_bits = next(numbers).to_bytes(16, "big")
            command = CreatePost(member.user, "a new post", "Bilbao", (), (member.media,))
            execute = Execute(now_ms(), FEATURE_LEVEL, random_bits, 0, random_bits, b"", encode(command))
            applied = await propose(partition_of(member.user), execute)
            if not isinstance(applied.outcome, Accepted):
                raise RuntimeError(f"{command}: {applied.outcome}")

    began = time.perf_counter()
    async with trio.open_nursery() as nursery:
        for _ in range(CONCURRENCY):
            nursery.start_soon(work)
    await services.engine.at_rest()
    return len(authors) / (time.perf_counter() - began)

"""Measures searches over 200,000 posts, and how soon a new post is found.

The captions have the words of a language: a few are in every second caption, and most are rare. A tenth is in
scripts without spaces. The searches are what people type, from two letters to several words, some with a
typing error. Their time contains everything from the search text to the response: the index, the checks of
access and the posts as JSON.
"""

import random
import shutil
import time
from collections.abc import Sequence
from itertools import accumulate
from pathlib import Path
from typing import Final

import trio

from bench.content import bench_data
from bench.content.bench_data import Manifest, Scale
from bench.measure import percentile
from bench.registry import Run
from bench.results import Row, at_most
from node.app import open_node
from node.features.discovery import index as discovery_index
from node.features.discovery.index import DiscoveryIndex
from node.features.discovery.search_views import MIXED, find
from node.features.posts.commands import Created, CreatePost
from node.runtime.node import Node
from node.runtime.settings_sources import load
from storage.directory import DataDirectory
from storage.ids import partition_of

SCALE: Final = Scale(20_000, follows=20, posts_each=10, likes_each=10, comments_each=0, eager=0)
WORDS: Final = 60_000
PHRASES: Final = (
    *("夕焼けの海辺を散歩しました", "北京的秋天很美丽", "พระอาทิตย์ตกที่ชายหาด"),
    *("Закат над морем", "München"),
)
CONSONANTS: Final = "bdfghklmnprst"
SEARCHES: Final = 600
NEW_POSTS: Final = 20
SEED: Final = 11
BUILD_TIMEOUT_S: Final = 900.0


def vocabulary() -> list[str]:
    """Words, the most frequent first; some are hashtags."""
    chosen = random.Random(SEED)
    words: dict[str, None] = {}
    while len(words) < WORDS:
        syllables = [chosen.choice(CONSONANTS) + chosen.choice("aeiou") for _ in range(chosen.randint(1, 5))]
        word = "".join(syllables)
        words["#" + word if chosen.random() < 0.05 else word] = None
    entries = list(words)
    for number, phrase in enumerate(PHRASES):
        entries.insert(20 + 3 * number, phrase)
    return entries


def frequencies(words: Sequence[str]) -> list[float]:
    """Return the frequencies of the words by Zipf's law, each added to those before it."""
    return list(accumulate(1 / (rank + 3) for rank in range(len(words))))


def measure(run: Run) -> list[Row]:
    scale = run.size(SCALE, quick=SCALE.tenth, tiny=SCALE.tenth.tenth)
    folder, words = run.folder / "data-search", vocabulary()
    if folder.exists():
        shutil.rmtree(folder)
    weights = frequencies(words)
    manifest = trio.run(bench_data.generate, folder / "node", scale, words, weights)
    return trio.run(_measure, run, folder / "node", manifest, words, weights)


async def _measure(
    run: Run, data: Path, manifest: Manifest, words: Sequence[str], weights: Sequence[float]
) -> list[Row]:
    discovery_index.REST_RATIO = 0.0  # type: ignore[misc]
    settings = load(
        flags=["http.processes=1", "logs.level=warning", "storage.reserve_bytes=0"], environment={}
    )
    with DataDirectory.open(data, now=time.time(), shard_count=settings.storage.shards) as directory:
        async with open_node(directory, settings, trio.Event()) as services:
            began = time.perf_counter()
            with trio.fail_after(BUILD_TIMEOUT_S):
                await _built(services)
            build_s = time.perf_counter() - began
            times = await _search(services, manifest, words, weights)
            delays = [await _new_post(services, manifest, number) for number in range(NEW_POSTS)]
            size = services.get(DiscoveryIndex).statistics().bytes
    posts = len(manifest.posts)
    note = (
        f"median {percentile(times, 50) * 1000:.1f} ms of {len(times)} searches; {size / 1e6:.0f} MB on disk"
    )
    what = f"search over {posts:,} posts, 99th percentile"
    return [
        Row(run.benchmark, what, "ms", percentile(times, 99) * 1000, at_most(50), note),
        Row(
            run.benchmark, "new post until a search finds it, slowest of 20", "s", max(delays), at_most(2),
            f"median {percentile(delays, 50):.2f} s",
        ),
        Row(run.benchmark, "building the search index: posts", "/s", posts / build_s),
    ]  # fmt: skip


async def _built(services: Node) -> None:
    while True:
        await trio.sleep(0.2)
        state = services.get(DiscoveryIndex).statistics()
        if state.bytes and not state.building and state.behind_s < 1:
            return


async def _search(
    services: Node, manifest: Manifest, words: Sequence[str], weights: Sequence[float]
) -> list[float]:
    chosen = random.Random(SEED)
    times = []
    for _ in range(SEARCHES):
        text = " ".join(chosen.choices(words, cum_weights=weights, k=chosen.choice((1, 1, 1, 2, 3))))
        text = text[: chosen.randint(2, max(2, len(text)))]  # people see results while they type
        if chosen.random() < 0.1 and len(text) > 4:
            text = text[:2] + text[3:]
        viewer = chosen.choice(manifest.members).user
        began = time.perf_counter()
        await find(services, viewer, text, MIXED)
        times.append(time.perf_counter() - began)
    return times


async def _new_post(services: Node, manifest: Manifest, number: int) -> float:
    """Publish a post and search for it. Returns the seconds until it is found."""
    member = manifest.members[number]
    name = f"newest{number}"
    command = CreatePost(member.user, name, "", (), (member.media,))
    await services.database.do(partition_of(member.user), command, Created)
    began = time.perf_counter()
    while not (await find(services, member.user, name, {"posts": 1})).posts:
        await trio.sleep(0.01)
    return time.perf_counter() - began

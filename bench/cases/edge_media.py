"""Measures an edge node: how fast it serves photos from its cache, compared with the node that stores them,
and the hit rate of the cache.

The hit rate is that of real files with sizes like those of variants, read by Zipf's law with exponent 1. The
best possible cache always holds the most popular files that fit.
"""

import random
import shutil
import statistics
from collections.abc import Sequence
from itertools import accumulate
from pathlib import Path
from typing import Final

import msgspec
from blake3 import blake3

from bench.cases.serve_media import call_api, download, publish
from bench.clients.load import Load, request
from bench.clients.load import run as run_load
from bench.content.pictures import CAMERA, TINY_CAMERA, photograph_of
from bench.machine import SERVER_CORE
from bench.registry import Run
from bench.results import Row, at_least
from bench.servers import cli_node
from storage.blob_cache import BlobCache

PHOTO_BYTES: Final = 4 << 20
CONNECTIONS: Final = 16
SIZES: Final = (60, 250, 700, 1800)  # bytes: a hundredth of the sizes of variants
CACHE_SHARE: Final = 10  # the cache has 1/10 of all bytes


def measure(run: Run) -> list[Row]:
    folder = run.folder / "edge"
    folder.mkdir(parents=True)
    try:
        return [_serving(run, folder), _hit_rate(run, folder / "cache")]
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _serving(run: Run, folder: Path) -> Row:
    """Compare the rates in alternating rounds, both nodes on the same core."""
    rounds, seconds = run.size((7, 2.5), quick=(3, 1.5))
    with cli_node.running(cli_node.ROOT, folder / "owner", SERVER_CORE) as owner:
        owner.command("cluster", "init")
        joins = ("--edge", "--join", owner.command("cluster", "invite")["token"])
        with cli_node.running(cli_node.ROOT, folder / "node", SERVER_CORE, (), joins) as edge:
            account = {"username": "ada", "password": "a long enough password"}
            token = call_api(
                owner.port, "POST", "/v1/users", "", msgspec.json.encode(account), "application/json"
            )
            photo = photograph_of(PHOTO_BYTES, TINY_CAMERA if run.tiny else CAMERA)
            path = publish(owner.port, token["access_token"], photo)["variant"]
            size = len(download(edge.port, path))
            rates: list[list[float]] = [[], []]
            for _ in range(rounds):
                for measured, node in zip(rates, (owner, edge), strict=True):
                    load = Load(node.port, [request("GET", path)], CONNECTIONS, seconds)
                    measured.append(run_load(load).require().rate)
    ratio = statistics.median(cached / stored for stored, cached in zip(*rates, strict=True))
    stored, cached = (statistics.median(measured) for measured in rates)
    return Row(
        run.benchmark,
        f"a cached variant of {size / 1000:.0f} KB from an edge node, relative to its owner, one core",
        "%",
        100 * ratio,
        at_least(90),
        f"{cached:,.0f} and {stored:,.0f}/s",
    )


def _hit_rate(run: Run, folder: Path) -> Row:
    files, reads = run.size((5000, 200_000), quick=(2000, 40_000))
    chance = random.Random(1)
    contents = [chance.randbytes(chance.choice(SIZES)) for _ in range(files)]
    limit = sum(map(len, contents)) // CACHE_SHARE
    weights = list(accumulate(1 / (rank + 1) for rank in range(files)))
    folder.mkdir()
    cache = BlobCache(folder)
    cache.resize(limit)
    chosen = chance.choices(range(files), cum_weights=weights, k=reads)
    digests = [blake3(content).digest() for content in contents]
    hits = 0
    for number, rank in enumerate(chosen):
        if digests[rank] in cache:
            cache.share(digests[rank])
            hits += number >= reads // 2  # the first half fills the cache
        else:
            staged = cache.stage(len(contents[rank]))
            staged.write(contents[rank])
            cache.store(staged, digests[rank], 1)
    hit_rate, best = hits / (reads - reads // 2), _best_hit_rate(contents, limit)
    return Row(
        run.benchmark,
        "hit rate with a cache of 10 % of the bytes, relative to the best possible one",
        "%",
        100 * hit_rate / best,
        at_least(95),
        f"{100 * hit_rate:.1f} and {100 * best:.1f} % of {reads - reads // 2:,} reads of {files:,} files",
    )


def _best_hit_rate(contents: Sequence[bytes], limit: int) -> float:
    """Return the share of reads of the most popular files that fit into the cache together."""
    popularity = [1 / (rank + 1) for rank in range(len(contents))]
    hits = 0.0
    for content, share in zip(contents, popularity, strict=True):
        if len(content) > limit:
            break
        limit -= len(content)
        hits += share
    return hits / sum(popularity)

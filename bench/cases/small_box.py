"""Measures a club of 10,000 users with a million posts on two cores and 2 GiB.

The node first builds its search index from an empty page cache. Then it is restarted, and one client requests
what depends most on the amount of data, while the check of the shards runs in the background as after every
start. The data stays in the folder of the run, because generating it takes most of the time.
"""

import http.client
import os
import random
import shutil
import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from itertools import cycle, islice
from pathlib import Path
from typing import Final
from urllib.parse import quote

import msgspec
import trio

from bench.cases import search
from bench.clients.load import Batches, request
from bench.content import bench_data
from bench.content.bench_data import Member, Scale
from bench.measure import cpu_seconds, drop_page_cache, folder_bytes, percentile
from bench.registry import Run
from bench.results import Row, at_most
from bench.servers import cli_node, single_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.cli_node import CliNode
from bench.servers.memory_limit import MemoryLimit

# The upload of each user's medium makes the hundredth post.
SCALE: Final = Scale(10_000, follows=20, posts_each=99, likes_each=20, comments_each=5, eager=0)
TINY: Final = Scale(50, follows=10, posts_each=9, likes_each=5, comments_each=2, eager=0)
MEMORY_BYTES: Final = 2 << 30
CORES: Final = 2
COMMON_WORDS: Final = 5  # the most frequent ones that are longer than the index's own prefixes
PREFIX_LETTERS: Final = 3
STARTS: Final = 3
BUILD_TIMEOUT_S: Final = 1500.0
BUILD_POLL_INTERVAL_S: Final = 0.5
BUILD_CPU_S_MAX: Final = 137.0  # for a million posts


def measure(run: Run) -> list[Row]:
    scale = run.size(SCALE, quick=SCALE.tenth, tiny=TINY)
    scale = msgspec.structs.replace(scale, eager=0)
    folder, words = run.folder / f"data-small-box-{scale.users}", search.vocabulary()
    members, data = _ensure(folder, scale, words), folder / "node"
    posts = scale.users * (scale.posts_each + 1)
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:CORES])  # the node inherits it
    limit = MemoryLimit(MEMORY_BYTES, data)
    shutil.rmtree(data / "cache" / "discovery", ignore_errors=True)
    drop_page_cache(data)
    with _running(data, limit) as node:
        build_s, build_cpu_s = _build(node)
    starts = []
    for _ in range(STARTS - 1):
        with _running(data, limit) as node:
            starts.append(node.start_s)
    tokens = single_node.tokens(data, members)
    common = [word for word in words if word.isascii() and word.isalpha() and len(word) > PREFIX_LETTERS]
    searched = [bench_data.PLACE, *common[:COMMON_WORDS]]
    requests = {
        "search for a very common word": [f"/v1/search?q={quote(word)}" for word in searched],
        "Explore": ["/v1/explore"],
        "first page of /v1/users": ["/v1/users"],
    }
    with _running(data, limit) as node:
        starts.append(node.start_s)
        count = run.size(500, quick=200)
        times = {name: _request(node.port, paths, tokens, count) for name, paths in requests.items()}
    box, size = f"small box with {posts:,} posts", f"{folder_bytes(data / 'shards') / 1e9:.2f} GB of rows"
    memory = f"processes {limit.peak_process_bytes / 1e6:.0f} MB; pages were dropped {limit.drops} times"
    return [
        Row(run.benchmark, f"{box}: start after a clean stop", "s", statistics.median(starts),
            at_most(2), size),
        Row(run.benchmark, f"{box}: CPU time of building the index, per million posts", "s",
            build_cpu_s / posts * 1e6, at_most(BUILD_CPU_S_MAX), f"complete after {build_s:.0f} s"),
        *(
            Row(run.benchmark, f"{box}: {name}, 99th percentile", "ms", percentile(seconds, 99) * 1000,
                at_most(50), _spread(seconds))
            for name, seconds in times.items()
        ),
        Row(run.benchmark, f"{box}: memory with cached data", "MB", limit.peak_bytes / 1e6,
            at_most(MEMORY_BYTES / 1e6), memory),
    ]  # fmt: skip


def _spread(seconds: Sequence[float]) -> str:
    return f"median {percentile(seconds, 50) * 1000:.1f} ms, maximum {max(seconds) * 1000:.0f} ms"


def _ensure(folder: Path, scale: Scale, words: Sequence[str]) -> list[Member]:
    """Generate the data, unless the folder has it already. Returns the users."""
    members = folder / "members"
    if not members.exists():
        shutil.rmtree(folder, ignore_errors=True)  # incomplete, from an interrupted run
        manifest = trio.run(bench_data.generate, folder / "node", scale, words, search.frequencies(words))
        members.write_bytes(msgspec.msgpack.encode(manifest.members))
    return msgspec.msgpack.decode(members.read_bytes(), type=list[Member])


@contextmanager
def _running(data: Path, limit: MemoryLimit) -> Iterator[CliNode]:
    flags = tls_flags(write_certificate(data.parent))
    with ExitStack() as stack:
        with limit.inherited():
            node = stack.enter_context(cli_node.running(cli_node.ROOT, data, flags=flags))
        with limit.watching(node.pid):
            yield node


def _build(node: CliNode) -> tuple[float, float]:
    """Wait until the index is complete. Returns the seconds, and the node's CPU time in them."""
    began, before = time.monotonic(), cpu_seconds([node.pid])
    admin = msgspec.json.decode((node.data / "keys" / "addresses.json").read_bytes())["admin"]
    token = (node.data / "keys" / "admin.token").read_text().strip()
    with closing(http.client.HTTPConnection(admin.removeprefix("http://"))) as connection:
        while msgspec.json.decode(_get(connection, "/v1/admin/status", token))["search_index"] != "current":
            if time.monotonic() - began > BUILD_TIMEOUT_S:
                raise RuntimeError(f"the search index is not complete after {BUILD_TIMEOUT_S:.0f} s")
            time.sleep(BUILD_POLL_INTERVAL_S)
    return time.monotonic() - began, cpu_seconds([node.pid]) - before


def _request(port: int, paths: Sequence[str], tokens: Sequence[str], count: int) -> list[float]:
    """Request the paths in turn over HTTP/2 with TLS, as random users. Returns the seconds of each."""
    chosen = random.Random(search.SEED)
    with closing(Batches(port, 1, "h2")) as client:
        return [
            client.send([request("GET", path, [("authorization", f"Bearer {chosen.choice(tokens)}")])])
            for path in islice(cycle(paths), count)
        ]


def _get(connection: http.client.HTTPConnection, path: str, token: str) -> bytes:
    connection.request("GET", path, headers={"authorization": f"Bearer {token}"})
    response = connection.getresponse()
    body = response.read()
    if response.status != 200:
        raise RuntimeError(f"{path}: status {response.status}: {body[:200]!r}")
    return body

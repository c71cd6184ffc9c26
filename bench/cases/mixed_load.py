"""Measures a mixed load over HTTP/2 with TLS: 90 feed pages and 10 variants to 5 likes and a photo of 8 MB.

32 clients without pauses find the maximum rate. Half of it then runs as an open loop, in which latencies
count from the intended start of each request. Node and client share all cores. At the end, the memory of the
node is measured. Then one author posts photos, on the idle node and under a full load of reads.
"""

import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from bench.cases.feed_http import PAGE
from bench.cases.http_processes import CONNECTIONS
from bench.clients import h2load, open_load
from bench.clients.open_load import Author, Mix, Mixed
from bench.comparison import finish_start
from bench.content import bench_data
from bench.content.pictures import CAMERA, TINY_CAMERA, photograph_of
from bench.measure import resident_bytes
from bench.registry import Run
from bench.results import Goal, Row, at_most, skipped
from bench.servers import cli_node, single_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.in_process import copied_data

READERS: Final = 2000
LIKED_POSTS: Final = 20_000
AUTHORS: Final = 100
WARM_S: Final = 4.0  # starts workers, fills caches, and creates variants that can be requested
PHOTO_BYTES: Final = (8 << 20) - 4096  # just below the limit of 8 MB
GOALS: Final[dict[str, tuple[str, Goal]]] = {
    "feed": ("feed page p99", at_most(100)),
    "photo": ("upload of a photo of 8 MB p99", at_most(2000)),
    "visible": ("time until a follower sees a post p99", at_most(2000)),
    "variant": ("variant p99", at_most(200)),
    "like": ("like p99", at_most(100)),
}
WITHOUT_GOAL: Final = ("like",)


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    photo = photograph_of(PHOTO_BYTES, TINY_CAMERA if run.tiny else CAMERA)
    flags = tls_flags(write_certificate(run.folder))
    with copied_data(run) as data, single_node.running(data, flags=flags) as node:
        finish_start(run, node.pid)
        readers, authors = _people(data, manifest)
        posts = [str(post.post) for post in manifest.posts[-LIKED_POSTS:]]
        highest_s, open_s = run.size((20.0, 90.0), quick=(8.0, 20.0), tiny=(0.3, 0.5))
        warm_s = run.size(WARM_S, quick=WARM_S, tiny=0.1)
        warm = open_load.run(Mix(node.port, readers, posts, authors, [], photo, warm_s, rate=0))
        highest = open_load.run(
            Mix(node.port, readers, posts, authors, warm.variants, photo, highest_s, rate=0)
        )
        _check_all_succeeded(highest)
        half = open_load.run(
            Mix(node.port, readers, posts, authors, highest.variants, photo, open_s, highest.rate / 2)
        )
        after = resident_bytes(node.pid, data)
    with copied_data(run) as data, cli_node.running(cli_node.ROOT, data, flags=flags) as served:
        finish_start(run, served.pid)
        readers, authors = _people(data, manifest)
        posting = _posting(run, served, Mix(served.port, readers, posts, authors, [], photo, 0, rate=0))
    return [*_rows(run, highest, half), posting, _memory(run, after)]


def _people(data: Path, manifest: bench_data.Manifest) -> tuple[list[str], list[Author]]:
    """Return the tokens of readers and authors, which are valid only for this copy of the data."""
    members = manifest.members
    tokens = single_node.tokens(data, members)
    token_of = {member.user: token for member, token in zip(members, tokens, strict=True)}
    authors = [
        Author(token_of[author], token_of[viewer])
        for viewer, followed in list(manifest.following.items())[:AUTHORS]
        if viewer in token_of
        for author in followed[:1]
    ]
    return tokens[:READERS], authors


def _posting(run: Run, node: cli_node.CliNode, mix: Mix) -> Row:
    """The node has its reader processes, and h2load leaves them more of the cores than our own client."""
    name = "from the upload of a photo until a follower sees it: under a full load of reads, relative to idle"
    if not shutil.which(h2load.PROGRAM):
        return skipped(run.benchmark, name, f"{h2load.PROGRAM} is not installed", "×", at_most(5))
    seconds = run.size(12.0, quick=6.0, tiny=0.3)
    author = replace(mix, seconds=seconds, workers=1, cycle=open_load.POSTS)
    idle = open_load.run(author)
    with ThreadPoolExecutor(1) as thread:
        headers = [f"authorization: Bearer {mix.readers[0]}", "accept-encoding: gzip"]
        for _ in range(0 if run.tiny else 2):  # Reader processes start under load, and get new connections.
            h2load.run(node, "h2", PAGE, headers, CONNECTIONS, WARM_S)
        reading = thread.submit(h2load.run, node, "h2", PAGE, headers, CONNECTIONS, 1.5 * seconds)
        busy, (rate, cpu_us) = open_load.run(author), reading.result()
    for mixed in (idle, busy):
        _check_all_succeeded(mixed)
    idle_ms, timing = idle.timings["post"].p50_ms, busy.timings["post"]
    details = (
        f"{timing.p50_ms:.0f} and {idle_ms:.0f} ms; at most {timing.worst_ms:.0f} ms, {rate:,.0f} reads/s"
    )
    details += f"; node and workers used {rate * cpu_us / 1e6:.1f} cores"
    return Row(run.benchmark, name, "×", timing.p50_ms / idle_ms, at_most(5), details)


def _check_all_succeeded(mixed: Mixed) -> None:
    if mixed.failed:
        raise RuntimeError(f"the mixed load failed: {mixed.failed}")


def _rows(run: Run, highest: Mixed, half: Mixed) -> list[Row]:
    at = f"at {highest.rate / 2:,.0f}/s, half of the maximum rate"
    failed = f"; failed: {half.failed}" if half.failed else ""
    rows = [
        Row(
            run.benchmark,
            "mixed load over HTTP/2 with TLS, maximum rate (100 reads : 5 likes : 1 photo of 8 MB)",
            "/s",
            highest.rate,
            details="32 clients on all cores; in the open loop, p99 delay of the client "
            f"{half.late_start_p99_ms:.1f} ms",
        )
    ]
    for kind, (name, goal) in GOALS.items():
        timing = half.timings.get(kind)
        if timing is None:
            raise RuntimeError(f"no request of kind {kind!r} succeeded: {half.failed}")
        details = (
            f"p50 {timing.p50_ms:.0f} ms, maximum {timing.worst_ms:.0f} ms, {timing.count:,} requests{failed}"
        )
        own_goal = None if kind in WITHOUT_GOAL else goal
        rows.append(Row(run.benchmark, f"… {at}: {name}", "ms", timing.p99_ms, own_goal, details))
    return rows


def _memory(run: Run, after: int) -> Row:
    what = "resident memory after the mixed load"
    return Row(
        run.benchmark, what, "MB", after / 1e6, at_most(400), "without mapped data files and worker processes"
    )

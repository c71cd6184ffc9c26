"""Measures a node whose photos move to Garage: the speed of the move relative to `rclone copy`, its effect on
feeds and memory, and reading variants afterwards. Each round has the same data and an empty bucket."""

import http.client
import os
import shutil
import signal
import statistics
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from bench.cases.archives import Feeds
from bench.cases.serve_media import download
from bench.clients.load import Load, request
from bench.clients.load import run as run_load
from bench.clients.open_load import variant_paths
from bench.content import api_content
from bench.content.api_content import call, wait_until
from bench.content.pictures import multipart, numbered, photograph, photograph_of
from bench.machine import SERVER_CORE
from bench.measure import PeakMemory, cpu_seconds, resident_bytes
from bench.registry import Run
from bench.results import Row, at_least, at_most, skipped
from bench.servers import cli_node
from bench.servers.cli_node import ROOT, CliNode
from bench.servers.garage import Store, running_garage

BLOB_BYTES: Final = 1_000_000
BLOB_SIZE: Final = (64, 48)  # few pixels, the same in all, so that the variants do not count
PHOTO_SIZE: Final = (1600, 1200)
VARIANT_BYTES: Final = 200_000
CLIENTS: Final = 4
CONNECTIONS: Final = 16
POLL_INTERVAL_S: Final = 0.05
STALLED_S: Final = 60.0
MOVING: Final = "moving blobs of 1 MB to a bucket, relative to `rclone copy`"


class Site(NamedTuple):
    data: Path  # of a stopped node that never had a bucket
    tokens: list[str]
    variants: dict[str, bytes]  # by path


def measure(run: Run) -> list[Row]:
    if missing := [name for name in ("garage", "rclone") if not shutil.which(name)]:
        reason = f"not installed: {', '.join(missing)}; `make bench` installs them with micromamba"
        return [skipped(run.benchmark, MOVING, reason, "×", at_least(0.5))]
    folder = run.folder / "buckets"
    folder.mkdir(parents=True)
    try:
        site = _create(run, folder / "site")
        speed = _speed(run, site)
        with _round(site) as (data, store):
            return [speed, *_feeds(run, site, data, store), *_reads(run, site, data, store)]
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _create(run: Run, data: Path) -> Site:
    blob = photograph_of(BLOB_BYTES, BLOB_SIZE)
    with cli_node.running(ROOT, data) as node, ThreadPoolExecutor(CLIENTS) as pool:
        tokens = api_content.create(node.port, run.tiny).tokens

        def post(photo: bytes) -> list[str]:
            sent = call(node.port, "POST", "/v1/photos", tokens[0], multipart(photo, "moved"), form=True)
            shown = wait_until(
                lambda: call(node.port, "GET", f"/v1/posts/{sent['photo_id']}", tokens[0]),
                lambda post: post["upload_status"] == "complete",
            )
            return variant_paths(shown)

        list(pool.map(lambda number: post(numbered(blob, number)), range(run.size(10_000, quick=300))))
        paths = [path for _ in range(run.size(20, quick=4)) for path in post(photograph(PHOTO_SIZE))]
        return Site(data, tokens, {path: download(node.port, path) for path in paths})


@contextmanager
def _round(site: Site) -> Iterator[tuple[Path, Store]]:
    """Yield a copy of the site's data directory, and an empty bucket."""

    def copy(source: str, target: str) -> None:
        (os.link if Path(source).is_relative_to(site.data / "blobs") else shutil.copy2)(source, target)

    folder = site.data.with_name("round")
    try:
        shutil.copytree(site.data, folder / "node", copy_function=copy)
        with running_garage(folder / "garage") as store:
            yield folder / "node", store
    finally:
        shutil.rmtree(folder)


@contextmanager
def _held(data: Path, store: Store) -> Iterator[CliNode]:
    """Run a node that moves everything, but only from the call of `_move` on."""
    store.process.send_signal(signal.SIGSTOP)
    with cli_node.running(ROOT, data, flags=(*store.flags, "storage.bucket_after_days=0")) as node:
        yield node


def _move(node: CliNode, store: Store) -> float:
    """Return the seconds until the last file has left the disk."""
    files, began = list((node.data / "blobs").glob("*/*/*")), time.monotonic()
    store.process.send_signal(signal.SIGCONT)
    for file in files:
        deadline = time.monotonic() + STALLED_S + len(files) / 4
        while file.exists():
            if time.monotonic() > deadline:
                raise RuntimeError(f"{file.name} has not moved to the bucket")
            time.sleep(POLL_INTERVAL_S)
    return time.monotonic() - began


def _rclone(source: Path, store: Store) -> float:
    endpoint, _, bucket = store.url.rpartition("/")
    settings = {"PROVIDER": "Other", "ENDPOINT": endpoint, "REGION": store.region}
    settings |= {"ACCESS_KEY_ID": store.key[0], "SECRET_ACCESS_KEY": store.key[1], "NO_CHECK_BUCKET": "true"}
    variables = {f"RCLONE_S3_{name}": value for name, value in settings.items()}
    command = ["rclone", "copy", "--config", os.devnull, "--fast-list", source, f":s3:{bucket}/rclone"]
    began = time.monotonic()
    subprocess.run(command, check=True, env={"PATH": os.environ["PATH"], **variables})
    return time.monotonic() - began


def _speed(run: Run, site: Site) -> Row:
    megabytes = sum(file.stat().st_size for file in (site.data / "blobs").glob("*/*/*")) / 1e6
    ours, theirs = [], []
    for _ in range(run.size(3, quick=3)):
        with _round(site) as (data, store):
            theirs.append(_rclone(site.data / "blobs", store))
            with _held(data, store) as node:
                before = cpu_seconds([node.pid])
                ours.append(_move(node, store))
                cpu_s = cpu_seconds([node.pid]) - before
    ratio = statistics.median(other / own for own, other in zip(ours, theirs, strict=True))
    rates = " and ".join(f"{megabytes / statistics.median(seconds):.0f}" for seconds in (ours, theirs))
    details = f"{megabytes:,.0f} MB at {rates} MB/s; {1000 * cpu_s / megabytes:.1f} ms of CPU time per MB"
    return Row(run.benchmark, MOVING, "×", ratio, at_least(0.5), details)


def _feeds(run: Run, site: Site, data: Path, store: Store) -> list[Row]:
    def warm(node: CliNode) -> None:
        for token in site.tokens * 2:
            call(node.port, "GET", "/v1/feed", token)

    with cli_node.running(ROOT, data) as node:
        warm(node)
        with Feeds(node.port, site.tokens) as quiet:
            time.sleep(run.size(20.0, quick=5.0))
        before = resident_bytes(node.pid, data)
    with _held(data, store) as node:
        warm(node)
        with Feeds(node.port, site.tokens) as busy, PeakMemory(node.pid, data) as memory:
            seconds = _move(node, store)
    ratio, added = busy.p99_ms / quiet.p99_ms, (memory.bytes - before) / 1e6
    details = f"{quiet.p99_ms:.1f} and {busy.p99_ms:.1f} ms; the move takes {seconds:.1f} s"
    return [
        Row(
            run.benchmark,
            "feed page p99 during the move, relative to before",
            "×",
            ratio,
            at_most(2),
            details,
        ),
        Row(run.benchmark, "additional memory during the move", "MB", added, at_most(100)),
    ]


def _reads(run: Run, site: Site, data: Path, store: Store) -> list[Row]:
    """`data` has all its files in the bucket."""
    rounds, seconds = run.size((7, 2.0), quick=(5, 0.5))
    shutil.rmtree(data / "cache")
    path = min(site.variants, key=lambda path: abs(len(site.variants[path]) - VARIANT_BYTES))
    with (
        cli_node.running(ROOT, data, SERVER_CORE, store.flags) as cached,
        cli_node.running(ROOT, site.data, SERVER_CORE) as on_disk,
    ):
        delays = [_delay_ms(cached, store, *variant) for variant in site.variants.items()]
        loads = [
            Load(node.port, [request("GET", path)], CONNECTIONS, seconds, warm_s=0.1)
            for node in (cached, on_disk)
        ]
        rates = [[run_load(load).require().rate for load in loads] for _ in range(rounds)]
    ratio = statistics.median(own / other for own, other in rates)
    shown = " and ".join(f"{statistics.median(own):,.0f}" for own in zip(*rates, strict=True))
    compared = f"a cached variant of {len(site.variants[path]) // 1000} KB, relative to one on the disk"
    first = "first byte of an uncached variant, beyond the bucket's own time"
    slowest = f"the slowest of {len(delays)}: {max(delays):.1f} ms"
    return [
        Row(run.benchmark, compared, "×", ratio, at_least(0.9), f"{shown}/s"),
        Row(run.benchmark, first, "ms", statistics.median(delays), at_most(20), slowest),
    ]


def _delay_ms(node: CliNode, store: Store, path: str, content: bytes) -> float:
    """Return how much later the node sends a variant's first byte than the bucket such an object."""
    bucket, connection = store.bucket(), http.client.HTTPConnection("127.0.0.1", node.port, timeout=STALLED_S)
    bucket.put("probe", os.urandom(len(content)))
    began = time.perf_counter()
    bucket.get("probe", len(content))
    between = time.perf_counter()
    connection.request("GET", path)
    response = connection.getresponse()
    first = response.read(1)
    ended = time.perf_counter()
    if first + response.read() != content:
        raise RuntimeError(f"GET {path}: status {response.status}, and other bytes than before the move")
    connection.close()
    bucket.close()
    return 1000 * ((ended - between) - (between - began))

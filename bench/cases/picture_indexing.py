"""Compares the time until a post is complete while old photos are indexed with that without the model."""

import random
import statistics
import tempfile
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from operator import gt
from pathlib import Path
from typing import Final

from bench.cases.picture_model import fetched_model
from bench.content.api_content import User, call, sign_up, wait_until
from bench.content.pictures import multipart, photograph_of, unlike
from bench.measure import resident_bytes, with_children
from bench.registry import Run
from bench.results import Row, at_most, skipped
from bench.servers import cli_node
from bench.servers.cli_node import CliNode
from cli.operator.model_download import DownloadFailed
from node.features.picture_search.model.files import model_folder
from node.features.picture_search.model.installer import install

DELAY: Final = "time until a post is complete while old photos are indexed, relative to idle"
POLL_INTERVAL_S: Final = 0.01
PAUSE_S: Final = (0.5, 1.0)  # before a post, so that it arrives at any moment of the work on a vector
OLD_PHOTOS_PER_TURN: Final = 70
INDEXING_TIMEOUT_S: Final = 600.0
WORKER_LIBRARY: Final = b"onnxruntime"


def measure(run: Run) -> Iterator[Row]:
    try:
        release, source = fetched_model(run)
    except DownloadFailed as error:
        yield skipped(run.benchmark, DELAY, str(error))
        return
    turns = 1 if run.tiny else run.size(6, quick=2)
    old_photo = photograph_of(200_000, (640, 480) if run.tiny else (1080, 810))
    with (
        tempfile.TemporaryDirectory(dir=run.folder) as work,
        cli_node.running(cli_node.ROOT, Path(work, "data")) as node,
    ):
        author = sign_up(node.port, 0)
        for _ in range(3 if run.tiny else turns * OLD_PHOTOS_PER_TURN):
            _post_s(node, author, old_photo)
        new_photo = old_photo if run.tiny else photograph_of(3 << 20)
        _post_s(
            node, author, new_photo
        )  # A large upload and the admin API take memory without the model, too.
        node.command("cluster", "status")
        before_mb = idle_memory_mb(run, node, WORKER_LIBRARY)
        install(node.data, release, source, lambda *_: lambda _: None, reserve_bytes=0)
        yield _delay(run, node, author, new_photo, turns)
        began, waiting, samples_mb = time.monotonic(), waiting_count(node), list[float]()
        if not waiting and not run.tiny:
            raise RuntimeError("the old photos ran out during the measurement; raise OLD_PHOTOS_PER_TURN")
        while not samples_mb or waiting_count(node):
            if time.monotonic() - began > INDEXING_TIMEOUT_S:
                raise RuntimeError(f"photos still wait after {INDEXING_TIMEOUT_S:.0f} s")
            samples_mb.append(sum(memory_mb(node, WORKER_LIBRARY)))
            time.sleep(0 if run.tiny else 1)
        rate = waiting / (time.monotonic() - began)
        yield Row(run.benchmark, "photos indexed", "/s", rate, None, f"{waiting} photos")
        more_mb = max(samples_mb) - before_mb
        yield Row(run.benchmark, "more memory while photos are indexed", "MB", more_mb, at_most(400))
        more_mb = idle_memory_mb(run, node, WORKER_LIBRARY) - before_mb
        yield Row(
            run.benchmark, "more memory afterwards", "MB", more_mb, at_most(0), "includes the new posts"
        )


def _delay(run: Run, node: CliNode, author: User, photo: bytes, turns: int) -> Row:
    """Switch the model off and on in turns, by the same rename as its removal and installation."""
    folder, chance = model_folder(node.data), random.Random(1)
    aside, idle, busy = folder.with_name("aside"), list[float](), list[float]()
    _post_s(node, author, photo)  # starts a worker
    for times, old, new in [(idle, folder, aside), (busy, aside, folder)] * turns:
        old.rename(new)
        waiting = waiting_count(node)  # The node notices the change with this.
        if times is busy:
            wait_until(partial(waiting_count, node), partial(gt, max(waiting, 1)))
        for _ in range(1 if run.tiny else 6):
            time.sleep(chance.uniform(*PAUSE_S))
            times.append(_post_s(node, author, photo))
    idle_s, busy_s = statistics.median(idle), statistics.median(busy)
    details = f"{1000 * busy_s:.0f} and {1000 * idle_s:.0f} ms; {len(busy)} posts each"
    return Row(run.benchmark, DELAY, "×", busy_s / idle_s, at_most(1.2), details)


def _post_s(node: CliNode, author: User, photo: bytes) -> float:
    form, began = multipart(unlike(photo), ""), time.perf_counter()
    post_id = call(node.port, "POST", "/v1/photos", author.token, form, form=True)["photo_id"]
    read = partial(call, node.port, "GET", f"/v1/posts/{post_id}", author.token)
    wait_until(read, lambda post: post["upload_status"] == "complete", interval_s=POLL_INTERVAL_S)
    return time.perf_counter() - began


def waiting_count(node: CliNode) -> int:
    return int(node.command("picture-search", "status")["waiting"])


def memory_mb(node: CliNode, library: bytes) -> list[float]:
    """Return the memory of the node, and of each worker that has loaded the library. Other workers and the
    check of shards come and go."""
    sizes_mb = []
    for pid in with_children(node.pid):
        with suppress(FileNotFoundError, ProcessLookupError):  # Idle workers end.
            if pid == node.pid or library in Path(f"/proc/{pid}/maps").read_bytes():
                sizes_mb.append(resident_bytes(pid, node.data / "shards") / 1e6)
    return sizes_mb


def idle_memory_mb(run: Run, node: CliNode, library: bytes) -> float:
    """Return the least memory within half a minute, in which idle workers end."""
    samples_mb = [memory_mb(node, library)]
    for _ in range(0 if run.tiny else 30):
        time.sleep(1)
        samples_mb.append(memory_mb(node, library))
    return min(map(sum, samples_mb))

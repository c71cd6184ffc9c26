"""Measures the time and the memory of picture searches among 100,000 photos with synthetic vectors."""

import tempfile
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from itertools import chain, count, takewhile
from pathlib import Path
from statistics import median
from typing import Final, Literal
from urllib.parse import quote

import msgspec
import numpy
import trio

from bench.cases.picture_indexing import INDEXING_TIMEOUT_S, idle_memory_mb, memory_mb, waiting_count
from bench.cases.picture_model import fetched_model
from bench.cases.search import vocabulary
from bench.cases.visits.kept_site import FLAGS, POSTPONE_CHECKS, wait_until_ready
from bench.clients.connections import Client, Connection, fetch
from bench.clients.exchanges import Exchange
from bench.clients.load import request
from bench.content.api_content import wait_until
from bench.content.indexed_photos import PRIVATE_SHARE, Site, SyntheticVectors, generate
from bench.content.pictures import BOUNDARY, multipart, photograph_of, unlike
from bench.measure import POLL_INTERVAL_S, drop_page_cache, percentile
from bench.registry import Run
from bench.results import Goal, Row, at_most, skipped
from bench.servers import cli_node, single_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.cli_node import CliNode
from cli.operator.model_download import DownloadFailed
from node.features.discovery.search_views import PAGE
from node.features.picture_search.model.encoders import TextEncoder
from node.features.picture_search.model.files import model_folder
from node.features.picture_search.model.installer import install
from node.features.picture_search.search_actions import SEARCH_POOL

QUERY_GOAL: Final = at_most(250)  # ms
MEMORY_GOAL: Final = at_most(400)  # MB
SUBJECTS: Final = (
    *("heron", "dog", "bridge", "fire engine", "children", "tent"),
    *("old tree", "motorbike", "sheep", "lighthouse", "wedding", "piano"),
)
SCENES: Final = (
    *("at dawn", "in the snow", "by a lake", "at night", "in fog"),
    *("from above", "on a beach", "in the rain", "in a city", "in autumn"),
)
TEXTS: Final = tuple(f"{subject} {scene}" for scene in SCENES for subject in SUBJECTS)
OTHER_CLIENTS: Final = 4
TURNS: Final = 5  # through the texts that hidden photos match
SEARCHING_PROCESSES: Final = 3  # the node, and the workers for texts and scans
WORKER_LIBRARY: Final = b"numpy"  # All workers of the picture search load it.
# The index of words is built without pauses, before anything is measured.
PRELUDE: Final = f"{POSTPONE_CHECKS}from node.features.discovery import index\nindex.REST_RATIO = 0.0\n"


class Searchers:
    """Sends each request as the next member. Members share no cached vector, so the model always runs."""

    def __init__(self, node: CliNode, site: Site, queries: Sequence[str]) -> None:
        self.node = node
        self._tokens = single_node.tokens(node.data, site.public_members)
        self._queries = queries
        self._numbers = count()

    def times_ms(self, paths: Iterable[str], kind: Literal["pictures", "posts"] = "pictures") -> list[float]:
        """Request the paths in turn, over one connection. Raises RuntimeError unless all pages are full."""
        times_ms = []
        with Client(self.node.port, "h2") as client:
            connection = Connection(client)
            for path in paths:
                token = self._tokens[next(self._numbers) % len(self._tokens)]
                head = request("GET", path, [("authorization", f"Bearer {token}")])
                connection.send(exchange := Exchange(head, time.perf_counter(), keeps_body=True))
                client.complete(exchange)
                times_ms.append(1000 * (time.perf_counter() - exchange.began))
                page = msgspec.json.decode(exchange.body or b"")
                outcome, size = page["picture_search"], len(page[kind])
                if size < PAGE or (kind == "pictures" and outcome != "searched"):
                    raise RuntimeError(f"{path}: {size} of {PAGE} {kind}; picture_search is {outcome}")
        return times_ms

    @contextmanager
    def busy(self) -> Iterator[None]:
        """Let other clients search pictures without pauses, while the block runs."""
        stop = threading.Event()

        def search(first: int) -> None:
            numbers = takewhile(lambda _: not stop.is_set(), count(first, OTHER_CLIENTS))
            self.times_ms(self._queries[number % len(self._queries)] for number in numbers)

        with ThreadPoolExecutor(OTHER_CLIENTS) as pool:
            clients = pool.map(search, range(OTHER_CLIENTS))
            try:
                yield
            finally:
                stop.set()
            list(clients)  # This raises their errors.


def measure(run: Run) -> Iterator[Row]:
    photo_count = run.size(100_000, quick=10_000, tiny=200)
    what = f"a new query among {photo_count:,} photos"
    try:
        release, source = fetched_model(run)
    except DownloadFailed as error:
        yield skipped(run.benchmark, what, str(error))
        return
    texts, words = TEXTS[: run.size(120, quick=36, tiny=4)], vocabulary()[: photo_count // 50]
    paths, part = _paths("pictures", texts), max(1, len(texts) // 12)
    crowded, repeated, new = paths[:part], paths[part : 2 * part], paths[2 * part :]
    word_paths = _paths("posts", words[-200:])
    with tempfile.TemporaryDirectory(dir=run.folder) as work:
        data, aside = Path(work, "data"), Path(work, "aside")
        install(aside, release, source, lambda *_: lambda _: None, reserve_bytes=0)
        queries = numpy.stack(list(map(TextEncoder(model_folder(aside)).encode, texts)))
        site = trio.run(generate, data, photo_count, SyntheticVectors(release.revision, queries, part), words)
        flags = *FLAGS, *tls_flags(write_certificate(Path(work))), "limits.picture_searches_count=1000000000"
        running = partial(cli_node.running, cli_node.ROOT, data, flags=flags, prelude=PRELUDE)
        with running() as node:
            searchers = Searchers(node, site, repeated)
            _upload_private_photos(run, node, site)
            wait_until_ready([node])
            searchers.times_ms(word_paths, "posts")  # This loads the index of words.
            before_mb = idle_memory_mb(run, node, WORKER_LIBRARY)
            model_folder(data).parent.mkdir(exist_ok=True)
            model_folder(aside).rename(model_folder(data))
            memory_rows = list(_memory_in_use(run, searchers, before_mb))
            times_ms = searchers.times_ms(new)
            yield _median(run, what, times_ms, QUERY_GOAL)
            yield Row(run.benchmark, "… 95th percentile", "ms", percentile(times_ms, 95), QUERY_GOAL)
            what = f"a new query that {PRIVATE_SHARE * photo_count:,.0f} hidden photos match best"
            times_ms = searchers.times_ms(chain(*zip(crowded * TURNS, repeated * TURNS, strict=True)))
            yield _median(run, what, times_ms[::2], QUERY_GOAL)
            ratio = median(times_ms[::2]) / median(times_ms[1::2])
            yield Row(run.benchmark, "… relative to one that none matches", "×", ratio)
            similar = [f"/v1/posts/{post_id}/similar" for post_id in site.public_post_ids[part : len(texts)]]
            yield _median(run, "similar photos", searchers.times_ms(similar))
            yield from _words(run, searchers, word_paths)
            yield from memory_rows
            time.sleep(0 if run.tiny else SEARCH_POOL.idle_s)
            more_mb = idle_memory_mb(run, node, WORKER_LIBRARY) - before_mb
            details = f"{len(memory_mb(node, WORKER_LIBRARY)) - 1} workers; includes the node's caches"
            yield Row(run.benchmark, "more memory after the idle minutes", "MB", more_mb, at_most(0), details)
        drop_page_cache(data)
        with running() as node:
            first_ms, next_ms = Searchers(node, site, repeated).times_ms(new[:2])
            details = f"with a cold page cache; the next one takes {next_ms:.0f} ms"
            yield Row(run.benchmark, "the first query after a start", "s", first_ms / 1000, None, details)


def _paths(kind: str, texts: Iterable[str]) -> list[str]:
    return [f"/v1/search?kind={kind}&q={quote(text)}" for text in texts]


def _upload_private_photos(run: Run, node: CliNode, site: Site) -> None:
    """Give the indexer work for later, which changes no results."""
    [token] = single_node.tokens(node.data, site.private_members[:1])
    form = "content-type", f"multipart/form-data; boundary={BOUNDARY}"
    headers, photo = [("authorization", f"Bearer {token}"), form], photograph_of(200_000, (1080, 810))
    for _ in range(run.size(60, quick=60, tiny=1)):
        fetch(node.port, request("POST", "/v1/photos", headers, multipart(unlike(photo), "")), "h2")


def _median(run: Run, what: str, times_ms: list[float], goal: Goal | None = None) -> Row:
    details = f"the slowest of {len(times_ms)} takes {max(times_ms):.0f} ms"
    return Row(run.benchmark, f"{what}, median", "ms", median(times_ms), goal, details)


def _words(run: Run, searchers: Searchers, paths: list[str]) -> Iterator[Row]:
    busy, idle = list[float](), list[float]()
    for _ in range(run.size(10, quick=5)):
        with searchers.busy():
            busy += searchers.times_ms(paths, "posts")
        idle += searchers.times_ms(paths, "posts")
    for percent, what in (
        (50, f"a search of words while {OTHER_CLIENTS} clients search pictures, relative to idle, median"),
        (99, "… 99th percentile"),
    ):
        busy_ms, idle_ms = percentile(busy, percent), percentile(idle, percent)
        yield Row(run.benchmark, what, "×", busy_ms / idle_ms, None, f"{busy_ms:.1f} and {idle_ms:.1f} ms")


def _memory_in_use(run: Run, searchers: Searchers, before_mb: float) -> Iterator[Row]:
    """The node notices the model, and indexes the uploaded photos. Their worker ends afterwards."""
    waiting = partial(waiting_count, searchers.node)
    sample = partial(memory_mb, searchers.node, WORKER_LIBRARY)

    def peak(activity: str, process_count: int) -> Row:
        samples = []
        with searchers.busy():
            for _ in range(run.size(100, quick=50, tiny=1)):
                time.sleep(POLL_INTERVAL_S)
                samples.append(sample())
        node_mb, *workers_mb = peak_mb = max(samples, key=sum)
        if len(peak_mb) != process_count and not run.tiny:
            raise RuntimeError(f"{len(peak_mb)} processes while {activity}, expected {process_count}")
        workers = ", ".join(f"{size_mb:.0f}" for size_mb in sorted(workers_mb))
        details = f"the node: {node_mb - before_mb:.0f} MB more; workers: {workers} MB"
        what = f"more memory while {activity}"
        return Row(run.benchmark, what, "MB", sum(peak_mb) - before_mb, MEMORY_GOAL, details)

    waiting()
    yield peak("searching and indexing", SEARCHING_PROCESSES + 1)
    wait_until(waiting, lambda photo_count: not photo_count, INDEXING_TIMEOUT_S)
    wait_until(sample, lambda sizes_mb: run.tiny or len(sizes_mb) <= SEARCHING_PROCESSES)
    yield peak("searching", SEARCHING_PROCESSES)

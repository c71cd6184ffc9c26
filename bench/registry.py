"""The list of benchmarks, and the process that runs one of them.

Each benchmark is a module with a function `measure(run)` that returns or yields rows. It runs in its own
process, so that it is not affected by the memory and threads of others. They share the folder of the run,
which contains the data that is generated once.
"""

import importlib
import sys
import traceback
from pathlib import Path
from typing import Final

import msgspec

from bench.results import Row, at_least, at_most, failed


class Benchmark(msgspec.Struct, frozen=True):
    name: str
    module: str
    limit_s: float  # after this time it is stopped, and has failed
    needs_data: bool = True


class Run(msgspec.Struct, frozen=True):
    """The arguments of a benchmark, which its process gets as JSON."""

    benchmark: str
    folder: Path  # for the whole run: generated data and data directories of nodes
    quick: bool
    against: Path | None = None  # another checkout, for the benchmark that compares versions
    tiny: bool = False  # only shows that the benchmark works; implies `quick`
    parts: tuple[str, ...] = ()  # of the comparison of versions; empty: all

    def size[T](self, full: T, *, quick: T, tiny: T | None = None) -> T:
        """Choose counts, or durations in seconds. By default a tiny run has a fifth of a quick one's."""
        if not self.tiny:
            return quick if self.quick else full
        if tiny is not None:
            return tiny
        if isinstance(quick, tuple):
            return tuple(self.size(value, quick=value) for value in quick)
        return max(1, quick // 5) if isinstance(quick, int) else quick / 5

    def encode(self) -> str:
        return msgspec.json.encode(self, enc_hook=str).decode()

    @classmethod
    def decode(cls, text: str) -> Run:
        return msgspec.json.decode(text, type=cls, dec_hook=lambda _type, value: Path(value))


DATA: Final = "data"
AGAINST: Final = Benchmark("against", "bench.against", 10_800, needs_data=False)  # not in `BENCHMARKS`
OTHER: Final = "the other version"
COST_GOAL: Final = at_most(1.2)  # at most a fifth more than in the other version
RATE_GOAL: Final = at_least(1 / COST_GOAL.value)
AGAINST_PARTS: Final = (
    "feed", "home", "profile", "profile-json", "variant", "feed-with-likes", "like", "comment", "mixed",
    "create-posts", "upload", "start", "idle", "three-nodes", "six-nodes", "import", "write-scaling",
    "first-visits", "upgrade",
)  # fmt: skip

# In this order, because benchmarks that add to the data must come after those that only read it.
BENCHMARKS: Final = (
    Benchmark(DATA, "bench.content.bench_data", 1800, needs_data=False),
    Benchmark("feeds-in-process", "bench.cases.feeds_in_process", 300),
    Benchmark("ranked-feed", "bench.cases.ranked_feed", 300),
    Benchmark("data-size", "bench.cases.data_size", 300),
    Benchmark("photograph", "bench.cases.photograph", 300, needs_data=False),
    Benchmark("picture-lists", "bench.cases.picture_lists", 300, needs_data=False),
    Benchmark("picture-model", "bench.cases.picture_model", 1800, needs_data=False),
    Benchmark("picture-indexing", "bench.cases.picture_indexing", 1800, needs_data=False),
    Benchmark("picture-search", "bench.cases.picture_search", 2400, needs_data=False),
    Benchmark("video", "bench.cases.video", 1200, needs_data=False),
    Benchmark("create-posts", "bench.cases.create_posts", 900),
    Benchmark("messages", "bench.cases.messages", 300, needs_data=False),
    Benchmark("feed-http", "bench.cases.feed_http", 900),
    Benchmark("protocols", "bench.cases.protocols", 900),
    Benchmark("write-http", "bench.cases.write_http", 900),
    Benchmark("http-processes", "bench.cases.http_processes", 900),
    Benchmark("feed-page", "bench.cases.feed_page", 900),
    Benchmark("cold-start", "bench.cases.cold_start", 300),
    Benchmark("small-site", "bench.versions.small_site", 1200, needs_data=False),
    Benchmark("serve-media", "bench.cases.serve_media", 900),
    Benchmark("uploads", "bench.cases.uploads", 900),
    Benchmark("album-uploads", "bench.cases.album_uploads", 300, needs_data=False),
    Benchmark("trash", "bench.cases.trash", 900, needs_data=False),
    Benchmark("resumable-uploads", "bench.cases.resumable_uploads", 800, needs_data=False),
    Benchmark("archives", "bench.cases.archives", 1800),
    Benchmark("folder-import", "bench.cases.folder_import", 1200),
    Benchmark("moderation", "bench.cases.moderation", 400, needs_data=False),
    Benchmark("search", "bench.cases.search", 1200, needs_data=False),
    Benchmark("small-box", "bench.cases.small_box", 3000, needs_data=False),
    Benchmark("overload", "bench.cases.overload", 600, needs_data=False),
    Benchmark("mixed-load", "bench.cases.mixed_load", 900),
    Benchmark("move-blobs", "bench.cases.move_blobs", 360, needs_data=False),
    Benchmark("many-files", "bench.cases.many_files", 5400, needs_data=False),
    Benchmark("buckets", "bench.cases.buckets", 3600, needs_data=False),
    Benchmark("standby", "bench.cases.standby", 480, needs_data=False),
    Benchmark("edge-media", "bench.cases.edge_media", 480, needs_data=False),
    Benchmark("many-nodes", "bench.cases.many_nodes", 1800, needs_data=False),
    Benchmark("distributed-rows", "bench.cases.distributed_rows", 1500, needs_data=False),
    Benchmark("first-visits", "bench.cases.visits.first_visits", 5400, needs_data=False),
    Benchmark("contests", "bench.cases.visits.contests", 1800, needs_data=False),
    Benchmark("old-site", "bench.cases.visits.old_site", 3600, needs_data=False),
    Benchmark("write-scaling", "bench.cases.writes.scaling", 7200, needs_data=False),
    Benchmark("steady-state", "bench.cases.writes.steady_state", 5400, needs_data=False),
    Benchmark("replication", "bench.cases.replication", 1200, needs_data=False),
    Benchmark("topics", "bench.cases.topics", 600, needs_data=False),
    Benchmark("kafka", "bench.cases.kafka", 600, needs_data=False),
    Benchmark("live-events", "bench.cases.live_events", 600, needs_data=False),
    Benchmark("federation-inbox", "bench.cases.federation.inbox", 300, needs_data=False),
    Benchmark("federation-deliveries", "bench.cases.federation.deliveries", 300, needs_data=False),
    Benchmark("booking-rush", "bench.cases.booking_rush", 600, needs_data=False),
    Benchmark("million-followers", "bench.cases.million_followers", 1200, needs_data=False),
)


def find(name: str) -> Benchmark:
    return next(benchmark for benchmark in (*BENCHMARKS, AGAINST) if benchmark.name == name)


def run_benchmark(run: Run, output: Path) -> None:
    """Run a benchmark in this process, and write its rows as JSON."""
    rows: list[Row] = []
    try:
        rows.extend(importlib.import_module(find(run.benchmark).module).measure(run))
    except Exception:  # noqa: BLE001 - the report contains the error, and the other benchmarks still run
        traceback.print_exc()
        rows.append(failed(run.benchmark, _describe_error()))
    output.write_bytes(msgspec.json.encode(rows))


def _describe_error() -> str:
    error = sys.exception()
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return f"{type(error).__name__}: {error}"[:200]


if __name__ == "__main__":
    _output, _run = sys.argv[1:]
    run_benchmark(Run.decode(_run), Path(_output))

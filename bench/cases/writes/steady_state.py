"""Measures whether memory, open files, tasks and the journal level off under 40 minutes of first visits and
writes: on a single node with a large site, and at the same time on a cluster with distributed rows."""

import shutil
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

from bench.cases.visits import first_visits, kept_data
from bench.cases.visits.visitors import HOME, PAGES
from bench.cases.writes import community
from bench.cases.writes.community import VISIT_OR_WRITE
from bench.cases.writes.scaling import PAUSE_GOAL
from bench.cases.writes.site_under_load import ELECTIONS, LONGEST_PAUSE, REPLICAS, Round, Site
from bench.content.bench_data import FULL
from bench.machine import SERVER_CORE
from bench.measure import folder_bytes, resident_bytes
from bench.registry import Run
from bench.results import Row, at_most
from bench.servers import cli_node
from bench.servers.cli_node import ROOT, CliNode

SMALL_MACHINE: Final = (  # as in docs/operators/running.md
    *("http.processes=1", "http.connections_max=1000", "http.event_streams_max=1000"),
    *("feed.cache_bytes=8388608", "feed.rows_bytes=16777216", "cluster.row_cache_bytes=33554432"),
    *("accounts.token_cache_entries=5000", "accounts.argon2_parallel_max=1"),
    *("limits.entries_max=20000", "media.workers=1"),
)
VISITED: Final = (*PAGES, *[HOME] * len(PAGES))
NODES: Final = REPLICAS + 1
WRITERS: Final = 40  # with conversations; the others write too
CLIENTS: Final = 16  # of each node, who connect again after each sample
SAMPLE_S: Final = 15.0  # of real time
MEMORY_GOAL: Final = at_most(5)


class Sample(NamedTuple):
    """The maxima over a site's nodes."""

    memory_mb: float
    open_files: float
    tasks: float
    journal_mb: float
    pause_ms: float

    @classmethod
    def of(cls, nodes: Sequence[CliNode]) -> Sample:
        return cls(*map(max, zip(*map(cls._of_node, nodes), strict=True)))

    @classmethod
    def _of_node(cls, node: CliNode) -> Sample:
        metrics = cli_node.metrics([node])
        return cls(
            memory_mb=resident_bytes(node.pid, excluded=node.data) / 1e6,
            open_files=len(list(Path(f"/proc/{node.pid}/fd").iterdir())),
            tasks=metrics["heliograph_tasks"],
            journal_mb=folder_bytes(node.data / "journal") / 1e6,
            pause_ms=1000 * metrics[LONGEST_PAUSE],
        )


def measure(run: Run) -> Iterator[Row]:
    folder = run.folder / "steady-state"
    shutil.rmtree(folder, ignore_errors=True)
    small = first_visits.data_set(run)
    large = small if run.quick else kept_data.generate(small.with_name(f"{FULL.users}-users"), FULL)
    with ExitStack() as stack:

        def start(data_set: Path, name: str, core: int | None) -> Site:
            writers = run.size(WRITERS, quick=WRITERS, tiny=4)
            people = community.create(ROOT, data_set, folder / f"{name}-content", writers, VISITED)
            return Site(stack, ROOT, people, folder / name, core=core, flags=SMALL_MACHINE)

        sites = [start(large, "single", SERVER_CORE)]
        if not run.tiny:
            sites.append(cluster := start(small, "cluster", None))
            cluster.grow(NODES)
            cluster.clock.slow_down(2 * cluster.clock.factor)  # the single node has half of the machine
        with ThreadPoolExecutor(len(sites)) as pool:
            for rows in pool.map(lambda site: list(_rows(run, site)), sites):
                yield from rows
    shutil.rmtree(folder)  # after a failure, the logs of the nodes stay


def _rows(run: Run, site: Site) -> Iterator[Row]:
    seconds, sample_s = run.size((2400.0, SAMPLE_S), quick=(240.0, SAMPLE_S), tiny=(0.4, 0.05))
    load = Round(sample_s / site.clock.factor, 0.0, CLIENTS, VISIT_OR_WRITE)
    elections = cli_node.metrics(site.nodes)[ELECTIONS]
    samples, successes, failures = [Sample.of(site.nodes)], 0, Counter[str]()
    ends = time.monotonic() + seconds
    while time.monotonic() < ends or len(samples) < 4:
        with site.clients(load) as clients:
            failures += clients.run(load.seconds).failures
        successes += clients.successes
        samples.append(Sample.of(site.nodes))
        print(len(site.nodes), successes, samples[-1], flush=True)
    name, quarter = first_visits.site_name(len(site.nodes)), len(samples) // 4
    peaks = [Sample(*map(max, zip(*samples[n * quarter :][:quarter], strict=True))) for n in range(4)]
    near = max(1, len(samples) // 20)
    middle, end = (
        median(each.memory_mb for each in part[-near:]) for part in (samples[: 2 * quarter], samples)
    )
    details = f"{samples[0].memory_mb:.0f}, {middle:.0f} and {end:.0f} MB; {successes:,} successes"
    details += "".join(f"; {code}: {count:,}" for code, count in failures.items())
    if site.clock.factor > 1:
        details += f"; {seconds / 60 / site.clock.factor:g} minutes by the nodes' slowed clocks"
    what = f"{name}: growth of memory in the second half of {seconds / 60:.0f} minutes"
    yield Row(run.benchmark, what, "%", max(0.0, 100 * (end / middle - 1)), MEMORY_GOAL, details)
    for what, field, unit in (("open files", 1, ""), ("tasks", 2, ""), ("journal", 3, "MB")):
        details = "the peaks of the quarters: " + ", ".join(f"{peak[field]:.0f}" for peak in peaks)
        yield Row(run.benchmark, f"… {what}", unit, peaks[-1][field], details=details)
    pause_ms = max(sample.pause_ms for sample in samples[1:])
    yield Row(run.benchmark, "… longest garbage collection", "ms", pause_ms, PAUSE_GOAL)
    if len(site.nodes) > 1:
        elections = cli_node.metrics(site.nodes)[ELECTIONS] - elections
        yield Row(run.benchmark, "… changes of leader", "", elections, at_most(0))

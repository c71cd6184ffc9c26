"""Measures the operations that concern every file of a site, with many tiny files and with a tenth of them.

restic is the baseline of backups, and rsync that of replacing a node. Both get only the files, not the rows.
"""

import os
import resource
import shutil
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import msgspec
import trio

from bench.cases.rebuild_node import transfer_rate
from bench.content import photo_files
from bench.content.bench_data import BLOBS_PER_MEDIUM, Manifest
from bench.measure import PeakMemory, cpu_seconds, resident_bytes
from bench.registry import Run
from bench.results import Row, at_least, at_most, skipped
from bench.servers import cli_node
from bench.servers.cluster import Cluster, ClusterNode
from node.membership import join_state
from node.runtime.settings_sources import load

SIZE_VARIABLE: Final = "MANY_FILES_PHOTOS"  # in the environment: another number of photos
BASELINE_PHOTOS_MAX: Final = 30_000  # with more, the baselines get the tenth, because they take minutes
PASSPHRASE: Final = "only for this benchmark"
POLL_INTERVAL_S: Final = 0.05
DELETIONS_AT_ONCE: Final = 32
JOIN_TIMEOUT_S: Final = 1800.0

START: Final = "a start, until all files are counted and compared with the rows"
COLLECTION: Final = "collecting the garbage"
CHECK: Final = "checking all files"
FIRST_BACKUP: Final = "a first backup"
UNCHANGED_BACKUP: Final = "an unchanged backup"
RESTORE: Final = "a restore"
REPLACEMENT: Final = "replacing one of three nodes"


@dataclass
class Cost:
    seconds: float = 0.0
    cpu_s: float = 0.0
    peak_bytes: int = 0

    def __str__(self) -> str:
        return f"{self.seconds:.1f} s, {self.cpu_s:.1f} s of CPU, {self.peak_bytes / 1e6:.0f} MB"


class FilesNode(ClusterNode):
    module = "bench.servers.files_node"


class Site:
    """A site in `folder`, on which the operations are measured in the order of the methods."""

    def __init__(self, folder: Path, photo_count: int) -> None:
        self.photo_count = photo_count
        self.file_count = photo_count * BLOBS_PER_MEDIUM
        self.costs: dict[str, Cost] = {}
        self.baselines: dict[str, Cost] = {}  # by the operation that is compared with them
        self.progress: list[tuple[float, dict[str, int]]] = []  # of the node that replaces another one
        self._folder = folder
        self._cluster = Cluster(folder, folder / "manifest")
        self._node = self._new_node("first")

    def start(self) -> None:
        """Measure the second start, because the first one builds the search index."""
        node = self._node
        (self._folder / "manifest").write_bytes(msgspec.msgpack.encode(Manifest()))
        photo_files.generate(node.data, self.photo_count)
        self._start(node)
        node.call("wait_until_indexed")
        node.process.stop()
        node.start_process()
        with self._measured(START, node):
            node.wait_until_started()
            counted = node.call("wait_until_files_are_known")
        _require("counted files", counted, self.file_count + photo_files.garbage_count(self.photo_count))

    def collect_and_check(self) -> None:
        with self._measured(COLLECTION, self._node):
            collected = self._node.call("collect_garbage")
        _require("collected files", collected, photo_files.garbage_count(self.photo_count))
        with self._measured(CHECK, self._node):
            scrubbed = self._node.call("scrub")
        _require("intact files", scrubbed["checked"] - scrubbed["damaged"], self.file_count)
        photo_files.require_photo_files(self._node.data / "blobs", self.photo_count)

    def back_up(self) -> None:
        destination = str(self._folder / "backups")
        for name, new_count in ((FIRST_BACKUP, self.file_count), (UNCHANGED_BACKUP, 0)):
            with self._measured(name, self._node):
                made = self._node.call("back_up", destination=destination, passphrase=PASSPHRASE)
            _require(
                f"all and new files of {name}",
                (made["blobs"], made["blobs_new"]),
                (self.file_count, new_count),
            )

    def restore(self) -> None:
        data, passphrase = self._folder / "restored", self._folder / "passphrase"
        passphrase.write_text(PASSPHRASE)
        words: list[str | Path] = [
            "backup",
            "restore",
            self._folder / "backups",
            "--data",
            data,
            "--passphrase-file",
            passphrase,
        ]
        self.costs[RESTORE] = self._run([*cli_node.program(cli_node.ROOT), *words])
        photo_files.require_photo_files(data / "blobs", self.photo_count)

    def run_baselines(self) -> None:
        blobs = self._node.data / "blobs"
        if shutil.which("restic"):
            restic: list[str | Path] = ["restic", "--quiet", "--repo", self._folder / "restic"]
            restic += ["--cache-dir", self._folder / "restic-cache"]
            restic += ["--password-file", self._folder / "passphrase"]
            self._run([*restic, "init"])
            for name in (FIRST_BACKUP, UNCHANGED_BACKUP):
                self.baselines[name] = self._run([*restic, "backup", blobs])
        if shutil.which("rsync"):
            script = 'rsync --archive "$1/" "$2" && sync --file-system "$2"'
            self.baselines[REPLACEMENT] = self._run(["sh", "-c", script, "sh", blobs, self._folder / "rsync"])

    def replace_node(self) -> None:
        """Let a third node join two others, as after a lost one was revoked. To save time, the second one
        starts with the restored files."""
        first, second, new = self._node, self._new_node("second"), self._new_node("new")
        first.call("found")
        self._start(second, first.call("invite"), self._folder / "restored/blobs")
        self._wait_for_data(second)
        self._cluster.wait_until_healthy()
        self._cluster.wait_until_indexed()
        os.sync()
        new.start_process(first.call("invite"))
        self._cluster.nodes.append(new)
        with self._measured(REPLACEMENT, new, first, second):
            new.wait_until_started()
            self.progress = self._wait_for_data(new)
        self._cluster.wait_until_healthy()
        first.process.send("compare_rows")
        photo_files.require_photo_files(new.data / "blobs", self.photo_count)
        rows = first.process.receive()
        _require("replicas", (rows["replicas"], rows["different"], rows["unheard"]), (3, [], []))

    def stop(self) -> None:
        self._cluster.stop()

    def _new_node(self, name: str) -> FilesNode:
        return FilesNode(self._folder / name, self._folder / "manifest")

    def _start(self, node: FilesNode, token: str = "", blobs: Path | None = None) -> None:
        """Start a node. A joining one gets the files in the folder `blobs`."""
        if blobs is not None:
            trio.run(_prepare_joining, node.data, token, blobs)
        node.start_process(token)
        self._cluster.nodes.append(node)
        node.wait_until_started()

    def _wait_for_data(self, node: FilesNode) -> list[tuple[float, dict[str, int]]]:
        """Return the node's progress at several times, until it has all rows and files."""
        progress: list[tuple[float, dict[str, int]]] = []
        deadline = time.monotonic() + JOIN_TIMEOUT_S
        while time.monotonic() < deadline:
            progress.append((time.monotonic(), latest := node.call("progress")))
            if latest["ready"] and latest["blobs"] >= self.file_count:
                return progress
            time.sleep(POLL_INTERVAL_S)
        raise RuntimeError(f"a new node is incomplete after {JOIN_TIMEOUT_S:.0f} s: {latest}")

    @contextmanager
    def _measured(self, name: str, *nodes: ClusterNode) -> Iterator[None]:
        """Note the CPU time of all these nodes, and the memory of the one with the most."""
        pids = [node.pid for node in nodes]
        began, used_s = time.monotonic(), cpu_seconds(pids)
        with ExitStack() as stack:
            peaks = [stack.enter_context(PeakMemory(pid, self._folder)) for pid in pids]
            yield
            cost = Cost(time.monotonic() - began, cpu_seconds(pids) - used_s)
            now_bytes = [resident_bytes(pid, self._folder) for pid in pids]
        cost.peak_bytes = max(*now_bytes, *(peak.bytes for peak in peaks))
        self.costs[name] = cost
        print(f"{self.photo_count} photos, {name}: {cost}", flush=True)

    def _run(self, command: Sequence[str | Path]) -> Cost:
        """Run a program, after the writes of earlier ones have reached the disk."""
        os.sync()
        began, before = time.monotonic(), resource.getrusage(resource.RUSAGE_CHILDREN)
        environment = cli_node.environment(cli_node.ROOT)
        with (
            subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL) as process,
            PeakMemory(process.pid, self._folder) as peak,
        ):
            if status := process.wait():
                raise RuntimeError(f"{command} exited with status {status}")
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        cpu_s = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
        return Cost(time.monotonic() - began, cpu_s, peak.bytes)


async def _prepare_joining(data: Path, token: str, blobs: Path) -> None:
    directory = await join_state.begin(data, token, load(flags=[], environment={}), time.time())
    assert directory is not None
    with directory:
        blobs.replace(directory.blobs)


def _require(what: str, actual: Any, expected: Any) -> None:
    if actual != expected:
        raise RuntimeError(f"{what}: {actual}, but {expected} were expected")


def measure(run: Run) -> Iterator[Row]:
    photo_count = int(os.environ.get(SIZE_VARIABLE, 0)) or run.size(100_000, quick=10_000, tiny=20)
    folder = run.folder / "many-files"
    has_baselines = photo_count <= BASELINE_PHOTOS_MAX
    # The large site is last and stays in the run's folder, because deleting it takes minutes.
    small_site = (
        None if run.tiny else _measure_site(folder, photo_count // 10, has_baselines=not has_baselines)
    )
    site = _measure_site(folder, photo_count, has_baselines=has_baselines)
    tenth = small_site or site
    for name, cost in site.costs.items():
        small = tenth.costs[name]
        yield Row(run.benchmark, name, "s", cost.seconds, details=f"{site.photo_count:,} photos: {cost}")
        yield from _baseline_rows(run.benchmark, name, site if has_baselines else tenth)
        if name == REPLACEMENT:
            yield _rate_of_rows(run.benchmark, site)
        details = f"{tenth.photo_count:,} photos: {small}"
        what = "… time relative to a tenth of the files"
        yield Row(run.benchmark, what, "×", cost.seconds / small.seconds, at_most(12), details)
        what = "… peak memory relative to a tenth of the files"
        yield Row(run.benchmark, what, "×", cost.peak_bytes / small.peak_bytes, at_most(1.3))


def _measure_site(folder: Path, photo_count: int, *, has_baselines: bool) -> Site:
    _delete(folder)
    folder.mkdir()
    site = Site(folder, photo_count)
    try:
        site.start()
        site.collect_and_check()
        site.back_up()
        site.restore()
        if has_baselines:
            site.run_baselines()
        site.replace_node()
    finally:
        site.stop()
    return site


def _delete(folder: Path) -> None:
    """Delete millions of files with several processes, because each may wait for the disk."""
    paths = list(folder.glob("*/*/*"))
    with ExitStack() as processes:
        for number in range(DELETIONS_AT_ONCE):
            processes.enter_context(subprocess.Popen(["rm", "-rf", *paths[number::DELETIONS_AT_ONCE]]))
    shutil.rmtree(folder, ignore_errors=True)


def _baseline_rows(benchmark: str, name: str, site: Site) -> Iterator[Row]:
    baseline = site.baselines.get(name)
    if name in (FIRST_BACKUP, UNCHANGED_BACKUP):
        what, goal = "… CPU time relative to restic", at_most(2 if name == FIRST_BACKUP else 1)
        if baseline is None:
            yield skipped(benchmark, what, "restic is not installed", "×", goal)
        else:
            ratio = site.costs[name].cpu_s / baseline.cpu_s
            details = f"{site.file_count:,} files; restic, without the rows: {baseline}"
            yield Row(benchmark, what, "×", ratio, goal, details)
    elif name == REPLACEMENT:
        what, goal = "… time for its files relative to rsync and sync", at_most(3)
        if baseline is None:
            yield skipped(benchmark, what, "rsync is not installed", "×", goal)
        else:
            rate = transfer_rate([(at, state["blob_bytes"]) for at, state in site.progress])
            seconds = site.file_count * photo_files.FILE_BYTES / 1e6 / rate
            details = (
                f"{site.file_count:,} files: {seconds:.1f} s, first to last; rsync: {baseline.seconds:.1f} s"
            )
            yield Row(benchmark, what, "×", seconds / baseline.seconds, goal, details)


def _rate_of_rows(benchmark: str, site: Site) -> Row:
    what, goal, (_, last) = "… rows", at_least(20), site.progress[-1]
    if not last["states"]:
        return skipped(benchmark, what, "short logs were sent instead of snapshots", "MB/s", goal)
    rate = transfer_rate([(at, state["state_bytes"]) for at, state in site.progress])
    details = (
        f"{last['state_bytes'] / 1e6:.0f} MB, {last['states']} partitions, from the first to the last byte"
    )
    return Row(benchmark, what, "MB/s", rate, goal, details)

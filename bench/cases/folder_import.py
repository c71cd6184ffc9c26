"""Imports folders of photographs with `heliograph album import`: the CPU time for a photo compared with
libvips, what readers notice, and the memory of a node that is set up for a small machine."""

import resource
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from bench.cases.archives import FLAGS, READERS, Feeds, Person, quiet_feeds
from bench.cases.writes.steady_state import SMALL_MACHINE
from bench.comparison import finish_start
from bench.content import bench_data
from bench.content.pictures import CAMERA, TINY_CAMERA, numbered, photograph_of
from bench.measure import PeakMemory
from bench.registry import Run
from bench.results import Row, at_most
from bench.servers import cli_node, single_node
from bench.servers.in_process import copied_data

PHOTOS: Final = 150  # of one import; a worker that is replaced after 200 would take its CPU time with it
PHOTOS_EACH: Final = 50  # in a folder
LARGE_CAMERA: Final = (6000, 4000)
ARCHIVE_PHOTOS: Final = 100_000


def measure(run: Run) -> list[Row]:
    folder = run.folder / "folder-import"
    shutil.rmtree(folder, ignore_errors=True)
    try:
        return [*_speed(run, folder), _memory(run, folder)]
    finally:
        shutil.rmtree(folder)


def write_tree(root: Path, photo: bytes, numbers: range) -> str:
    for number in numbers:
        path = root / f"roll {number // PHOTOS_EACH}" / f"IMG_{number}.jpg"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(numbered(photo, number))
    return str(root)


def _photo(run: Run, size_bytes: int, size: tuple[int, int]) -> bytes:
    return photograph_of(200_000, TINY_CAMERA) if run.tiny else photograph_of(size_bytes, size)


def _speed(run: Run, folder: Path) -> list[Row]:
    manifest, count = bench_data.ensure(run), run.size(PHOTOS, quick=40, tiny=3)
    photo = _photo(run, 5_000_000, CAMERA)
    first, second = (
        write_tree(folder / str(start), photo, range(start, start + count)) for start in (0, count)
    )
    with copied_data(run) as data, single_node.running(data, flags=FLAGS) as node:
        finish_start(run, node.pid)
        tokens, person = (
            single_node.tokens(data, manifest.members[:READERS]),
            Person(node.port, folder / "home"),
        )
        vips_ms = _vips_ms(sorted(Path(first).rglob("*.jpg"))[:20], folder)
        alone = person.type("album", "import", first, node=node.pid)
        quiet = quiet_feeds(run, node.port, tokens)
        with Feeds(node.port, tokens) as busy:
            person.type("album", "import", second)
    ours_ms, each_s = 1000 * alone.node_cpu_s / count, alone.seconds / count
    feeds = f"{quiet.p99_ms:.1f} and {busy.p99_ms:.1f} ms, {len(busy.times_ms):,} requests"
    speed = f"from {count} photos, at {1 / each_s:.1f} a second; CPU time for each: node and workers "
    speed += f"{ours_ms:.0f} ms, command {1000 * alone.cpu_s / count:.0f} ms"
    name, slower = f"time for {ARCHIVE_PHOTOS:,} photos of 12 megapixels and 5 MB", busy.p99_ms / quiet.p99_ms
    rows = [
        Row(run.benchmark, name, "h", ARCHIVE_PHOTOS * each_s / 3600, details=speed),
        Row(run.benchmark, "feed page p99 relative to before", "×", slower, at_most(3), feeds),
    ]
    if vips_ms:
        name = "CPU time for a photo, node and workers, relative to `vipsthumbnail`"
        details = f"{vips_ms:.0f} ms for a JPEG of 1920 pixels and a thumbnail"
        rows.append(Row(run.benchmark, name, "×", ours_ms / vips_ms, at_most(0.8), details))
    return rows


def _vips_ms(photos: list[Path], folder: Path) -> float:
    """Return the CPU time for a photo, or 0 if the program is missing. It starts once for each size."""
    if shutil.which("vipsthumbnail") is None:
        return 0.0
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    for size in ("1920", "320"):
        subprocess.run(["vipsthumbnail", *photos, "--size", size, "-o", folder / "small.jpg"], check=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return 1000 * (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime) / len(photos)


def _memory(run: Run, folder: Path) -> Row:
    count, data, passphrase = run.size(PHOTOS, quick=20, tiny=2), folder / "data", folder / "passphrase"
    tree = write_tree(folder / "large", _photo(run, 12_000_000, LARGE_CAMERA), range(count))
    passphrase.write_text("three quiet herons\n")
    with (
        cli_node.running(cli_node.ROOT, data, flags=(*FLAGS, *SMALL_MACHINE)) as node,
        PeakMemory(node.pid, data, with_workers=True) as memory,
        ThreadPoolExecutor(1) as thread,
    ):
        importing, backups = (
            thread.submit(Person(node.port, folder / "other").type, "album", "import", tree),
            0,
        )
        while not (backups and importing.done()):
            node.command("backup", "create", str(folder / "backups"), "--passphrase-file", str(passphrase))
            backups += 1
        importing.result()
    name = "memory of node and workers with the settings for 1 GiB, with photos of 24 megapixels and backups"
    return Row(
        run.benchmark, name, "MB", memory.bytes / 1e6, at_most(700), f"{count} photos, {backups} backups"
    )

"""Imports photographs and exports them again with the command line, and compares both with `cp -r` of the
same files. Meanwhile somebody reads feeds. The variants of imported photos are made later, so not here.

    python -m bench.cases.archives PHOTOS FOLDER      # FOLDER has the data of `python -m bench --folder
    FOLDER`
"""

import http.client
import os
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from bench.comparison import finish_start
from bench.content import bench_data
from bench.content.api_content import call
from bench.content.pictures import photograph_of
from bench.measure import CpuMeter, PeakMemory, percentile
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers import single_node
from bench.servers.cli_node import ROOT, environment, program
from bench.servers.in_process import copied_data

PHOTOS: Final = 3_000
QUICK_PHOTOS: Final = 300
PHOTO_BYTES: Final = 3 << 20
PHOTO_SIZE: Final = (3000, 2250)
POSTS_EACH: Final = 5  # photos of an album
DOCUMENT: Final = "content/posts_1.json"
FEEDS_EVERY_S: Final = 0.01  # so that the p99 of a short import is not just its slowest page
READERS: Final = 200
FIRST_S: Final = 1_500_000_000  # when the first photo was posted
FLAGS: Final = ("limits.imports_count=1000000000",)
PASSWORD: Final = "three quiet herons"


def measure(run: Run) -> list[Row]:
    return compare(run, run.size(PHOTOS, quick=QUICK_PHOTOS))


def compare(run: Run, photos: int) -> list[Row]:
    manifest = bench_data.ensure(run)
    folder = run.folder / "archives"
    shutil.rmtree(folder, ignore_errors=True)
    source = folder / "source"
    write_archive(source, photos)
    try:
        with copied_data(run) as data, single_node.running(data, flags=FLAGS, leaves_imported=True) as node:
            finish_start(run, node.pid)
            tokens = single_node.tokens(data, manifest.members[:READERS])
            person = Person(node.port, folder / "home")
            quiet = quiet_feeds(run, node.port, tokens)
            copy_s = _copy(source, folder / "copy")
            synced_s = _copy(source, folder / "copy", is_synced=True)
            with Feeds(node.port, tokens) as importing, PeakMemory(node.pid, data) as memory:
                imported = person.type("import", str(source), "--json", node=node.pid)
            with Feeds(node.port, tokens) as exporting, PeakMemory(node.pid, data) as later_memory:
                target = folder / "archive.zip"
                exported = person.type("export", "--output", str(target), node=node.pid)
            again_s = _copy(source, folder / "copy")
    finally:
        shutil.rmtree(folder)
    return [
        _synced(run, photos, synced_s, imported),
        _rate(run, "import", photos, copy_s, imported),
        _rate(run, "export", photos, again_s, exported),
        *_memory(run, "import", memory.bytes, imported),
        *_memory(run, "export", later_memory.bytes, exported),
        _feeds(run, "import", quiet, importing),
        _feeds(run, "export", quiet, exporting),
    ]


class Done(msgspec.Struct, frozen=True):
    """What a command took."""

    seconds: float
    memory: int  # the maximum, in bytes
    cpu_s: float
    node_cpu_s: float


def _rate(run: Run, what: str, photos: int, copy_s: float, done: Done) -> Row:
    speed, copy_speed = (photos * PHOTO_BYTES / 1e6 / seconds for seconds in (done.seconds, copy_s))
    details = f"{speed:.0f} and {copy_speed:.0f} MB/s; CPU time for a photo: node "
    details += f"{1000 * done.node_cpu_s / photos:.1f} ms, command {1000 * done.cpu_s / photos:.1f} ms"
    name = f"{what} of {photos:,} photos of 3 MB: rate relative to `cp -r`"
    return Row(run.benchmark, name, "×", copy_s / done.seconds, at_least(0.5), details)


def _synced(run: Run, photos: int, copy_s: float, done: Done) -> Row:
    """An import is durable at its end, so the disk limits it; a copy is not, until it is larger than what the
    system keeps in memory."""
    name = "import: rate relative to `cp -r` followed by `sync -f`"
    details = f"the copy reaches {photos * PHOTO_BYTES / 1e6 / copy_s:.0f} MB/s"
    return Row(run.benchmark, name, "×", copy_s / done.seconds, at_least(0.5), details)


def _memory(run: Run, what: str, node: int, done: Done) -> list[Row]:
    return [
        Row(run.benchmark, f"{what}: resident memory of the node", "MB", node / 1e6, at_most(200)),
        Row(run.benchmark, f"{what}: resident memory of the command", "MB", done.memory / 1e6, at_most(200)),
    ]


def _feeds(run: Run, what: str, quiet: Feeds, busy: Feeds) -> Row:
    before, during = quiet.p99_ms, busy.p99_ms
    details = f"{before:.1f} and {during:.1f} ms, {len(busy.times_ms):,} requests"
    return Row(
        run.benchmark, f"{what}: feed page p99 relative to before", "×", during / before, at_most(2), details
    )


def quiet_feeds(run: Run, port: int, tokens: Sequence[str]) -> Feeds:
    """Read feeds while nothing else happens. The first pages of each reader take longer, and do not count."""
    for token in (*tokens, *tokens):
        call(port, "GET", "/v1/feed", token)
    with Feeds(port, tokens) as quiet:
        time.sleep(run.size(10.0, quick=5.0))
    return quiet


class Person:
    """Somebody at a terminal, who has signed up with the command of the version in `tree`."""

    def __init__(self, port: int, home: Path, tree: Path = ROOT) -> None:
        variables = {"HELIOGRAPH_URL": f"http://127.0.0.1:{port}", "HELIOGRAPH_HOME": str(home)}
        self._environment = {**environment(tree), **variables}
        self._tree = tree
        self.type("login", "importer", "--sign-up", "--password-stdin", stdin=PASSWORD + "\n")

    def type(self, *words: str, stdin: str = "", node: int | None = None) -> Done:
        """Run a command. `node`: the process whose CPU time counts, too. Raises RuntimeError."""
        meter = CpuMeter([node] if node else [])
        began = time.monotonic()
        process = subprocess.Popen(
            [*program(self._tree), *words], cwd=self._tree,
            env=self._environment, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True,
        )  # fmt: skip
        assert process.stdin is not None
        process.stdin.write(stdin)
        process.stdin.close()
        with PeakMemory(process.pid, Path("/nothing")) as memory:
            _, status, usage = os.wait4(process.pid, 0)
        if status:
            code = os.waitstatus_to_exitcode(status)
            raise RuntimeError(f"heliograph {words[0]} exited with status {code}")
        seconds = time.monotonic() - began
        return Done(seconds, memory.bytes, usage.ru_utime + usage.ru_stime, meter.lap())


class Feeds:
    """Reads feed pages of several people while the block runs."""

    def __init__(self, port: int, tokens: Sequence[str]) -> None:
        self.times_ms: list[float] = []
        self._port = port
        self._tokens = tokens
        self._finished = threading.Event()
        self._thread = threading.Thread(target=self._read)

    @property
    def p99_ms(self) -> float:
        return percentile(self.times_ms, 99)

    def __enter__(self) -> Feeds:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._finished.set()
        self._thread.join()

    def _read(self) -> None:
        connection = http.client.HTTPConnection("127.0.0.1", self._port, timeout=60)
        while not self._finished.wait(FEEDS_EVERY_S):
            token = self._tokens[len(self.times_ms) % len(self._tokens)]
            began = time.perf_counter()
            connection.request("GET", "/v1/feed", headers={"Authorization": f"Bearer {token}"})
            response = connection.getresponse()
            response.read()
            if response.status != 200:
                raise RuntimeError(f"the feed has status {response.status}")
            self.times_ms.append((time.perf_counter() - began) * 1000)


def write_archive(folder: Path, photos: int) -> None:
    """An archive such as Instagram's with different photos, as a folder."""
    photo = photograph_of(PHOTO_BYTES, PHOTO_SIZE)
    at = photo.index(b"\xff\xfe") + 4
    media = []
    for number in range(photos):
        path = f"media/posts/{number // 1000:06}/{number}.jpg"
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_bytes(photo[:at] + b"%08d" % number + photo[at + 8 :])
        media.append({"uri": path, "creation_timestamp": FIRST_S + 1000 * number, "title": f"Photo {number}"})
    posts = [{"media": media[first : first + POSTS_EACH]} for first in range(0, photos, POSTS_EACH)]
    (folder / DOCUMENT).parent.mkdir()
    (folder / DOCUMENT).write_bytes(msgspec.json.encode(posts))
    profile = {"profile_user": [{"string_map_data": {"Private Account": {"value": "False"}}}]}
    (folder / "personal_information.json").write_bytes(msgspec.json.encode(profile))


def _copy(source: Path, target: Path, *, is_synced: bool = False) -> float:
    """Copy the files, delete the copy, and return the seconds without the deletion."""
    began = time.monotonic()
    subprocess.run(["cp", "-r", source, target], check=True)
    if is_synced:
        subprocess.run(["sync", "-f", target], check=True)
    seconds = time.monotonic() - began
    shutil.rmtree(target)
    return seconds


if __name__ == "__main__":
    run_here = Run("archives", Path(sys.argv[2]).resolve(), True)
    for row in compare(run_here, int(sys.argv[1])):
        print(row.what, row.value_text, row.details, row.verdict.value)

"""Upgrades a tenth of the old site while its members use it, and times the filling of the new indexes.

The other version's state machine stores the site. Its node is then stopped, and this version starts on the
same data and port. Clients retry until it serves.
"""

import http.client
import random
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any, Final

import msgspec

from bench.cases.visits.kept_site import READY_TIMEOUT_S, has_index, wait_until_ready
from bench.content.api_content import call
from bench.content.old_site import OldManifest
from bench.measure import percentile
from bench.results import Row, at_most
from bench.servers import cli_node, single_node
from bench.servers.cli_node import ROOT, CliNode
from bench.versions.checkouts import Versions
from node.features.albums.name_commands import NAMES_FILL
from node.features.albums.shelf_commands import are_shelves_filled
from node.features.booking.agenda_commands import are_agendas_complete
from node.features.contests.award_commands import AWARDS_FILL
from node.features.library.index_commands import LIBRARIES_FILL
from node.social.index_fills import IndexFill
from node.social.library_rows import LIBRARIES, Library, LibraryKey
from node.social.reaction_spans import REACTIONS_FILL
from storage.directory import PARTITION_COUNT
from storage.rows import Reader
from storage.shard import ReadOnlyShard, Snapshot, size_with_growth

GENERATE: Final = """
import sys, trio
from pathlib import Path
from bench.cases.visits import kept_data
from bench.content import old_site
scale = old_site.OldScale().divided(int(sys.argv[2]), terms=int(sys.argv[3]))
kept_data.keep(Path(sys.argv[1]), lambda node: trio.run(old_site.generate, node, scale))
"""
CLIENTS: Final = 4
PAGES: Final = ("/v1/feed", "/v1/feed", "/v1/notifications", "/v1/albums")  # between two comments
PAUSE_S: Final = 0.04  # of a client after each request
POLL_INTERVAL_S: Final = 0.25


class Members:
    """Clients that read pages and write comments until `stop` is set."""

    def __init__(self, node: CliNode, manifest: OldManifest) -> None:
        self.port, self.stop = node.port, threading.Event()
        self.tokens = single_node.tokens(node.data, manifest.members)
        self.pages: list[tuple[float, float]] = []  # when each began, and its seconds
        self.comments: set[tuple[int, str]] = set()  # acknowledged ones, by their post and id
        self._posts = [post.post for post in manifest.posts]

    def run(self) -> None:
        while not self.stop.is_set():
            token, post = random.choice(self.tokens), random.choice(self._posts)
            for path in PAGES:
                began = time.monotonic()
                if self._call("GET", path, token):
                    self.pages.append((began, time.monotonic() - began))
                time.sleep(PAUSE_S)
            if comment := self._call("POST", f"/v1/posts/{post}/comments", token, b'{"text": "Nice"}'):
                self.comments.add((post, comment["id"]))

    def latencies_ms(self, since: float, until: float) -> list[float]:
        return [1000 * seconds for began, seconds in self.pages if since <= began < until]

    def lost_comments(self) -> set[tuple[int, str]]:
        lost = set(self.comments)
        for post in {post for post, _ in lost}:
            path, cursor = f"/v1/posts/{post}/comments?limit=50", ""
            while cursor is not None:
                page = call(self.port, "GET", path + (cursor and f"&cursor={cursor}"), self.tokens[0])
                lost -= {(post, comment["id"]) for comment in page["comments"]}
                cursor = page["next_cursor"]
        return lost

    def _call(self, method: str, path: str, token: str, body: bytes = b"") -> Any:
        """Return None while no node serves. Raises RuntimeError for any other failure."""
        try:
            return call(self.port, method, path, token, body)
        except (OSError, http.client.HTTPException):
            return None
        except RuntimeError as error:
            if f"{path}: 503" not in str(error):
                raise
            return None


def upgrade(versions: Versions) -> Iterator[Row]:
    run, (other, this), site = versions.run, versions.trees, _generate(versions)
    manifest = msgspec.msgpack.decode((site / "manifest").read_bytes(), type=OldManifest)
    data = versions.copy(site / "node")
    with ThreadPoolExecutor(CLIENTS) as pool, ExitStack() as running, ExitStack() as load:
        wait_until_ready([node := running.enter_context(cli_node.running(other, data))])
        members, began = Members(node, manifest), time.monotonic()
        load.callback(members.stop.set)
        clients = [pool.submit(members.run) for _ in range(CLIENTS)]
        time.sleep(run.size(20.0, quick=5.0))
        stopped = time.monotonic()
        running.close()
        node = running.enter_context(cli_node.running(this, data, words=("--http", f"127.0.0.1:{node.port}")))
        started = time.monotonic()
        filled_s = _seconds_until_filled(node, manifest)
        load.close()
        for client in clients:
            client.result()
        lost = members.lost_comments()
    yield Row(run.benchmark, "upgrade of a tenth of the old site: no node serves", "s", started - stopped)
    for name, seconds in filled_s.items():
        yield Row(run.benchmark, f"… from the start until the index of {name} is complete", "s", seconds)
    before, during = members.latencies_ms(began, stopped), members.latencies_ms(started, time.monotonic())
    details = f"{len(during):,} pages; {percentile(before, 99):.0f} ms before the upgrade"
    yield Row(run.benchmark, "… p99 of pages meanwhile", "ms", percentile(during, 99), details=details)
    details = f"of {len(members.comments):,}"
    yield Row(run.benchmark, "… acknowledged comments that are lost", "", len(lost), at_most(0), details)


def _generate(versions: Versions) -> Path:
    """Run this version's generator with all other packages of the other version."""
    other, folder = versions.trees[0], versions.new_folder("old-site")
    folder.mkdir()
    (folder / "bench").symlink_to(ROOT / "bench")
    scale = versions.run.size(("10", "10"), quick=("10", "10"), tiny=("100", "3"))
    command = [cli_node.python_of(other), "-c", GENERATE, str(folder / "site"), *scale]
    subprocess.run(command, cwd=folder, env=cli_node.environment(other), check=True)
    return folder / "site"


def _seconds_until_filled(node: CliNode, manifest: OldManifest) -> dict[str, float]:
    photographer, began = LibraryKey(manifest.staff["photographer"].user), time.monotonic()
    unfilled: dict[str, Callable[[Reader], bool]] = {
        "the search": lambda _: has_index(node),
        "reactions": _everywhere(REACTIONS_FILL),
        "albums": are_shelves_filled,
        "events": are_agendas_complete,
        "awards": _everywhere(AWARDS_FILL),
        "file names": _everywhere(NAMES_FILL),
        "libraries": lambda rows: (
            _everywhere(LIBRARIES_FILL)(rows)
            and not (LIBRARIES.get(rows, photographer) or Library()).is_updating
        ),
    }
    seconds = dict.fromkeys(unfilled, 0.0)
    with _shards(node.data) as shards:
        while unfilled:
            time.sleep(POLL_INTERVAL_S)
            if (elapsed_s := time.monotonic() - began) > READY_TIMEOUT_S:
                raise RuntimeError(f"these indexes are not complete: {', '.join(unfilled)}")
            seconds |= dict.fromkeys(unfilled, elapsed_s)
            with Snapshot(shards) as rows:
                unfilled = {name: is_filled for name, is_filled in unfilled.items() if not is_filled(rows)}
    return seconds


def _everywhere(fill: IndexFill) -> Callable[[Reader], bool]:
    return lambda rows: all(fill.is_complete(rows, partition) for partition in range(PARTITION_COUNT))


@contextmanager
def _shards(data: Path) -> Iterator[list[ReadOnlyShard]]:
    with ExitStack() as stack:
        paths = sorted((data / "shards").glob("[0-9][0-9]"))
        yield [stack.enter_context(closing(ReadOnlyShard(path, size_with_growth(path)))) for path in paths]

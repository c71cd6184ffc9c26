"""Compares this version with that of another checkout, in alternating rounds.

The other version creates the content through its API. This version runs on a copy of the data directory, so
both serve the same pages to the same readers.
"""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Final

from bench.cases.serve_media import publish
from bench.clients.load import Load, request
from bench.clients.load import run as run_load
from bench.comparison import compare
from bench.content import api_content
from bench.content.api_content import Content
from bench.content.pictures import photograph
from bench.machine import SERVER_CORE
from bench.registry import Run
from bench.results import Row
from bench.servers import cli_node
from bench.servers.cli_node import ROOT, CliNode

IMAGE_SIZE: Final = (2400, 1800)  # of the photo whose variant is served
OTHER: Final = "the other version"
MIXED_CONNECTIONS: Final = 32
FEED: Final = "/v1/feed?limit=20"
LAST_FLAGS: Final = ("cluster.weight=1",)  # of 100
MIX: Final = ("feed",) * 18 + ("image",) * 2 + ("like",)  # the mixed load without photos
MIX_TURNS: Final = 800  # of the mix in a round, more than it needs; twice the number of posts


def measure(run: Run) -> list[Row]:
    assert run.against is not None
    if not (run.against / "cli" / "main.py").is_file():  # Python would find this version instead
        raise FileNotFoundError(f"{run.against} is not a checkout of Heliograph")
    folder = run.folder / "against"
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir()
    with cli_node.running(run.against, folder / "other") as node:
        content = api_content.create(node.port)
        image = publish(node.port, content.tokens[0], photograph(IMAGE_SIZE))["variant"]
    for copy in ("this", "other-cluster", "this-cluster"):
        shutil.copytree(folder / "other", folder / copy)
    feeds = _feeds(content)
    with _both(run, SERVER_CORE) as (other, this):
        cookies = [("cookie", f"heliograph-session={token}~") for token in content.tokens]
        pages = [request("GET", "/", [cookie, ("accept-encoding", "gzip")]) for cookie in cookies]
        images = [request("GET", image)]
        size = run_load(Load(this.port, images, 1, 0.1)).require().body_bytes
        rows = [
            compare(run, "feed page as JSON, one core", (OTHER, other), this, lambda _: feeds),
            compare(run, "feed page as compressed HTML, one core", (OTHER, other), this, lambda _: pages),
            compare(run, f"image of {size / 1000:.0f} KB, one core", (OTHER, other), this, lambda _: images),
        ]
    with _both(run, None) as (other, this):
        what = "mixed load without photos, all cores"
        mix = partial(_mix, content, image)
        rows.append(compare(run, what, (OTHER, other), this, mix, MIXED_CONNECTIONS))
    with (
        _follower(run.against, folder / "other-cluster") as other,
        _follower(ROOT, folder / "this-cluster") as this,
    ):
        what = "feed page as JSON from a follower in a cluster of three, one core"
        rows.append(compare(run, what, (OTHER, other), this, lambda _: feeds))
    return rows


@contextmanager
def _both(run: Run, core: int | None) -> Iterator[tuple[CliNode, CliNode]]:
    """Run a node of the other version and one of this version."""
    assert run.against is not None
    folder = run.folder / "against"
    with (
        cli_node.running(run.against, folder / "other", core) as other,
        cli_node.running(ROOT, folder / "this", core) as this,
    ):
        yield other, this


@contextmanager
def _follower(tree: Path, data: Path) -> Iterator[CliNode]:
    """Run three nodes. Yields the last one, whose weight is too low to lead more than a few partitions."""
    joining = [data.with_name(f"{data.name}-{number}") for number in (2, 3)]
    with cli_node.cluster(tree, data, joining, SERVER_CORE, LAST_FLAGS) as nodes:
        yield nodes[-1]


def _feeds(content: Content) -> list[bytes]:
    return [request("GET", FEED, [("authorization", f"Bearer {token}")]) for token in content.tokens]


def _mix(content: Content, image: str, number: int) -> list[bytes]:
    """Return the requests of a round. Each like is a new one: reader and post are never the same twice."""
    feeds, picture = _feeds(content), request("GET", image)
    requests: list[bytes] = []
    for turn in range(MIX_TURNS):
        again, post = divmod(turn, len(content.posts))
        reader = content.tokens[(post + again + 2 * number) % len(content.tokens)]
        like = request(
            "POST", f"/v1/posts/{content.posts[post]}/like", [("authorization", f"Bearer {reader}")]
        )
        for place, kind in enumerate(MIX):
            feed = feeds[(turn * len(MIX) + place) % len(feeds)]
            requests.append({"feed": feed, "image": picture, "like": like}[kind])
    return requests

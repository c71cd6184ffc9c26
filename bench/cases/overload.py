"""Overload: the share of its sustained rate that a node completes when it is offered five times as much.

For each kind of load, a closed loop first finds the sustained rate. Then clients send requests at five times
that rate, without waiting for earlier answers, and give up after a second or two. A node that works for
clients that have left completes much less than it can; one that rejects requests early completes nearly
as much.
"""

import json
import tempfile
import time
from io import BytesIO
from pathlib import Path
from typing import Final

import httpx
import msgspec
from PIL import Image

from bench.clients import impatient
from bench.clients.impatient import ImpatientLoad
from bench.clients.load import Load, request
from bench.clients.load import run as run_load
from bench.registry import Run
from bench.results import Row, at_least
from bench.servers import single_node

TIMES: Final = 5
SHARE_MIN: Final = 0.8
WORKERS: Final = 32
POSTS: Final = 20
SERVER_CORE: Final = 0


class Kind(msgspec.Struct, frozen=True):
    """One kind of load."""

    name: str
    request: bytes
    status: int  # of a successful response
    keeps: bool  # clients use connections again
    patience_s: float
    processes: int = 1


def measure(run: Run) -> list[Row]:
    seconds = run.size(10.0, quick=4.0)
    with (
        tempfile.TemporaryDirectory(dir=run.folder) as folder,
        single_node.running(Path(folder) / "node", SERVER_CORE) as node,
    ):
        feed, comment = make_requests(f"http://127.0.0.1:{node.port}")
        kinds = (
            Kind("feeds, kept connections", feed, 200, keeps=True, patience_s=2),
            Kind("feeds, new connections, 2 clients", feed, 200, keeps=False, patience_s=1, processes=2),
            Kind("comments, kept connections", comment, 201, keeps=True, patience_s=2),
        )
        return [_measure_kind(run, node.port, kind, seconds) for kind in kinds]


def _measure_kind(run: Run, port: int, kind: Kind, seconds: float) -> Row:
    sustained = run_load(Load(port, [kind.request], WORKERS, seconds)).require(kind.status).rate
    load = ImpatientLoad(port, kind.request, sustained * TIMES, seconds, kind.patience_s, kind.keeps)
    served = impatient.run(load, kind.processes)
    time.sleep(kind.patience_s)  # the node still finds connections of clients that have left
    completed = served.rate(kind.status)
    details = (
        f"{completed:,.0f} of {sustained:,.0f}/s; {served.statuses.get(503, 0):,} rejected, "
        f"{served.with_retry_after:,} with Retry-After; "
        f"{served.unanswered:,} of {served.offered:,} not answered"
    )
    what = f"completed at {TIMES} times the sustained rate: {kind.name}"
    return Row(run.benchmark, what, "×", completed / sustained, at_least(SHARE_MIN), details)


def make_requests(url: str) -> tuple[bytes, bytes]:
    """Return a request for a feed page of POSTS posts, which this creates, and one that adds a comment."""
    with httpx.Client(base_url=url, timeout=60, trust_env=False) as client:
        people = [
            client.post("/v1/users", json={"username": name, "password": "correct horse battery"}).json()
            for name in ("author", "reader")
        ]
        author, reader = ({"Authorization": f"Bearer {person['access_token']}"} for person in people)
        client.post("/v1/follows", json={"followed_id": people[0]["user"]["id"]}, headers=reader)
        for number in range(POSTS):
            out = BytesIO()
            Image.new("RGB", (64, 48), (number * 9, 90, 120)).save(out, "JPEG")
            files = {"photo": ("photo.jpg", out.getvalue(), "image/jpeg")}
            client.post("/v1/photos", files=files, headers=author).raise_for_status()
        path = f"/v1/feed?limit={POSTS}"
        while len(posts := client.get(path, headers=reader).json()["posts"]) < POSTS:
            time.sleep(0.05)
    headers = list(reader.items())
    text = json.dumps({"text": "What a light. " * 10}).encode()
    comment = request(
        "POST", f"/v1/posts/{posts[0]['id']}/comments", [*headers, ("content-type", "application/json")], text
    )
    return request("GET", path, headers), comment

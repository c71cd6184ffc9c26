"""Overload: the share of its sustained rate that a node completes when it is offered five times as much.

For each kind of load, a closed loop first finds the sustained rate over HTTP/2 with TLS. Then clients send
requests at five times that rate, without waiting for earlier answers, and give up after a second or two. A
node that works for clients that have left completes much less than it can; one that rejects requests early
completes nearly as much.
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
from bench.clients.connections import tls_context
from bench.clients.impatient import ImpatientLoad
from bench.clients.load import Load, request
from bench.clients.load import run as run_load
from bench.comparison import settle
from bench.machine import SERVER_CORE
from bench.registry import Run
from bench.results import Row, at_least
from bench.servers import single_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.server_process import ServerProcess

TIMES: Final = 5
SHARE_MIN: Final = 0.8
OFFERED_SHARE_MIN: Final = 0.9  # of the intended rate; with a slower client, the goal cannot be met
WORKERS: Final = 32
POSTS: Final = 20
AT_ONCE_MAX: Final = 4000  # requests of all clients; more than a node lets wait
STREAMS: Final = 50  # of a connection that many users share, as that of a proxy


class Kind(msgspec.Struct, frozen=True):
    """One kind of load."""

    name: str
    request: bytes
    status: int  # of a successful response
    keeps: bool  # clients use connections again
    patience_s: float
    streams: int = 1  # requests at once on a connection


def measure(run: Run) -> list[Row]:
    flags = tls_flags(write_certificate(run.folder))
    with (
        tempfile.TemporaryDirectory(dir=run.folder) as folder,
        single_node.running(Path(folder) / "node", SERVER_CORE, flags) as node,
    ):
        feed, comment = make_requests(f"https://127.0.0.1:{node.port}", run.size(POSTS, quick=POSTS))
        kinds = (
            Kind("feeds, kept connections", feed, 200, keeps=True, patience_s=2),
            Kind(f"feeds, {STREAMS} streams each", feed, 200, keeps=True, patience_s=2, streams=STREAMS),
            Kind("feeds, new connections", feed, 200, keeps=False, patience_s=1),
            Kind("comments, kept connections", comment, 201, keeps=True, patience_s=2),
        )
        return [_measure_kind(run, node, kind) for kind in kinds]


def _measure_kind(run: Run, node: ServerProcess, kind: Kind) -> Row:
    seconds, at_once = run.size((10.0, AT_ONCE_MAX), quick=(4.0, AT_ONCE_MAX), tiny=(0.1, 2 * STREAMS))
    settle(node.pid)  # it still finds connections of clients that have left
    closed = Load(node.port, [kind.request], WORKERS, seconds, protocol="h2", keeps=kind.keeps)
    sustained = run_load(closed).require(kind.status).rate
    load = ImpatientLoad(
        node.port, "h2", kind.request, sustained * TIMES, seconds, kind.patience_s,
        at_once // kind.streams, kind.streams, kind.keeps,
    )  # fmt: skip
    served = impatient.run(load)
    completed = served.rate(kind.status)
    details = (
        f"{completed:,.0f} of {sustained:,.0f}/s; {served.statuses.get(503, 0):,} rejected, "
        f"{served.with_retry_after:,} with Retry-After; {served.unanswered:,} of {served.offered:,} not "
        f"answered; the client reached {served.offered_rate / sustained:.1f} times the rate"
    )
    what = f"completed at {TIMES} times the sustained rate, HTTP/2 with TLS: {kind.name}"
    is_too_easy = served.offered_rate < OFFERED_SHARE_MIN * load.rate and completed >= SHARE_MIN * sustained
    goal = None if is_too_easy else at_least(SHARE_MIN)
    return Row(run.benchmark, what, "×", completed / sustained, goal, details)


def make_requests(url: str, count: int) -> tuple[bytes, bytes]:
    """Return a request for a feed page of `count` posts, which this creates, and one that adds a comment."""
    with httpx.Client(base_url=url, verify=tls_context("https"), timeout=60, trust_env=False) as client:
        people = [
            client.post("/v1/users", json={"username": name, "password": "correct horse battery"}).json()
            for name in ("author", "reader")
        ]
        author, reader = ({"Authorization": f"Bearer {person['access_token']}"} for person in people)
        client.post("/v1/follows", json={"followed_id": people[0]["user"]["id"]}, headers=reader)
        for number in range(count):
            out = BytesIO()
            Image.new("RGB", (64, 48), (number * 9, 90, 120)).save(out, "JPEG")
            files = {"photo": ("photo.jpg", out.getvalue(), "image/jpeg")}
            client.post("/v1/photos", files=files, headers=author).raise_for_status()
        path = f"/v1/feed?limit={count}"
        while len(posts := client.get(path, headers=reader).json()["posts"]) < count:
            time.sleep(0.05)
    headers = list(reader.items())
    text = json.dumps({"text": "What a light. " * 10}).encode()
    comment = request(
        "POST", f"/v1/posts/{posts[0]['id']}/comments", [*headers, ("content-type", "application/json")], text
    )
    return request("GET", path, headers), comment

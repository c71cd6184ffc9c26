"""Measures live events: the memory of idle streams while others read, and the time until an event reaches a
stream on another node.

The memory of idle streams is the difference of the node's memory after two loads of feed pages, with them
and without. With TLS, each stream has a connection of its own, which has read a feed page before.

Events are likes, sent to one node at a fixed rate while all nodes answer feed pages. The author of the post
listens on another node, and one process measures both ends.
"""

import resource
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import msgspec
import trio

from bench.cases.feed_http import warm_up
from bench.clients import load
from bench.clients.connections import NAMES, Client, Connection, Protocol
from bench.clients.exchanges import Exchange
from bench.clients.load import Load, request
from bench.comparison import settle
from bench.content import bench_data
from bench.content.bench_data import Manifest, Scale
from bench.measure import percentile, resident_bytes
from bench.registry import Run
from bench.results import Row, at_most
from bench.servers import single_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.cluster import running_cluster

READING: Final = Scale(600, follows=20, posts_each=5, likes_each=0, comments_each=0, eager=0)
# Few users, because every node fetches nine blobs per user.
LIKING: Final = Scale(200, follows=10, posts_each=5, likes_each=0, comments_each=0, eager=0)
TINY: Final = Scale(40, follows=5, posts_each=5, likes_each=0, comments_each=0, eager=0)
STREAMS: Final = 10_000
STREAMS_OF_A_KIND: Final = 1000  # for the other protocols, and for WebSockets
WARM_STREAMS: Final = 10
MEMORY_GOAL: Final = at_most(30)  # KB
HANDSHAKE: Final = (
    *(("connection", "upgrade"), ("upgrade", "websocket"), ("sec-websocket-version", "13")),
    ("sec-websocket-key", "A" * 22 + "=="),
)
READERS: Final = 1000  # connections that read feeds without a pause
DESCRIPTORS: Final = STREAMS + READERS + 500
NODES: Final = 3
LIKES_PER_S: Final = 50
LIKERS: Final = 8  # connections that send likes; the node starts so many requests at once
READERS_PER_NODE: Final = 2  # enough to keep two cores busy
EVENT_TIMEOUT_S: Final = 30.0
OPEN_TIMEOUT_S: Final = 60.0
PLAIN: Final[tuple[Protocol, ...]] = ("http",)
WITH_TLS: Final[tuple[Protocol, ...]] = ("https", "h2")
EVENT: Final = b"event: like\ndata: "


class Like(msgspec.Struct):
    post: str
    token: str
    user: int


class LikeEvent(msgspec.Struct):
    post_id: str
    user: dict[str, str | None]


def measure(run: Run) -> list[Row]:
    folder = run.folder / "live-events"
    folder.mkdir(parents=True)
    try:
        manifest = trio.run(bench_data.generate, folder / "alone", TINY if run.tiny else READING)
        idle = _idle_rows(run, folder / "alone", manifest)
        for protocols in (PLAIN, WITH_TLS):
            idle += _memory_rows(run, folder / "alone", manifest, protocols)
        return [*idle, *_latency_rows(run, folder)]
    finally:
        shutil.rmtree(folder)


# --- idle streams --------------------------------------------------------------------------------------
def _idle_rows(run: Run, data: Path, manifest: Manifest) -> list[Row]:
    seconds, warm_s = run.size((10.0, 1.0), quick=(3.0, 1.0), tiny=(0.1, 0.0))
    count, readers = (STREAMS // 50, READERS // 50) if run.tiny else (STREAMS, READERS)
    resource.setrlimit(resource.RLIMIT_NOFILE, (DESCRIPTORS, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    with single_node.running(data, flags=("http.processes=1",)) as node:
        tokens = single_node.tokens(data, manifest.members)
        reads = Load(node.port, _feed_requests(tokens), readers, seconds, warm_s, pids=[node.pid])
        load.run(reads).require()
        alone, memory = load.run(reads).require().cpu_us, resident_bytes(node.pid, data)
        with Client(node.port) as client:
            streams = _open_streams(client, [_stream_request(token) for token in tokens], count)
            together, grown = load.run(reads).require().cpu_us, resident_bytes(node.pid, data)
            _require_open(client, streams)
    what = f"{count:,} idle event streams over {NAMES['http']} while {readers:,} clients read"
    return [
        Row(run.benchmark, f"{what}: memory of each", "KB", (grown - memory) / count / 1000, at_most(20),
            f"the node: {grown / 1e6:.0f} MB, without them {memory / 1e6:.0f} MB"),
        Row(run.benchmark, "… processor time per feed page, compared with that without streams", "×",
            together / alone, at_most(1.2), f"{together:.0f} and {alone:.0f} µs"),
    ]  # fmt: skip


def _memory_rows(run: Run, data: Path, manifest: Manifest, protocols: Sequence[Protocol]) -> list[Row]:
    """All streams stay open until the end, because later ones would use their memory again."""
    count = run.size(STREAMS_OF_A_KIND, quick=STREAMS_OF_A_KIND, tiny=20)
    tls = tls_flags(write_certificate(run.folder)) if protocols == WITH_TLS else ()
    kinds = {"WebSockets of apps": _socket_request} | ({"event streams": _stream_request} if tls else {})
    rows = []
    with single_node.running(data, flags=("http.processes=1", *tls)) as node, ExitStack() as stack:
        tokens = single_node.tokens(data, manifest.members)
        pages = _feed_requests(tokens) if tls else []
        warm_up(node.port, _feed_requests(tokens), protocols[0])
        settle(node.pid)
        for protocol in protocols:
            client = stack.enter_context(Client(node.port, protocol))
            for name, request_of in kinds.items():
                requests = [request_of(token) for token in tokens]
                # These fill the node's caches.
                _open_streams(client, requests, WARM_STREAMS if rows else len(tokens), pages)
                memory = resident_bytes(node.pid, data)
                streams = _open_streams(client, requests, count, pages)
                each = (resident_bytes(node.pid, data) - memory) / count / 1000
                _require_open(client, streams)
                what = f"{count:,} idle {name} over {NAMES[protocol]}: memory of each"
                rows.append(Row(run.benchmark, what, "KB", each, MEMORY_GOAL))
    return rows


def _socket_request(token: str) -> bytes:
    return request("GET", "/api/v1/streaming/user", [("authorization", f"Bearer {token}"), *HANDSHAKE])


def _feed_requests(tokens: Sequence[str]) -> list[bytes]:
    return [request("GET", "/v1/feed", [("authorization", f"Bearer {token}")]) for token in tokens]


def _stream_request(token: str) -> bytes:
    return request("GET", "/v1/events", [("authorization", f"Bearer {token}")])


def _open_streams(
    client: Client, requests: Sequence[bytes], count: int, before: Sequence[bytes] = ()
) -> list[Exchange]:
    """Open each stream on a new connection, after one of the requests `before`, if there are any."""
    streams = [Exchange(requests[number % len(requests)]) for number in range(count)]
    for number, stream in enumerate(streams):
        connection, deadline = Connection(client), time.monotonic() + OPEN_TIMEOUT_S
        if before:
            connection.send(page := Exchange(before[number % len(before)]))
            client.complete(page)
        connection.send(stream)
        while not (stream.status or stream.has_ended) and time.monotonic() < deadline:
            client.receive(OPEN_TIMEOUT_S)
        if stream.status not in (101, 200):
            raise RuntimeError(f"stream {number} was rejected with the status {stream.status}")
    return streams


def _require_open(client: Client, streams: Sequence[Exchange]) -> None:
    while client.poll.poll(0):
        client.receive(0)
    if ended := sum(stream.has_ended for stream in streams):
        raise RuntimeError(f"{ended} of {len(streams)} streams ended")


# --- from one node to another --------------------------------------------------------------------------
def _latency_rows(run: Run, folder: Path) -> list[Row]:
    manifest = trio.run(bench_data.generate, folder / "data", TINY if run.tiny else LIKING)
    (folder / "manifest").write_bytes(msgspec.msgpack.encode(manifest))
    seconds, lead_s = run.size((30.0, 2.0), quick=(10.0, 2.0), tiny=(0.5, 0.25))
    half = len(manifest.members) // 2
    authors = manifest.members[:half]  # each has a stream
    with running_cluster(folder, folder / "data", folder / "manifest", NODES) as cluster:
        tokens = single_node.tokens(folder / "data", manifest.members)
        token_of = {member.user: token for member, token in zip(manifest.members, tokens, strict=True)}
        users = [member.user for member in manifest.members[half:]]
        listening = {member.user for member in authors}
        posts = [str(post.post) for post in manifest.posts if post.author in listening]
        likes = [
            Like(posts[number % len(posts)], token_of[user], user)
            for number in range(int(seconds * LIKES_PER_S))
            if (user := users[number // len(posts)])
        ]
        reading = [_start_reading(node.port, tokens, seconds + 2 * lead_s) for node in cluster.nodes]
        time.sleep(lead_s)
        listeners = [token_of[author.user] for author in authors]
        latencies = trio.run(_measure_likes, cluster.nodes[0].port, cluster.nodes[-1].port, listeners, likes)
        pages = sum(msgspec.msgpack.decode(_result(reader), type=load.LoadResult).rate for reader in reading)
    return [
        Row(run.benchmark, "a like on one node → event in a stream on another, p99", "ms",
            percentile(latencies, 99) * 1000, at_most(500),
            f"p50 {percentile(latencies, 50) * 1000:.0f} ms; "
            f"{LIKES_PER_S} likes/s and {pages:,.0f} feed pages/s "
            f"on {NODES} nodes; includes the request"),
    ]  # fmt: skip


def _start_reading(port: int, tokens: Sequence[str], seconds: float) -> subprocess.Popen[bytes]:
    reads = Load(port, _feed_requests(tokens), READERS_PER_NODE, seconds)
    process = subprocess.Popen(
        [sys.executable, "-m", "bench.clients.load"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    assert process.stdin is not None
    process.stdin.write(msgspec.msgpack.encode(reads))
    process.stdin.close()
    return process


def _result(process: subprocess.Popen[bytes]) -> bytes:
    assert process.stdout is not None
    data = process.stdout.read()
    process.wait()
    return data


async def _measure_likes(
    writing: int, listening: int, listeners: Sequence[str], likes: Sequence[Like]
) -> list[float]:
    """Return the seconds from each like until its event. Raises trio.TooSlowError if one does not arrive."""
    sent: dict[tuple[str, str], float] = {}
    took: list[float] = []

    async def listen(token: str, task_status: trio.TaskStatus[None]) -> None:
        stream = await trio.open_tcp_stream("127.0.0.1", listening)
        await stream.send_all(_stream_request(token))
        waiting = b""
        async for data in stream:
            if not waiting and data.startswith(b"HTTP/1.1 200"):
                task_status.started()
            waiting += data
            *blocks, waiting = waiting.split(b"\n\n")
            for block in blocks:
                _, separator, content = block.partition(EVENT)
                if separator:
                    event = msgspec.json.decode(content, type=LikeEvent)
                    took.append(time.perf_counter() - sent[event.post_id, str(event.user["id"])])
        raise RuntimeError("a stream ended")

    async def write(numbers: Sequence[int], began: float) -> None:
        stream = await trio.open_tcp_stream("127.0.0.1", writing)
        for number in numbers:
            await trio.sleep_until(began + number / LIKES_PER_S)
            like = likes[number]
            sent[like.post, str(like.user)] = time.perf_counter()
            authorization = [("authorization", f"Bearer {like.token}")]
            await stream.send_all(request("POST", f"/v1/posts/{like.post}/like", authorization))
            answer = await stream.receive_some(4096)
            if not answer.startswith(b"HTTP/1.1 200"):
                raise RuntimeError(f"a like failed: {bytes(answer)!r}")

    async with trio.open_nursery() as streams:
        for token in listeners:
            await streams.start(listen, token)
        async with trio.open_nursery() as writers:
            for first in range(LIKERS):
                writers.start_soon(write, range(first, len(likes), LIKERS), trio.current_time())
        with trio.fail_after(EVENT_TIMEOUT_S):
            while len(took) < len(likes):
                await trio.sleep(0.05)
        streams.cancel_scope.cancel()
    return took

"""An overloaded node refuses some requests early and with a clear response, over real sockets."""

import json
import os
from itertools import count
from math import inf
from types import SimpleNamespace

import h2.events
import pytest
import trio
import trio.testing
from quart import request

from node.server import client_socket, waiting_room
from node.server.application import make_application
from node.server.connections import Connection
from node.server.early_answers import is_whole
from node.server.guarded_stream import LINGER_S
from node.server.http2 import frames
from node.server.http2.connection import PAUSE_PER_REJECTING, REJECTED_TOGETHER_MAX
from node.server.overload import CALM_S, RUNNING_MAX, WAIT_MAX_S, IdleInstrument, Load, is_probe
from node.server.workers import Workers
from tests.node.server.http2.raw_client import RawClient, frame, tls_server, tls_stream, until
from tests.node.server.servers import H2, exchange, make_settings, read_all, running_server

GET = b"GET %s HTTP/1.1\r\nHost: x\r\n%s\r\n"
ORIGIN = "https://club.example"


def make_app(**changes):
    app = make_application(make_settings(**changes))
    app.served = 0

    @app.get("/ok")
    @app.get("/healthz")
    async def ok():
        app.served += 1
        return "fine"

    @app.post("/count")
    async def count_bytes():
        return str(sum([len(chunk) async for chunk in request.body]))

    return app


class FullLoad(Load):
    """More requests wait than the node can answer in time."""

    is_busy = True

    def rejects(self, target, is_read=False):
        return not is_probe(target)


@pytest.fixture
async def running():
    app, observed = make_app(), []
    app.observe = lambda *request: observed.append(request)
    async with running_server(app, cors_origins=(ORIGIN,)) as running:
        running.observed = observed
        running.app = app
        yield running


def fill(running, is_full):
    running.server.load.__class__ = FullLoad if is_full else Load


async def answer(stream):
    """Return status, headers and body of the next response."""
    got = b""
    with trio.fail_after(10):
        while b"\r\n\r\n" not in got:
            got += await stream.receive_some(65536)
        head, _, body = got.partition(b"\r\n\r\n")
        lines = dict(line.lower().split(b": ", 1) for line in head.split(b"\r\n")[1:])
        while len(body) < int(lines[b"content-length"]):
            body += await stream.receive_some(65536)
    return int(head.split()[1]), lines, body


async def test_an_overloaded_node_refuses_requests_and_later_serves_the_same_connections(running):
    old = await running.connect()
    await old.send_all(GET % (b"/ok", b""))
    assert (await answer(old))[0] == 200
    fill(running, True)
    new = await running.connect()
    for _ in range(3):
        for stream in (old, new):
            await stream.send_all(GET % (b"/ok", b"Origin: " + ORIGIN.encode() + b"\r\n"))
            status, headers, body = await answer(stream)
            assert (status, json.loads(body)["code"]) == (503, "unavailable")
            assert int(headers[b"retry-after"]) >= 1
            assert headers[b"access-control-allow-origin"] == ORIGIN.encode()
    assert running.app.served == 1
    assert running.observed.count(("none", "GET", 503, 0.0)) == 6
    for stream in (old, new):  # a load balancer must not consider the node dead
        await stream.send_all(GET % (b"/healthz", b""))
        assert (await answer(stream))[0] == 200
    fill(running, False)
    for stream in (old, new):
        await stream.send_all(GET % (b"/ok", b""))
        assert (await answer(stream))[2] == b"fine"


@pytest.mark.parametrize("step", ["node.server.waiting_room.target_of", "node.server.server.target_of"])
async def test_an_error_of_a_waiting_connection_ends_only_that_one(running, monkeypatch, step):
    fill(running, True)
    with monkeypatch.context() as patches, trio.fail_after(10):
        patches.setattr(step, None)
        async with await running.connect() as stream:
            await stream.send_all(GET % (b"/healthz", b""))
            assert await stream.receive_some() == b""
    async with await running.connect() as stream:
        await stream.send_all(GET % (b"/healthz", b""))
        assert (await answer(stream))[0] == 200
    assert running.server.statistics().failed_total == 1


async def test_a_refused_upload_gets_its_response(running):
    fill(running, True)
    stream = await running.connect()
    await stream.send_all(
        b"POST /count HTTP/1.1\r\nHost: x\r\nContent-Length: 300000\r\n\r\n" + b"x" * 300_000
    )
    status, headers, _ = await answer(stream)
    assert status == 503 and headers[b"connection"] == b"close" and b"retry-after" in headers


async def test_an_overloaded_node_refuses_http2_requests(running):
    client = H2(await running.connect())
    first = await client.post("/count", 0)
    client.h2.end_stream(first)
    await client.flush()
    assert await client.events_until(h2.events.StreamEnded, first)
    fill(running, True)
    second = await client.post("/count", 0)
    with trio.fail_after(5):
        events = await client.events_until(h2.events.StreamEnded, second)
    heads = [dict(event.headers) for event in events if isinstance(event, h2.events.ResponseReceived)]
    assert heads[0][":status"] == "503" and "retry-after" in heads[0]


async def test_a_pipelined_request_in_two_pieces_is_not_rejected_in_its_middle(running):
    """The second piece looks like a whole request, but a rejection would leave the first one behind."""
    first, second = b"GET /ok", b"?x HTTP/1.1\r\nHost: x\r\n\r\n"
    stream = await running.connect()
    await stream.send_all(GET % (b"/ok", b"") + first)
    assert (await answer(stream))[0] == 200
    fill(running, True)
    await stream.send_all(second)
    assert (await answer(stream))[0] == 200
    fill(running, False)
    await stream.send_all(GET % (b"/ok", b""))
    assert (await answer(stream))[0] == 200


async def test_a_connection_closes_after_a_rejection_if_the_client_asked_for_it(running):
    fill(running, True)
    for body in (b"", b"Content-Length: 2\r\n"):
        stream = await running.connect()
        with trio.fail_after(5):
            got = await exchange(
                stream, GET % (b"/ok", b"Connection: close\r\n" + body) + (b"{}" if body else b"")
            )
        assert got.startswith(b"HTTP/1.1 503 ") and b"\r\nconnection: close\r\n" in got


@pytest.mark.slow
async def test_a_burst_is_answered_without_rejections(running, idle_clock):
    """Twelve people open a page with sixty photos each, and a proxy forwards all requests at once."""
    streams = [await running.connect() for _ in range(12 * 60)]
    for stream in streams:
        await stream.send_all(GET % (b"/ok", b""))
    assert {(await answer(stream))[0] for stream in streams} == {200}
    for stream in streams:
        await stream.aclose()


async def test_requests_run_in_turn_and_not_for_clients_that_have_left(running, monkeypatch):
    release = trio.Event()

    @running.app.get("/slow")
    async def slow():
        await release.wait()
        return "slow"

    load = running.server.load
    monkeypatch.setattr(IdleInstrument, "before_io_wait", lambda *_: None)  # as if the loop were never idle
    slow_ones = [await running.connect() for _ in range(RUNNING_MAX)]
    for stream in slow_ones:
        await stream.send_all(GET % (b"/slow", b""))
    with trio.fail_after(5):
        while load.running < RUNNING_MAX:
            await trio.sleep(0.001)
    leaving, staying = await running.connect(), await running.connect()
    for stream in (leaving, staying):
        await stream.send_all(GET % (b"/ok", b""))
    with trio.fail_after(5):
        while load.waiting < 2:
            await trio.sleep(0.001)
    await leaving.aclose()
    release.set()
    assert (await answer(staying))[2] == b"fine"
    assert running.app.served == 1 and load.abandoned == 1


@pytest.mark.slow
async def test_a_silent_new_connection_is_closed_despite_the_overload(monkeypatch):
    monkeypatch.setattr(waiting_room, "TASKLESS_MAX_S", 0.1)
    async with running_server(make_app(), idle_s=0.1) as running:
        fill(running, True)
        stream = await running.connect()
        with trio.fail_after(5):
            assert await stream.receive_some(10) == b""


async def test_nothing_follows_a_part_of_a_rejection(running, monkeypatch):
    """The socket of a client that reads slowly accepts only a part of it."""
    fill(running, True)
    stream = await running.connect()
    full = SimpleNamespace(read=os.read, write=lambda descriptor, data: os.write(descriptor, data[:10]))
    monkeypatch.setattr(client_socket, "os", full)
    await stream.send_all(GET % (b"/ok", b""))
    with trio.fail_after(5):
        assert await read_all(stream) == b"HTTP/1.1 5"


async def test_a_turn_ends_with_the_response_and_not_when_the_client_closes(running, idle_clock):
    stream = await running.connect()
    await stream.send_all(GET % (b"/ok", b"Connection: close\r\n"))
    with trio.fail_after(LINGER_S / 2):
        assert (await read_all(stream)).endswith(b"fine")
        while running.server.load.running:
            await trio.sleep(0.001)
    assert running.server.statistics().connections == 1


async def test_a_new_connection_that_waits_for_its_turn_is_served_despite_a_shutdown(running, monkeypatch):
    load = running.server.load
    monkeypatch.setattr(IdleInstrument, "before_io_wait", lambda *_: None)  # as if the loop were never idle
    upload = await running.connect()
    await upload.send_all(b"POST /count HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n")
    with trio.fail_after(5):
        while not load.running:
            await trio.sleep(0.001)
    others = [lambda: True for _ in range(RUNNING_MAX)]
    for other in others:
        load.add(other)
    stream = await running.connect()  # it gets no task, because another request waits
    await stream.send_all(GET % (b"/ok", b""))
    with trio.fail_after(5):
        while load.waiting < 2:
            await trio.sleep(0.001)
        running.shutdown.set()
        await trio.testing.wait_all_tasks_blocked(0.01)
        for other in others:
            load.end(other, 0.0)
        assert (await answer(stream))[2] == b"fine"
        await upload.send_all(b"x")
        assert (await answer(upload))[2] == b"1"


async def test_requests_with_tls_are_rejected_before_they_wake_a_task(tmp_path, monkeypatch):
    async with tls_server(tmp_path, cors_origins=(ORIGIN,)) as running:
        fill(running, True)
        http1, http2 = await tls_stream(running, "http/1.1"), await RawClient.connect(running)
        monkeypatch.setattr(Connection, "_take_turn", None)
        monkeypatch.setattr(Workers, "submit", None)
        for _ in range(3):
            await http1.send_all(GET % (b"/bytes/1", b""))
            assert (await answer(http1))[0] == 503
            status, body = await http2.get("/bytes/1", headers=[("origin", ORIGIN)])
            assert (status, json.loads(body)["code"]) == (503, "unavailable")
        assert http2.headers[1].items() >= {("retry-after", "2"), ("access-control-allow-origin", ORIGIN)}
        assert http2.headers[1]["x-request-id"] != http2.headers[3]["x-request-id"]
        assert await http2.get("/bytes/1", "HEAD") == (503, b"")
        fill(running, False)


class Requests:
    """Requests whose starts are recorded."""

    def __init__(self, load):
        self.load, self.started, self.left = load, [], set()

    def add(self, name, target=b"/"):
        def start():
            if name in self.left:
                return False
            self.started.append(name)
            return True

        setattr(self, f"start_{name}", start)
        self.load.add(start, target)

    def end(self, name, now=0.0):
        self.load.end(getattr(self, f"start_{name}"), now)


def test_a_few_requests_run_and_the_others_follow_in_order():
    load = Load()
    requests = Requests(load)
    for name in range(RUNNING_MAX + 5):
        requests.add(name)
    assert requests.started == list(range(RUNNING_MAX)) and load.is_busy
    requests.left.add(RUNNING_MAX)
    requests.end(0)
    assert requests.started[RUNNING_MAX:] == [RUNNING_MAX + 1] and load.abandoned == 1
    load.start_next()  # the event loop is idle
    assert requests.started[-1] == RUNNING_MAX + 2
    requests.end(RUNNING_MAX + 3)  # it waits no longer
    requests.add("probe", b"/healthz?x")
    assert requests.started[-1] == "probe"
    for name in [*range(1, RUNNING_MAX), RUNNING_MAX + 1, RUNNING_MAX + 2, "probe"]:
        requests.end(name)
    assert requests.started[-1] == RUNNING_MAX + 4 and not load.is_busy
    requests.end(RUNNING_MAX + 4)
    assert load.running == 0


@pytest.mark.parametrize("rate", [100, 2000])
def test_requests_are_rejected_when_the_queue_is_longer_than_the_node_answers_in_time(rate):
    load, now = Load(), 100.0
    requests = Requests(load)
    for name in range(1000):
        requests.add(name)
    for name in range(300):
        now += 1 / rate
        requests.end(name, now)
        requests.add(1000 + name)
    assert load.rejects(b"/") == (load.waiting > rate * WAIT_MAX_S)
    assert load.rejects(b"/x?/healthz") == load.rejects(b"/") and not load.rejects(b"/readyz?x")
    while load.waiting > rate * WAIT_MAX_S * 0.9:
        load.start_next()
    assert not load.rejects(b"/")


def test_requests_that_end_in_batches_do_not_lengthen_the_queue():
    load, now = Load(), 100.0
    requests = Requests(load)
    for name in range(1000):
        requests.add(name)
    for name in range(300):
        now += 0.05 if name % 50 == 1 else 0.0  # 1,000 a second
        requests.end(name, now)
        assert name < 100 or load.rejects(b"/")


def test_a_burst_after_an_overload_is_accepted():
    load, now = Load(), 0.0
    requests = Requests(load)
    for name in range(200):
        requests.add(name)
    for name in range(200):
        now += 0.01
        requests.end(name, now)
    requests.add("later")
    requests.end("later", now + CALM_S + 0.1)
    for name in range(200, 200 + 720):
        assert not load.rejects(b"/")
        requests.add(name)


@pytest.mark.parametrize(
    ("lines", "body", "expected"),
    [
        (b"", b"", True),
        (b"Content-Length: 2\r\n", b"{}", True),
        (b"Content-Length: 3\r\n", b"{}", False),  # the rest follows
        (b"", b"GET /", False),  # another request follows
        (b"Content-Length: 2\r\nContent-Length: 2\r\n", b"{}", False),
        (b"Content-Length : 2\r\n", b"", False),
        (b"Content-Length: +2\r\n", b"", False),
        (b"X: y\nContent-Length: 2\r\n", b"", False),
        (b"Transfer-Encoding: chunked\r\n", b"", False),
        (b"Upgrade: h2c\r\n", b"", False),
        (b"Upgrade-Insecure-Requests: 1\r\n", b"", True),
    ],
)
def test_a_request_is_whole_only_if_its_end_is_certain(lines, body, expected):
    assert is_whole(GET % (b"/", lines) + body) is expected


@pytest.mark.slow
async def test_rejections_pause_new_requests_but_not_the_bodies_of_running_ones(tmp_path, monkeypatch):
    monkeypatch.setattr("node.server.http2.connection.PAUSE_PER_REJECTING", 10**9)
    monkeypatch.setattr("node.server.socket_watch.PAUSE_S_MAX", 60)
    async with tls_server(tmp_path) as running:
        running.state.release.set()
        uploading, rejected = await RawClient.connect(running), await RawClient.connect(running)
        load, serving = running.server.load, running.server._serving
        number = await uploading.request("/count", "PUT")
        await until(lambda: load.running)
        fill(running, True)
        await uploading.send(frame(frames.DATA, 0, number, b"x" * 100))
        assert (await rejected.get("/bytes/1"))[0] == 503
        await rejected.request("/bytes/1")
        await uploading.send(frame(frames.DATA, frames.END_STREAM, number, b"x" * 100))
        assert await uploading.response(number) == (200, b"200")
        with trio.move_on_after(0.02):
            await rejected.read()
        assert rejected.ended == {1} and serving.http2_requests == 0
        fill(running, False)
        for connection in list(running.server._open):
            connection.stop()


async def test_a_pause_rests_on_cpu_time_and_is_divided_by_the_rejections_of_a_read(tmp_path, monkeypatch):
    cpu_s, pauses_s = 0.5, []  # each read takes that much CPU time
    monkeypatch.setattr("node.server.http2.connection.thread_time", count(step=cpu_s).__next__)
    monkeypatch.setattr("node.server.http2.connection.UNREAD_S_MAX", inf)
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running)
        monkeypatch.setattr(running.server._serving.new_requests, "pause", pauses_s.append)
        fill(running, True)
        for together in (2, REJECTED_TOGETHER_MAX + 1, 1):
            requests = dict(client.head("/bytes/1") for _ in range(together))
            await client.send(b"".join(requests.values()))  # as one record of TLS
            assert {(await client.response(number))[0] for number in requests} == {503}
        fill(running, False)
    whole_s = PAUSE_PER_REJECTING * cpu_s
    assert pauses_s == pytest.approx([whole_s / 2, whole_s / REJECTED_TOGETHER_MAX, whole_s])

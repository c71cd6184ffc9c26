"""One person behind a trusted proxy cannot use up what its connection has for everybody."""

import pytest

from node.server.http2 import frames
from node.server.http2.connection import RUNNING_MAX
from node.server.http2.frames import DATA, END_STREAM, FRAME_BYTES, STREAM_WINDOW_BYTES, Code
from tests.node.server.http2.raw_client import RawClient, frame, tls_server, until
from tests.node.server.http2.test_protections import FLOODS, PING, requests_with, reset

TRUSTED = {"trusted_proxies": ("127.0.0.1",)}


def requests(count, *request):
    return lambda client: b"".join(client.head(*request)[1] for _ in range(count))


def uploads(count, size, pieces):
    return lambda client: b"".join(
        data + frame(DATA, 0, number, bytes(size)) * pieces
        for number, data in (client.head("/count", "PUT") for _ in range(count))
    )


EXCESSES = {
    "cancellations": requests_with(lambda number: reset(number) + PING * 3, "/file"),
    "refused streams": requests_with(lambda _: PING * 6, "/bytes/1"),
    "malformed requests": requests(400, "/a b"),
    "many fields": requests(30, "/bytes/1", "GET", [("a", "")] * 900),
    "many different fields": requests(1, "/bytes/1", "GET", [("a", str(n)) for n in range(1500)]),
    "large headers": requests(1, "/bytes/1", "GET", [("x", "x" * 300_000)]),
    "tiny data": uploads(1, 1, 2000),
    "unread bodies": uploads(20, FRAME_BYTES, frames.PROXY_STREAM_BYTES // FRAME_BYTES),
    "stalled readers": requests(40, "/bytes/300000"),
}


@pytest.mark.parametrize("name", EXCESSES)
async def test_one_person_does_not_disturb_the_requests_of_others(tmp_path, name):
    async with tls_server(tmp_path, send_stall_s=100, **TRUSTED) as running:
        proxy = await RawClient.connect(running, window=1000)
        upload = await proxy.request("/upload", "PUT")
        await proxy.send(EXCESSES[name](proxy) + frame(DATA, END_STREAM, upload, b"photo"))
        assert await proxy.response(upload) == (200, b"5")
        assert await proxy.get("/bytes/1") == (200, b"x") and proxy.go_away is None


def test_the_windows_of_a_proxy_bound_its_memory_and_let_some_uploads_be_fast():
    server, proxy = frames.Frames(32_768, 0, is_proxy=True), RawClient(None)
    server.receive(frames.PREFACE + frame(frames.SETTINGS), 0)
    for _ in range(2):  # streams that have ended leave their room to others
        streams = server.receive(uploads(frames.STREAMS_MAX, FRAME_BYTES, 8)(proxy), 0)
        for stream in streams:
            server.take(stream)
        assert streams[0].receive_window == STREAM_WINDOW_BYTES
        assert sum(stream.receive_window for stream in streams) == 32 << 20
        for stream in streams:
            server.reset(stream, Code.CANCEL)


async def test_the_handlers_of_cancelled_requests_are_bounded_for_each_person(tmp_path):
    ada, bob = ([("x-forwarded-for", address)] for address in ("192.0.2.1", "192.0.2.2"))
    async with tls_server(tmp_path, **TRUSTED) as running:
        proxy = await RawClient.connect(running)
        for count in range(50, RUNNING_MAX + 1, 50):
            numbers = [await proxy.request("/slow", headers=ada) for _ in range(50)]
            await until(lambda: running.state.waiting == count)  # noqa: B023
            await proxy.send(b"".join(map(reset, numbers)))
        refused = await proxy.request("/slow", headers=ada)
        assert await proxy.get("/bytes/1", headers=bob) == (200, b"x")
        assert proxy.resets == {refused: Code.REFUSED_STREAM}


async def test_floods_that_no_person_can_cause_end_the_connection_of_a_proxy(tmp_path):
    async with tls_server(tmp_path, **TRUSTED) as running:
        for name in ("pings", "settings", "empty data", "empty continuations"):
            proxy = await RawClient.connect(running)
            await proxy.send(FLOODS[name](proxy))
            assert await proxy.closed() == Code.ENHANCE_YOUR_CALM, name


async def test_other_addresses_keep_their_limits(tmp_path):
    async with tls_server(tmp_path, trusted_proxies=("127.0.0.2",)) as running:
        for name in ("cancellations", "malformed requests"):
            client = await RawClient.connect(running)
            await client.send(EXCESSES[name](client))
            assert await client.closed() == Code.ENHANCE_YOUR_CALM, name

"""What the server answers by itself over HTTP/1.1 has a date, and no body for HEAD."""

import pytest

from tests.node.server.servers import exchange, running_server
from tests.node.server.test_server import make_app

OK = b"GET /ok HTTP/1.1\r\nHost: x\r\n\r\n"
pytestmark = pytest.mark.parametrize("method", [b"GET", b"HEAD"])


def check(received, status, method):
    head, _, body = received[received.index(b"HTTP/1.1 %d" % status) :].partition(b"\r\n\r\n")
    assert head.count(b"\r\ndate: ") == 1 and bool(body) == (method == b"GET")


async def test_unreadable_requests(method):
    async with running_server(make_app(), header_bytes_max=1024) as running:
        for status, request in [
            (400, b"%b /ok HTTP/1.1\r\n\r\n"),
            (400, b"%b /\1 HTTP/1.1\r\n\r\n"),
            (400, OK + b"%b /ok HTTP/1.1\r\na b\r\n\r\n"),
            (431, b"%b /ok HTTP/1.1\r\nx: " + b"x" * 2000),
            (431, b"%b /ok HTTP/1.0\r\nx: " + b"x" * 2000 + b"\r\n\r\n"),
        ]:
            check(await exchange(await running.connect(), request % method), status, method)


async def test_too_many_connections_or_requests(method, idle_clock):
    async with running_server(make_app(), connections_max=1) as running:
        first, request = await running.connect(), OK.replace(b"GET", method)
        await first.send_all(OK)
        await first.receive_some()
        check(await exchange(await running.connect(), request), 503, method)
        check(running.server._serving.room.reject(request)[0], 503, method)

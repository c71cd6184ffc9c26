"""HTTP/1.1 connections: request bodies end at their declared length, and the next request follows."""

import hashlib

import pytest
import trio
import trio.testing
from quart import request

from node.server.application import make_application
from node.server.connections import BODY_RECEIVE_BYTES
from tests.node.server.servers import exchange, make_settings, read_all, running_server

BODY = bytes(n % 253 for n in range(1_000_003))
DIGEST = hashlib.sha256(BODY).hexdigest().encode()
HEAD = b"POST /digest HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n%s\r\n"
LAST = b"Connection: close\r\n"


def make_app():
    app = make_application(make_settings())

    @app.post("/digest")
    async def digest():
        found = hashlib.sha256()
        async for chunk in request.body:
            found.update(chunk)
        return found.hexdigest()

    return app


@pytest.mark.parametrize("first", [1, 1000, BODY_RECEIVE_BYTES, len(BODY) - 1, len(BODY)])
async def test_a_body_ends_at_its_length_and_the_next_request_follows(first):
    async with running_server(make_app()) as running:
        stream = await running.connect()
        with trio.fail_after(10):
            await stream.send_all(HEAD % (len(BODY), b"") + BODY[:first])
            await trio.testing.wait_all_tasks_blocked(0.01)
            rest = BODY[first:] + HEAD % (len(BODY), LAST) + BODY
            got = await exchange(stream, rest)
    assert got.count(b"HTTP/1.1 200") == got.count(DIGEST) == 2


async def test_a_client_that_expects_100_continue_gets_it():
    async with running_server(make_app()) as running:
        stream = await running.connect()
        with trio.fail_after(10):
            await stream.send_all(HEAD % (len(BODY), LAST + b"Expect: 100-continue\r\n"))
            asked = await stream.receive_some(1000)
            assert asked.startswith(b"HTTP/1.1 100")
            assert DIGEST in await exchange(stream, BODY)


@pytest.mark.parametrize("more", [0, 3_000_000])
async def test_a_response_does_not_wait_for_a_body_that_is_not_read(more):
    field = b"X-A: " + b"x" * 33_000 + b"\r\n"
    async with running_server(make_app()) as running:
        stream = await running.connect()
        with trio.fail_after(10):
            got = await exchange(stream, HEAD % (more, LAST + field) + b"x" * more)
        assert got.startswith(b"HTTP/1.1 431")


async def test_no_100_continue_follows_the_response():
    async def app(scope, receive, send):
        await send({"type": "http.response.start", "status": 401, "headers": []})
        await send({"type": "http.response.body", "body": b"early", "more_body": True})
        with trio.move_on_after(0.05):
            await receive()
        await send({"type": "http.response.body"})

    async with running_server(app) as running:
        stream = await running.connect()
        with trio.fail_after(10):
            got = await exchange(stream, HEAD % (5, b"Expect: 100-continue\r\n"))
    assert got.startswith(b"HTTP/1.1 401") and b"Continue" not in got


@pytest.mark.parametrize("method", [b"GET", b"HEAD"])
async def test_a_failure_of_the_application_is_a_response(method):
    async def app(scope, receive, send):
        raise ValueError("a bug")

    async with running_server(app) as running:
        stream = await running.connect()
        with trio.fail_after(10):
            got = await exchange(stream, method + b" / HTTP/1.1\r\nHost: x\r\n\r\n")
    head, _, body = got.partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 500") and bool(body) == (method == b"GET")


@pytest.mark.slow
async def test_nothing_follows_a_part_of_a_response(idle_clock):
    """The application gives up sending, and would go on with the next part."""

    async def app(scope, receive, send):
        await send({"type": "http.response.start", "status": 200, "headers": []})
        with trio.move_on_after(0.1):
            await send({"type": "http.response.body", "body": b"x" * 50_000_000, "more_body": True})
        await send({"type": "http.response.body", "body": b"next"})

    async with running_server(app) as running:
        stream = await running.connect()
        await stream.send_all(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
        with trio.fail_after(10):
            while not running.server.statistics().accepted_total or running.server.statistics().connections:
                await trio.sleep(0.01)
            got = await read_all(stream, 50_000_000)
    assert got.startswith(b"HTTP/1.1 200") and got.endswith(b"x")


async def test_tiny_chunks_reach_the_application_together():
    messages = []

    async def app(scope, receive, send):
        while not messages or messages[-1]["more_body"]:
            messages.append(await receive())
        await send({"type": "http.response.start", "status": 204, "headers": []})
        await send({"type": "http.response.body"})

    async with running_server(app) as running:
        stream = await running.connect()
        await stream.send_all(
            b"POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\nConnection: close\r\n\r\n"
        )
        with trio.fail_after(10):
            assert b" 204 " in await exchange(stream, b"1\r\nx\r\n" * 10_000 + b"0\r\n\r\n")
    assert b"".join(message["body"] for message in messages) == b"x" * 10_000
    assert len(messages) < 100


async def test_a_client_that_closes_its_side_after_the_request_gets_the_response():
    """As `nc` does."""
    app = make_app()

    @app.post("/slow")
    async def slow():
        body = await request.get_data()
        await trio.testing.wait_all_tasks_blocked(0.05)
        return body

    async with running_server(app) as running:
        stream = await running.connect()
        with trio.fail_after(10):
            await stream.send_all(b"POST /slow HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\nbody")
            await stream.send_eof()
            assert (await read_all(stream)).endswith(b"body")


@pytest.mark.parametrize("reads", [False, True])
async def test_a_client_that_leaves_during_the_response_to_an_upload_is_no_error(reads, caplog, idle_clock):
    app = make_app()

    @app.post("/large")
    async def large():
        await request.get_data()
        return b"x" * 50_000_000

    async with running_server(app, send_stall_s=0.3) as running:
        stream = await running.connect()
        await stream.send_all(b"POST /large HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx")
        if reads:
            assert await stream.receive_some(10)
            await stream.aclose()
        with trio.fail_after(5):
            while not running.server.statistics().accepted_total or running.server.statistics().connections:
                await trio.sleep(0.01)
        assert running.server.statistics().failed_total == 0
        assert running.server.statistics().cut_total == (0 if reads else 1)
    assert not [record for record in caplog.records if record.levelname in ("WARNING", "ERROR")]


async def test_a_slow_reader_does_not_delay_a_shutdown():
    app = make_app()

    @app.get("/large")
    async def large():
        return b"x" * 50_000_000

    async with running_server(app, graceful_s=0.2) as running:
        stream = await running.connect()
        await stream.send_all(b"GET /large HTTP/1.1\r\nHost: x\r\n\r\n")
        assert await stream.receive_some(10)
        running.shutdown.set()
        with trio.fail_after(5):
            await running.ended.wait()

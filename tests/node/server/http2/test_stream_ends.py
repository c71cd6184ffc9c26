"""Malformed requests and early answers close their streams, and leave the connection usable."""

import hpack
import pytest
import trio

from node.server.http2 import connection
from node.server.http2.frames import (
    CONTINUATION,
    DATA,
    END_HEADERS,
    END_STREAM,
    HAS_PRIORITY,
    HEADERS,
    PADDED,
    PRIORITY,
    Code,
)
from tests.node.server.http2.raw_client import RawClient, frame, tls_server

METHOD, SCHEME, AUTHORITY, PATH = REQUEST = [
    (":method", "PUT"),
    (":scheme", "https"),
    (":authority", "x"),
    (":path", "/upload"),
]
EXPECT = [("expect", "100-continue")]
OF_ONE_HOP = ("connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade")
INVALID_FIELDS = [
    *[(name, "a") for name in ("Capital", "a b", "a:b", "a\x7f", "ä", "", ":other", ":status", *OF_ONE_HOP)],
    *[("x", value) for value in ("a\0b", "a\rb", "a\nb", " a", "a\t")],
    ("te", "gzip"),
    *REQUEST,
]
INVALID_HEADS = [
    *[[*REQUEST, field] for field in INVALID_FIELDS],
    *[[field for field in REQUEST if field != missing] for missing in REQUEST],
    *[[(name, "" if name == empty else value) for name, value in REQUEST] for empty, _ in REQUEST],
    *[[METHOD, SCHEME, AUTHORITY, (":path", path)] for path in ("*", "upload", "/a b")],
    [METHOD, SCHEME, AUTHORITY, ("x", "a"), PATH],
    [METHOD, SCHEME, (":authority", "user@x"), PATH],
    [METHOD, (":scheme", "a b"), AUTHORITY, PATH],
    [(":method", "CONNECT"), SCHEME, AUTHORITY, PATH],
    [*REQUEST, ("te", "gzip"), ("te", "trailers")],
    [*REQUEST, ("host", "other")],
    [*REQUEST, ("content-length", "-1")],
]


def block(fields):
    return hpack.Encoder().encode([(*field, True) for field in fields])


def head(fields, flags=0):
    return frame(HEADERS, END_HEADERS | flags, 1, block(fields))


ON_ITSELF = b"\x80\0\0\1\7"
OF_FIVE = [*REQUEST, ("content-length", "5")]
MALFORMED = {
    "heads": [head(fields, END_STREAM) for fields in INVALID_HEADS],
    "heads with bodies": [head(fields) + frame(DATA, 0, 1, b"x") for fields in INVALID_HEADS],
    "trailers": [
        *[head(REQUEST) + head([field], END_STREAM) for field in INVALID_FIELDS],
        head(REQUEST) + head([("x", "not the end")]),
    ],
    "lengths": [
        head(OF_FIVE, END_STREAM),
        head(OF_FIVE) + frame(DATA, END_STREAM, 1, b"four"),
        head(OF_FIVE) + frame(DATA, 0, 1, b"four") * 2,
        head(OF_FIVE) + head([("x", "a")], END_STREAM),
    ],
    "dependencies": [
        frame(HEADERS, END_HEADERS | HAS_PRIORITY, 1, ON_ITSELF + block(REQUEST)),
        frame(HEADERS, PADDED | HAS_PRIORITY, 1, b"\0" + ON_ITSELF)
        + frame(CONTINUATION, END_HEADERS, 1, block(REQUEST)),
        head(REQUEST) + frame(HEADERS, END_HEADERS | END_STREAM | HAS_PRIORITY, 1, ON_ITSELF),
        head(REQUEST) + frame(PRIORITY, 0, 1, ON_ITSELF),
        frame(PRIORITY, 0, 1, ON_ITSELF),
    ],
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", MALFORMED)
async def test_a_malformed_request_gets_a_stream_error(tmp_path, kind):
    async with tls_server(tmp_path) as running:
        for data in MALFORMED[kind]:
            client = await RawClient.connect(running)
            await client.send(data + frame(HEADERS, END_HEADERS | END_STREAM, 3, block(REQUEST)))
            assert await client.response(3) == (200, b"0")
            assert client.resets == {1: Code.PROTOCOL_ERROR}, data
            if kind == "heads":  # nothing may be sent on a stream that both sides have ended
                assert client.headers[1][":status"] == "400" and 1 not in client.ended


@pytest.mark.parametrize("more", [[], [SCHEME, PATH, (":protocol", "other")]])
async def test_a_valid_connect_is_refused_without_a_stream_error(tmp_path, more):
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running)
        await client.send(head([(":method", "CONNECT"), (":authority", "x:443"), *more], END_STREAM))
        await client.round_trip()
        assert (await client.response(1))[0] == 400 and not client.resets


@pytest.mark.parametrize("expect", [EXPECT, []], ids=["waits for 100", "falls silent"])
async def test_an_early_answer_closes_its_stream(tmp_path, monkeypatch, expect):
    monkeypatch.setattr(connection, "UNWANTED_BODY_S", 1000 if expect else 0.01)
    monkeypatch.setattr("node.server.request_body.DRAIN_S", 0.01)
    async with tls_server(tmp_path, connections_max=1) as running:
        client = await RawClient.connect(running)

        async def status_of(path, *headers):
            number = await client.request(path, "PUT", [*headers, *expect])
            if expect:
                await client.response(number)
                await client.round_trip()
                assert number not in client.resets  # until the client has read the answer
                await client.answer_ping()
            await client.read_until(lambda: number in client.resets)
            assert client.resets[number] == Code.NO_ERROR and number in client.ended
            assert "date" in client.headers[number]
            await client.send(frame(DATA, END_STREAM, number, b"was on its way"))
            return int(client.headers[number][":status"])

        assert await status_of("/problem/unauthenticated") == 401
        assert await status_of("/problem/forbidden") == 403
        assert await status_of("/nowhere") == 404
        assert await status_of("/problem/too_slow") == 408
        assert await status_of("/upload", ("content-length", "999999999")) == 413
        assert await status_of("/problem/rate_limited") == 429
        assert await status_of("/upload", ("x", "x" * 33_000)) == 431
        await client.request("/slow")
        assert await status_of("/upload") == 503
        assert set(client.resets.values()) == {Code.NO_ERROR}


async def test_a_client_that_reads_only_after_its_upload_may_finish_it(tmp_path, monkeypatch, idle_clock):
    monkeypatch.setattr(connection, "UNWANTED_BODY_S", 0.05)
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running)
        await client.get("/problem/forbidden", "PUT", EXPECT)  # which httpx sends without waiting
        await client.send(frame(DATA, 0, 1, bytes(2000)))
        await client.answer_ping()
        for flags in [0] * 20 + [END_STREAM]:
            await trio.sleep(0.01)
            await client.send(frame(DATA, flags, 1, bytes(2000)))
        await client.round_trip()
        assert not client.resets


async def test_answers_of_the_server_have_a_date_and_no_body_for_head(tmp_path):
    async with tls_server(tmp_path, connections_max=1) as running:
        client = await RawClient.connect(running)
        await client.request("/slow")
        for status, field in {"431": ("x", "x" * 33_000), "400": ("X", "a"), "503": ("x", "a")}.items():
            number = await client.request("/bytes/1", "HEAD", [field])
            for _ in range(2):  # the first answer to a ping may pass the response
                await client.round_trip()
            assert client.headers[number][":status"] == status and "date" in client.headers[number]
            assert not client.bodies[number]

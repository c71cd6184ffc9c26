"""Responses with files: conditional requests, ranges, and open file descriptors."""

import os
from io import FileIO

import httpx
import pytest
import trio
from hypothesis import given
from hypothesis import strategies as st
from quart import request

from node.http.files import Plan, answer_file, plan
from node.http.sendfile import FilePart, read_at
from node.server.application import make_application
from node.server.quart_adapter import request_of
from tests.node.server.servers import make_settings, read_all, running_server

DATA = os.urandom(1_000_003)
HEADERS = {"Content-Type": "image/webp", "Cache-Control": "public, max-age=86400, immutable"}


def make_app(path):
    app = make_application(make_settings())

    @app.get("/file")
    async def file():
        return answer_file(request_of(request, {}), FileIO(path), etag="abc", headers=HEADERS)

    return app


def decide(size, range_, if_range=None, if_none_match=None, if_match=None, method="GET"):
    headers = {"range": range_, "if-range": if_range, "if-none-match": if_none_match, "if-match": if_match}
    return plan(size, '"abc"', headers.get, method)


@pytest.mark.parametrize(
    "range_, status, start, length",
    [
        (None, 200, 0, 1000),
        ("bytes=0-0", 206, 0, 1),
        ("bytes=0-", 206, 0, 1000),
        ("bytes=10-19", 206, 10, 10),
        ("bytes=990-2000", 206, 990, 10),
        ("bytes=-100", 206, 900, 100),
        ("bytes=-5000", 206, 0, 1000),
        ("BYTES = 5-6", 206, 5, 2),
        ("bytes=1000-", 416, 0, 0),
        ("bytes=99999999999999999999999-", 416, 0, 0),
        ("bytes=-0", 416, 0, 0),
        ("bytes=0-1,5-6", 200, 0, 1000),
        ("bytes=9-5", 200, 0, 1000),
        ("bytes=-", 200, 0, 1000),
        ("bytes=a-b", 200, 0, 1000),
        ("bytes=²-3", 200, 0, 1000),
        ("bytes=--5", 200, 0, 1000),
        ("lines=1-2", 200, 0, 1000),
        ("bytes", 200, 0, 1000),
        ("bytes=" + "1" * 1000 + "-", 200, 0, 1000),
    ],
)
def test_a_valid_range_is_served_and_an_invalid_one_is_ignored(range_, status, start, length):
    assert decide(1000, range_) == Plan(status, start, length, 1000)


@given(st.integers(0, 2000), st.integers(0, 2500), st.integers(0, 2500))
def test_a_range_stays_within_the_file(size, first, last):
    for text in (f"bytes={first}-{last}", f"bytes={first}-", f"bytes=-{last}"):
        decided = decide(size, text)
        assert decided.start >= 0 and decided.start + decided.length <= size
        assert decided.status != 206 or decided.length > 0


@pytest.mark.parametrize(
    "header, status",
    [
        ('"abc"', 304),
        ('W/"abc"', 304),
        ("*", 304),
        ('"x", "abc"', 304),
        ('"a,b","abc"', 304),
        ('"x"', 200),
        ("abc", 200),
        ("", 200),
    ],
)
def test_if_none_match_is_compared_with_the_etag(header, status):
    assert decide(10, None, if_none_match=header).status == status


@pytest.mark.parametrize(
    "header, status",
    [('"abc"', 200), ("*", 200), ('"x", "abc"', 200), ('W/"abc"', 412), ('"x"', 412), ("", 412)],
)
def test_if_match_is_compared_with_the_etag(header, status):
    assert decide(10, None, if_match=header).status == status
    assert decide(10, None, if_match=header, if_none_match='"y"').status == status


def test_only_get_requests_can_have_ranges():
    assert decide(10, "bytes=0-1", method="HEAD") == Plan(200, 0, 10, 10)
    assert decide(10, "bytes=99-", method="HEAD") == Plan(200, 0, 10, 10)


def test_if_range_returns_a_part_only_of_the_same_file():
    assert decide(10, "bytes=0-1", if_range='"abc"').status == 206
    assert decide(10, "bytes=0-1", if_range='"old"').status == 200
    assert decide(10, "bytes=0-1", if_range='W/"abc"').status == 200
    assert decide(10, "bytes=0-1", if_none_match='"abc"').status == 304


async def test_files_are_served_over_http(tmp_path):
    path = tmp_path / "blob"
    path.write_bytes(DATA)
    async with running_server(make_app(path)) as running, httpx.AsyncClient(base_url=running.url) as client:
        whole = await client.get("/file")
        assert whole.content == DATA
        assert whole.headers["ETag"] == '"abc"' and whole.headers["Accept-Ranges"] == "bytes"
        assert whole.headers["Content-Type"] == "image/webp"
        assert whole.headers["Cache-Control"] == HEADERS["Cache-Control"]
        head = await client.head("/file")
        assert head.content == b"" and head.headers["Content-Length"] == str(len(DATA))
        assert head.headers["ETag"] == '"abc"'
        tail = await client.get("/file", headers={"Range": "bytes=-100"})
        assert (tail.status_code, tail.content) == (206, DATA[-100:])
        assert tail.headers["Content-Range"] == f"bytes {len(DATA) - 100}-{len(DATA) - 1}/{len(DATA)}"
        outside = await client.get("/file", headers={"Range": f"bytes={len(DATA)}-"})
        assert outside.status_code == 416 and outside.headers["Content-Range"] == f"bytes */{len(DATA)}"
        assert outside.json()["code"] == "range_not_satisfiable"
        same = await client.get("/file", headers={"If-None-Match": '"abc"'})
        assert (same.status_code, same.content, same.headers["ETag"]) == (304, b"", '"abc"')
        assert "Content-Length" not in same.headers
        path.write_bytes(b"")
        empty = await client.get("/file")
        assert (empty.status_code, empty.content) == (200, b"")


async def test_file_descriptors_are_closed_whatever_the_client_does(tmp_path):
    path = tmp_path / "blob"
    with open(path, "wb") as file:
        file.truncate(200 * 2**20)
    async with running_server(make_app(path)) as running:
        async with httpx.AsyncClient(base_url=running.url) as client:
            await client.head("/file")
        with trio.fail_after(5):
            while running.server.statistics().connections:
                await trio.sleep(0.01)
        before = len(os.listdir("/proc/self/fd"))
        for lines in (
            b"",
            b"Range: bytes=-9\r\n",
            b"Range: bytes=999999999-\r\n",
            b'If-None-Match: "abc"\r\n',
        ):
            for read in (0, 1, 100_000):
                stream = await running.connect()
                await stream.send_all(b"GET /file HTTP/1.1\r\nHost: x\r\n" + lines + b"\r\n")
                if read:
                    await stream.receive_some(read)
                await stream.aclose()
        with trio.fail_after(10):
            while running.server.statistics().connections or len(os.listdir("/proc/self/fd")) > before:
                await trio.sleep(0.01)


@pytest.mark.slow
async def test_a_file_that_is_truncated_while_it_is_sent_ends_the_connection(tmp_path):
    path = tmp_path / "blob"
    path.write_bytes(DATA)
    with open(path, "rb", buffering=0) as file:
        body = FilePart(file, 0, len(DATA) + 5)
        with pytest.raises(OSError, match="5 bytes early"):
            async for _ in body:
                pass
    app = make_app(path)

    @app.get("/short")
    async def short():
        response = answer_file(request_of(request, {}), FileIO(path), etag="abc", headers=HEADERS)
        os.truncate(path, 1000)
        return response

    async with running_server(app) as running:
        stream = await running.connect()
        await stream.send_all(b"GET /short HTTP/1.1\r\nHost: x\r\n\r\n")
        with trio.fail_after(5):
            got = await read_all(stream)
        assert len(got.partition(b"\r\n\r\n")[2]) == 1000


async def test_files_outside_the_page_cache_are_read_by_a_thread(tmp_path):
    path = tmp_path / "blob"
    path.write_bytes(DATA)
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        assert await read_at(descriptor, 500_000, 1000) == DATA[1000:501_000]
        assert await read_at(descriptor, 500_000, 900_000) == DATA[900_000:]
        assert await read_at(descriptor, 10, 10**9) == b""
    finally:
        os.close(descriptor)

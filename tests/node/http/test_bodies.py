"""Request bodies: size limits, minimum speed, and multipart forms that are parsed while they arrive."""

import tracemalloc

import httpx
import pytest
import trio
from hypothesis import given
from hypothesis import strategies as st
from quart import request

from node.http import bodies
from node.http.bodies import FORM_PARTS_MAX, Field, FileChunk, FileEnd, FileStart, Pace
from node.http.request import Request
from node.server.application import make_application
from node.server.quart_adapter import request_of
from tests.node.server.servers import make_settings, read_all, running_server

LIMIT = 100_000
TYPE = "multipart/form-data; boundary=frontier"


def make_app():
    app = make_application(make_settings())

    @app.post("/stream")
    async def stream():
        return str(sum([len(chunk) async for chunk in bodies.stream(request_of(request, {}), LIMIT)]))

    @app.post("/form")
    async def form():
        app.events = collapse([event async for event in bodies.form(request_of(request, {}), LIMIT)])
        return "taken"

    @app.post("/large")
    async def large():
        size = 0
        async for event in bodies.form(request_of(request, {}), 2**30):
            size += len(event.data) if isinstance(event, FileChunk) else 0
        return str(size)

    return app


def collapse(events):
    """Join adjacent chunks, because their boundaries do not matter."""
    joined = []
    for event in events:
        if isinstance(event, FileChunk) and joined and isinstance(joined[-1], FileChunk):
            joined[-1] = FileChunk(joined[-1].data + event.data)
        else:
            joined.append(event)
    return joined


async def chunked(data, size=1000):
    for at in range(0, len(data), size):
        yield data[at : at + size]


def head(name, more=""):
    return f'--frontier\r\nContent-Disposition: form-data; name="{name}"{more}\r\n\r\n'.encode()


GOOD = (
    head("caption") + "שמש 🌅".encode() + b"\r\n"
    + head("photo", '; filename="../../etc/p.jpg"\r\nContent-Type: image/jpeg')
    + b"\r\n--frontie\r\n\x00\xff\r\n"
    + head("empty", '; filename=""') + b"\r\n--frontier--\r\n"
)  # fmt: skip


@given(st.lists(st.tuples(st.integers(0, 5000), st.floats(0, 3)), max_size=60))
def test_the_wait_for_each_portion_of_a_body_is_limited(chunks):
    pace, waited, count = Pace(10, 4096), 0.0, 0
    for size, wished in chunks:
        wait = min(wished, pace.timeout())
        pace.received(size, wait)
        waited, count = waited + wait, count + size
        assert waited <= 10 * (count // 4096 + 1) + 1e-6


async def test_a_chunk_after_its_deadline_gives_a_timeout_of_zero():
    pace = Pace(10, 4096)
    pace.received(100, 10.5)  # a busy event loop delivers the chunk and the timeout together
    assert pace.timeout() == 0
    with trio.move_on_after(pace.timeout()):
        await trio.sleep_forever()


async def test_the_size_limit_applies_to_declared_and_chunked_bodies():
    async with running_server(make_app()) as running, httpx.AsyncClient(base_url=running.url) as client:
        for size, status in ((0, 200), (LIMIT, 200), (LIMIT + 1, 413), (5 * LIMIT, 413)):
            for content in (b"x" * size, chunked(b"x" * size)):
                response = await client.post("/stream", content=content)
                assert response.status_code == status, size
                if status == 200:
                    assert response.text == str(size)
                else:
                    assert response.json()["code"] == "too_large" and str(LIMIT) in response.json()["detail"]


@pytest.mark.slow
@pytest.mark.parametrize("path", ["/stream", "/form"])
async def test_a_body_that_is_too_slow_is_refused_with_408(path):
    async with running_server(make_app(), body_stall_s=0.4, body_stall_bytes=1000) as running:
        stream = await running.connect()
        fields = f"Host: x\r\nContent-Type: {TYPE}\r\nContent-Length: 50000\r\n\r\n"
        await stream.send_all(f"POST {path} HTTP/1.1\r\n{fields}".encode())
        got = b""
        with trio.fail_after(8):
            async with trio.open_nursery() as nursery:

                async def trickle():
                    while True:
                        await stream.send_all(b"-")
                        await trio.sleep(0.05)

                nursery.start_soon(trickle)
                got = await stream.receive_some(65536)
                nursery.cancel_scope.cancel()
        assert got.startswith(b"HTTP/1.1 408") and b'"too_slow"' in got
        assert b"connection: close" in got.lower()


@pytest.mark.slow
async def test_a_slow_body_above_the_minimum_speed_is_accepted(idle_clock):
    async with running_server(make_app(), body_stall_s=0.3, body_stall_bytes=100) as running:
        stream = await running.connect()
        await stream.send_all(
            b"POST /stream HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 1000\r\n\r\n"
        )
        for _ in range(10):
            await stream.send_all(b"x" * 100)
            await trio.sleep(0.08)
        assert (await read_all(stream)).endswith(b"1000")


def request_with_body(pieces, kind=TYPE):
    """Return a request whose body arrives in the given chunks."""
    return Request("POST", headers=[(b"content-type", kind.encode())], body=pieces)


@pytest.mark.parametrize("size", [*range(1, 80), 100, 10_000])
async def test_a_form_is_parsed_the_same_with_chunks_of_any_size(size):
    events = [event async for event in bodies.form(request_with_body(chunked(GOOD, size)), LIMIT)]
    assert collapse(events) == [
        Field("caption", "שמש 🌅"),
        FileStart("photo", "../../etc/p.jpg", "image/jpeg"),
        FileChunk(b"\r\n--frontie\r\n\x00\xff"),
        FileEnd(),
        FileStart("empty", "", ""),
        FileEnd(),
    ]


async def test_a_form_is_parsed_the_same_if_it_is_divided_at_any_byte():
    async def cut(at):
        yield GOOD[:at]
        yield GOOD[at:]

    seen = [
        collapse([event async for event in bodies.form(request_with_body(cut(at)), LIMIT)])
        for at in range(1, len(GOOD))
    ]
    assert all(events == seen[0] for events in seen) and len(seen[0]) == 6


async def test_a_form_can_be_sent_over_http():
    app = make_app()
    async with running_server(app) as running, httpx.AsyncClient(base_url=running.url) as client:
        response = await client.post("/form", content=chunked(GOOD, 50), headers={"Content-Type": TYPE})
        assert response.text == "taken"
    assert app.events[0] == Field("caption", "שמש 🌅") and len(app.events) == 6


@pytest.mark.parametrize("boundary", ["----=_Part_0_12.34", "a:b/c?d=(e)", '"a b"', "x'+_,-./:=?"])
async def test_boundaries_may_lack_their_quotes(boundary):
    app = make_app()
    content = GOOD.replace(b"frontier", boundary.strip('"').encode())
    async with running_server(app) as running, httpx.AsyncClient(base_url=running.url) as client:
        for more in ("", "; charset=utf-8"):
            kind = f"multipart/form-data; boundary={boundary}{more}"
            response = await client.post("/form", content=content, headers={"Content-Type": kind})
            assert response.text == "taken"


@pytest.mark.parametrize(
    "content, kind, status, code",
    [
        (GOOD, "application/json", 415, "unsupported_media"),
        (GOOD, None, 415, "unsupported_media"),
        (GOOD, "multipart/form-data", 400, "malformed_form"),
        (GOOD, "multipart/form-data; boundary=" + "x" * 71, 400, "malformed_form"),
        (GOOD, "multipart/form-data; boundary=other", 400, "malformed_form"),
        (b"", TYPE, 400, "malformed_form"),
        (b"x" * 90_000, TYPE, 400, "malformed_form"),
        (GOOD[:-20], TYPE, 400, "malformed_form"),
        (GOOD[:30], TYPE, 400, "malformed_form"),
        (b"--frontier\r\n\r\nno disposition\r\n--frontier--\r\n", TYPE, 400, "malformed_form"),
        (
            b"--frontier\r\nContent-Disposition: form-data\r\n\r\nx\r\n--frontier--\r\n",
            TYPE,
            400,
            "malformed_form",
        ),
        (b"--frontier\r\nX: " + b"y" * 50_000, TYPE, 400, "malformed_form"),
        (b"--frontier\r\n\xff: x\r\n\r\n", TYPE, 400, "malformed_form"),
        (head("a") + b"\xff\r\n--frontier--\r\n", TYPE, 422, "invalid_field"),
        (head("a") + b"\x00\r\n--frontier--\r\n", TYPE, 422, "invalid_field"),
        (head("a") + b"y" * 70_000 + b"\r\n--frontier--\r\n", TYPE, 413, "too_large"),
        ((head("a") + b"y\r\n") * (FORM_PARTS_MAX + 1) + b"--frontier--\r\n", TYPE, 400, "malformed_form"),
        (head("a", '; filename="f"') + b"y" * LIMIT + b"\r\n--frontier--\r\n", TYPE, 413, "too_large"),
    ],
)
async def test_an_invalid_form_is_explained(content, kind, status, code):
    async with running_server(make_app()) as running, httpx.AsyncClient(base_url=running.url) as client:
        response = await client.post("/form", content=content, headers={"Content-Type": kind} if kind else {})
        assert (response.status_code, response.json()["code"]) == (status, code), response.text


def part(disposition, data, *more):
    lines = ["--frontier", f"Content-Disposition: form-data; {disposition}", *more, "", ""]
    return "\r\n".join(lines).encode("latin-1") + data + b"\r\n"


@pytest.mark.parametrize(
    "sent",
    [
        part('name="photo"', b"\xff\0"),
        part('name="photo"', b"\xff\0", "Content-Type: image/jpeg"),
        part('filename="caf\xe9.jpg"; name="photo"', b"\xff\0"),  # Windows-1252
        part('name="photo"; filename="\x95\\"', b"\xff\0"),  # Shift JIS, where the second byte is a backslash
        part('filename="\x95\\"; name="photo"', b"\xff\0"),
        part("name=photo; filename*=UTF-8''caf%C3%A9.jpg", b"\xff\0"),
        part('name="photo"; filename="a.jpg"', b"\xff\0", "Content-Transfer-Encoding: Binary"),
    ],
)
@pytest.mark.parametrize("kind", [TYPE, 'Multipart/Form-Data; Boundary="frontier"'])
async def test_a_photo_is_accepted_with_any_valid_headers_of_its_part(sent, kind):
    for size in (1, 7, 10_000):
        request = request_with_body(chunked(sent + b"--frontier--\r\n", size), kind)
        events = [event async for event in bodies.form(request, LIMIT, files=("photo",))]
        assert isinstance(events[0], FileStart) and events[0].name == "photo"
        assert collapse(events)[1:] == [FileChunk(b"\xff\0"), FileEnd()]


OLD = "Grüße\nvon hier".encode("cp1252")


@pytest.mark.parametrize(
    "sent",
    [
        part('name="caption"', "Grüße\r\nvon hier".encode()),
        part('name="caption"; filename="caption.txt"', "Grüße\r\nvon hier".encode("utf-8-sig")),
        part('name="caption"; filename="caption.txt"', "Grüße\r\nvon hier".encode("utf-16")),
        part('name="caption"', OLD, "Content-Type: text/plain; charset=latin1"),
        part('name="_charset_"', b"windows-1252") + part('name="caption"', OLD),
    ],
)
async def test_a_text_is_decoded_with_its_declared_encoding(sent):
    request = request_with_body(chunked(sent + b"--frontier--\r\n"))
    events = [event async for event in bodies.form(request, LIMIT, texts=("caption",))]
    assert events == [Field("caption", "Grüße\nvon hier")]


async def test_a_text_in_an_unknown_encoding_is_refused_with_the_reason():
    sent = part('name="caption"', "Grüße".encode("cp1252")) + b"--frontier--\r\n"
    async with running_server(make_app()) as running, httpx.AsyncClient(base_url=running.url) as client:
        response = await client.post("/form", content=sent, headers={"Content-Type": TYPE})
        assert response.status_code == 422 and "caption" in response.text and "Windows-1252" in response.text
        sent = part('name="a"', b"eA==", "Content-Transfer-Encoding: base64") + b"--frontier--\r\n"
        response = await client.post("/form", content=sent, headers={"Content-Type": TYPE})
        assert response.status_code == 400 and "base64" in response.text


async def test_a_handler_ends_when_its_client_disconnects():
    app = make_app()
    left = trio.Event()

    @app.post("/left")
    async def leave():
        try:
            async for _ in bodies.stream(request_of(request, {}), LIMIT):
                pass
        finally:
            left.set()
        return "never"

    async with running_server(app) as running:
        stream = await running.connect()
        await stream.send_all(b"POST /left HTTP/1.1\r\nHost: x\r\nContent-Length: 500\r\n\r\nhalf")
        await stream.aclose()
        with trio.fail_after(5):
            await left.wait()


@pytest.mark.slow
async def test_a_large_form_needs_constant_memory():
    size = 48 * 2**20
    piece = bytes(range(256)) * 256

    async def content():
        yield head("photo", '; filename="f"')
        for _ in range(size // len(piece)):
            yield piece
        yield b"\r\n--frontier--\r\n"

    async with (
        running_server(make_app()) as running,
        httpx.AsyncClient(base_url=running.url, timeout=60) as client,
    ):
        tracemalloc.start()
        try:
            response = await client.post("/large", content=content(), headers={"Content-Type": TYPE})
            _, peak = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
        assert response.text == str(size)
        assert peak < 12 * 2**20

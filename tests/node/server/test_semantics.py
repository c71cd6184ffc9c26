"""Rules of HTTP that apply to every route (RFC 9110, 9111, 9112), tested on a node over real sockets."""

import pytest
import trio

from tests.node.node_fixture import picture, running

CHEAP = ("accounts.argon2_memory_kib=64", "accounts.argon2_passes=1", "accounts.argon2_lanes=1")
ORIGIN = "https://club.example"


class Answer:
    def __init__(self, data):
        head, _, self.body = data.partition(b"\r\n\r\n")
        first, *lines = head.decode("latin-1").split("\r\n")
        self.status = int(first.split(" ")[1])
        self.headers = {}
        for line in lines:
            name, _, value = line.partition(": ")
            assert name.lower() not in self.headers or name.lower() in ("vary", "set-cookie"), line
            self.headers[name.lower()] = ", ".join(filter(None, [self.headers.get(name.lower()), value]))


@pytest.fixture(scope="module")
def photo_bytes():
    return picture(size=(900, 700))


@pytest.fixture
async def node(tmp_path, photo_bytes):
    async with running(tmp_path / "node", *CHEAP, f"http.cors_origins={ORIGIN}") as node:
        node.ada = await node.sign_up("ada")
        post = await node.ada.post_photo(photo_bytes)
        node.photo = post["media"][0]["urls"]["thumbnail"]["jpeg"].removeprefix(node.url)
        yield node


async def ask(node, request, *lines, body=b""):
    """Return the bytes of the response to a request with these lines, after which the connection closes."""
    stream = await trio.open_tcp_stream("127.0.0.1", node.addresses.http.port)
    async with stream:
        head = "\r\n".join([f"{request} HTTP/1.1", "Host: x", "Connection: close", *lines, "", ""])
        await stream.send_all(head.encode("latin-1") + body)
        got = b""
        with trio.fail_after(10):
            async for data in stream:
                got += data
        return got


@pytest.mark.slow
async def test_photos_support_conditional_requests_and_ranges(node):
    whole = Answer(await ask(node, f"GET {node.photo}"))
    size, etag = len(whole.body), whole.headers["etag"]
    for request, lines, status, length in [
        ("HEAD", ["Range: bytes=0-9"], 200, 0),
        ("GET", ["Range: bytes=0-9"], 206, 10),
        ("GET", ["Range: bytes=0-9", f"If-Range: {etag}"], 206, 10),
        ("GET", ["Range: bytes=0-9", 'If-Range: "other"'], 200, size),
        ("GET", ["Range: bytes=0-9", "If-Range: Tue, 01 Jan 2030 00:00:00 GMT"], 200, size),
        ("GET", ['If-None-Match: "other"', f"If-None-Match: {etag}"], 304, 0),
        ("HEAD", [f"If-None-Match: W/{etag}"], 304, 0),
        ("GET", ['If-None-Match: "other"', "If-Modified-Since: Tue, 01 Jan 2030 00:00:00 GMT"], 200, size),
        ("GET", ['If-Match: "other"'], 412, None),
        ("GET", ['If-Match: "other"', f"If-Match: {etag}"], 200, size),
        ("HEAD", ['If-Match: "other"'], 412, 0),
    ]:
        for more in ([], [f"Origin: {ORIGIN}"]):  # with an Origin, the web framework serves the file
            answer = Answer(await ask(node, f"{request} {node.photo}", *lines, *more))
            assert answer.status == status, (request, lines, more)
            assert length is None or len(answer.body) == length, (request, lines, more)
            if status == 304:
                assert "content-length" not in answer.headers
                assert answer.headers["etag"] == etag and "max-age" in answer.headers["cache-control"]
            if request == "HEAD" and status == 200:
                assert answer.headers["content-length"] == str(size) and "content-range" not in answer.headers


@pytest.mark.slow
async def test_arguments_that_other_sites_add_to_a_photos_link_are_ignored(node):
    whole = Answer(await ask(node, f"GET {node.photo}"))
    for line in ([], [f"Origin: {ORIGIN}"]):  # with an Origin, the web framework serves the file
        answer = Answer(await ask(node, f"GET {node.photo}?fbclid=x&utm_source=y", *line))
        assert answer.status == 200 and answer.body == whole.body


@pytest.mark.slow
async def test_head_returns_the_headers_of_get_without_a_body(node):
    for path in ("/", "/v1/feed", "/openapi.json", "/readyz", "/nowhere", "/sw.js", node.photo):
        answers = [Answer(await ask(node, f"{method} {path}")) for method in ("GET", "HEAD")]
        got, head = answers
        assert head.status == got.status and head.body == b""
        assert set(head.headers) == set(got.headers), path
        if path != "/":  # this page contains new tokens each time, so its length differs
            assert head.headers["content-length"] == got.headers["content-length"] == str(len(got.body))


@pytest.mark.slow
async def test_responses_without_content_have_no_content_length(node):
    token = f"Authorization: Bearer {node.ada.access_token}"
    deleted = Answer(await ask(node, "DELETE /v1/sessions", token))
    preflight = Answer(
        await ask(node, "OPTIONS /v1/feed", f"Origin: {ORIGIN}", "Access-Control-Request-Method: GET")
    )
    for answer in (deleted, preflight):
        assert answer.status == 204 and answer.body == b""
        assert not {"content-length", "content-type", "transfer-encoding"} & set(answer.headers)


@pytest.mark.slow
async def test_a_write_with_an_if_match_condition_is_refused(node):
    lines = [f"Authorization: Bearer {node.ada.access_token}", "Content-Type: application/json"]
    body = b'{"bio": "new"}'
    length = f"Content-Length: {len(body)}"
    answer = Answer(await ask(node, "PATCH /v1/users/me", *lines, length, 'If-Match: "1"', body=body))
    assert answer.status == 412 and b"precondition_failed" in answer.body
    assert (await node.ada.call("GET", "/v1/users/me"))["bio"] == ""
    answer = Answer(await ask(node, "PATCH /v1/users/me", *lines, length, "If-Match: *", body=body))
    assert answer.status == 200


@pytest.mark.slow
async def test_100_continue_is_sent_only_if_the_body_will_be_read(node):
    expects = ["Expect: 100-continue", "Content-Type: application/json"]
    token = f"Authorization: Bearer {node.ada.access_token}"
    for lines, status in [
        (["Content-Length: 20"], 401),
        ([token, "Content-Length: 99999999"], 413),
        ([token, "Transfer-Encoding: chunked", "Authorization: Bearer x"], 401),
    ]:
        got = await ask(node, "PATCH /v1/users/me", *expects, *lines)
        assert got.startswith(b"HTTP/1.1 %d " % status), got
        assert b"connection: close" in got.lower()
    body = b'{"bio": "asked"}'
    got = await ask(node, "PATCH /v1/users/me", *expects, token, f"Content-Length: {len(body)}", body=body)
    assert b"HTTP/1.1 200 " in got and b'"asked"' in got


@pytest.mark.slow
async def test_cached_photos_are_readable_by_allowed_origins_whoever_requested_them_first(node):
    for path in (node.photo, "/openapi.json", "/sw.js", "/nowhere", "/v1/feed"):
        for lines in ([], ["Range: bytes=0-1"], [f"Origin: {ORIGIN}"], ["Origin: https://other.example"]):
            answer = Answer(await ask(node, f"GET {path}", *lines))
            assert "origin" in answer.headers["vary"].lower(), (path, lines)
            allowed = answer.headers.get("access-control-allow-origin")
            assert allowed == (ORIGIN if lines == [f"Origin: {ORIGIN}"] else None)
    etag = Answer(await ask(node, f"GET {node.photo}")).headers["etag"]
    unchanged = Answer(await ask(node, f"GET {node.photo}", f"If-None-Match: {etag}"))
    assert unchanged.status == 304 and unchanged.headers["vary"] == "Origin"


@pytest.mark.slow
async def test_scripts_of_allowed_origins_can_use_all_headers_of_the_api(node):
    wanted = ["Access-Control-Request-Method: POST", "Access-Control-Request-Headers: heliograph-device"]
    preflight = Answer(await ask(node, "OPTIONS /v1/sessions", f"Origin: {ORIGIN}", *wanted))
    allowed = preflight.headers["access-control-allow-headers"].lower().split(", ")
    assert {"authorization", "idempotency-key", "heliograph-token", "heliograph-device"} <= set(allowed)
    body = b'{"username": "ben", "password": "three quiet herons"}'
    lines = [f"Origin: {ORIGIN}", "Content-Type: application/json", f"Content-Length: {len(body)}"]
    signed_up = Answer(await ask(node, "POST /v1/users", *lines, body=body))
    assert signed_up.status == 201
    exposed = signed_up.headers["access-control-expose-headers"].lower().split(", ")
    names = {name for name in signed_up.headers if name.startswith(("heliograph-", "ratelimit-"))}
    assert "heliograph-device" in names and names <= set(exposed)


@pytest.mark.slow
async def test_every_form_of_a_request_target_is_accepted(node):
    port = node.addresses.http.port
    for request, status in [
        (f"GET http://127.0.0.1:{port}/readyz", 200),
        (f"GET http://127.0.0.1:{port}/readyz?x=1", 200),
        (f"GET http://127.0.0.1:{port}", 200),
        ("OPTIONS *", 204),
        ("GET *", 400),
        ("GET ?x", 400),
        ("GET readyz", 400),
        ("GET http://[/x", 400),
        ("CONNECT x:80", 400),
        ("GET /%72eadyz", 200),
        ("GET /%zz", 404),
        ("GET /%", 404),
        ("GET /%00", 404),
        ("GET /%ff%fe", 404),
        ("GET /v1/users/%2e%2e/feed", 404),
        ("OPTIONS /v1/feed", 200),
        ("TRACE /readyz", 405),
        ("BREW /readyz", 405),
    ]:
        answer = Answer(await ask(node, request))
        assert answer.status == status, (request, answer.status, answer.body)
        if status in (204, 405) or request.startswith("OPTIONS"):
            assert "GET" in answer.headers["allow"]

"""Requests as bytes: which ones are understood, and which are rejected because others could read them
differently."""

import pytest

from node.server.http1_parser import END, BodyPart, Malformed, RequestHead, RequestParser

HEADER_BYTES_MAX = 1000
GET = b"GET /a?b HTTP/1.1\r\nHost: x\r\n\r\n"


def parse(data, step=None):
    """Return the events of all bytes, which arrive `step` at a time."""
    parser = RequestParser(HEADER_BYTES_MAX)
    for at in range(0, len(data), step or len(data)):
        parser.feed(data[at : at + (step or len(data))])
    return merged(parser.events)


def merged(events):
    """The events with the parts of each body joined."""
    result = []
    for event in events:
        if isinstance(event, BodyPart) and result and isinstance(result[-1], BodyPart):
            event = BodyPart(result.pop().data + event.data)
        result.append(event)
    return result


def post(headers, body, version=b"1.1"):
    return b"POST / HTTP/" + version + b"\r\nHost: x\r\n" + headers + b"\r\n\r\n" + body


@pytest.mark.parametrize("step", [1, 2, 7, None])
def test_pieces_of_any_size_give_the_same_requests(step):
    data = GET + post(b"Content-Length: 5", b"hello") + post(b"Transfer-Encoding: chunked", CHUNKS) + GET
    first, end, second, body, end_2, third, chunks, end_3, last, end_4 = parse(data, step)
    assert first == last == RequestHead(b"GET", b"/a?b", "1.1", [(b"host", b"x")], True, False, False, b"")
    assert (second.method, second.has_body, third.has_body) == (b"POST", True, True)
    assert (body.data, chunks.data) == (b"hello", b"hello world")
    assert {end, end_2, end_3, end_4} == {END}


CHUNKS = b"5;note=1\r\nhello\r\n6\r\n world\r\n0\r\nTrailer: dropped\r\n\r\n"


@pytest.mark.parametrize(
    "data",
    [
        post(b"Content-Length: 3\r\nTransfer-Encoding: chunked", b"0\r\n\r\n"),
        post(b"Content-Length: 3\r\nContent-Length: 4", b"abcd"),
        post(b"Content-Length: +3", b"abc"),
        post(b"Content-Length: 3, 3", b"abc"),
        post(b"Transfer-Encoding: gzip", b""),
        post(b"Transfer-Encoding: gzip, chunked", b"0\r\n\r\n"),
        post(b"Transfer-Encoding: chunked, identity", b"0\r\n\r\n"),
        post(b"Transfer-Encoding: chunked", b"0\r\n\r\n", version=b"1.0"),
        post(b"Transfer-Encoding: chunked", b"zz\r\n"),
        post(b"Transfer-Encoding : chunked", b"0\r\n\r\n"),
        post(b"X: a\r\n folded", b""),
        post(b"X: a\nContent-Length: 3", b"abc"),
        post(b"X: \0", b""),
        b"GET / HTTP/1.1\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: x\r\nHost: y\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: x/y\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: me@x\r\n\r\n",
        b"GET / HTTP/2.0\r\nHost: x\r\n\r\n",
        b"GET / HTTP/1.1\nHost: x\n\n",
        b"\x16\x03\x01\x02\x00\x01",
    ],
)
def test_ambiguous_requests_are_rejected(data):
    event = parse(data)[-1]
    assert isinstance(event, Malformed) and event.code == "malformed_request"


@pytest.mark.parametrize(
    "unfinished",
    [b"GET / HTTP/1.1\r\nX: ", b"GET /", post(b"Transfer-Encoding: chunked", b"0\r\nTrailer: ")],
)
def test_a_head_or_trailer_without_end_is_rejected(unfinished):
    parser = RequestParser(HEADER_BYTES_MAX)
    parser.feed(unfinished)
    for _ in range(HEADER_BYTES_MAX // 100 + 1):
        parser.feed(b"x" * 100)
    assert parser.events[-1].code == "headers_too_large"


def test_nothing_follows_a_request_that_closes_the_connection():
    events = parse(b"GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n" + GET)
    assert [type(event) for event in events] == [RequestHead, type(END)]
    assert not events[0].keep_alive


def test_requests_before_a_malformed_one_are_kept():
    head, end, malformed = parse(GET + b"rubbish\r\n\r\n")
    assert (head.method, end) == (b"GET", END) and isinstance(malformed, Malformed)


def test_methods_that_llhttp_does_not_know():
    parser = RequestParser(HEADER_BYTES_MAX)
    parser.feed(b"BREW /pot HTTP/1.1\r\nHost: x\r\n\r\n")
    assert parser.events.popleft().method == b"BREW"
    parser.events.clear()
    parser.feed(GET)
    assert parser.events.popleft().method == b"GET"


@pytest.mark.parametrize(("first", "second"), [(b"B", GET), (b"BREW", GET[4:])])
def test_a_method_in_two_pieces_is_not_another_method(first, second):
    """`BGET /` must not be read as `GET /`, and `BREW/` not as `BREW /`."""
    parser = RequestParser(HEADER_BYTES_MAX)
    parser.feed(first)
    parser.feed(second)
    assert isinstance(parser.events[0], Malformed)


def test_a_wish_to_upgrade_is_reported_and_the_request_stays_usable():
    upgrade = b"GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: WebSocket\r\n\r\n"
    first, _, second, _ = parse(upgrade + GET)
    assert first.upgrade == b"websocket" and second.upgrade == b""


@pytest.mark.parametrize("step", [1, 7, None])
@pytest.mark.parametrize(
    "framing", [(b"Content-Length: %d" % len(GET), GET), (b"Transfer-Encoding: chunked", CHUNKS)]
)
def test_a_body_after_a_wish_to_upgrade_is_not_the_next_request(framing, step):
    """Java's HttpClient sends this wish with its first request, whatever that is."""
    wish = b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAEAAEAAAAIAAAAA\r\n"
    length, body = framing
    first, part, end, second, _ = parse(post(wish + length, body) + GET, step)
    assert (first.method, first.has_body, first.upgrade, end) == (b"POST", True, b"", END)
    assert part.data == (GET if body == GET else b"hello world") and second.target == b"/a?b"


def test_what_follows_connect_is_no_request():
    head, end = parse(b"CONNECT x:1 HTTP/1.1\r\nHost: x\r\nContent-Length: 32\r\n\r\n" + GET)
    assert (head.method, head.keep_alive, end) == (b"CONNECT", False, END)


@pytest.mark.parametrize("host", [b"", b"photos.example", b"my_nas:8080", b"[::1]:8080"])
def test_hosts(host):
    assert isinstance(parse(b"GET / HTTP/1.1\r\nHost: " + host + b"\r\n\r\n")[0], RequestHead)


def test_the_rest_of_a_body_is_passed_on_without_a_copy():
    parser = RequestParser(HEADER_BYTES_MAX)
    parser.feed(post(b"Content-Length: 2002", b"x"))
    middle = b"y" * 2000
    parser.feed(middle)
    assert parser.events[-1].data is middle
    parser.feed(b"z" + GET)
    assert [type(event) for event in parser.events][-4:] == [BodyPart, type(END), RequestHead, type(END)]


def test_a_request_after_a_body_is_checked_like_the_first():
    parser = RequestParser(HEADER_BYTES_MAX)
    parser.feed(post(b"Content-Length: 3", b"a"))
    parser.feed(b"bcGET / HTTP/1.1\r\n\r\n")
    assert isinstance(parser.events[-1], Malformed)


def test_nothing_follows_a_body_that_closes_the_connection():
    parser = RequestParser(HEADER_BYTES_MAX)
    parser.feed(post(b"Content-Length: 3\r\nConnection: close", b"a"))
    parser.feed(b"bc" + GET)
    assert [type(event) for event in parser.events] == [RequestHead, BodyPart, BodyPart, type(END)]

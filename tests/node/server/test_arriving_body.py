"""Bodies of writes that a connection answers without the web framework."""

import pytest
import trio

from node.runtime.problems import Problem
from node.server.arriving_body import CONTINUE, DRAIN_BYTES_MAX, ArrivingBody
from node.server.http1_parser import RequestParser

HEAD = b"POST /v1/follows HTTP/1.1\r\nHost: x\r\n%s\r\n\r\n"


def arriving(framing, *chunks, expects_continue=False):
    """A body after its head, of which the first chunk arrived together with it."""
    parser, sent, left = RequestParser(1 << 14), [], list(chunks[1:])
    parser.feed(HEAD % framing + chunks[0])
    parser.events.popleft()

    async def receive():
        await trio.lowlevel.checkpoint()
        return left.pop(0) if left else b""

    async def send(data):
        sent.append(data)

    return ArrivingBody(parser, receive, send, expects_continue=expects_continue), sent


async def whole(body):
    return b"".join([chunk async for chunk in body])


@pytest.mark.parametrize(
    ("framing", "chunks"),
    [
        (b"Content-Length: 6", (b"abcdef",)),
        (b"Content-Length: 6", (b"", b"abc", b"def")),
        (b"Transfer-Encoding: chunked", (b"3\r\nab", b"c\r\n3\r\ndef\r\n0\r\n", b"\r\n")),
    ],
)
async def test_a_body_is_read_however_it_arrives(framing, chunks):
    body, sent = arriving(framing, *chunks)
    assert await whole(body) == b"abcdef" and not sent
    assert body.is_complete


async def test_a_body_that_came_with_its_head_is_taken_at_once():
    body, _ = arriving(b"Content-Length: 6", b"abcdefGET / HTTP/1.1\r\nHost: x\r\n\r\n")
    assert body.take_whole() == b"abcdef" and body.is_complete
    assert body.take_whole() is None  # the next request has no body
    for chunks in ((b"abc", b"def"), (b"", b"abcdef")):
        body, _ = arriving(b"Content-Length: 6", *chunks)
        assert body.take_whole() is None and await whole(body) == b"abcdef"


async def test_a_client_that_waits_is_asked_for_the_body_once_it_is_wanted():
    body, sent = arriving(
        b"Content-Length: 6\r\nExpect: 100-continue", b"", b"abc", b"def", expects_continue=True
    )
    assert not sent
    assert await whole(body) == b"abcdef" and sent == [CONTINUE]


async def test_a_client_that_waits_in_vain_cannot_use_the_connection_again():
    body, sent = arriving(b"Content-Length: 6\r\nExpect: 100-continue", b"", expects_continue=True)
    assert not await body.finish() and not sent


@pytest.mark.parametrize("chunks", [(b"abc",), (b"", b"ab")])
async def test_a_body_that_ends_early_is_a_problem(chunks):
    body, _ = arriving(b"Content-Length: 6", *chunks)
    with pytest.raises(Problem, match="ended before the body"):
        await whole(body)


async def test_an_invalid_body_ends_the_connection():
    body, _ = arriving(b"Transfer-Encoding: chunked", b"no number\r\n")
    with pytest.raises(Problem, match="malformed"):
        await whole(body)
    assert not await body.finish()


async def test_what_a_handler_does_not_read_is_dropped_up_to_a_limit():
    body, _ = arriving(b"Content-Length: 9", b"abc", b"def", b"ghi")
    assert await body.finish()
    size = 4 * DRAIN_BYTES_MAX
    body, _ = arriving(b"Content-Length: %d" % size, b"", *[bytes(DRAIN_BYTES_MAX)] * 4)
    assert not await body.finish()

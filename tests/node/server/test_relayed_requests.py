"""A request that one process receives and another one answers; here both are tasks."""

import socket

import pytest
import trio
import trio.testing

from node.server.event_streams import ENDS_TURN
from node.server.http1 import END_TURN
from node.server.overload import Load
from node.server.relayed_requests import Frames, RelayedRequest, relay

START = {"type": "http.response.start", "status": 200, "headers": []}
PART = {"type": "http.response.body", "body": b"part", "more_body": True}
END = {"type": "http.response.body", "body": b""}
BODY = {"type": "http.request", "body": b"x" * 100_000, "more_body": True}


class Client:
    """Both ends of a relayed request with an endless body."""

    def __init__(self, nursery, app, headers=(), load=None):
        ours, theirs = socket.socketpair()
        self.frames, self.load = Frames(ours), load or Load()
        self.parts_sent, self.received, self.rejected = 0, [], []
        self.is_relayed, self.is_answered = trio.Event(), trio.Event()
        scope = {"type": "http", "method": "PUT", "raw_path": b"/", "headers": list(headers)}
        nursery.start_soon(self._relay, {**scope, "client": ("192.0.2.1", 7), END_TURN: print})
        nursery.start_soon(self._answer, theirs, app)

    async def _relay(self, scope):
        with trio.CancelScope() as self.connected:
            await relay(self.frames, scope, self._next_part, self._take, lambda: None)
        self.frames.close()
        self.is_relayed.set()

    async def _answer(self, sock, app):
        await RelayedRequest(sock, self.load).answer(app, self.rejected.append)
        self.is_answered.set()

    async def _next_part(self):
        self.parts_sent += 1
        return BODY

    async def _take(self, message):
        self.received.append(message)

    async def ended(self):
        await self.is_relayed.wait()
        await self.is_answered.wait()
        assert self.load.running == 0


async def test_the_application_sees_the_client_and_may_answer_before_the_body_ends(nursery):
    async def app(scope, receive, send):
        assert (scope["client"][0], scope["headers"]) == ("192.0.2.1", [(b"a", b"b")])
        assert await receive() == BODY
        for message in (START, PART, END):
            await send(message)

    client = Client(nursery, app, [(b"a", b"b")])
    await client.ended()
    assert client.received == [START, PART, END]


@pytest.mark.parametrize("headers", [[], [(b"expect", b"100-continue")]])
async def test_a_body_is_received_only_as_far_as_it_is_read_and_its_end_ends_the_request(nursery, headers):
    may_read = trio.Event()

    async def app(_scope, receive, _send):
        await may_read.wait()
        while True:
            await receive()

    client = Client(nursery, app, headers)
    await trio.testing.wait_all_tasks_blocked()
    assert client.parts_sent == 0 if headers else 0 < client.parts_sent < 50
    may_read.set()
    while client.parts_sent < 50:
        await trio.lowlevel.checkpoint()
    client.connected.cancel()
    await client.ended()


async def test_a_write_without_a_response_has_an_unknown_outcome(nursery):
    async def app(*_):
        pass

    client = Client(nursery, app)
    await client.ended()
    assert client.received[0]["status"] == 503 and b'"outcome_unknown"' in client.received[1]["body"]


async def test_a_request_is_rejected_during_overload(nursery):
    load = Load()
    load.rejects = lambda _target: True
    client = Client(nursery, None, load=load)
    await client.ended()
    assert (client.received[0]["status"], client.rejected) == (503, ["PUT"])


@pytest.mark.parametrize("is_event_stream", [True, False])
async def test_only_an_event_stream_is_completed_when_it_is_cut(nursery, is_event_stream):
    async def app(_scope, _receive, send):
        await send({**START, ENDS_TURN: is_event_stream})
        await send(PART)

    client = Client(nursery, app)
    await client.ended()
    assert client.received[-1] == (END if is_event_stream else PART)

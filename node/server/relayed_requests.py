"""Requests that one process receives and another one answers.

A connection with TLS cannot move to another process, because its keys cannot. So a reader process keeps it,
and relays each request that it cannot answer to the main process: the messages of ASGI, over a pair of Unix
sockets for this one request. The application sees the protocol and the address of the client as usual. The
sockets' buffers bound the memory in both directions, and closing one ends the request on the other side.

A frame is a length of four bytes and a message in MessagePack. The reader's first message is the scope.
"""

import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final

import msgspec
import trio

from node.http.conditions import SAFE
from node.http.problem_mapping import after_write
from node.runtime.problems import Problem
from node.server.app_tasks import Send
from node.server.early_answers import parts_of
from node.server.event_streams import ENDS_TURN
from node.server.http1 import END_TURN, App
from node.server.overload import Load, overloaded

LENGTH_BYTES: Final = 4
RECEIVE_BYTES: Final = 256 * 1024
WANTED: Final = "relay.body_wanted"  # the type of a message: the client may now be asked for its body
LAST_OF_CLIENT: Final = ("http.disconnect", "websocket.disconnect")

Receive = Callable[[], Awaitable[Any]]


class Frames:
    """One end of the sockets."""

    def __init__(self, sock: socket.socket) -> None:
        self._stream = trio.SocketStream(trio.socket.from_stdlib_socket(sock))
        self._received = bytearray()
        self._sending = trio.StrictFIFOLock()

    async def send(self, message: Any) -> bool:
        """Return False if the other side has ended the request."""
        data = msgspec.msgpack.encode(message)
        try:
            async with self._sending:
                await self._stream.send_all(len(data).to_bytes(LENGTH_BYTES, "big") + data)
        except trio.BrokenResourceError:
            return False
        return True

    async def receive(self) -> Any:
        """Return the next message; None at the end. Loses nothing if it is cancelled."""
        received = self._received
        while len(received) < (end := LENGTH_BYTES + int.from_bytes(received[:LENGTH_BYTES], "big")):
            try:
                data = await self._stream.receive_some(RECEIVE_BYTES)
            except trio.BrokenResourceError:
                return None
            if not data:
                return None
            received += data
        message = msgspec.msgpack.decode(received[LENGTH_BYTES:end])
        del received[:end]
        return message

    def stop_receiving(self) -> None:
        """Let `receive` return None after what has arrived."""
        with suppress(OSError):  # the other side has ended the request
            self._stream.socket.shutdown(socket.SHUT_RD)

    def close(self) -> None:
        self._stream.socket.close()


def _waits_for_continue(scope: Any) -> bool:
    return any(name == b"expect" for name, _ in scope["headers"])


async def send_problem(problem: Problem, scope: Any, send: Send) -> None:
    """Answer a request that reaches no application."""
    if scope["type"] != "http":
        await send({"type": "websocket.close"})
        return
    status, headers, body = parts_of(problem)
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": body})


# --- in the process that has the connection ------------------------------------------------------------
async def relay(
    frames: Frames, scope: Any, receive: Receive, send: Send, on_event_stream: Callable[[], None]
) -> None:
    """Pass a request on, and its response back. `on_event_stream` is called if the response is a stream of
    events, which `frames.stop_receiving` ends in order."""
    wanted = trio.Event()

    async def pass_request() -> None:
        if _waits_for_continue(scope):
            await wanted.wait()  # the first `receive` sends `100 Continue`
        while await frames.send(message := await receive()) and message["type"] not in LAST_OF_CLIENT:
            pass

    has_begun = is_open_stream = False
    async with trio.open_nursery() as nursery:
        await frames.send({name: value for name, value in scope.items() if name != END_TURN})
        nursery.start_soon(pass_request)
        while (message := await frames.receive()) is not None:
            if message["type"] == WANTED:
                wanted.set()
                continue
            has_begun = True
            if message.get(ENDS_TURN):
                is_open_stream = True
                on_event_stream()
            elif not message.get("more_body"):
                is_open_stream = False
            await send(message)
        nursery.cancel_scope.cancel()
    if is_open_stream and scope["type"] == "http":
        await send({"type": "http.response.body", "body": b""})
    elif not has_begun:
        problem = Problem("unavailable", "the request was not answered")
        is_read = scope.get("method", "GET") in SAFE  # a WebSocket has no method
        await send_problem(problem if is_read else after_write(problem), scope, send)


# --- in the process that answers -----------------------------------------------------------------------
class RelayedRequest:
    """Runs the application for one request, in its turn among those of this process."""

    def __init__(self, sock: socket.socket, load: Load) -> None:
        self._frames = Frames(sock)
        self._load = load
        self._running = trio.CancelScope()
        self._turn = trio.Event()
        self._has_turn_ended = False
        self._must_ask = False

    async def answer(self, app: App, on_rejected: Callable[[str], None]) -> None:
        """`on_rejected` gets the method of a request that is rejected because of overload."""
        try:
            with self._running:
                if (scope := await self._frames.receive()) is None:
                    return
                if self._load.rejects(scope["raw_path"]):
                    on_rejected(scope.get("method", "GET"))
                    await send_problem(overloaded(), scope, self._send)
                else:
                    await self._run(app, scope)
        finally:
            self._frames.close()

    async def _run(self, app: App, scope: Any) -> None:
        scope["headers"] = [(name, value) for name, value in scope["headers"]]
        scope[END_TURN] = self._end_turn
        self._must_ask = _waits_for_continue(scope)
        self._load.add(self._start, scope["raw_path"])
        try:
            await self._turn.wait()
            await app(scope, self._receive, self._send)
        finally:
            self._end_turn()

    def _start(self) -> bool:
        self._turn.set()
        return True

    def _end_turn(self) -> None:
        if not self._has_turn_ended:
            self._has_turn_ended = True
            self._load.end(self._start, trio.current_time())

    async def _receive(self) -> Any:
        if self._must_ask:
            self._must_ask = False
            await self._send({"type": WANTED})
        message = await self._frames.receive()
        if message is None:
            await self._give_up()
        return message

    async def _send(self, message: Any) -> None:
        if message.get(ENDS_TURN):
            self._end_turn()
        if not await self._frames.send(message):
            await self._give_up()

    async def _give_up(self) -> None:
        """End the request, because its connection has ended."""
        self._running.cancel()
        await trio.lowlevel.checkpoint()

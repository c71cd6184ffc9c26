"""One request of an HTTP/2 connection, from its turn to the end of its response.

A handler is not cancelled when its client resets the stream, just as with HTTP/1.1. It cannot read the rest
of the body then, and its response is dropped.
"""

import errno
from collections.abc import AsyncIterable
from contextlib import aclosing
from enum import Enum, auto
from functools import cached_property
from math import inf
from typing import Any, Final, Protocol

import trio

from node.http.part_files import SpansBody
from node.http.request import ArrivedBody, Response
from node.http.sendfile import FilePart
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.server.asgi import PROBLEM, Ends, scope_of
from node.server.direct_routes import CLIENT_LEFT, Found
from node.server.early_answers import is_read
from node.server.event_streams import ENDS_TURN
from node.server.guarded_stream import SEND_BYTES
from node.server.http1_parser import RequestHead
from node.server.http1_response import BODILESS
from node.server.http2.frames import FRAME_BYTES, Code, Stream
from node.server.http2.progress import UploadProgress, periods_max
from node.server.http2.sending import PIECE_BYTES_MAX, WAITING_BYTES_MAX, Sender, send_head, send_problem
from node.server.http2.stream_states import SENDING, State
from node.server.outlets import HeldBody, Outlet
from node.server.overload import STARTED, Start
from node.server.response_rules import CONNECTION_HEADERS
from node.server.serving import Serving
from node.server.websockets import SWITCHING

NOT_OF_HTTP2: Final = CONNECTION_HEADERS | {"sec-websocket-accept"}

log = get_logger("http")


class ClientLeft(Exception):
    """The stream was reset, so the rest of the response is not needed."""


class Stage(Enum):
    """The progress of the handler. It is not part of the stream's state, because it goes on after a reset."""

    QUEUED = auto()  # waits for its turn
    ABANDONED = auto()  # the stream was reset before that turn
    SUBMITTED = auto()  # a worker runs or postpones it; it has sent no head yet
    RESPONDING = auto()  # has sent the head, and may send a piece of the body
    YIELDING = auto()  # has sent a piece, and lets others run before the next one


class Connection(Protocol):
    @property
    def ends(self) -> Ends: ...

    def end_request(self, stream: Stream) -> None: ...

    def end_stalled(self, stream: Stream) -> None: ...

    def hold(self, stream: Stream) -> Outlet: ...


class Exchange(ArrivedBody):
    """A job for `Workers`. It is also the request's body: iterating raises Problem malformed_request if that
    ends early, and too_slow."""

    # These defaults spare most requests the time to set them.
    wanted_bytes = 0
    _turn: Start | None = None
    _stage = Stage.QUEUED
    _is_received = False  # the ASGI application has the end of the body; its response may have begun before
    _arrived: trio.Event | None = None  # more of the body, or a reset
    _resumed: trio.Event | None = None
    _due = inf  # for the client to take SEND_BYTES more
    _sent_bytes = 0
    _marks = 0, 0, 0  # when `_due` was set: the bytes of this response, of all responses and of all uploads
    _periods = 0  # in a row, in which the client took too little
    _progress: UploadProgress | None = None  # from the first wait for the body
    _start: Any = None  # the ASGI application's status and headers

    def __init__(
        self, serving: Serving, owner: Connection, sender: Sender, stream: Stream, head: RequestHead
    ) -> None:
        self.connection = sender
        self.stream = stream
        self._serving = serving
        self._owner = owner
        self._head = head

    @cached_property
    def client(self) -> str:
        """The address of the person, also behind a proxy."""
        forwarded = b",".join(value for name, value in self._head.headers if name == b"x-forwarded-for")
        return self._serving.proxies.client(self._owner.ends.client[0], forwarded.decode("latin-1"))

    # --- the turn --------------------------------------------------------------------------------------
    def wait_for_turn(self) -> None:
        self._stage = Stage.QUEUED
        if self.stream.state is State.RESET:
            self._end()
        elif self._serving.load.starts_at_once():
            self._turn = STARTED
            self._submit()
        else:
            self._turn = self._submit
            self._serving.load.add(self._turn, self._head.target, is_read(self._head.method))

    def _submit(self) -> bool:
        self._stage = Stage.SUBMITTED
        self._serving.workers.submit(self)
        return True

    def end_turn(self) -> None:
        if (turn := self._turn) is not None:
            self._turn = None
            self._serving.load.end(turn, trio.current_time())

    def notice(self) -> None:
        """More of the body has arrived, or the stream was reset."""
        if self._arrived is not None:
            self._arrived.set()
        if self.stream.state is State.RESET and self._stage is Stage.QUEUED:
            self._stage = Stage.ABANDONED
            self._serving.load.abandoned += 1
            self._end()
        elif self.stream.state is State.RESET and self._resumed is not None:
            self._resumed.set()

    def _end(self) -> None:
        self.end_turn()
        self._owner.end_request(self.stream)

    async def run(self) -> None:
        if self.connection.waiting_bytes >= WAITING_BYTES_MAX and not self.connection.frames.is_proxy:
            self.end_turn()
            return self.connection.postponed.append(self.wait_for_turn)
        is_held = False
        try:
            if self.stream.state is State.RESET:
                self._serving.load.abandoned += 1
            elif (matched := self._serving.direct.find(self._head)) is not None:
                is_held = await self._respond(matched)
            elif self._head.upgrade:
                self._reject(Problem("not_found", "there is no WebSocket at this address"))
            else:
                scope = scope_of(self._head, self._owner.ends, self.end_turn)
                await self._serving.app(scope, self._asgi_receive, self._asgi_send)
        except* ClientLeft:
            pass
        except* Exception as errors:
            log.error("request_failed", exc_info=errors)
            if self.stream.state in SENDING and self._stage is Stage.SUBMITTED:
                self._reject(Problem("internal"))
        finally:
            if self.stream.state in SENDING and not is_held:
                self.connection.frames.reset(self.stream, Code.INTERNAL_ERROR)
            self._end()
        return None

    def _reject(self, problem: Problem) -> None:
        send_problem(
            self.connection.frames, self.stream, problem, self._head, self._serving.settings.cors_origins
        )

    async def _respond(self, matched: Found) -> bool:
        """Return whether the stream stays open."""
        direct, head, ends = self._serving.direct, self._head, self._owner.ends
        response, status = None, CLIENT_LEFT
        try:
            response = await direct.respond(
                matched, head, ends, self if head.has_body else None, self.end_turn
            )
            status, body = response.status, response.body
            if isinstance(body, HeldBody):
                self._hold(response, body)
                return True
            is_empty = body == b"" or status in BODILESS
            self._send_head(status, response.headers, is_last=is_empty)
            if not is_empty:
                await (self._send(body, is_last=True) if isinstance(body, bytes) else self._send_parts(body))
            return False
        finally:
            direct.end(matched, status)
            if response is not None:
                response.close()

    def _hold(self, response: Response, body: HeldBody) -> None:
        headers = [line for line in response.headers if line[0].lower() not in NOT_OF_HTTP2]
        self._send_head(200 if response.status == SWITCHING else response.status, headers, is_last=False)
        body.take_over(self._owner.hold(self.stream))

    # --- the request's body ----------------------------------------------------------------------------
    def take_whole(self) -> bytes | None:
        stream = self.stream
        return self.connection.frames.take(stream) if stream.state in (State.RECEIVED, State.CLOSED) else None

    def __aiter__(self) -> Exchange:
        return self

    async def __anext__(self) -> bytes:
        stream, sender = self.stream, self.connection
        if stream.state is State.EXPECTING and self._stage is Stage.SUBMITTED:
            send_head(sender.frames, stream, 100, (), is_last=False)
            sender.flush()
        sender.frames.begin_body(stream)
        while not stream.body:
            if stream.state is State.RESET:
                raise Problem("malformed_request", "the request ended before its body")
            if stream.state is not State.OPEN:
                raise StopAsyncIteration
            await self._wait_for_body()
        data = sender.frames.take(stream)
        if self._progress is not None:
            self._progress.received(len(data))
        sender.flush()
        return data

    async def _wait_for_body(self) -> None:
        sender = self.connection
        progress = self._progress = self._progress or UploadProgress(sender.frames, self._serving.settings)
        if progress.left_s <= 0:
            progress.extend(is_sending=bool(sender.unsent))
        due = trio.current_time() + progress.left_s
        with trio.move_on_at(due):
            await self._news()
        progress.left_s = due - trio.current_time()

    async def _news(self) -> None:
        self._arrived = trio.Event()
        await self._arrived.wait()

    # --- the response ----------------------------------------------------------------------------------
    def _send_head(self, status: int, headers: list[tuple[str, str]], *, is_last: bool) -> None:
        if self.stream.state is State.RESET:
            raise ClientLeft
        send_head(self.connection.frames, self.stream, status, headers, is_last=is_last)
        self._stage = Stage.RESPONDING

    async def _send_parts(self, body: AsyncIterable[bytes]) -> None:
        try:
            if isinstance(body, FilePart):
                return await self._send_file(body, is_last=True)
            self.connection.flush()
            if isinstance(body, SpansBody):
                async with aclosing(body.files()) as files:
                    async for file in files:
                        await self._send_file(file, is_last=False)
                        self.connection.flush()
            else:
                async for part in body:
                    self._due = inf
                    await self._send(part, is_last=False)
                    self.connection.flush()
            await self._send(b"", is_last=True)
        except OSError as error:
            if error.errno == errno.EIO:
                log.error("file_not_sent", reason=str(error))
            raise ClientLeft from None
        return None

    async def _send_file(self, file: FilePart, *, is_last: bool) -> None:
        """Read only what can be sent, so that a paused video takes no memory."""
        self._due = inf
        while file.left:
            data = await file.read(await self._room(file.left))
            self._stage = Stage.RESPONDING  # `_room` has yielded, so `_send` need not.
            await self._send(data, is_last=is_last and not file.left)

    async def _send(self, data: bytes | memoryview, *, is_last: bool) -> None:
        stream, sender = self.stream, self.connection
        if stream.state is State.RESET:
            raise ClientLeft
        if data and (self._stage is Stage.YIELDING or sender.room(stream, len(data)) < len(data)):
            held, data = min(len(data), PIECE_BYTES_MAX), memoryview(data)
            sender.count_waiting(held)
            try:
                while (room := await self._room(len(data))) < len(data):
                    self._send_piece(data[:room], is_last=False)
                    data = data[room:]
            finally:
                sender.count_waiting(-held)
        if data or is_last:
            self._send_piece(data, is_last=is_last)

    def _send_piece(self, data: bytes | memoryview, *, is_last: bool) -> None:
        self.connection.send(self.stream, data, is_last=is_last)
        self._sent_bytes += len(data)
        self._stage = Stage.YIELDING

    async def _room(self, wanted_bytes: int) -> int:
        """Wait until some of these bytes may be sent, and return how many. Raises ClientLeft."""
        stream, sender = self.stream, self.connection
        if self._stage is Stage.YIELDING:  # other responses, and other connections, come first
            self.end_turn()
            sender.flush()
            await trio.lowlevel.checkpoint()
        is_next = not (self._stage is Stage.YIELDING and sender.waiters)
        while stream.state is not State.RESET:
            if is_next and (room := sender.room(stream, wanted_bytes)):
                return room
            self.end_turn()
            await self._wait_for_room(wanted_bytes)
            is_next = True
        raise ClientLeft

    async def _wait_for_room(self, wanted_bytes: int) -> None:
        stream, sender = self.stream, self.connection
        own_bytes, all_bytes, uploaded_bytes = self._marks
        # A response that waits for other ones has time as long as they advance.
        have_advanced = sender.written_bytes - all_bytes >= SEND_BYTES
        is_queued = stream.send_window > 0 and have_advanced
        if self._due == inf or is_queued or self._sent_bytes - own_bytes >= SEND_BYTES:
            self._begin_period(1)
        elif trio.current_time() >= self._due:
            # Its window may be small, or the frame that opens it may be queued behind uploads.
            is_sharing = have_advanced and self._sent_bytes > own_bytes
            is_behind = (
                not sender.frames.is_proxy and sender.frames.uploaded_bytes - uploaded_bytes >= FRAME_BYTES
            )
            if not (is_sharing or is_behind) or self._periods >= periods_max(sender.frames):
                return self._owner.end_stalled(stream)
            self._begin_period(self._periods + 1)
        self.wanted_bytes, self._resumed = wanted_bytes, trio.Event()
        sender.waiters[self] = None
        try:
            sender.flush()
            with trio.CancelScope(deadline=self._due):
                await self._resumed.wait()
        finally:
            sender.waiters.pop(self, None)
        return None

    def _begin_period(self, number: int) -> None:
        sender = self.connection
        self._periods, self._due = number, trio.current_time() + sender.stall_s
        self._marks = self._sent_bytes, sender.written_bytes, sender.frames.uploaded_bytes

    def resume(self) -> bool:
        assert self._resumed is not None
        self._resumed.set()
        return True

    # --- ASGI, for the requests that the web framework routes ------------------------------------------
    async def _asgi_receive(self) -> dict[str, Any]:
        stream = self.stream
        if not self._is_received:
            try:
                data = await anext(self, b"")
                self._is_received = stream.state is not State.OPEN
                if stream.state in SENDING:
                    return {"type": "http.request", "body": data, "more_body": not self._is_received}
            except Problem as problem:
                self._is_received = True
                if stream.state is not State.RESET:
                    return {"type": "http.request", "more_body": True, PROBLEM: problem}
        while stream.state is not State.RESET:
            await self._news()
        return {"type": "http.disconnect"}

    async def _asgi_send(self, message: dict[str, Any]) -> None:
        if message["type"] == "http.response.start":
            self._start = message
            if message.get(ENDS_TURN):
                self.end_turn()
            return
        status, is_last = self._start["status"], not message.get("more_body", False)
        has_body = self._head.method != b"HEAD" and status not in BODILESS
        data = message.get("body", b"") if has_body else b""
        is_empty = is_last and not data and self._stage is Stage.SUBMITTED
        if self._stage is Stage.SUBMITTED:
            lines = [
                (name.decode("latin-1"), value.decode("latin-1")) for name, value in self._start["headers"]
            ]
            self._send_head(
                status, [line for line in lines if line[0].lower() not in NOT_OF_HTTP2], is_last=is_empty
            )
        if not is_empty:
            self._due = inf
            await self._send(data, is_last=is_last)
        self.connection.flush()

"""One HTTP/2 connection: moves bytes between the socket and `Frames`, shares the way to the client among the
responses, and ends the connection in order.

All of that happens in calls that never wait, from the socket's watch and from the requests. The connection's
task only keeps the deadlines.
"""

import select
from collections.abc import Callable
from math import inf
from time import thread_time
from typing import Final

import trio

from node.runtime.problems import Problem
from node.server.asgi import Ends
from node.server.client_socket import RECEIVE_BYTES, ClientSocket
from node.server.early_answers import is_read
from node.server.guarded_stream import NO_REQUEST, SEND_BYTES, STALLED
from node.server.http1_parser import Malformed, RequestHead
from node.server.http2.exchange import Exchange
from node.server.http2.frames import NUMBER_MAX, STREAMS_MAX, ClientFault, Code, Frames, Stream
from node.server.http2.sending import Sender, StreamOutlet, send_problem
from node.server.http2.stream_states import RECEIVING, State
from node.server.overload import overloaded
from node.server.serving import Serving

UPLOAD_RECEIVE_BYTES: Final = 512 * 1024  # large reads make uploads cheap
RUNNING_MAX: Final = 2 * STREAMS_MAX  # requests of one person, with reset ones whose handlers still run
# Some clients give up their running requests at GOAWAY, so a node that stops lets short ones end before.
GO_AWAY_DELAY_S: Final = 1.0
PING_DELAY_S: Final = 0.1  # after GOAWAY: those clients lose a response if they read a later frame with it
PING_TIMEOUT_S: Final = 2.0  # some clients read nothing while they are idle
# Even a rejection must be decrypted and parsed, and enough of them would take all time. So reading pauses for
# this many times their CPU time, unless requests then lie unread until their clients give up.
PAUSE_PER_REJECTING: Final = 25
UNREAD_S_MAX: Final = 1.0
# Several in one read show that they lay unread, although their socket was not silent. They divide the pause.
REJECTED_TOGETHER_MAX: Final = 3
# Some clients lose an early answer if the stream is reset while they send. So that waits for such a pause.
UNWANTED_BODY_S: Final = 0.5
OVERLOADED: Final = overloaded()
TOO_MANY: Final = Problem("unavailable", "too many requests at once", {"Retry-After": "5"})


class Http2Connection:
    """States: open → leaving → announced (GOAWAY, then PING) → going away (a second GOAWAY) → closed. New
    requests are served until the second GOAWAY, because proxies do not repeat a write.

    Some clients, such as httpx, read only after they have sent a request, and give it up if they then find
    the announcement. So an idle client is probed first, and may get it with its next response.

    `reason` says why the server ended the connection, if the client did not want that."""

    def __init__(
        self, serving: Serving, sock: ClientSocket, ends: Ends, should_move: Callable[[], bool]
    ) -> None:
        """`should_move` says whether the client should connect again, to reach another process."""
        self.ends = Ends(ends.scheme, ends.client, ends.server, is_paced=True)
        self.reason = ""
        self._serving = serving
        self._socket = sock
        self._should_move = should_move
        self._idle_at = trio.current_time()
        is_proxy = serving.proxies.trusts(ends.client[0])
        self._frames = Frames(serving.settings.header_bytes_max, self._idle_at, is_proxy=is_proxy)
        self._sender = Sender(self._frames, sock, serving.settings.send_stall_s, self)
        self._requests: dict[int, Exchange] = {}  # by stream; until their handlers have ended
        self._outlets: dict[int, StreamOutlet] = {}
        self._head = 0, inf  # the stream whose headers are arriving, and their deadline
        self._probed_at = self._announce_at = self._ping_at = self._go_away_at = inf
        self._unwanted_at = inf  # the next check of the streams that were answered early
        self._timer = trio.CancelScope()
        self._watch, self._watched = serving.new_requests, select.EPOLLIN
        self._rejected = 0  # requests of the current read
        self._receive_bytes = RECEIVE_BYTES
        self._is_closed = False
        self._failure: Exception | None = None

    @property
    def is_drained(self) -> bool:
        """Whether all that was written has gone into the socket."""
        return not self._sender.unsent

    async def run(self, first: bytes) -> None:
        """Serve until the connection ends, and its handlers too. `first` was received before."""
        self._watch.add(self._socket.descriptor, self, self._watched)
        try:
            self._receive(first)
            del first
            if self._serving.is_stopping:
                self.stop()
            while (deadline := self._check_deadlines(trio.current_time())) is not None:
                with trio.CancelScope(deadline=deadline) as self._timer:
                    await trio.sleep_forever()
        finally:
            self.cut("")
            for stream in list(self._frames.streams.values()):
                self._frames.reset(stream, Code.CANCEL)
            for exchange in list(self._requests.values()):
                exchange.notice()
            for outlet in list(self._outlets.values()):
                outlet.notice()
        self._socket.send_eof(is_whole=self.is_drained)
        while self._requests:
            with trio.CancelScope() as self._timer:
                await trio.sleep_forever()
        if self._failure is not None:
            raise self._failure

    def stop(self) -> None:
        """End the connection in order, after the requests that run or are on their way."""
        delay_s = min(GO_AWAY_DELAY_S, self._serving.settings.graceful_s / 2)
        self._frames.is_leaving = True
        self._announce_at = min(self._announce_at, trio.current_time() + delay_s)
        self._timer.cancel()

    def abort(self, error: Exception | None = None) -> None:
        if not self._is_closed:
            self._is_closed = True
            self._sender.close()
            self._failure = error
            self._watch.remove(self._socket.descriptor)
            self._timer.cancel()

    def cut(self, reason: str, code: Code = Code.NO_ERROR) -> None:
        """End the connection, and tell the client why."""
        if not self._is_closed:
            self.reason = reason or self.reason
            self._frames.go_away(code, reason)
            self._sender.flush()
            self.abort()

    # --- deadlines -------------------------------------------------------------------------------------
    def _check_deadlines(self, now: float) -> float | None:
        """Return when to check again; None if the connection has ended."""
        if now >= self._unwanted_at:
            settings = self._serving.settings
            self._frames.end_unwanted(UNWANTED_BODY_S * settings.body_stall_bytes / settings.body_stall_s)
            self._unwanted_at = now + UNWANTED_BODY_S if self._frames.unwanted else inf
        self._sender.flush()
        is_idle = not (self._requests or self._outlets) and self.is_drained
        due = self._idle_at + self._serving.settings.idle_s if is_idle else inf
        if now >= due and not self._frames.is_leaving:
            self.reason, self._frames.is_leaving = NO_REQUEST, True
        if self._frames.is_leaving:
            due = self._leave(now, is_idle)
            self._sender.flush()
        if now >= self._sender.due:
            self.cut(STALLED)
        elif now >= self._head[1]:
            self.cut(NO_REQUEST)
        return None if self._is_closed else min(due, self._head[1], self._sender.due, self._unwanted_at)

    def _leave(self, now: float, is_idle: bool) -> float:
        """Take the steps that are due, and return the time of the next one."""
        frames = self._frames
        if self._go_away_at == inf:
            if not ((is_idle and frames.is_reading) or frames.has_announced or now >= self._announce_at):
                return self._probe(now) if is_idle else self._announce_at
            frames.announce_end()
            self._ping_at, self._go_away_at = now + PING_DELAY_S, now + PING_DELAY_S + PING_TIMEOUT_S
        if now >= self._ping_at:
            frames.confirm_end()
            self._ping_at = inf
        if now < self._go_away_at and frames.last_accepted == NUMBER_MAX:
            return min(self._ping_at, self._go_away_at)
        frames.go_away()
        if is_idle:
            self.cut("")
        return inf

    def _probe(self, now: float) -> float:
        """Wait for a sign of an idle client, and return until when."""
        if self._probed_at == inf:
            self._probed_at = now
            self._frames.probe()
        if now >= (due := self._probed_at + PING_TIMEOUT_S):
            self.cut("")
        return min(due, self._announce_at)

    def _check_by(self, deadline: float) -> None:
        if deadline < self._timer.deadline:
            self._timer.deadline = deadline

    def _watch_unwanted(self) -> None:
        self._unwanted_at = min(self._unwanted_at, trio.current_time() + UNWANTED_BODY_S)
        self._check_by(self._unwanted_at)

    def _note_idle(self) -> None:
        """Begin the idle time, if no request is left."""
        if self._frames.unwanted:
            self._watch_unwanted()
        if not (self._requests or self._outlets):
            self._idle_at = trio.current_time()
            self._check_by(-inf if self._frames.is_leaving else self._idle_at + self._serving.settings.idle_s)

    # --- the socket ------------------------------------------------------------------------------------
    def on_ready(self, events: int) -> None:
        if events & select.EPOLLOUT:
            self._sender.write_unsent()
        if events & ~select.EPOLLOUT and not self._is_closed:
            began = thread_time() if self._serving.load.is_busy else None
            data = self._socket.read(self._receive_bytes)
            if data:
                is_upload = len(data) >= SEND_BYTES // 2 and bool(self._requests)
                self._receive_bytes = UPLOAD_RECEIVE_BYTES if is_upload else RECEIVE_BYTES
                self._receive(data)
            if data == b"" or self._socket.has_ended:
                self.abort()
            elif self._rejected:
                factor = PAUSE_PER_REJECTING / min(self._rejected, REJECTED_TOGETHER_MAX)
                self._rejected = 0
                if began is not None and self._socket.silence_s() < UNREAD_S_MAX:
                    self._serving.new_requests.pause(factor * (thread_time() - began))

    def on_waiting(self) -> None:
        """The sender has begun or ceased to wait for the client."""
        self._choose_watch()
        self._check_by(self._sender.due)
        if not self._sender.unsent:
            self._note_idle()

    def _choose_watch(self) -> None:
        """Keep running requests from waiting for their client's bytes behind all new ones."""
        sender, serving, descriptor = self._sender, self._serving, self._socket.descriptor
        # A client that reads nothing must not make the server write more.
        watched = (select.EPOLLOUT if sender.unsent else 0) | (0 if sender.is_full else select.EPOLLIN)
        is_urgent = serving.load.is_busy and (
            sender.unsent
            or sender.waiters
            or any(it.stream.state in RECEIVING for it in self._requests.values())
        )
        watch = serving.watch if is_urgent else serving.new_requests
        if watch is not self._watch:
            self._watch.remove(descriptor)
            watch.add(descriptor, self, watched)
        elif watched != self._watched:
            watch.change(descriptor, watched)
        self._watch, self._watched = watch, watched

    def _receive(self, data: bytes) -> None:
        frames, now = self._frames, trio.current_time()
        try:
            news = frames.receive(data, now)
        except ClientFault as fault:
            return self.cut(str(fault), fault.code)
        for stream in news:
            if (head := stream.head) is not None:
                stream.head = None
                if stream.state is not State.RESET:
                    self._begin(stream, head)
            elif (user := self._requests.get(stream.number) or self._outlets.get(stream.number)) is not None:
                user.notice()
        if frames.unwanted:
            self._watch_unwanted()
        if frames.is_leaving:
            self._timer.cancel()  # the answer to a ping may have arrived
        if (unfinished := frames.unfinished_head) != self._head[0]:
            self._head = unfinished, now + self._serving.settings.header_s if unfinished else inf
            self._check_by(self._head[1])
        self._sender.flush()
        if (self._serving.load.is_busy or self._watch is self._serving.watch) and not self._is_closed:
            self._choose_watch()

    # --- requests --------------------------------------------------------------------------------------
    def _begin(self, stream: Stream, head: RequestHead | Malformed) -> None:
        serving, frames = self._serving, self._frames
        if not frames.is_leaving and self._should_move():
            frames.is_leaving = True
            if frames.is_proxy:  # its connection may never be without a stream
                self.stop()
        if isinstance(head, Malformed):
            send_problem(frames, stream, Problem(head.code, head.detail), head, ())
        elif (is_late := serving.load.rejects(head.target, is_read(head.method))) or (
            serving.http2_requests >= serving.settings.connections_max
        ):
            serving.observe("none", head.method.decode(), 503, 0.0)
            send_problem(
                frames, stream, OVERLOADED if is_late else TOO_MANY, head, serving.settings.cors_origins
            )
            self._idle_at = trio.current_time()
            self._rejected += is_late
        else:
            exchange = Exchange(serving, self, self._sender, stream, head)
            if len(self._requests) >= RUNNING_MAX and self._requests_of(exchange.client) >= RUNNING_MAX:
                return frames.reset(stream, Code.REFUSED_STREAM)
            serving.http2_requests += 1
            self._requests[stream.number] = exchange
            exchange.wait_for_turn()

    def _requests_of(self, client: str) -> int:
        return sum(exchange.client == client for exchange in self._requests.values())

    def end_request(self, stream: Stream) -> None:
        """Forget a request whose handler has ended, or never began."""
        del self._requests[stream.number]
        self._serving.http2_requests -= 1
        if (stream.state is State.RESET or stream.body) and stream.number in self._outlets:
            self._outlets[stream.number].notice()  # The reset or data came while the handler waited.
        if not self._is_closed:
            self._note_idle()
        elif not self._requests:
            self._timer.cancel()

    def end_stalled(self, stream: Stream) -> None:
        """Give up a response that its client does not take, such as a paused video."""
        self._frames.reset(stream, Code.CANCEL)
        if not (self._frames.streams or self._frames.is_proxy):
            self.reason = STALLED
            self._frames.announce_end()
            self.stop()

    def hold(self, stream: Stream) -> StreamOutlet:
        """Keep a stream open after its request has ended."""
        if not self._outlets:
            self._serving.http2_listeners += 1
            self._socket.expect_silence()
        outlet = self._outlets[stream.number] = StreamOutlet(self._sender, stream, self._end_outlet)
        return outlet

    def _end_outlet(self, stream: Stream) -> None:
        del self._outlets[stream.number]
        self._serving.http2_listeners -= not self._outlets
        self._note_idle()

"""Serves HTTP/2 and WebSockets on a connection, with the protocol cores of Hypercorn."""

from collections.abc import Callable
from math import inf
from typing import Any, Final

import trio
from hypercorn.config import Config
from hypercorn.events import Closed, Event, RawData, Updated
from hypercorn.protocol.h11 import H11Protocol
from hypercorn.trio.worker_context import WorkerContext
from hypercorn.typing import AppWrapper, ConnectionState

from node.runtime.settings import Http
from node.server.app_tasks import AppTasks
from node.server.guarded_stream import GuardedStream
from node.server.http1 import Endpoints
from node.server.http2 import Http2
from node.server.overload import Load

GRACE_S: Final = 0.5  # for the application's tasks to notice that their connection has ended


class HypercornSession:
    """The requests of one connection that speaks HTTP/2, or that becomes a WebSocket."""

    def __init__(
        self,
        stream: GuardedStream,
        app: AppWrapper,
        config: Config,
        context: WorkerContext,
        load: Load,
        ends: Endpoints,
        settings: Http,
    ) -> None:
        self._stream = stream
        self._parameters = app, config, context
        self._load = load
        self._ends = ends
        self._settings = settings
        self._sending = trio.Lock()  # several requests respond at the same time
        self._is_closing = False
        self.is_idle = True

    async def serve(self, first: bytes, *, is_http2: bool, should_move: Callable[[], bool]) -> None:
        """Serve until either side ends the connection. `first` was received before. `should_move` says
        whether the client should connect again."""
        async with AppTasks(self._settings.send_stall_s, self._stream.abort, self._load) as tasks:
            kind: Any = Http2 if is_http2 else H11Protocol
            protocol = kind(
                *self._parameters,
                tasks,
                ConnectionState({}),
                self._ends.scheme == "https",
                self._ends.client,
                self._ends.server,
                self._execute,
            )
            await protocol.initiate()
            data = first
            while not self._is_closing:
                data = data or await self._stream.receive(self._deadline())
                if is_http2 and data and self.is_idle and protocol.has_answered_all() and should_move():
                    await protocol.go_away()
                    break
                await protocol.handle(RawData(data))
                if not data:
                    break
                data = b""
            await protocol.handle(Closed())
            # The application's tasks know that the connection has ended. Those that go on are cancelled.
            self._stream.scope.deadline = trio.current_time() + GRACE_S

    def close(self) -> None:
        """End the connection without waiting for more requests."""
        self._is_closing = True
        self._stream.stop_reading()

    def _deadline(self) -> float:
        """Until when the client must send something."""
        return trio.current_time() + self._settings.idle_s if self.is_idle else inf

    async def _execute(self, event: Event) -> None:
        """Do what the protocol core decided."""
        if isinstance(event, RawData):
            async with self._sending:
                with trio.CancelScope(shield=True):  # half a frame would break the other requests
                    await self._stream.send(event.data)
        elif isinstance(event, Updated):
            self.is_idle = event.idle
            self._stream.set_deadline(self._deadline())
        elif isinstance(event, Closed):
            self.close()  # the reader's task ends the connection: this one may be cancelled

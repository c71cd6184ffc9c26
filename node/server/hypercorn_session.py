"""Serves a WebSocket with Hypercorn, if no direct route takes its handshake."""

import logging
from math import inf
from typing import Any, Final

import trio
from hypercorn.config import Config
from hypercorn.events import Closed, Event, RawData, Updated
from hypercorn.protocol.h11 import H11Protocol
from hypercorn.trio.worker_context import WorkerContext
from hypercorn.typing import ConnectionState
from hypercorn.utils import wrap_app

from node.runtime.settings import Http
from node.server.app_tasks import AppTasks
from node.server.asgi import Ends
from node.server.guarded_stream import GuardedStream
from node.server.websockets import MESSAGE_BYTES_MAX, PING_S

GRACE_S: Final = 0.5  # for the application's tasks to notice that their connection has ended


class HypercornSession:
    def __init__(self, stream: GuardedStream, app: Any, ends: Ends, settings: Http) -> None:
        self._stream = stream
        self._app = app
        self._ends = ends
        self._settings = settings
        self._sending = trio.Lock()  # pings are sent by a task of their own
        self._is_closing = False
        self._is_idle = True

    async def serve(self, first: bytes) -> None:
        """Serve until either side ends the connection. `first` was received before."""
        ends, app = self._ends, wrap_app(self._app, 0, "asgi")
        async with AppTasks() as tasks:
            protocol = H11Protocol(
                app, self._config(), WorkerContext(None), tasks, ConnectionState({}),
                ends.scheme == "https", ends.client, ends.server, self._execute,
            )  # fmt: skip
            await protocol.initiate()
            data = first
            while not self._is_closing:
                data = data or await self._stream.receive(self._deadline())
                await protocol.handle(RawData(data))
                if not data:
                    break
                data = b""
            await protocol.handle(Closed())
            # The application's tasks know that the connection has ended. Those that go on are cancelled.
            self._stream.scope.deadline = trio.current_time() + GRACE_S

    def stop(self) -> None:
        """For shutdown: end the connection if it is idle."""
        if self._is_idle:
            self._close()

    def _close(self) -> None:
        self._is_closing = True
        self._stream.stop_reading()

    def _config(self) -> Config:
        config = Config()
        config.h11_max_incomplete_size = self._settings.header_bytes_max
        config.keep_alive_max_requests = 1
        config.websocket_max_message_size = MESSAGE_BYTES_MAX
        config.websocket_ping_interval = PING_S
        config.include_server_header = False
        config.errorlog = logging.getLogger("heliograph.http")
        return config

    def _deadline(self) -> float:
        """Until when the client must send something."""
        return trio.current_time() + self._settings.idle_s if self._is_idle else inf

    async def _execute(self, event: Event) -> None:
        """Do what the protocol core decided."""
        if isinstance(event, RawData):
            async with self._sending:
                with trio.CancelScope(shield=True):  # nothing could follow half a frame
                    await self._stream.send(event.data)
        elif isinstance(event, Updated) and not self._is_closing:
            self._is_idle = event.idle
            self._stream.set_deadline(self._deadline())
        elif isinstance(event, Closed):
            self._close()  # the reader's task ends the connection: this one may be cancelled

"""Holds the state and the tasks that the connections of one listener share in one process."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import trio

from cluster.connection_errors import ConnectionErrors
from node.runtime.rate_limits import Proxies
from node.runtime.settings import Http
from node.server.asgi import App
from node.server.direct_routes import DirectRoutes
from node.server.endpoints import Observe
from node.server.overload import Load, taking_turns
from node.server.socket_watch import SocketWatch
from node.server.waiting_room import WaitingRoom
from node.server.workers import Workers


class Serving:
    # These exist while it is `running`.
    watch: SocketWatch
    new_requests: SocketWatch  # for connections of HTTP/2 that need nothing else; it pauses during overload
    workers: Workers

    def __init__(self, app: App, settings: Http) -> None:
        self.app = app
        self.settings = settings
        self.proxies = Proxies(settings.trusted_proxies)
        self.observe: Observe = getattr(app, "observe", lambda _route, _method, _status, _seconds: None)
        self.direct: DirectRoutes = getattr(app, "direct", None) or DirectRoutes(settings, self.observe)
        self.load = Load(trio.current_time)
        self.errors = ConnectionErrors("http")
        self.room = WaitingRoom(self.load, settings.cors_origins, self.observe, self.errors)
        self.is_stopping = False
        self.http2_requests = 0  # that wait or run
        self.http2_listeners = 0  # connections with an event stream

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Serve connections in this block. Event streams end with it."""
        with taking_turns(self.load):
            async with trio.open_nursery() as nursery:
                self.watch, self.new_requests, self.workers = SocketWatch(), SocketWatch(), Workers(nursery)
                nursery.start_soon(self.watch.run)
                nursery.start_soon(self.new_requests.run)
                try:
                    yield
                finally:
                    nursery.cancel_scope.cancel()

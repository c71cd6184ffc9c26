"""The reader process: `python -m node.readers.process SOCKET MEMORY`, with two inherited descriptors.

It has no state of its own. It ends when the main process closes the socket, so it never outlives it.
"""

import gc
import os
import signal
import socket
import sys
from collections.abc import Callable, Mapping
from functools import partial
from inspect import signature
from pathlib import Path
from typing import Any, Final, NoReturn

import trio

from cluster.clock import now_ms
from cluster.members import meta_rows
from node.auth.purpose_keys import PurposeSigner
from node.auth.tokens import MemberKeys, TokenVerifier, derive, load_secret
from node.feeds.rendering import Renderer
from node.http import (
    directory,
    follows,
    forwarded,
    media,
    notifications,
    posts,
    profiles,
    reactions,
    web_pages,
    web_welcome,
)
from node.http.cookies import Cookies
from node.http.cursors import Cursors
from node.http.direct_routes import DirectRoutes
from node.http.endpoints import Endpoint, ForMainProcess, Observe
from node.http.limits import Limits, Proxies
from node.http.media import sign_view
from node.http.problems import Problem
from node.http.request import Request, Response
from node.http.request_checks import RequestChecks
from node.http.routes import PARAMETER, PER_REQUEST, OnProblem, Route, Routes, bind
from node.http.web import Web
from node.logs import get_logger, set_up
from node.readers.busy_time import BusyTime
from node.readers.channel import Channel
from node.readers.connection import LoopTimes, ReaderConnection
from node.readers.messages import (
    Begin,
    CaughtUp,
    Changed,
    Cleared,
    Ended,
    Leave,
    Ready,
    Returned,
    Seen,
    Serve,
    TokenShown,
    ToReader,
)
from node.readers.reads import MainProcess, ReaderDatabase, ReaderFeeds
from node.readers.shared_limit import shared_reads
from node.readers.shared_memory import SharedMemory
from node.services import ReadServices
from node.settings import Http
from node.site import SiteReader
from node.web.assets import Assets
from node.web.i18n import Catalogue
from node.web.pages import Pages
from storage.blob_cache import CacheReader
from storage.blobs import Blobs
from storage.shard import ReadOnlyShard

ROUTES: Final[tuple[Routes, ...]] = (
    *(profiles.routes, directory.routes, follows.routes, posts.routes, reactions.routes),
    *(notifications.routes, media.routes, web_pages.routes),
)
REPORT_INTERVAL_S: Final = 0.5
REQUESTS_REPORTED_MAX: Final = 1000  # in one message
log = get_logger("readers")

GC_THRESHOLDS: Final = (50_000, 20, 100)  # as in node.app


class Reader:
    """The process between its first message and its end."""

    def __init__(self, channel_socket: socket.socket, memory: SharedMemory) -> None:
        self._memory = memory
        self._channel: Channel[ToReader] = Channel(channel_socket, ToReader, self._take)
        self._main = MainProcess(self._channel)
        self._connections: dict[int, ReaderConnection] = {}
        self._observed: list[tuple[str, str, int, float]] = []
        self._times = LoopTimes()
        self._feed_totals = (0, 0, 0, 0)
        self._serving = 0  # connections
        self._is_leaving = False

    async def run(self) -> None:
        trio.lowlevel.add_instrument(self._times)
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            await self._channel.run()
            nursery.cancel_scope.cancel()

    # --- messages --------------------------------------------------------------------------------------
    def _take(self, message: ToReader, descriptor: int) -> None:
        match message:
            case Serve() if descriptor < 0:  # this process has no free descriptor
                self._channel.send(Returned(message.connection))
            case Serve():
                self._serving += 1
                self._nursery.start_soon(self._serve, message.connection, descriptor)
            case Changed():
                self._feeds.follow(message, now_ms())
            case Cleared():
                self._feeds.restart(message.commits)
            case CaughtUp() | TokenShown():
                self._main.take(message)
            case Leave():
                self._is_leaving = True
                for connection in list(self._connections.values()):
                    connection.leave()
                self._end_if_left()
            case Begin():
                self._begin(message)
                self._channel.send(Ready())
                self._nursery.start_soon(self._report)

    def _begin(self, begin: Begin) -> None:
        settings, path = begin.settings, Path(begin.path)
        set_up(form=settings.logs.format, level=settings.logs.level)
        services = self._make_services(begin, path)
        cookies = Cookies(services, None)
        catalogue = Catalogue()
        web = Web(services, cookies, Pages(Assets(catalogue), catalogue, settings.http.path))
        given: dict[str, Any] = {
            "services": services,
            "web": web,
            "newest_authors": web_welcome.NewestAuthors(services.partitions),
        }
        self._settings = settings.http
        self._reads = LocalReads(settings.http, self._observe, services.limits)
        checks = RequestChecks(services, cookies)
        answer_limit = partial(forwarded.answer_problem, services)
        for routes in ROUTES:
            on_problem = leave_to_main(web.problem if routes is web_pages.routes else answer_limit)
            for route, handler in routes.handlers:
                if is_local(route, handler, given):
                    answer = bind(route, handler, given)
                    self._reads.add(Endpoint(route, answer, checks.check, on_problem))

    def _make_services(self, begin: Begin, path: Path) -> ReadServices:
        settings, memory = begin.settings, self._memory
        shards = [
            ReadOnlyShard(path / "shards" / f"{number:02}", settings.storage.map_bytes)
            for number in range(len(begin.commits))
        ]
        database = ReaderDatabase(shards, memory, self._main)
        secret = load_secret(path / "keys" / "cluster.secret")
        signer = PurposeSigner(secret, database, path / "keys", on_missing=ask_main)
        renderer = Renderer(partial(sign_view, signer), settings.http.public_url)
        self._feeds = ReaderFeeds(settings.feed, renderer, begin.commits, self._channel.receive_waiting)
        self._feeds.with_tags(ask_main)
        self._blob_cache = CacheReader(path / "cache")
        limits = Limits(settings.limits)
        limits.share("reads", shared_reads(settings.limits, memory, secret))

        def member_keys() -> Mapping[str, meta_rows.PublicKey]:
            with database.read() as rows:
                return meta_rows.public_keys(rows)

        return ReadServices(
            settings=settings,
            database=database,
            blobs=Blobs(path / "blobs", path / "staging", path / "quarantine", reads_only=True),
            blob_cache=self._blob_cache,
            feeds=self._feeds,
            site=SiteReader(database, signer, begin.partitions),
            keyring=TokenVerifier(MemberKeys(member_keys), settings.accounts.token_cache_entries),
            signer=signer,
            cursors=Cursors(derive(secret, "cursors")),
            limits=limits,
            proxies=Proxies(settings.http.trusted_proxies),
            name_key=derive(secret, "names"),
            partitions=begin.partitions,
        )

    # --- connections -----------------------------------------------------------------------------------
    async def _serve(self, number: int, descriptor: int) -> None:
        sock = socket.socket(fileno=descriptor)
        sock.setblocking(False)

        def set_answering(is_answering: bool) -> None:
            self._memory.answering[number] = is_answering

        is_returned, reason = True, ""
        try:
            connection = ReaderConnection(sock, self._reads, self._settings, self._times, set_answering)
            self._connections[number] = connection
            if not self._is_leaving:
                is_returned = await connection.run()
                reason = connection.reason
        except OSError:
            is_returned = False  # the client has left
        except Exception as error:
            log.error("connection_failed", exc_info=error)
        finally:
            self._connections.pop(number, None)
            sock.close()
            is_returned = is_returned and not self._memory.answering[number]  # half a response cannot go on
            self._channel.send(Returned(number) if is_returned else Ended(number, reason))
            self._serving -= 1
            self._end_if_left()

    def _end_if_left(self) -> None:
        if self._is_leaving and not self._serving:
            self._nursery.cancel_scope.cancel()

    def _observe(self, route: str, method: str, status: int, seconds: float) -> None:
        self._observed.append((route, method, status, seconds))
        if len(self._observed) >= REQUESTS_REPORTED_MAX:
            self._send_seen(0.0)

    async def _report(self) -> None:
        """Report requests and processor time regularly."""
        own = BusyTime()
        while True:
            await trio.sleep(REPORT_INTERVAL_S)
            self._send_seen(own.share())

    def _send_seen(self, busy: float) -> None:
        observed, self._observed = self._observed, []
        found = self._feeds.statistics()
        totals = found.pages, found.cached_pages, found.hot.hits, found.hot.misses
        before, self._feed_totals = self._feed_totals, totals
        if self._channel.is_full:  # the main process hangs, and there is no place for what it misses
            return
        pages, cached, hits, misses = (now - then for now, then in zip(totals, before, strict=True))
        blobs = self._blob_cache.take_reads()
        self._channel.send(Seen(busy, observed, (pages, cached, hits, misses), blobs))


class LocalReads(DirectRoutes):
    """The reads of a reader process."""

    def __init__(self, http: Http, observe: Observe, limits: Limits) -> None:
        super().__init__(http, observe)
        self._limits = limits

    async def answer(self, endpoint: Endpoint, request: Request) -> Response:
        try:
            return await endpoint.respond(request)
        except ForMainProcess:
            if request.counted is not None:  # the main process counts the request again
                self._limits.forgive(*request.counted)
            raise


def is_local(route: Route, handler: Callable[..., Any], given: Mapping[str, Any]) -> bool:
    """Return whether a reader process can call the handler: it takes only what exists here. A handler says
    so by the type of its `services`, which is `ReadServices`."""
    parameters = signature(handler).parameters
    known = given.keys() | PER_REQUEST | {name for _, name in PARAMETER.findall(route.path)}
    if route.method != "GET" or route.admins_only or route.moderators_only or not parameters.keys() <= known:
        return False
    return "services" not in parameters or parameters["services"].annotation is ReadServices


def ask_main(*_: object) -> NoReturn:
    """Leave a request to the main process, which has the search index and all keys."""
    raise ForMainProcess


def leave_to_main(answer: OnProblem) -> OnProblem:
    """Respond with `answer` to clients that exceed a rate limit, which must not cost the main process
    anything. Other errors are rare, and it knows more: whether the clock is wrong, or data are damaged."""

    def on_problem(request: Request, problem: Problem) -> Response:
        if problem.code != "rate_limited":
            raise ForMainProcess
        return answer(request, problem)

    return on_problem


def main() -> None:
    for number in (signal.SIGINT, signal.SIGTERM):  # they are sent to all processes of a terminal or service
        signal.signal(number, signal.SIG_IGN)
    gc.set_threshold(*GC_THRESHOLDS)
    channel, memory = (int(word) for word in sys.argv[1:3])
    os.set_inheritable(channel, False)
    trio.run(Reader(socket.socket(fileno=channel), SharedMemory(memory)).run)


if __name__ == "__main__":
    main()

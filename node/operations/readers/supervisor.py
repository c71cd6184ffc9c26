"""Reader processes as the main process sees them: starts and replaces them, and gives them connections."""

import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import Final

import msgspec
import trio

from cluster.replication.applier import ApplyReport
from cluster.replication.engine import Engine
from node.operations.readers.busy_time import BusyTime
from node.operations.readers.channel import Channel, TooLarge
from node.operations.readers.messages import (
    Begin,
    CatchUp,
    CaughtUp,
    Changed,
    Cleared,
    Ended,
    Leave,
    Ready,
    Relayed,
    Returned,
    Seen,
    Serve,
    ShowToken,
    TokenShown,
    ToMain,
    UseCertificate,
)
from node.operations.readers.scaling import Scaling
from node.operations.readers.shared_limit import shared_reads, table_bytes
from node.operations.readers.shared_memory import CONNECTIONS_MAX, SharedMemory
from node.runtime.activity import sleep_until_next
from node.runtime.cores import cores
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.runtime.rate_limits import Limits
from node.runtime.settings import Settings
from node.runtime.tokens import load_secret
from node.server.endpoints import Observe
from node.server.server import TakeRelayed
from storage.directory import DataDirectory

INTERVAL_S: Final = 0.5  # between decisions about the number of readers
IDLE_SHARE: Final = 0.05  # of a core; below it, a node without readers decides half as often
STATES_INTERVAL_S: Final = 0.1  # between updates of the partitions' states, in a cluster
# Readers report twice a second. Silence is counted in intervals of this process, because its own pauses prove
# nothing about the readers.
SILENT_MAX: Final = 40  # intervals; then a reader hangs, and is replaced
RESPONSIVE_MAX: Final = 4  # intervals; a reader that is silent for longer gets no new connections
START_RETRY_DELAY_S: Final = 30.0  # after a reader could not start
POLL_INTERVAL_S: Final = 0.02  # while the last responses are sent

log = get_logger("readers")

TakeBack = Callable[[socket.socket], None]
WhenEnded = Callable[[str], None]  # gets the reason for which a reader cut a connection, or ""


class ReaderStatistics(msgspec.Struct, frozen=True):
    """The readers that run now, and totals of all."""

    processes: tuple[int, ...]  # their ids
    connections: int
    busy: float  # cores in use
    started: int
    died: int
    answered: int  # requests
    feeds: tuple[int, int, int, int]  # as in messages.Seen


class Held(msgspec.Struct):
    """A connection that a reader serves. The main process keeps the socket too."""

    sock: socket.socket
    ended: WhenEnded


class ReaderProcess:
    """One reader."""

    def __init__(self, memory: SharedMemory, take: Callable[[ReaderProcess, ToMain, int], None]) -> None:
        """Raises OSError if the system has no resources for another process."""
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            numbers = theirs.fileno(), memory.descriptor
            try:
                self.process = subprocess.Popen(
                    [sys.executable, "-s", "-P", "-m", "node.operations.readers.process", *map(str, numbers)],
                    stdin=subprocess.DEVNULL,
                    pass_fds=numbers,
                )
            except OSError:
                ours.close()
                raise
        self.channel: Channel[ToMain] = Channel(ours, ToMain, partial(take, self))
        self.is_ready = False
        self.is_leaving = False
        self.misses_changes = False  # some were not sent, because it does not keep up
        self.busy = 0.0
        self.silent = 0  # intervals since its last report
        self.held: dict[int, Held] = {}


class Readers:
    """All readers of a node."""

    def __init__(
        self,
        directory: DataDirectory,
        settings: Settings,
        engine: Engine,
        database: Database,
        limits: Limits,
        observe: Observe,
        note_cached: Callable[[list[bytes]], None],
    ) -> None:
        """`observe` is called for each request that a reader answered, `note_cached` with the hashes of blobs
        that readers have read from the cache."""
        self._note_cached = note_cached
        self._directory = directory
        self._settings = settings
        self._engine = engine
        self._database = database
        self._observe = observe
        self.processes_max = settings.http.processes or cores()
        self._tls_pem: bytes | None = None
        self._scaling = Scaling(self.processes_max)
        self._memory = SharedMemory.create(table_bytes(settings.limits.entries_max))
        with database.read() as rows:
            self._commits = rows.commits()  # of each shard: the last one whose changes were processed
        self._readers: list[ReaderProcess] = []
        self._free: list[int] = []  # numbers of connections that have ended
        self._unused = iter(range(CONNECTIONS_MAX))
        self._take_back: TakeBack = socket.socket.close
        self._answer_relayed: TakeRelayed = lambda sock, _ends: sock.close()
        self._is_stopping = False
        self._start_at = 0.0  # when another reader may start
        self._started = 0
        self._died = 0
        self._answered = 0
        self._feeds = (0, 0, 0, 0)
        if self.processes_max > 1:
            secret = load_secret(directory.keys / "cluster.secret")
            limits.share("reads", shared_reads(settings.limits, self._memory, secret))
            engine.on_report(self._take_report)
            engine.holdings.on_change(self._holdings_changed)

    @property
    def connections(self) -> int:
        """The number of connections that readers serve."""
        return sum(len(reader.held) for reader in self._readers)

    def statistics(self) -> ReaderStatistics:
        return ReaderStatistics(
            processes=tuple(reader.process.pid for reader in self._readers),
            connections=self.connections,
            busy=sum(reader.busy for reader in self._readers),
            started=self._started,
            died=self._died,
            answered=self._answered,
            feeds=self._feeds,
        )

    def use_certificate(self, pem: bytes) -> None:
        """Let all readers show the certificate that the main process shows."""
        self._tls_pem = pem
        for reader in self._readers:
            reader.channel.send(UseCertificate(pem))

    # --- connections -----------------------------------------------------------------------------------
    def has_room(self, own: int) -> bool:
        """Return whether a reader has fewer connections than `own`, and can get another one."""
        return bool(self._readers) and self._reader_with_room(own) is not None

    def _reader_with_room(self, own: int) -> ReaderProcess | None:
        ready = [
            reader
            for reader in self._readers
            if reader.is_ready
            and not reader.is_leaving
            and reader.silent <= RESPONSIVE_MAX
            and len(reader.held) < own
            and not reader.channel.is_full
        ]
        return min(ready, key=lambda reader: len(reader.held), default=None)

    def give(self, sock: socket.socket, own: int, ended: WhenEnded) -> bool:
        """Let a reader serve a connection that has no unread data here, if one has fewer than `own`. Calls
        `ended` when the reader no longer serves it. Takes over the socket if it returns True."""
        reader = self._reader_with_room(own)
        if reader is None:
            return False
        try:
            copy = os.dup(sock.fileno())
        except OSError:  # no free descriptor
            return False
        number = self._free.pop() if self._free else next(self._unused, None)
        if number is None:
            os.close(copy)
            return False
        reader.held[number] = Held(sock, ended)
        reader.channel.send(Serve(number), copy)
        return True

    def _release(self, reader: ReaderProcess, number: int, reason: str = "") -> socket.socket:
        held = reader.held.pop(number)
        self._memory.answering[number] = False
        self._free.append(number)
        held.ended(reason)
        return held.sock

    # --- messages --------------------------------------------------------------------------------------
    def _take(self, reader: ReaderProcess, message: ToMain, descriptor: int) -> None:
        match message:
            case Relayed() if descriptor >= 0:  # else none was free, and the reader sees a closed socket
                self._answer_relayed(socket.socket(fileno=descriptor), message.ends)
            case Returned():
                self._take_back(self._release(reader, message.connection))
            case Ended():
                self._release(reader, message.connection, message.reason).close()
            case CatchUp():
                self._nursery.start_soon(self._catch_up, reader, message)
            case ShowToken():
                self._nursery.start_soon(self._show_token, reader, message)
            case Seen():
                reader.busy, reader.silent = message.busy or reader.busy, 0
                pages, cached, hits, misses = map(sum, zip(self._feeds, message.feeds, strict=True))
                self._feeds = pages, cached, hits, misses
                self._answered += len(message.requests)
                self._note_cached(message.cached_blobs)
                for route, method, status, seconds in message.requests:
                    self._observe(route, method, status, seconds)
            case Ready():
                reader.is_ready, reader.silent = True, 0

    async def _catch_up(self, reader: ReaderProcess, question: CatchUp) -> None:
        caught_up: dict[int, bool] = {}

        async def check(partition: int) -> None:
            caught_up[partition] = await self._database.catch_up(None, (partition,))
            await trio.lowlevel.checkpoint()  # answers that are found at the same time are sent together
            if caught_up:
                reader.channel.send(CaughtUp(question.number, caught_up))
                caught_up.clear()

        async with trio.open_nursery() as nursery:
            for partition in question.partitions:
                nursery.start_soon(check, partition)

    async def _show_token(self, reader: ReaderProcess, question: ShowToken) -> None:
        try:
            is_shown: bool | None = await self._database.catch_up(question.token, question.partitions)
        except ValueError:
            is_shown = None
        reader.channel.send(TokenShown(question.number, is_shown))

    # --- changes ---------------------------------------------------------------------------------------
    def _take_report(self, report: ApplyReport) -> None:
        memory, shard = self._memory, report.shard
        if not report.committed:
            memory.uncommitted[shard] += 1
            return
        memory.uncommitted[shard] = 0
        # A snapshot that is being installed writes rows in commits of its own, which are not reported.
        is_complete = report.commit - self._commits[shard] <= bool(report.written)
        self._commits[shard] = report.commit
        if not self._readers:
            return
        message: Changed | None = None
        for reader in self._readers:
            if reader.channel.is_full or report.installed is not None or not is_complete:
                reader.misses_changes = True
            if reader.misses_changes:
                if not reader.channel.is_full:
                    reader.misses_changes = False
                    reader.channel.send(Cleared(tuple(self._commits)))
                continue
            if message is None:
                keys = [key for keys in report.written for key in keys]
                message = Changed(
                    shard,
                    report.commit,
                    keys,
                    [(change.partition, change.offset, change.body) for change in report.changes],
                )
            try:
                reader.channel.send(message)
            except TooLarge:
                reader.channel.send(Cleared(tuple(self._commits)))

    # --- processes -------------------------------------------------------------------------------------
    async def run(self, take_back: TakeBack, answer_relayed: TakeRelayed) -> None:
        """Start and replace readers. `take_back` serves a connection that a reader cannot continue with, and
        `answer_relayed` the socket of a request that a reader relays."""
        self._take_back, self._answer_relayed = take_back, answer_relayed
        try:
            async with trio.open_nursery() as nursery:
                self._nursery = nursery
                own, share = BusyTime(), 0.0
                self._write_states()
                while True:
                    is_idle = share < IDLE_SHARE and not self._readers
                    await sleep_until_next(2 * INTERVAL_S if is_idle else INTERVAL_S)
                    share = own.share()
                    self._scale(share, time.monotonic())
        finally:
            for reader in self._readers:
                reader.process.kill()
                reader.process.wait()
                reader.channel.close()

    def _holdings_changed(self, _moved: frozenset[int]) -> None:
        """End the readers, because they cannot fetch rows, and would take deleted ones for absent."""
        if self._engine.holdings.absent:
            self._retire_all()

    def _retire_all(self) -> None:
        """Forbid reads at once, and let the readers end their connections in order."""
        self._memory.next_generation()
        for reader in self._readers:
            if not reader.is_leaving:
                reader.is_leaving = True
                reader.channel.send(Leave())

    def _scale(self, own: float, now: float) -> None:
        for reader in self._readers:
            reader.silent += 1
            if reader.silent > SILENT_MAX:
                log.warning("reader_silent", process=reader.process.pid)
                reader.process.kill()
        serving = [reader for reader in self._readers if not reader.is_leaving]
        change = self._scaling.change([own, *(reader.busy for reader in serving)], now)
        if change > 0:
            may_start = not (self._is_stopping or self._engine.holdings.absent) and now >= self._start_at
            if may_start and all(reader.is_ready for reader in serving):
                self._nursery.start_soon(self._run_reader)
        elif change < 0:
            serving[-1].is_leaving = True
            serving[-1].channel.send(Leave())

    async def _run_reader(self) -> None:
        try:
            reader = ReaderProcess(self._memory, self._take)
        except OSError as error:
            log.warning("reader_not_started", reason=str(error))
            self._start_at = time.monotonic() + START_RETRY_DELAY_S
            return
        self._started += 1
        path, partitions = str(self._directory.path), self._directory.identity.partition_count
        commits, generation = tuple(self._commits), self._memory.generation
        reader.channel.send(Begin(path, self._settings, partitions, commits, self._tls_pem, generation))
        self._readers.append(reader)
        self._write_states()
        log.info("reader_started", process=reader.process.pid)
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._update_memory, reader)
                await reader.channel.run()
                nursery.cancel_scope.cancel()
        finally:
            self._readers.remove(reader)
            # Before it can see that the channel is closed: it would cut its responses off, and a connection
            # with half a response must not be continued.
            reader.process.kill()
            reader.channel.close()
            with trio.CancelScope(shield=True):
                await self._end(reader)

    async def _end(self, reader: ReaderProcess) -> None:
        """Wait for the end of a process, and continue with its connections."""
        await trio.to_thread.run_sync(reader.process.wait)
        self._engine.free_readers()
        for number in list(reader.held):
            is_answering = self._memory.answering[number]
            sock = self._release(reader, number)
            if is_answering:  # a part of a response may have been sent
                sock.close()
            else:
                self._take_back(sock)
        if not reader.is_leaving:
            self._died += 1
            log.warning("reader_died", process=reader.process.pid, status=reader.process.returncode)
            if not reader.is_ready:  # the next one would probably fail too
                self._start_at = time.monotonic() + START_RETRY_DELAY_S

    async def leave(self) -> None:
        """Let the readers finish their responses, before the node stops. Has no timeout."""
        self._is_stopping = True
        for reader in self._readers:
            reader.is_leaving = True
            reader.channel.send(Leave(is_stopping=True))
        while self.connections:
            await trio.sleep(POLL_INTERVAL_S)

    def attach(self, _links: object) -> None:
        """Note that this node belongs to a cluster. From now on, other nodes may write."""
        self._write_states()

    async def _update_memory(self, reader: ReaderProcess) -> None:
        """Keep the states current while the reader runs. All readers share them, so the oldest one does."""
        while True:
            await sleep_until_next(STATES_INTERVAL_S)
            if reader is self._readers[0]:
                self._write_states()

    def _write_states(self) -> None:
        """Tell the readers how the node is."""
        database, is_single = self._database, self._database.is_single_node
        if not is_single:
            partitions = self._engine.partitions
            for partition, is_current in zip(partitions, database.router.current(partitions), strict=True):
                self._memory.set_partition_current(partition, is_current)
        self._memory.set_node(
            is_ready=database.ready,
            is_single=is_single,
            is_current=is_single or database.is_current(),
            is_in_step=database.is_in_step,
            transit_s=database.router.transit_s,
        )

"""Gathers the rows of all partitions at one moment, for a backup on a node that lacks some.

    OpenCut     each node pauses its apply threads, and opens a read transaction on each shard
    ResumeCut   sent when all have paused; each resumes, and names the partitions that it has led all the time
    FetchCut    the state of one partition, from its leader; it is installed in temporary shards
    CloseCut    ends the read transactions

So there was a moment at which all leaders were paused, and the cut shows each partition as its leader had it
then. A leader delivers a message only after it has applied the command that sent it, and deletes it only
after the destination's leader has applied it. So no message is lost or doubled. A node resumes by itself
after PAUSE_S_MAX; then the attempt has failed, and is repeated.
"""

import os
import shutil
import tempfile
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import ExitStack, aclosing, asynccontextmanager, closing
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Final

import trio

from cluster.members import meta_rows
from cluster.members.force_new_cluster import lagging_cursors
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.links import Links
from cluster.peers.messages import CloseCut, CutResumed, Done, FetchCut, OpenCut, ResumeCut
from cluster.raft.messages import Configuration
from cluster.raft.ready import NotLeader
from cluster.replication.engine import Engine
from cluster.replication.waiters import Postponed
from cluster.snapshots.installing import install_steps
from cluster.snapshots.spool import Spool, SpoolFull
from cluster.snapshots.state_stream import StateDamaged, StateTooLarge, StateTooNew, state_pieces
from cluster.status import NAME_LETTERS
from node.operations.backups.backup_format import BackupError, lack_of_space
from node.runtime.logs import get_logger
from storage import presence
from storage.directory import DataDirectory
from storage.shard import GROWTH_BYTES, FrozenShard, Shard, ShardFull, Snapshot

log = get_logger("backups")

FOLDER: Final = "gathered"  # under staging/
PAUSE_S_MAX: Final = 0.9  # writes wait meanwhile
ANSWER_TIMEOUT_S: Final = 2.0
ATTEMPTS_MAX: Final = 6  # they outlast an election
RETRY_DELAY_S: Final = 1.5  # lets the writes that have waited finish
IDLE_S_MAX: Final = 120.0  # then a cut is closed, because LMDB cannot reuse pages while it is open
CUTS_MAX: Final = 4  # open on one node
PEER_ERRORS: Final = (PeerUnreachable, PeerSilent, PeerRefused)


@dataclass
class _Cut:
    """This node's part of a cut."""

    terms: dict[int, int]  # of the partitions that it led before the pause
    shards: Sequence[FrozenShard] = ()  # empty unless it was resumed in time
    paused: trio.Event = field(default_factory=trio.Event)
    resume: trio.Event = field(default_factory=trio.Event)
    resumed: trio.Event = field(default_factory=trio.Event)
    lifetime: trio.CancelScope = field(default_factory=trio.CancelScope)
    reading: trio.Lock = field(default_factory=trio.Lock)  # one thread at a time may use a transaction


class Gathering:
    """Gathers rows for this node's backups, and serves those of others. `run` must be running."""

    def __init__(
        self, engine: Engine, directory: DataDirectory, pace: Callable[[int], Awaitable[None]]
    ) -> None:
        """`pace` waits until this node may send so many bytes, because clients have priority."""
        self._engine = engine
        self._folder = directory.staging / FOLDER
        self._shard_count = directory.identity.shard_count
        self._pace = pace
        self._links: Links | None = None
        self._nursery: trio.Nursery | None = None
        self._cuts: dict[bytes, _Cut] = {}
        self._handlers: dict[type, Callable[[bytes, Any], Awaitable[Any]]] = {
            OpenCut: self._open,
            ResumeCut: self._resume,
            CloseCut: self._close,
        }

    def attach(self, links: Links) -> None:
        """Connect to the peers."""
        self._links = links
        for request, handler in self._handlers.items():
            links.serve(request, handler)
        links.serve_stream(FetchCut, self._send)

    async def run(self) -> None:
        """Run until cancelled."""
        if presence.exists(self._folder):  # left by a process that was killed
            await trio.to_thread.run_sync(shutil.rmtree, self._folder)
        async with trio.open_nursery() as self._nursery:
            await trio.sleep_forever()

    # --- the node that makes the backup ----------------------------------------------------------------
    @asynccontextmanager
    async def gathered(self, on_progress: Callable[[], None]) -> AsyncIterator[list[FrozenShard]]:
        """Return temporary shards with all partitions. Raises BackupError, OSError."""
        self._folder.mkdir(mode=0o700, exist_ok=True)
        folder = Path(tempfile.mkdtemp(dir=self._folder))
        try:
            with ExitStack() as opened:
                async with self._cut() as (cut, parts):
                    map_bytes = sum(part.bytes for part in parts.values()) + GROWTH_BYTES
                    shards = []
                    for number in range(self._shard_count):
                        create = partial(Shard, folder / f"{number:02}", map_bytes=map_bytes)
                        shards.append(opened.enter_context(closing(await trio.to_thread.run_sync(create))))
                    await self._fetch_all(cut, parts, shards, on_progress)
                await trio.to_thread.run_sync(_check_messages, shards, self._engine.partitions)
                yield [opened.enter_context(closing(shard.freeze())) for shard in shards]
        finally:
            with trio.CancelScope(shield=True):
                await trio.to_thread.run_sync(shutil.rmtree, folder)

    @asynccontextmanager
    async def _cut(self) -> AsyncIterator[tuple[bytes, dict[bytes, CutResumed]]]:
        """Return the id of a cut that has all partitions, and each node's part."""
        engine, errors = self._engine, dict[bytes, str]()
        for attempt in range(ATTEMPTS_MAX):
            await trio.sleep(RETRY_DELAY_S if attempt else 0)
            with engine.snapshot() as rows:
                voting = {engine.me, *engine.peers} - meta_rows.edges(rows)
            nodes = [node for node in voting if node == engine.me or self._is_reachable(node)]
            cut, errors = os.urandom(16), dict.fromkeys(voting.difference(nodes), "it is unreachable")
            try:
                # A silent node must not use up the pause of the others.
                paused = await self._ask_all(nodes, OpenCut(cut), PAUSE_S_MAX * 2 / 3, errors)
                parts = await self._ask_all(paused, ResumeCut(cut), ANSWER_TIMEOUT_S, errors)
                lacking = set(engine.partitions).difference(*(part.partitions for part in parts.values()))
                if not lacking:
                    yield cut, parts
                    return
            finally:
                with trio.CancelScope(shield=True):
                    await self._ask_all(nodes, CloseCut(cut), ANSWER_TIMEOUT_S, {})
            log.info("cut_incomplete", partitions=len(lacking))
        reasons = "".join(
            f"; node {node.hex()[:NAME_LETTERS]}: {why}" for node, why in sorted(errors.items())
        )
        raise BackupError(
            f"{len(lacking)} partitions, such as {min(lacking)}, have no holder that leads them and answers"
            f"{reasons}. A backup needs all partitions: see `heliograph cluster status`"
        )

    def _is_reachable(self, node: bytes) -> bool:
        return self._links is not None and self._links.reachable(node)

    async def _ask_all(
        self, nodes: Iterable[bytes], request: Any, timeout_s: float, errors: dict[bytes, str]
    ) -> dict[bytes, Any]:
        answers: dict[bytes, Any] = {}

        async def ask(node: bytes) -> None:
            try:
                with trio.fail_after(timeout_s):
                    if node == self._engine.me:
                        answers[node] = await self._handlers[type(request)](node, request)
                    elif self._links is not None:
                        answers[node] = await self._links.call(node, request, deadline_s=timeout_s)
            except (*PEER_ERRORS, trio.TooSlowError) as error:
                errors[node] = str(error) or "no response in time"

        async with trio.open_nursery() as nursery:
            for node in nodes:
                nursery.start_soon(ask, node)
        return answers

    async def _fetch_all(
        self,
        cut: bytes,
        parts: dict[bytes, CutResumed],
        shards: Sequence[Shard],
        on_progress: Callable[[], None],
    ) -> None:
        writer = trio.CapacityLimiter(1)  # a shard has one write transaction at a time
        failures: list[Exception] = []

        async def fetch(node: bytes) -> None:
            try:
                for partition in parts[node].partitions:
                    shard = shards[partition & (len(shards) - 1)]
                    await self._fetch(node, FetchCut(cut, partition), shard, writer)
                    on_progress()
                return
            except (*PEER_ERRORS, StateDamaged, StateTooLarge, StateTooNew) as error:
                name = node.hex()[:NAME_LETTERS]
                failures.append(BackupError(f"node {name} has not sent partition {partition}: {error}"))
            except (SpoolFull, ShardFull):
                failures.append(lack_of_space(self._folder))
            except OSError as error:
                failures.append(error)
            nursery.cancel_scope.cancel()

        async with trio.open_nursery() as nursery:
            for node in parts:
                nursery.start_soon(fetch, node)
        if failures:
            raise failures[0]

    async def _fetch(
        self, node: bytes, request: FetchCut, shard: Shard, writer: trio.CapacityLimiter
    ) -> None:
        assert self._links is not None
        spool = Spool(shard.path.parent, request.partition)
        stream = (
            aclosing(self._send(node, request))
            if node == self._engine.me
            else self._links.stream(node, request, idle_s=IDLE_S_MAX)
        )
        try:
            async with stream as chunks:
                async for chunk in chunks:
                    await trio.to_thread.run_sync(spool.write, bytes(chunk))
            steps = install_steps(shard.begin, await trio.to_thread.run_sync(spool.finish))
        finally:
            spool.abandon()
        while await trio.to_thread.run_sync(next, steps, None, limiter=writer) is not None:
            continue

    # --- holders ---------------------------------------------------------------------------------------
    async def _open(self, _: bytes, request: OpenCut) -> Done:
        engine = self._engine
        if self._nursery is None or len(self._cuts) >= CUTS_MAX:
            raise PeerRefused("busy", "it is starting, or serves too many backups")
        led = filter(engine.leads, engine.partitions)
        cut = self._cuts[request.cut] = _Cut({number: engine.leader_status(number).term for number in led})
        self._nursery.start_soon(self._keep, request.cut, cut)
        await cut.paused.wait()
        return Done()

    async def _keep(self, name: bytes, cut: _Cut) -> None:
        async def while_paused() -> None:
            cut.paused.set()
            await cut.resume.wait()

        try:
            with cut.lifetime:
                with trio.move_on_after(PAUSE_S_MAX):
                    cut.shards = await self._engine.freeze(while_paused)
                if cut.shards:
                    cut.resumed.set()
                    cut.lifetime.relative_deadline = IDLE_S_MAX
                    await trio.sleep_forever()
        finally:
            del self._cuts[name]
            shards, cut.shards = cut.shards, ()
            cut.resumed.set()
            with trio.CancelScope(shield=True):
                async with cut.reading:
                    for shard in shards:
                        shard.close()

    async def _resume(self, _: bytes, request: ResumeCut) -> CutResumed:
        engine, cut = self._engine, self._cuts.get(request.cut)
        if cut is not None:
            cut.resume.set()
            await cut.resumed.wait()
        if cut is None or not cut.shards:
            raise PeerRefused("too_slow", f"not all nodes paused within {PAUSE_S_MAX} s")
        confirmed: list[int] = []

        async def confirm(partition: int, term: int) -> None:
            """A majority confirms that no other node has been elected."""
            try:
                await engine.read_index(partition)
            except (NotLeader, Postponed) as error:
                log.info("cut_not_confirmed", partition=partition, reason=str(error))
            else:
                if engine.leader_status(partition).term == term:
                    confirmed.append(partition)

        with trio.move_on_after(ANSWER_TIMEOUT_S / 2):
            async with trio.open_nursery() as nursery:
                for partition, term in cut.terms.items():
                    nursery.start_soon(confirm, partition, term)
        return CutResumed(tuple(confirmed), sum(shard.live_bytes for shard in engine.statistics().shards))

    async def _send(self, _: bytes, request: FetchCut) -> AsyncGenerator[bytes]:
        cut = self._cuts.get(request.cut)
        if cut is None or not cut.shards or request.partition not in cut.terms:
            raise PeerRefused("not_found", "its part of the backup has expired")
        shard = cut.shards[request.partition & (len(cut.shards) - 1)]
        pieces = state_pieces(shard, request.partition, Configuration((self._engine.me,)))
        while True:
            async with cut.reading:
                if not cut.shards:
                    raise PeerRefused("not_found", "its part of the backup has expired")
                cut.lifetime.relative_deadline = IDLE_S_MAX
                piece = await trio.to_thread.run_sync(next, pieces, None)
            if piece is None:
                return
            await self._pace(len(piece))
            yield piece

    async def _close(self, _: bytes, request: CloseCut) -> Done:
        if (cut := self._cuts.get(request.cut)) is not None:
            cut.lifetime.cancel()
        return Done()


def _check_messages(shards: Sequence[Shard], partitions: Iterable[int]) -> None:
    with Snapshot(shards) as rows:
        for destination, sources in lagging_cursors(lambda _: rows, partitions).items():
            raise BackupError(
                f"partition {destination} lacks messages that partition {min(sources)} has deleted. If a "
                "recovery was interrupted, repeat it"
            )

"""Rebuilds damaged shards from snapshots of the other members, before the node joins its groups again.

The node keeps its identity and its journal, which holds its votes and all entries that it has acknowledged.
Only applied state is lost. All of it is committed, so every member that has applied as much can send it. The
node requests snapshots like a follower that lags behind, and installs them into a new environment.

    shards/NN/damaged      describes the damage; while this file exists, the shard must not be opened
    shards/NN/rebuilding/  the new environment

When all partitions are in the new environment, `damaged` is removed, and then the environment replaces the
old one. A start that finds one of them continues from there.

A snapshot usually contains everything that the journal has of its partition. If it ends earlier, because the
group is idle, the later entries of the journal stay. But if the journal has an entry of another term at the
snapshot's last index, its entries from there on were never committed, and are removed.
"""

import os
import random
import shutil
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing
from pathlib import Path
from typing import Final

import msgspec
import trio

from cluster.members import meta_rows
from cluster.partition.commands import FEATURE_LEVEL
from cluster.partition.keys import HEADS, HEADS_PARTITION, META_PARTITION
from cluster.peers import hello
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.hello import Hello, Refusal
from cluster.peers.links import Links, introduction
from cluster.peers.messages import FetchSnapshot, NodeStatus, Status
from cluster.replication.log_recovery import Log, logs_of
from cluster.snapshots.installing import install_steps, unfinished_installs
from cluster.snapshots.spool import FOLDER, Spool, SpooledState, SpoolFull
from cluster.snapshots.state_stream import StateDamaged, StateTooLarge, StateTooNew
from cluster.status import NodeReport
from node.membership import join_state
from node.membership.join_state import Expelled
from node.membership.member import listen
from node.runtime.logs import get_logger
from node.runtime.settings import Cluster as ClusterSettings
from node.runtime.settings import Settings
from node.runtime.version import VERSION
from storage import presence
from storage.directory import DataDirectory, cluster_file, sync_directory, write_durably
from storage.entries import Truncation
from storage.journal import Journal
from storage.shard import Shard
from storage.system_entries import contents

log = get_logger("cluster")

DAMAGED, REBUILT = "damaged", "rebuilding"
SEGMENT_BYTES: Final = 1 << 20  # size of the segment that is created when the journal is opened
PARALLEL_MAX: Final = 3  # partitions at a time; a member sends at most four snapshots at once, to all nodes
IDLE_TIMEOUT_S: Final = 20.0  # of a stream without data
RETRY_DELAY_S: Final = 0.5
CONNECT_S: Final = 3.0  # until links are up; only later is a missing one worth a warning
# How long to wait for members that have applied less than the journal has, because they may be catching up.
CATCH_UP_TIMEOUT_S: Final = 10.0
_FAILED: Final = (
    *(PeerUnreachable, PeerSilent, PeerRefused),
    *(StateDamaged, StateTooLarge, StateTooNew, SpoolFull),
)


def request_rebuild(path: Path, finding: str) -> None:
    """Make the next start rebuild the shard at `path`, whatever its own check finds."""
    write_durably(path / DAMAGED, finding.encode())


def is_pending(directory: DataDirectory) -> bool:
    """Return whether the rebuild of a shard was requested or interrupted."""
    shards = contents(directory.shards)
    return any(presence.exists(shard / name) for shard in shards for name in (DAMAGED, REBUILT))


def resume(path: Path) -> str:
    """Return the damage of a shard that must be rebuilt, or whose rebuild was interrupted; empty if there is
    none. If only the last step of a rebuild is missing, do it."""
    try:
        return (path / DAMAGED).read_text(errors="replace") or "no reason given"
    except FileNotFoundError:
        if presence.exists(path / REBUILT):
            _put_in_place(path)
        return ""


def _put_in_place(path: Path) -> None:
    new = path / REBUILT
    if presence.exists(new / "data.mdb"):
        (new / "data.mdb").rename(path / "data.mdb")
        sync_directory(path)
    shutil.rmtree(new)


async def rebuild(
    directory: DataDirectory,
    settings: Settings,
    findings: Mapping[int, str],
    report: Callable[[str], None],
) -> bool:
    """Rebuild the shards in `findings`, which describes their damage, from the other members. Return False if
    there are no other members. Retries until it is done, and reports progress to `report`. Raises Expelled,
    storage.journal.JournalDamaged, CannotListen, BadCertificate, OSError."""
    if not join_state.is_admitted(directory):
        return False
    addresses = await trio.to_thread.run_sync(_addresses, directory, findings)
    if not addresses:
        return False
    for number, finding in findings.items():
        request_rebuild(_path(directory, number), finding)
    logs = await trio.to_thread.run_sync(_read_journal, directory)
    await _Rebuild(directory, findings, logs, addresses, report, settings.storage.map_bytes).run(
        settings.cluster
    )
    for number in findings:
        path = _path(directory, number)
        (path / DAMAGED).unlink()
        sync_directory(path)
        _put_in_place(path)
    return True


class _Rebuild:
    def __init__(
        self,
        directory: DataDirectory,
        findings: Mapping[int, str],
        logs: Mapping[int, Log],
        addresses: dict[bytes, str],
        report: Callable[[str], None],
        map_bytes: int,
    ) -> None:
        self._directory = directory
        self._map_bytes = map_bytes
        self._findings = findings
        self._logs = logs
        self._addresses = addresses
        self._folder = directory.staging / FOLDER
        self._links: Links
        self._shards: dict[int, Shard] = {}
        self._mask = directory.identity.shard_count - 1
        self._partitions = [number for number in logs if number & self._mask in findings]
        self._done = 0
        self._report_progress = report
        self._limit = trio.CapacityLimiter(PARALLEL_MAX)
        self._writer = trio.CapacityLimiter(1)  # an environment has one write transaction at a time
        self._began = trio.current_time()
        self._expelled = trio.Event()
        self._refusal = self._reason = ""

    async def run(self, settings: ClusterSettings) -> None:
        directory = self._directory
        state = join_state.decode_state(cluster_file(directory.path))
        assert state is not None
        listening = await listen(settings)
        start = os.urandom(hello.START_BYTES)
        me = introduction(
            state.cluster_id, directory.node_id, directory.boots, start, FEATURE_LEVEL, listening.address
        )
        credentials = join_state.credentials(directory, state.cluster_id)
        links = self._links = Links(me, credentials, lambda _: None, on_refused=self._refused)
        links.check_routes(state.last_good, settings.peers)
        links.on_hello(self._met)
        links.serve(NodeStatus, self._status)
        links.connect_to(self._addresses)
        log.warning("shards_rebuilding", shards=sorted(self._findings), partitions=len(self._partitions))
        async with trio.open_nursery() as nursery:
            await nursery.start(links.run, listening.listeners)
            nursery.start_soon(self._end_if_expelled)
            try:
                await self._fill()
                truncations = list(self._uncommitted_entries())
            finally:
                for shard in self._shards.values():
                    shard.close()
            nursery.cancel_scope.cancel()
        if truncations:
            await trio.to_thread.run_sync(_write_journal, directory, truncations)

    def _uncommitted_entries(self) -> Iterator[Truncation]:
        """Truncate the journal after a partition's state if they disagree about the term of its last
        entry."""
        for shard in self._shards.values():
            with shard.reading() as rows:
                for key, head in HEADS.scan(rows, HEADS_PARTITION):
                    kept = self._logs[key.of]
                    if kept.first <= head.applied < kept.last and kept.term_at(head.applied) != head.term:
                        yield Truncation(key.of, head.applied + 1)

    async def _fill(self) -> None:
        self._folder.mkdir(mode=0o700, exist_ok=True)
        complete: set[int] = set()
        for number in self._findings:
            path = _path(self._directory, number) / REBUILT
            shard = self._shards[number] = Shard(path, map_bytes=self._map_bytes)
            with shard.reading() as rows:
                with_heads = {key.of for key, _ in HEADS.scan(rows, HEADS_PARTITION)}
                complete |= with_heads - set(unfinished_installs(rows))
        self._done = len(complete & set(self._partitions))
        self._report_progress(self._progress())
        async with trio.open_nursery() as nursery:
            for partition in self._partitions:
                if partition not in complete:
                    nursery.start_soon(self._get, partition)

    async def _get(self, partition: int) -> None:
        """Request the state from one member after the other until one has sent it."""
        reason = "no other member is connected"
        while True:
            async with self._limit:
                nodes = [node for node in self._addresses if self._links.connected(node)]
                random.shuffle(nodes)
                for node in nodes:
                    try:
                        spooled = await self._pull(node, partition)
                    except _FAILED as error:
                        reason = f"{node.hex()[:8]}: {error}"
                        continue
                    if spooled is not None:
                        await trio.to_thread.run_sync(self._install, spooled, limiter=self._writer)
                        self._done += 1
                        self._report_progress(self._progress())
                        return
                    reason = f"{node.hex()[:8]} has applied less than this node's journal"
            # One warning is enough for all partitions that wait for the same reason.
            if reason != self._reason and trio.current_time() > self._began + CONNECT_S:
                self._reason = reason
                log.warning("rebuilding_waits", partition=partition, reason=reason)
            await trio.sleep(RETRY_DELAY_S)

    async def _pull(self, node: bytes, partition: int) -> SpooledState | None:
        """Return the complete state; None if the member has applied too little."""
        spool = Spool(self._folder, partition)
        try:
            async with self._links.stream(node, FetchSnapshot(partition), idle_s=IDLE_TIMEOUT_S) as chunks:
                async for chunk in chunks:
                    await trio.to_thread.run_sync(spool.write, bytes(chunk))
                    if spool.begin is not None and not self._suffices(partition, spool.begin.index):
                        return None
            return await trio.to_thread.run_sync(spool.finish)
        finally:
            spool.abandon()

    def _suffices(self, partition: int, index: int) -> bool:
        kept = self._logs[partition]
        if not index and kept.hard_state.term:  # that member does not hold the partition
            return False
        if index >= max(kept.last, kept.hard_state.commit):
            return True
        is_late = trio.current_time() > self._began + CATCH_UP_TIMEOUT_S
        return is_late and index >= max(kept.first - 1, kept.hard_state.commit)

    def _install(self, spooled: SpooledState) -> None:
        """Blocking."""
        begin = spooled.begin
        shard = self._shards[begin.partition & self._mask]
        for _ in install_steps(shard.begin, spooled):
            continue

    # --- requests and messages of other members ----------------------------------------------------------
    def _met(self, peer: Hello) -> None:
        """Remember the current address of a member that has connected to this node."""
        if peer.address and self._addresses.get(peer.node) != peer.address:
            self._addresses[peer.node] = peer.address
            self._links.connect_to(self._addresses)

    def _progress(self) -> str:
        shards = "; ".join(f"shard {number:02}: {finding}" for number, finding in self._findings.items())
        return f"{self._done} of {len(self._partitions)} partitions are back ({shards})"

    async def _status(self, _: bytes, _request: NodeStatus) -> Status:
        return Status(
            msgspec.json.encode(
                NodeReport(
                    node_id=self._directory.identity.node_id,
                    version=VERSION,
                    level=FEATURE_LEVEL,
                    boot=self._directory.boots,
                    rebuilding=self._progress(),
                )
            )
        )

    def _refused(self, refusal: Refusal) -> None:
        self._refusal = f"{refusal.code}: {refusal.detail}"
        self._expelled.set()

    async def _end_if_expelled(self) -> None:
        await self._expelled.wait()
        raise Expelled(f"{self._refusal}. Start it on an empty directory, with an invitation")


def _read_journal(directory: DataDirectory) -> dict[int, Log]:
    partitions = [*range(directory.identity.partition_count), META_PARTITION]
    with closing(Journal.open(directory.journal, segment_bytes=SEGMENT_BYTES)) as journal:
        return logs_of(partitions, journal.recovered_records())


def _write_journal(directory: DataDirectory, records: list[Truncation]) -> None:
    with closing(Journal.open(directory.journal, segment_bytes=SEGMENT_BYTES)) as journal:
        journal.write(records)


def _addresses(directory: DataDirectory, damaged: Iterable[int]) -> dict[bytes, str]:
    """Return the addresses of the other members, as known to this node."""
    known = join_state.initial_peers(join_state.decode_state(cluster_file(directory.path)))
    number = META_PARTITION & (directory.identity.shard_count - 1)
    if number not in damaged:
        with closing(Shard(_path(directory, number))) as shard, shard.reading() as rows:
            known = meta_rows.addresses(rows)
    return {node: address for node, address in known.items() if node != directory.node_id}


def _path(directory: DataDirectory, number: int) -> Path:
    return directory.shards / f"{number:02}"

"""Sends snapshots to other nodes. The leader of a partition offers its state, and the follower fetches,
spools and installs it.

    await snapshots.send(node, partition, term)     # when Raft reports NeedSnapshot; returns the index
    engine.install_with(snapshots.pieces)           # how the apply thread installs a received state

A stream is read from one read transaction, in worker threads, one piece at a time as the peer accepts them.
While it is open, LMDB cannot reuse freed pages of the shard, so a stream that takes longer than
`STREAM_TIMEOUT_S` is cancelled once the shard has grown by `GROWTH_BYTES_MAX`. The next attempt gets further,
because these pages are free then. The number of concurrent streams is small, because requests of users have
priority.
"""

import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterator, Sequence
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import Any, Final, Protocol

import msgspec
import trio

from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import FetchSnapshot, Index, OfferSnapshot, Request, Response
from cluster.raft.messages import Configuration, Install
from cluster.snapshots.installing import dropped_replicas, install_steps, unfinished_installs
from cluster.snapshots.spool import Spool, SpooledState, SpoolFull
from cluster.snapshots.state_stream import (
    STATE_BYTES_MAX,
    Begin,
    StateDamaged,
    StateTooLarge,
    StateTooNew,
    state_pieces,
)
from storage.shard import Shard, ShardFull, WriteTransaction

SENDS_MAX: Final = 4  # pending offers in total; others wait
SENDS_OF_NODE_MAX: Final = 2
STREAMS_MAX: Final = 4  # streams read at the same time
INSTALLS_MAX: Final = 4  # states that are received and installed at the same time
OFFERS_MAX: Final = 512  # offers of other nodes that wait on this node
STREAM_TIMEOUT_S: Final = 120.0  # for a read transaction; enough for 2 GB at 20 MB/s
GROWTH_BYTES_MAX: Final = 256 << 20  # of the shard, for a stream that takes longer
SNAPSHOT_IDLE_TIMEOUT_S: Final = 20.0  # without data from a stream
OFFER_TIMEOUT_S: Final = 3600.0  # until an offered state is installed: four of 200 MB at 2 Mbit/s
RETRY_DELAY_S: Final = 1.0  # after a failure, before Raft can request the next attempt
FULL_RETRY_DELAY_S: Final = 0.1  # before the next attempt to install a piece on a full disk
PORTION_BYTES: Final = 1 << 20  # written to the spool at once

BUSY: Final = "busy"
DAMAGED: Final = "damaged"
FULL: Final = "storage_full"
NOT_FOUND: Final = "not_found"
TOO_SLOW: Final = "too_slow"
UNREACHABLE: Final = "unreachable"  # the receiver could not fetch the state from the sender


class Peers(Protocol):
    """The methods of `cluster.peers.links.Links` that are used here."""

    def serve(self, request: type[Any], handler: Callable[[bytes, Any], Awaitable[Response]]) -> None: ...

    def serve_stream(
        self, request: type[Any], handler: Callable[[bytes, Any], AsyncIterator[bytes]]
    ) -> None: ...

    async def call(self, node: bytes, request: Request, *, deadline_s: float) -> Response: ...

    def stream(
        self, node: bytes, request: Request, *, idle_s: float
    ) -> AbstractAsyncContextManager[AsyncIterator[bytes]]: ...


class Receiver(Protocol):
    """The methods of `cluster.replication.engine.Engine` that are used here."""

    async def install(self, sender: bytes, install: Install, spool: SpooledState) -> None:
        """Return when the state is installed, or turned out to be unnecessary."""
        ...

    def committed_index(self, partition: int) -> int:
        """Return an index that the rows of the partition have certainly reached."""
        ...


class SnapshotStatistics(msgspec.Struct, frozen=True):
    sending: int  # pending offers
    streaming: int  # streams being read
    receiving: int  # states being received
    sent: int  # installed by other nodes
    installed: int  # installed here
    failed: int  # in both directions
    sent_bytes: int
    received_bytes: int


class Snapshots:
    """Call all methods in the event loop. `folder` is staging/snapshots of the data directory."""

    def __init__(
        self,
        me: bytes,
        partitions: Collection[int],
        engine: Receiver,
        links: Peers,
        shards: Sequence[Shard],
        folder: Path,
        *,
        bytes_max: int = STATE_BYTES_MAX,
        pace: Callable[[int], Awaitable[None]] | None = None,
        installing: Callable[[int, bool], None] = lambda partition, is_installing: None,
    ) -> None:
        """`pace` waits until this node may send so many bytes, because clients have priority. `installing` is
        called before and after each installation."""
        self._installing = installing
        self._founder = Configuration((me,))
        self._partitions = frozenset(partitions)
        self._engine = engine
        self._links = links
        self._shards = shards
        self._folder = folder
        self._bytes_max = bytes_max
        self._pace = pace
        self._sends = trio.Semaphore(SENDS_MAX)
        self._sends_of: dict[bytes, trio.Semaphore] = {}
        self._streams = trio.Semaphore(STREAMS_MAX)
        self._installs = trio.Semaphore(INSTALLS_MAX)
        self._receiving: set[int] = set()  # partitions
        self._pending_offers = self._streaming = 0
        self._counts: Counter[str] = Counter()
        links.serve(OfferSnapshot, self._receive)
        links.serve_stream(FetchSnapshot, self._stream)

    # --- leader ---------------------------------------------------------------------------------------
    async def send(self, node: bytes, partition: int, term: int) -> int:
        """Send the state of the partition to `node`, as its leader in `term`. Returns the index of the state
        that is installed there now. Raises PeerUnreachable, PeerSilent, PeerRefused, after a delay that
        prevents immediate retries."""
        of_node = self._sends_of.setdefault(node, trio.Semaphore(SENDS_OF_NODE_MAX))
        self._pending_offers += 1
        try:
            async with of_node, self._sends:
                response = await self._links.call(
                    node, OfferSnapshot(partition, term), deadline_s=OFFER_TIMEOUT_S
                )
            if not isinstance(response, Index) or not response.indexes:
                raise PeerSilent(f"the response to an offer was {type(response).__name__}")
        except Exception:  # counted, and raised again
            self._counts["failed"] += 1
            await trio.sleep(RETRY_DELAY_S)
            raise
        finally:
            self._pending_offers -= 1
        self._counts["sent"] += 1
        return response.indexes[0]

    async def _stream(self, sender: bytes, request: FetchSnapshot) -> AsyncIterator[bytes]:
        """Yield the state of a partition as of the shard's last commit."""
        partition = self._check_partition(request.partition)
        async with self._streams:
            self._streaming += 1
            deadline = trio.current_time() + STREAM_TIMEOUT_S
            shard = self._shards[partition & (len(self._shards) - 1)]
            read, bytes_max = shard.read(), shard.statistics().used_bytes + GROWTH_BYTES_MAX
            pieces = state_pieces(read, partition, self._founder)
            try:
                if partition in unfinished_installs(read):  # then another node leads the partition
                    raise PeerRefused(BUSY, f"partition {partition} is being replaced by another snapshot")
                if partition in dropped_replicas(read):
                    raise PeerRefused(NOT_FOUND, f"partition {partition} is on other nodes")
                while (piece := await trio.to_thread.run_sync(next, pieces, None)) is not None:
                    if trio.current_time() > deadline and shard.statistics().used_bytes >= bytes_max:
                        detail = (
                            f"partition {partition}: its state was not received within {STREAM_TIMEOUT_S:g} s"
                        )
                        raise PeerRefused(TOO_SLOW, detail)
                    self._counts["sent_bytes"] += len(piece)
                    if self._pace is not None and trio.current_time() < deadline - STREAM_TIMEOUT_S / 2:
                        await self._pace(len(piece))
                    yield piece
            finally:
                self._streaming -= 1
                pieces.close()  # because its cursor must be closed before the transaction
                read.close()

    # --- follower -------------------------------------------------------------------------------------
    async def _receive(self, sender: bytes, offer: OfferSnapshot) -> Index:
        partition = self._check_partition(offer.partition)
        if partition in self._receiving or len(self._receiving) >= OFFERS_MAX:
            raise PeerRefused(
                BUSY, f"partition {partition}: its state or too many others are being received already"
            )
        self._receiving.add(partition)
        try:
            async with self._installs:
                spooled = await self._fetch(sender, partition)
                if isinstance(spooled, Begin):  # this replica has reached the same index
                    return Index((spooled.index,))
                begin = spooled.begin
                install = Install(partition, offer.term, begin.index, begin.term, begin.configuration)
                # If this is cancelled, the spool stays, because the apply thread may be using it. The next
                # start deletes it.
                self._installing(partition, True)
                try:
                    await self._engine.install(sender, install, spooled)
                finally:
                    self._installing(partition, False)
                await trio.to_thread.run_sync(spooled.remove)
        except (PeerRefused, OSError):
            self._counts["failed"] += 1
            raise
        finally:
            self._receiving.discard(partition)
        self._counts["installed"] += 1
        return Index((begin.index,))

    async def _fetch(self, sender: bytes, partition: int) -> SpooledState | Begin:
        """Receive the whole state. If this replica has already reached its index, stop and return only its
        beginning."""
        spool = await trio.to_thread.run_sync(self._open_spool, partition)
        try:
            async with self._links.stream(
                sender, FetchSnapshot(partition), idle_s=SNAPSHOT_IDLE_TIMEOUT_S
            ) as chunks:
                portion = bytearray()
                async for chunk in chunks:
                    portion += chunk
                    if len(portion) < PORTION_BYTES and spool.begin is not None:
                        continue
                    await trio.to_thread.run_sync(spool.write, bytes(portion))
                    portion.clear()
                    begin = spool.begin
                    if begin is not None and begin.index <= self._engine.committed_index(partition):
                        return begin
                await trio.to_thread.run_sync(spool.write, bytes(portion))
            spooled = await trio.to_thread.run_sync(spool.finish)
        except (StateDamaged, StateTooLarge, StateTooNew) as error:
            raise PeerRefused(DAMAGED, str(error)) from error
        except SpoolFull as error:
            raise PeerRefused(FULL, str(error)) from error
        except (PeerUnreachable, PeerSilent) as error:
            raise PeerRefused(UNREACHABLE, str(error)) from error
        finally:
            self._counts["received_bytes"] += spool.received_bytes
            spool.abandon()  # has no effect if the spool is finished
        return spooled

    def _open_spool(self, partition: int) -> Spool:
        return Spool(self._folder, partition, bytes_max=self._bytes_max)

    def pieces(self, partition: int, install: Install, spooled: SpooledState) -> Iterator[list[bytes]]:
        """Return the steps of an installation, for the apply thread of the partition's shard; see
        `cluster.snapshots.installing`."""
        shard = self._shards[partition & (len(self._shards) - 1)]
        return install_steps(shard.begin, spooled, commit_if_possible)

    def _check_partition(self, partition: int) -> int:
        if partition not in self._partitions:
            raise PeerRefused(NOT_FOUND, f"there is no partition {partition}")
        return partition

    def statistics(self) -> SnapshotStatistics:
        counts = self._counts
        return SnapshotStatistics(
            sending=self._pending_offers,
            streaming=self._streaming,
            receiving=len(self._receiving),
            sent=counts["sent"],
            installed=counts["installed"],
            failed=counts["failed"],
            sent_bytes=counts["sent_bytes"],
            received_bytes=counts["received_bytes"],
        )


def commit_if_possible(transaction: WriteTransaction) -> bool:
    """Commit in the apply thread. Returns False, after a delay, if the disk is full."""
    try:
        transaction.commit()
    except ShardFull:
        time.sleep(FULL_RETRY_DELAY_S)
        return False
    return True

"""Fetches missing blobs from other nodes.

The node that needs a blob requests it. Bytes are hashed while they are written, and stored only under their
own hash, so a peer cannot send wrong ones. Concurrent requests for the same blob share one fetch. The errors
distinguish blobs that no node has from blobs that may be on an unreachable node.

A blob that this node should store goes to its blobs (`fetch`). One that it only serves to a client goes to
its cache (`fetch_cached`), and comes from the nearest node that has it (`sources.py`). A source that is slow
is replaced by the next one.

A blob that is in a bucket has no owners. It comes into the cache from the bucket, or else through other
nodes, which may have it in their caches, or have a key that this node lacks.

This module also serves other nodes. It lists the blobs that this node has, and sends their bytes, which this
process has verified before. It sends cached blobs too, but does not list them, because they may go soon.
"""

import os
from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Container, Sequence
from contextlib import AbstractAsyncContextManager, aclosing, suppress
from functools import partial
from io import FileIO
from math import inf
from typing import Any, Final, Protocol

import msgspec
import trio

from cluster.blob_replication.copies import BlobReference, Owners, name, rotated
from cluster.blob_replication.sources import Source, order_sources
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import FetchBlob, HaveBlobs, Held
from storage.blob_cache import BlobCache
from storage.blobs import (
    BlobDamaged,
    BlobMismatch,
    BlobMissing,
    Blobs,
    BlobsFull,
    BlobTooLarge,
    Staged,
)
from storage.shared_files import SharedFile

FETCHES_MAX: Final = 64  # blobs that readers wait for at the same time; more are rejected, not queued
CACHE_FETCHES_MAX: Final = 16  # at the same time, because a node sends four streams to each other one …
CACHE_FETCHES_QUEUED_MAX: Final = 1000  # … and blobs that wait for that; further ones are rejected
FETCH_TIMEOUT_S: Final = 10.0  # after which no further node is asked for a small blob …
SLOW_BYTES_PER_S: Final = 1 << 20  # … and the additional time for larger ones
# For a transfer that makes progress: 100 MB at 0.5 Mbit/s, and half of the time for which a blob is reserved.
TRANSFER_TIMEOUT_S: Final = 1800.0
# A source that needs longer than this is replaced by the next one: for a small blob, and for larger ones.
SOURCE_TIMEOUT_S: Final = 1.0
SOURCE_ROUND_TRIPS: Final = 12  # are added: four to connect and ask, and the slow start of TCP
SOURCE_BYTES_PER_S: Final = 4 << 20
BLOB_IDLE_TIMEOUT_S: Final = 5.0  # without data from a stream
SENDS_MAX: Final = 16  # streams to owners at the same time, and as many to other readers; more wait
READ_BYTES: Final = 1 << 20  # per call of a worker thread
# Buffered before a worker thread writes them. Most variants are smaller and need one call.
WRITE_BYTES: Final = 1 << 20
DISK_THREADS: Final = 8  # for files from other nodes; uploads have their own threads
AFTER_BUCKET_TIMEOUT_S: Final = 1.5  # for all other nodes, which may wait for the same bucket
COPIES_MIN: Final = 2  # as soon as there are two nodes
MISMATCH: Final = (BlobMismatch, BlobTooLarge)


class BlobUnavailable(Exception):
    """Rows refer to the blob, but no reachable node has it, and some nodes are unreachable."""


class BlobArchived(BlobUnavailable):
    """The blob's object is in an archive class, and no node has a copy. It must be restored first."""


class Links(Protocol):
    """The methods of `cluster.peers.links.Links` that are used here."""

    def serve(self, request: type[Any], handler: Callable[[bytes, Any], Awaitable[Any]]) -> None: ...

    def serve_stream(
        self, request: type[Any], handler: Callable[[bytes, Any], AsyncIterator[bytes]]
    ) -> None: ...

    def round_trip_s(self, node: bytes) -> float: ...

    async def call(self, node: bytes, request: Any, *, deadline_s: float) -> Any: ...

    def stream(
        self, node: bytes, request: Any, *, idle_s: float
    ) -> AbstractAsyncContextManager[AsyncIterator[bytes]]: ...

    def reachable(self, node: bytes) -> bool: ...


class ReferenceIndex(Protocol):
    """Finds references to blobs in the rows of the application. Called in the event loop. If other nodes
    hold the rows, other tasks may run during a call, and it may raise BlobUnavailable."""

    partitions: int  # number of partitions that own blobs

    def home(self, digest: bytes) -> int:
        """Return the partition that owns the blob."""
        ...

    def reference(self, digest: bytes) -> BlobReference | None:
        """Return the reference to the blob, if there is one."""
        ...

    def referenced(self, partition: int, beyond: bytes, limit: int) -> list[BlobReference]:
        """Return up to `limit` referenced blobs of a partition, sorted by hash, after `beyond`."""
        ...


class Buckets(Protocol):
    """The buckets that this node can read."""

    @property
    def ids(self) -> Container[int]: ...

    def has(self, digest: bytes) -> bool:
        """Return whether the rows name an object of the blob."""
        ...

    async def read[T](self, digest: bytes, use: Callable[[bytes], T], *, is_urgent: bool = True) -> T:
        """Call `use` with the verified bytes, in a thread, and return its result. Raises BlobUnavailable."""
        ...


class FetchingStatistics(msgspec.Struct, frozen=True):
    """Without the blobs that were fetched for the cache, except `under_way` and `sent`."""

    under_way: int  # fetches in progress
    fetched: int  # blobs
    bytes: int
    failed: int
    sent: int  # complete streams to other nodes


class _Fetch:
    """A fetch in progress, for which several tasks may wait."""

    __slots__ = ("done", "error", "file")

    def __init__(self) -> None:
        self.done = trio.Event()
        self.error: Exception | None = None
        self.file: SharedFile | None = None  # of a cached blob


class Fetching:
    """Fetches and sends the blobs of one node. `run` must be running for `fetch` on a node with peers;
    `attach` connects it to them."""

    def __init__(
        self,
        me: bytes,
        blobs: Blobs,
        references: ReferenceIndex,
        members: Callable[[int], Sequence[bytes]],
        owners: Callable[[int], Owners],
        cache: BlobCache,
        describe: Callable[[bytes], Source] = Source,
        is_offloaded: Callable[[bytes], bool] = lambda _: False,
    ) -> None:
        """`describe` returns where a node is, and how busy."""
        self._me = me
        self._blobs = blobs
        self._cache = cache
        self._describe = describe
        self.is_offloaded = is_offloaded
        # Asks for an archived blob that this node needs; those who read for clients ask themselves.
        self.request_restore: Callable[[bytes], Awaitable[object]] | None = None
        self.buckets: Buckets | None = None
        self._references = references
        self._members = members  # returns the members of a partition
        self._owners = owners  # returns those of its blobs
        self._links: Links | None = None
        self._nursery: trio.Nursery | None = None
        self._fetches: dict[bytes, _Fetch] = {}
        self._cache_fetches: dict[bytes, _Fetch] = {}
        self._cache_limiter = trio.CapacityLimiter(CACHE_FETCHES_MAX)
        # Separate, so that slow edge nodes do not delay uploads, which wait for the owners.
        self._sends_to_owners = trio.CapacityLimiter(SENDS_MAX)
        self._sends_to_readers = trio.CapacityLimiter(SENDS_MAX)
        self._sends_of: Counter[bytes] = Counter()  # in progress, by receiver
        self._sent_at: dict[bytes, float] = {}  # when the last one ended
        self.disk = trio.CapacityLimiter(DISK_THREADS)
        # Sends blobs that this node does not store, while it restores a backup. Raises PeerRefused.
        self.send_from_backup: Callable[[bytes], AsyncGenerator[bytes]] | None = None
        self.is_standby: Callable[[bytes], bool] = lambda _: False
        self._turn = self._fetched = self._bytes = self._failed = self._sent = 0

    def attach(self, links: Links) -> None:
        """Connect to the peers."""
        self._links = links
        links.serve(HaveBlobs, self._list_held)
        links.serve_stream(FetchBlob, self._send)

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        async with trio.open_nursery() as self._nursery:
            task_status.started()
            try:
                await trio.sleep_forever()
            finally:  # a caller that returns from a thread has not seen its cancellation yet
                self._nursery = None

    @property
    def links(self) -> Links | None:
        """The links to the peers; None on a single node."""
        return self._links

    @property
    def has_peers(self) -> bool:
        return self._links is not None

    def owns(self, partition: int) -> bool:
        """Return whether this node should store the blobs of the partition."""
        return self._me in self._owners(partition).nodes

    def copies_wanted(self, partition: int) -> int:
        """Return how many copies of its blobs there should be."""
        return max(COPIES_MIN, len(self._owners(partition).counted))

    def is_cached(self, digest: bytes) -> bool:
        """Return whether `fetch_from` finds the blob in this node's cache."""
        return digest in self._cache

    def owns_blob(self, digest: bytes) -> bool:
        """Return whether this node should store the blob."""
        return self.owns(self._references.home(digest)) and not self.is_offloaded(digest)

    def _is_in_bucket(self, digest: bytes) -> bool:
        return self.buckets is not None and self.buckets.has(digest)

    def owners(self, partition: int) -> tuple[bytes, ...]:
        """Return the nodes that should store the blobs of the partition."""
        return self._owners(partition).nodes

    def others(self, partition: int) -> list[bytes]:
        """Return the other members of a partition, reachable ones first, and of these the owners. The rest
        may have blobs too, for example while a new layout takes effect. Each call starts with a different
        node, to distribute the load. A single node has no others."""
        links = self._links
        if links is None:
            return []
        self._turn += 1
        candidates = rotated((node for node in self._members(partition) if node != self._me), self._turn)
        owners = self._owners(partition).nodes
        return sorted(candidates, key=lambda node: (not links.reachable(node), node not in owners))

    def statistics(self) -> FetchingStatistics:
        under_way = len(self._fetches) + len(self._cache_fetches)
        return FetchingStatistics(under_way, self._fetched, self._bytes, self._failed, self._sent)

    # --- fetching -------------------------------------------------------------------------------------
    async def fetch(self, digest: bytes) -> None:
        """Fetch the blob. Concurrent callers wait for the same fetch.

        Raises BlobMissing if nothing refers to it or no node has it, BlobUnavailable if that is not certain
        or there is no space.
        """
        fetch = self._fetches.get(digest)
        if fetch is None:
            reference = self._references.reference(digest)
            others = self.others(self._references.home(digest))
            if reference is None or not (others or self._is_in_bucket(digest)):
                raise BlobMissing(f"blob {digest.hex()} does not exist")
            if len(self._fetches) >= FETCHES_MAX or self._nursery is None:
                raise BlobUnavailable(
                    f"blob {name(digest)}…: {len(self._fetches)} other blobs are being fetched"
                )
            if (fetch := self._fetches.get(digest)) is None:  # one may have begun while rows were read
                fetch = self._fetches[digest] = _Fetch()
                self._nursery.start_soon(self._run_fetch, fetch, reference, others)
        await fetch.done.wait()
        if fetch.error is not None:
            raise type(fetch.error)(str(fetch.error))

    async def _run_fetch(self, fetch: _Fetch, reference: BlobReference, nodes: Sequence[bytes]) -> None:
        fetch.error = BlobUnavailable("the node is stopping")
        try:
            try:
                await self.fetch_from(reference, nodes)
            except (BlobMissing, BlobUnavailable):
                if not self._is_in_bucket(reference.digest):
                    raise
                await self._from_bucket(reference, self._blobs.stage, self._blobs.place)
            fetch.error = None
        except (BlobMissing, BlobUnavailable) as error:
            fetch.error = type(error)(str(error))  # its traceback would be a cycle
            await self.restore_if_archived(reference.digest, error)
        finally:
            del self._fetches[reference.digest]
            fetch.done.set()

    async def restore_if_archived(self, digest: bytes, error: Exception) -> None:
        if isinstance(error, BlobArchived) and self.request_restore is not None:
            await self.request_restore(digest)

    async def _from_bucket[T](
        self,
        reference: BlobReference,
        stage: Callable[[int], Staged],
        store: Callable[[Staged, bytes, int], T],
    ) -> T:
        """Read the blob from its bucket, and return the result of `store`. Raises BlobUnavailable."""
        assert self.buckets is not None

        def finish(data: bytes) -> T:
            try:
                return _finish(stage, store, None, data, reference)
            except BlobsFull:
                self._cache.make_space()
                return _finish(stage, store, None, data, reference)

        try:
            return await self.buckets.read(reference.digest, finish)
        except (BlobsFull, BlobMissing, OSError) as error:
            raise BlobUnavailable(f"blob {name(reference.digest)}… could not be stored: {error}") from None

    async def take_cached(self, references: Sequence[BlobReference]) -> list[BlobReference]:
        """Move these blobs from the cache to those that this node stores. Return the ones that were not
        cached."""
        left = []
        for reference in references:
            try:
                if reference.digest not in self._cache or not await self._in_thread(
                    self._cache.move_to, self._blobs, reference.digest, reference.index
                ):
                    left.append(reference)
            except BlobsFull:
                left.append(reference)
        return left

    async def fetch_from(self, reference: BlobReference, nodes: Sequence[bytes]) -> bytes:
        """Fetch the blob from the first of these nodes that has it, and return that node. If this node has it
        in its cache, it is moved from there. Raises BlobMissing if none has it, BlobUnavailable with all
        errors otherwise."""
        if not await self.take_cached([reference]):
            return self._me
        try:
            node, _ = await self._try_each(reference, nodes, self.pull)
        except (BlobMissing, BlobUnavailable) as error:
            self._failed += 1
            await self.restore_if_archived(reference.digest, error)
            raise
        self._fetched += 1
        self._bytes += reference.size
        return node

    async def _try_each[T](
        self,
        reference: BlobReference,
        nodes: Sequence[bytes],
        pull: Callable[[bytes, BlobReference], Awaitable[T]],
    ) -> tuple[bytes, T]:
        """Return the first node from which `pull` succeeds, and its result."""
        errors: list[str] = []
        is_certain, is_archived = True, False
        ask_until = trio.current_time() + FETCH_TIMEOUT_S + reference.size / SLOW_BYTES_PER_S
        with trio.move_on_after(TRANSFER_TIMEOUT_S):
            for node in nodes:
                if trio.current_time() >= ask_until:
                    break
                try:
                    return node, await pull(node, reference)
                except PeerRefused as error:
                    is_certain = is_certain and error.code == "not_found"
                    is_archived = is_archived or error.code == "archived"
                    errors.append(f"node {name(node)}: {error}")
                except (PeerUnreachable, PeerSilent, *MISMATCH) as error:
                    is_certain = False
                    errors.append(f"node {name(node)}: {error}")
                except (BlobsFull, OSError) as error:
                    is_certain = False
                    errors.append(f"this node: {error}")
                    break
        reasons = "; ".join(errors) or "no response in time"
        detail = f"blob {name(reference.digest)}… could not be fetched: {reasons}"
        if is_certain and len(errors) == len(nodes):
            raise BlobMissing(detail)
        raise (BlobArchived if is_archived else BlobUnavailable)(detail)

    async def pull(self, node: bytes, reference: BlobReference) -> None:
        """Fetch the blob from this node and store it. Raises the errors of `Links.stream`, BlobMismatch or
        BlobTooLarge (the peer's fault), BlobsFull, BlobsFailed."""
        await self._receive(node, reference, self._blobs.stage, self._blobs.place)

    async def _receive[T](
        self,
        node: bytes,
        reference: BlobReference,
        stage: Callable[[int], Staged],
        store: Callable[[Staged, bytes, int], T],
    ) -> T:
        """Fetch the blob from this node, and return the result of `store`."""
        links = self._links
        assert links is not None
        staged: Staged | None = None
        buffer = bytearray()
        try:
            async with links.stream(node, FetchBlob(reference.digest), idle_s=BLOB_IDLE_TIMEOUT_S) as chunks:
                async for chunk in chunks:
                    buffer += chunk
                    if len(buffer) >= WRITE_BYTES:
                        if staged is None:
                            staged = await self._in_thread(stage, reference.size)
                        await self._in_thread(staged.write, buffer)
                        buffer = bytearray()
            finish = partial(_finish, stage, store, staged, buffer, reference)
            return await self._in_thread(finish)
        except BaseException:
            if staged is not None:
                staged.abandon()  # unlinking one file does not block for long
            raise

    # --- the cache ------------------------------------------------------------------------------------
    async def open_cached(self, digest: bytes) -> SharedFile:
        """Like `fetch_cached`, for a blob that may be in the cache already."""
        try:
            return await self._in_thread(self._cache.share, digest)
        except (BlobMissing, BlobDamaged):
            return await self.fetch_cached(digest)

    async def fetch_cached(self, digest: bytes, *, asks_nodes: bool = True) -> SharedFile:
        """Fetch a blob that this node need not store into its cache, and return its file. Concurrent callers
        wait for the same fetch. Raises the errors of `fetch`."""
        fetch = self._cache_fetches.get(digest)
        if fetch is None:
            reference = self._references.reference(digest)
            nodes = self._sources(digest) if asks_nodes else []
            if reference is not None and not nodes and self.buckets is None and self.is_offloaded(digest):
                raise BlobUnavailable(
                    f"blob {name(digest)}… is in a bucket, but storage.bucket_url is not set"
                )
            if reference is None or not (nodes or self._is_in_bucket(digest)):
                raise BlobMissing(f"blob {digest.hex()} does not exist")
            if len(self._cache_fetches) >= CACHE_FETCHES_QUEUED_MAX or self._nursery is None:
                raise BlobUnavailable(
                    f"blob {name(digest)}…: {len(self._cache_fetches)} other blobs are being fetched"
                )
            if (fetch := self._cache_fetches.get(digest)) is None:  # as in `fetch`
                fetch = self._cache_fetches[digest] = _Fetch()
                self._nursery.start_soon(self._run_cache_fetch, fetch, reference, nodes)
            await fetch.done.wait()
        else:
            await fetch.done.wait()
            self._cache.note_reads((digest,))  # it was not fetched again
        if fetch.error is not None:
            raise type(fetch.error)(str(fetch.error))
        assert fetch.file is not None
        return fetch.file

    @property
    def is_caching(self) -> bool:
        """Whether clients wait for a blob that is being fetched into the cache."""
        return bool(self._cache_fetches)

    def _sources(self, digest: bytes) -> list[bytes]:
        """Return the nodes to fetch a blob from, the best one first."""
        home = self._references.home(digest)
        owners = self._owners(home).nodes
        here = self._describe(self._me)
        sources = [self._describe(node) for node in self.others(home)]
        reachable = {source.node for source in sources if self._links and self._links.reachable(source.node)}
        return order_sources(digest, here.zone, sources, owners, reachable)

    async def _run_cache_fetch(self, fetch: _Fetch, reference: BlobReference, nodes: Sequence[bytes]) -> None:
        fetch.error = BlobUnavailable("the node is stopping")
        try:
            if self._is_in_bucket(reference.digest):
                fetch.file = await self._fetch_offloaded(reference, nodes)
            else:
                async with self._cache_limiter:
                    fetch.file = await self._fetch_nearest(reference, nodes)
            fetch.error = None
        except (BlobMissing, BlobUnavailable) as error:
            self._failed += 1
            fetch.error = type(error)(str(error))  # its traceback would be a cycle
        finally:
            del self._cache_fetches[reference.digest]
            fetch.done.set()

    async def _fetch_offloaded(self, reference: BlobReference, nodes: Sequence[bytes]) -> SharedFile:
        """Fetch the blob into the cache. If its bucket and the other nodes fail, raise the bucket's error."""
        try:
            return await self._from_bucket(reference, self._cache.stage, self._cache.store)
        except BlobUnavailable:
            timeout_s = AFTER_BUCKET_TIMEOUT_S + reference.size / SOURCE_BYTES_PER_S
            with trio.move_on_after(timeout_s), suppress(BlobMissing, BlobUnavailable):
                async with self._cache_limiter:
                    return await self._fetch_nearest(reference, nodes)
            raise

    async def _fetch_nearest(self, reference: BlobReference, nodes: Sequence[bytes]) -> SharedFile:
        """Fetch the blob into the cache. If all sources are slow, give them more time."""
        slow: list[bytes] = []

        async def pull_quickly(node: bytes, reference: BlobReference) -> SharedFile:
            timeout_s = SOURCE_TIMEOUT_S + reference.size / SOURCE_BYTES_PER_S
            timeout_s += SOURCE_ROUND_TRIPS * self._links.round_trip_s(node) if self._links else 0.0
            with trio.move_on_after(timeout_s):
                return await self._pull_cached(node, reference)
            slow.append(node)
            raise PeerSilent(f"it has not sent the blob within {timeout_s:.1f} s")

        if len(nodes) > 1:
            try:
                return (await self._try_each(reference, nodes, pull_quickly))[1]
            except BlobUnavailable:
                if not slow:
                    raise
        return (await self._try_each(reference, slow or nodes, self._pull_cached))[1]

    async def _pull_cached(self, node: bytes, reference: BlobReference) -> SharedFile:
        """Fetch the blob from this node into the cache. Raises the errors of `pull`."""
        try:
            return await self._receive(node, reference, self._cache.stage, self._cache.store)
        except BlobsFull:  # something else has just filled the disk
            await self._in_thread(self._cache.make_space)
            return await self._receive(node, reference, self._cache.stage, self._cache.store)

    async def _in_thread[T](self, function: Callable[..., T], *arguments: Any) -> T:
        """Call the function in a thread. Errors bypass trio, whose frames would form a cycle with them."""
        errors: list[Exception] = []

        def call() -> Any:
            try:
                return function(*arguments)
            except Exception as error:  # noqa: BLE001  # raised below
                return errors.append(error)

        result: T = await trio.to_thread.run_sync(call, limiter=self.disk)
        if errors:
            raise errors.pop()
        return result

    # --- sending --------------------------------------------------------------------------------------
    async def request_indexes(
        self, node: bytes, references: Sequence[BlobReference], deadline_s: float
    ) -> tuple[int, ...]:
        """Return the index of that node's file for each blob, 0 if it has none. Raises the errors of
        `Links.call`."""
        assert self._links is not None
        request = HaveBlobs(tuple(reference.digest for reference in references))
        response = await self._links.call(node, request, deadline_s=deadline_s)
        return response.indexes if isinstance(response, Held) else ()

    async def _list_held(self, _: bytes, request: HaveBlobs) -> Held:
        return Held(tuple(await self._in_thread(self._blobs.indexes, request.hashes)))

    def last_sent_at(self, receiver: bytes) -> float:
        """Return when a blob was last being sent to the node. A stream without progress ends by itself."""
        return trio.current_time() if self._sends_of[receiver] else self._sent_at.get(receiver, -inf)

    async def _send(self, receiver: bytes, request: FetchBlob) -> AsyncIterator[bytes]:
        borrower = object()
        is_owner = receiver in self.owners(self._references.home(request.hash))
        sends = self._sends_to_owners if is_owner else self._sends_to_readers
        await sends.acquire_on_behalf_of(borrower)
        self._sends_of[receiver] += 1
        try:
            try:
                file, data = await self._open_blob(request.hash)
            except PeerRefused:
                send = self.send_from_backup
                if send is None and self._is_in_bucket(request.hash):
                    send = self._send_from_bucket
                if send is None:
                    raise
                async with aclosing(send(request.hash)) as chunks:
                    async for chunk in chunks:
                        yield chunk
                return
            with file:
                while data:
                    yield data
                    # A call of a thread takes longer than reading most variants, so there is none after a
                    # short read, which means the end of the file.
                    data = await self._in_thread(_read, file, READ_BYTES) if len(data) == READ_BYTES else b""
            self._sent += 1
        except BlobUnavailable as error:
            raise PeerRefused("unavailable", str(error)) from None
        finally:
            sends.release_on_behalf_of(borrower)
            self._sends_of[receiver] -= 1
            self._sent_at[receiver] = trio.current_time()

    async def _send_from_bucket(self, digest: bytes) -> AsyncGenerator[bytes]:
        try:
            file = await self.fetch_cached(digest, asks_nodes=False)
        except (BlobMissing, BlobUnavailable) as error:
            code = "archived" if isinstance(error, BlobArchived) else "unavailable"
            raise PeerRefused(code, str(error)) from None
        for start in range(0, file.size, READ_BYTES):
            yield await self._in_thread(os.pread, file.fileno(), READ_BYTES, start)

    async def _open_blob(self, digest: bytes) -> tuple[FileIO, bytes]:
        try:
            return await self._in_thread(_read_first, self._blobs, self._cache, digest)
        except (BlobMissing, BlobDamaged, ValueError) as error:
            raise PeerRefused("not_found", str(error)) from None


def _read_first(blobs: Blobs, cache: BlobCache, digest: bytes) -> tuple[FileIO, bytes]:
    """Return the blob's file and its first bytes."""
    try:
        file = blobs.open(digest)
    except BlobMissing:
        file = cache.open(digest)
    try:
        return file, _read(file, READ_BYTES)
    except BaseException:
        file.close()
        raise


def _read(file: FileIO, count: int) -> bytes:
    """Read `count` bytes; fewer only at the end of the file."""
    data = file.read(count)
    while len(data) < count and (chunk := file.read(count - len(data))):
        data += chunk
    return data


def _finish[T](
    stage: Callable[[int], Staged],
    store: Callable[[Staged, bytes, int], T],
    staged: Staged | None,
    rest: bytes | bytearray,
    reference: BlobReference,
) -> T:
    staged = staged or stage(reference.size)
    try:
        if rest:
            staged.write(rest)
        return store(staged, reference.digest, reference.index)
    except BaseException:
        staged.abandon()
        raise

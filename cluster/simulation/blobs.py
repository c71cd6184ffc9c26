"""The blobs of a simulated node: copies of uploads, repair, surplus copies, garbage collection, departure.

Production code decides what counts as stored (`cluster.blob_replication.copies`), what is confirmed and
deleted (`cluster.blob_replication.surplus_rules`), and what the rows say about blobs
(`Application.blob_rules`). This module replaces the tasks around it, with shorter intervals, and reports each
step to the invariants.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final

from cluster.blob_replication.copies import BlobReference, Copies, FetchTask, assign_fetches
from cluster.blob_replication.surplus_rules import Copy
from cluster.members.layout_rows import REMOVE
from cluster.partition.keys import META_PARTITION
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import ConfirmBlobs, Done, FetchBlob, HaveBlobs, Held, OfferBlob
from cluster.raft.messages import Configuration
from cluster.replication.applier import ApplyReport
from cluster.simulation.blob_files import BlobFile
from cluster.simulation.interfaces import Answer, NodeView
from cluster.simulation.rows import AllRows
from cluster.simulation.scheduler import MS, SECOND
from cluster.simulation.tasks import Tasks
from storage.rows import Reader

ROUND_MS: Final = (500, 2_000)  # between two rounds of each background task: minimum and maximum
KEPT_US: Final = 2 * SECOND  # after it was written, a surplus copy is not deleted, unless the disk is full
PLACE_TIMEOUT_US: Final = 5 * SECOND
POLL_US: Final = 20 * MS
OFFER_RETRY_US: Final = 200 * MS
READ_US: Final = (100, 20 * MS)  # reading or sending a file: minimum and maximum
REFERENCES_MAX: Final = 10_000  # more than a partition has in any history
PEER_ERRORS: Final = (PeerUnreachable, PeerSilent, PeerRefused)


class EngineView:
    """What the rules need of `cluster.replication.engine.Engine`."""

    def __init__(self, node: NodeView) -> None:
        self._node = node
        self.me = node.id
        self.holdings = node.holdings
        self.partitions = node.world.partitions
        self.reported = {number: index for shard in node.shards for number, index in shard.committed.items()}

    def committed_index(self, partition: int) -> int:
        """Return the last index that snapshots show; 0 while a received snapshot is being installed."""
        return min(self.reported[partition], self._node.shard(partition).committed[partition])

    def configuration(self, partition: int) -> Configuration:
        return self._node.configuration(partition)

    @contextmanager
    def snapshot(self) -> Iterator[Reader]:
        yield AllRows([shard.rows.last_commit() for shard in self._node.shards])


class SimulatedBlobs:
    """The blobs of a node from one start until it stops. Also the effects of `SurplusRules`."""

    engine_view = EngineView

    def __init__(self, node: NodeView) -> None:
        world = node.world
        self.files = node.disk.blobs
        self.engine = self.engine_view(node)
        self.rules = world.application.blob_rules(node.id, self.engine)
        self.owners = self.rules.owners
        self.surplus = world.build.surplus_rules(node.id, self.rules.references, self.owners, self)
        self._node = node
        self._world = world
        self._scheduler = node.scheduler
        self._invariants = world.blob_invariants
        self._tasks = Tasks(node)
        self._partitions = tuple(number for number in world.partitions if number != META_PARTITION)

    def start(self) -> None:
        self._invariants.layout_used(self.owners, self._partitions)
        for task in (self._repair, self._delete_surplus, self._collect_garbage):
            self._tasks.start(self._repeat(task))

    async def _repeat(self, task: Any) -> None:
        while True:
            await self._tasks.sleep(self._scheduler.between(*ROUND_MS) * MS)
            await task()

    def committed(self, report: ApplyReport) -> None:
        """Note which rows are readable now."""
        self.engine.reported.update(report.indexes)
        if META_PARTITION in report.indexes:
            version = self.owners.version
            self.owners.refresh()
            if self.owners.version != version:
                self._invariants.layout_used(self.owners, self._partitions)

    # --- uploads and downloads -------------------------------------------------------------------------
    def upload(self, digest: bytes, size: int, index: int, done: Any, failed: Any) -> None:
        """Store a blob here and on enough owners. Then call `done`, otherwise `failed`."""
        self._tasks.start(self._upload(digest, size, index, done, failed))

    async def _upload(self, digest: bytes, size: int, index: int, done: Any, failed: Any) -> None:
        if self._is_full and self._scheduler.chance(0.5):  # the space reserved for such cases is used up
            failed()
            return
        await self._store(digest, size, index)
        owners = self.owners.of(self.rules.references.home(digest))
        copies = self._world.build.copies(self._node.id, owners)
        for node in copies.others:
            self._tasks.start(self._offer(copies, node, OfferBlob(digest, size, index)))
        deadline = self._scheduler.now + PLACE_TIMEOUT_US
        while not copies.is_enough and not copies.cannot_succeed and self._scheduler.now < deadline:
            await self._tasks.sleep(POLL_US)
        if not copies.is_enough:
            failed()
            return
        if not self._node.is_copy:
            self._invariants.acknowledged(self._node, digest, owners)
        done(True)
        while self._is_full and self._scheduler.now < deadline:
            if copies.is_enough_elsewhere:
                if self.owners.of(self.rules.references.home(digest)) == owners:
                    self._unlink(digest, index + 1)
                return
            await self._tasks.sleep(POLL_US)

    async def _offer(self, copies: Copies, node: bytes, offer: OfferBlob) -> None:
        deadline = self._scheduler.now + PLACE_TIMEOUT_US
        while self._scheduler.now < deadline:
            try:
                await self._tasks.call(node, offer)
            except PEER_ERRORS as error:
                is_final = isinstance(error, PeerRefused) and error.code == "storage_full"
                copies.failed(node, str(error), final=is_final)
            else:
                copies.done(node)
            if copies.is_settled(node) or copies.is_enough:
                return
            await self._tasks.sleep(OFFER_RETRY_US)

    def download(self, digest: bytes, done: Any, failed: Any) -> None:
        """Serve a blob to a client, from another node if it is missing here."""
        self._tasks.start(self._download(digest, done, failed))

    async def _download(self, digest: bytes, done: Any, failed: Any) -> None:
        if self._find(digest) is None:
            reference = self.rules.references.reference(digest)
            if reference is None:
                done(None)
                return
            if not await self._fetch(FetchTask(reference, self._others())):
                failed()
                return
        file = self.files.get(digest)
        if file is not None:
            self._invariants.served(self._node, digest, file)
        done(file)

    # --- requests of other nodes -----------------------------------------------------------------------
    def serve(self, sender: bytes, request: Any, answer: Answer) -> None:
        self._tasks.start(self._serve(sender, request, answer))

    async def _serve(self, sender: bytes, request: Any, answer: Answer) -> None:
        try:
            response = await self._respond(sender, request)
        except PeerRefused as refused:
            answer(False, refused)
        else:
            answer(True, response)

    async def _respond(self, sender: bytes, request: Any) -> Any:
        match request:
            case HaveBlobs(hashes):
                return Held(tuple(self.files.indexes(hashes)))
            case ConfirmBlobs():
                return await self.surplus.confirm(request)
            case OfferBlob(digest, size, index):
                if (await self.hold([(digest, index)]))[0]:
                    return Done()
                if self._is_full:
                    raise PeerRefused("storage_full", "there is no space left")
                if not await self._pull(sender, BlobReference(digest, size, index)):
                    raise PeerRefused("unavailable", "the blob could not be fetched")
                return Done()
            case FetchBlob(digest):
                await self._tasks.sleep(self._scheduler.between(*READ_US))
                file = self._find(digest)
                if file is None:
                    raise PeerRefused("not_found", "this node does not have the blob")
                return file.is_intact
        raise AssertionError(f"unknown request {request}")

    # --- files, as `storage.blobs` treats them ---------------------------------------------------------
    @property
    def _is_full(self) -> bool:
        return self._node.disk.journal.disk_full

    def _find(self, digest: bytes) -> BlobFile | None:
        """Return the file if it is intact. A damaged one is quarantined."""
        file = self.files.get(digest)
        if file is None or self.is_verified(file):
            return file
        self.files.set(digest, None)
        self.files.sync(digest)
        return None

    def is_verified(self, file: BlobFile) -> bool:
        """Return whether the bytes match the hash."""
        return file.is_intact

    async def _store(self, digest: bytes, size: int, index: int, *, is_intact: bool = True) -> bool:
        """Return when the blob is durable, or False if the bytes do not match the hash."""
        await self._tasks.sleep(self._node.sync_delay())
        new = BlobFile(index, size, self._scheduler.now, is_intact)
        if not self.is_verified(new):
            return False
        if existing := self._find(digest):
            new = existing._replace(index=max(index, existing.index))
        self.files.set(digest, new)
        await self._sync(digest)
        return True

    async def _sync(self, digest: bytes) -> None:
        await self._tasks.sleep(self._node.sync_delay())
        self.files.sync(digest)
        self._invariants.stored(self._node, digest)

    def _unlink(self, digest: bytes, below: int) -> bool:
        """Delete the file if its index is lower."""
        file = self.files.get(digest)
        if file is None or file.index >= below:
            return False
        self.files.set(digest, None)
        self._tasks.start(self._sync(digest))
        if not self._node.is_copy:
            self._invariants.deleted(self._node, digest, self.owners.version)
        return True

    # --- the effects of the rules for surplus copies ---------------------------------------------------
    async def list_files(self, after: bytes, count: int) -> Sequence[Copy]:
        files = [(digest, self.files.get(digest)) for digest in self.files.after(after, count)]
        return [Copy(digest, file.size, file.index) for digest, file in files if file is not None]

    async def hold(self, blobs: Sequence[tuple[bytes, int]]) -> Sequence[bool]:
        held = []
        await self._tasks.sleep(self._scheduler.between(*READ_US))
        for digest, index in blobs:
            file = self._find(digest)
            if file is not None and file.index < index:
                self.files.set(digest, file._replace(index=index))
            held.append(file is not None)
        await self._tasks.sleep(self._node.sync_delay())
        for digest, _ in blobs:
            self.files.sync(digest)
        return held

    async def delete(self, files: Sequence[Copy]) -> Sequence[Copy]:
        before = self._scheduler.now - (0 if self._is_full else KEPT_US)
        await self._tasks.sleep(self._node.sync_delay())
        deleted = []
        for copy in files:
            file = self.files.get(copy.digest)
            if file is not None and file.written_at <= before and self._unlink(copy.digest, copy.index + 1):
                self._world.history.surplus_deleted += 1
                deleted.append(copy)
        await self._tasks.sleep(self._node.sync_delay())
        return deleted

    async def rest(self, size: int) -> None:
        pass

    def is_reachable(self, node: bytes) -> bool:
        return True  # a request to an unreachable node fails

    async def ask(self, owner: bytes, request: ConfirmBlobs) -> Sequence[bool]:
        try:
            held: Sequence[bool] = (await self._tasks.call(owner, request)).held
        except PEER_ERRORS:
            return ()
        return held

    # --- background tasks ------------------------------------------------------------------------------
    async def _delete_surplus(self) -> None:
        await self.surplus.run_round()
        if self.owners.leaving(self._node.id) == REMOVE and await self.rules.has_left(
            self.surplus, self._catch_up
        ):
            self._world.layout_operations.dismiss(self._node)

    async def _catch_up(self) -> bool:
        """Return whether this node has the newest rows of all partitions."""
        try:
            for partition in self._world.partitions:
                await self._tasks.read(partition, lambda _: None)
        except PEER_ERRORS:
            return False
        return True

    async def _repair(self) -> None:
        """Look for damaged and missing blobs, and fetch them."""
        for digest in list(self.files):
            self._find(digest)
        if self._is_full:
            return
        missing = [reference for reference in self._wanted() if self.files.get(reference.digest) is None]
        if not missing:
            return
        held: dict[bytes, Sequence[int]] = {}
        await self._tasks.gather([self._ask_for(node, missing, held) for node in self._others()])
        tasks, _ = assign_fetches(missing, held)
        await self._tasks.gather([self._fetch(task) for task in tasks])

    def _wanted(self) -> Iterator[BlobReference]:
        """Yield the references to blobs that this node should store."""
        for partition in self._partitions:
            owners = self.owners.of(partition)
            if not owners.version or self._node.id in owners.nodes:
                yield from self.rules.references.referenced(partition, b"", REFERENCES_MAX)

    def _others(self) -> tuple[bytes, ...]:
        members = self.engine.configuration(META_PARTITION).members
        return tuple(node for node in members if node != self._node.id)

    async def _ask_for(
        self, node: bytes, missing: Sequence[BlobReference], held: dict[bytes, Sequence[int]]
    ) -> None:
        try:
            response = await self._tasks.call(
                node, HaveBlobs(tuple(reference.digest for reference in missing))
            )
        except PEER_ERRORS:
            return
        held[node] = response.indexes

    async def _fetch(self, task: FetchTask) -> bool:
        for node in task.nodes:
            if await self._pull(node, task.reference):
                self._world.history.blobs_fetched += 1
                return True
        return False

    async def _pull(self, node: bytes, reference: BlobReference) -> bool:
        try:
            is_intact = await self._tasks.call(node, FetchBlob(reference.digest))
        except PEER_ERRORS:
            return False
        return await self._store(reference.digest, reference.size, reference.index, is_intact=is_intact)

    async def _collect_garbage(self) -> None:
        collected, _ = self.rules.references.collected(list(self.files))
        for digest, below in collected:
            if self._unlink(digest, below):
                self._world.history.blobs_collected += 1

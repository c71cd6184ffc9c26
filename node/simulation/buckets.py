"""Faulty buckets, and the invariants of blobs that may be in them.

Every referenced blob is in a bucket or on a majority of its owners. It is in a bucket if the newest rows name
an object that was stored with the right bytes and not deleted. An object that an injected fault has lost
later counts as if it still existed, and returns when the faults end. At the end, all blobs are where the
settings want them, and nothing else is left in a bucket or on a disk.
"""

from collections.abc import Callable, Iterator
from random import Random
from typing import Final, NamedTuple

from cluster.blob_replication.copies import Owners
from cluster.simulation.blob_invariants import BlobInvariants
from cluster.simulation.interfaces import NodeView, WorldView
from cluster.simulation.scheduler import MS, SECOND
from cluster.simulation.tasks import Tasks
from node.features.offload.rules import Entry, Policy
from node.social.blob_references import blob_partition
from node.social.records import BLOBS, LOOSE_OBJECTS, OBJECTS, BlobObject

# The settings that the operators give the nodes in a history, one after the other.
POLICIES: Final = (
    (Policy(1),),
    (Policy(1, after_ms=1500),),
    (Policy(1), Policy(2, 1)),
    (Policy(1), Policy(0, 1)),
    (Policy(1), Policy(0, 1), Policy(1), Policy(0, 1)),
    (Policy(1), Policy(2, 1), Policy(1, 2)),
)
FAULT_SHARES: Final = (0.0, 0.0, 0.1, 0.3, 0.9)  # of the requests, for a while
WEATHER_MS: Final = (300, 3_000)
REQUEST_US: Final = (MS, 80 * MS)
LATE_US: Final = (200 * MS, 5 * SECOND)  # until a request takes effect, after its client has given up
LOSES: Final = 0.3  # chance of losing an object when the weather changes


class BucketFailed(Exception):
    """The request may have taken effect, or may still do so."""


class Buckets:
    """All buckets of a history. A request takes effect even if its node is killed meanwhile."""

    def __init__(self, world: WorldView, random: Random, on_deleted: Callable[[bytes], None]) -> None:
        self.objects: dict[Entry, bool] = {}  # whether it has the right bytes
        self._lost: set[Entry] = set()
        self._world = world
        self._random = random
        self._on_deleted = on_deleted
        self._fault_share = 0.0
        world.scheduler.after(0, self._change_weather)

    def _change_weather(self) -> None:
        random, world = self._random, self._world
        if world.is_ending:
            self._fault_share = 0.0
            self._lost.clear()
            return
        self._fault_share = random.choice(FAULT_SHARES)
        if self.objects and random.random() < LOSES:
            self._lost.add(random.choice(list(self.objects)))
            world.history.bucket_faults += 1
        world.scheduler.after(random.randint(*WEATHER_MS) * MS, self._change_weather)

    def _is_faulty(self) -> bool:
        is_faulty = self._random.random() < self._fault_share
        self._world.history.bucket_faults += is_faulty
        return is_faulty

    async def _request(self, tasks: Tasks, change: Callable[[], None] = lambda: None) -> None:
        delay, scheduler = self._random.randint(*REQUEST_US), self._world.scheduler
        is_failing = self._is_faulty()
        if not is_failing:
            scheduler.after(delay // 2, change)
        elif self._random.random() < 0.5:
            scheduler.after(self._random.randint(*LATE_US), change)
        await tasks.sleep(delay)
        if is_failing:
            raise BucketFailed

    async def put(self, tasks: Tasks, entry: Entry) -> None:
        """A faulty bucket reports success although it has stored nothing, or wrong bytes."""
        is_intact = not self._is_faulty()
        is_stored = is_intact or self._random.random() < 0.5

        def store() -> None:
            if is_stored:
                self._world.scheduler.note(f"the bucket stores {_name(entry)}, intact: {is_intact}")
                self.objects[entry] = is_intact

        await self._request(tasks, store)

    async def get(self, tasks: Tasks, entry: Entry) -> bool:
        """Return whether the right bytes arrive."""
        await self._request(tasks)
        return self.objects.get(entry, False) and entry not in self._lost and not self._is_faulty()

    async def delete(self, tasks: Tasks, entry: Entry) -> None:
        def remove() -> None:
            if self.objects.pop(entry, None) is not None:
                self._world.scheduler.note(f"the bucket deletes {_name(entry)}")
                self._world.history.objects_deleted += 1
                self._on_deleted(entry[0])

        await self._request(tasks, remove)

    async def listing(self, tasks: Tasks, bucket: int, partition: int) -> list[Entry]:
        """The listing is old when it arrives, and that of a faulty bucket is incomplete."""
        await self._request(tasks)
        listed = [
            entry
            for entry in self.objects
            if (entry[1].bucket, blob_partition(entry[0])) == (bucket, partition) and entry not in self._lost
        ]
        await self._request(tasks)
        return listed[1:] if self._is_faulty() else listed


class _Rows(NamedTuple):
    """What a partition says about its blobs."""

    applied: int
    referenced: dict[bytes, None]
    objects: dict[bytes, BlobObject]


class BucketInvariants(BlobInvariants):
    def __init__(self, world: WorldView) -> None:
        super().__init__(world)
        self.random = Random(world.scheduler.draw_bytes(8))
        self.policies = self.random.choice(POLICIES)
        self.buckets = Buckets(world, self.random, self._object_deleted)
        self._placed: dict[bytes, Owners] = {}  # when a blob was last copied to enough of them
        # The newest rows that any node has had, because that node may be dead now.
        self._newest = [_Rows(0, {}, {}) for _ in range(world.options.partitions)]

    def read_rows(self, node: NodeView) -> None:
        """Remember those of the node's rows that are the newest."""
        for partition, known in enumerate(self._newest):
            shard = node.shard(partition)
            if shard.committed[partition] > known.applied:
                rows = shard.rows.last_commit()
                self._newest[partition] = _Rows(
                    shard.committed[partition],
                    {key.hash: None for key, blob in BLOBS.scan(rows, partition) if blob.references},
                    {key.hash: row for key, row in OBJECTS.scan(rows, partition)},
                )

    def _rows(self, partition: int) -> _Rows:
        for node in self._world.nodes:
            if node.alive:
                self.read_rows(node)
        return self._newest[partition]

    # --- events ------------------------------------------------------------------------------------------
    def acknowledged(self, node: NodeView, digest: bytes, owners: Owners) -> None:
        self._placed[digest] = owners
        super().acknowledged(node, digest, owners)

    def _object_deleted(self, digest: bytes) -> None:
        if self._is_referenced(digest):
            self._check(digest, 1, None, "copies before deletion", "the bucket has deleted an object of")

    def check_all(self) -> None:
        for partition in range(len(self._newest)):
            for digest in self._rows(partition).referenced:
                self._check(digest, 1, None, "enough copies", "no bucket has")

    def misplaced(self, *, is_strict: bool = True) -> Iterator[str]:
        yield from super().misplaced(is_strict=is_strict)
        if is_strict:
            self.check_all()
            yield from self._left_over()

    def _left_over(self) -> Iterator[str]:
        nodes, bucket = self._world.nodes, self.policies[-1].bucket
        for partition in range(len(self._newest)):
            rows = self._rows(partition)
            for digest in rows.referenced:
                row = rows.objects.get(digest)
                if (row.object.bucket if row else 0) != bucket or (row and not row.verified):
                    yield f"blob {digest.hex()[:8]} has not moved: {row}"
                elif row and any(node.disk.blobs.get(digest) for node in nodes):
                    yield f"blob {digest.hex()[:8]} is still on a disk"
            for key, loose in LOOSE_OBJECTS.scan(nodes[0].shard(partition).rows, partition):
                yield f"{_name((key.hash, loose.object))} is still loose"
        for entry in self.buckets.objects:
            row = self._newest[self._home(entry[0])].objects.get(entry[0])
            if row is None or row.object != entry[1]:
                yield f"{_name(entry)} is left over"

    # --- checks ------------------------------------------------------------------------------------------
    def _check(self, digest: bytes, since: int, owners: Owners | None, checker: str, event: str) -> None:
        """Any layout counts, because a node that brings a blob back may use an old one."""
        row = self._rows(self._home(digest)).objects.get(digest)
        if row is None or not self.buckets.objects.get((digest, row.object)):
            super()._check(digest, 1, self._placed.get(digest, owners), checker, event)

    def _is_referenced(self, digest: bytes) -> bool:
        return digest in self._rows(self._home(digest)).referenced


def _name(entry: Entry) -> str:
    return f"object {entry[0].hex()[:8]}/{entry[1].bucket}/{entry[1].number}"

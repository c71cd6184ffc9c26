"""The blobs of a simulated node that has buckets.

Production code decides what moves and what is released or deleted (`node.features.offload.rules`). This
module replaces its effects and tasks. Unlike in production, nodes also work for partitions that they do not
lead, because the rules must be safe with old rows.
"""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractContextManager, suppress
from functools import partial
from typing import Any, Final, cast

import msgspec

from cluster.blob_replication.copies import BlobReference, FetchTask
from cluster.members import lineages, meta
from cluster.partition.commands import Accepted
from cluster.partition.keys import META_PARTITION
from cluster.peers.errors import PeerRefused, PeerSilent
from cluster.peers.messages import FetchBlob
from cluster.replication.applier import ApplyReport
from cluster.simulation.blob_files import BlobFile
from cluster.simulation.blobs import PEER_ERRORS, READ_US, SimulatedBlobs
from cluster.simulation.build import Build
from cluster.simulation.interfaces import NodeView
from cluster.simulation.scheduler import SECOND
from node.blobs.blob_index import CopiedBlobIndex
from node.features.offload.commands import DoubtObjects
from node.features.offload.rules import UPLOAD_MS_MAX, Entry, OffloadRules, Policy, Release, Swept
from node.simulation.buckets import BucketFailed, BucketInvariants
from node.social.blob_references import object_of
from node.social.state_machine import encode
from storage.rows import Reader

BATCH_MAX: Final = 3
WITHOUT_BUCKET: Final = 0.1  # share of the starts with no bucket in the settings
IMPATIENT: Final = 0.4  # … and of those after which all waiting times seem to be over
MEDDLES: Final = 0.2  # chance that a node works for a partition that it does not lead
COMPARES: Final = 0.4  # chance that a round lists a bucket


class BucketEffects:
    """`node.features.offload.rules.Effects`. Commands and reads that fail raise PeerSilent."""

    def __init__(self, node: NodeView, blobs: OffloadingBlobs, *, is_impatient: bool) -> None:
        self._node = node
        self._history = node.world.history
        self._blobs = blobs
        self._tasks = blobs.tasks
        self._buckets = blobs.site.buckets
        self._is_impatient = is_impatient

    def now_ms(self) -> int:
        is_later = self._is_impatient or self._node.world.is_ending
        return self._node.clock_ms() + 2 * UPLOAD_MS_MAX * is_later

    def read(self) -> AbstractContextManager[Reader]:
        return self._blobs.engine.snapshot()

    def is_pressed(self) -> bool:
        return self._node.disk.journal.disk_full

    def batch_max(self) -> int:
        return BATCH_MAX

    async def rest(self) -> None:
        await self._tasks.sleep(self._node.scheduler.between(*READ_US))

    # --- rows ------------------------------------------------------------------------------------------
    async def execute(self, partition: int, command: msgspec.Struct, result: Any = None) -> Any:
        outcome = (await self._tasks.execute(partition, encode(command))).outcome
        assert isinstance(outcome, Accepted), outcome
        return msgspec.msgpack.decode(outcome.result, type=result)

    async def require_current(self, partition: int) -> None:
        for number in (partition, META_PARTITION):
            await self._tasks.read(number, lambda _: None)

    def _lineage(self) -> int:
        with self.read() as rows:
            return lineages.read(rows).current

    async def lineage(self) -> int:
        if not self._lineage():
            await self._tasks.read(META_PARTITION, lambda _: None)
        if not self._lineage():
            name = lineages.setting(self._node.scheduler.between(1, 1 << 40))
            await self._tasks.execute(META_PARTITION, meta.encode(meta.SetSetting(name, lineages.CURRENT)))
        return self._lineage()

    # --- buckets and files -----------------------------------------------------------------------------
    async def upload(self, objects: Sequence[Entry]) -> Sequence[Entry]:
        uploaded = await self._each(objects, self._upload)
        self._history.objects += len(uploaded)
        return uploaded

    async def _upload(self, entry: Entry) -> bool:
        if not await self._blobs.load(entry[0]):
            return False
        await self._buckets.put(self._tasks, entry)
        return await self._read_back(entry)

    async def _read_back(self, entry: Entry) -> bool:
        return await self._buckets.get(self._tasks, entry)

    async def delete(self, objects: Sequence[Entry]) -> Sequence[Entry]:
        async def delete(entry: Entry) -> bool:
            await self._buckets.delete(self._tasks, entry)
            return True

        return await self._each(objects, delete)

    async def bring_back(self, objects: Sequence[Entry]) -> Sequence[Entry]:
        async def bring_back(entry: Entry) -> bool:
            reference = self._blobs.rules.references.reference(entry[0])
            return reference is not None and await self._blobs.place_again(reference)

        placed = await self._each(objects, bring_back)
        self._history.brought_back += len(placed)
        return placed

    async def listing(self, bucket: int, partition: int) -> Sequence[Entry] | None:
        try:
            return await self._buckets.listing(self._tasks, bucket, partition)
        except BucketFailed:
            return None

    async def release(self, files: Sequence[Release]) -> None:
        for file in files:
            await self._tasks.sleep(self._node.sync_delay())
            self._blobs.release(file)

    async def _each(self, objects: Sequence[Entry], step: Callable[[Entry], Awaitable[bool]]) -> list[Entry]:
        """Return the objects for which the step succeeds."""
        done = []

        async def attempt(entry: Entry) -> None:
            with suppress(BucketFailed):
                if await step(entry):
                    done.append(entry)

        await self._tasks.gather([attempt(entry) for entry in objects])
        return done


class OffloadingBlobs(SimulatedBlobs):
    """Tests replace the rules or the effects to inject a bug."""

    offload_rules = OffloadRules
    offload_effects = BucketEffects

    def __init__(self, node: NodeView) -> None:
        super().__init__(node)
        copied = CopiedBlobIndex(cast(Any, self.engine))
        self.surplus = self._world.build.surplus_rules(node.id, copied, self.owners, self)
        self.site = cast(BucketInvariants, self._invariants)
        self.tasks = self._tasks
        self._random = random = self.site.random
        self._has_bucket = random.random() >= WITHOUT_BUCKET
        self._lag = random.random()  # with which it gets new settings, as a share of their duration
        self._effects = self.offload_effects(node, self, is_impatient=random.random() < IMPATIENT)
        self._offload: dict[Policy, OffloadRules] = {}

    @property
    def policy(self) -> Policy:
        policies, world = self.site.policies, self._world
        if world.is_ending:
            return policies[-1]
        elapsed = len(policies) * self._scheduler.now / (world.options.seconds * SECOND)
        return policies[max(0, int(elapsed - self._lag - 1e-9))] if self._has_bucket else Policy()

    def _current(self) -> OffloadRules:
        policy = self.policy
        if policy not in self._offload:
            self._offload[policy] = self.offload_rules(self._node.id, policy, self._effects)
        return self._offload[policy]

    def start(self) -> None:
        super().start()
        self._tasks.start(self._repeat(self._release))
        for partition in self._partitions:
            for work in (self._move, self._compare):
                self._tasks.start(self._repeat(partial(self._work, work, partition)))

    def committed(self, report: ApplyReport) -> None:
        super().committed(report)
        self.site.read_rows(self._node)

    # --- background tasks ------------------------------------------------------------------------------
    async def _work(self, work: Callable[[int], Awaitable[None]], partition: int) -> None:
        meddles = not self._world.is_ending and self._random.random() < MEDDLES
        if self.policy.buckets and (meddles or self._node.service.leads(partition)):
            with suppress(PeerSilent):  # the next round repeats it
                await work(partition)

    async def _move(self, partition: int) -> None:
        rules = self._current()
        digests: list[bytes] = []
        while more := rules.blobs(partition, digests[-1] if digests else b""):
            digests += more
        await rules.move(partition, rules.plan(digests))
        await rules.tidy(partition)

    async def _compare(self, partition: int) -> None:
        for bucket in self.policy.buckets:
            if self._random.random() < COMPARES:
                await self._current().compare(bucket, partition, Swept())

    async def _release(self) -> None:
        digests = list(self.files)
        files = dict(zip(digests, self.files.indexes(digests), strict=True))
        await self._effects.rest()
        with suppress(PeerSilent):
            await self._current().release(files)

    def release(self, file: Release) -> None:
        self._world.history.released += self._unlink(file.digest, file.below)

    # --- reading ---------------------------------------------------------------------------------------
    async def _read_object(self, digest: bytes) -> bool:
        """Return whether the blob could be read from its bucket. A wrong object is put in doubt."""
        with self.engine.snapshot() as rows:
            row = object_of(rows, digest)
        if row is None or row.object.bucket not in self.policy.buckets:
            return False
        with suppress(BucketFailed, PeerSilent):
            if await self.site.buckets.get(self._tasks, (digest, row.object)):
                return True
            if row.verified:
                await self._effects.execute(self._home(digest), DoubtObjects(((digest, row.object),)))
        return False

    async def load(self, digest: bytes) -> bool:
        """Return whether the blob could be read from anywhere, without storing it."""
        if self._find(digest) or await self._read_object(digest):
            return True
        for node in self._others():
            with suppress(*PEER_ERRORS):
                return bool(await self._tasks.call(node, FetchBlob(digest)))
        return False

    async def _download(self, digest: bytes, done: Any, failed: Any) -> None:
        with self.engine.snapshot() as rows:
            row = object_of(rows, digest)
        if row is None or self.rules.references.reference(digest) is None:
            await super()._download(digest, done, failed)
        elif await self.load(digest):
            done(BlobFile(0, row.object.size, self._scheduler.now))
        else:  # the client gives up, or it would wait for a lost object until the end
            done(None)

    async def _respond(self, sender: bytes, request: Any) -> Any:
        try:
            return await super()._respond(sender, request)
        except PeerRefused:
            if isinstance(request, FetchBlob) and await self._read_object(request.hash):
                return True
            raise

    async def place_again(self, reference: BlobReference) -> bool:
        """Return whether enough owners have the blob under the index of the reference."""
        if not self._find(reference.digest) and not (
            await self._read_object(reference.digest)
            or await self._fetch(FetchTask(reference, self._others()))
        ):
            return False
        placed: list[bool] = []
        await self._upload(*reference, placed.append, lambda: None)
        return bool(placed)

    def _home(self, digest: bytes) -> int:
        return self.rules.references.home(digest)


WITH_BUCKETS: Final = Build(blobs=OffloadingBlobs, blob_invariants=BucketInvariants)

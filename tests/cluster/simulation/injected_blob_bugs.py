"""Bugs in the storage of photographs, each injected into one part of a simulated node.

`tests.cluster.simulation.injected_bugs` has those of the other parts.
"""

from functools import partial

import msgspec

from cluster.blob_replication.copies import Copies
from cluster.blob_replication.surplus_rules import SurplusRules
from cluster.simulation.blobs import SimulatedBlobs
from cluster.simulation.options import Options
from node.simulation.workload import PhotoApplication
from tests.cluster.simulation.injected_bugs import injected_into

# Many uploads and operations, but few other faults, so that most histories show these bugs.
MOVING = Options(
    nodes=4, seconds=14, settle_seconds=20, partitions=2, clients=4, pause_ms=100, operations_ms=1_200,
    faults="none",
)  # fmt: skip
CRASHING = msgspec.structs.replace(MOVING, faults="crashes")
DAMAGED = msgspec.structs.replace(MOVING, faults="damaged files")

injected = partial(injected_into, application=PhotoApplication)
DELETED = ("copies before deletion", "drained before it leaves", "enough copies", "liveness")


# --- surplus copies ---------------------------------------------------------------------------------------
@injected("surplus_rules", *DELETED, options=MOVING)
class DeletesBeforeTheNewOwnersHaveEverything(SurplusRules):
    async def _confirmed_by(self, owner, version, files):
        await super()._confirmed_by(owner, version, files)
        return files


# --- uploads -----------------------------------------------------------------------------------------------
@injected("copies", "enough copies", options=MOVING)
class CountsTheLeavingCopy(Copies):
    """The node that received the upload counts, even if it is drained."""

    def __init__(self, me, owners):
        super().__init__(me, owners)
        self._counted |= {me}


@injected("blobs", "enough copies", *DELETED, options=CRASHING)
class RespondsBeforeTheBlobIsSynced(SimulatedBlobs):
    async def _sync(self, digest):
        self._tasks.start(super()._sync(digest))


@injected("blobs", "verified blobs", "enough copies", *DELETED, options=DAMAGED)
class ServesUnverifiedBytes(SimulatedBlobs):
    def is_verified(self, file):
        return True


# --- garbage collection, departure -------------------------------------------------------------------------
@injected("blobs", "enough copies", options=MOVING)
class CollectsBlobsWithoutRows(SimulatedBlobs):
    """Ignores the log index in the names of files, so that blobs are deleted whose rows are on their way."""

    def _unlink(self, digest, below):
        return super()._unlink(digest, 1 << 62)

    async def _sync(self, digest):
        await super()._sync(digest)
        await self._collect_garbage()


@injected("blobs", *DELETED, options=MOVING)
class LeavesBeforeItIsDrained(SimulatedBlobs):
    async def _delete_surplus(self):
        await super()._delete_surplus()
        if self.owners.leaving(self._node.id):
            self._world.layout_operations.dismiss(self._node)


@injected("blobs", "liveness", options=MOVING)
class NeverRepairs(SimulatedBlobs):
    async def _repair(self):
        pass

"""The data directory of a simulated node: journal, shards, blobs, identity and number of starts.

A crash loses uncommitted rows and unsynced records; only some of the first records of the last write may
survive. `copied` returns a copy, like a file-by-file backup of the directory.
"""

import copy
from functools import partial
from random import Random
from typing import Final

from cluster.simulation.blob_files import BlobFiles
from cluster.snapshots.installing import MemoryState, install_steps, unfinished_installs
from storage.memory_journal import MemoryJournal
from storage.memory_rows import MemoryRows

SHARDS: Final = 2
SEGMENT_BYTES: Final = 12 << 10  # small: segments are released early, so restarted nodes need snapshots


class Disk:
    def __init__(self, identity: bytes, *, founder: bool) -> None:
        self.identity = identity
        self.founder = founder  # the node that founds the cluster
        self.boots = 0
        self.journal = MemoryJournal(segment_bytes=SEGMENT_BYTES)
        self.shards = [MemoryRows() for _ in range(SHARDS)]
        self.blobs = BlobFiles()
        self.spools: dict[str, MemoryState] = {}

    def crash(self, random: Random) -> None:
        self.journal.crash(random)
        for shard in self.shards:
            shard.crash()
        self.blobs.crash(random)

    def finish_installs(self) -> None:
        """Finish interrupted snapshot installs and delete the other spools, which every start does first."""
        for shard in self.shards:
            for row in unfinished_installs(shard).values():
                for _ in install_steps(partial(_opened, shard), self.spools[row.spool]):
                    continue
        self.spools.clear()

    def copied(self) -> Disk:
        return copy.deepcopy(self)


def _opened(rows: MemoryRows) -> MemoryRows:
    return rows

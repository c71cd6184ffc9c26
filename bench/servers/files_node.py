"""A node like that of `bench.servers.cluster_node`, with commands for the work that concerns all its files.

Its scrub and its later checks of shards run only on request, so that they disturb no measurement.
"""

import sys
from pathlib import Path
from typing import Any, Final

import msgspec
import trio

from bench.servers.cluster_node import POLL_INTERVAL_S, NodeCommands, NodeConfig, run_node
from cluster.blob_replication import scrub
from node.blobs.services import BlobServices
from node.operations.admin.actions import backup_source
from node.operations.admin.cluster_admin import ClusterAdmin
from node.operations.backups import backup
from node.operations.maintenance import shard_watch

POSTPONED_S: Final = 86_400.0


class FileCommands(NodeCommands):
    async def wait_until_files_are_known(self) -> int:
        """Return the number of files, when the node has counted them and compared them with its rows."""
        blobs, collector = self._services.blobs, self._services.get(BlobServices).garbage_collector
        while not (blobs.statistics().counted and collector.statistics().rounds):
            await trio.sleep(10 * POLL_INTERVAL_S)
        return blobs.statistics().blobs

    async def collect_garbage(self) -> int:
        """Collect all unreferenced blobs now. Returns the number of deleted files."""
        collector = self._services.get(BlobServices).garbage_collector
        for partition in self._services.engine.partitions:
            await collector.round(partition, is_hurried=True)
        await collector.remove_collected()
        return collector.statistics().collected

    async def scrub(self) -> scrub.ScrubStatistics:
        return await self._services.get(BlobServices).scrub.run_round()

    async def back_up(self, destination: str, passphrase: str) -> Any:
        source = backup_source(self._services)
        return [line async for line in backup.create(source, Path(destination), passphrase)][-1]

    async def compare_rows(self) -> Any:
        return await self._services.get(ClusterAdmin).digest()


if __name__ == "__main__":
    vars(scrub)["START_DELAY_S"] = vars(shard_watch)["PAUSE_S"] = POSTPONED_S
    trio.run(run_node, msgspec.json.decode(sys.argv[1], type=NodeConfig), FileCommands)

"""A node in its own process that only stores blobs and fetches missing ones: links, files and repair, without
partitions and the application. It receives its commands from the benchmark
(`bench.servers.worker_process`)."""

import os
import sys
import time
from bisect import bisect_right
from pathlib import Path
from typing import Any, Final

import msgspec
import structlog
import trio
from blake3 import blake3

from bench.servers.process_tuning import tune_like_a_node
from bench.servers.replica_process import identity
from bench.servers.worker_process import respond, serve_calls
from cluster.blob_replication.batches import Batches
from cluster.blob_replication.copies import BlobReference, assigned
from cluster.blob_replication.fetching import Fetching
from cluster.blob_replication.repair import Repair
from cluster.blob_replication.throttle import Throttle
from cluster.clock import now_ms
from cluster.partition.commands import FEATURE_LEVEL
from cluster.peers.certificates import Credentials
from cluster.peers.links import Links, introduction
from storage.blob_cache import BlobCache
from storage.blobs import Blobs

PARTITIONS: Final = 256
FOLDERS: Final = ("blobs", "staging", "quarantine")


class NodeConfig(msgspec.Struct, frozen=True):
    """The argument of the process."""

    folder: str
    number: int
    cluster: bytes
    authority: bytes  # PEM


class References:
    """The references that rows would contain (`cluster.blob_replication.fetching.ReferenceIndex`)."""

    partitions = PARTITIONS

    def __init__(self) -> None:
        self._blobs: list[dict[bytes, int]] = [{} for _ in range(PARTITIONS)]
        self._sorted: list[list[bytes]] = [[] for _ in range(PARTITIONS)]

    def add(self, blobs: dict[bytes, int]) -> None:
        for digest, size in blobs.items():
            self._blobs[self.home(digest)][digest] = size
        self._sorted = [sorted(of_partition) for of_partition in self._blobs]

    def home(self, digest: bytes) -> int:
        return digest[1]

    def reference(self, digest: bytes) -> BlobReference | None:
        size = self._blobs[self.home(digest)].get(digest)
        return BlobReference(digest, size, 1) if size is not None else None

    def referenced(self, partition: int, beyond: bytes, limit: int) -> list[BlobReference]:
        ordered, sizes = self._sorted[partition], self._blobs[partition]
        start = bisect_right(ordered, beyond)
        return [BlobReference(digest, sizes[digest], 1) for digest in ordered[start : start + limit]]


class NodeCommands:
    """The commands of the benchmark: one public method each."""

    def __init__(self, blobs: Blobs, links: Links, references: References, repair: Repair) -> None:
        self._blobs = blobs
        self._links = links
        self._references = references
        self._repair = repair

    async def connect_to(self, addresses: dict[str, str]) -> None:
        self._links.connect_to({bytes.fromhex(node): address for node, address in addresses.items()})

    async def store(self, count: int, size: int) -> dict[str, int]:
        """Store blobs of random bytes, and return their sizes by hash."""
        return await trio.to_thread.run_sync(self._store, count, size)

    def _store(self, count: int, size: int) -> dict[str, int]:
        uploads = []
        for _ in range(count):
            data = os.urandom(size)
            staged = self._blobs.stage(size)
            staged.write(data)
            uploads.append((staged, blake3(data).digest(), 1))
        self._blobs.place_all(uploads)
        return {digest.hex(): size for _, digest, _ in uploads}

    async def refer(self, blobs: dict[str, int]) -> None:
        """Note that this node should have these blobs."""
        self._references.add({bytes.fromhex(digest): size for digest, size in blobs.items()})

    async def cpu(self) -> float:
        """Return the CPU time of this process in seconds."""
        return time.process_time()

    async def repair(self) -> dict[str, Any]:
        """Run a round that checks everything. Returns its duration, and what it has fetched."""
        before, began, cpu = self._repair.statistics(), time.perf_counter(), time.process_time()
        totals = await self._repair.run_round()
        return {
            "seconds": time.perf_counter() - began,
            "cpu": time.process_time() - cpu,
            "fetched": totals.fetched - before.fetched,
            "missing": totals.last_missing,
        }


async def _run(config: NodeConfig) -> None:
    folder, me = Path(config.folder), identity(config.number)
    for name in (*FOLDERS, "cache"):
        (folder / name).mkdir()
    blobs, references, throttle = Blobs(*(folder / name for name in FOLDERS)), References(), Throttle()
    everyone = identity(0), identity(1)
    cache = BlobCache(folder / "cache")
    fetching = Fetching(me, blobs, references, lambda _: everyone, lambda _: assigned(1, everyone), cache)
    batches = Batches(blobs, throttle, lambda: FEATURE_LEVEL)
    repair = Repair(blobs, fetching, references, now_ms, throttle=throttle, batches=batches)
    key_files = folder / "node.pem", folder / "node.key"
    credentials = Credentials(config.cluster, me, config.authority, *key_files)
    hello = introduction(config.cluster, me, 1, me[:8], FEATURE_LEVEL)
    links = Links(hello, credentials, lambda _: None)
    fetching.attach(links)
    batches.attach(links)
    async with trio.open_nursery() as nursery:
        listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
        await nursery.start(links.run, listeners)
        await nursery.start(fetching.run)
        nursery.start_soon(throttle.run)
        respond({"address": f"127.0.0.1:{listeners[0].socket.getsockname()[1]}"})
        await serve_calls(NodeCommands(blobs, links, references, repair))
        nursery.cancel_scope.cancel()


if __name__ == "__main__":
    structlog.configure(logger_factory=structlog.PrintLoggerFactory(sys.stderr))
    tune_like_a_node()
    trio.run(_run, msgspec.json.decode(sys.argv[1], type=NodeConfig))

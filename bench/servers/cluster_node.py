"""A complete node in its own process, which receives commands from the benchmark
(`bench.servers.worker_process`).

Posts are created in the partitions that this node leads, as if clients were distributed over the nodes.
Probes go through its router to partitions that other nodes lead.
"""

import os
import sys
import time
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec
import trio

from bench.content.bench_data import Manifest, Member, blob_content, blob_hashes
from bench.servers.process_tuning import tune_like_a_node
from bench.servers.single_node import UNLIMITED
from bench.servers.topic_commands import TopicCommands
from bench.servers.worker_process import measure_loop_delays, respond, serve_calls
from cluster.clock import now_ms
from cluster.partition.commands import FEATURE_LEVEL, Accepted, Execute
from cluster.raft.ready import Lost, NotLeader
from cluster.replication.engine import Overloaded
from cluster.routing.forwarding import Unavailable
from node.app import open_node
from node.blobs.receiver import UploadReceiver
from node.features.discovery.index import DiscoveryIndex
from node.features.feeds.reader import Feeds
from node.features.posts.commands import CreatePost
from node.membership import join_state
from node.membership.member import ClusterMember
from node.membership.snapshot_sender import SnapshotSender
from node.operations.admin.cluster_admin import ClusterAdmin
from node.operations.admin.layout_admin import LayoutAdmin
from node.operations.admin.post_tracer import PostTracer
from node.public_listener import make_api
from node.runtime.cycle_collector import collect_cycles
from node.runtime.logs import set_up
from node.runtime.node import Node
from node.runtime.settings import Settings
from node.runtime.settings_sources import load
from node.server.server import Address, Server
from node.social.blob_references import PROVISIONAL, Reserve, Reserved
from node.social.state_machine import encode
from storage.directory import DataDirectory
from storage.ids import partition_of

RETRY_DELAY_S: Final = 0.01  # after a command that found no leader
PROBE_INTERVAL_S: Final = 0.1  # of each partition
PROBE_TIMEOUT_S: Final = 30.0  # a longer pause fails the benchmark
PAGE_POSTS: Final = 20
POLL_INTERVAL_S: Final = 0.01
INVITATION_HOURS: Final = 1.0
PIECE_BYTES: Final = 1 << 20
CONCURRENT_PLACEMENTS_MAX: Final = 8


class NodeConfig(msgspec.Struct, frozen=True):
    """The argument of the process."""

    data: str
    manifest: str  # path of the manifest of the data
    token: str = ""  # of an invitation; empty for the first node and for a restart
    flags: tuple[str, ...] = ()


class NodeCommands(TopicCommands):
    """The commands of the benchmark: one public method each."""

    def __init__(self, services: Node, manifest: Manifest) -> None:
        self._services = services
        self._manifest = manifest
        self._turn = 0

    # --- the cluster -----------------------------------------------------------------------------------
    async def found(self) -> None:
        await self._services.get(ClusterMember).create_cluster()

    async def invite(self) -> str:
        return (await self._services.get(ClusterMember).invite(INVITATION_HOURS))[0]

    async def revoke(self, node: str) -> None:
        await self._services.get(ClusterMember).revoke(bytes.fromhex(node))

    async def status(self) -> dict[str, Any]:
        """Return the status of the cluster as seen from this node, and the number of its blobs."""
        services = self._services
        picture = await services.get(ClusterAdmin).picture()
        return {
            "node": services.directory.node_id.hex(),
            "healthy": picture.healthy and services.database.ready,
            "words": picture.words,
            "changing": picture.changing,
            "behind": picture.replicas_behind,
            "blobs": services.blobs.statistics().blobs,
        }

    async def led_partitions(self) -> list[int]:
        engine = self._services.engine
        return [partition for partition in engine.partitions if engine.leads(partition)]

    async def applied_indexes(self) -> dict[int, int]:
        """Return the applied index of each partition that this node leads."""
        engine = self._services.engine
        return {partition: engine.applied_index(partition) for partition in await self.led_partitions()}

    async def wait_for_indexes(self, indexes: dict[str, int]) -> None:
        """Return when this node has applied all partitions up to these indexes."""
        for partition, index in indexes.items():
            await self._services.engine.reached(int(partition), index)

    async def wait_until_indexed(self) -> None:
        """Return when the search index contains everything that this node has applied."""
        while (index := self._services.get(DiscoveryIndex).statistics()).building or index.behind_s:
            await trio.sleep(POLL_INTERVAL_S)

    async def progress(self) -> dict[str, int]:
        """Return how much data a new node has received so far."""
        snapshots, blobs = self._services.get(SnapshotSender).statistics(), self._services.blobs.statistics()
        return {
            "ready": int(self._services.database.ready),
            "states": snapshots.installed if snapshots else 0,
            "state_bytes": snapshots.received_bytes if snapshots else 0,
            "blobs": blobs.blobs,
            "blob_bytes": blobs.bytes,
        }

    async def apply_layout(self) -> None:
        """Let the layout decide which nodes store what."""
        planned = await self._services.get(LayoutAdmin).plan(1)
        await self._services.get(LayoutAdmin).apply(planned.version)

    async def stored_photographs(self) -> dict[str, int]:
        return {"bytes": self._services.blobs.statistics().bytes}

    async def wait_until_unreachable(self, node: str) -> float:
        """Return when this node knows that another one is unreachable (Unix time)."""
        links = self._services.get(ClusterMember).links
        assert links is not None
        while links.reachable(bytes.fromhex(node)):
            await trio.sleep(POLL_INTERVAL_S)
        return time.time()

    async def arrivals(self) -> dict[int, int]:
        """Return when the latest posts became visible here, in Unix ms."""
        return self._services.get(PostTracer).arrivals.times()

    # --- posts and probes ------------------------------------------------------------------------------
    async def fill_feed_caches(self) -> int:
        """Read the feeds of all users, so that they are cached. Returns the number of cached feeds."""
        services = self._services
        for member in self._manifest.members:
            for _ in range(2):  # a feed is cached at the second request
                with services.database.read() as rows:
                    services.get(Feeds).page(rows, member.user, None, PAGE_POSTS, now_ms())
            await trio.sleep(0)
        return services.get(Feeds).statistics().cache.entries

    async def post(self, concurrency: int, posts: int) -> dict[str, Any]:
        """Create posts of users whose partitions this node leads, and wait until all messages are
        delivered."""
        engine = self._services.engine
        authors = [member for member in self._manifest.members if engine.leads(partition_of(member.user))]
        latencies: list[float] = []
        loop_delays: list[float] = []
        failed = 0
        left = iter(range(posts if authors else 0))

        async def work() -> None:
            nonlocal failed
            for _ in left:
                began = time.perf_counter()
                try:
                    await self._post(authors[self._turn % len(authors)])
                except (NotLeader, Lost, Overloaded):
                    failed += 1
                    await trio.sleep(RETRY_DELAY_S)
                else:
                    latencies.append(time.perf_counter() - began)

        async with trio.open_nursery() as watching:
            watching.start_soon(measure_loop_delays, loop_delays)
            async with trio.open_nursery() as nursery:
                for _ in range(concurrency):
                    nursery.start_soon(work)
            await engine.at_rest()
            watching.cancel_scope.cancel()
        return {
            "latencies": latencies,
            "loop_delays": loop_delays,
            "failed": failed,
        }

    async def _post(self, author: Member) -> None:
        self._turn += 1
        command = CreatePost(author.user, "a new post", "Bilbao", (), (author.media,))
        execute = Execute(now_ms(), FEATURE_LEVEL, os.urandom(16), 0, os.urandom(16), b"", encode(command))
        applied = await self._services.engine.propose(partition_of(author.user), execute)
        if not isinstance(applied.outcome, Accepted):
            raise RuntimeError(f"{command}: {applied.outcome}")

    async def probe(self, partitions: list[int], seconds: float) -> dict[str, Any]:
        """Write to each of these partitions repeatedly. Returns the longest latency of each, including
        retries."""
        pauses = dict.fromkeys(partitions, 0.0)
        counts = {"writes": 0, "refused": 0}
        end = trio.current_time() + seconds

        async def work(partition: int, blob: bytes, delay: float) -> None:
            await trio.sleep(delay)
            while trio.current_time() < end:
                began = time.perf_counter()
                with trio.fail_after(PROBE_TIMEOUT_S):
                    while not await self._write(partition, blob):
                        counts["refused"] += 1
                        await trio.sleep(RETRY_DELAY_S)
                pauses[partition] = max(pauses[partition], time.perf_counter() - began)
                counts["writes"] += 1
                await trio.sleep(PROBE_INTERVAL_S)

        blobs = blobs_in(partitions)
        async with trio.open_nursery() as nursery:
            for number, partition in enumerate(partitions):
                delay = PROBE_INTERVAL_S * number / len(partitions)
                nursery.start_soon(work, partition, blobs[partition], delay)
        return {"pauses": list(pauses.values()), **counts}

    async def _write(self, partition: int, blob: bytes) -> bool:
        try:
            await self._services.database.do(partition, Reserve(blob, now_ms()), Reserved)
        except (Unavailable, Overloaded):
            return False
        return True

    # --- blobs -----------------------------------------------------------------------------------------
    async def create_blobs(self) -> None:
        """Create the blobs of all media. Each consists of a few bytes."""
        limiter = trio.CapacityLimiter(CONCURRENT_PLACEMENTS_MAX)

        def place(member: Member) -> None:
            blobs = self._services.blobs
            for number, digest in enumerate(blob_hashes(member.username)):
                staged = blobs.stage(PIECE_BYTES)
                staged.write(blob_content(member.username, number))
                blobs.place(staged, digest, 1)

        async with trio.open_nursery() as nursery:
            for member in self._manifest.members:
                nursery.start_soon(partial(trio.to_thread.run_sync, place, member, limiter=limiter))

    async def upload(self, count: int, size: int) -> None:
        """Store `count` blobs with random bytes, as uploads do."""
        receiver = self._services.get(UploadReceiver)
        numbers = iter(range(count))

        async def work() -> None:
            for number in numbers:
                received = await receiver.receive(_noise(size), size)
                media = PROVISIONAL | number
                await receiver.place(received.staged, received.hash, received.size, "image/jpeg", 0, media)

        async with trio.open_nursery() as nursery:
            for _ in range(CONCURRENT_PLACEMENTS_MAX):
                nursery.start_soon(work)


async def _noise(size: int) -> AsyncIterator[bytes]:
    for at in range(0, size, PIECE_BYTES):
        yield os.urandom(min(PIECE_BYTES, size - at))


def blobs_in(partitions: list[int]) -> dict[int, bytes]:
    """Return a blob hash for each of these partitions, which owns it."""
    return {partition: partition.to_bytes(2, "big") + bytes(30) for partition in partitions}


async def _open_directory(config: NodeConfig, settings: Settings) -> DataDirectory:
    path = Path(config.data)
    if config.token and (directory := await join_state.begin(path, config.token, settings, time.time())):
        return directory
    return DataDirectory.open(path, now=time.time(), shard_count=settings.storage.shards)


async def run_node(config: NodeConfig, commands: type[NodeCommands] = NodeCommands) -> None:
    settings = load(
        flags=[*UNLIMITED, "http.port=0", "cluster.port=0", "media.workers=1", *config.flags], environment={}
    )
    set_up(form=settings.logs.format, level="error")
    tune_like_a_node()
    manifest = msgspec.msgpack.decode(Path(config.manifest).read_bytes(), type=Manifest)
    stop = trio.Event()
    with await _open_directory(config, settings) as directory:
        async with open_node(directory, settings, stop) as services, trio.open_nursery() as nursery:
            server = Server(make_api(services), settings.http)

            async def run(task_status: trio.TaskStatus[Address]) -> None:
                await server.run(host="127.0.0.1", port=0, shutdown=stop, task_status=task_status)

            address = await nursery.start(run)
            respond({"port": address.port, "node": directory.node_id.hex()})
            async with trio.open_nursery() as collecting:
                collecting.start_soon(collect_cycles)
                await serve_calls(commands(services, manifest))
                collecting.cancel_scope.cancel()
            stop.set()


if __name__ == "__main__":
    trio.run(run_node, msgspec.json.decode(sys.argv[1], type=NodeConfig))

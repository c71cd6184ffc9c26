"""Nodes that store blobs and exchange them over real links on loopback. Tests set the references that rows
would contain.

    async with cluster(tmp_path, "abc") as (a, b, c):
        digest = a.put(b"bytes", index=7)
        await a.placement.place(digest, 5, 7)
"""

from contextlib import asynccontextmanager

import trio
from blake3 import blake3

from cluster.blob_replication.batches import Batches
from cluster.blob_replication.copies import BlobReference, all_members, assigned
from cluster.blob_replication.fetching import Fetching
from cluster.blob_replication.placement import Placement
from cluster.blob_replication.repair import Repair
from cluster.blob_replication.scrub import Scrub
from cluster.blob_replication.sources import Source
from cluster.blob_replication.surplus import Surplus
from cluster.blob_replication.throttle import Throttle
from cluster.raft.messages import Configuration
from storage.blob_cache import BlobCache
from storage.blobs import BlobMissing, Blobs
from tests.cluster.peers.linked_nodes import make_node, now_ms, running

PARTITIONS = 4
WAIT_S = 30.0  # only ends a hang


class Rows:
    """The references, equal on every node (`cluster.blob_replication.fetching.ReferenceIndex`)."""

    partitions = PARTITIONS

    def __init__(self):
        self.referred = {}  # digest → BlobReference

    def home(self, digest):
        return digest[1] % PARTITIONS

    def reference(self, digest):
        return self.referred.get(digest)

    def referenced(self, partition, beyond, most):
        found = (digest for digest in self.referred if self.home(digest) == partition and digest > beyond)
        return [self.referred[digest] for digest in sorted(found)[:most]]

    def refer(self, data, index=1):
        digest = blake3(data).digest()
        self.referred[digest] = BlobReference(digest, len(data), index)
        return digest


class Keeper:
    """One node: its files, its links, and the services that store and fetch blobs."""

    def __init__(self, path, letter, rows):
        self.me = letter.encode() * 16
        self.path = path / letter
        for name in ("blobs", "staging", "quarantine", "cache"):
            (self.path / name).mkdir(parents=True, exist_ok=True)
        self.node = make_node(path, self.me)
        self.members = Configuration(())
        self.rows = rows
        self.full = False
        self.version, self.layout = 0, []
        self.zones = {}  # by letter
        self.ahead_ms = 0
        self.level = 3  # from 4 on, blobs are fetched in batches
        self.begin()

    def begin(self):
        """Start the services, as after a start of the process."""
        self.blobs = Blobs(*(self.path / name for name in ("blobs", "staging", "quarantine")))
        self.cache = BlobCache(self.path / "cache")
        self.cache.resize(1 << 30)
        self.fetching = Fetching(
            self.me, self.blobs, self.rows, lambda _: self.members.members, self.of, self.cache, self.source
        )
        self.placement = Placement(
            self.me, self.blobs, self.fetching, self.rows.home, self.of, lambda: self.full
        )
        self.surplus = Surplus(self.me, self.blobs, self.rows, self, self.later_ms, lambda: self.full)
        self.throttle = Throttle()
        self.batches = Batches(self.blobs, self.throttle, lambda: self.level)
        self.repair = Repair(
            self.blobs, self.fetching, self.rows, now_ms, throttle=self.throttle, batches=self.batches
        )
        self.scrub = Scrub(self.blobs, self.fetching, now_ms, b"\x80")
        self.fetching.attach(self.node.links)
        self.batches.attach(self.node.links)
        self.placement.attach(self.node.links)
        self.surplus.attach(self.node.links)

    def of(self, partition):
        """Return the owners of a partition (`cluster.blob_replication.surplus_rules.OwnersOf`)."""
        return assigned(self.version, self.layout[partition]) if self.version else all_members(self.members)

    def source(self, node):
        """Return where a node is: in the zone of its letter, if there are zones."""
        return Source(node, self.zones.get(node[:1].decode(), ""))

    def later_ms(self):
        return now_ms() + self.ahead_ms

    def follow(self, version, *owners):
        """Use this layout: the owners of each partition, as letters."""
        self.version = version
        self.layout = [tuple(letter.encode() * 16 for letter in found) for found in owners]

    def put(self, data, index=1):
        staged = self.blobs.stage(len(data))
        staged.write(data)
        digest, _ = staged.finish()
        self.blobs.place(staged, digest, index)
        return digest

    def has(self, digest):
        try:
            return self.blobs.reserve_index(digest)
        except BlobMissing:
            return 0

    def read(self, digest):
        with self.blobs.open(digest) as file:
            return file.read()

    def file_of(self, digest):
        (found,) = (self.path / "blobs").glob(f"*/*/{digest.hex()}.*")
        return found

    async def until_has(self, digest):
        with trio.fail_after(WAIT_S):
            while not self.has(digest):
                await trio.sleep(0.005)

    def meet(self, keepers):
        self.node.links.connect_to({other.me: other.node.address for other in keepers})

    async def sees(self, other, is_connected=True):
        await self.node.connected(other.me, is_connected)


@asynccontextmanager
async def cluster(path, letters, *, voters=None):
    """Nodes that all know each other. All vote, unless `voters` names some. They share the references."""
    rows = Rows()
    keepers = [Keeper(path, letter, rows) for letter in letters]
    voters = voters or letters
    members = Configuration(
        tuple(k.me for k, letter in zip(keepers, letters, strict=True) if letter in voters),
        tuple(k.me for k, letter in zip(keepers, letters, strict=True) if letter not in voters),
    )
    async with running(*(keeper.node for keeper in keepers)), trio.open_nursery() as nursery:
        for keeper in keepers:
            keeper.members = members
            keeper.meet(keepers)
            await nursery.start(keeper.fetching.run)
            await nursery.start(keeper.placement.run)
        for keeper in keepers:
            for other in keepers:
                if other is not keeper:
                    await keeper.sees(other)
        yield keepers
        nursery.cancel_scope.cancel()

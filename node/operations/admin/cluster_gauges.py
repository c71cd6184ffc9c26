"""The metrics of a cluster as one node sees it: links, groups, clocks, copies of blobs, snapshots.

Labels contain the ids of other nodes, of which there are few. On a single node, all values are zero.
"""

from collections.abc import Iterator
from typing import Final

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from node.blobs.services import BlobServices
from node.membership.member import ClusterMember
from node.membership.reachability import Reachability
from node.membership.rebalancer import Rebalancer
from node.membership.replica_keeper import ReplicaKeeper
from node.membership.snapshot_sender import SnapshotSender
from node.runtime.attempts import Attempts
from node.runtime.node import Node

NODE_LETTERS: Final = 8  # of a node's id; they suffice to distinguish the members of a cluster


class ClusterCollector:
    """A collector for prometheus-client's registry."""

    def __init__(self, node: Node) -> None:
        self._node = node

    def collect(self) -> Iterator[Metric]:
        yield from self._groups()
        yield from self._links()
        yield from self._gossip()
        yield from self._blobs()
        yield from self._cache()
        yield from self._snapshots()
        yield from self._rows()
        yield CounterMetricFamily(
            "heliograph_attempts_counted_alone",
            "Attempts to sign in that only this node counted, because the responsible one did not respond",
            self._node.get(Attempts).counted_alone,
        )

    def _groups(self) -> Iterator[Metric]:
        statistics, rebalancer = self._node.engine.statistics(), self._node.get(Rebalancer)
        yield GaugeMetricFamily("heliograph_groups_led", "Groups that this node leads", statistics.led)
        yield GaugeMetricFamily(
            "heliograph_groups_leaderless", "Groups without a known leader", statistics.leaderless
        )
        yield GaugeMetricFamily(
            "heliograph_groups_changing",
            "Groups led by this node whose members or leader do not match the layout yet",
            rebalancer.changing,
        )
        yield GaugeMetricFamily(
            "heliograph_clock_off_seconds",
            "Seconds by which this node's clock is ahead of the median of all nodes",
            rebalancer.clock_off_ms / 1000,
        )
        yield CounterMetricFamily(
            "heliograph_raft_frames_dropped",
            "Raft frames dropped because the queue was full",
            statistics.frames_dropped,
        )
        yield CounterMetricFamily(
            "heliograph_raft_frames_bad", "Raft frames that could not be decoded", statistics.bad_frames
        )
        raft = statistics.raft
        yield CounterMetricFamily("heliograph_raft_messages", "Raft messages sent", raft.messages)
        yield CounterMetricFamily(
            "heliograph_raft_election_timeouts",
            "Times that a group missed its leader",
            raft.election_timeouts,
        )
        yield CounterMetricFamily(
            "heliograph_raft_elections_won", "Times that this node became a leader", raft.elections_won
        )

    def _links(self) -> Iterator[Metric]:
        up = GaugeMetricFamily("heliograph_peer_linked", "1 while the node is reachable", labels=["peer"])
        waits = GaugeMetricFamily(
            "heliograph_peer_queued_bytes", "Bytes queued for the node", labels=["peer"]
        )
        trips = GaugeMetricFamily(
            "heliograph_peer_round_trip_seconds", "Round-trip time of the last ping", labels=["peer"]
        )
        refused = CounterMetricFamily(
            "heliograph_peer_refusals",
            "Rejected and broken connections between nodes, by reason",
            labels=["code"],
        )
        links = self._node.get(ClusterMember).links
        if links is not None:
            statistics = links.statistics()
            for node, peer in statistics.peers.items():
                name = node.hex()[:NODE_LETTERS]
                up.add_metric([name], float(links.reachable(node)))
                waits.add_metric([name], peer.queued_bytes)
                if peer.round_trip_s is not None:
                    trips.add_metric([name], peer.round_trip_s)
            for code, count in statistics.refused.items():
                refused.add_metric([code], count)
        yield from (up, waits, trips, refused)

    def _gossip(self) -> Iterator[Metric]:
        reachability = self._node.get(Reachability)
        statistics = reachability.statistics()
        members = GaugeMetricFamily(
            "heliograph_gossip_members",
            "Members by their state, as this node knows by gossip",
            labels=["state"],
        )
        for state in ("alive", "suspect", "unreachable"):
            members.add_metric([state], getattr(statistics, state))
        yield members
        yield CounterMetricFamily(
            "heliograph_gossip_refuted",
            "Suspicions of this node that it refuted: it responds slowly, or its network is unreliable",
            statistics.refuted,
        )
        yield CounterMetricFamily(
            "heliograph_gossip_bad", "Gossip messages that could not be decoded", reachability.bad_messages
        )
        relays = self._node.engine.relay_statistics()
        yield CounterMetricFamily(
            "heliograph_relay_entries", "Entries passed on to nodes that do not vote", relays.relayed
        )
        yield CounterMetricFamily(
            "heliograph_relay_repeated", "Entries that arrived more than once", relays.repeated
        )
        yield CounterMetricFamily(
            "heliograph_relay_fetches", "Requests for entries that no relay had brought", relays.fetched
        )
        yield GaugeMetricFamily(
            "heliograph_relay_gaps", "Partitions of which another node has more entries", relays.gaps
        )

    def _blobs(self) -> Iterator[Metric]:
        node = self._node.get(BlobServices)
        placement, fetching = node.placement.statistics(), node.fetching.statistics()
        repair, scrub = node.repair.statistics(), node.scrub.statistics()
        given = CounterMetricFamily(
            "heliograph_blobs_offered", "Blobs offered to other nodes, by result", labels=["result"]
        )
        given.add_metric(["taken"], placement.offered)
        given.add_metric(["left_to_repair"], placement.left)
        yield given
        yield CounterMetricFamily(
            "heliograph_blobs_fetched", "Blobs fetched from other nodes", fetching.fetched + repair.fetched
        )
        yield CounterMetricFamily(
            "heliograph_blobs_fetches_failed", "Blobs that no other node could provide", fetching.failed
        )
        yield CounterMetricFamily(
            "heliograph_blobs_fetched_bytes",
            "Bytes of the blobs fetched from other nodes",
            fetching.bytes + repair.bytes,
        )
        yield GaugeMetricFamily(
            "heliograph_blobs_wanted",
            "Blobs that this node should store and still has to fetch, including those that move to it",
            repair.wanted,
        )
        surplus = node.surplus.statistics()
        yield GaugeMetricFamily(
            "heliograph_blobs_surplus",
            "Blobs that this node keeps because not all nodes that should store them have them yet",
            surplus.left,
        )
        yield CounterMetricFamily(
            "heliograph_blobs_surplus_deleted",
            "Blobs deleted because other nodes store them",
            surplus.deleted,
        )
        yield CounterMetricFamily(
            "heliograph_scrub_rounds", "Completed verifications of all blobs", scrub.rounds
        )

    def _cache(self) -> Iterator[Metric]:
        """Blobs that other nodes store."""
        cache = self._node.blob_cache.statistics()
        reads = CounterMetricFamily(
            "heliograph_blob_cache_reads",
            "Reads of files that other nodes store, by source: the cache, or another node",
            labels=["source"],
        )
        reads.add_metric(["cache"], cache.hits)
        reads.add_metric(["node"], cache.misses)
        yield reads
        yield CounterMetricFamily(
            "heliograph_blob_cache_saved_bytes",
            "Bytes of files that were read from the cache instead of another node",
            cache.saved_bytes,
        )
        yield CounterMetricFamily(
            "heliograph_blob_cache_fetched_bytes", "Bytes fetched into the cache", cache.fetched_bytes
        )
        yield CounterMetricFamily(
            "heliograph_blob_cache_prefetched",
            "Files of new photos that an edge node fetched before anybody asked for them",
            cache.prefetched,
        )
        yield CounterMetricFamily(
            "heliograph_blob_cache_evictions", "Files deleted to make space for others", cache.evicted
        )
        yield GaugeMetricFamily("heliograph_blob_cache_files", "Files in the cache", cache.files)
        yield GaugeMetricFamily("heliograph_blob_cache_bytes", "Bytes of the cache", cache.bytes)
        yield GaugeMetricFamily(
            "heliograph_blob_cache_limit_bytes", "Bytes that the cache may have now", cache.limit_bytes
        )
        yield GaugeMetricFamily(
            "heliograph_blob_cache_oldest_seconds",
            "Seconds since the oldest file was fetched",
            cache.oldest_s,
        )

    def _rows(self) -> Iterator[Metric]:
        """Rows that other nodes hold."""
        cache, keeper = self._node.database.row_cache.statistics(), self._node.get(ReplicaKeeper)
        for name, meaning, value in (
            ("partitions_absent", "Partitions whose rows are read from other nodes", cache.absent),
            (
                "partitions_moving",
                "Partitions whose rows are yet to be received or deleted",
                keeper.left_to_move(),
            ),
            ("row_cache_bytes", "Bytes of cached rows of other nodes", cache.bytes),
        ):
            yield GaugeMetricFamily(f"heliograph_{name}", meaning, value)
        for name, meaning, value in (
            ("partitions_dropped", "Replicas deleted because other nodes hold them", keeper.dropped),
            ("row_cache_rounds", "Rounds of fetches for which readers waited", cache.rounds),
            ("row_cache_requests", "Requests for rows to other nodes", cache.requests),
            ("row_cache_served", "Requests for rows from other nodes", cache.served),
            (
                "row_cache_notice_bytes",
                "Bytes of notices about changed rows, counted once",
                cache.notice_bytes,
            ),
            ("row_cache_resets", "Cached partitions emptied because notices were missed", cache.resets),
            ("row_cache_evictions", "Cached partitions emptied to stay within the limit", cache.evicted),
        ):
            yield CounterMetricFamily(f"heliograph_{name}", meaning, value)

    def _snapshots(self) -> Iterator[Metric]:
        snapshots = self._node.get(SnapshotSender).statistics()
        moved = CounterMetricFamily(
            "heliograph_snapshot_bytes", "Bytes of snapshots sent and received", labels=["way"]
        )
        ended = CounterMetricFamily("heliograph_snapshots", "Snapshots sent and installed", labels=["way"])
        moved.add_metric(["given"], snapshots.sent_bytes if snapshots else 0)
        moved.add_metric(["taken"], snapshots.received_bytes if snapshots else 0)
        ended.add_metric(["given"], snapshots.sent if snapshots else 0)
        ended.add_metric(["taken"], snapshots.installed if snapshots else 0)
        yield from (moved, ended)

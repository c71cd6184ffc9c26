"""The metrics of a node's storage, media jobs and feeds. Names are `heliograph_…`, in base units.

Each scrape reads them from the services' statistics, so they cost nothing in between. Only the time from a
post's publication until the feeds show it is measured when it happens. Labels never contain users.
"""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, get_args

import trio
from prometheus_client import Histogram
from prometheus_client.core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    InfoMetricFamily,
    Metric,
    SummaryMetricFamily,
)

from cluster.clock import now_ms
from cluster.partition.change_stream import StreamRecord
from cluster.replication.engine import EngineStatistics
from cluster.routing.router import RouterStatistics
from node.blobs.services import BlobServices
from node.features.checks.site_checks import SiteChecks
from node.features.discovery.index import DiscoveryIndex
from node.features.discovery.picture_results import PictureOutcome
from node.features.feeds.reader import Feeds
from node.features.live_events.service import LiveEvents
from node.features.mail.mailer import Mailer
from node.features.mail.sender import Sender
from node.features.media.derived_files import DerivedFiles
from node.features.media.job_runner import JobRunner
from node.features.media.upload_commands import ExpireUploads
from node.features.moderation import case_commands
from node.features.notifications.push_sender import PushSender
from node.features.picture_search.indexer import PictureIndexer
from node.features.picture_search.search_actions import PictureSearcher
from node.features.topics.appends import BackgroundAppends
from node.features.topics.streams import TopicStreams
from node.features.video.runner import VideoRunner
from node.features.webhooks.runner import WebhookRunner
from node.images.worker_pool import Pool
from node.operations.maintenance.replica_comparison import ReplicaComparison
from node.operations.maintenance.shard_watch import ShardWatch
from node.operations.readers.supervisor import Readers
from node.runtime import supervision
from node.runtime.cycle_collector import PAUSES
from node.runtime.node import Node
from node.runtime.version import VERSION
from node.social import changes
from node.social import media_jobs as jobs
from storage.ids import time_of
from storage.shard import DAMAGE

# Seconds. A commit may take 50 ms; above that, only the order of magnitude matters.
LAG_BUCKETS_S: Final = (
    0.001,
    0.0025,
    0.005,
    0.01,
    0.025,
    0.05,
    0.1,
    0.25,
    0.5,
    1.0,
    2.5,
    5.0,
    10.0,
    30.0,
    60.0,
)
FAILED_COUNTED_MAX: Final = 10_000  # failed media jobs that a scrape counts; counting more would take long


class NodeCollector:
    """A collector for prometheus-client's registry."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._lag = Histogram(
            "heliograph_publish_visible_seconds",
            "Seconds from a post's publication until feeds show it",
            buckets=LAG_BUCKETS_S,
            registry=node.metrics.registry,
        )
        node.engine.on_changes(self._changed)
        node.engine.holdings.change_listeners.append(self._changed)

    def _changed(self, records: list[StreamRecord]) -> None:
        now = now_ms()
        for record in records:
            change = changes.decode(record.body)
            if isinstance(change, changes.Published):
                # If all ids of a millisecond are used, new ids have a time slightly in the future.
                self._lag.observe(max(0, now - time_of(change.published)) / 1000)

    def collect(self) -> Iterator[Metric]:
        statistics = self._node.engine.statistics()
        yield from self._state()
        yield from self._storage(statistics)
        yield from self._shards()
        yield from _cluster(statistics)
        yield from _forwarding(self._node.database.router.statistics())
        yield from self._dead_letters(statistics)
        yield from self._media()
        yield from self._checks()
        yield from self._videos()
        yield from self._picture_search()
        yield from self._mails()
        yield from self._pushes()
        yield from self._webhooks()
        yield from self._feeds()
        yield from self._readers()
        yield from self._events()
        yield from self._moderation()
        yield from self._search()

    def _search(self) -> Iterator[Metric]:
        index = self._node.get(DiscoveryIndex).statistics()
        yield CounterMetricFamily(
            "heliograph_search_changes", "Changes that the index processed", index.records
        )
        yield GaugeMetricFamily(
            "heliograph_search_behind_seconds", "Age of the oldest change that searches lack", index.behind_s
        )
        yield GaugeMetricFamily(
            "heliograph_search_built_ratio", "Built share of the search index", index.built_percent / 100
        )
        yield GaugeMetricFamily("heliograph_search_index_bytes", "Size of the search index", index.bytes)
        yield CounterMetricFamily(
            "heliograph_search_rebuilds", "Times that the index was built again", index.rebuilds
        )

    def _moderation(self) -> Iterator[Metric]:
        with self._node.database.read() as rows:
            first, count = (
                case_commands.queue(rows, case_commands.OPEN, None, 1),
                case_commands.counts(rows).open,
            )
        overdue_s = max(0, now_ms() - first[0][1].due_ms) / 1000 if first else 0
        yield GaugeMetricFamily("heliograph_cases_open", "Cases that wait for a moderator", count)
        yield GaugeMetricFamily(
            "heliograph_case_overdue_seconds", "How long the most urgent case is overdue", overdue_s
        )

    def _state(self) -> Iterator[Metric]:
        identity = self._node.directory.identity
        about = {"version": VERSION, "node": identity.node_id}
        yield InfoMetricFamily("heliograph_node", "Version and id of the node", about)
        yield GaugeMetricFamily("heliograph_boots", "Starts of this node", self._node.directory.boots)
        ready = float(not self._node.stopping.is_set() and self._node.database.ready)
        yield GaugeMetricFamily("heliograph_ready", "1 while the node accepts new work", ready)
        tasks = trio.lowlevel.current_statistics().tasks_living
        yield GaugeMetricFamily("heliograph_tasks", "Tasks of the event loop", tasks)
        yield SummaryMetricFamily(
            "heliograph_gc_pause_seconds",
            "Pauses for Python's garbage collector",
            PAUSES.count,
            PAUSES.total_s,
        )
        yield GaugeMetricFamily(
            "heliograph_gc_pause_max_seconds", "Longest of these pauses in the last minute", PAUSES.longest_s
        )

    def _mails(self) -> Iterator[Metric]:
        if self._node.get(Mailer).settings.host:
            counts = self._node.get(Sender).statistics()
            mails = CounterMetricFamily("heliograph_mails", "Attempts to send mails", labels=["outcome"])
            for outcome in ("sent", "postponed", "failed"):
                mails.add_metric([outcome], getattr(counts, outcome))
            yield mails

    def _pushes(self) -> Iterator[Metric]:
        counts = self._node.get(PushSender).statistics()
        pushes = CounterMetricFamily(
            "heliograph_pushes", "Attempts to send push messages", labels=["outcome"]
        )
        for outcome in ("sent", "postponed", "ended"):
            pushes.add_metric([outcome], getattr(counts, outcome))
        yield pushes

    def _webhooks(self) -> Iterator[Metric]:
        counts = self._node.get(WebhookRunner).statistics()
        yield GaugeMetricFamily("heliograph_webhooks", "Webhooks that this node serves", counts.running)
        attempts = CounterMetricFamily(
            "heliograph_webhook_attempts", "Attempts to deliver to webhooks", labels=["outcome"]
        )
        for outcome in ("delivered", "postponed", "given_up"):
            attempts.add_metric([outcome], getattr(counts, outcome))
        yield attempts

    def _storage(self, statistics: EngineStatistics) -> Iterator[Metric]:
        node = self._node
        blobs = node.blobs.statistics()
        used = GaugeMetricFamily("heliograph_stored_bytes", "Bytes of data on disk", labels=["kind"])
        used.add_metric(["journal"], statistics.journal.bytes)
        used.add_metric(["shards"], sum(shard.used_bytes for shard in statistics.shards))
        used.add_metric(["blobs"], blobs.bytes)
        yield used
        share = GaugeMetricFamily(
            "heliograph_lmdb_map_used_ratio", "Used share of the LMDB map", labels=["shard"]
        )
        rows = GaugeMetricFamily("heliograph_rows", "Rows stored", labels=["shard"])
        for number, shard in enumerate(statistics.shards):
            share.add_metric([str(number)], shard.used_bytes / shard.map_bytes)
            rows.add_metric([str(number)], shard.entries)
        yield share
        yield rows
        yield GaugeMetricFamily("heliograph_journal_segments", "Journal files", statistics.journal.segments)
        yield GaugeMetricFamily(
            "heliograph_disk_free_bytes", "Free on the disk", node.disk_space.disk.free_bytes
        )
        yield GaugeMetricFamily("heliograph_disk_bytes", "Size of the disk", node.disk_space.disk.total_bytes)
        full = float(node.disk_space.full())
        yield GaugeMetricFamily(
            "heliograph_storage_full", "1 while writes are rejected because storage is full", full
        )
        low = float(bool(node.disk_space.warning))
        yield GaugeMetricFamily("heliograph_storage_low", "1 while storage is nearly full", low)
        yield GaugeMetricFamily("heliograph_blobs", "Blobs stored", blobs.blobs)
        yield GaugeMetricFamily("heliograph_uploads_staged", "Uploads in progress", blobs.staged)
        yield CounterMetricFamily("heliograph_blobs_damaged", "Blobs found damaged", blobs.damaged)

    def _shards(self) -> Iterator[Metric]:
        """Yield the results of checking the shards, the journal and the replicas."""
        shards = self._node.get(ShardWatch).statistics()
        yield GaugeMetricFamily(
            "heliograph_shards_damaged",
            "Shards that are served although they are damaged",
            len(shards.damage),
        )
        yield GaugeMetricFamily(
            "heliograph_records_damaged", "Stored rows that cannot be read", shards.records_damaged
        )
        yield GaugeMetricFamily(
            "heliograph_shards_repaired",
            "Damaged shards that were repaired since the start",
            len(shards.repairs),
        )
        yield CounterMetricFamily("heliograph_shard_checks", "Completed checks of all shards", shards.checks)
        damage = self._node.engine.statistics().journal.damage
        yield GaugeMetricFamily(
            "heliograph_journal_damage",
            "Damaged places in the journal whose content was not needed at the start",
            damage,
        )
        differing = len(self._node.get(ReplicaComparison).differences)
        yield GaugeMetricFamily(
            "heliograph_replicas_differing", "Partitions whose replicas differ", differing
        )

    def _dead_letters(self, statistics: EngineStatistics) -> Iterator[Metric]:
        letters = GaugeMetricFamily(
            "heliograph_dead_letters",
            "Rejected messages and failed media jobs that an admin must decide on",
            labels=["kind"],
        )
        letters.add_metric(["message"], statistics.dead_letters)
        letters.add_metric(["media"], self._failed_media())
        yield letters

    def _failed_media(self) -> int:
        """Return the number of failed media jobs in the partitions that this node holds, without those with
        damaged rows, which `heliograph_records_damaged` reports."""
        count = 0
        with self._node.database.read() as rows:
            for partition in set(range(self._node.partitions)) - self._node.engine.holdings.absent:
                with suppress(*DAMAGE):
                    count += len(jobs.failed_jobs(rows, partition, 0, FAILED_COUNTED_MAX - count))
        return count

    def _media(self) -> Iterator[Metric]:
        pool, media_jobs = self._node.get(Pool).statistics(), self._node.get(JobRunner).statistics()
        ended = CounterMetricFamily(
            "heliograph_media_jobs", "Finished media jobs, by result", labels=["result"]
        )
        ended.add_metric(["done"], media_jobs.done)
        ended.add_metric(["refused"], media_jobs.refused)
        ended.add_metric(["failed"], media_jobs.failed)
        yield ended
        yield CounterMetricFamily(
            "heliograph_media_jobs_repeated", "Attempts at media jobs after the first", media_jobs.repeated
        )
        yield GaugeMetricFamily("heliograph_media_jobs_running", "Media jobs in progress", media_jobs.running)
        yield GaugeMetricFamily(
            "heliograph_media_jobs_hindered",
            "Media jobs that this node could not execute and will retry",
            media_jobs.hindered,
        )
        yield GaugeMetricFamily(
            "heliograph_media_partitions_waiting",
            "Partitions with waiting media jobs",
            media_jobs.waiting,
        )
        derived = self._node.get(DerivedFiles).statistics()
        yield CounterMetricFamily(
            "heliograph_media_derived",
            "Larger sizes and other formats that were made",
            derived.made,
        )
        yield GaugeMetricFamily(
            "heliograph_media_derived_waiting",
            "Photos that wait for other sizes or formats",
            derived.waiting,
        )
        albums = self._node.get(JobRunner).album_pool.statistics()
        yield GaugeMetricFamily(
            "heliograph_media_workers", "Worker processes", len(pool.worker_pids + albums.worker_pids)
        )
        yield CounterMetricFamily(
            "heliograph_media_worker_deaths",
            "Worker processes that ended unexpectedly",
            pool.died + albums.died,
        )
        yield CounterMetricFamily(
            "heliograph_media_cpu_seconds", "CPU seconds of finished media jobs", pool.cpu_s + albums.cpu_s
        )
        collector = self._node.get(BlobServices).garbage_collector.statistics()
        yield CounterMetricFamily(
            "heliograph_blobs_collected", "Unreferenced blobs that were deleted", collector.collected
        )
        yield CounterMetricFamily(
            "heliograph_uploads_expired",
            "Upload URLs that expired unused",
            self._node.get(BlobServices).garbage_collector.executed[ExpireUploads],
        )
        yield from self._copies()

    def _copies(self) -> Iterator[Metric]:
        """Copies of blobs between nodes, and checks that all referenced blobs exist and are intact."""
        node = self._node.get(BlobServices)
        placement, fetching = node.placement.statistics(), node.fetching.statistics()
        copies = CounterMetricFamily(
            "heliograph_blob_copies", "Blobs copied between nodes, by way", labels=["way"]
        )
        copies.add_metric(["placed"], placement.offered)
        copies.add_metric(["taken"], placement.pulled)
        copies.add_metric(["fetched"], fetching.fetched)
        copies.add_metric(["sent"], fetching.sent)
        yield copies
        repair, scrub = node.repair.statistics(), node.scrub.statistics()
        yield GaugeMetricFamily(
            "heliograph_blobs_missing",
            "Blobs that were still missing after the last repair",
            repair.last_missing,
        )
        yield CounterMetricFamily(
            "heliograph_repair_checked", "References whose blob was looked for", repair.checked
        )
        yield CounterMetricFamily("heliograph_scrub_checked", "Blobs whose hash was verified", scrub.checked)
        yield CounterMetricFamily(
            "heliograph_scrub_bytes", "Bytes of blobs whose hash was verified", scrub.bytes
        )

    def _events(self) -> Iterator[Metric]:
        statistics = self._node.get(LiveEvents).statistics()
        yield GaugeMetricFamily(
            "heliograph_event_streams", "Clients that get live events", statistics.streams
        )
        yield CounterMetricFamily(
            "heliograph_events_sent", "Live events sent to clients", statistics.sent_total
        )
        ended = CounterMetricFamily(
            "heliograph_event_streams_failed", "Clients that missed live events", labels=["reason"]
        )
        ended.add_metric(["slow"], statistics.slow_total)
        ended.add_metric(["reload"], statistics.reloads_total)
        yield ended
        streams, appends = self._node.get(TopicStreams), self._node.get(BackgroundAppends)
        yield GaugeMetricFamily("heliograph_topic_streams", "Clients that read topics live", streams.count)
        yield CounterMetricFamily(
            "heliograph_topic_appends_failed", "Batches lost by writers that did not wait", appends.failed
        )

    def _readers(self) -> Iterator[Metric]:
        readers = self._node.get(Readers).statistics()
        yield GaugeMetricFamily(
            "heliograph_readers", "Processes besides the main one that answer reads", len(readers.processes)
        )
        yield GaugeMetricFamily("heliograph_reader_cores", "Processor cores that they use", readers.busy)
        yield GaugeMetricFamily(
            "heliograph_reader_memory_bytes",
            "Resident memory of these processes",
            sum(map(resident_bytes, readers.processes)),
        )
        yield CounterMetricFamily(
            "heliograph_reader_requests", "Requests that they answered", readers.answered
        )
        yield CounterMetricFamily(
            "heliograph_reader_deaths", "Such processes that ended unexpectedly", readers.died
        )

    def _checks(self) -> Iterator[Metric]:
        """Checks of what people publish."""
        texts, lists, classifier = self._node.get(SiteChecks)
        pictures, classified = lists.statistics(), classifier.statistics()
        findings = CounterMetricFamily(
            "heliograph_check_findings", "What checks have found, by check", labels=["check"]
        )
        findings.add_metric(["pictures"], pictures.matches)
        findings.add_metric(["words"], texts.held + texts.rejected)
        findings.add_metric(["classifier"], classified.findings)
        yield findings
        skipped = CounterMetricFamily(
            "heliograph_checks_skipped",
            "Photos and videos that were published without a complete check, by check",
            labels=["check"],
        )
        skipped.add_metric(["pictures"], pictures.unchecked)
        skipped.add_metric(["classifier"], classified.passed_over)
        yield skipped
        yield GaugeMetricFamily(
            "heliograph_hash_lists_waiting", "Lists of pictures that have no index yet", pictures.waiting
        )
        yield CounterMetricFamily(
            "heliograph_classifier_failures", "Attempts at which the classifier failed", classified.failed
        )

    def _picture_search(self) -> Iterator[Metric]:
        indexer = self._node.get(PictureIndexer)
        computed = indexer.pool.statistics().processed
        yield CounterMetricFamily(
            "heliograph_picture_vectors", "Vectors that this node has computed", computed
        )
        yield CounterMetricFamily(
            "heliograph_picture_vector_failures", "Failed attempts to index a photo", indexer.failures
        )
        searches = CounterMetricFamily(
            "heliograph_picture_searches", "Picture searches, by outcome", labels=["outcome"]
        )
        for outcome in get_args(PictureOutcome):
            searches.add_metric([outcome], self._node.get(PictureSearcher).outcomes[outcome])
        yield searches

    def _videos(self) -> Iterator[Metric]:
        """Tasks that encode videos: pieces, sound and joined files."""
        tasks = self._node.get(VideoRunner).statistics()
        running = GaugeMetricFamily(
            "heliograph_video_tasks", "Tasks for videos under way, by who needs them", labels=["for"]
        )
        running.add_metric(["this node"], tasks.running)
        running.add_metric(["others"], tasks.serving)
        yield running
        ended = CounterMetricFamily(
            "heliograph_video_tasks_ended", "Tasks for videos, by their end", labels=["end"]
        )
        for end in ("finished", "served", "failed"):
            ended.add_metric([end], getattr(tasks, end))
        yield ended

    def _feeds(self) -> Iterator[Metric]:
        feeds = self._node.get(Feeds).statistics()
        read_pages, read_cached, read_hits, read_misses = self._node.get(Readers).statistics().feeds
        pages = CounterMetricFamily("heliograph_feed_pages", "Feed pages, by source", labels=["source"])
        pages.add_metric(["cache"], feeds.cached_pages + read_cached)
        pages.add_metric(["merge"], feeds.pages - feeds.cached_pages + read_pages - read_cached)
        yield pages
        rows = CounterMetricFamily(
            "heliograph_feed_rows", "Rows that feed pages read, by source", labels=["source"]
        )
        rows.add_metric(["memory"], feeds.hot.hits + read_hits)
        rows.add_metric(["shards"], feeds.hot.misses + read_misses)
        yield rows
        yield GaugeMetricFamily(
            "heliograph_feed_rows_bytes", "Bytes of rows cached for feeds", feeds.hot.bytes
        )
        cache = feeds.cache
        yield GaugeMetricFamily("heliograph_feed_cache_bytes", "Bytes of cached feeds", cache.bytes)
        yield GaugeMetricFamily("heliograph_feed_cache_readers", "Users with a cached feed", cache.entries)
        yield CounterMetricFamily(
            "heliograph_feed_cache_evictions", "Feeds evicted from the cache", cache.evictions
        )
        yield CounterMetricFamily("heliograph_feed_cache_pushes", "Posts added to cached feeds", cache.added)
        yield CounterMetricFamily(
            "heliograph_feed_cache_resets",
            "Times that the cache was cleared because changes were missing",
            cache.resets,
        )


def _cluster(statistics: EngineStatistics) -> Iterator[Metric]:
    yield SummaryMetricFamily(
        "heliograph_journal_batch_entries",
        "Commands per journal write; each write is synced once",
        count_value=statistics.journal_batches,
        sum_value=statistics.journal_entries,
    )
    yield SummaryMetricFamily(
        "heliograph_journal_sync_seconds",
        "Seconds of a journal sync",
        count_value=statistics.journal.syncs,
        sum_value=statistics.journal.sync_s_total,
    )
    yield SummaryMetricFamily(
        "heliograph_shard_commit_seconds",
        "Seconds of an LMDB commit",
        count_value=statistics.commits,
        sum_value=statistics.commit_seconds,
    )
    written = statistics.journal.written_bytes
    yield CounterMetricFamily("heliograph_journal_written_bytes", "Bytes written to the journal", written)
    yield CounterMetricFamily("heliograph_commands_applied", "Commands applied", statistics.applied)
    repeated = statistics.messages_repeated
    yield CounterMetricFamily(
        "heliograph_messages_repeated", "Messages between partitions that were sent again", repeated
    )
    failed = supervision.failures.total()
    yield CounterMetricFamily("heliograph_task_failures", "Unexpected errors in background tasks", failed)
    yield GaugeMetricFamily("heliograph_commands_under_way", "Commands in progress", statistics.proposals)
    yield GaugeMetricFamily(
        "heliograph_messages_queued", "Queued messages between partitions", statistics.messages_queued
    )
    yield GaugeMetricFamily(
        "heliograph_partitions_working", "Partitions with a long change in progress", statistics.work
    )


def _forwarding(router: RouterStatistics) -> Iterator[Metric]:
    yield GaugeMetricFamily(
        "heliograph_commands_waiting", "Commands that wait for a leader's response", router.waiting
    )
    forwarded = CounterMetricFamily(
        "heliograph_commands_forwarded", "Commands forwarded between nodes, by sender", labels=["by"]
    )
    forwarded.add_metric(["this"], router.forwarded)
    forwarded.add_metric(["others"], router.served)
    yield forwarded
    yield CounterMetricFamily(
        "heliograph_commands_repeated", "Retries of forwarded commands", router.repeated
    )
    yield CounterMetricFamily(
        "heliograph_commands_unavailable",
        "Commands that failed because no majority was reachable",
        router.unavailable,
    )
    yield CounterMetricFamily(
        "heliograph_read_questions",
        "Requests for the read index of another leader",
        router.read_index_requests,
    )
    yield CounterMetricFamily(
        "heliograph_stale_reads",
        "Reads that may have been stale because no leader confirmed them",
        router.stale,
    )


def resident_bytes(process: int) -> int:
    """Return the resident memory of a process; 0 if it has ended."""
    try:
        pages = Path(f"/proc/{process}/statm").read_text().split()[1]
    except (OSError, IndexError):
        return 0
    return int(pages) * os.sysconf("SC_PAGE_SIZE")

"""The metrics of topics: what this node has appended, and what all logs store."""

from collections.abc import Iterator

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from node.features.topics.service import Topics
from node.runtime.node import Node


class TopicCollector:
    """A collector for prometheus-client's registry."""

    def __init__(self, node: Node) -> None:
        self._topics = node.get(Topics)

    def collect(self) -> Iterator[Metric]:
        topics, counts = self._topics, self._topics.counter.counts
        yield CounterMetricFamily(
            "heliograph_topic_records", "Records appended through this node", topics.appended_records
        )
        yield CounterMetricFamily(
            "heliograph_topic_bytes", "Bytes of these records, before compression", topics.appended_bytes
        )
        yield GaugeMetricFamily("heliograph_topic_partitions", "Partitions of all topics", counts.logs)
        yield GaugeMetricFamily(
            "heliograph_topic_waiting_bytes", "Records that are in no segment yet", counts.waiting_bytes
        )
        yield GaugeMetricFamily("heliograph_topic_segments", "Files with older records", counts.segments)
        yield GaugeMetricFamily("heliograph_topic_segment_bytes", "Size of these files", counts.segment_bytes)

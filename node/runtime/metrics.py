"""The metrics registry, and the metrics of HTTP requests. Names are `heliograph_…`, in base units.

Labels contain the route's pattern, never users, ids or requested paths. So the code limits the number of time
series, and clients cannot increase it.
"""

from collections.abc import Callable
from typing import Any

from prometheus_client import CollectorRegistry, Gauge
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest
from prometheus_client.platform_collector import PlatformCollector
from prometheus_client.process_collector import ProcessCollector

from node.runtime.request_totals import RequestTotals

# Seconds. Most responses take 0.5 to 100 ms, where the buckets are narrow, so that percentiles are accurate.
LATENCY_BUCKETS_S = (
    *(0.0005, 0.001, 0.002, 0.003, 0.005, 0.0075, 0.01, 0.015, 0.025, 0.04, 0.06, 0.1),
    *(0.2, 0.5, 1.0, 2.0, 5.0, 15.0, 60.0),
)
METHODS = frozenset({"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"})


class Metrics:
    """The registry of a node, and the metrics of its requests. Other modules add collectors to `registry`."""

    content_type = CONTENT_TYPE_LATEST

    def __init__(self) -> None:
        self.observed = 0  # requests
        self.registry = CollectorRegistry()
        ProcessCollector(registry=self.registry)
        PlatformCollector(registry=self.registry)
        self._totals = RequestTotals(self.registry, LATENCY_BUCKETS_S)

    def observe(self, route: str, method: str, status: int, seconds: float) -> None:
        """Count one request. `route` is its pattern, or `none` for an unknown path."""
        self.observed += 1
        # Clients can send any method, so unknown ones share one time series.
        self._totals.observe(route, method if method in METHODS else "other", status // 100, seconds)

    def watch_server(self, statistics: Callable[[], Any], listener: str) -> None:
        """Add the statistics of a server, which each scrape reads."""
        gauge = Gauge(
            f"heliograph_{listener}_connections",
            f"Connections of the {listener} listener: open ones, and totals since the start",
            ("state",),
            registry=self.registry,
        )
        reads: dict[str, Callable[[], float]] = {
            "open": lambda: statistics().connections,
            "accepted": lambda: statistics().accepted_total,
            "refused": lambda: statistics().refused_total,
            "failed": lambda: statistics().failed_total,
            "cut": lambda: statistics().cut_total,
        }
        for state, read in reads.items():
            gauge.labels(state).set_function(read)

    def expose(self) -> bytes:
        """All metrics in Prometheus's text format, whose media type is `content_type`."""
        return generate_latest(self.registry)

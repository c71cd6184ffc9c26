"""Counts requests and their durations, for Prometheus.

The library's own counters take locks, and compare a duration with each bucket. That is a part of the cost of
each request, so the event loop counts here, and the library's format is only made when it is requested.
"""

import time
from bisect import bisect_left
from collections.abc import Iterator
from math import inf
from typing import Final

import msgspec
from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily, Metric
from prometheus_client.registry import Collector
from prometheus_client.utils import floatToGoString

REQUESTS: Final = "heliograph_http_requests"
SECONDS: Final = "heliograph_http_request_seconds"


class _Count(msgspec.Struct):
    since: float  # Unix time
    requests: int = 0


class _Durations(msgspec.Struct):
    since: float
    buckets: list[int]  # the last one has everything above the limits
    seconds: float = 0.0


class RequestTotals(Collector):
    """`observe` must be called in one thread."""

    def __init__(self, registry: CollectorRegistry, limits_s: tuple[float, ...]) -> None:
        """`limits_s`: upper limits of the buckets, in order."""
        self._limits_s = limits_s
        self._counts: dict[tuple[str, str, int], tuple[_Count, _Durations]] = {}
        self._durations: dict[tuple[str, int], _Durations] = {}
        registry.register(self)

    def __len__(self) -> int:
        """Return the number of series."""
        return len(self._counts)

    def observe(self, route: str, method: str, status_class: int, seconds: float) -> None:
        """`status_class`: the first digit of the status."""
        counters = self._counts.get((route, method, status_class))
        if counters is None:
            counters = self._add(route, method, status_class)
        count, durations = counters
        count.requests += 1
        durations.buckets[bisect_left(self._limits_s, seconds)] += 1
        durations.seconds += seconds

    def _add(self, route: str, method: str, status_class: int) -> tuple[_Count, _Durations]:
        now, key = time.time(), (route, status_class)
        if key not in self._durations:
            self._durations[key] = _Durations(now, [0] * (len(self._limits_s) + 1))
        counters = self._counts[route, method, status_class] = _Count(now), self._durations[key]
        return counters

    def collect(self) -> Iterator[Metric]:
        text = "Completed requests, by route, method and status class"
        requests = CounterMetricFamily(REQUESTS, text, labels=("route", "method", "status"))
        for (route, method, status_class), (count, _) in self._counts.items():
            requests.add_metric((route, method, f"{status_class}xx"), count.requests, created=count.since)
        yield requests
        text = "Seconds from the request's headers to the end of the response, by route and status class"
        seconds = Metric(SECONDS, text, "histogram")
        limits = (*self._limits_s, inf)
        names = [floatToGoString(limit) for limit in limits]  # type: ignore[no-untyped-call]
        for (route, status_class), durations in self._durations.items():
            labels, below = {"route": route, "status": f"{status_class}xx"}, 0
            for name, number in zip(names, durations.buckets, strict=True):
                below += number
                seconds.add_sample(f"{SECONDS}_bucket", {**labels, "le": name}, below)
            seconds.add_sample(f"{SECONDS}_count", labels, below)
            seconds.add_sample(f"{SECONDS}_sum", labels, durations.seconds)
            seconds.add_sample(f"{SECONDS}_created", labels, durations.since)
        yield seconds

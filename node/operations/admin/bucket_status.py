"""The state of the bucket: for `heliograph storage status`, for `heliograph doctor`, and as metrics."""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Final

import trio
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from cluster.clock import now_ms
from cluster.status import NAME_LETTERS, BucketReport, NodeReport
from node.features.offload.actions import Offloading
from node.operations.backups.bucket_access import SHARED_BUCKET, shares_bucket
from node.operations.backups.bucket_checks import check_rules
from node.operations.maintenance.diagnosis import Finding, fine, problem
from node.runtime.node import Node

RECENT_MS: Final = 5 * 60 * 1000  # for which a failed request is a finding
RULES_TIMEOUT_S: Final = 5.0


def bucket_reports(reports: Mapping[str, NodeReport]) -> dict[str, BucketReport]:
    return {node: report.bucket for node, report in sorted(reports.items()) if report.bucket is not None}


def total(counts: Iterator[dict[str, int]]) -> dict[str, int]:
    return dict(sum(map(Counter, counts), Counter[str]()))


def check_bucket(reports: Mapping[str, BucketReport], now: int) -> list[Finding]:
    """Return nothing for a site without a bucket."""
    if not any(report.url or report.old_url for report in reports.values()):
        return []
    found = []
    if len({(report.url, report.old_url, report.after_days) for report in reports.values()}) > 1:
        settings = "; ".join(
            f"{node[:NAME_LETTERS]}: {report.url or 'no bucket'} after {report.after_days:g} days"
            + (f", leaving {report.old_url}" if report.old_url else "")
            for node, report in reports.items()
        )
        advice = "give all nodes the same settings for the bucket, and restart them"
        found.append(problem("bucket", f"the nodes' settings differ ({settings})", advice))
    for node, report in reports.items():
        name = f"node {node[:NAME_LETTERS]}"
        if report.is_failing or (report.last_error and now - report.last_error_ms < RECENT_MS):
            found.append(problem("bucket", f"{name}: {report.last_error}", "run `heliograph storage check`"))
        if report.missing:
            advice = "run `heliograph storage sweep` there; restore what stays missing from a backup"
            found.append(problem("bucket", f"{name} found {report.missing} objects missing", advice))
        if report.is_backlog_growing:
            advice = "look at `heliograph storage status`, and at the speed of the line to the bucket"
            found.append(problem("bucket", f"{name}: {report.backlog} files wait, and they get more", advice))
    backlog = sum(report.backlog for report in reports.values())
    return found or [fine("bucket", f"no recent failures; {backlog} files wait to be moved")]


async def bucket_findings(node: Node, reports: Mapping[str, NodeReport]) -> list[Finding]:
    found, destination = check_bucket(bucket_reports(reports), now_ms()), node.settings.backup.destination
    with trio.move_on_after(RULES_TIMEOUT_S):  # a silent bucket is reported by what uses it
        rules = await trio.to_thread.run_sync(check_rules, node.settings, abandon_on_cancel=True)
        found += [problem("bucket", *warning.rsplit("; ", 1)) for warning in rules]
    if shares_bucket(destination, node.settings):
        found.append(problem("bucket", SHARED_BUCKET, "give backup.destination another bucket"))
    return found


class BucketCollector:
    """A collector for prometheus-client's registry. Without a bucket, its families have no samples."""

    def __init__(self, node: Node) -> None:
        self._node = node

    def collect(self) -> Iterator[Metric]:
        offloading = self._node.get(Offloading)
        now = offloading.mover.statistics() if offloading.mover else None
        report = offloading.report() or BucketReport()
        for name, meaning, value in (
            ("backlog", "Files that wait to be moved by this node", report.backlog),
            ("backlog_bytes", "Bytes that wait to be moved by this node", report.backlog_bytes),
            ("failing", "1 while uploads to the bucket fail", report.is_failing),
            ("objects_missing", "Objects that this node's last sweep missed", report.missing),
            ("restores", "Requested originals that are not restored yet", report.restores),
        ):
            yield GaugeMetricFamily(f"heliograph_bucket_{name}", meaning, float(value) if now else None)
        yield CounterMetricFamily(
            "heliograph_bucket_moved_bytes",
            "Bytes moved to or from buckets",
            now.moved_bytes if now else None,
        )
        for name, meaning, label, counts in (
            ("requests", "Requests to buckets, by method", "method", report.requests),
            ("errors", "Failures of buckets, by cause", "cause", report.errors),
        ):
            counter = CounterMetricFamily(f"heliograph_bucket_{name}", meaning, labels=[label])
            for key, count in counts.items():
                counter.add_metric([key], count)
            yield counter
        for name, meaning in (("objects", "Objects"), ("bytes", "Bytes")):
            gauge = GaugeMetricFamily(
                f"heliograph_bucket_{name}", f"{meaning} of the whole site in buckets", labels=["prefix"]
            )
            sums = total({one.prefix: getattr(one, name)} for one in (now.prefixes if now else ()))
            for prefix, count in sums.items():
                gauge.add_metric([prefix], count)
            yield gauge

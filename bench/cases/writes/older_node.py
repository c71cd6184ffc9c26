"""Runs `heliograph` of a version without metrics of messages, elections and repeated jobs, and adds them.

It is started as a script, with that version first in the path, and uses its modules.
"""

import runpy
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
from prometheus_client.core import CounterMetricFamily, Metric

from cli.main import main
from cluster.replication.multiraft import Batch, MultiRaft
from node.features.media.job_runner import JobRunner
from node.operations.admin.gauges import NodeCollector


def add_metrics() -> None:
    counts = runpy.run_path(str(Path(__file__).parents[3] / "cluster/replication/raft_counts.py"))[
        "RaftCounts"
    ]()
    ready, attempt, collect = MultiRaft.ready, JobRunner._attempt, NodeCollector.collect
    repeated = 0

    async def counted_attempt(runner: JobRunner, media: int, job: Any, *rest: Any) -> None:
        nonlocal repeated
        repeated += job.attempt > 1
        await attempt(runner, media, job, *rest)

    def counted(groups: MultiRaft) -> Batch | None:
        if (batch := ready(groups)) is not None:
            counts.add(batch)
        return batch

    def with_counts(collector: NodeCollector) -> Iterator[Metric]:
        yield from collect(collector)
        yield CounterMetricFamily("heliograph_media_jobs_repeated", "repeated", repeated)
        for name, value in msgspec.structs.asdict(counts).items():
            yield CounterMetricFamily(f"heliograph_raft_{name}", name, value)

    MultiRaft.ready, JobRunner._attempt, NodeCollector.collect = counted, counted_attempt, with_counts


if __name__ == "__main__":
    add_metrics()
    main(prog_name="heliograph")

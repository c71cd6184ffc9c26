"""Runs `heliograph` of a version without metrics of Raft messages and elections, and adds them.

It is started as a script, with that version first in the path, and uses its modules.
"""

import runpy
from collections.abc import Iterator
from pathlib import Path

import msgspec
from prometheus_client.core import CounterMetricFamily, Metric

from cli.main import main
from cluster.replication.multiraft import Batch, MultiRaft
from node.operations.admin.gauges import NodeCollector


def add_metrics() -> None:
    counts = runpy.run_path(str(Path(__file__).parents[3] / "cluster/replication/raft_counts.py"))[
        "RaftCounts"
    ]()
    ready, collect = MultiRaft.ready, NodeCollector.collect

    def counted(groups: MultiRaft) -> Batch | None:
        if (batch := ready(groups)) is not None:
            counts.add(batch)
        return batch

    def with_counts(collector: NodeCollector) -> Iterator[Metric]:
        yield from collect(collector)
        for name, value in msgspec.structs.asdict(counts).items():
            yield CounterMetricFamily(f"heliograph_raft_{name}", name, value)

    MultiRaft.ready, NodeCollector.collect = counted, with_counts


if __name__ == "__main__":
    add_metrics()
    main(prog_name="heliograph")

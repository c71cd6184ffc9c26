"""Brings the problems of `heliograph cluster status` to operators who do not run it: through `doctor` and
`/admin`, the log, a metric, and alerts for the admins."""

from collections import Counter
from collections.abc import Iterator
from typing import Final

import trio
from prometheus_client.core import GaugeMetricFamily, Metric

from cluster.partition.keys import META_PARTITION
from cluster.status import CONSEQUENCES, NAME_LETTERS, NO_MAJORITY, ClusterProblem, Picture
from node.features.notifications.admin_alerts import AdminAlerts
from node.operations.admin.cluster_admin import ClusterAdmin
from node.operations.maintenance.diagnosis import Finding, fine, problem
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.social.feature_levels import Level

log = get_logger("cluster")

WATCH_INTERVAL_S: Final = 10.0
# A look needs a link to every member, so in large clusters only the leader of the meta group looks so often.
PAIR_INTERVAL_S: Final = 0.25  # times the square of the number of members
ALERT_AFTER_S: Final = 60.0  # a node restarts in less time
SEE_STATUS: Final = "`heliograph cluster status` shows the details"


def cluster_findings(picture: Picture) -> list[Finding]:
    if picture.alone:
        return []
    if not picture.problems:
        return [fine("cluster", f"{picture.heard} of {picture.nodes} nodes are reachable")]
    sentences = (found.text.partition(". ") for found in picture.problems)
    return [problem("cluster", observation, advice or SEE_STATUS) for observation, _, advice in sentences]


class ClusterWatch:
    """Looks at the status regularly, on a member of a cluster. It is also a collector for the metrics."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._is_member = trio.Event()
        self._since: dict[tuple[str, tuple[str, ...]], float] = {}  # of each problem, by kind and nodes

    def attach(self, _links: object) -> None:
        self._is_member.set()

    async def run(self) -> None:
        """Run until cancelled."""
        await self._is_member.wait()
        engine, looked_at = self._node.engine, trio.current_time()
        while True:
            await trio.sleep(WATCH_INTERVAL_S)
            is_due = trio.current_time() - looked_at >= PAIR_INTERVAL_S * (len(engine.peers) + 1) ** 2
            if is_due or engine.leads(META_PARTITION):
                looked_at = trio.current_time()
                await self._alert(self._note(await self._node.get(ClusterAdmin).picture()))

    def _note(self, picture: Picture) -> list[ClusterProblem]:
        """Log the changes, and return the problems that have lasted."""
        now, present = trio.current_time(), {(found.kind, found.nodes): found for found in picture.problems}
        for kind, nodes in self._since.keys() - present.keys():
            log.info("cluster_problem_ended", kind=kind, nodes=nodes)
        for key in present.keys() - self._since.keys():
            log.warning("cluster_problem", kind=key[0], problem=present[key].text)
        self._since = {key: self._since.get(key, now) for key in present}
        return [found for key, found in present.items() if now - self._since[key] >= ALERT_AFTER_S]

    async def _alert(self, problems: list[ClusterProblem]) -> None:
        """Without a majority, an alert waits until writes work again. This node may be the one that is cut
        off, so it does not blame the others."""
        node = self._node
        if node.database.level < Level.VERSION_1_3 or not node.database.ready:
            return  # earlier versions cannot show it
        name = node.directory.node_id.hex()[:NAME_LETTERS]
        for found in [found for found in problems if found.kind == NO_MAJORITY] or problems:
            if found.kind not in CONSEQUENCES:
                detail = f"{found.text} (as seen from node {name})"
                cause = " ".join((found.kind, *found.nodes))
                await node.get(AdminAlerts).tell("cluster", detail, cause=cause)

    def collect(self) -> Iterator[Metric]:
        problems = self._node.get(ClusterAdmin).last_problems
        yield GaugeMetricFamily(
            "heliograph_cluster_problems", "Problems that `heliograph cluster status` names", len(problems)
        )
        kinds = GaugeMetricFamily("heliograph_cluster_problem", "The same problems by kind", labels=["kind"])
        for kind, count in Counter(found.kind for found in problems).items():
            kinds.add_metric([kind], count)
        yield kinds

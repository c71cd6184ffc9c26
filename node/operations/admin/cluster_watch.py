"""Brings the problems of `heliograph cluster status` to operators who do not run it: through `doctor` and
`/admin`, the log, a metric, and alerts for the admins."""

from collections import Counter
from collections.abc import Iterator
from math import inf
from typing import Final, NamedTuple

import trio
from prometheus_client.core import GaugeMetricFamily, Metric

from cluster.clock import now_ms
from cluster.members import meta_rows
from cluster.partition.keys import META_PARTITION
from cluster.status import FETCHING, FEW_COPIES, NAME_LETTERS, NO_MAJORITY, ClusterProblem, Picture
from node.features.notifications.admin_alerts import AdminAlerts
from node.operations.admin.cluster_admin import ClusterAdmin
from node.operations.maintenance.diagnosis import Finding, fine
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.social.feature_levels import Level
from node.social.people import rfc3339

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
    findings = []
    for found in picture.problems:
        observation, _, advice = found.text.partition(". ")
        is_passing = found.kind == FETCHING
        findings.append(
            Finding("cluster", is_passing, observation, "" if is_passing else advice or SEE_STATUS)
        )
    return findings


class Start(NamedTuple):
    """When a problem was first seen."""

    monotonic_s: float
    unix_ms: int


class ClusterWatch:
    """Looks at the status regularly, on a member of a cluster. It is also a collector for the metrics."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._is_member = trio.Event()
        self._starts: dict[tuple[str, tuple[str, ...]], Start] = {}  # of each problem, by kind and nodes
        self._alerted_at = -inf

    def attach(self, _links: object) -> None:
        self._is_member.set()

    async def run(self) -> None:
        """Run until cancelled."""
        await self._is_member.wait()
        engine, looked_at = self._node.engine, trio.current_time()
        while True:
            await trio.sleep(WATCH_INTERVAL_S)
            interval_s = PAIR_INTERVAL_S * (len(engine.peers) + 1) ** 2
            if self._starts or self._node.get(ClusterAdmin).last_problems:
                interval_s = min(interval_s, ALERT_AFTER_S)
            is_others_job = engine.leader_status(META_PARTITION).leader not in (None, engine.me)
            if not is_others_job or trio.current_time() - looked_at >= interval_s:
                looked_at = trio.current_time()
                picture = await self._node.get(ClusterAdmin).picture()
                if (lasting := self._note(picture)) and looked_at - self._alerted_at >= ALERT_AFTER_S:
                    self._alerted_at = looked_at
                    await self._alert(lasting)

    def _note(self, picture: Picture) -> list[ClusterProblem]:
        """Log the changes, and return the problems that have lasted and need an operator."""
        now = Start(trio.current_time(), now_ms())
        present = {(found.kind, found.nodes): found for found in picture.problems}
        for kind, nodes in self._starts.keys() - present.keys():
            log.info("cluster_problem_ended", kind=kind, nodes=nodes)
        for key in present.keys() - self._starts.keys():
            write = log.info if key[0] == FETCHING else log.warning
            write("cluster_problem", kind=key[0], problem=present[key].text)
        self._starts = {key: self._starts.get(key, now) for key in present}
        return [
            found
            for key, found in present.items()
            if now.monotonic_s - self._starts[key].monotonic_s >= ALERT_AFTER_S
            and found.kind not in (FEW_COPIES, FETCHING)
        ]

    async def _alert(self, problems: list[ClusterProblem]) -> None:
        """Send one alert per kind. All voters send it, and the admins get it once, because they agree on
        its cause. A relapse is a new cause on another day, or after a restart of a node that it names."""
        node, me = self._node, self._node.engine.me
        if node.database.level < Level.VERSION_1_3 or not node.database.ready:
            return  # earlier versions cannot show it
        with node.database.router.read() as rows:
            if me in meta_rows.edges(rows):
                return  # the site does not depend on the view from here
            boots = {member.hex(): row.boot for member, row in meta_rows.members(rows).items()}
        by_kind: dict[str, list[ClusterProblem]] = {}
        for found in [found for found in problems if found.kind == NO_MAJORITY] or problems:
            by_kind.setdefault(found.kind, []).append(found)
        for kind, alike in by_kind.items():
            began = rfc3339(min(self._starts[kind, found.nodes].unix_ms for found in alike))
            named = sorted({(name, boots.get(name)) for found in alike for name in found.nodes})
            detail = ".\n\n".join(found.text for found in alike)
            if kind == NO_MAJORITY:  # The alert waits until that is over, and the others may have had one.
                words = (
                    f"writes at node {me.hex()[:NAME_LETTERS]} failed for lack of a majority, from {began} on"
                )
                detail = f"{words}. `heliograph cluster status` shows whether that is over"
            log.info("cluster_alert", kind=kind)
            await node.get(AdminAlerts).tell("cluster", detail, cause=f"{kind} {began[:10]} {named}")

    def collect(self) -> Iterator[Metric]:
        problems = self._node.get(ClusterAdmin).last_problems
        yield GaugeMetricFamily(
            "heliograph_cluster_problems", "Problems that `heliograph cluster status` names", len(problems)
        )
        kinds = GaugeMetricFamily("heliograph_cluster_problem", "The same problems by kind", labels=["kind"])
        for kind, count in Counter(found.kind for found in problems).items():
            kinds.add_metric([kind], count)
        yield kinds

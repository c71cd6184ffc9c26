"""The replicas of a simulated node whose rows are distributed: which it reads, and which it deletes.

`cluster.members.holding` and `cluster.raft.dropped` decide. This module replaces the tasks of
`node.membership.replica_keeper`.
"""

from collections import Counter
from functools import partial
from typing import Final

from cluster.members.holding import HoldingRules, Replica
from cluster.members.layout import ON_EVERY_NODE
from cluster.partition.keys import META_PARTITION
from cluster.peers.messages import GroupReport, ReportGroups
from cluster.raft.dropped import Position
from cluster.raft.messages import Configuration
from cluster.replication.applier import Installation, find_members
from cluster.replication.holdings import Leader
from cluster.row_cache.history import head_of
from cluster.simulation.blobs import PEER_ERRORS
from cluster.simulation.row_invariants import PartialNodeView
from cluster.simulation.scheduler import MS, SECOND
from cluster.simulation.tasks import Tasks, perform
from cluster.snapshots.installing import drop_steps

INTERVAL_US: Final = 300 * MS  # between two rounds
REPORT_TIMEOUT_US: Final = SECOND
NOTICES_US: Final = 10 * SECOND  # for how long a node gets notices after it has said that it lacks rows
POLL_US: Final = 20 * MS


class SimulatedReplicas:
    """The replicas of a node from one start until it stops."""

    def __init__(self, node: PartialNodeView) -> None:
        self._node = node
        self._holdings = node.holdings
        self._tasks = Tasks(node)
        self._rules: HoldingRules | None = None  # None while all nodes hold everything
        self._needed_until = 0  # by other nodes that lack rows
        self._changing: Counter[int] = Counter()  # partitions whose rows are being replaced or deleted
        self._emptied: set[int] = set()
        self._is_woken = False
        node.holdings.renew_reports = self._ask_leaders

    def start(self) -> None:
        if self._node.groups.dropped:
            self._holdings.update(self._node.groups.dropped, {})
        self._read_layout()
        self._decide()
        self._tasks.start(self._run())

    def installing(self, partition: int, is_installing: bool) -> None:
        """Note that a snapshot is about to replace the rows of a partition, or has done so."""
        self._changing[partition] += 1 if is_installing else -1
        if self._rules is not None and partition not in ON_EVERY_NODE:
            if is_installing and not self._node.service.leads(partition):
                self._holdings.update(self._holdings.absent | {partition}, self._holdings.holders)
            self._is_woken = True

    # --- rounds --------------------------------------------------------------------------------------------
    async def _run(self) -> None:
        while True:
            await self._tasks.sleep(INTERVAL_US)
            self._read_layout()
            if self._rules is None or (not self._is_woken and self._is_settled(self._rules)):
                continue
            self._is_woken = False
            self._decide(only_gains=True)
            reported = await self._ask_leaders()
            self._read_layout()
            self._decide()
            await self._drop_removed(reported)

    def _is_settled(self, rules: HoldingRules) -> bool:
        absent = self._holdings.absent
        return (
            rules.layout.is_distributed
            and rules.is_settled(absent)
            and absent <= self._holdings.leaders.keys()
            and not any(map(self._has_remains, absent))
        )

    def _has_remains(self, partition: int) -> bool:
        return partition not in self._emptied or self._node.held_index(partition) > 0

    def _read_layout(self) -> None:
        node, holdings, before = self._node, self._holdings, self._rules
        if not node.held_index(META_PARTITION):
            return
        layout = node.service.membership.layout
        if layout.is_distributed or holdings.absent or node.scheduler.now < self._needed_until:
            if before is not None and before.layout.version == layout.version:
                return
            self._rules = rules = HoldingRules(node.id, layout, holdings.reports)
            self._is_woken = True
            self._emptied &= rules.unwanted
            holdings.planned = {number: rules.configuration(number) for number in rules.partitions}
            node.put(partial(node.groups.set_unwanted, rules.unwanted))
            holdings.update(
                holdings.absent, {number: group.members for number, group in layout.groups.items()}
            )
        elif before is not None:
            self._rules = None
            holdings.reports.clear()
            node.put(partial(node.groups.set_unwanted, None))
            holdings.update((), {})

    def _decide(self, *, only_gains: bool = False) -> None:
        node, holdings, rules = self._node, self._holdings, self._rules
        if rules is None:
            return
        absent = set()
        for number in holdings.absent if only_gains else rules.partitions:
            applied = 0 if self._changing[number] else node.held_index(number)
            replica = Replica(applied, node.configuration(number), node.service.leads(number))
            if not rules.is_held(number, replica, was_held=number not in holdings.absent):
                absent.add(number)
        if absent != holdings.absent:
            holdings.update(absent, holdings.holders)

    # --- deleting ------------------------------------------------------------------------------------------
    async def _drop_removed(self, reported: set[int]) -> None:
        holdings, rules = self._holdings, self._rules
        is_reachable = self._node.world.gossip_reaches(self._node)
        removed = {
            number: Position(holdings.reports[number].index_term, holdings.reports[number].index)
            for number in sorted(reported & holdings.absent)
            if rules is not None and self._has_remains(number) and rules.may_drop(number, is_reachable)
        }
        for number, seen in removed.items():
            if number in holdings.absent:
                self._changing[number] += 1
                await self._drop(number, seen)
                self._changing[number] -= 1

    async def _drop(self, number: int, seen: Position) -> None:
        node, shard = self._node, self._node.shard(number)
        question = partial(node.world.build.question, lambda groups, _: groups.drop(number, seen))
        end: Position | None = await perform(lambda done, failed: node.put(question(done, failed)))
        if end is None:
            return
        if end.last:
            node.scheduler.note(f"{node} drops {number} at {end.last}")
            node.world.history.dropped += node.held_index(number) > 0
            node.invariants.dropping(node, number)
            steps = drop_steps(shard.store.begin, number, *end)
            await perform(
                lambda done, _: shard.install(Installation(number, steps, lambda: node.after(MS, done, None)))
            )
        node.put(partial(node.groups.deleted, number))
        self._emptied.add(number)

    # --- reports -------------------------------------------------------------------------------------------
    async def _ask_leaders(self) -> set[int]:
        """Renew the reports, and return the groups that have a new one."""
        node, holdings, reported = self._node, self._holdings, set[int]()
        deadline, asked = node.scheduler.now + REPORT_TIMEOUT_US, set(node.peers() if self._rules else ())

        async def ask(peer: bytes) -> None:
            try:
                reports = await self._tasks.call(peer, ReportGroups(bool(holdings.absent)), "reports")
            except PEER_ERRORS:
                reports = []  # the next round asks again
            asked.discard(peer)
            for report in reports if node.scheduler.now < deadline else ():
                known = holdings.reports.get(report.partition, report)
                if (report.term, report.index) >= (known.term, known.index):
                    holdings.reports[report.partition] = report
                    holdings.note_leader(report.partition, Leader(report.term, peer))
                    reported.add(report.partition)

        for peer in sorted(asked):
            self._tasks.start(ask(peer))
        while asked and node.scheduler.now < deadline:
            await self._tasks.sleep(POLL_US)
        return reported

    def reports(self, request: ReportGroups) -> list[GroupReport]:
        node = self._node
        if request.lacks_rows:
            self._needed_until = node.scheduler.now + NOTICES_US
        self._read_layout()
        return [self._report(n) for n in range(node.world.options.partitions) if node.service.leads(n)]

    def _report(self, number: int) -> GroupReport:
        node = self._node
        rows = node.shard(number).rows.last_commit()
        head, members = head_of(rows, number), find_members(rows, number) or Configuration((node.id,))
        term = node.service.status(number).term
        return GroupReport(number, term, head.applied, head.term, members, head.minted_time)

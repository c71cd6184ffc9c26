"""Lets other nodes replace the copies of photographs that are lost with a node.

The leader of the meta group proposes the layouts for this, without an admin:

- If a node has left the cluster, others take over its share.
- If a node is unreachable for longer than a restart takes, its partitions get substitutes, until it has
  returned with all its photographs (`cluster.members.substitutes`).

Both change nothing else. It also revokes a node that the layout removes, but that is unreachable and so
cannot leave by itself, once the others have all its data. A minority of the nodes cannot do any of this,
because it has no such leader.
"""

from collections.abc import Awaitable, Callable, Collection
from math import inf
from typing import Final

import msgspec
import trio

from cluster.members import layout_rows, meta, meta_rows
from cluster.members.layout_commands import ApplyLayout
from cluster.members.layout_rows import AppliedLayout
from cluster.members.move_settings import move_settings
from cluster.members.next_layout import LayoutState, restored_layout
from cluster.members.substitutes import Absences, are_replaced, with_substitutes
from cluster.partition.commands import Refused
from cluster.partition.keys import META_PARTITION
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.links import Links
from cluster.peers.messages import NodeStatus, Status
from cluster.replication.engine import Engine
from cluster.replication.waiters import Postponed
from cluster.routing.router import Router
from cluster.status import NodeReport
from node.runtime.logs import get_logger

log = get_logger("cluster")

CHECK_INTERVAL_S: Final = 2.0  # without changes of the members
REPORT_TIMEOUT_S: Final = 2.0
# Between two searches for further nodes that can replace copies: they were full or busy at the last one.
RETRY_INTERVAL_S: Final = 30.0
REMOVE_AFTER_S: Final = 10.0  # a node that is only restarting is back by then, and leaves by itself


class CopyRestorer:
    """Restores copies while the node `me` leads the meta group. Start `run` in its nursery, and call `attach`
    when there are peers."""

    def __init__(
        self, me: bytes, engine: Engine, router: Router, report: Callable[[], Awaitable[NodeReport]]
    ) -> None:
        """`report` returns the report of this node."""
        self._me = me
        self._report = report
        self._engine = engine
        self._router = router
        self._links: Links | None = None
        self._absences = Absences(CHECK_INTERVAL_S)
        self._settled: tuple[int, frozenset[bytes]] | None = None  # layout and lost nodes; nothing is to do …
        self._settled_until = inf  # … before this time
        self._wake = trio.Event()

    def attach(self, links: Links) -> None:
        """Connect to the peers."""
        self._links = links

    def hurry(self) -> None:
        """Check now, because the members or the layout have changed."""
        self._wake.set()

    async def run(self) -> None:
        """Run until cancelled."""
        while True:
            self._wake = trio.Event()
            if self._links is not None:
                peers = self._engine.peers
                unreachable = [node for node in peers if not self._links.reachable(node)]
                self._absences.observe(unreachable, trio.current_time())
                if self._engine.leads(META_PARTITION):
                    await self._check(self._links)
                    await self._remove_lost(self._links)
            with trio.move_on_after(CHECK_INTERVAL_S):
                await self._wake.wait()

    async def _check(self, links: Links) -> None:
        with self._router.read() as rows:
            after_s = move_settings(meta_rows.settings(rows)).replace_after_s
            version = meta_rows.layout_version(rows)
            lost = self._absences.lost(after_s)
            if self._settled == (version, lost) and trio.current_time() < self._settled_until:
                return
            state, applied = meta_rows.layout_state(rows), layout_rows.applied(rows)
        if applied is None:
            self._settle(version, lost)  # all nodes store everything
            return
        layout = await self._next(links, state, *applied, lost)
        if layout is not None:
            await self._propose(state, layout)

    async def _remove_lost(self, links: Links) -> None:
        """Revoke the unreachable nodes that the layout removes, if nothing depends on them."""
        lost = self._absences.lost(REMOVE_AFTER_S)
        if not lost:
            return
        with self._router.read() as rows:
            applied, members = layout_rows.applied(rows), meta_rows.members(rows)
            removed = set(lost & layout_rows.leaving(rows, layout_rows.REMOVE)).intersection(members)
        for number in self._engine.partitions if removed else ():
            removed.difference_update(self._engine.configuration(number).voters)
        if applied is None or not removed:
            return
        version, layout = applied
        owners = layout.named(bytes(set().union(*layout.owners)))
        reports = await self._reports(links, owners)
        if not all(_is_complete(reports.get(node), version) for node in owners):
            return
        if any(report.blobs_absent for report in reports.values()):
            return  # a removed node may have the only copy, so the admin decides
        for node in sorted(removed):
            try:
                await self._router.execute(META_PARTITION, meta.encode(meta.Revoke(node)), grows=False)
                log.info("removed_node_revoked", node=node.hex())
            except (Refused, Postponed) as error:
                log.info("removed_node_not_revoked", reason=str(error))  # the next check retries

    def _settle(self, version: int, lost: frozenset[bytes], until: float = inf) -> None:
        self._settled, self._settled_until = (version, lost), until

    async def _next(
        self, links: Links, state: LayoutState, version: int, applied: AppliedLayout, lost: frozenset[bytes]
    ) -> AppliedLayout | None:
        """Return the layout that restores the copies; None if the `applied` one with this version does."""
        present = set(applied.named(applied.lost))
        returning = {node for node in present - lost if node in state.members}
        reports = await self._reports(links, [role.node for role in applied.roles if role.node not in lost])
        lacking = {node for node in returning if not _is_complete(reports.get(node), version)}
        restored = await trio.to_thread.run_sync(restored_layout, state)
        missing = lost | lacking
        if restored is None and present == missing and are_replaced(applied, missing):
            if not lacking:
                self._settle(state.version, lost)
            return None
        base = restored or applied
        possible = {node for node, report in reports.items() if not report.full}
        # Substitutes that are too busy to respond stay: replacing them would only move data.
        substitutes = applied.named(bytes(set().union(*applied.substitutes)))
        possible.update(node for node in substitutes if node not in reports and links.reachable(node))
        layout = await trio.to_thread.run_sync(with_substitutes, base, missing, possible)
        is_same = (layout.lost, layout.substitutes) == (applied.lost, applied.substitutes)
        if restored is None and is_same:
            # Either the lost nodes own nothing, or no other node can help now.
            retry_s = inf if are_replaced(layout, missing) else RETRY_INTERVAL_S
            if not lacking:
                self._settle(state.version, lost, trio.current_time() + retry_s)
            return None
        return layout

    async def _reports(self, links: Links, nodes: Collection[bytes]) -> dict[bytes, NodeReport]:
        """Return the reports of this node and the reachable ones."""
        reports = {self._me: await self._report()}

        async def ask(node: bytes) -> None:
            try:
                status = await links.call(node, NodeStatus(), deadline_s=REPORT_TIMEOUT_S)
                assert isinstance(status, Status)
                reports[node] = msgspec.json.decode(status.body, type=NodeReport)
            except (PeerUnreachable, PeerSilent, PeerRefused, msgspec.DecodeError) as error:
                log.info("node_not_asked", node=node.hex(), reason=str(error))

        async with trio.open_nursery() as nursery:
            for node in nodes:
                if node != self._me:
                    nursery.start_soon(ask, node)
        return reports

    async def _propose(self, state: LayoutState, layout: AppliedLayout) -> None:
        try:
            command = meta.encode(ApplyLayout(state.version, layout))
            await self._router.execute(META_PARTITION, command, grows=False)
        except (Refused, Postponed) as error:
            log.info("copies_not_reassigned", reason=str(error))  # the next check retries
        else:
            lost = [node.hex() for node in layout.named(layout.lost)]
            log.info("copies_reassigned", version=state.version + 1, lost=lost)


def _is_complete(report: NodeReport | None, version: int) -> bool:
    """Return whether a node has all blobs that it should have in this version of the layout, except those
    that nobody has."""
    return (
        report is not None
        and report.layout == version
        and not report.blobs_unchecked
        and report.blobs_wanted <= report.blobs_absent  # nobody could give it the others
    )

"""Decides what a copied data directory means: a copy of the site, or a member that has moved. Notifies
the admins of a copy."""

import math
from typing import Final

import trio

from cluster.members import meta_rows
from cluster.partition.commands import Refused
from cluster.partition.keys import META_PARTITION
from cluster.replication.waiters import Postponed
from cluster.status import NodeReport
from node.features.copies.state import Copies
from node.features.notifications.admin_alerts import AdminAlerts
from node.operations.admin.cluster_admin import ClusterAdmin
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.social.feature_levels import Level
from storage import origin

log = get_logger("node")

RETRY_S: Final = 0.5
REPEAT_S: Final = 60.0  # of the alert; `AdminAlerts` decides who needs it again


async def decide(node: Node) -> None:
    """Return when the site's rows have the verdict."""
    copies = node.get(Copies)
    if not copies.origin.pending:
        return await copies.settle()
    while copies.origin.pending:
        try:
            if node.database.ready:
                await _step(node, copies)
        except (Refused, Postponed) as error:
            log.debug("copy_verdict_postponed", reason=str(error))
        await trio.sleep(RETRY_S)


async def alert_admins(node: Node) -> None:
    """Run until cancelled."""
    copies, database = node.get(Copies), node.database
    while True:
        changed, standing, pause_s = copies.changed, copies.standing(), math.inf
        if standing.copy and not copies.origin.pending:
            pause_s = RETRY_S
            if database.ready and database.level >= Level.VERSION_1_1:  # earlier versions cannot show it
                detail, pause_s = f"{standing.evidence}; {copies.advice}", REPEAT_S
                await node.get(AdminAlerts).tell("site_is_copy", detail, cause=standing.copy)
        with trio.move_on_after(pause_s):
            await changed.wait()
            await database.visible(META_PARTITION)


async def majority_holds_marks(node: Node) -> bool:
    """Return whether the cluster is the original, whatever this node's own mark in the bucket says."""
    voters, members = await _voters(node)
    return 2 * sum(voter.holds_mark for voter in voters) > members


async def _voters(node: Node) -> tuple[list[NodeReport], int]:
    """Return the reports of the reachable members without edge nodes, and the number of all of them."""
    with node.database.read() as rows:
        members = meta_rows.members(rows).keys() - meta_rows.edges(rows) or {node.directory.node_id}
    reports = (await node.get(ClusterAdmin).overview()).reports
    voters = [it for name, it in reports.items() if bytes.fromhex(name) in members and not it.rebuilding]
    return voters, len(members)


async def _step(node: Node, copies: Copies) -> None:
    if copies.origin.pending == origin.ADOPTED:
        return await copies.adopt()
    voters, members = await _voters(node)
    await node.database.require_current(META_PARTITION)  # a voter that knows the verdict has stored it
    if not all(voter.is_copied for voter in voters):
        await copies.settle()
    elif 2 * len(voters) > members and copies.origin.pending:
        await copies.become_copy(copies.origin.pending)

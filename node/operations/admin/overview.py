"""The state of the site at a glance, for admins."""

from functools import partial

import msgspec

from cluster.row_cache.fetcher import NoHolder
from node.features.accounts.waiting_account_commands import count_undecided
from node.features.discovery.index import NotReady
from node.features.discovery.site_index import SiteIndex
from node.features.discovery.site_search import count_people_and_posts
from node.features.moderation.case_commands import count_open
from node.operations.admin.actions import last_backup_ms
from node.operations.admin.cluster_admin import ClusterAdmin
from node.operations.admin.cluster_watch import cluster_findings
from node.operations.admin.findings import find_problems
from node.operations.maintenance.diagnosis import Finding
from node.runtime.node import Node
from node.social.people import rfc3339


class SiteOverview(msgspec.Struct, frozen=True):
    people: int | None  # active accounts; None while the search index is being built
    posts: int | None  # published ones; None likewise
    used_bytes: int  # on this node
    free_bytes: int
    open_cases: int
    applications: int  # that wait for a decision
    last_backup_at: str | None
    findings: tuple[Finding, ...]  # of `heliograph doctor`


async def read_overview(node: Node, viewer: int) -> SiteOverview:
    people: int | None
    posts: int | None
    try:
        counts = await node.get(SiteIndex).gather(partial(count_people_and_posts))
        people, posts = map(sum, zip(*counts, strict=True))
    except (NotReady, NoHolder):
        people = posts = None
    applications = await node.database.with_rows(lambda rows: count_undecided(rows, node.partitions))
    space, of_cluster = node.disk_space, cluster_findings(await node.get(ClusterAdmin).picture())
    with node.database.read() as rows:
        backup_ms = last_backup_ms(rows)
        return SiteOverview(
            people, posts, space.used_bytes, space.disk.free_bytes, count_open(rows, viewer),
            applications, rfc3339(backup_ms) if backup_ms else None,
            (*of_cluster, *find_problems(node, rows)),
        )  # fmt: skip

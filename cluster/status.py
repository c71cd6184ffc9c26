"""The status of the cluster, as `heliograph cluster status` shows it; pure.

Each node sends a report about itself to the others. It fits into one frame, and contains only what the node
knows for certain, such as the groups that it leads and the members that are behind in them. Each node derives
the status from the reports of the nodes that it can reach, so two nodes may show different ones. Unreachable
nodes count as leading no group. What gossip says about a node is a few seconds old, but also known for
unreachable ones.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

import msgspec

from cluster.gossip.messages import Description
from cluster.network_problems import CLOSED, DialError, Pair, connection_problems, mtu_problems
from cluster.network_problems import NAME_LETTERS as NAME_LETTERS
from cluster.network_problems import ClusterProblem as ClusterProblem
from cluster.partition.keys import META_PARTITION
from cluster.raft.ready import RaftStatistics
from cluster.standby_status import SEAL, StandbyStatus

BEHIND_ENTRIES: Final = 256  # a replica is behind if it lacks more; fewer may just be on their way
CLOCK_OFF_MS_MAX: Final = 500  # a node whose clock is further from the median of its peers leads nothing
STARVED_PERCENT: Final = 50  # a node that was paused for more of the last seconds lacks processor time
NAMED_MAX: Final = 8  # partitions named in one sentence
CHECKS_ROUTES_LEVEL: Final = 13  # the feature level from which a node reports `dial_errors`
# Kinds of problems: the second one follows from others, and the third one ends by itself.
NO_MAJORITY, FEW_COPIES, FETCHING = "no_majority", "few_copies", "fetching"


class CacheReport(msgspec.Struct, frozen=True):
    """The cache of photographs that other nodes store. Counted since the start of the node, except the first
    two."""

    bytes: int = 0
    oldest_s: int = 0  # how long the oldest file has been there
    hits: int = 0  # reads from the cache
    misses: int = 0  # reads for which a photograph was fetched
    saved_bytes: int = 0  # that were not fetched again
    fetched_bytes: int = 0


class BucketReport(msgspec.Struct, frozen=True):
    """Counts are since the node's start; backlog and restores are those of the partitions that it leads."""

    url: str = ""
    old_url: str = ""
    after_days: float = 0.0
    backlog: int = 0
    backlog_bytes: int = 0
    is_backlog_growing: bool = False
    restores: int = 0
    missing: int = 0  # objects, at its last comparison of the bucket with the rows
    requests: dict[str, int] = {}  # by method
    errors: dict[str, int] = {}  # by cause
    last_error: str = ""
    last_error_ms: int = 0
    is_failing: bool = False


class NodeReport(msgspec.Struct, frozen=True):
    """A node's report about itself. Times are in ms, ids in hex. Nodes with an older version lack new fields,
    so these need a default."""

    node_id: str
    version: str = ""  # of the program
    level: int = 1  # the feature level that it supports
    boot: int = 0
    leads: tuple[int, ...] = ()  # groups that it leads with a majority of voters reachable
    votes: int = 0  # groups in which it votes, as far as it knows
    learns: int = 0
    behind: dict[str, tuple[int, ...]] = {}  # node → groups led here in which that node is behind
    changing: int = 0  # groups led here whose members differ from the layout
    clock_off_ms: int = 0  # from the median of its peers
    full: str = ""  # why it rejects writes
    disk_free_bytes: int = 0
    used_bytes: int = 0
    blobs_wanted: int = 0  # blobs that it should have but lacks
    blobs_damaged: int = 0  # found since its start
    refused: dict[str, int] = {}  # rejected peer connections, by reason
    serves: str = ""  # URL for clients
    public_url: str = ""  # the one that its operator has set
    up_s: float = 0.0  # since its start, like the next two fields
    cpu_s: float = 0.0  # used by the process in all threads
    applied: int = 0  # commands
    repairing: bool = False  # a repair round is running
    repaired_ms: int = 0  # end of the last repair round, Unix; 0: none since its start
    scrubbing: bool = False  # a scrub round is running
    scrubbed_ms: int = 0
    rebuilding: str = ""  # it is rebuilding damaged shards from other nodes and serves nothing
    shard_damage: str = ""  # records with wrong checksums that cannot be repaired
    shards_repaired: int = 0  # at its start
    disk_warning: str = ""  # what is running out while writes are still accepted
    journal_damage: int = 0  # damaged places in its journal that its start found, without loss of data
    differences: tuple[str, ...] = ()  # replicas that differ, one sentence each
    room_bytes: int = 0  # how many more bytes it accepts
    is_drained: bool = False  # it should give its data away, and has done so
    blobs_unchecked: bool = False  # it joined or started a moment ago, and may lack any number of blobs
    blobs_wanted_bytes: int = 0
    blobs_lacking: int = 0  # of `blobs_wanted`, those with fewer copies than there should be
    blobs_absent: int = 0  # … and those that no reachable node has
    blobs_absent_bytes: int = 0
    received_bytes_s: int = 0  # how fast it receives photographs now
    last_received_bytes_s: int = 0  # the same during the last transfers; 0 if there were none since its start
    layout: int = 0  # version of the applied layout that it uses
    blobs_surplus: int = 0  # blobs that it deletes once all nodes that should store them have them
    blob_bytes: int = 0  # of all stored blobs
    committed: int = 0  # sum of the indexes up to which its partitions are readable
    cache: CacheReport = CacheReport()
    reaches: tuple[str, ...] | None = None  # the nodes to which it can send requests; None: it does not say
    tunnels: dict[str, str] = {}  # node that it cannot reach directly → the node through which it does
    paused_percent: int = 0  # of the last seconds, in which its event loop did not run
    bucket: BucketReport | None = None  # None from an edge node
    absent: tuple[int, ...] = ()  # partitions whose rows it reads from other nodes
    rows_left: int = 0  # partitions whose rows it has yet to receive or to delete
    row_bytes: int = 0
    is_copied: bool = False  # its data directory is, and it has yet to decide whether the whole site is
    holds_mark: bool = False  # it has replaced its mark in the bucket since its start
    dial_errors: dict[str, DialError] = {}  # by node
    mtus: dict[str, int] = {}  # node → size above which packets to or from it are lost
    callers: tuple[str, ...] = ()  # the nodes that have a working link to it


class Seen(msgspec.Struct, frozen=True):
    """A member, as seen from this node."""

    node_id: str
    address: str
    heard: bool  # whether it is reachable
    why: str = ""  # why it is unreachable
    leads: int = 0
    votes: int = 0
    learns: int = 0
    behind: int = 0  # groups in which it is behind, as reported by their leaders
    clock_off_ms: int = 0
    full: str = ""
    disk_free_bytes: int = 0
    used_bytes: int = 0
    blobs_wanted: int = 0
    version: str = ""
    level: int = 0
    journal_damage: int = 0
    replicas_differing: int = 0  # partitions whose replicas differ, as found by this member
    zone: str = ""
    load: int = 0  # used processor time, in percent of a core; from gossip, like the next field
    layout: int = 0  # the version of the layout that it knows
    lag: int = 0  # entries that it has not applied yet, but another node has
    blob_bytes: int = 0  # of its photographs
    edge: bool = False  # it serves readers, but never votes or stores photographs
    cache: CacheReport = CacheReport()
    switched_off: bool = False  # it is unreachable, which is no problem for a drained or an edge node
    standby: bool = False  # an edge node that stores all photographs
    absent: int = 0  # partitions whose rows it reads from other nodes


class CopiesStatus(msgspec.Struct, frozen=True):
    """The copies of photographs on reachable nodes."""

    wanted: int = 0  # of each photograph
    partitions_lacking: int = 0  # partitions whose photographs have fewer
    least: int = 0  # copies of the photographs of one of them
    partitions_unavailable: int = 0  # partitions whose photographs have none


class Picture(msgspec.Struct, frozen=True):
    """The status of the cluster, as seen from one node."""

    cluster_id: str  # empty for a single node
    node_id: str
    alone: bool
    healthy: bool
    writes: str  # "taken" | "stopped" | "stopped in … of … groups"
    nodes: int
    heard: int  # reachable nodes
    groups: int
    groups_without_leader: int
    replicas_behind: int
    changing: int
    words: tuple[str, ...]  # problems, one sentence each
    members: tuple[Seen, ...]
    warnings: tuple[str, ...] = ()  # what needs attention although everything works, one sentence each
    notes: tuple[str, ...] = ()  # what an admin may want to do about the layout, one sentence each
    copies: CopiesStatus = CopiesStatus()
    standbys: tuple[StandbyStatus, ...] = ()
    problems: tuple[ClusterProblem, ...] = ()  # those of `words`, with their kinds


class Overview(msgspec.Struct, frozen=True):
    """The status, and the data from which it was derived."""

    picture: Picture
    reports: dict[str, NodeReport]  # of the reachable nodes
    zones: dict[str, str]  # of the members, in the order in which they joined
    serves: dict[str, str]  # URLs for clients, of nodes that were reachable at least once
    unreachable_s: dict[str, float]  # node → for how long it has been unreachable, where known
    voters: dict[int, tuple[str, ...]]  # of each group, as known to this node
    layout_version: int = 0  # raised by each staged change, each applied layout and each new member


def is_behind(leader: RaftStatistics, node: bytes) -> bool:
    """Return whether a member of a group lacks so many entries that it counts as behind."""
    flow, match, _ = leader.followers[node]
    return flow == "snapshot" or leader.commit - match > BEHIND_ENTRIES


def picture(
    me: str,
    cluster_id: str,
    addresses: Mapping[str, str],
    reports: Mapping[str, NodeReport],
    unreachable: Mapping[str, str],
    groups: Collection[int],
    notes: tuple[str, ...] = (),
    *,
    zones: Mapping[str, str] = {},
    gossip: Mapping[str, Description] = {},
    owners: Iterable[Collection[str]] = (),
    copies: int = 0,
    edges: Collection[str] = (),
    switched_off: Collection[str] = (),
    removed: Collection[str] = (),
    levels: Mapping[str, int] = {},
    standbys: Sequence[StandbyStatus] = (),
) -> Picture:
    """Derive the status. `addresses`: of all members; `reports`: of the reachable ones, including this node;
    `unreachable`: why the others are unreachable; `notes`: about the layout; `gossip`: what is known about
    members by gossip; `owners`: the nodes that should store the photographs of each partition; `copies`: how
    many of them are enough; `edges`: the members that are edge nodes; `switched_off`: the drained ones and
    the edge nodes, which need not be reachable; `removed`: those that the layout removes; `levels`: the
    feature levels with which the members last started. The problems of `standbys` are only warnings."""
    optional = {standby.node_id for standby in standbys}
    leaderless = sorted(set(groups) - set(leaders(reports)))
    reached = {node for report in reports.values() for node in report.reaches or () if node in edges}
    switched_off = set(switched_off).difference(reports, reached, removed) | optional.difference(reports)
    behind = {node: count for node, count in _behind(reports).items() if node not in switched_off}
    lag = _lag(reports, gossip)
    members = tuple(
        msgspec.structs.replace(
            _seen(node, addresses[node], reports.get(node), unreachable.get(node, ""), behind.get(node, 0)),
            zone=zones.get(node, ""),
            load=gossip[node].load if node in gossip else 0,
            layout=gossip[node].layout if node in gossip else 0,
            lag=lag.get(node, 0),
            edge=node in edges,
            switched_off=node in switched_off,
            standby=node in optional,
        )
        for node in sorted(addresses)
    )
    stored = copies_status(owners, reports, copies)
    changing = sum(report.changing for report in reports.values())
    behind = {node: count for node, count in behind.items() if node not in optional}
    of_nodes = {seen.node_id: _problems(seen, reports[seen.node_id]) for seen in members if seen.heard}
    network = _network_problems(reports, addresses, without=optional | switched_off)
    closed = {found.nodes[0] for found in network if found.kind == CLOSED}
    unreadable = _row_problems(reports.values())
    problems = (
        *_group_problems(leaderless, len(groups), reports, addresses, can_read=not unreadable),
        *(
            _absence(member, reports, is_removed=member.node_id in removed, has_leaders=not leaderless)
            for member in members
            if not member.heard and not member.switched_off and member.node_id not in closed
        ),
        *(found for node in of_nodes if node not in optional for found in of_nodes[node]),
        *network,
        *unreadable,
        *_copy_problems(stored),
        *_replica_problems(reports.values()),
    )
    words = tuple(found.text for found in problems)
    healthy = not words and not changing and not any(behind.values())
    return Picture(
        cluster_id=cluster_id,
        node_id=me,
        alone=not cluster_id,
        healthy=healthy,
        writes=_writes(len(set(groups) - _writable(me, reports)), len(groups)),
        nodes=len(addresses),
        heard=len(reports),
        groups=len(groups),
        groups_without_leader=len(leaderless),
        replicas_behind=sum(behind.values()),
        changing=changing,
        words=words,
        members=members,
        warnings=(
            *(warning for node in sorted(reports) for warning in _warnings(reports[node])),
            *(_absent_edge(member) for member in members if member.switched_off and member.edge),
            *(found.text for node in of_nodes if node in optional for found in of_nodes[node]),
            *(found.text for found in _network_problems(reports, addresses) if found not in network),
            *(standby.describe() for standby in standbys if standby.is_behind),
            *(f"{one.describe_secret()}: run `{SEAL}`" for one in standbys if not one.has_passphrase),
        ),
        notes=(
            *notes,
            *(standby.describe() for standby in standbys if not standby.is_behind),
            *_drain_notes(members, reports),
            *_version_notes(members, levels),
        ),
        copies=stored,
        standbys=tuple(standbys),
        problems=problems,
    )


def leaders(reports: Mapping[str, NodeReport]) -> dict[int, str]:
    """Return the leader of each group. Two nodes may report the same group, if one does not know yet that it
    was replaced. Then either of them is returned."""
    return {partition: node for node, report in reports.items() for partition in report.leads}


def lagging(reports: Mapping[str, NodeReport]) -> dict[int, set[str]]:
    """Return the nodes that are behind, for each group that has any."""
    nodes_by_partition: dict[int, set[str]] = {}
    for report in reports.values():
        for node, partitions in report.behind.items():
            for partition in partitions:
                nodes_by_partition.setdefault(partition, set()).add(node)
    return nodes_by_partition


def name_partitions(partitions: Sequence[int]) -> str:
    """List the partitions for a sentence; only the first ones, if there are many."""
    named = ["meta" if number == META_PARTITION else str(number) for number in partitions[:NAMED_MAX]]
    return ", ".join([*named, "…"] if len(partitions) > NAMED_MAX else named)


def _behind(reports: Mapping[str, NodeReport]) -> dict[str, int]:
    """Return the number of groups in which each node is behind."""
    counts: dict[str, int] = {}
    for report in reports.values():
        for node, partitions in report.behind.items():
            counts[node] = counts.get(node, 0) + len(partitions)
    return counts


def _lag(reports: Mapping[str, NodeReport], gossip: Mapping[str, Description]) -> dict[str, int]:
    """Return how many entries each node lacks that another one has applied. Older versions do not report
    them."""
    applied = {node: known.committed for node, known in gossip.items()}
    applied |= {node: report.committed for node, report in reports.items() if report.committed}
    newest = max(applied.values(), default=0)
    return {node: newest - count for node, count in applied.items() if count}


def copies_status(owners: Iterable[Collection[str]], reachable: Collection[str], copies: int) -> CopiesStatus:
    """Count the reachable nodes that should store the photographs of each partition."""
    lacking = [
        count
        for nodes in owners
        if (count := sum(node in reachable for node in nodes)) < min(copies, len(nodes))
    ]
    return CopiesStatus(copies, len(lacking), min(lacking, default=0), lacking.count(0))


def _row_problems(reports: Iterable[NodeReport]) -> list[ClusterProblem]:
    absent = [set(report.absent) for report in reports if not report.rebuilding]
    if not (lost := sorted(set.intersection(*absent) if absent else ())):
        return []
    words = (
        f"no reachable node has the rows of {_count(len(lost), 'partition')} ({name_partitions(lost)}), so "
        "requests that read them fail. Start the missing nodes"
    )
    return [ClusterProblem("no_rows", (), words)]


def _replica_problems(reports: Iterable[NodeReport]) -> list[ClusterProblem]:
    differences = sorted({words for report in reports for words in report.differences})
    return [ClusterProblem("replicas_differ", (), words) for words in differences]


def _copy_problems(copies: CopiesStatus) -> list[ClusterProblem]:
    if not copies.partitions_lacking:
        return []
    if count := copies.partitions_unavailable:
        partitions = _count(count, "partition")
        words = f"photographs of {partitions} are unavailable, because no node that stores them is reachable"
        return [ClusterProblem("no_copies", (), f"{words}. Start these nodes again")]
    partitions = _count(copies.partitions_lacking, "partition")
    words = f"photographs of {partitions} have too few reachable copies: {copies.least} of {copies.wanted}"
    return [ClusterProblem(FEW_COPIES, (), words)]


def _version_notes(members: Sequence[Seen], levels: Mapping[str, int]) -> list[str]:
    """Programs with the same version number can differ in their feature level. An unreachable node with a low
    one holds back new features too."""
    newest = max((member.level for member in members), default=0)
    nodes: dict[tuple[int, str], list[str]] = {}
    for member in members:
        if member.version:
            nodes.setdefault((member.level, member.version), []).append(member.node_id)
        elif not member.heard and (level := levels.get(member.node_id, newest)) < newest:
            nodes.setdefault((level, "an older one"), []).append(member.node_id)
    if len(nodes) < 2:
        return []
    shown = "; ".join(
        f"{version} (feature level {level}) on {_name_nodes(running)}"
        for (level, version), running in sorted(nodes.items())
    )
    return [f"the nodes run different versions: {shown}. Upgrade them all to use everything that is new"]


def _seen(node: str, address: str, report: NodeReport | None, why: str, behind: int) -> Seen:
    if report is None:
        return Seen(node, address, heard=False, why=why or "it does not respond", behind=behind)
    return Seen(
        node_id=node,
        address=address,
        heard=True,
        leads=len(report.leads),
        votes=report.votes,
        learns=report.learns,
        behind=behind,
        clock_off_ms=report.clock_off_ms,
        full=report.full,
        disk_free_bytes=report.disk_free_bytes,
        used_bytes=report.used_bytes,
        blobs_wanted=report.blobs_wanted,
        version=report.version,
        level=report.level,
        journal_damage=report.journal_damage,
        replicas_differing=len(report.differences),
        blob_bytes=report.blob_bytes,
        cache=report.cache,
        absent=len(report.absent),
    )


def _writable(me: str, reports: Mapping[str, NodeReport]) -> set[int]:
    """Return the groups whose leaders can send their logs to this node, without which its writes fail. A node
    that gets nothing from the others does not learn that they have replaced it as a leader."""
    beyond = (
        it for node, it in reports.items() if node != me and it.reaches is not None and me not in it.reaches
    )
    return leaders(reports).keys() - {number for report in beyond for number in report.leads}


def _writes(stopped: int, groups: int) -> str:
    if not stopped:
        return "taken"
    return "stopped" if stopped == groups else f"stopped in {stopped} of {groups} groups"


def _group_problems(
    leaderless: list[int],
    groups: int,
    reports: Mapping[str, NodeReport],
    nodes: Collection[str],
    *,
    can_read: bool,
) -> list[ClusterProblem]:
    if not leaderless:
        return []
    count = len(leaderless)
    if count == groups:
        words = "no group has a reachable leader"
    else:
        named = name_partitions(leaderless)
        words = f"{count} group{'s have' if count > 1 else ' has'} no reachable leader ({named})"
    words += (
        ". Writes to them are paused until a majority of voters is back" + "; reads still work" * can_read
    )
    if len(reports) < len(nodes):
        words += f". {len(nodes) - len(reports)} of {len(nodes)} nodes are unreachable"
    in_contact = {node for it in reports.values() for node in (it.node_id, *(it.reaches or ()), *it.callers)}
    if not in_contact.issuperset(nodes):
        words += ". If they are lost forever, `heliograph cluster recover` shows what the others can save"
    return [ClusterProblem(NO_MAJORITY, (), words)]


def _name(member: Seen) -> str:
    name = f"node {member.node_id[:NAME_LETTERS]}"
    return f"{name} ({member.address})" if member.address else name  # a single node has no address


def _name_nodes(nodes: Sequence[str]) -> str:
    named = [node[:NAME_LETTERS] for node in nodes[:NAMED_MAX]] + ["…"] * (len(nodes) > NAMED_MAX)
    return f"node{'s' * (len(nodes) > 1)} {', '.join(named)}"


def _absence(
    member: Seen, reports: Mapping[str, NodeReport], *, is_removed: bool, has_leaders: bool
) -> ClusterProblem:
    """Describe an unreachable node, and say what to do."""
    words = f"{_name(member)} is unreachable: {member.why}"
    revoke = f"`heliograph cluster revoke {member.node_id[:NAME_LETTERS]}`"
    reaching = sorted(
        node for node, it in reports.items() if member.node_id in (*(it.reaches or ()), *it.callers)
    )
    if reaching:
        words += f". It still has contact with {_name_nodes(reaching)}: check its network and its load"
    elif is_removed:
        words += f". It is removed once the others have all its data; {revoke} does not wait for that"
    elif has_leaders:
        words += f". Start it, or run {revoke} if it is lost forever"
    else:
        words += ". Start it, or set cluster.peers if its address has changed"
    return ClusterProblem("unreachable", (member.node_id,), words)


def _absent_edge(member: Seen) -> str:
    kind = "standby" if member.standby else "edge"
    return (
        f"{kind} {_name(member)} is unreachable: {member.why}. No other node depends on it. Start it, or run "
        f"`heliograph cluster revoke {member.node_id[:NAME_LETTERS]}` if it is lost forever"
    )


def broken_links(reports: Mapping[str, NodeReport]) -> dict[tuple[str, str], str]:
    """Return the pairs of running nodes without a direct connection, each with the node through which they
    communicate; empty if there is none."""
    broken: dict[tuple[str, str], str] = {}
    for node, report in reports.items():
        for other in reports.keys() - {node}:
            pair = (min(node, other), max(node, other))
            if report.reaches is not None and other not in report.reaches:
                broken[pair] = ""
            elif other in report.tunnels:
                broken.setdefault(pair, report.tunnels[other])
    return dict(sorted(broken.items()))


def _network_problems(
    reports: Mapping[str, NodeReport], addresses: Mapping[str, str], without: Collection[str] = ()
) -> list[ClusterProblem]:
    """A node runs if it reports, or has a link to one that does."""
    reports = {node: report for node, report in reports.items() if node not in without}
    callers = {node for report in reports.values() for node in report.callers}
    running = callers.union(reports).difference(without)
    errors: dict[Pair, DialError] = {}
    mtus: dict[Pair, int] = {}
    for node, report in reports.items():
        errors |= {(node, other): error for other, error in report.dial_errors.items() if other in running}
        mtus |= {(node, other): mtu for other, mtu in report.mtus.items() if other in running}
        if report.level < CHECKS_ROUTES_LEVEL and report.reaches is not None:
            errors |= {
                (node, other): DialError(addresses.get(other, ""), "there is no link")
                for other in reports.keys() - {node, *report.reaches}
                if node in (reports[other].reaches or ()) and reports[other].level >= CHECKS_ROUTES_LEVEL
            }
    return [*connection_problems(reports, running, errors, broken_links(reports)), *mtu_problems(mtus)]


def _problems(member: Seen, report: NodeReport) -> list[ClusterProblem]:
    words = {}  # by kind
    if report.rebuilding:
        words["rebuilding"] = f"serves nothing until a damaged shard is rebuilt: {report.rebuilding}"
    if report.shard_damage:
        words["damage"] = f"has damaged data: {report.shard_damage}. Restore a backup, and check its disk"
    if member.full:
        words["full"] = f"rejects writes: {member.full}"
    if abs(member.clock_off_ms) > CLOCK_OFF_MS_MAX:
        words["clock"] = (
            f"has a wrong clock, {member.clock_off_ms:+d} ms from the median of its peers, "
            "and leads nothing. Correct its time"
        )
    if report.blobs_absent:
        words["lacks_photos"] = (
            f"lacks {_count(report.blobs_absent, 'blob')} that no reachable node has. Start the "
            "missing nodes, or restore them with `heliograph backup restore-photos`"
        )
    if report.blobs_wanted > report.blobs_absent:
        words[FETCHING] = f"is fetching {_count(report.blobs_wanted - report.blobs_absent, 'missing blob')}"
    elif report.blobs_unchecked:
        words[FETCHING] = "is still checking which blobs it lacks, and fetching them"
    if report.blobs_damaged:
        blobs = _count(report.blobs_damaged, "damaged blob")
        words["damaged_photos"] = f"found {blobs} since its start. Check its disk"
    return [
        ClusterProblem(kind, (member.node_id,), f"{_name(member)} {word}") for kind, word in words.items()
    ]


def _warnings(report: NodeReport) -> list[str]:
    name = f"node {report.node_id[:NAME_LETTERS]}"
    warnings = []
    if report.paused_percent >= STARVED_PERCENT:
        warnings.append(
            f"{name} is short of processor time: it was paused for {report.paused_percent} % of the last "
            "seconds. Reduce the load on its machine"
        )
    if report.disk_warning:
        warnings.append(f"{name} is running out of space: {report.disk_warning}")
    if report.shards_repaired:
        shards = _count(report.shards_repaired, "damaged shard")
        warnings.append(f"{name} repaired {shards} at its start. Check its disk")
    if report.journal_damage:
        places = _count(report.journal_damage, "damaged place")
        warnings.append(
            f"{name} found {places} in its journal at its start, and lost nothing. Check its disk"
        )
    return warnings


def _drain_notes(members: Sequence[Seen], reports: Mapping[str, NodeReport]) -> list[str]:
    words = "is drained: it stores nothing that others lack, and can be switched off"
    off = [member for member in members if member.switched_off and not member.edge]
    return [
        *(f"node {node[:NAME_LETTERS]} {words}" for node in sorted(reports) if reports[node].is_drained),
        *(f"{_name(member)} is drained and switched off" for member in off),
    ]


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'s' if number != 1 else ''}"

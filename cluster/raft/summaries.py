"""Describes a core for those who do not run it: status pages, the rebalancer and recovery."""

from cluster.raft.core import Raft
from cluster.raft.ready import LogSummary, RaftStatistics


def statistics_of(raft: Raft) -> RaftStatistics:
    log = raft.log
    return RaftStatistics(
        role=raft.role.value,
        term=raft.term,
        leader=raft.leader,
        quiet=raft.quiet,
        last=log.last,
        synced=log.synced,
        commit=raft.commit,
        applied=raft.applied_index,
        base=log.base,
        window_entries=log.last + 1 - log.window_first,
        window_bytes=log.window_bytes,
        followers={node: (one.flow.value, one.match, one.next) for node, one in raft.progress.items()},
    )


def log_summary_of(raft: Raft) -> LogSummary:
    terms: list[tuple[int, int]] = []
    first, last = raft.commit, raft.log.last
    while first <= last:
        term, end = raft.log.run_end(first, last)
        terms.append((first, term))
        first = end + 1
    return LogSummary(raft.group, raft.term, raft.commit, last, tuple(terms), raft.configuration.voters)

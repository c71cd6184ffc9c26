"""The numbers that an engine reports."""

from collections.abc import Mapping, Sequence

import msgspec

from cluster.raft.ready import LeaderStatus
from cluster.raft.roles import Role
from cluster.replication.apply_thread import ApplyThread
from cluster.replication.leader_tasks import LeaderTasks
from cluster.replication.raft_counts import RaftCounts
from cluster.replication.raft_thread import RaftThread
from storage.journal import Journal, JournalStatistics
from storage.shard import Shard, ShardStatistics


class EngineStatistics(msgspec.Struct, frozen=True):
    proposals: int  # in progress
    journal: JournalStatistics
    journal_batches: int
    journal_entries: int
    shards: tuple[ShardStatistics, ...]
    applied: int
    commits: int
    commit_seconds: float
    messages_queued: int
    messages_repeated: int
    work: int  # partitions with unfinished work
    dead_letters: int
    led: int  # groups that this node leads
    leaderless: int  # groups without a known leader
    frames_dropped: int
    bad_frames: int
    raft: RaftCounts


def gather(
    journal: Journal,
    shards: Sequence[Shard],
    raft_thread: RaftThread,
    threads: Sequence[ApplyThread],
    leader_tasks: LeaderTasks,
    statuses: Sequence[LeaderStatus],
    proposals: int,
    dead_letters: Mapping[int, int],
    bad_frames: int,
) -> EngineStatistics:
    relay = leader_tasks.outbox_relay
    return EngineStatistics(
        proposals=proposals,
        journal=journal.statistics(),
        journal_batches=raft_thread.batches,
        journal_entries=raft_thread.entries,
        shards=tuple(shard.statistics() for shard in shards),
        applied=sum(thread.applied for thread in threads),
        commits=sum(thread.commits for thread in threads),
        commit_seconds=sum(thread.commit_seconds for thread in threads),
        messages_queued=relay.queued,
        messages_repeated=relay.repeated,
        work=leader_tasks.working,
        dead_letters=sum(dead_letters.values()),
        led=sum(status.role is Role.LEADER for status in statuses),
        leaderless=sum(status.leader is None for status in statuses),
        frames_dropped=raft_thread.frames_dropped,
        bad_frames=bad_frames,
        raft=raft_thread.counts,
    )

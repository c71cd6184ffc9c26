"""Counts what the Raft cores of a node have done since its start; pure."""

import msgspec

from cluster.raft.roles import Role
from cluster.replication.multiraft import Batch


class RaftCounts(msgspec.Struct):
    messages: int = 0  # sent; a node's heartbeat is not counted
    election_timeouts: int = 0  # pre-votes that followers have begun
    elections_won: int = 0  # including transfers

    def add(self, batch: Batch) -> None:
        self.messages += len(batch.messages)
        for change in batch.leader_changes:
            self.election_timeouts += change.status.role is Role.PRE_CANDIDATE
            self.elections_won += change.status.role is Role.LEADER

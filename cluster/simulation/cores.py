"""The production code that a simulated node runs. `cluster.simulation.build` adds the simulated parts."""

from collections.abc import Callable

import msgspec

from cluster.blob_replication.copies import Copies
from cluster.blob_replication.surplus_rules import SurplusRules
from cluster.partition.apply import Partition
from cluster.raft.core import Raft
from cluster.raft.messages import Configuration
from cluster.raft.ready import RaftSettings
from cluster.raft.term_views import TermView, read_index_of
from cluster.replication import multiraft
from cluster.replication.log_recovery import LogRecovery
from cluster.replication.multiraft import (
    MultiRaft,
    Proposal,
    Question,
)
from cluster.row_cache.copies import Copies as RowCopies
from cluster.row_cache.history import History as RowHistory
from cluster.row_cache.reading import Reading
from cluster.snapshots.state_stream import state_pieces
from storage.rows import Reader

# Windows and messages are small, so that followers also need entries from the journal, and snapshots.
SETTINGS = msgspec.structs.replace(
    multiraft.SETTINGS,
    append_entries=16,
    append_bytes=4 << 10,
    inflight_messages=8,
    window_bytes=2 << 10,
    promote_lag=16,
)


def whole_state(rows: Reader, partition: int, founder: Configuration) -> list[bytes]:
    return list(state_pieces(rows, partition, founder))


class Cores(msgspec.Struct, frozen=True, kw_only=True):
    groups: type[MultiRaft] = MultiRaft
    raft: type[Raft] = Raft
    read_index_of: Callable[[TermView, TermView], int] = read_index_of
    partition: type[Partition] = Partition
    proposal: type[Proposal] = Proposal
    question: type[Question] = Question
    state: Callable[[Reader, int, Configuration], list[bytes]] = whole_state
    log_recovery: type[LogRecovery] = LogRecovery
    surplus_rules: type[SurplusRules] = SurplusRules
    copies: type[Copies] = Copies
    settings: RaftSettings = SETTINGS
    row_history: type[RowHistory] = RowHistory
    row_copies: type[RowCopies] = RowCopies
    reading: type[Reading] = Reading

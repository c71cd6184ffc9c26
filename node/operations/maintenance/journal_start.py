"""Opens the journal of a node, and decides whether damaged records can be skipped.

They can if the shards have applied everything up to the journal's last saved position, and the damage is
before it (`storage.journal_state`). Otherwise the node would forget entries that it has acknowledged, or its
votes.
"""

from collections.abc import Sequence

from cluster.partition.keys import HEADS, HEADS_PARTITION
from node.membership import join_state
from node.runtime.logs import get_logger
from storage import journal_state, presence
from storage.directory import DataDirectory
from storage.journal import Journal, JournalDamaged
from storage.shard import Shard

log = get_logger("node")


def open_journal(directory: DataDirectory, shards: Sequence[Shard], segment_bytes: int) -> Journal:
    """Open the journal. Raises JournalDamaged, and the exceptions of `Journal.open`."""
    applied: dict[int, int] = {}
    for shard in shards:
        with shard.reading() as rows:
            applied |= {key.of: head.applied for key, head in HEADS.scan(rows, HEADS_PARTITION)}
    state = journal_state.load(directory.path)
    is_applied = state is not None and all(
        applied.get(group_log.partition, 0) >= group_log.last for group_log in state.logs
    )
    is_dispensable = state is not None and state.is_closed and is_applied
    if applied and not is_dispensable and join_state.has_cluster(directory):
        _check_exists(directory)
    journal = Journal.open(directory.journal, segment_bytes=segment_bytes, state=state, is_applied=is_applied)
    if journal.repaired_bits:
        log.warning("journal_repaired", bits=journal.repaired_bits)
    for damage in journal.skipped:
        log.error(
            "journal_damaged", finding=damage, consequence="none: the shards have applied these records"
        )
    return journal


def _check_exists(directory: DataDirectory) -> None:
    """Raise JournalDamaged if there is no journal. Without it, a member would forget its votes, and could
    vote twice in a term. (A restored backup has none, but it does not belong to a member.)"""
    if not presence.has_match(directory.journal, "*.log"):
        raise JournalDamaged(
            f"{directory.journal} is empty, but the shards have data: the votes of this node and the writes "
            "that it has acknowledged are lost. Revoke it, and let it join again with an empty directory"
        )

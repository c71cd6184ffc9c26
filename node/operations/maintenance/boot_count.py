"""Restores the number of starts (`boots`) after its file was lost, or was restored with an old number.

The meta group's rows contain the number of the last registered start. Restoring the file from them is as safe
as the file itself: the rows of an old copy are as old as the copy, and the other members reject a node whose
number is not higher than the one that they know.
"""

from contextlib import ExitStack, closing
from pathlib import Path
from typing import Final

from cluster.members import meta_rows
from cluster.partition.keys import META_PARTITION
from node.membership import join_state
from node.runtime.logs import get_logger
from storage.directory import DataDirectory, DirectoryDamaged, has_identity
from storage.rows import Reader
from storage.shard import Shard

log = get_logger("node")

COMMAND: Final = "heliograph node reset-boots"
SINGLE_SKIPPED: Final = 100  # starts of a single node that its journal may have, but its rows do not yet


class NotAlone(Exception):
    """The node belongs to a cluster. Its other members decide whether the directory is a copy."""


def recover(directory: DataDirectory, rows: Reader) -> None:
    """Restore the number from `rows`, and count this start. Raises OSError."""
    known = meta_rows.member(rows, directory.node_id)
    if known is None:
        directory.restore_boots(0)
        return
    directory.restore_boots(known.boot + (0 if join_state.has_cluster(directory) else SINGLE_SKIPPED))
    log.warning("boots_recovered", boot=directory.boots, path=str(directory.path))


def reset(data: Path) -> int:
    """Make a stopped single node start again although its directory was restored from a copy. Return the new
    number. Raises NotAlone, and the exceptions of opening a data directory and its shards."""
    if not has_identity(data):
        raise DirectoryDamaged(f"{data} is not a data directory: it has no node.json")
    with DataDirectory.open(data, now=0, boot=False) as directory, ExitStack() as opened:
        if join_state.has_cluster(directory):
            raise NotAlone(
                f"{data} belongs to a member of a cluster. If the others reject it as a copy, revoke it "
                "there (`heliograph cluster revoke`) and let it join with an empty directory"
            )
        number = META_PARTITION & (directory.identity.shard_count - 1)
        shard = opened.enter_context(closing(Shard(directory.shards / f"{number:02}")))
        with shard.reading() as rows:
            recover(directory, rows)
        return directory.boots

"""`heliograph node drop-journal`: makes a single node start again although its journal is damaged.

The shards have all writes that were applied, which usually takes a fraction of a second. So at most the
writes of the last moments before the node stopped are lost. The journal's files are moved to `quarantine/`,
not deleted.
"""

from contextlib import ExitStack, closing
from pathlib import Path
from typing import Final

import msgspec

from cluster.partition.keys import HEADS, HEADS_PARTITION
from node.membership import join_state
from storage import journal_state, presence
from storage.directory import DataDirectory, DirectoryDamaged, has_identity, sync_directory
from storage.shard import Shard, check_shards_exist
from storage.system_entries import contents

COMMAND: Final = "heliograph node drop-journal"


class NotAlone(Exception):
    """The node belongs to a cluster. Only its journal has its votes and all entries that it has
    acknowledged."""


class Dropped(msgspec.Struct, frozen=True):
    applied: int  # number of commands that the shards have applied
    files: int
    put_aside: str  # the folder with the journal's files


def drop_journal(data: Path) -> Dropped:
    """Move the journal out of the way. Raises NotAlone, and the exceptions of opening a data directory and
    its shards."""
    if not has_identity(data):
        raise DirectoryDamaged(f"{data} is not a data directory: it has no node.json")
    with DataDirectory.open(data, now=0, boot=False) as directory, ExitStack() as opened:
        if join_state.has_cluster(directory):
            raise NotAlone(
                f"{data} belongs to a member of a cluster, which must not lose acknowledged writes. "
                "Revoke it (`heliograph cluster revoke`) and let it join with an empty directory"
            )
        paths = [directory.shards / f"{number:02}" for number in range(directory.identity.shard_count)]
        check_shards_exist(paths, directory.journal)
        applied = 0
        for path in paths:
            with opened.enter_context(closing(Shard(path))).reading() as rows:
                applied += sum(head.applied for _, head in HEADS.scan(rows, HEADS_PARTITION))
        number = 1
        while presence.exists(aside := directory.quarantine / f"journal-{number}"):
            number += 1
        aside.mkdir(mode=0o700)
        journal_state.remove(directory.path)
        files = contents(directory.journal)
        for file in files:
            file.rename(aside / file.name)
        for folder in (aside, directory.quarantine, directory.journal):
            sync_directory(folder)
        return Dropped(applied, len(files), str(aside))

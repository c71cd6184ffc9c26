"""Opens the journal and the shards of a data directory, and creates the engine that replicates them."""

from contextlib import ExitStack, closing

from cluster.members import meta_rows
from cluster.members.meta import MetaMachine
from cluster.partition.apply import StateMachine
from cluster.partition.keys import META_PARTITION
from cluster.replication.applier import ApplySettings
from cluster.replication.engine import Engine
from cluster.snapshots.spool import FOLDER, finish_installs
from node.features.state_machine import social_machine
from node.membership import join_state
from node.operations.maintenance import boot_count
from node.operations.maintenance.journal_start import open_journal
from node.runtime import cluster_secret
from node.runtime.key_files import protect
from node.runtime.logs import get_logger
from node.runtime.settings import Settings
from storage.directory import DataDirectory
from storage.shard import Shard, Snapshot, check_shards_exist

log = get_logger("node")


def open_engine(directory: DataDirectory, settings: Settings) -> tuple[Engine, list[Shard], ExitStack]:
    """Returns the engine, the shards, and the stack that closes the shards and the journal."""
    with ExitStack() as opened:
        shards = _open_shards(directory, settings, opened)
        protect(directory.keys)
        with Snapshot(shards) as rows:
            cluster_secret.load(directory, rows)
            if directory.boots_missing:
                boot_count.recover(directory, rows)
        engine = _recover(directory, settings, shards, opened)
        return engine, shards, opened.pop_all()


def _open_shards(directory: DataDirectory, settings: Settings, opened: ExitStack) -> list[Shard]:
    paths = [directory.shards / f"{number:02}" for number in range(directory.identity.shard_count)]
    check_shards_exist(paths, directory.journal)
    shards = [
        opened.enter_context(closing(Shard(path, map_bytes=settings.storage.map_bytes, checks_reads=True)))
        for path in paths
    ]
    for partition in finish_installs(shards, directory.staging / FOLDER):
        log.info("snapshot installed", partition=partition)
    return shards


def _recover(directory: DataDirectory, settings: Settings, shards: list[Shard], opened: ExitStack) -> Engine:
    """Create the engine and apply the entries of the journal that the shards lack."""
    machine = social_machine()
    machines: dict[int, StateMachine] = dict.fromkeys(range(directory.identity.partition_count), machine)
    machines[META_PARTITION] = MetaMachine()
    writer = ApplySettings(settings.storage.commit_delay_ms, settings.storage.commit_rows)
    journal = opened.enter_context(closing(open_journal(directory, shards, settings.storage.segment_bytes)))
    engine = Engine(
        journal,
        shards,
        machines,
        writer,
        me=directory.node_id,
        boot=directory.boots,
        founder=join_state.is_founder(directory),
    )
    entries = engine.recover()
    with shards[META_PARTITION & (len(shards) - 1)].reading() as rows:
        engine.level = meta_rows.usable_level(rows)
    log.info("recovered", entries=entries, boot=directory.boots)
    return engine

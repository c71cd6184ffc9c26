"""`heliograph cluster recover`: gives `cluster.members.recovery` the state machines of this application."""

from pathlib import Path
from typing import Final

import msgspec
import trio

from cluster.members import recovery
from cluster.members.meta import MetaMachine
from cluster.members.recovery import OtherMember, Progress, RecoveryPlan, RecoveryResult
from cluster.partition.apply import StateMachine
from cluster.partition.keys import META_PARTITION
from cluster.peers.join import responds
from node.features.state_machine import social_machine
from node.social.blob_references import referenced
from storage.blobs import Blobs
from storage.shard import Snapshot

FILES_AT_ONCE: Final = 10_000

__all__ = ["RecoveryPlan", "RecoveryResult", "plan", "recover", "running_members"]


def plan(data: Path) -> RecoveryPlan:
    """Report what a recovery from the stopped node on `data` would do, and how many files it would lose.
    Raises the errors of `recover`."""
    planned = recovery.plan(data)
    files = lacking = 0
    with recovery.open_stores(data) as (directory, shards, _), Snapshot(shards) as rows:
        store = Blobs(directory.blobs, directory.staging, directory.quarantine, reads_only=True)
        for partition in range(directory.identity.partition_count):
            beyond = b""
            while digests := [digest for digest, _ in referenced(rows, partition, beyond, FILES_AT_ONCE)]:
                beyond = digests[-1]
                files += len(digests)
                lacking += store.indexes(digests).count(0)
    return msgspec.structs.replace(planned, files=files, files_lacking=lacking)


def running_members(planned: RecoveryPlan) -> list[str]:
    """Return the other members at whose address a node responds."""
    running: list[str] = []

    async def probe(member: OtherMember) -> None:
        if member.address and await responds(member.address):
            running.append(member.node)

    async def probe_all() -> None:
        async with trio.open_nursery() as nursery:
            for member in planned.others:
                nursery.start_soon(probe, member)

    trio.run(probe_all)
    return sorted(running)


def recover(data: Path, *, now: float, report: Progress) -> RecoveryResult:
    """Make the stopped node on `data` the only member of its cluster. `now` is Unix time in seconds; `report`
    receives the progress. Raises DirectoryInUse if the node is running, and the exceptions of a start with
    damaged data."""
    return recovery.recover(data, _machines, now=now, report=report)


def _machines(partition_count: int) -> dict[int, StateMachine]:
    machines: dict[int, StateMachine] = dict.fromkeys(range(partition_count), social_machine())
    machines[META_PARTITION] = MetaMachine()
    return machines

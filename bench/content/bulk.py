"""Executes many commands quickly, with the replication engine of a node, to generate data.

The data consist only of what the state machine writes for real commands.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

import msgspec
import trio

from cluster.clock import now_ms
from cluster.members.meta import MetaMachine
from cluster.partition.apply import Applied, StateMachine
from cluster.partition.commands import FEATURE_LEVEL, Accepted, Execute
from cluster.partition.keys import META_PARTITION
from cluster.replication.applier import ApplySettings
from cluster.replication.engine import Engine
from node.features.state_machine import social_machine
from node.social.state_machine import encode
from storage.directory import DataDirectory
from storage.journal import Journal
from storage.shard import Shard

CONCURRENT_COMMANDS_MAX: Final = 3000
MESSAGES_QUEUED_MAX: Final = 40_000
# Rows go to random pages, so fewer and larger commits write fewer pages. The journal is synced as usual.
BULK_SETTINGS: Final = ApplySettings(commit_delay_ms=2000, commit_rows=200_000)


class Bulk:
    """Proposes commands. Their results are passed to callbacks, in any order."""

    def __init__(self, engine: Engine) -> None:
        self.engine = engine
        self.commands = 0
        self._pending = 0
        self._space = trio.Event()

    async def propose(
        self, partition: int, command: msgspec.Struct, on_result: Callable[[bytes], None] | None, now: int
    ) -> None:
        """Propose a command with the time `now` (ms). Waits while too many commands are pending."""
        self.commands += 1
        identity = self.commands.to_bytes(16, "big")
        execute = Execute(now, FEATURE_LEVEL, identity, 0, identity, b"", encode(command))
        relay = self.engine.leader_tasks.outbox_relay
        while self._pending >= CONCURRENT_COMMANDS_MAX or relay.queued > MESSAGES_QUEUED_MAX:
            self._space = trio.Event()
            await self._space.wait()
        self._pending += 1

        def on_applied(applied: Applied) -> None:
            self._pending -= 1
            self._space.set()
            if not isinstance(applied.outcome, Accepted):
                raise RuntimeError(f"{command}: {applied.outcome}")
            if on_result is not None:
                on_result(applied.outcome.result)

        self.engine.submit(partition, execute, on_applied)

    async def drain(self) -> None:
        """Wait until all commands are applied and all messages are delivered."""
        await self.engine.at_rest()
        dead = self.engine.dead_letters()
        if dead:
            raise RuntimeError(f"dead letters by partition: {dead}")


@asynccontextmanager
async def open_engine(directory: DataDirectory) -> AsyncIterator[Engine]:
    """Run the replication engine of a data directory, without the rest of a node."""
    identity = directory.identity
    machine = social_machine()
    machines: dict[int, StateMachine] = dict.fromkeys(range(identity.partition_count), machine)
    machines[META_PARTITION] = MetaMachine()
    shards = [Shard(directory.shards / f"{number:02}") for number in range(identity.shard_count)]
    journal = Journal.open(directory.journal)
    engine = Engine(journal, shards, machines, BULK_SETTINGS, me=directory.node_id, boot=directory.boots)
    engine.recover()
    try:
        async with trio.open_nursery() as nursery:
            await nursery.start(engine.run)
            yield engine
            nursery.cancel_scope.cancel()
    finally:
        journal.close()
        for shard in shards:
            shard.close()


def open_directory(path: Path) -> DataDirectory:
    return DataDirectory.open(path, now=now_ms() / 1000)

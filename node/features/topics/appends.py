"""Appends the records of one request to several logs, and records whose writers do not wait."""

from collections.abc import Sequence
from typing import Final

import trio

from cluster.partition.commands import Refused
from cluster.replication.engine import Stopped
from cluster.replication.waiters import Postponed
from node.features.topics.service import Topics
from node.features.topics.state.logs import AppendBatch, Appended
from node.runtime.database import CommandResult, Retry
from node.runtime.logs import get_logger

WAITING_BYTES_MAX: Final = 32 << 20  # of records whose writers do not wait; beyond it, they do

REFUSALS: Final = (Refused, Postponed, Stopped)

log = get_logger("topics")


async def append_all(
    topics: Topics, commands: Sequence[AppendBatch], retry: Retry | None = None
) -> list[CommandResult[Appended]]:
    """Append batches to different logs at the same time. If one fails, the others are appended all the same,
    and a retry appends only what is missing. Raises the first error."""
    if len(commands) == 1:
        return [await topics.execute(commands[0], retry)]
    done: dict[int, CommandResult[Appended]] = {}
    errors: list[Exception] = []

    async def append(command: AppendBatch) -> None:
        try:
            done[command.log] = await topics.execute(command, retry)
        except REFUSALS as error:
            errors.append(error)

    async with trio.open_nursery() as nursery:
        for command in commands:
            nursery.start_soon(append, command)
    if errors:
        raise errors[0]
    return [done[command.log] for command in commands]


class BackgroundAppends:
    """Appends for writers that chose `acks=0`."""

    def __init__(self, topics: Topics) -> None:
        self.failed = 0  # batches of which nobody was told
        self._topics = topics
        self._bytes = 0
        self._tasks: trio.Nursery | None = None

    async def run(self) -> None:
        async with trio.open_nursery() as self._tasks:
            try:
                await trio.sleep_forever()
            finally:
                self._tasks = None

    async def add(self, commands: Sequence[AppendBatch], retry: Retry | None) -> None:
        """Return at once, unless too much is waiting already."""
        size = sum(len(command.data) for command in commands)
        self._bytes += size
        if self._tasks is None or self._bytes > WAITING_BYTES_MAX:
            await self._append(commands, retry, size)
        else:
            self._tasks.start_soon(self._append, commands, retry, size)

    async def _append(self, commands: Sequence[AppendBatch], retry: Retry | None, size: int) -> None:
        try:
            await append_all(self._topics, commands, retry)
        except REFUSALS as error:
            self.failed += len(commands)
            log.debug("append_failed", error=str(error))
        finally:
            self._bytes -= size

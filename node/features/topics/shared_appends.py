"""Appends the batches that wait for the same log with one command.

While a command for a log is under way, further batches for it wait here. Together they become the next
command. So a single writer waits for nobody, and many writers share most costs of a command: its way to the
leader and the followers, the sync of the journal, and the answers.
"""

from collections import deque
from collections.abc import Awaitable, Callable
from typing import Final

import trio

from cluster.partition.commands import Refused
from cluster.replication.engine import Overloaded, Stopped
from cluster.routing.footprint import note_command
from node.features.topics.state.logs import BATCHES_MAX, AppendBatch, AppendBatches, Appended, AppendOutcome
from node.runtime.database import CommandResult

# A command may have four times as much, but all batches in it wait for the last one.
GROUP_BYTES: Final = 256 << 10
WAITING_MAX: Final = 8192  # batches for all logs; as many as commands that a node has in progress
WAITING_BYTES_MAX: Final = 64 << 20  # of these batches: more than a disk writes in half a second

Result = CommandResult[Appended]


class _Waiting:
    """A batch, and how its writer learns of the result."""

    __slots__ = ("command", "done", "error", "result")

    def __init__(self, command: AppendBatch) -> None:
        self.command = command
        self.done = trio.Event()
        self.result: Result | None = None
        self.error: Exception | None = None


class SharedAppends:
    """Start `run` in the node's nursery; until then, each batch is a command of its own."""

    def __init__(
        self,
        append: Callable[[AppendBatch], Awaitable[Result]],
        append_group: Callable[[AppendBatches], Awaitable[CommandResult[list[AppendOutcome]]]],
    ) -> None:
        self._append = append
        self._append_group = append_group
        self._lines: dict[
            int, deque[_Waiting]
        ] = {}  # the batches that wait, by log, while a command is under way
        self._waiting = self._waiting_bytes = 0
        self._tasks: trio.Nursery | None = None

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        async with trio.open_nursery() as self._tasks:
            task_status.started()
            await trio.sleep_forever()

    async def append(self, command: AppendBatch) -> Result:
        """Returns when the batch is durable. Raises Refused and the router's errors."""
        line = self._lines.get(command.log)
        if self._tasks is None:
            return await self._append(command)
        if line is None:
            self._lines[command.log] = deque()
            try:
                return await self._append(command)
            finally:
                self._continue(command.log)
        if self._waiting >= WAITING_MAX or self._waiting_bytes >= WAITING_BYTES_MAX:
            raise Overloaded(f"{self._waiting} batches with {self._waiting_bytes} bytes are waiting")
        waiting = _Waiting(command)
        line.append(waiting)
        self._waiting += 1
        self._waiting_bytes += len(command.data)
        await waiting.done.wait()  # after a cancellation, the batch is appended all the same
        note_command(waiting.error)  # another task has sent it
        if waiting.error is not None:
            raise waiting.error
        assert waiting.result is not None
        return waiting.result

    def _continue(self, log: int) -> None:
        """Send what waits for a log, because no command for it is under way any more."""
        line = self._lines[log]
        if not line:
            del self._lines[log]
            return
        group = [line.popleft()]
        size = len(group[0].command.data)
        while line and len(group) < BATCHES_MAX and size + len(line[0].command.data) <= GROUP_BYTES:
            size += len(line[0].command.data)
            group.append(line.popleft())
        self._waiting -= len(group)
        self._waiting_bytes -= size
        assert self._tasks is not None
        self._tasks.start_soon(self._send, log, group)

    async def _send(self, log: int, group: list[_Waiting]) -> None:
        try:
            if len(group) == 1:
                group[0].result = await self._append(group[0].command)
            else:
                done = await self._append_group(
                    AppendBatches(log, tuple(waiting.command for waiting in group))
                )
                for queued, outcome in zip(group, done.result, strict=True):
                    if outcome.appended is None:
                        queued.error = Refused(outcome.code, outcome.detail)
                    else:
                        queued.result = CommandResult(outcome.appended, done.partition, done.index, (), ())
        except Exception as error:  # noqa: BLE001 - the writers get it
            for queued in group:
                queued.error = error
        finally:
            for queued in group:
                if queued.result is None and queued.error is None:
                    queued.error = Stopped("the node is stopping")
                queued.done.set()
            self._continue(log)

"""Runs coroutines of a simulated node in virtual time.

    async def probe(self) -> None:
        await self.tasks.sleep(5 * MS)
        response = await self.tasks.call(peer, request)         # raises the errors of `cluster.peers.errors`

    tasks.start(probe())

A coroutine can so run production code that awaits only its effects, such as
`cluster.blob_replication.surplus_rules`. When the node is killed, its coroutines never continue.
"""

from collections.abc import Callable, Coroutine, Generator, Sequence
from functools import partial
from types import coroutine
from typing import Any

from cluster.partition.apply import Applied
from cluster.partition.commands import FEATURE_LEVEL, Execute
from cluster.peers.errors import PeerSilent, PeerUnreachable
from cluster.simulation.forwarded_command import LinkLost, Unreachable
from cluster.simulation.interfaces import Done, Failed, NodeView
from storage.rows import Reader

Effect = Callable[[Done, Failed], None]  # calls one of the two once, later
Task = Coroutine[Effect, Any, Any]


@coroutine
def perform(effect: Effect) -> Generator[Effect, Any, Any]:
    return (yield effect)


class Tasks:
    def __init__(self, node: NodeView) -> None:
        self._node = node

    def start(self, task: Task, ended: Callable[[], None] | None = None) -> None:
        """Run a coroutine, and call `ended` after it."""
        self._continue(task.send, task, ended, None)

    def _continue(
        self,
        resume: Callable[[Any], Effect],
        task: Task,
        ended: Callable[[], None] | None,
        value: Any,
    ) -> None:
        try:
            effect = resume(value)
        except StopIteration:
            if ended is not None:
                ended()
            return
        effect(
            partial(self._continue, task.send, task, ended), partial(self._continue, task.throw, task, ended)
        )

    async def sleep(self, delay: int) -> None:
        """Wait for `delay` µs."""
        await perform(lambda done, _: self._node.after(delay, done, None))

    async def call(self, to: bytes, request: Any, what: str = "blobs") -> Any:
        """Send a request to `Service.serve_…` of another node, and return the response."""
        calls = self._node.service.calls
        try:
            return await perform(lambda done, failed: calls.call(to, what, (request,), done, failed))
        except Unreachable:
            raise PeerUnreachable from None
        except LinkLost:
            raise PeerSilent from None

    async def read(self, partition: int, look: Callable[[Reader], Any]) -> Any:
        """Return what `look` finds in the newest rows of the partition. Raises PeerSilent if the leader does
        not confirm them."""
        read = self._node.service.read
        return await perform(
            lambda done, failed: read(partition, look, done, lambda: failed(PeerSilent("not confirmed")))
        )

    async def execute(self, partition: int, body: bytes) -> Applied:
        """Execute a command, and return when this node's rows show it. Raises PeerSilent if it failed or its
        outcome is unknown."""
        service, random = self._node.service, self._node.scheduler.draw_bytes(32)
        command = Execute(self._node.clock_ms(), FEATURE_LEVEL, random[:16], 0, random[16:], b"", body)
        applied: Applied | None = await perform(
            lambda done, _: service.execute(partition, command, lambda _, applied: done(applied))
        )
        if applied is None:
            raise PeerSilent("not executed")
        await perform(lambda done, _: service.reached(partition, applied.index, partial(done, None)))
        return applied

    async def gather(self, tasks: Sequence[Task]) -> None:
        """Run these tasks at the same time, and wait until all have ended."""
        if not tasks:
            return
        pending = len(tasks)

        def begin(done: Done, _: Failed) -> None:
            def ended() -> None:
                nonlocal pending
                pending -= 1
                if not pending:
                    done(None)

            for task in tasks:
                self.start(task, ended)

        await perform(begin)

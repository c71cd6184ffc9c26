"""Lets the readers of a node share their requests for confirmations.

At most one request per node and timeout is in progress, for all partitions for which readers wait. Readers
that arrive after it was sent wait for the next one, because a response covers only commands that were
acknowledged before its request.
"""

from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final

import trio

# The sender of a request stays this long after its own deadline, because others wait for the response.
# Then they get no answer, as after a failure.
OVERTIME_S: Final = 0.5


class _Request[Answer]:
    def __init__(self) -> None:
        self.partitions: set[int] = set()
        self.answers: dict[int, Answer] = {}
        self.ended = trio.Event()
        self.call = trio.CancelScope(shield=True)  # other readers wait for it too


class SharedRequests[Answer]:
    """`send(node, partitions, timeout_s)` must return in about that time, with answers for the first
    partitions; after a failure with none."""

    def __init__(self, send: Callable[[bytes, tuple[int, ...], float], Awaitable[Sequence[Answer]]]) -> None:
        self.sent = 0
        self._send = send
        self._running: dict[tuple[bytes, float], _Request[Answer]] = {}
        self._next: dict[tuple[bytes, float], _Request[Answer]] = {}

    async def ask(self, node: bytes, partitions: Iterable[int], timeout_s: float) -> dict[int, Answer]:
        """Return the answers to a request that is sent after this call, by partition."""
        await trio.lowlevel.checkpoint_if_cancelled()
        way = node, timeout_s
        if (request := self._next.get(way)) is not None:
            request.partitions.update(partitions)
            await request.ended.wait()
            return request.answers
        request = self._next[way] = _Request()
        request.partitions.update(partitions)
        request.call.deadline = trio.current_effective_deadline() + OVERTIME_S
        try:
            with request.call:
                if (previous := self._running.get(way)) is not None:
                    await previous.ended.wait()
                self._running[way] = self._next.pop(way)
                self.sent += 1
                numbers = tuple(request.partitions)
                request.answers.update(zip(numbers, await self._send(node, numbers, timeout_s), strict=False))
        finally:
            del (self._running if self._running.get(way) is request else self._next)[way]
            request.ended.set()
        return request.answers

    def leader_changed(self, partition: int, leader: bytes | None) -> None:
        """End the requests about this partition to other nodes, because its former leader may be frozen."""
        for (node, _), request in (*self._running.items(), *self._next.items()):
            if partition in request.partitions and node != leader:
                request.call.cancel()

"""Admins have the files of old photos and videos made again. Each action is written to the audit log."""

from collections.abc import Sequence
from typing import Final

import msgspec
import trio

from cluster.clock import now_ms
from node.features.media.remake_commands import BeginRemake, StopRemake, remake_of
from node.images.variant_specs import ENCODING_SETTINGS
from node.runtime.caller import Caller
from node.runtime.node import Node
from storage.ids import partition_of

COMMANDS_PARALLEL_MAX: Final = 16  # one for each partition; they share the journal's syncs


async def begin_remake(caller: Caller, since_ms: int, user: int) -> None:
    """Replace any running remake by one of the uploads from `since_ms` on. `user` 0 means all users."""
    caller.require_admin()
    node = caller.node
    command = BeginRemake(now_ms(), since_ms, user, ENCODING_SETTINGS)
    await _stop(node)  # partitions that do not take part in the new one
    await _send(node, command, [partition_of(user)] if user else range(node.partitions))
    await caller.audit("begin_remake")


async def stop_remake(caller: Caller) -> None:
    """Stop the running remake. The files that it has made stay."""
    caller.require_admin()
    await _stop(caller.node)
    await caller.audit("stop_remake")


async def _stop(node: Node) -> None:
    with node.database.read() as rows:
        remakes = [(number, remake_of(rows, number)) for number in range(node.partitions)]
    if running := [number for number, remake in remakes if remake is not None and not remake.ended_ms]:
        await _send(node, StopRemake(), running)


async def _send(node: Node, command: msgspec.Struct, partitions: Sequence[int]) -> None:
    limiter = trio.CapacityLimiter(COMMANDS_PARALLEL_MAX)

    async def send(partition: int) -> None:
        async with limiter:
            await node.database.do(partition, command, grows=False)

    async with trio.open_nursery() as nursery:
        for partition in partitions:
            nursery.start_soon(send, partition)
    await node.database.visible(*partitions)

"""Changes consumer groups and work queues, for the API and the Kafka protocol.

Groups are in the partition of their owner. Each action returns when this node can read the change, and raises
Refused.
"""


import msgspec

from node.features.topics.group_reader import id_of
from node.features.topics.service import TopicInfo
from node.features.topics.state.groups import Joined, JoinGroup, LeaveGroup, RenewLease
from node.features.topics.state.offsets import CommitOffsets, DeleteGroup, LogOffset, ResetGroup
from node.features.topics.state.queues import FinishRecords, Held, OpenQueue
from node.runtime.caller import Caller


async def change_group[T](
    caller: Caller, command: msgspec.Struct, result: type[T], *, grows: bool = False
) -> T:
    """Send a command to the caller's groups, and return its result."""
    outcome = await caller.do(caller.home, command, result, grows=grows)
    await caller.node.database.visible(caller.home)
    return outcome


async def delete_group(caller: Caller, group: int) -> None:
    await change_group(caller, DeleteGroup(caller.user, group), object)


async def reset_group(caller: Caller, topic: TopicInfo, group: int, start: tuple[int, ...]) -> None:
    """Let a group continue at other offsets, one for each partition."""
    offsets = tuple(LogOffset(id_of(topic), log, offset) for log, offset in enumerate(start))
    await change_group(caller, ResetGroup(caller.user, group, offsets), int, grows=True)


async def commit_offsets(
    caller: Caller, group: int, member: str, epoch: int, offsets: tuple[LogOffset, ...]
) -> None:
    """Store up to which offsets a member is done."""
    await change_group(caller, CommitOffsets(caller.user, group, member, epoch, offsets), object)


# --- members -------------------------------------------------------------------------------------------
async def join_group(
    caller: Caller, topic: TopicInfo, name: str, member_name: str, lease_ms: int, start: tuple[int, ...]
) -> Joined:
    """Join a group. A new group begins at the offsets `start`, or without any at the oldest records."""
    command = JoinGroup(caller.user, id_of(topic), topic.name, name, topic.logs, member_name, lease_ms, start)
    return await change_group(caller, command, Joined, grows=True)


async def renew_lease(caller: Caller, group: int, member: int) -> None:
    await change_group(caller, RenewLease(caller.user, group, member, False), object)


async def leave_group(caller: Caller, group: int, member: int) -> None:
    await change_group(caller, LeaveGroup(caller.user, group, member), object)


# --- work queues ---------------------------------------------------------------------------------------
async def open_queue(caller: Caller, topic: TopicInfo, name: str, start: tuple[int, ...]) -> int:
    """Return the id of a work queue, which is created if necessary. `start` is that of `join_group`."""
    command = OpenQueue(caller.user, id_of(topic), topic.name, name, start)
    opened = await caller.node.database.do(caller.home, command, int)
    await caller.node.database.require_visible(caller.home)
    return opened.result


async def finish_records(
    caller: Caller, group: int, held: tuple[Held, ...], outcome: str, *, delay_ms: int = 0, reason: str = ""
) -> tuple[Held, ...]:
    """End the work on records with DONE, RETRY or GIVE_UP. Return those that the worker no longer held."""
    command = FinishRecords(caller.user, group, held, outcome, delay_ms, reason)
    return await change_group(caller, command, tuple[Held, ...])

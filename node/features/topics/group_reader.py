"""Reads the records of a member of a consumer group: those of all partitions that it has.

A read begins after what the group has committed. So no node keeps a position, and any node can answer. It
also renews the lease, and tells the group that the member has finished its previous records.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.topics.log_page import read_page
from node.features.topics.positions import Position
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.state import groups
from node.features.topics.state.groups import RenewLease, logs_of
from node.features.topics.state.offsets import built_in_id, offsets_of
from node.features.topics.views import RecordView
from node.runtime.database import Database
from storage.ids import partition_of
from storage.rows import Reader

# A response leaves its reader at least this part of the lease for the records. While a request waits, the
# lease is only renewed before it ends: nobody may be at the other end any more.
RESERVE: Final = 2 / 3
RESERVE_WAITING: Final = 1 / 6
# Pages without a record that the reader may see, before a response says that there are more.
PAGES_SEARCHED_MAX: Final = 20
WAIT_MIN_S: Final = 0.1  # between two looks, if clocks differ


class OwnPage(NamedTuple):
    records: list[RecordView]
    epoch: int
    read: Position  # what to commit when the records are done: the next offsets
    partitions: tuple[int, ...]  # that the member has
    has_more: bool


class _State(NamedTuple):
    """What a member of a group has at the moment."""

    epoch: int
    position: Position  # where to continue; what was committed longest ago comes first
    is_leaving: bool  # another member should get some of its partitions
    lease_s: float
    lease_ends: float  # trio's time

    def must_renew(self, reserve: float) -> bool:
        """Return whether less than this part of the lease remains."""
        return self.lease_ends - trio.current_time() < reserve * self.lease_s


def id_of(topic: TopicInfo) -> int:
    """Return the number of the topic in the rows of groups."""
    return topic.id or built_in_id(topic.name)


def _look(rows: Reader, topics: Topics, topic: TopicInfo, group: int, number: int) -> _State:
    """Raises Refused `conflict` if the membership has ended."""
    membership = groups.read(rows, group)
    member = groups.find_member(membership, number)
    if membership is None or member is None:
        raise Refused("conflict", groups.ENDED)
    committed = offsets_of(rows, group, id_of(topic))
    position = {
        log: max(topics.bounds(rows, topic, log).first, committed[log].next if log in committed else 0)
        for log in sorted(
            logs_of(membership, number), key=lambda log: committed[log].at_ms if log in committed else 0
        )
    }
    is_leaving = any(share.member == number != share.next for share in membership.shares)
    left_s = (groups.lease_end(rows, group, member) - now_ms()) / 1000
    return _State(
        membership.epoch, position, is_leaving, member.lease_ms / 1000, trio.current_time() + left_s
    )


async def read_own(
    topics: Topics,
    database: Database,
    topic: TopicInfo,
    viewer: int,
    group: int,
    number: int,
    *,
    session: int,
    limit: int,
    wait_s: float,
    stopping: trio.Event,
    end_turn: Callable[[], None],
) -> OwnPage:
    """Read the next records of the member with this number, and wait for them, also if it has no partitions.
    `end_turn` is called before it waits. Raises Refused, and the router's errors."""
    home, deadline, searched = partition_of(group), trio.current_time() + wait_s, 0
    progress: Position = {}
    reserve = RESERVE

    async def renew(*, is_idle: bool) -> None:
        await database.do(home, RenewLease(viewer, group, number, is_idle), int, grows=False)
        await database.require_visible(home)

    while True:
        with database.read() as rows:
            topics.check_again(rows, topic, viewer, session)
            state = _look(rows, topics, topic, group, number)
        if state.is_leaving or state.must_renew(reserve):
            await renew(is_idle=True)
            with database.read() as rows:
                state = _look(rows, topics, topic, group, number)
        reserve = RESERVE_WAITING
        with topics.signals.expect((group, *map(topic.log_id, state.position))) as changed:
            begin = {log: max(offset, progress.get(log, 0)) for log, offset in state.position.items()}
            page = await read_page(topics, database, topic, viewer, begin, limit=limit)
            progress = page.position
            is_over = trio.current_time() >= deadline or stopping.is_set()
            if page.records or is_over or searched >= PAGES_SEARCHED_MAX:
                if page.records and state.must_renew(RESERVE):
                    await renew(is_idle=False)
                read = {log: at for log, at in progress.items() if at > state.position[log]}
                return OwnPage(page.records, state.epoch, read, tuple(sorted(begin)), page.has_more)
            if page.has_more:
                searched += 1
                await trio.lowlevel.checkpoint()
                continue
            end_turn()
            renew_at = state.lease_ends - RESERVE_WAITING * state.lease_s
            with trio.move_on_at(min(deadline, max(renew_at, trio.current_time() + WAIT_MIN_S))):
                await changed.wait()

"""Reads pages of a topic: records of several partitions, from a position on."""

from collections.abc import Collection
from typing import Final, NamedTuple

from node.features.topics import positions
from node.features.topics.batches import reader_bytes
from node.features.topics.positions import Position
from node.features.topics.service import PAGE_BYTES, TopicInfo, Topics
from node.features.topics.views import RecordView, add_views
from node.runtime.database import Reads

BYTES_READ_MIN: Final = 64 << 10  # from a partition, when a page is nearly full


class Page(NamedTuple):
    records: list[RecordView]
    position: Position  # where the next page begins
    has_more: bool  # there are records after this page


async def read_page(
    topics: Topics,
    database: Reads,
    topic: TopicInfo,
    viewer: int,
    position: Position,
    *,
    limit: int,
    keys: Collection[bytes] | None = None,
    until: Position | None = None,
) -> Page:
    """Read `limit` records, or fewer from about PAGE_BYTES, with one of `keys` if there are any. May return
    none although there are more. `until`: read no further than there."""
    if until is None:
        with database.read() as rows:
            until = {number: topics.bounds(rows, topic, number).next for number in position}
    records: list[RecordView] = []
    after, left = dict(position), PAGE_BYTES
    for number in position:
        while after[number] < until[number]:
            if len(records) >= limit or left <= 0:
                return Page(records, positions.begin_with(after, number + 1), has_more=True)
            at = after[number]
            fetched = await topics.read(topic, number, at, viewer, max(left, BYTES_READ_MIN))
            for batch in fetched.batches:
                if batch.first >= until[number]:
                    at = until[number]
                    break
                left -= reader_bytes(batch)
                at = add_views(records, number, batch, at, keys, limit)
                if len(records) >= limit:
                    break
            else:
                at = max(at, fetched.next)
            if at == after[number]:  # deleted meanwhile, or not on this node yet
                break
            after[number] = at
    return Page(records, after, any(after[number] < until[number] for number in after))

"""What the routes of topics share: paths, limits, and the positions in `from` and `next`."""

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from cluster.clock import now_s
from node.features.topics import positions
from node.features.topics.positions import Position
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.state.rows import EVERYONE
from node.http.moments import Moment, moment_ms
from node.http.request import Response
from node.runtime.node import Node
from node.runtime.problems import Problem
from storage.ids import partition_of

PATH: Final = "/v1/topics"
FIRST: Final = "first"
NOW: Final = "now"
POSITION_MAX: Final = 2560  # characters; the longest ones have an offset for each of 256 partitions
RECORDS_DEFAULT: Final = 1000  # of a page
RECORDS_MAX: Final = 10_000
WAIT_S_MAX: Final = 60


def with_cors(topic: TopicInfo, response: Response) -> Response:
    """Let scripts of all sites read the response, if everybody may."""
    if topic.settings.readers == EVERYONE:
        response.add("Access-Control-Allow-Origin", "*")
    return response


def partitions_of_topic(topic: TopicInfo, numbers: list[int]) -> list[int]:
    """Return the partitions of the cluster that have these logs."""
    return numbers if topic.built_in else [partition_of(topic.log_id(number)) for number in numbers]


def start_position(node: Node, topic: TopicInfo, viewer: int, numbers: list[int], text: str) -> Position:
    """Return where to begin reading these partitions. Raises Problem invalid_field, invalid_cursor."""
    topics, given = node.get(Topics), _parse(node, topic, viewer, text)
    with node.database.read() as rows:
        if isinstance(given, int):
            return {number: topics.offset_at(rows, topic, number, given) for number in numbers}
        bounds = {number: topics.bounds(rows, topic, number) for number in numbers}
    if text == NOW:
        return {number: after for number, (_, after) in bounds.items()}
    known = [number for number in given if number in bounds]
    order = [*known, *(number for number in numbers if number not in given)]
    return {number: max(given.get(number, 0), bounds[number].first) for number in order}


def _parse(node: Node, topic: TopicInfo, viewer: int, text: str) -> Position | int:
    """Return the offsets in `from`, or its time in milliseconds."""
    if text in (FIRST, NOW):
        return {}
    try:
        return moment_ms("from", msgspec.convert(text.replace(" ", "+"), Moment))
    except msgspec.ValidationError:
        pass
    if topic.built_in:
        numbers = node.cursors.open(text, list[int], reader=viewer, name=_list_name(topic), now=now_s())
        return positions.unpack(numbers, topic.logs)
    try:
        return positions.decode(text, topic.logs)
    except ValueError as error:
        raise Problem("invalid_field", f"from: {error}") from None


def seal(node: Node, topic: TopicInfo, viewer: int, position: Position) -> str:
    """Return the position as clients get it."""
    if not topic.built_in:
        return positions.encode(position)
    numbers = positions.pack(position, topic.logs)
    return node.cursors.seal(numbers, reader=viewer, name=_list_name(topic), now=now_s())


def _list_name(topic: TopicInfo) -> str:
    return f"topic/{topic.name}"


GROUPS: Final = f"{PATH}/<name>/groups"


From = Annotated[str, Meta(min_length=1, max_length=POSITION_MAX)]


async def offsets_from(node: Node, topic: TopicInfo, viewer: int, text: str) -> tuple[int, ...]:
    """Return the offset in each partition, where there are records or will be the next ones. Raises Problem
    invalid_field, invalid_cursor."""
    numbers, is_current = list(range(topic.logs)), True
    if not topic.built_in:  # a node that lags would begin too early
        is_current = await node.database.catch_up(None, partitions_of_topic(topic, numbers))
    position = start_position(node, topic, viewer, numbers, text)
    if not is_current:
        return tuple(position[number] for number in numbers)
    with node.database.read() as rows:
        bounds = node.get(Topics).all_bounds(rows, topic)
    return tuple(min(position[number], bounds[number].next) for number in numbers)

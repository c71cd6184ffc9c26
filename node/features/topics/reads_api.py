"""Reads records of topics: pages, also with records that are still to come, and server-sent events."""

from collections.abc import Callable, Collection
from functools import partial
from typing import Annotated, Final
from urllib.parse import parse_qsl

import msgspec
import trio
from msgspec import Meta

from node.features.live_events.service import EVENT_STREAM, RETRY_AFTER_S, STREAM_HEADERS
from node.features.topics.keyed import log_of
from node.features.topics.log_page import Page, read_page
from node.features.topics.lookup import find_topic
from node.features.topics.positions import Position
from node.features.topics.requests import (
    FIRST,
    NOW,
    PATH,
    POSITION_MAX,
    RECORDS_DEFAULT,
    RECORDS_MAX,
    WAIT_S_MAX,
    partitions_of_topic,
    seal,
    start_position,
    with_cors,
)
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.streams import TopicStreams
from node.features.topics.views import RecordView, hide_offsets
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.server.event_streams import EventBody, EventStream

KEYS_MAX: Final = 100  # of a request
# Pages that one request searches for its keys, if they contain only others. Each takes about 5 ms.
PAGES_SEARCHED_MAX: Final = 20
PAUSE_S: Final = (
    0.02  # after records with other keys, so that a busy topic does not wake readers all the time
)

routes = Routes("topics")


class ReadQuery(Body, frozen=True):
    """`from` is `first` (the oldest record), `now`, a time, or the `next` of a page. `key` may be repeated.
    `wait`: seconds until the response, if there are no records."""

    from_: Annotated[str, Meta(max_length=POSITION_MAX)] = msgspec.field(default=FIRST, name="from")
    partition: Annotated[int, Meta(ge=0)] | None = None
    key: str | None = None
    limit: Annotated[int, Meta(ge=1, le=RECORDS_MAX)] = RECORDS_DEFAULT
    wait: Annotated[float, Meta(ge=0, le=WAIT_S_MAX)] = 0


class RecordPage(msgspec.Struct, frozen=True):
    records: list[RecordView]  # of each partition in the order of their offsets
    next: str  # `from` of the next request, on any node
    more: bool  # whether there are more records already; a page may be empty although there are


@routes.add(
    "GET", f"{PATH}/<name>/records", "Read records, or wait for them", query=ReadQuery,
    answers={200: RecordPage}, sign_in="optional", limit="topic_reads", is_polled=True,
    problems=("not_found", "invalid_field", "invalid_cursor"),
)  # fmt: skip
async def read_records(node: Node, request: Request, viewer: int, query: ReadQuery, name: str) -> Response:
    topic = await find_topic(node, name, viewer)
    is_stream = EVENT_STREAM in (request.header("accept") or "")
    if is_stream and request.method == "HEAD":
        return with_cors(topic, Response(200, b"", [*STREAM_HEADERS]))
    last_id = request.header("last-event-id") if is_stream else None  # of a client that connects again
    keys = keys_of(request)
    numbers = _numbers(topic, query, keys)
    if not query.wait or query.from_ == NOW:
        # Show what was written on this node before. Those who wait get it anyway.
        await node.database.visible(*partitions_of_topic(topic, numbers))
    position = start_position(node, topic, viewer, numbers, last_id or query.from_)
    if is_stream or not topic.built_in:
        position = await _existing(node, topic, position)
    if is_stream:
        return with_cors(topic, _stream(node, request, topic, position, keys))
    page = await _read(node, request, topic, viewer, position, keys, query)
    next_ = seal(node, topic, viewer, page.position)
    records = hide_offsets(page.records) if topic.built_in else page.records
    return with_cors(topic, render(RecordPage(records, next_, page.has_more)))


class _Opening:
    """Connects the stream of a response to its topic (`event_streams.Events`)."""

    def __init__(self, streams: TopicStreams, begin: Callable[[EventStream], None]) -> None:
        self._begin = begin

    def begin(self, stream: EventStream, last_id: str) -> None:
        self._begin(stream)


def _stream(
    node: Node,
    request: Request,
    topic: TopicInfo,
    position: Position,
    keys: frozenset[bytes] | None,
) -> Response:
    """Server-sent events. Raises Problem unavailable, rate_limited."""
    streams, viewer = node.get(TopicStreams), request.viewer
    who = str(viewer) if viewer else request.address
    if not streams.has_room(topic):
        detail = "this node has no room for another stream; ask another node"
        raise Problem("unavailable", detail, {"Retry-After": RETRY_AFTER_S})
    if not streams.has_room_for(who, topic):
        detail = "you have too many event streams; end one of them"
        raise Problem("rate_limited", detail, {"Retry-After": RETRY_AFTER_S})
    opening = _Opening(
        streams,
        lambda stream: streams.begin(
            stream,
            topic,
            who,
            position,
            keys,
            partial(seal, node, topic, viewer) if topic.built_in else None,
        ),
    )
    session = request.signed.session if request.signed else 0
    return Response(200, EventBody(opening, viewer, session, ""), [*STREAM_HEADERS])


async def _read(
    node: Node,
    request: Request,
    topic: TopicInfo,
    viewer: int,
    position: Position,
    keys: Collection[bytes] | None,
    query: ReadQuery,
) -> Page:
    topics, searched = node.get(Topics), 0
    deadline = trio.current_time() + query.wait
    logs = [topic.log_id(number) for number in position]
    while True:
        with topics.signals.expect(logs) as appended:
            before = position
            page = await read_page(
                topics, node.database, topic, viewer, position, limit=query.limit, keys=keys
            )
            position = page.position
            if page.records or searched >= PAGES_SEARCHED_MAX:
                return page
            if page.has_more:
                searched += 1
                await trio.lowlevel.checkpoint()
                continue
            if trio.current_time() >= deadline or node.stopping.is_set():
                return page
            request.end_turn()
            with trio.move_on_at(deadline):
                if position != before:
                    await trio.sleep(PAUSE_S)
                await appended.wait()
        with node.database.read() as rows:
            topics.check_again(rows, topic, viewer, request.signed.session if request.signed else 0)


# --- what a request reads ------------------------------------------------------------------------------
def keys_of(request: Request) -> frozenset[bytes] | None:
    """Return the keys in the query; None for all. Raises Problem invalid_field."""
    if b"key=" not in request.query_string:
        return None
    arguments = parse_qsl(request.query_string.decode("latin-1"), keep_blank_values=True)
    keys = frozenset(value.encode() for name, value in arguments if name == "key")
    if len(keys) > KEYS_MAX:
        raise Problem("invalid_field", f"key: {len(keys)} keys; at most {KEYS_MAX} are allowed")
    return keys or None


def _numbers(topic: TopicInfo, query: ReadQuery, keys: Collection[bytes] | None) -> list[int]:
    """Return the partitions to read."""
    if query.partition is not None:
        if query.partition >= topic.logs:
            detail = f"partition: this topic has the partitions 0 to {topic.logs - 1}"
            raise Problem("invalid_field", detail)
        return [query.partition]
    if keys is None or topic.built_in:
        return list(range(topic.logs))
    return sorted({log_of(key, topic.logs) for key in keys})


async def _existing(node: Node, topic: TopicInfo, position: Position) -> Position:
    """Return the same position, but not after the end of a partition. There are two reasons for such a place:
    this node lags, or the topic was deleted and made again. Then its first records would never be
    returned."""

    def beyond() -> Position:
        with node.database.read() as rows:
            ends = {number: topics.bounds(rows, topic, number).next for number in position}
        return {number: ends[number] for number, offset in position.items() if offset > ends[number]}

    topics = node.get(Topics)
    if (places := beyond()) and await node.database.catch_up(None, partitions_of_topic(topic, list(places))):
        return position | beyond()
    return position

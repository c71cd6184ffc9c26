"""Work queues: workers take records of a topic, and confirm each of them."""

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from cluster.clock import now_s
from node.features.topics.api import find_topic
from node.features.topics.group_reader import id_of
from node.features.topics.groups_api import GROUPS, From, offsets_from, own_group
from node.features.topics.queue_taker import Order, QueueTaker
from node.features.topics.reads_api import FIRST, WAIT_S_MAX
from node.features.topics.service import TopicInfo
from node.features.topics.state.offsets import find_group
from node.features.topics.state.queues import (
    DELAY_MS_MAX,
    DONE,
    GIVE_UP,
    HOLD_MS_MAX,
    REASON_MAX,
    RETRY,
    TAKEN_MAX,
    FinishRecords,
    Held,
    OpenQueue,
    Taken,
    require_queue,
)
from node.features.topics.views import RecordView, hide_offsets
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from storage.ids import partition_of

ATTEMPTS_DEFAULT: Final = 5
ATTEMPTS_MAX: Final = 1000
ID_MAX: Final = 100  # characters

routes = Routes("topics")

Ids = Annotated[list[Annotated[str, Meta(max_length=ID_MAX)]], Meta(min_length=1, max_length=TAKEN_MAX)]


class TakeOptions(Body, frozen=True):
    """`hold_s`: nobody else gets the records for so long. `attempts`: after so many, a record becomes a dead
    letter. `wait`: seconds until the response, if there are no records. `from` is for a new queue."""

    count: Annotated[int, Meta(ge=1, le=TAKEN_MAX)] = 1
    hold_s: Annotated[int, Meta(ge=1, le=HOLD_MS_MAX // 1000)] = 60
    wait: Annotated[float, Meta(ge=0, le=WAIT_S_MAX)] = 0
    attempts: Annotated[int, Meta(ge=1, le=ATTEMPTS_MAX)] = ATTEMPTS_DEFAULT
    from_: From = msgspec.field(default=FIRST, name="from")


class TakenRecord(msgspec.Struct, frozen=True):
    id: str  # names the record while this worker has it
    attempt: int  # 1 for the first
    record: RecordView


class TakenRecords(msgspec.Struct, frozen=True):
    records: tuple[TakenRecord, ...]


class DoneRecords(Body, frozen=True):
    ids: Ids


class RetriedRecords(Body, frozen=True):
    ids: Ids
    delay_s: Annotated[int, Meta(ge=0, le=DELAY_MS_MAX // 1000)] = 0


class GivenUpRecords(Body, frozen=True):
    ids: Ids
    reason: Annotated[str, Meta(max_length=REASON_MAX)] = ""


class FinishedRecords(msgspec.Struct, frozen=True):
    lost: tuple[str, ...]  # records that the worker had no longer: its time was over. Nothing was changed.


@routes.add(
    "POST", f"{GROUPS}/<group>/take", "Take records from a work queue, which is created if necessary",
    body=TakeOptions, answers={200: TakenRecords}, problems=("not_found", "conflict", "invalid_field"),
    idempotent_by_key=True, limit="topic_reads",
)  # fmt: skip
async def take(
    node: Node,
    request: Request,
    viewer: int,
    idempotency: IdempotencyKeys,
    queue_taker: QueueTaker,
    body: TakeOptions,
    name: str,
    group: str,
) -> Response:
    topic = await find_topic(node, name, viewer)
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        group_id = await _open_queue(node, topic, viewer, group, body.from_)
        order = Order(
            viewer, request.session.session, group_id, body.count, body.hold_s * 1000, body.attempts
        )
        work = await queue_taker.take(
            topic, order, wait_s=body.wait, retry=retry, stopping=node.stopping, end_turn=request.end_turn
        )
    views = [view for _, view in work]
    shown = zip(work, hide_offsets(views) if topic.built_in else views, strict=True)
    found = [TakenRecord(_name(node, topic, viewer, one), one.attempts, view) for (one, _), view in shown]
    return render(TakenRecords(tuple(found)))


async def _open_queue(node: Node, topic: TopicInfo, viewer: int, name: str, start: str) -> int:
    with node.database.read() as rows:
        found = find_group(rows, viewer, id_of(topic), name)
    if found is not None:
        require_queue(found[1])
        return found[0]
    offsets = () if start == FIRST else await offsets_from(node, topic, viewer, start)
    home = partition_of(viewer)
    made = await node.database.do(home, OpenQueue(viewer, id_of(topic), topic.name, name, offsets), int)
    await node.database.require_visible(home)
    return made.result


@routes.add(
    "POST", f"{GROUPS}/<group>/confirm", "Confirm records that are done", body=DoneRecords,
    answers={200: FinishedRecords}, problems=("not_found", "conflict", "invalid_field"),
    idempotent_by_key=True, limit="topic_reads",
)  # fmt: skip
async def confirm(
    node: Node,
    request: Request,
    viewer: int,
    idempotency: IdempotencyKeys,
    body: DoneRecords,
    name: str,
    group: str,
) -> Response:
    return await _finish(node, request, viewer, idempotency, body, name, group, DONE)


@routes.add(
    "POST", f"{GROUPS}/<group>/retry", "Return records to the queue, for another attempt",
    body=RetriedRecords, answers={200: FinishedRecords}, problems=("not_found", "conflict", "invalid_field"),
    idempotent_by_key=True, limit="topic_reads",
)  # fmt: skip
async def retry_later(
    node: Node,
    request: Request,
    viewer: int,
    idempotency: IdempotencyKeys,
    body: RetriedRecords,
    name: str,
    group: str,
) -> Response:
    return await _finish(
        node, request, viewer, idempotency, body, name, group, RETRY, delay_ms=body.delay_s * 1000
    )


@routes.add(
    "POST", f"{GROUPS}/<group>/give-up", "Make dead letters of records that nobody can process",
    body=GivenUpRecords, answers={200: FinishedRecords}, problems=("not_found", "conflict", "invalid_field"),
    idempotent_by_key=True, limit="topic_reads",
)  # fmt: skip
async def give_up(
    node: Node,
    request: Request,
    viewer: int,
    idempotency: IdempotencyKeys,
    body: GivenUpRecords,
    name: str,
    group: str,
) -> Response:
    return await _finish(node, request, viewer, idempotency, body, name, group, GIVE_UP, reason=body.reason)


async def _finish(
    node: Node,
    request: Request,
    viewer: int,
    idempotency: IdempotencyKeys,
    body: DoneRecords | RetriedRecords | GivenUpRecords,
    name: str,
    group: str,
    result: str,
    *,
    delay_ms: int = 0,
    reason: str = "",
) -> Response:
    topic = await find_topic(node, name, viewer)
    with node.database.read() as rows:
        group_id, _ = own_group(rows, topic, viewer, group)
    held = {_held(node, topic, viewer, text): text for text in body.ids}
    command = FinishRecords(viewer, group_id, tuple(held), result, delay_ms, reason)
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        home = partition_of(group_id)
        done = await node.database.do(home, command, tuple[Held, ...], by=viewer, retry=retry, grows=False)
        add_token(request, done)
        await node.database.visible(home)
    return render(FinishedRecords(tuple(held[one] for one in done.result)))


# --- the id of a record that a worker has ----------------------------------------------------------------
def _name(node: Node, topic: TopicInfo, viewer: int, one: Taken) -> str:
    numbers = [one.log, one.offset, one.at_ms]
    if topic.built_in:
        return node.cursors.seal(numbers, reader=viewer, name=f"queue/{topic.name}", now=now_s())
    return "-".join(map(str, numbers))


def _held(node: Node, topic: TopicInfo, viewer: int, text: str) -> Held:
    """Raises Problem invalid_field, invalid_cursor."""
    if topic.built_in:
        name = f"queue/{topic.name}"
        return Held(*node.cursors.open(text, tuple[int, int, int], reader=viewer, name=name, now=now_s()))
    numbers = text.split("-")
    if len(numbers) != 3 or not all(one.isascii() and one.isdecimal() and len(one) < 19 for one in numbers):
        raise Problem("invalid_field", f"ids: {text!r} is not the id of a record that was taken")
    log, offset, at_ms = map(int, numbers)
    if log >= topic.logs:
        raise Problem("invalid_field", f"ids: this topic has no partition {log}")
    return Held(log, offset, at_ms)

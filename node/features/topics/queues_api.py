"""Work queues: workers take records of a topic, and confirm each of them."""

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from cluster.clock import now_s
from node.features.topics import group_actions
from node.features.topics.group_reader import id_of
from node.features.topics.lookup import find_topic, own_group
from node.features.topics.queue_taker import Order, QueueTaker
from node.features.topics.requests import FIRST, GROUPS, WAIT_S_MAX, From, offsets_from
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
    Held,
    Taken,
    require_queue,
)
from node.features.topics.views import RecordView, hide_offsets
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem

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
    caller: Caller,
    queue_taker: QueueTaker,
    body: TakeOptions,
    name: str,
    group: str,
) -> Response:
    viewer = caller.user
    topic = await find_topic(node, name, viewer)
    group_id = await _open_queue(caller, topic, group, body.from_)
    order = Order(viewer, caller.session.session, group_id, body.count, body.hold_s * 1000, body.attempts)
    work = await queue_taker.take(
        topic, order, wait_s=body.wait, retry=caller.retry, stopping=node.stopping, end_turn=request.end_turn
    )
    views = [view for _, view in work]
    shown = zip(work, hide_offsets(views) if topic.built_in else views, strict=True)
    records = [
        TakenRecord(_name(node, topic, viewer, taken), taken.attempts, view) for (taken, _), view in shown
    ]
    return render(TakenRecords(tuple(records)))


async def _open_queue(caller: Caller, topic: TopicInfo, name: str, start: str) -> int:
    with caller.node.database.read() as rows:
        existing = find_group(rows, caller.user, id_of(topic), name)
    if existing is not None:
        require_queue(existing[1])
        return existing[0]
    offsets = () if start == FIRST else await offsets_from(caller.node, topic, caller.user, start)
    return await group_actions.open_queue(caller, topic, name, offsets)


@routes.add(
    "POST", f"{GROUPS}/<group>/confirm", "Confirm records that are done", body=DoneRecords,
    answers={200: FinishedRecords}, problems=("not_found", "conflict", "invalid_field"),
    idempotent_by_key=True, limit="topic_reads",
)  # fmt: skip
async def confirm(caller: Caller, body: DoneRecords, name: str, group: str) -> Response:
    return await _finish(caller, body.ids, name, group, DONE)


@routes.add(
    "POST", f"{GROUPS}/<group>/retry", "Return records to the queue, for another attempt",
    body=RetriedRecords, answers={200: FinishedRecords}, problems=("not_found", "conflict", "invalid_field"),
    idempotent_by_key=True, limit="topic_reads",
)  # fmt: skip
async def retry_later(caller: Caller, body: RetriedRecords, name: str, group: str) -> Response:
    return await _finish(caller, body.ids, name, group, RETRY, delay_ms=body.delay_s * 1000)


@routes.add(
    "POST", f"{GROUPS}/<group>/give-up", "Make dead letters of records that nobody can process",
    body=GivenUpRecords, answers={200: FinishedRecords}, problems=("not_found", "conflict", "invalid_field"),
    idempotent_by_key=True, limit="topic_reads",
)  # fmt: skip
async def give_up(caller: Caller, body: GivenUpRecords, name: str, group: str) -> Response:
    return await _finish(caller, body.ids, name, group, GIVE_UP, reason=body.reason)


async def _finish(
    caller: Caller,
    ids: list[str],
    name: str,
    group: str,
    outcome: str,
    *,
    delay_ms: int = 0,
    reason: str = "",
) -> Response:
    node, viewer = caller.node, caller.user
    topic = await find_topic(node, name, viewer)
    with node.database.read() as rows:
        group_id, _ = own_group(rows, topic, viewer, group)
    id_texts = {_held(node, topic, viewer, text): text for text in ids}
    lost = await group_actions.finish_records(
        caller, group_id, tuple(id_texts), outcome, delay_ms=delay_ms, reason=reason
    )
    return render(FinishedRecords(tuple(id_texts[held] for held in lost)))


# --- the id of a record that a worker has ----------------------------------------------------------------
def _name(node: Node, topic: TopicInfo, viewer: int, taken: Taken) -> str:
    numbers = [taken.log, taken.offset, taken.at_ms]
    if topic.built_in:
        return node.cursors.seal(numbers, reader=viewer, name=f"queue/{topic.name}", now=now_s())
    return "-".join(map(str, numbers))


def _held(node: Node, topic: TopicInfo, viewer: int, text: str) -> Held:
    """Raises Problem invalid_field, invalid_cursor."""
    if topic.built_in:
        name = f"queue/{topic.name}"
        return Held(*node.cursors.open(text, tuple[int, int, int], reader=viewer, name=name, now=now_s()))
    numbers = text.split("-")
    if len(numbers) != 3 or not all(
        part.isascii() and part.isdecimal() and len(part) < 19 for part in numbers
    ):
        raise Problem("invalid_field", f"ids: {text!r} is not the id of a record that was taken")
    log, offset, at_ms = map(int, numbers)
    if log >= topic.logs:
        raise Problem("invalid_field", f"ids: this topic has no partition {log}")
    return Held(log, offset, at_ms)

"""Writes records to topics."""

from itertools import count
from typing import Annotated, Final, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from node.features.topics import actions
from node.features.topics.batches import PACKED, Record, encode
from node.features.topics.keyed import log_of
from node.features.topics.requests import PATH
from node.features.topics.service import TopicInfo
from node.features.topics.state.logs import BATCH_BYTES_MAX, AppendBatch
from node.http.bodies import LargeBody
from node.http.callers import caller_of
from node.http.idempotency import IdempotencyKeys
from node.http.moments import Moment, moment_ms
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.database import Retry
from node.runtime.node import Node
from node.runtime.problems import Problem

VALUE_BYTES_MAX: Final = 1 << 20
ADVICE: Final = "send larger data to the topic's /files, and write the URL of the response"
LARGE_BODY: Final = LargeBody(2 << 20, ADVICE)  # a value of 1 MiB in Base64, with the other fields
RECORDS_MAX: Final = 10_000  # of a request, which take the event loop about 10 ms
HEADERS_MAX: Final = 32
TEXT_MAX: Final = 1024  # characters of keys and headers

Text = Annotated[str, Meta(max_length=TEXT_MAX)]

routes = Routes("topics")
_turns: Final = count()  # records without a key go to the partitions in turn


class NewRecord(Body, frozen=True, gc=False):
    """`value` is any JSON, and is stored as it was sent; other bytes can be sent as `value_base64`. In a
    topic that keeps the newest record of each key, a `value` of null deletes the key."""

    value: msgspec.Raw | UnsetType = UNSET
    key: Text | None = None  # records with the same key stay in order
    headers: Annotated[dict[Text, Text], Meta(max_length=HEADERS_MAX)] = {}
    time: Moment | None = None  # null: when it is appended
    value_base64: bytes | None = None
    key_base64: Annotated[bytes, Meta(max_length=TEXT_MAX)] | None = None


class NewRecords(Body, frozen=True):
    """`partition` is for all records, whatever their keys are. `expected_last` appends them only if this is
    the offset of the last record in their partition, or -1 only if it never had any."""

    records: Annotated[list[NewRecord], Meta(min_length=1, max_length=RECORDS_MAX)]
    partition: Annotated[int, Meta(ge=0)] | None = None
    expected_last: Annotated[int, Meta(ge=-1)] | None = None


class WriteQuery(Body, frozen=True):
    # 0: respond before the records are stored. 1 and all: when a majority of the nodes has stored them.
    acks: Literal["0", "1", "all"] = "all"


class AppendedRecords(msgspec.Struct, frozen=True):
    partition: int
    first: int  # the offsets of the first and the last record
    last: int


class WrittenRecords(msgspec.Struct, frozen=True):
    appended: tuple[AppendedRecords, ...]


@routes.add(
    "POST", f"{PATH}/<name>/records", "Write records", body=NewRecords, large_body=LARGE_BODY,
    query=WriteQuery, answers={201: WrittenRecords, 202: None}, limit="topic_writes", idempotent_by_key=True,
    needs_newest=False,
    problems=("not_found", "forbidden", "conflict", "invalid_field", "too_large"), publishes=True,
)  # fmt: skip
async def write_records(
    node: Node,
    request: Request,
    viewer: int,
    idempotency: IdempotencyKeys,
    query: WriteQuery,
    body: NewRecords,
    name: str,
) -> Response:
    caller = caller_of(node, request)
    topic = await actions.before_appending(caller, name)
    has_key = request.header("idempotency-key") is not None
    async with idempotency.once(request, msgspec.json.encode(body) if has_key else b"") as retry:
        batches = _by_partition(topic, body, retry)
        commands = [
            AppendBatch(
                topic.log_id(number),
                viewer,
                len(records),
                PACKED,
                _encode(number, records),
                body.expected_last,
            )
            for number, records in batches.items()
        ]
        caller.retry = retry
        if query.acks == "0":
            await actions.append_later(caller, commands)
            return empty(202)
        results = await actions.append(caller, commands)
    appended = [
        AppendedRecords(number, batch.first, batch.first + len(records) - 1)
        for (number, records), batch in zip(batches.items(), results, strict=True)
    ]
    return render(WrittenRecords(tuple(appended)), 201)


def _by_partition(topic: TopicInfo, body: NewRecords, retry: Retry | None) -> dict[int, list[Record]]:
    """Raises Problem invalid_field, too_large."""
    logs, fixed = topic.logs, body.partition
    if fixed is not None and fixed >= logs:
        raise Problem("invalid_field", f"partition: this topic has the partitions 0 to {logs - 1}")
    # A retry must choose the same partition.
    unkeyed = (int.from_bytes(retry.base[:4], "big") if retry else next(_turns)) % logs
    batches: dict[int, list[Record]] = {}
    for place, new in enumerate(body.records):
        record = _record(new, place)
        if fixed is not None:
            number = fixed
        else:
            number = unkeyed if record.key is None else log_of(record.key, logs)
        batches.setdefault(number, []).append(record)
    if body.expected_last is not None and len(batches) > 1:
        raise Problem("invalid_field", "expected_last: these records belong to several partitions")
    return batches


def _record(new: NewRecord, place: int) -> Record:
    key = new.key_base64 if new.key is None else new.key.encode()
    value = new.value_base64
    if (new.value is UNSET) is (value is None):
        raise Problem("invalid_field", f"records[{place}]: expected a value, or a value_base64")
    if new.value is not UNSET:
        value = bytes(new.value)
        if value == b"null":
            value = None
    if value is not None and len(value) > VALUE_BYTES_MAX:
        detail = (
            f"records[{place}].value: {len(value)} bytes; at most {VALUE_BYTES_MAX} are allowed: {ADVICE}"
        )
        raise Problem("too_large", detail)
    headers = tuple((name, text.encode()) for name, text in new.headers.items()) if new.headers else ()
    at_ms = 0 if new.time is None else moment_ms(f"records[{place}].time", new.time)
    return Record(key, value, headers, at_ms)


def _encode(number: int, records: list[Record]) -> bytes:
    data = encode(records)
    if len(data) > BATCH_BYTES_MAX:
        size = f"the records for partition {number} have {len(data)} bytes"
        raise Problem("too_large", f"{size}; send at most {BATCH_BYTES_MAX} at once")
    return data

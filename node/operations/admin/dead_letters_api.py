"""Dead letters: failed media jobs, and messages that another partition rejected.

An admin can list, retry and drop them. A media job is named by its medium, a message by `partition:number`.
"""

from itertools import islice
from os import urandom
from typing import Any, Final

import msgspec

from cluster.clock import now_ms
from cluster.partition import mailbox
from cluster.partition.commands import FEATURE_LEVEL, Declined, DropDeadLetter, RetryDeadLetter
from cluster.partition.keys import DEAD_LETTERS, DeadLetter, DeadLetterKey
from node.features.media.job_runner import JobRunner
from node.features.state_machine import MODULES
from node.http.admin_routes import AdminRoutes
from node.http.consistency import add_token
from node.http.pagination import Limit
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import media_jobs as jobs
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import USERS, FailedJob
from storage.ids import partition_of
from storage.rows import Reader

PAGE: Final = 50
BODY_TEXT_MAX: Final = 2000  # characters of a message that are shown

routes = AdminRoutes("admin_letters")


class ListQuery(Body, frozen=True):
    after: str = ""  # the `next` of the previous page
    limit: Limit = PAGE


class FailedMedium(msgspec.Struct, frozen=True):
    media_id: str
    owner_id: str
    owner: str  # the username; empty if the account was deleted
    attempts: int
    reason: str
    failed_at: str


class FailedMedia(msgspec.Struct, frozen=True):
    failed: list[FailedMedium]
    next: str | None  # the `after` of the next page


class Letter(msgspec.Struct, frozen=True):
    id: str  # partition:number
    source: int  # the partition that sent it
    sequence: int  # 0: not a message, but work of the partition itself
    at: str
    code: str
    detail: str
    kind: str  # the message's name
    bytes: int


class LetterWhole(Letter, frozen=True):
    body: str


class Letters(msgspec.Struct, frozen=True):
    letters: list[Letter]
    next: str | None


_KINDS: Final = {
    (table, kind.__struct_config__.tag): kind
    for table in ("MESSAGES", "WORK")
    for module in MODULES
    for kind in getattr(module, table, {})
}


def list_failed(node: Node, query: ListQuery) -> FailedMedia:
    after = _number(query.after) if query.after else None
    with node.database.read() as rows:
        found = _failed_after(rows, node.partitions, after, query.limit + 1)
    following = found[query.limit - 1].media_id if len(found) > query.limit else None
    return FailedMedia(found[: query.limit], following)


def list_letters(node: Node, query: ListQuery) -> Letters:
    after = _after(query.after)
    partitions = [number for number in sorted(node.engine.dead_letters()) if number >= after[0]]
    found: list[Letter] = []
    with node.database.read() as rows:
        for partition in partitions:
            beyond = DeadLetterKey(partition, after[1]) if partition == after[0] else None
            scan = DEAD_LETTERS.scan(rows, partition, beyond=beyond)
            found += [_letter(key, row) for key, row in islice(scan, query.limit + 1 - len(found))]
    following = found[query.limit - 1].id if len(found) > query.limit else None
    return Letters(found[: query.limit], following)


@routes.add(
    "GET", "/v1/admin/media/failed", "Failed media jobs", query=ListQuery,
    answers={200: FailedMedia},
)  # fmt: skip
def failed_media(node: Node, query: ListQuery) -> Response:
    return render(list_failed(node, query))


@routes.add(
    "GET", "/v1/admin/media/failed/<id:media_id>", "A failed media job", answers={200: FailedMedium},
    problems=("not_found",),
)  # fmt: skip
def failed_medium(rows: Reader, media_id: int) -> Response:
    letter = jobs.failed_job(rows, partition_of(media_id), media_id)
    if letter is None:
        raise Problem("not_found", f"medium {media_id} has no failed job")
    return render(_medium(rows, media_id, letter))


@routes.add(
    "POST", "/v1/admin/media/failed/<id:media_id>/retry", "Retry a failed media job",
    answers={204: None}, problems=("not_found",),
)  # fmt: skip
async def retry_medium(node: Node, request: Request, media_id: int) -> Response:
    home = partition_of(media_id)
    add_token(request, await node.database.do(home, jobs.RetryFailed(media_id), grows=False))
    await node.database.visible(home)
    node.get(JobRunner).wake(media_id)
    return empty()


@routes.add(
    "POST", "/v1/admin/media/failed/<id:media_id>/drop", "Discard a failed media job; its medium stays",
    answers={204: None}, problems=("not_found",),
)  # fmt: skip
async def drop_medium(node: Node, request: Request, media_id: int) -> Response:
    command = jobs.DropFailed(media_id)
    add_token(request, await node.database.do(partition_of(media_id), command, grows=False))
    return empty()


@routes.add(
    "GET", "/v1/admin/dead-letters", "Rejected messages between partitions", query=ListQuery,
    answers={200: Letters},
)  # fmt: skip
def letters(node: Node, query: ListQuery) -> Response:
    return render(list_letters(node, query))


@routes.add(
    "GET", "/v1/admin/dead-letters/<name>", "A rejected message", answers={200: LetterWhole},
    problems=("not_found",),
)  # fmt: skip
def letter(rows: Reader, name: str) -> Response:
    partition, number = _letter_id(name)
    row = mailbox.find_dead_letter(rows, partition, number)
    if row is None:
        raise Problem("not_found", f"there is no dead letter {name[:40]}")
    return render(_whole(DeadLetterKey(partition, number), row))


@routes.add(
    "POST", "/v1/admin/dead-letters/<name>/retry", "Retry a rejected message",
    answers={204: None}, problems=("not_found", "conflict"),
)  # fmt: skip
async def retry_letter(node: Node, name: str) -> Response:
    partition, number = _letter_id(name)
    command = RetryDeadLetter(now_ms(), FEATURE_LEVEL, urandom(16), number)
    return await _order(node, partition, command)


@routes.add(
    "POST", "/v1/admin/dead-letters/<name>/drop", "Discard a rejected message", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def drop_letter(node: Node, name: str) -> Response:
    partition, number = _letter_id(name)
    return await _order(node, partition, DropDeadLetter(number))


async def _order(node: Node, partition: int, command: RetryDeadLetter | DropDeadLetter) -> Response:
    if partition not in node.engine.partitions:
        raise Problem("not_found", f"there is no partition {partition}")
    outcome = await node.database.router.execute_repeatable(partition, command)
    if isinstance(outcome, Declined):
        if outcome.code == "not_found" and "dead letter" in outcome.detail:
            raise Problem("not_found", outcome.detail)
        raise Problem("conflict", f"rejected again: {outcome.code}: {outcome.detail}")
    return empty()


def _failed_after(rows: Reader, partitions: int, after: int | None, most: int) -> list[FailedMedium]:
    """In the order of partitions and media, beyond `after`."""
    start = 0 if after is None else partition_of(after)
    found: list[FailedMedium] = []
    for partition in range(start, partitions):
        beyond = after if after is not None and partition == start else 0
        for media_id, letter in jobs.failed_jobs(rows, partition, beyond, most - len(found)):
            found.append(_medium(rows, media_id, letter))
        if len(found) >= most:
            break
    return found


def _medium(rows: Reader, media_id: int, letter: FailedJob) -> FailedMedium:
    owner = USERS.get(rows, UserKey(letter.owner))
    return FailedMedium(
        media_id=str(media_id),
        owner_id=str(letter.owner),
        owner=owner.username if owner else "",
        attempts=letter.attempts,
        reason=letter.reason,
        failed_at=rfc3339(letter.failed_ms),
    )


def _letter(key: DeadLetterKey, row: DeadLetter) -> Letter:
    return Letter(
        id=f"{key.partition}:{key.number}",
        source=row.source,
        sequence=row.sequence,
        at=rfc3339(row.at_ms),
        code=row.code,
        detail=row.detail,
        kind=_decoded(row)[0],
        bytes=len(row.body),
    )


def _whole(key: DeadLetterKey, row: DeadLetter) -> LetterWhole:
    return LetterWhole(**msgspec.structs.asdict(_letter(key, row)), body=_decoded(row)[1])


def _decoded(row: DeadLetter) -> tuple[str, str]:
    """The name and fields of a message, as text. The name of an unknown message, from the meta group or a
    later version, is `unknown`."""
    fields: Any = msgspec.msgpack.decode(row.body)
    table = "WORK" if row.sequence == mailbox.WORK_SEQUENCE else "MESSAGES"
    kind = _KINDS.get((table, fields[0])) if isinstance(fields, list) and fields else None
    if kind is None:
        return "unknown", _shown(fields)[:BODY_TEXT_MAX]
    named = zip(kind.__struct_fields__, fields[1:], strict=False)
    return kind.__name__, ", ".join(f"{name}={_shown(value)}" for name, value in named)[:BODY_TEXT_MAX]


def _shown(value: Any) -> str:
    return value.hex() if isinstance(value, bytes) else repr(value)


def _letter_id(name: str) -> tuple[int, int]:
    """The partition and number in a name. Raises Problem not_found."""
    partition, colon, number = name.partition(":")
    if not colon or not all(
        part.isascii() and part.isdecimal() and len(part) < 20 for part in (partition, number)
    ):
        raise Problem("not_found", f"{name[:40]!r} is not the name of a dead letter: want partition:number")
    if int(partition) > 0xFFFF:
        raise Problem("not_found", f"there is no partition {partition}")
    return int(partition), int(number)


def _after(name: str) -> tuple[int, int]:
    """The position in the list that `after` names; before the first letter if it is empty."""
    try:
        return _letter_id(name) if name else (-1, 0)
    except Problem as problem:
        raise Problem("invalid_field", f"after: {problem.detail}") from None


def _number(text: str) -> int:
    if not (text.isascii() and text.isdecimal() and len(text) < 20):
        raise Problem("invalid_field", f"after: {text[:40]!r} is not an id")
    return int(text)

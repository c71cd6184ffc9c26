"""Making the files of old photos and videos again, after a new version has better encoding settings."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Annotated, Final, Literal

import msgspec
import trio

from cluster.clock import now_ms
from node.features.media import remake_commands as remakes
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, render
from node.images.variant_specs import ENCODING_SETTINGS
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import USERS
from storage.ids import partition_of
from storage.rows import Reader

COMMANDS_PARALLEL_MAX: Final = 16  # one for each partition; they share the journal's syncs
USERNAME_MAX: Final = 100  # characters that are looked up; no name is as long

State = Literal["none", "running", "complete", "stopped"]

routes = AdminRoutes("admin_media")


class NewRemake(Body, frozen=True):
    since: str = ""  # only what was uploaded from this day on (UTC): 2026-12-23
    username: Annotated[str, msgspec.Meta(max_length=USERNAME_MAX)] = ""  # only this user's


class RemakeStatus(msgspec.Struct, frozen=True):
    state: State
    begun_at: str | None
    since: str | None
    username: str | None
    partitions: int  # that take part
    partitions_done: int
    made: int  # photos and videos; recorded every 20 of a partition
    failed: int  # those that stay as they were


NONE: Final = RemakeStatus("none", None, None, None, 0, 0, 0, 0)


@routes.add(
    "GET",
    "/v1/admin/media/remake",
    "The progress of making photos and videos again",
    answers={200: RemakeStatus},
)
def show_remake(node: Node, rows: Reader) -> Response:
    return render(_status(rows, node.partitions))


@routes.add(
    "POST", "/v1/admin/media/remake", "Make photos and videos again, with the present settings",
    body=NewRemake, answers={202: RemakeStatus}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def begin_remake(node: Node, body: NewRemake) -> Response:
    if node.database.level < Level.VIDEOS:
        raise Problem("conflict", "all nodes must be upgraded first")
    user = 0
    if body.username:
        with node.database.read() as rows:
            user = node.find_user(rows, body.username) or 0
        if not user:
            raise Problem("not_found", f"there is no account named {body.username}")
    since_ms = _day_ms(body.since) if body.since else 0
    partitions = [partition_of(user)] if user else range(node.partitions)
    command = remakes.BeginRemake(now_ms(), since_ms, user, ENCODING_SETTINGS)
    await _stop(node)  # partitions that do not take part in the new one
    return await _send(node, command, partitions, 202)


@routes.add(
    "POST", "/v1/admin/media/remake/stop", "Stop making photos and videos again; what was made stays",
    answers={200: RemakeStatus},
)  # fmt: skip
async def stop_remake(node: Node) -> Response:
    await _stop(node)
    with node.database.read() as rows:
        return render(_status(rows, node.partitions))


async def _stop(node: Node) -> None:
    with node.database.read() as rows:
        found = [(number, remakes.remake_of(rows, number)) for number in range(node.partitions)]
    running = [number for number, remake in found if remake is not None and not remake.ended_ms]
    if running:
        await _send(node, remakes.StopRemake(), running, 200)


async def _send(node: Node, command: msgspec.Struct, partitions: Sequence[int], status: int) -> Response:
    """Send a command to these partitions. Returns the resulting status of the remake."""
    limiter = trio.CapacityLimiter(COMMANDS_PARALLEL_MAX)

    async def send(partition: int) -> None:
        async with limiter:
            await node.database.do(partition, command, grows=False)

    async with trio.open_nursery() as nursery:
        for partition in partitions:
            nursery.start_soon(send, partition)
    await node.database.visible(*partitions)
    with node.database.read() as rows:
        return render(_status(rows, node.partitions), status)


def _status(rows: Reader, partitions: int) -> RemakeStatus:
    """The newest remake, summed up over its partitions."""
    found = [one for number in range(partitions) if (one := remakes.remake_of(rows, number)) is not None]
    if not found:
        return NONE
    newest = max(one.begun_ms for one in found)
    mine = [one for one in found if one.begun_ms == newest]
    user = USERS.get(rows, UserKey(mine[0].user)) if mine[0].user else None
    done = sum(one.ended_ms > 0 for one in mine)
    state: State = "stopped" if any(one.stopped for one in mine) else "complete"
    return RemakeStatus(
        state=state if done == len(mine) else "running",
        begun_at=rfc3339(newest),
        since=rfc3339(mine[0].since_ms) if mine[0].since_ms else None,
        username=user.username if user else None,
        partitions=len(mine),
        partitions_done=done,
        made=sum(one.made for one in mine),
        failed=sum(one.failed for one in mine),
    )


def _day_ms(text: str) -> int:
    """The beginning of a day (UTC), in milliseconds since 1970. Raises Problem invalid_field."""
    try:
        day = datetime.strptime(text, "%Y-%m-%d").replace(tzinfo=UTC)
    except ValueError:
        raise Problem("invalid_field", f"since: {text[:40]!r} is not a date such as 2026-12-23") from None
    return max(0, int(day.timestamp() * 1000))

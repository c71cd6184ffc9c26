"""The progress of making media again, as the API shows it to admins."""

from typing import Literal

import msgspec

from node.features.media import remake_commands
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import USERS
from storage.rows import Reader

State = Literal["none", "running", "complete", "stopped"]


class RemakeStatus(msgspec.Struct, frozen=True):
    state: State
    begun_at: str | None
    since: str | None
    username: str | None
    partitions: int  # that take part
    partitions_done: int
    made: int  # photos and videos; recorded every 20 of a partition
    failed: int  # those that stay as they were


def view_remake(rows: Reader, partitions: int) -> RemakeStatus:
    """Return the newest remake, summed up over its partitions."""
    all_remakes = [
        remake
        for number in range(partitions)
        if (remake := remake_commands.remake_of(rows, number)) is not None
    ]
    if not all_remakes:
        return RemakeStatus("none", None, None, None, 0, 0, 0, 0)
    newest = max(remake.begun_ms for remake in all_remakes)
    mine = [remake for remake in all_remakes if remake.begun_ms == newest]
    user = USERS.get(rows, UserKey(mine[0].user)) if mine[0].user else None
    done = sum(remake.ended_ms > 0 for remake in mine)
    state: State = "stopped" if any(remake.stopped for remake in mine) else "complete"
    return RemakeStatus(
        state=state if done == len(mine) else "running",
        begun_at=rfc3339(newest),
        since=rfc3339(mine[0].since_ms) if mine[0].since_ms else None,
        username=user.username if user else None,
        partitions=len(mine),
        partitions_done=done,
        made=sum(remake.made for remake in mine),
        failed=sum(remake.failed for remake in mine),
    )

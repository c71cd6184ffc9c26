"""The row of automatic backups, and the command with which one node at a time changes it."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from storage.keys import U16, Key
from storage.records import Codec
from storage.rows import Reader, Table

PARTITION: Final = 0


class ScheduleKey(Key, kind=0x23):
    """There is one row, once a node has had a destination."""

    partition: U16


class Schedule(msgspec.Struct, frozen=True, omit_defaults=True):
    """Times are Unix ms; 0: never."""

    node: str = ""  # makes the backups, with the next three settings; empty: they are off
    destination: str = ""
    every_ms: int = 0
    at_ms: int | None = None  # the time of day
    claim: str = ""  # random; of the last attempt
    attempt_ms: int = 0  # when it began
    lease_ms: int = 0  # until when no other node begins one; 0: the attempt has ended
    unchecked: str = ""  # the backup that it has made, until that is verified
    last: str = ""  # the last backup that was verified
    last_ms: int = 0  # when its attempt began
    trial_ms: int = 0  # the same for the last successful trial restore
    failures: int = 0  # attempts in a row
    retry_ms: int = 0
    cause: str = ""  # of the present problem, such as "passphrase"
    detail: str = ""
    since_ms: int = 0  # of the first problem after an attempt without one


SCHEDULES: Final = Table(ScheduleKey, Codec(Schedule, keeps_long_head=True))


class StoreSchedule(msgspec.Struct, array_like=True, frozen=True, tag=1661):
    """Returns whether the row was stored: it was still `before`, or has the same claim as `after`."""

    before: Schedule
    after: Schedule


def store_schedule(apply: Apply, command: StoreSchedule) -> bool:
    stored = SCHEDULES.get(apply, ScheduleKey(apply.partition)) or Schedule()
    if stored != command.before and stored.claim != command.after.claim:
        return False
    SCHEDULES.put(apply, ScheduleKey(apply.partition), command.after)
    return True


def read_schedule(rows: Reader) -> Schedule:
    return SCHEDULES.get(rows, ScheduleKey(PARTITION)) or Schedule()


COMMANDS: Final[dict[type, Callable[..., Any]]] = {StoreSchedule: store_schedule}

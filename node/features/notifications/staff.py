"""Finds the admins and moderators. No table lists them, so this reads all accounts."""

from itertools import groupby, islice
from typing import Final

import trio

from node.runtime.database import Database
from node.runtime.supervision import Skipped
from node.social.keys import UserKey
from node.social.records import NAMES, USERS
from storage.ids import partition_of

NAMES_AT_ONCE: Final = 200  # read without a pause for requests: 2 ms


class Staff:
    """The result of one search."""

    def __init__(self) -> None:
        self.roles: dict[int, str] = {}  # by user
        self.names_read = 0


async def find_staff(database: Database, partitions: range, skipped: Skipped) -> Staff:
    """Return the staff of the partitions that can be read. The rows of a partition that has no leader may
    lack a new admin, so it counts as skipped all the same."""
    staff = Staff()
    for partition in partitions:
        if not database.is_reachable(partition):
            skipped.add(partition)
        with skipped.if_unavailable(partition):
            await _add_named_in(database, partition, staff, skipped)
    return staff


async def _add_named_in(database: Database, partition: int, staff: Staff, skipped: Skipped) -> None:
    """Add those whose names are in the partition. The account of a changed name is in another."""
    last = None
    while True:
        with database.read() as rows:
            names = list(islice(NAMES.scan(rows, partition, beyond=last), NAMES_AT_ONCE))
            users = sorted((name.user for _, name in names if name.user), key=partition_of)
            for home, some in groupby(users, partition_of):
                with skipped.if_unavailable(home):
                    accounts = USERS.get_many(rows, set(map(UserKey, some)))
                    staff.roles |= {
                        key.user: user.role for key, user in accounts.items() if user.role != "user"
                    }
        staff.names_read += len(names)
        await trio.lowlevel.checkpoint()
        if len(names) < NAMES_AT_ONCE:
            return
        last = names[-1][0]

"""Finds the private accounts that a group's leader may add by their full names.

The search hides which private account has a name, and adding it would show that. So a leader finds only
people whose names and usernames the site shows or entrusts to them:

- those in the groups that they lead, and those who ask to join these;
- the people of imported lists, unless every member can make a group and so become a leader;
- everybody, if they are an admin.
"""

from collections.abc import Iterator
from itertools import batched
from typing import Final

import trio

from node.features.accounts.typed_names import Accepts
from node.features.follows.reads import plain_name
from node.features.member_groups.actions import maker_of
from node.features.member_groups.commands import MEMBERS_MAX
from node.features.member_groups.reads import people_page
from node.features.member_groups.rows import group_policy, groups_of, member_ids, require_group
from node.features.sign_up import imported_account_commands
from node.runtime.caller import Caller
from node.social.keys import UserKey
from node.social.records import NAMES, USERS
from node.social.visibility import is_retired
from storage.rows import Reader

READ_AT_ONCE: Final = 200  # accounts, between two pauses for requests


async def known_people(caller: Caller, names: list[str], accepts: Accepts) -> dict[str, set[int]]:
    """Return those who have one of the full names, by their `plain_name`."""
    database, is_admin = caller.node.database, maker_of(caller) == "admins"
    plain_names = {plain_name(name) for name in names if not name.startswith("@")}
    if not plain_names:
        return {}
    with database.read() as rows:
        led = set(_led_people(rows, caller.user))
        is_trusted = is_admin or group_policy(rows).makers != "members"
    candidates = set(led)
    for partition in range(caller.node.partitions if is_trusted else 0):
        with database.read() as rows:
            candidates.update(name.user for _, name in NAMES.scan(rows, partition) if name.user)
        await trio.lowlevel.checkpoint()
    known: dict[str, set[int]] = {}
    for batch in batched(sorted(candidates), READ_AT_ONCE, strict=False):
        with database.read() as rows:
            for (user,), account in USERS.get_many(rows, map(UserKey, batch)).items():
                name = plain_name(" ".join(account.display_name.split()))
                if name not in plain_names or is_retired(account) or not accepts(rows, user):
                    continue
                if is_admin or user in led or imported_account_commands.find(rows, user):
                    known.setdefault(name, set()).add(user)
        await trio.lowlevel.checkpoint()
    return known


def _led_people(rows: Reader, leader: int) -> Iterator[int]:
    for group_id in groups_of(rows, leader):
        if leader in require_group(rows, group_id).leaders:
            yield from member_ids(rows, group_id)
            yield from people_page(rows, group_id, None, MEMBERS_MAX, requests=True)[0]

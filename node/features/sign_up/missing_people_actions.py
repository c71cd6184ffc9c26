"""Retires the members of some groups who are missing from a list, or removes them from these groups.

A wrong list would lock a whole school out. So nothing changes until an admin has confirmed exactly these
people, every line must be readable, and whoever may be the person of a line stays.
"""

from collections.abc import Sequence
from typing import Final, Literal

import msgspec
import trio
from blake3 import blake3

from node.features.accounts import retirement_actions
from node.features.member_groups.actions import remove_members
from node.features.member_groups.rows import groups_of, member_ids, require_group
from node.features.sign_up import imported_account_commands
from node.features.sign_up.list_actions import PLANNED_AT_ONCE, Planned, identities_of
from node.features.sign_up.lists.reading import PeopleList, is_only_a_name
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.visibility import is_retired
from storage.rows import Reader

MissingAction = Literal["", "retire", "remove"]
Exemption = Literal["admin", "moderator", "leader", "uncertain"]  # the last: a line may mean this person

MISREAD: Final = ("lost_letters", "lost_digits", "doubtful_letters")  # findings that skip no line
CONFIRMATION_BYTES: Final = 6  # It guards against mistakes, and admins may type it.


class MissingPerson(msgspec.Struct, frozen=True):
    id: str
    username: str
    display_name: str
    groups: tuple[str, ...]  # the names of those among the chosen groups
    guest_links: int = 0  # that retiring stops
    exemption: Exemption | None = None


class MissingPeople(msgspec.Struct, frozen=True):
    action: Literal["retire", "remove"]
    group_ids: tuple[str, ...]
    people: tuple[MissingPerson, ...]
    exempt: tuple[MissingPerson, ...]  # no line is certain to be theirs, but they stay
    unreadable_lines: tuple[int, ...]  # nothing is imported while there are any
    confirmation: str  # for `confirm_missing`; it changes with the list, the choices and `people`


async def plan_missing(
    node: Node, listed: PeopleList, planned: list[Planned], action: Literal["retire", "remove"],
    group_ids: Sequence[int],
) -> MissingPeople:  # fmt: skip
    """Raises Refused `not_found` for a group, and `conflict` if the cluster cannot retire accounts yet."""
    if action == "retire":
        node.database.require_level(Level.VERSION_1_3)
    group_ids, listed_users = sorted(set(group_ids)), {plan.user for plan in planned}
    groups: dict[int, list[str]] = {}  # by user
    for group_id in group_ids:
        with node.database.read() as rows:
            name = require_group(rows, group_id).name
            for user in set(member_ids(rows, group_id)) - listed_users:
                groups.setdefault(user, []).append(name)
        await trio.lowlevel.checkpoint()
    candidates, digests = await _possible_matches(node, listed, planned)
    people, exempt, users = list[MissingPerson](), list[MissingPerson](), list(groups)
    for start in range(0, len(users), PLANNED_AT_ONCE):
        with node.database.read() as rows:
            accounts = USERS.get_many(rows, map(UserKey, users[start : start + PLANNED_AT_ONCE]))
        for (user,), account in accounts.items():
            if account.state == "deleted" or (action == "retire" and is_retired(account)):
                continue
            with node.database.read() as rows:
                exemption = _exemption(rows, user, account.role, candidates, digests)
            stops_links = action == "retire" and not exemption
            person = MissingPerson(
                str(user), account.username, account.display_name, tuple(groups[user]),
                await retirement_actions.count_guest_links(node, user) if stops_links else 0, exemption,
            )  # fmt: skip
            (exempt if exemption else people).append(person)
        await trio.lowlevel.checkpoint()
    shown = repr((listed.text.split(), action, group_ids, sorted((one.id, one.groups) for one in people)))
    return MissingPeople(
        action, tuple(map(str, group_ids)), _in_order(people), _in_order(exempt), _unreadable_lines(listed),
        blake3(shown.encode()).hexdigest(length=CONFIRMATION_BYTES),
    )  # fmt: skip


def _in_order(people: list[MissingPerson]) -> tuple[MissingPerson, ...]:
    return tuple(sorted(people, key=lambda one: (one.groups, one.display_name.casefold(), one.username)))


async def _possible_matches(
    node: Node, listed: PeopleList, planned: list[Planned]
) -> tuple[set[int], set[bytes]]:
    """Return the accounts that may be those of a line, and the digests of the list's numbers, usernames and
    addresses. These protect a person whose name has changed."""
    repeated = {int(finding.values["line"]) for finding in listed.findings if finding.code == "repeated"}
    candidates, digests = set[int](), set[bytes]()
    for start in range(0, len(planned), PLANNED_AT_ONCE):
        for plan in planned[start : start + PLANNED_AT_ONCE]:
            if plan.is_doubtful or not plan.user or plan.person.line in repeated:
                candidates.update(plan.candidates.values())
            identities = identities_of(node, plan.person)
            digests.update(digest for digest, text in identities.items() if not is_only_a_name(text))
        await trio.lowlevel.checkpoint()
    return candidates, digests


def _exemption(
    rows: Reader, user: int, role: str, candidates: set[int], digests: set[bytes]
) -> Exemption | None:
    if role != "user":
        return "admin" if role == "admin" else "moderator"
    if any(user in require_group(rows, group_id).leaders for group_id in groups_of(rows, user)):
        return "leader"
    imported = imported_account_commands.find(rows, user)
    return "uncertain" if user in candidates or (imported and imported.person in digests) else None


def _unreadable_lines(listed: PeopleList) -> tuple[int, ...]:
    """Return the lines that may hide a person. A line that repeats another one was read."""
    lines = {
        finding.line
        for finding in listed.findings
        if finding.code in MISREAD or (finding.is_skipped and finding.code != "repeated")
    }
    return tuple(sorted(lines))


def is_confirmed(missing: MissingPeople, confirmation: str) -> bool:
    return not missing.people or confirmation == missing.confirmation


def check_confirmed(missing: MissingPeople, confirmation: str) -> None:
    """Raises Problem conflict."""
    if lines := missing.unreadable_lines:
        detail = f"line {lines[0]} is unreadable, so its person could count as missing; correct it"
        raise Problem("conflict", f"nothing was imported: {detail}")
    if not is_confirmed(missing, confirmation):
        detail = "confirm_missing must be the `confirmation` of a current preview; check the preview again"
        raise Problem("conflict", f"nothing was imported: {detail}")


async def end_missing(caller: Caller, missing: MissingPeople) -> None:
    """Retire or remove the people. After a failure, the next import offers the rest."""
    users = [int(person.id) for person in missing.people]
    if missing.action == "retire":
        await retirement_actions.retire(caller, users)
    else:
        for group_id in missing.group_ids:
            await remove_members(caller, int(group_id), users)

"""Imports a list with an admin's choices: accounts for members only, and groups from a column.

Anybody can take any name, so neither choice affects an account that only a name connects to its line, until
the admin confirms the match. Groups are filled last, and one that fails keeps nobody from getting an account.
"""

from collections.abc import Iterator
from typing import Literal, NamedTuple

import msgspec
import trio
from msgspec.structs import replace

from cluster.partition.commands import Refused
from node.features.accounts import waiting_account_commands
from node.features.accounts.members_only_commands import NEXT, members_only_of
from node.features.member_groups.actions import add_members, create_group
from node.features.member_groups.commands import MEMBERS_MAX, GroupChoices
from node.features.member_groups.rows import (
    NAME_MAX,
    checked_name,
    find_named,
    folded_name,
    is_member,
    require_group,
)
from node.features.sign_up.imported_account_commands import JOINED, WAITING
from node.features.sign_up.list_actions import PLANNED_AT_ONCE, Planned, create_accounts, plan_accounts
from node.features.sign_up.lists.errors import Finding
from node.features.sign_up.lists.reading import PeopleList
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import EVERYONE, MEMBERS_ONLY, OFF
from node.social.feature_levels import Level
from node.social.people import usernames
from storage.rows import Reader

Hiding = Literal["", "set", "lock"]


class ListChoices(NamedTuple):
    members_only: Hiding = ""
    group_column: str = ""
    confirmed: frozenset[str] = frozenset()  # each is "LINE:USERNAME", in lower case


class NameMatch(msgspec.Struct, frozen=True):
    """An existing account that may belong to the person of a line."""

    line: int
    display_name: str  # in the list
    groups: tuple[str, ...]
    username: str
    confirmed: bool


class ImportedGroup(msgspec.Struct, frozen=True):
    name: str
    new: bool
    added: int  # people of the list who were no members yet, without unconfirmed matches
    id: str | None = None  # None until it exists
    joining: str = "managed"
    leaders: tuple[str, ...] = ()  # usernames
    members: int = 0  # before the import


class ListPlan(NamedTuple):
    people: list[Planned]
    matches: list[NameMatch]
    groups: list[ImportedGroup]
    findings: list[Finding]  # about groups
    public_names: int  # people whom visitors or other servers see once they have signed in


async def plan_list(node: Node, listed: PeopleList, choices: ListChoices) -> ListPlan:
    """Return what an import would do. Raises Refused `conflict` if the choices need a later feature level."""
    if choices.members_only or choices.group_column:
        node.database.require_level(Level.VERSION_1_2)
    site, planned = await node.site.current_view(), await plan_accounts(node, listed)
    listed_users = {plan.user for plan in planned}
    people, matches, public_names = list[Planned](), list[NameMatch](), 0
    for start in range(0, len(planned), PLANNED_AT_ONCE):
        with node.database.read() as rows:
            for plan in planned[start : start + PLANNED_AT_ONCE]:
                plan, match = _match(node, rows, plan, choices, listed_users)
                if choices.members_only and not plan.is_doubtful:
                    plan = replace(plan, members_only=choices.members_only)
                elif site.new_accounts == MEMBERS_ONLY and not plan.user:
                    plan = replace(plan, members_only="set")
                people.append(plan)
                matches += [match] if match else []
                is_hidden = plan.members_only or (plan.user and members_only_of(rows, plan.user))
                public_names += bool(plan.username and not is_hidden)
        await trio.lowlevel.checkpoint()
    with node.database.read() as rows:
        entries = list(_plan_groups(rows, people))
    return ListPlan(
        people, matches, [entry for entry in entries if isinstance(entry, ImportedGroup)],
        [entry for entry in entries if isinstance(entry, Finding)],
        public_names if site.readers == EVERYONE or site.federation != OFF else 0,
    )  # fmt: skip


def _match(
    node: Node, rows: Reader, plan: Planned, choices: ListChoices, listed_users: set[int]
) -> tuple[Planned, NameMatch | None]:
    """Return the plan after the admin's confirmation, and the match if there is one to confirm."""
    person, user = plan.person, plan.user
    if not (choices.members_only or person.member_groups) or (user and not plan.is_doubtful):
        return plan, None
    if not user:
        name = plan.namesake if plan.username else person.username
        user = (node.find_user(rows, name) or 0) if name else 0
        if not user or user in listed_users:
            return plan, None
    username, present = usernames(rows, {user}).get(user, ""), members_only_of(rows, user)
    is_confirmed = f"{person.line}:{username.lower()}" in choices.confirmed
    group_ids = [find_named(rows, name) for name in person.member_groups]
    is_in_groups = all(group_id and is_member(rows, group_id, user) for group_id in group_ids)
    match = NameMatch(person.line, person.display_name, person.member_groups, username, is_confirmed)
    if plan.user:
        stays = not choices.members_only or NEXT[choices.members_only][present] == present
        return replace(plan, is_doubtful=not is_confirmed), None if is_in_groups and stays else match
    if is_confirmed:
        waiting = waiting_account_commands.find(rows, user)
        state = WAITING if waiting and waiting.kind == waiting_account_commands.IMPORTED else JOINED
        return Planned(person, username, state, b"", user), match
    # A confirmation is not stored, so the same list would now give the person a second account.
    was_added = group_ids and is_in_groups and not person.username
    return replace(plan, username="") if was_added else plan, match


def _by_group(people: list[Planned]) -> dict[str, tuple[str, list[Planned]]]:
    """Return the first spelling and the people of each folded name."""
    groups: dict[str, tuple[str, list[Planned]]] = {}
    for plan in people:
        for folded, name in {folded_name(name): name for name in plan.person.member_groups}.items():
            groups.setdefault(folded, (name, []))[1].append(plan)
    return groups


def _joiners(rows: Reader, group_id: int | None, people: list[Planned]) -> list[Planned]:
    certain = (plan for plan in people if plan.username and not plan.is_doubtful)
    return [plan for plan in certain if not (group_id and is_member(rows, group_id, plan.user))]


def _plan_groups(rows: Reader, people: list[Planned]) -> Iterator[ImportedGroup | Finding]:
    for name, listed in _by_group(people).values():
        line = listed[0].person.line
        try:
            checked_name(name)
        except Refused:
            yield Finding(line, "bad_group", {"name": name[:NAME_MAX], "most": str(NAME_MAX)})
            continue
        group_id = find_named(rows, name)
        added = len(_joiners(rows, group_id, listed))
        if group_id is None:
            yield ImportedGroup(name, new=True, added=added)
            continue
        group = require_group(rows, group_id)
        if group.members + added > MEMBERS_MAX:
            yield Finding(line, "full_group", {"name": group.name, "most": str(MEMBERS_MAX)})
            added = 0
        yield ImportedGroup(
            group.name, new=False, added=added, id=str(group_id), joining=group.joining,
            leaders=tuple(sorted(usernames(rows, set(group.leaders)).values())), members=group.members,
        )  # fmt: skip


async def carry_out(caller: Caller, plan: ListPlan, days: int) -> ListPlan:
    """Create the accounts, fill the groups, and return what was done."""
    people = await create_accounts(caller, plan.people, days)
    by_group, groups, findings = _by_group(people), list[ImportedGroup](), list(plan.findings)
    for group in plan.groups:
        listed, group_id = by_group[folded_name(group.name)][1], int(group.id or 0)
        with caller.node.database.read() as rows:
            user_ids = [joiner.user for joiner in _joiners(rows, group_id, listed) if group.added]
        try:
            if user_ids:
                choices = GroupChoices(name=group.name, joining="managed")
                group_id = group_id or await create_group(caller, choices, leads=False)
                await add_members(caller, group_id, user_ids)
        except (Problem, Refused) as error:
            values = {"name": group.name, "reason": error.detail}
            findings.append(Finding(listed[0].person.line, "unfilled_group", values))
        with caller.node.database.read() as rows:
            added = sum(is_member(rows, group_id, user) for user in set(user_ids))
        groups.append(replace(group, id=str(group_id) if group_id else None, added=added))
    return plan._replace(people=people, groups=groups, findings=findings)

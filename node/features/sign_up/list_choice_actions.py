"""Imports a list with an admin's choices: accounts for members only, and groups from a column.

Anybody can take any name, so neither choice affects an account that only a name connects to its line, until
the admin confirms the match. Groups are filled last, and one that fails keeps nobody from getting an account.
"""

import re
from collections import Counter
from collections.abc import Iterator
from typing import Final, Literal, NamedTuple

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
    groups_of,
    is_member,
    member_ids,
    require_group,
)
from node.features.sign_up import imported_account_commands
from node.features.sign_up.imported_account_commands import JOINED, WAITING
from node.features.sign_up.list_actions import PLANNED_AT_ONCE, Planned, create_accounts, plan_accounts
from node.features.sign_up.lists.errors import Finding
from node.features.sign_up.lists.reading import LOST, PLACEHOLDER, PeopleList, is_only_a_name
from node.features.sign_up.missing_people_actions import (
    MissingAction,
    MissingPeople,
    check_confirmed,
    end_missing,
    plan_missing,
)
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import EVERYONE, MEMBERS_ONLY, OFF
from node.social.feature_levels import Level
from node.social.people import usernames
from node.social.visibility import retired_among
from storage.rows import Reader

Hiding = Literal["", "set", "lock"]

# These separate the groups of a cell. "5/6", "7a/b", "CM1/CM2" and "2025/26" are one group each.
SEVERAL_GROUPS: Final = re.compile(
    r"""[,;|]
    | (?: (?<=LLL) | (?<=\dL) ) \ ?/\ ? (?= LLL | \d+L )  # between words and classes such as 7a
    | (?<=LLL) \ ?/\ ? (?=L+\d) | (?<=L\d) \ ?/\ ? (?=LLL)  # between a word and a class such as Q1
    """.replace("L", r"[^\W\d]"),
    re.VERBOSE,
)
CELL_GROUPS_MAX: Final = 20  # that a cell is split into; one with more has other text


class ListChoices(NamedTuple):
    members_only: Hiding = ""
    group_column: str = ""
    confirmed: frozenset[str] = frozenset()  # each is "LINE:USERNAME", in lower case
    confirm_imported: bool = False  # confirms all matches that are `unambiguous`
    split_groups: bool = False  # reads a cell such as "7a, Choir" as several groups
    missing: MissingAction = ""  # for the members of `missing_from` who are not in the list
    missing_from: tuple[int, ...] = ()  # groups


class NameMatch(msgspec.Struct, frozen=True):
    """An existing account that may belong to the person of a line. A line can have several."""

    line: int
    display_name: str  # in the list
    groups: tuple[str, ...]
    username: str
    confirmed: bool
    account_groups: tuple[str, ...]  # its present groups, or else its group in an earlier list
    unambiguous: bool  # an earlier import made it for this name, which no other account or line has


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
    wrong_confirmations: list[Finding]  # a plan that has any must not be carried out
    missing: MissingPeople | None = None
    retired_lines: frozenset[int] = frozenset()  # whose accounts are retired, and stay so


async def plan_list(node: Node, listed: PeopleList, choices: ListChoices) -> ListPlan:
    """Return what an import would do. Raises Refused `conflict` if the choices need a later feature level,
    and `not_found` for a group."""
    if choices.members_only or choices.group_column:
        node.database.require_level(Level.VERSION_1_2)
    if choices.split_groups:
        listed = await _with_split_groups(node, listed)
    site, planned = await node.site.current_view(), await plan_accounts(node, listed)
    matches = await _matches(node, planned, choices) if choices.members_only or choices.group_column else []
    confirmations = choices.confirmed | {
        f"{match.line}:{match.username.lower()}" for match in matches if match.confirmed
    }
    confirmed, wrong_confirmations = _check_confirmations(planned, confirmations)
    listed_users = {_user_of(plan, confirmed) for plan in planned}
    matched_lines = {match.line for match in matches}
    people, public_names = list[Planned](), 0
    for start in range(0, len(planned), PLANNED_AT_ONCE):
        with node.database.read() as rows:
            for plan in planned[start : start + PLANNED_AT_ONCE]:
                if plan.person.line in confirmed:
                    plan = _confirm(rows, plan, confirmed[plan.person.line])
                elif plan.person.line in matched_lines and not (plan.user or plan.person.username):
                    plan = _avoid_second_account(rows, plan, listed_users)
                if choices.members_only and not plan.is_doubtful:
                    plan = replace(plan, members_only=choices.members_only)
                elif site.new_accounts == MEMBERS_ONLY and not plan.user:
                    plan = replace(plan, members_only="set")
                people.append(plan)
                is_hidden = plan.members_only or (plan.user and members_only_of(rows, plan.user))
                public_names += bool(plan.username and not is_hidden)
        await trio.lowlevel.checkpoint()
    with node.database.read() as rows:
        retired = retired_among(rows, {plan.user for plan in people if plan.user})
    missing = None
    if choices.missing:
        missing = await plan_missing(node, listed, people, choices.missing, choices.missing_from)
    with node.database.read() as rows:
        entries = list(_plan_groups(rows, people, missing))
    return ListPlan(
        people, matches, [entry for entry in entries if isinstance(entry, ImportedGroup)],
        [entry for entry in entries if isinstance(entry, Finding)],
        public_names if site.readers == EVERYONE or site.federation != OFF else 0, wrong_confirmations,
        missing, frozenset(plan.person.line for plan in people if plan.user in retired),
    )  # fmt: skip


async def _with_split_groups(node: Node, listed: PeopleList) -> PeopleList:
    await node.database.require_current(*range(node.partitions))
    people = []
    for start in range(0, len(listed.people), PLANNED_AT_ONCE):
        with node.database.read() as rows:
            for person in listed.people[start : start + PLANNED_AT_ONCE]:
                names = dict.fromkeys(name for cell in person.member_groups for name in _split(rows, cell))
                people.append(replace(person, member_groups=tuple(names)))
        await trio.lowlevel.checkpoint()
    return replace(listed, people=tuple(people))


def _split(rows: Reader, cell: str) -> list[str]:
    """Return the groups of a cell. The name of an existing group stays whole."""
    parts = (part.strip() for part in SEVERAL_GROUPS.split(cell))
    names = [part for part in parts if part and not PLACEHOLDER.fullmatch(part)]
    return names if 0 < len(names) <= CELL_GROUPS_MAX and find_named(rows, cell) is None else [cell]


async def _matches(node: Node, planned: list[Planned], choices: ListChoices) -> list[NameMatch]:
    """Return the accounts to confirm, without those for which a confirmation would change nothing."""
    uncertain = [plan for plan in planned if plan.is_doubtful or not plan.user]
    groups: dict[int, tuple[str, ...]] = {}  # of the accounts that need a decision
    for start in range(0, len(uncertain), PLANNED_AT_ONCE):
        with node.database.read() as rows:
            for plan in uncertain[start : start + PLANNED_AT_ONCE]:
                if not _is_settled(rows, plan, choices.members_only):
                    users = [user for user in plan.candidates.values() if user not in groups]
                    groups |= {user: _account_groups(rows, user) for user in users}
        await trio.lowlevel.checkpoint()
    line_counts = Counter(user for plan in uncertain for user in plan.candidates.values())
    matches = []
    for plan in uncertain:
        person = plan.person
        for username, user in plan.candidates.items():
            if user in groups:
                is_clear = user == plan.user and len(plan.candidates) == line_counts[user] == 1
                is_named = f"{person.line}:{username.lower()}" in choices.confirmed
                match = NameMatch(
                    person.line, person.display_name, person.member_groups, username,
                    confirmed=is_named or (is_clear and choices.confirm_imported),
                    account_groups=groups[user], unambiguous=is_clear,
                )  # fmt: skip
                matches.append(match)
    return matches


def _is_settled(rows: Reader, plan: Planned, hiding: Hiding) -> bool:
    if not plan.user:
        return False
    present = members_only_of(rows, plan.user)
    return _is_in_groups(rows, plan, plan.user) and (not hiding or NEXT[hiding][present] == present)


def _is_in_groups(rows: Reader, plan: Planned, user: int) -> bool:
    group_ids = (find_named(rows, name) for name in plan.person.member_groups)
    return all(group_id and is_member(rows, group_id, user) for group_id in group_ids)


def _account_groups(rows: Reader, user: int) -> tuple[str, ...]:
    if names := sorted(require_group(rows, group_id).name for group_id in groups_of(rows, user)):
        return tuple(names)
    imported = imported_account_commands.find(rows, user)
    return (imported.group,) if imported and imported.group else ()


def _check_confirmations(
    planned: list[Planned], confirmations: frozenset[str]
) -> tuple[dict[int, str], list[Finding]]:
    """Return the confirmed usernames by line, and what is wrong with the confirmations."""
    confirmed, findings, unused = dict[int, str](), list[Finding](), set(confirmations)
    first_lines: dict[int, int] = {}
    for plan in planned:
        line = plan.person.line
        if plan.user and not plan.is_doubtful:
            unused.discard(f"{line}:{plan.username.lower()}")
            continue
        for username in plan.candidates:
            if (text := f"{line}:{username.lower()}") in unused:
                unused.remove(text)
                if confirmed.setdefault(line, username) != username:
                    findings.append(Finding(line, "two_accounts", {"line": str(line)}))
        user = _user_of(plan, confirmed)
        if user and (first := first_lines.setdefault(user, line)) != line:
            values = {"username": confirmed.get(line, plan.username), "first": str(first), "line": str(line)}
            findings.append(Finding(line, "two_lines", values))
    return confirmed, [Finding(0, "no_such_match", {"text": text[:40]}) for text in sorted(unused)] + findings


def _user_of(plan: Planned, confirmed: dict[int, str]) -> int:
    return plan.candidates[confirmed[plan.person.line]] if plan.person.line in confirmed else plan.user


def _confirm(rows: Reader, plan: Planned, username: str) -> Planned:
    user = plan.candidates[username]
    if user == plan.user:
        return replace(plan, is_doubtful=False)
    waiting = waiting_account_commands.find(rows, user)
    state = WAITING if waiting and waiting.kind == waiting_account_commands.IMPORTED else JOINED
    return Planned(plan.person, username, state, b"", user)


def _avoid_second_account(rows: Reader, plan: Planned, listed_users: set[int]) -> Planned:
    """Leave out an unconfirmed line whose person probably has an account: a namesake is in the line's groups,
    or was imported too and nothing in the line tells them apart."""
    unlisted = {username: user for username, user in plan.candidates.items() if user not in listed_users}
    is_probable = any(
        (plan.person.member_groups and _is_in_groups(rows, plan, user))
        or (is_only_a_name(plan.person.identity) and imported_account_commands.find(rows, user))
        for user in unlisted.values()
    )
    namesake = ", ".join(unlisted) if plan.username else plan.namesake
    return replace(plan, username="" if is_probable else plan.username, namesake=namesake)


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


def _plan_groups(
    rows: Reader, people: list[Planned], missing: MissingPeople | None
) -> Iterator[ImportedGroup | Finding]:
    leavers = {int(person.id) for person in missing.people} if missing else set()
    for name, listed in _by_group(people).values():
        line = listed[0].person.line
        try:
            checked_name(name)
        except Refused:
            code = "several_groups" if SEVERAL_GROUPS.search(name) else "bad_group"
            yield Finding(line, code, {"name": name[:NAME_MAX], "most": str(NAME_MAX)})
            continue
        group_id = find_named(rows, name)
        added = len(_joiners(rows, group_id, listed))
        if group_id is None:
            if LOST.search(name):
                yield Finding(line, "group_lost_letters", {"name": name})
            elif SEVERAL_GROUPS.search(name):
                yield Finding(line, "several_groups", {"name": name})
            else:
                yield ImportedGroup(name, new=True, added=added)
            continue
        group = require_group(rows, group_id)
        expected = {plan.user for plan in listed}.union(
            group.leaders, *(plan.candidates.values() for plan in listed if not plan.username)
        )
        if missing and (missing.action == "retire" or str(group_id) in missing.group_ids):
            expected |= leavers
        unlisted = set(member_ids(rows, group_id)) - expected
        if unlisted := unlisted - retired_among(rows, unlisted):
            yield Finding(line, "unlisted_members", {"name": group.name, "count": str(len(unlisted))})
        if group.members + added > MEMBERS_MAX:
            yield Finding(line, "full_group", {"name": group.name, "most": str(MEMBERS_MAX)})
            added = 0
        yield ImportedGroup(
            group.name, new=False, added=added, id=str(group_id), joining=group.joining,
            leaders=tuple(sorted(usernames(rows, set(group.leaders)).values())), members=group.members,
        )  # fmt: skip


async def carry_out(caller: Caller, plan: ListPlan, days: int, confirmation: str = "") -> ListPlan:
    """Deal with missing people, create the accounts, fill the groups, and return what was done. Raises
    Problem conflict, before any change, without the `confirmation` of the missing people."""
    caller.require_admin()
    if plan.missing:
        check_confirmed(plan.missing, confirmation)
        await end_missing(caller, plan.missing)  # first, so that they never share a group with newcomers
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

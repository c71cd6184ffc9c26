"""The people of imported lists with their links, and what is wrong with a list."""

import re
from functools import cache
from typing import Final, NamedTuple

import msgspec
import trio

from node.features.accounts import waiting_account_commands
from node.features.sign_in.waiting_accounts import one_time_password, personal_token
from node.features.sign_up import imported_account_commands
from node.features.sign_up.imported_account_commands import JOINED, NEW, WAITING
from node.features.sign_up.list_actions import PLANNED_AT_ONCE, Planned
from node.features.sign_up.list_choice_actions import ImportedGroup, ListPlan, NameMatch
from node.features.sign_up.lists.errors import Finding
from node.features.sign_up.lists.reading import PeopleList, Person
from node.features.sign_up.missing_people_actions import MissingPeople
from node.runtime.node import Node
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.visibility import retired_among
from node.web.i18n import Catalogue, Words
from storage.rows import Reader

_NUMBER: Final = re.compile(r"\d+")


class ImportedPerson(msgspec.Struct, frozen=True):
    line: int  # of the file; 0 if the person is from an earlier import
    username: str
    display_name: str
    group: str
    state: str  # "new" | "waiting" (known, has not signed in yet) | "joined"
    url: str  # with which the person chooses a password; empty for new ones before they are created
    password: str  # a one-time password, which leads to the same page


class ImportProblem(msgspec.Struct, frozen=True):
    line: int  # 0: the whole file
    code: str
    detail: str


class Column(msgspec.Struct, frozen=True):
    heading: str
    meaning: str  # empty if the column is not used


class ImportResult(msgspec.Struct, frozen=True):
    created: bool
    encoding: str
    columns: tuple[Column, ...]
    people: tuple[ImportedPerson, ...]
    problems: tuple[ImportProblem, ...]
    groups: tuple[ImportedGroup, ...]
    matches: tuple[NameMatch, ...]  # `confirm` accepts them
    public_names: int  # people whom visitors or other servers see once they have signed in
    missing: MissingPeople | None  # only if `missing` was chosen


class ImportSummary(NamedTuple):
    """The numbers of what an import has done."""

    created: int
    retired: int
    removed: int  # from groups
    added: int  # to groups
    hidden: int  # from visitors
    skipped: int  # lines


def import_summary(listed: PeopleList, done: ListPlan) -> ImportSummary:
    people = [plan for plan in done.people if plan.user]
    missing = {done.missing.action: len(done.missing.people)} if done.missing else {}
    return ImportSummary(
        created=sum(plan.state == NEW for plan in people),
        retired=missing.get("retire", 0),
        removed=missing.get("remove", 0),
        added=sum(group.added for group in done.groups),
        hidden=sum(bool(plan.members_only) for plan in people),
        skipped=sum(finding.is_skipped for finding in findings_of(listed, done)),
    )


async def import_result(node: Node, listed: PeopleList, planned: ListPlan, *, created: bool) -> ImportResult:
    words = english()
    shown = await _views(node, node.urls.own, [plan for plan in planned.people if plan.username])
    problems = findings_of(listed, planned)
    return ImportResult(
        created=created,
        encoding=listed.encoding,
        columns=tuple(Column(heading, meaning) for heading, meaning in listed.headings),
        people=tuple(shown),
        problems=tuple(
            ImportProblem(finding.line, finding.code, explain(finding, words)) for finding in problems
        ),
        groups=tuple(planned.groups),
        matches=tuple(planned.matches),
        public_names=planned.public_names,
        missing=planned.missing,
    )


def findings_of(listed: PeopleList, planned: ListPlan) -> list[Finding]:
    """Return the findings for an admin, in the order of the lines. They include people who get no account
    because their username belongs to somebody else, and people who may have one already."""
    findings = [*listed.findings, *planned.findings]
    matched_lines = {match.line for match in planned.matches}
    for plan in planned.people:
        person = plan.person
        if person.line in planned.retired_lines:
            values = {"name": person.display_name, "username": plan.username}
            findings.append(Finding(person.line, "retired", values))
        if not plan.username and plan.namesake:
            values = {"name": person.display_name, "username": plan.namesake}
            findings.append(Finding(person.line, "namesake_left_out", values, is_skipped=True))
        elif not plan.username:
            values = {"name": person.username or person.display_name}
            findings.append(Finding(person.line, "name_taken", values, is_skipped=True))
        elif plan.namesake:
            values = {"name": person.display_name, "username": plan.namesake}
            code = "namesake_to_confirm" if person.line in matched_lines else "namesake"
            findings.append(Finding(person.line, code, values))
    return sorted(findings, key=lambda finding: finding.line)


def users_not_joined(node: Node, rows: Reader) -> list[int]:
    """Everybody from a list who has not chosen a password yet, and is not retired."""
    partitions = range(node.partitions)
    users = [
        user for partition in partitions for user, _ in waiting_account_commands.imported(rows, partition)
    ]
    retired = retired_among(rows, users)
    return [user for user in users if user not in retired]


async def not_joined(node: Node, base: str) -> list[ImportedPerson]:
    """Return the same people with their links, ordered by group and name."""
    users = await node.database.with_rows(lambda rows: users_not_joined(node, rows))
    return await cards_of(node, base, users)


async def cards_of(node: Node, base: str, users: list[int]) -> list[ImportedPerson]:
    """Return the cards of accounts that have one, ordered by group and name."""
    planned = []
    with node.database.read() as rows:
        accounts = USERS.get_many(rows, map(UserKey, users))
        for key, account in accounts.items():
            record = imported_account_commands.find(rows, key.user)
            person = Person(0, "", "", account.display_name, "", record.group if record else "", "")
            planned.append(Planned(person, account.username, WAITING, b"", key.user))
    views = await _views(node, base, planned)
    return sorted(
        views, key=lambda view: (group_order(view.group), view.display_name.casefold(), view.username)
    )


def group_order(group: str) -> str:
    """Return the key that sorts class 9b before 10a."""
    return _NUMBER.sub(lambda number: number[0].zfill(9), group.casefold())


async def _views(node: Node, base: str, planned: list[Planned]) -> list[ImportedPerson]:
    """Compute the links of a few people at a time, so that requests of others get a turn."""
    views: list[ImportedPerson] = []
    for start in range(0, len(planned), PLANNED_AT_ONCE):
        with node.database.read() as rows:
            batch = planned[start : start + PLANNED_AT_ONCE]
            views += [_view(node, rows, base, plan) for plan in batch]
        await trio.lowlevel.checkpoint()
    return views


def _view(node: Node, rows: Reader, base: str, planned: Planned) -> ImportedPerson:
    person, url, password = planned.person, "", ""
    if planned.user and planned.state != JOINED and not retired_among(rows, [planned.user]):
        url = f"{base}/join/{personal_token(node.signer, rows, planned.user)}"
        password = one_time_password(node.signer, rows, planned.user)
    return ImportedPerson(
        person.line, planned.username, person.display_name, person.group, planned.state, url, password
    )


def explain(finding: Finding, words: Words) -> str:
    return words(f"import_{finding.code}", **finding.values)


@cache
def english() -> Words:
    return Catalogue().languages["en"]

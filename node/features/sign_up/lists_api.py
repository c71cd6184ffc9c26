"""Creates accounts for the people of a list, and the links and one-time passwords with which they sign in.

The first step only reads: it finds the people (`node/account_lists/`) and a username for each. The second
one creates the accounts. Both recognise the people of earlier lists, so a list can be imported several times.
Commands are sent a few at a time, so that others notice nothing of 2,000 new accounts.
"""

import re
from collections.abc import Iterable
from functools import cache
from itertools import islice
from typing import Annotated, Final

import msgspec
import trio
from msgspec import Meta

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.accounts import waiting_account_commands as waiting_accounts
from node.features.sign_in.waiting_accounts import one_time_password, personal_token
from node.features.sign_up import imported_account_commands as imported_accounts
from node.features.sign_up.imported_account_commands import (
    JOINED,
    NEW,
    PERSON_BYTES,
    WAITING,
    ImportAccount,
    ImportedAccount,
)
from node.features.sign_up.lists.errors import Finding, NotAList
from node.features.sign_up.lists.reading import BYTES_MAX, PeopleList, Person, read_people
from node.features.sign_up.lists.usernames import proposals
from node.http.admin_routes import AdminRoutes
from node.http.bodies import read_whole
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.runtime.caller import AuditNote
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import DAY_MS
from node.social import people
from node.social.feature_levels import Level
from node.social.keys import NameKey, UserKey
from node.social.records import NAMES, USERS
from node.social.validation import folded
from node.web.i18n import Catalogue, Words
from storage.ids import partition_of
from storage.rows import Reader

DAYS: Final = 90  # validity of the links: a school hands them out after the holidays
DAYS_MAX: Final = 365
AT_ONCE_MAX: Final = 8  # commands under way
PLANNED_AT_ONCE: Final = 50  # people looked up between two pauses
NAMES_TRIED_MAX: Final = 200
_NUMBER: Final = re.compile(r"\d+")

routes = AdminRoutes("account_import")


class ImportQuery(Body, frozen=True):
    create: bool = False  # otherwise, the response only shows what would be created
    days: Annotated[int, Meta(ge=1, le=DAYS_MAX)] = DAYS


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


class NotJoined(msgspec.Struct, frozen=True):
    people: tuple[ImportedPerson, ...]


class Planned(msgspec.Struct, frozen=True):
    """A person and their account. `user` is 0 for one that does not exist yet."""

    person: Person
    username: str
    state: str
    digest: bytes  # what is stored to recognise the person
    user: int = 0
    namesake: str = ""  # the username of somebody with the same name, who may be the same person


@routes.add(
    "POST", "/v1/admin/accounts/import", "Create accounts for the people of a CSV file", upload="text/csv",
    query=ImportQuery, answers={200: ImportResult},
    problems=("invalid_field", "conflict", "unsupported_media"),
)  # fmt: skip
async def import_accounts(node: Node, request: Request, query: ImportQuery) -> Response:
    try:
        listed = await read_list(await read_whole(request, BYTES_MAX))
    except NotAList as error:
        finding = error.finding
        where = f"line {finding.line}: " if finding.line else ""
        raise Problem("invalid_field", where + explain(finding, _english())) from None
    planned = await plan(node, listed)
    if query.create:
        planned = await create(node, request, planned, query.days)
    request.note.is_change = query.create
    return render(await result(node, listed, planned, created=query.create))


@routes.add(
    "GET", "/v1/admin/accounts/import", "People of imported lists who have not signed in yet",
    answers={200: NotJoined},
)  # fmt: skip
async def list_not_joined(node: Node) -> Response:
    return render(NotJoined(tuple(await not_joined(node, node.urls.own))))


# --- shared with the web app ---------------------------------------------------------------------------
async def read_list(data: bytes) -> PeopleList:
    """Raises NotAList."""
    return await trio.to_thread.run_sync(read_people, data)


async def plan(node: Node, listed: PeopleList) -> list[Planned]:
    """Find the account of each person, or a free username."""
    node.site.check_level(Level.MODERATION)
    await node.database.require_current(*range(node.partitions))
    planned: list[Planned] = []
    taken = {folded(one.username) for one in listed.people if one.username}
    found: set[int] = set()  # accounts of people in the list
    remaining = iter(listed.people)
    while batch := list(islice(remaining, PLANNED_AT_ONCE)):
        with node.database.read() as rows:
            for person in batch:
                planned.append(_plan_one(node, rows, person, taken, found))
                taken.add(folded(planned[-1].username))
                found.add(planned[-1].user)
        await trio.lowlevel.checkpoint()
    return planned


def _plan_one(node: Node, rows: Reader, person: Person, taken: set[str], found: set[int]) -> Planned:
    """`taken` and `found`: usernames and accounts of others in the same list. An empty username means that
    none is free."""
    digest, *others = _digests(node, person)
    namesake = ""
    names = (
        [person.username]
        if person.username
        else islice(proposals(person.first, person.last), NAMES_TRIED_MAX)
    )
    for username in names:
        home = node.partition_of_name(username)
        user = people.user_named(rows, home, username)
        if user is not None:
            known = imported_accounts.find(rows, user)
            if known is not None and known.person in (digest, *others) and user not in found:
                is_waiting = waiting_accounts.find(rows, user) is not None
                return Planned(person, username, WAITING if is_waiting else JOINED, known.person, user)
            account = USERS.get(rows, UserKey(user))
            if account is not None and account.display_name.casefold() == person.display_name.casefold():
                namesake = namesake or username
            continue
        is_resting = NAMES.has(rows, NameKey(home, folded(username)))
        if not is_resting and (person.username or folded(username) not in taken):
            return Planned(person, username, NEW, digest, namesake=namesake)
    return Planned(person, "", NEW, digest)


async def create(node: Node, request: Request, planned: list[Planned], days: int) -> list[Planned]:
    """Create the accounts that do not exist, and let those that wait do so for `days` more days."""
    until_ms = now_ms() + days * DAY_MS
    done = list(planned)
    slots = trio.CapacityLimiter(AT_ONCE_MAX)

    async def create_one(at: int, one: Planned) -> None:
        async with slots:
            done[at] = await _create_one(node, request.viewer, one, until_ms)

    async with trio.open_nursery() as nursery:
        for at, one in enumerate(planned):
            if one.username:
                nursery.start_soon(create_one, at, one)
    await node.database.require_visible(*{partition_of(one.user) for one in done if one.user})
    count = sum(one.state == NEW and one.user != 0 for one in done)
    request.note = AuditNote(str(count))
    return done


async def _create_one(node: Node, by: int, one: Planned, until_ms: int) -> Planned:
    person = one.person
    command = ImportAccount(one.username, person.display_name, one.digest, person.group, by, until_ms)
    try:
        home = node.partition_of_name(one.username)
        made = (await node.database.do(home, command, ImportedAccount)).result
    except Refused as refusal:
        if refusal.code != "username_taken":
            raise
        return Planned(person, "", NEW, one.digest)  # somebody else took the name a moment ago
    return Planned(person, one.username, made.state, one.digest, made.user)


async def result(node: Node, listed: PeopleList, planned: list[Planned], *, created: bool) -> ImportResult:
    words = _english()
    shown = await _views(node, node.urls.own, [one for one in planned if one.username])
    problems = findings_of(listed, planned)
    return ImportResult(
        created=created,
        encoding=listed.encoding,
        columns=tuple(Column(heading, meaning) for heading, meaning in listed.headings),
        people=tuple(shown),
        problems=tuple(ImportProblem(one.line, one.code, explain(one, words)) for one in problems),
    )


def findings_of(listed: PeopleList, planned: Iterable[Planned]) -> list[Finding]:
    """Return the findings for an admin, in the order of the lines. They include people who get no account
    because their username belongs to somebody else, and people who may have one already."""
    found = list(listed.findings)
    for one in planned:
        person = one.person
        if not one.username:
            values = {"name": person.username or person.display_name}
            found.append(Finding(person.line, "name_taken", values, is_skipped=True))
        elif one.namesake:
            values = {"name": person.display_name, "username": one.namesake}
            found.append(Finding(person.line, "namesake", values))
    return sorted(found, key=lambda finding: finding.line)


def users_not_joined(node: Node, rows: Reader) -> list[int]:
    """Everybody from a list who has not chosen a password yet."""
    partitions = range(node.partitions)
    return [user for one in partitions for user, _ in waiting_accounts.imported(rows, one)]


async def not_joined(node: Node, base: str) -> list[ImportedPerson]:
    """The same people with their links, ordered by group and name."""
    planned = []
    with node.database.read() as rows:
        accounts = USERS.get_many(rows, [UserKey(user) for user in users_not_joined(node, rows)])
        for key, account in accounts.items():
            record = imported_accounts.find(rows, key.user)
            person = Person(0, "", "", account.display_name, "", record.group if record else "", "")
            planned.append(Planned(person, account.username, WAITING, b"", key.user))
    found = await _views(node, base, planned)
    return sorted(found, key=lambda one: (group_order(one.group), one.display_name.casefold(), one.username))


def group_order(group: str) -> str:
    """The key that sorts class 9b before 10a."""
    return _NUMBER.sub(lambda found: found[0].zfill(9), group.casefold())


async def _views(node: Node, base: str, planned: list[Planned]) -> list[ImportedPerson]:
    """Compute the links of a few people at a time, so that requests of others get a turn."""
    found: list[ImportedPerson] = []
    for start in range(0, len(planned), PLANNED_AT_ONCE):
        with node.database.read() as rows:
            batch = planned[start : start + PLANNED_AT_ONCE]
            found += [_view(node, rows, base, one) for one in batch]
        await trio.lowlevel.checkpoint()
    return found


def _view(node: Node, rows: Reader, base: str, planned: Planned) -> ImportedPerson:
    person, url, password = planned.person, "", ""
    if planned.user and planned.state != JOINED:
        url = f"{base}/join/{personal_token(node.signer, rows, planned.user)}"
        password = one_time_password(node.signer, rows, planned.user)
    return ImportedPerson(
        person.line, planned.username, person.display_name, person.group, planned.state, url, password
    )


def explain(finding: Finding, words: Words) -> str:
    return words(f"import_{finding.code}", **finding.values)


def _digests(node: Node, person: Person) -> list[bytes]:
    """What is stored to recognise the person, and what may have been stored of an earlier list. The digests
    are keyed, because lists have numbers and addresses."""
    identities = (person.identity, *person.other_identities)
    return [node.signer.secret("imported person", one)[:PERSON_BYTES] for one in identities]


@cache
def _english() -> Words:
    return Catalogue().languages["en"]

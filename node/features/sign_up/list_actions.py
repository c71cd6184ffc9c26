"""Creates accounts for the people of a list, and the links and one-time passwords with which they sign in.

The first step only reads: it finds the people (`lists/`) and a username for each. The second
one creates the accounts. Both recognise the people of earlier lists, so a list can be imported several times.
Commands are sent a few at a time, so that others notice nothing of 2,000 new accounts.
"""

import unicodedata
from collections import Counter
from collections.abc import Sequence
from itertools import islice
from typing import Final

import msgspec
import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.accounts import waiting_account_commands
from node.features.accounts.members_only_commands import AdminStep, SetMembersOnly
from node.features.media.actions import limit_downloads
from node.features.sign_up import imported_account_commands
from node.features.sign_up.imported_account_commands import (
    IMPORTED,
    JOINED,
    NEW,
    PERSON_BYTES,
    WAITING,
    ImportAccount,
    Imported,
    ImportedAccount,
    ImportedKey,
    ImportMembersOnlyAccount,
)
from node.features.sign_up.lists.reading import (
    PeopleList,
    Person,
    has_own_key,
    is_only_a_name,
    name_identities,
    read_people,
)
from node.features.sign_up.lists.usernames import proposals
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.site_settings import DAY_MS
from node.social import people
from node.social.keys import NameKey, UserKey
from node.social.records import NAMES, USERS
from node.social.validation import folded
from storage.ids import partition_of
from storage.rows import Reader

DAYS: Final = 90  # validity of the links: a school hands them out after the holidays
AT_ONCE_MAX: Final = 8  # commands under way
PLANNED_AT_ONCE: Final = 50  # people looked up between two pauses
NAMES_TRIED_MAX: Final = 200

ImportedNames = dict[bytes, set[str]]  # the folded usernames of imported accounts, by `Imported.person`


class Planned(msgspec.Struct, frozen=True):
    """A person and their account. `user` is 0 for one that does not exist yet."""

    person: Person
    username: str
    state: str
    digest: bytes  # what is stored to recognise the person; empty for a namesake whom the admin confirmed
    user: int = 0
    namesake: str = ""  # the username of somebody with the same name, who may be the same person
    is_doubtful: bool = False  # only a name connects the person to `user`
    members_only: AdminStep | None = None
    candidates: dict[str, int] = {}  # the accounts that an admin can confirm, by their usernames
    account_name: str = ""  # the display name of `user`


async def read_list(data: bytes, group_column: str) -> PeopleList:
    """Raises NotAList."""
    return await trio.to_thread.run_sync(read_people, data, group_column)


async def plan_accounts(node: Node, listed: PeopleList) -> list[Planned]:
    """Find the account of each person, or a free username."""
    await node.database.require_current(*range(node.partitions))
    imported = await _imported_names(node)
    planned = await _plan_others(node, listed.people, {}, imported)
    if listed.earlier_people:
        found = await _find_by_both_readings(node, listed, planned, imported)
        others = await _plan_others(node, listed.people, found, imported)
        settled = found | {plan.person.line: plan for plan in others}
        planned = [settled[person.line] for person in listed.people]
    return await _with_namesakes(node, planned, {plan.user for plan in planned})


async def _imported_names(node: Node) -> ImportedNames:
    imported: ImportedNames = {}
    for partition in range(node.partitions):
        with node.database.read() as rows:
            names = [(key.name, name.user) for key, name in NAMES.scan(rows, partition) if name.user]
            records = IMPORTED.get_many(rows, {ImportedKey(user) for _, user in names})
        for username, user in names:
            if record := records.get(ImportedKey(user)):
                imported.setdefault(record.person, set()).add(username)
        await trio.lowlevel.checkpoint()
    return imported


async def _plan_others(
    node: Node, persons: Sequence[Person], found: dict[int, Planned], imported: ImportedNames
) -> list[Planned]:
    """Plan the people whose lines are not in `found`."""
    planned: list[Planned] = []
    taken = {folded(person.username) for person in persons if person.username}
    matched_users = {plan.user for plan in found.values()}  # accounts of people in the list
    remaining = (person for person in persons if person.line not in found)
    while batch := list(islice(remaining, PLANNED_AT_ONCE)):
        with node.database.read() as rows:
            for person in batch:
                planned.append(_plan_one(node, rows, person, taken, matched_users, imported))
                taken.add(folded(planned[-1].username))
                matched_users.add(planned[-1].user)
        await trio.lowlevel.checkpoint()
    return planned


async def _find_by_both_readings(
    node: Node, listed: PeopleList, planned: list[Planned], imported: ImportedNames
) -> dict[int, Planned]:
    """Return by line the plans that make no account: those of `planned` that have one, and those whose
    account version 1.2 made of the same line, with another name, username or identity."""
    persons = {person.line: person for person in listed.people}
    earlier = [person for person in listed.earlier_people if person.line in persons]
    # "MARTIN Paul" now reads as "PAUL Martin" did. The name of the account shows whose it is.
    earlier_names = {person.display_name for person in earlier}
    found = {
        plan.person.line: plan
        for plan in planned
        if plan.user
        and (plan.account_name == plan.person.display_name or plan.account_name not in earlier_names)
    }
    owners: dict[tuple[str, str], str] = {}  # usernames, by the earlier identity and the present name
    for plan in await _plan_others(node, earlier, found, imported):
        person = persons[plan.person.line]
        key = plan.person.identity, person.display_name.casefold()
        if plan.user:
            found[person.line] = msgspec.structs.replace(plan, person=person)
            owners[key] = plan.username
        elif key in owners and not has_own_key(person):  # probably a further line of that person
            found[person.line] = Planned(person, "", NEW, b"", namesake=owners[key])
    return found


async def _with_namesakes(node: Node, planned: list[Planned], matched_users: set[int]) -> list[Planned]:
    """Note for each new or doubtful person the accounts with the same name, whatever their usernames are."""
    certain_users = {plan.user for plan in planned if not plan.is_doubtful}
    uncertain = [(at, plan) for at, plan in enumerate(planned) if plan.is_doubtful or not plan.user]
    by_name: dict[str, dict[str, int]] = {_compared(plan.person.display_name): {} for _, plan in uncertain}
    for partition in range(node.partitions):
        with node.database.read() as rows:
            users = {name.user for _, name in NAMES.scan(rows, partition) if name.user} - certain_users
            for key, account in USERS.get_many(rows, map(UserKey, users)).items():
                if (name := _compared(account.display_name)) and name in by_name:
                    by_name[name][account.username] = key.user
        await trio.lowlevel.checkpoint()
    noted = list(planned)
    for at, plan in uncertain:
        names_account = plan.person.username and plan.candidates
        accounts = plan.candidates | ({} if names_account else by_name[_compared(plan.person.display_name)])
        candidates = {name: user for name, user in sorted(accounts.items()) if user not in certain_users}
        unlisted = (name for name, user in candidates.items() if user not in matched_users)
        namesake = plan.namesake or (next(unlisted, "") if plan.username and not plan.user else "")
        noted[at] = msgspec.structs.replace(plan, namesake=namesake, candidates=candidates)
    return noted


def _compared(name: str) -> str:
    """Return the name without differences of case, accents, spacing and order."""
    letters = unicodedata.normalize("NFKD", name.casefold().replace(",", " "))
    return " ".join(
        sorted("".join(letter for letter in letters if not unicodedata.combining(letter)).split())
    )


def _plan_one(
    node: Node, rows: Reader, person: Person, taken: set[str], matched_users: set[int],
    imported: ImportedNames,
) -> Planned:  # fmt: skip
    """`taken` and `matched_users`: usernames and accounts of others in the same list. An empty username means
    that none is free."""
    identities = identities_of(node, person)
    digest = next(iter(identities))
    namesake, candidates = "", dict[str, int]()
    names = (
        [person.username]
        if person.username
        else islice(proposals(person.first, person.last), NAMES_TRIED_MAX)
    )
    # A deleted namesake leaves a free name before that of the person's account.
    own_names, free_name = {name for identity in identities for name in imported.get(identity, ())}, ""
    for username in names:
        if free_name and not own_names:
            break
        if free_name and folded(username) not in own_names:
            continue
        own_names.discard(folded(username))
        home = node.partition_of_name(username)
        user = people.user_named(rows, home, username)
        if user is not None:
            known = imported_account_commands.find(rows, user)
            account = USERS.get(rows, UserKey(user))
            if account is not None and (person.username or (known and _had_name(node, known, person))):
                candidates[account.username] = user
            if known is not None and known.person in identities and user not in matched_users:
                is_waiting = waiting_account_commands.find(rows, user) is not None
                return Planned(
                    person, username, WAITING if is_waiting else JOINED, known.person, user,
                    is_doubtful=is_only_a_name(identities[known.person]), candidates=candidates,
                    account_name=account.display_name if account else "",
                )  # fmt: skip
            if account is not None and account.display_name.casefold() == person.display_name.casefold():
                namesake = namesake or username
            continue
        is_resting = NAMES.has(rows, NameKey(home, folded(username)))
        if not is_resting and (person.username or folded(username) not in taken):
            free_name = free_name or username
    return Planned(person, free_name, NEW, digest, namesake=free_name and namesake, candidates=candidates)


async def create_accounts(caller: Caller, planned: list[Planned], days: int) -> list[Planned]:
    """Create the accounts that do not exist, and let those that wait do so for `days` more days."""
    caller.require_admin()
    node = caller.node
    until_ms = now_ms() + days * DAY_MS
    done = list(planned)
    slots = trio.CapacityLimiter(AT_ONCE_MAX)

    async def create_one(at: int, plan: Planned) -> None:
        async with slots:
            done[at] = await _create_one(node, caller.user, plan, until_ms)

    async with trio.open_nursery() as nursery:
        for at, entry in enumerate(planned):
            if entry.username:
                nursery.start_soon(create_one, at, entry)
    await node.database.require_visible(*{partition_of(plan.user) for plan in done if plan.user})
    count = sum(plan.state == NEW and plan.user != 0 for plan in done)
    steps = Counter(plan.members_only for plan in done if plan.user and plan.members_only)
    detail = ", ".join(f"members-only {step}: {number}" for step, number in steps.items())
    await caller.audit("import_accounts", str(count), detail)
    return done


async def _create_one(node: Node, by: int, plan: Planned, until_ms: int) -> Planned:
    person = plan.person
    if not plan.digest:
        if plan.members_only:
            await node.database.do(partition_of(plan.user), SetMembersOnly(plan.user, plan.members_only))
        return plan
    plain = ImportAccount(plan.username, person.display_name, plan.digest, person.group, by, until_ms)
    command = ImportMembersOnlyAccount(plain, plan.members_only) if plan.members_only else plain
    try:
        home = node.partition_of_name(plan.username)
        account = (await node.database.do(home, command, ImportedAccount)).result
    except Refused as refusal:
        if refusal.code != "username_taken":
            raise
        return Planned(person, "", NEW, plan.digest)  # somebody else took the name a moment ago
    if plan.state == NEW:
        await limit_downloads(node, account.user)
    return msgspec.structs.replace(plan, state=account.state, user=account.user, namesake="")


def _had_name(node: Node, known: Imported, person: Person) -> bool:
    """Return whether an account was imported by the person's name. Its owner may have a nickname by now."""
    groups = (known.group, person.group)
    identities = {text for group in groups for text in name_identities(person.display_name, group)}
    return any(known.person == _digest(node, text) for text in identities)


def _digest(node: Node, identity: str) -> bytes:
    return node.signer.secret("imported person", identity)[:PERSON_BYTES]


def identities_of(node: Node, person: Person) -> dict[bytes, str]:
    """Return the person's identities by their digests: the one to store, then those of earlier lists. The
    digests are keyed, because lists have numbers and addresses."""
    identities = (person.identity, *person.other_identities)
    return {_digest(node, text): text for text in identities}

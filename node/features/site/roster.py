"""Lists all accounts by name, for admins: merges the names of all partitions.

It reads the rows, because the search index knows neither roles nor suspended accounts.
"""

import heapq
from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain, islice
from typing import Final, Literal, NamedTuple

import trio

from node.features.discovery.scope import ALL, Scope
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.site.views import Account, read_account
from node.runtime.node import Node
from node.social.feature_levels import Level
from node.social.keys import NameKey, UserKey
from node.social.records import NAMES, USERS, User
from storage.rows import Reader

NAMES_READ_MAX: Final = 200  # in one step; requests wait meanwhile

Role = Literal["user", "moderator", "admin"]


class Listed(NamedTuple):
    name: str  # in lower case: the place in the list
    user: int


class RosterPage(NamedTuple):
    users: tuple[int, ...]
    after: str | None  # the last name passed; None at the end

    def read(self, rows: Reader) -> tuple[Account, ...]:
        """Return the accounts, without those that were deleted during the search."""
        stored = USERS.get_many(rows, map(UserKey, self.users))
        return tuple(read_account(rows, user) for user in self.users if UserKey(user) in stored)


def matching(name: str, role: str, state: str) -> Callable[[User], bool]:
    """Return the filter for `accounts`. `name` occurs in the username or display name; empty values match
    everybody."""
    name = name.casefold()
    return lambda user: (
        role in ("", user.role)
        and state in ("", user.state)
        and (name in user.username.casefold() or name in user.display_name.casefold())
    )


async def find_accounts(
    node: Node, after: str, limit: int, *, name: str, role: str, state: str
) -> RosterPage:
    """Return a page of `matching` accounts, which is full unless it is the last. Raises NoHolder."""
    first = await node.database.with_rows(
        lambda rows: accounts(rows, node.partitions, after, limit, matching(name, role, state))
    )
    missing = limit - len(first.users)
    if first.after is None or not missing:
        return first
    index = node.get(SiteIndex)
    query = partial(_further, after=first.after, limit=missing + 1, name=name, role=role, state=state)
    is_known = index.answers_from(Level.VERSION_1_3)
    further = sorted(chain(*await index.gather_slowly(query))) if is_known else await query(node)
    users = (*first.users, *(user for _, user in further[:missing]))
    return RosterPage(users, further[missing - 1].name if len(further) > missing else None)


@index_query("roster")
async def _further(
    node: Node, after: str, limit: int, name: str, role: str, state: str, scope: Scope = ALL
) -> list[Listed]:
    """Return the first matches of the partitions. Reading one after another is quicker than merging them."""
    matches, best = matching(name, role, state), list[Listed]()

    def step(start: NameKey, rows: Reader) -> tuple[list[Listed], NameKey | None]:
        names = list(islice(NAMES.scan(rows, start.partition, beyond=start), NAMES_READ_MAX))
        if len(best) == limit:
            names = [(key, row) for key, row in names if key.name < best[-1].name]
        stored = USERS.get_many(rows, [UserKey(row.user) for _, row in names if row.user])
        named = {Listed(user.username.lower(), key.user) for key, user in stored.items() if matches(user)}
        current = [Listed(key.name, row.user) for key, row in names if (key.name, row.user) in named]
        return current, names[-1][0] if len(names) == NAMES_READ_MAX else None

    for partition in range(node.partitions) if scope.partitions is None else scope.partitions:
        start: NameKey | None = NameKey(partition, after)
        while start is not None:
            listed, start = await node.database.with_rows(partial(step, start))
            best = sorted(best + listed)[:limit]
            await trio.lowlevel.checkpoint()
    return best


def accounts(
    rows: Reader, partitions: int, after: str, limit: int, matches: Callable[[User], bool]
) -> RosterPage:
    """Up to `limit` accounts after the name `after` that are `matches`, among the names of one step."""
    users: list[int] = []
    names_read, last = 0, after
    for name, user in _names(rows, partitions, after):
        if len(users) == limit or names_read == NAMES_READ_MAX:
            return RosterPage(tuple(users), last)
        names_read, last = names_read + 1, name
        account = USERS.get(rows, UserKey(user))
        if account is not None and account.username.lower() == name and matches(account):  # not a former name
            users.append(user)
    return RosterPage(tuple(users), None)


def _names(rows: Reader, partitions: int, after: str) -> Iterator[Listed]:
    """Return the names after `after`, in order. Each one is a short scan, so no LMDB cursor stays open."""

    def next_of(partition: int, beyond: str) -> tuple[str, int] | None:
        for key, name in NAMES.scan(rows, partition, beyond=NameKey(partition, beyond)):
            if name.user:  # otherwise the name of a deleted account is resting
                return key.name, name.user
        return None

    heads = [(*first, home) for home in range(partitions) if (first := next_of(home, after)) is not None]
    heapq.heapify(heads)
    while heads:
        name, user, partition = heads[0]
        yield Listed(name, user)
        following = next_of(partition, name)
        if following is None:
            heapq.heappop(heads)
        else:
            heapq.heapreplace(heads, (*following, partition))

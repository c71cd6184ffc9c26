"""Lists all accounts by name, for admins: merges the names of all partitions. A pure read."""

import heapq
from collections.abc import Callable, Iterator
from typing import Final, Literal, NamedTuple

from node.social.keys import NameKey, UserKey
from node.social.records import NAMES, USERS, User
from storage.rows import Reader

# Names read for one page, some 30 ms; a filter that matches few continues on the next page.
NAMES_READ_MAX: Final = 2000

Role = Literal["user", "moderator", "admin"]


class Listed(NamedTuple):
    name: str  # in lower case: the place in the list
    user: int


class RosterPage(NamedTuple):
    users: tuple[int, ...]
    after: str | None  # the last name passed; None at the end


def matching(name: str, role: str, state: str) -> Callable[[User], bool]:
    """Return the filter for `accounts`. `name` occurs in the username or display name; empty values match
    everybody."""
    name = name.casefold()
    return lambda user: (
        role in ("", user.role)
        and state in ("", user.state)
        and (name in user.username.casefold() or name in user.display_name.casefold())
    )


def accounts(
    rows: Reader, partitions: int, after: str, limit: int, matches: Callable[[User], bool]
) -> RosterPage:
    """Up to `limit` accounts after the name `after` that are `matches`."""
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

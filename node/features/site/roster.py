"""Lists all accounts by name, for admins: merges the names of all partitions.

It reads the rows, because the search index knows neither roles nor suspended accounts.
"""

import heapq
import re
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import lru_cache, partial
from itertools import chain, islice
from typing import Final, Literal, NamedTuple
from unicodedata import normalize

import msgspec
import trio

from node.features.accounts.last_sign_in_rows import last_sign_in_ms
from node.features.accounts.waiting_account_commands import is_declined
from node.features.discovery.scope import ALL, Scope
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.follows.reads import plain_name
from node.features.member_groups.rows import is_member
from node.features.site.views import Account, read_account
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.keys import NameKey, UserKey
from node.social.records import NAMES, USERS, User
from node.social.visibility import is_retired
from storage.rows import Reader

NAMES_READ_MAX: Final = 200  # in one step; requests wait meanwhile
_SEPARATORS: Final = re.compile(r"[\s,;-]+")
_UMLAUTS: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue", "ø": "oe", "å": "aa"})
# These have no decomposition in Unicode.
_STROKES: Final = str.maketrans(
    {"ø": "o", "ł": "l", "đ": "d", "\u0131": "i", "æ": "ae", "œ": "oe", "\u2019": "'"}
)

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


class AccountFilter(msgspec.Struct, frozen=True):
    """Empty values match everybody."""

    name: str = ""  # each of its words occurs in the username or display name
    role: str = ""
    state: str = ""  # or "retired", which is not "active"; or a part of "waiting": "declined", "undecided"
    group_id: int = 0
    absent_since_ms: int | None = None  # no sign-in is known from then on

    def matches(self, rows: Reader, user: int, account: User) -> bool:
        states = {account.state, "retired"} - {"active"} if is_retired(account) else {account.state}
        if account.state == "waiting" and self.state in ("declined", "undecided"):
            states.add("declined" if is_declined(rows, user) else "undecided")
        return (
            self.role in ("", account.role)
            and self.state in ("", *states)
            and (not self.name or _has_words(f"{account.username} {account.display_name}", self.name))
            and (not self.group_id or is_member(rows, self.group_id, user))
            and (self.absent_since_ms is None or last_sign_in_ms(rows, user) < self.absent_since_ms)
        )


def _has_words(names: str, typed: str) -> bool:
    spelled = " ".join(_spellings(names))
    return all(any(form in spelled for form in forms) for forms in _typed_words(typed))


@lru_cache(maxsize=16)
def _typed_words(typed: str) -> list[tuple[str, ...]]:
    return [_spellings(word.removeprefix("@")) for word in _SEPARATORS.split(typed)]


def _spellings(text: str) -> tuple[str, ...]:
    """Return the text as people type it without its accents: "muller" and "mueller" for "Müller"."""
    if text.isascii():
        return (text.lower(),)
    letters = normalize("NFC", text.casefold())
    return plain_name(letters).translate(_STROKES), plain_name(letters.translate(_UMLAUTS)).translate(
        _STROKES
    )


def day_ms(field: str, text: str) -> int | None:
    """Return when a day such as 2030-01-31 begins in UTC; None for no text. Raises Problem invalid_field."""
    if not text:
        return None
    try:
        return int(datetime.strptime(text, "%Y-%m-%d").replace(tzinfo=UTC).timestamp()) * 1000
    except ValueError:
        raise Problem("invalid_field", f"{field}: want a date such as 2030-01-31") from None


async def find_accounts(node: Node, after: str, limit: int, chosen: AccountFilter) -> RosterPage:
    """Return a page of matching accounts, which is full unless it is the last. Raises NoHolder."""
    first = await node.database.with_rows(lambda rows: accounts(rows, node.partitions, after, limit, chosen))
    missing = limit - len(first.users)
    if first.after is None or not missing:
        return first
    index = node.get(SiteIndex)
    query = partial(_further, after=first.after, limit=missing + 1, chosen=chosen)
    is_known = index.answers_from(Level.VERSION_1_3)
    further = sorted(chain(*await index.gather_slowly(query))) if is_known else await query(node)
    users = (*first.users, *(user for _, user in further[:missing]))
    return RosterPage(users, further[missing - 1].name if len(further) > missing else None)


@index_query("roster")
async def _further(
    node: Node, after: str, limit: int, chosen: AccountFilter, scope: Scope = ALL
) -> list[Listed]:
    """Return the first matches of the partitions. Reading one after another is quicker than merging them."""
    best = list[Listed]()

    def step(start: NameKey, rows: Reader) -> tuple[list[Listed], NameKey | None]:
        names = list(islice(NAMES.scan(rows, start.partition, beyond=start), NAMES_READ_MAX))
        if len(best) == limit:
            names = [(key, row) for key, row in names if key.name < best[-1].name]
        stored = USERS.get_many(rows, [UserKey(row.user) for _, row in names if row.user])
        named = {
            Listed(account.username.lower(), key.user)
            for key, account in stored.items()
            if chosen.matches(rows, key.user, account)
        }
        current = [Listed(key.name, row.user) for key, row in names if (key.name, row.user) in named]
        return current, names[-1][0] if len(names) == NAMES_READ_MAX else None

    for partition in range(node.partitions) if scope.partitions is None else scope.partitions:
        start: NameKey | None = NameKey(partition, after)
        while start is not None:
            listed, start = await node.database.with_rows(partial(step, start))
            best = sorted(best + listed)[:limit]
            await trio.lowlevel.checkpoint()
    return best


def accounts(rows: Reader, partitions: int, after: str, limit: int, chosen: AccountFilter) -> RosterPage:
    """Up to `limit` matching accounts after the name `after`, among the names of one step."""
    users: list[int] = []
    names_read, last = 0, after
    for name, user in _names(rows, partitions, after):
        if len(users) == limit or names_read == NAMES_READ_MAX:
            return RosterPage(tuple(users), last)
        names_read, last = names_read + 1, name
        account = USERS.get(rows, UserKey(user))
        # The name may be a former one.
        if account is not None and account.username.lower() == name and chosen.matches(rows, user, account):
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

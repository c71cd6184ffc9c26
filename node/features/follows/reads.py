"""Pages of users: the directory, followers and following, requests, blocks, close friends, muted people.

A list is ordered by the versions at which its entries were added, newest first, and a page's cursor is the
last version it passed (in the directory: the last user's id). An entry that stays in the list therefore
appears exactly once, while newer entries are added above. Users who are hidden from the reader are skipped.
"""

import heapq
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, islice
from typing import Any, Final, NamedTuple
from unicodedata import combining, normalize

import msgspec

from cluster.row_cache.exactness import exactness
from node.features.follows.close_friend_commands import close_friends as chosen_friends
from node.features.follows.mute_commands import mutes as muted_users
from node.social.keys import (
    BlockListKey,
    DirectoryKey,
    FollowerListKey,
    FollowingListKey,
    FollowRequestListKey,
    TimelineHeadKey,
    UserKey,
)
from node.social.people import AvatarUrl, PeoplePage, UserView, user_views
from node.social.records import (
    BLOCK_LIST,
    DIRECTORY,
    FOLLOW_REQUEST_LIST,
    FOLLOWER_LIST,
    FOLLOWING_LIST,
    TIMELINE_HEADS,
    USERS,
    EdgeEnd,
    User,
)
from node.social.visibility import ANY_MEMBER, is_closed, listed, members_only_among, require_access
from storage.keys import Key
from storage.rows import Reader, Table

LIMIT_MAX: Final = 100  # users in a page
SPARE: Final = 2  # users that are read with those of a page, in case some are hidden
ENTRIES_READ_MAX: Final = 1000  # entries read for one page; then it ends short, with a cursor
SEARCHED_MAX: Final = 300  # … if names are compared, too
HEAD_MAX: Final = 128  # newest accounts of the directory that a node keeps at hand
REQUESTS_CHECKED_MAX: Final = 5  # accounts that are read to count requests, for each page of the web app
NEWEST: Final = (1 << 63) - 1  # a place before all entries


class _Entry(NamedTuple):
    place: int  # version, or user id in the directory
    user: int


class Candidates(NamedTuple):
    """Accounts whose names probably match a search. This is part of the peer protocol."""

    users: list[int]
    end: int  # Accounts with lower ids are left for the next page; 0: there are none.


class Search(msgspec.Struct, frozen=True):
    """A search of the directory: accounts whose names contain `words`, ignoring case and accents."""

    words: str
    # The account with exactly this username comes first, even if private, since anybody who knows a name can
    # look it up.
    exact: int = 0
    candidates: Candidates | None = None  # None: all accounts are compared, over many pages

    def finds(self, rows: Reader, users: list[int]) -> set[int]:
        """Return the users whose names match, without those that are listed first anyway."""
        words = plain_name(self.words)
        accounts = USERS.get_many(rows, [UserKey(user) for user in users])
        return {
            key.user
            for key, account in accounts.items()
            if key.user != self.exact and words in plain_names(account)
            if not is_closed(account)  # A candidate may just have left the directory.
        }


def plain_names(account: User) -> str:
    return plain_name(f"{account.username}\n{account.display_name}")


def plain_name(name: str) -> str:
    """Return the name without case and accents, as people type it in a search."""
    return "".join(letter for letter in normalize("NFKD", name.casefold()) if not combining(letter))


def followers(
    rows: Reader, owner: int, viewer: int, after: int | None, limit: int, avatar_url: AvatarUrl
) -> PeoplePage:
    """Raises Refused `not_found` or `forbidden` as `visibility.require_access` does."""
    require_access(rows, owner, viewer)
    beyond = None if after is None else FollowerListKey(owner, after)
    return _page(rows, _entries(rows, FOLLOWER_LIST, owner, beyond), viewer, limit, avatar_url)


def following(
    rows: Reader,
    owner: int,
    viewer: int,
    after: int | None,
    limit: int,
    avatar_url: AvatarUrl,
    *,
    with_retired: bool = True,
) -> PeoplePage:
    """Raises Refused `not_found` or `forbidden` as `visibility.require_access` does."""
    require_access(rows, owner, viewer)
    beyond = None if after is None else FollowingListKey(owner, after)
    entries = _entries(rows, FOLLOWING_LIST, owner, beyond)
    return _page(rows, entries, viewer, limit, avatar_url, with_retired=with_retired)


def follow_requests(
    rows: Reader, user: int, after: int | None, limit: int, avatar_url: AvatarUrl
) -> PeoplePage:
    """Users who have requested to follow the user. Only for that user."""
    beyond = None if after is None else FollowRequestListKey(user, after)
    return _page(rows, _entries(rows, FOLLOW_REQUEST_LIST, user, beyond), user, limit, avatar_url)


def count_follow_requests(rows: Reader, user: int, at_most: int) -> int:
    """Return the number of open follow requests; counting stops at `at_most`. Up to REQUESTS_CHECKED_MAX,
    requests that the list does not show are not counted."""
    requesters = [end.user for _, end in islice(FOLLOW_REQUEST_LIST.scan(rows, user), at_most)]
    if len(requesters) > REQUESTS_CHECKED_MAX:
        return len(requesters)
    accounts = USERS.get_many(rows, [UserKey(requester) for requester in requesters])
    return len(listed(rows, {key.user: account for key, account in accounts.items()}, user))


def blocks(rows: Reader, user: int, after: int | None, limit: int, avatar_url: AvatarUrl) -> PeoplePage:
    """Users whom the user blocks. Only for that user. It is the only list that shows blocked users."""
    beyond = None if after is None else BlockListKey(user, after)
    return _page(rows, _entries(rows, BLOCK_LIST, user, beyond), ANY_MEMBER, limit, avatar_url, lists=False)


def close_friends(
    rows: Reader, user: int, after: int | None, limit: int, avatar_url: AvatarUrl
) -> PeoplePage:
    """Return the user's close friends, the latest first. Only for that user."""
    return _chosen(rows, chosen_friends(rows, user), user, after, limit, avatar_url)


def mutes(rows: Reader, user: int, after: int | None, limit: int, avatar_url: AvatarUrl) -> PeoplePage:
    """Users whom the user muted, the latest first. Only for that user."""
    return _chosen(rows, muted_users(rows, user), user, after, limit, avatar_url)


def _chosen(
    rows: Reader,
    chosen: list[tuple[int, int]],
    user: int,
    after: int | None,
    limit: int,
    avatar_url: AvatarUrl,
) -> PeoplePage:
    entries = (_Entry(*pair) for pair in chosen if after is None or pair[0] < after)
    return _page(rows, entries, user, limit, avatar_url, lists=False)


def directory(
    rows: Reader,
    partitions: int,
    viewer: int,
    after: int | None,
    limit: int,
    avatar_url: AvatarUrl,
    search: Search | None = None,
    head: Sequence[int] = (),
) -> PeoplePage:
    """Public accounts of all `partitions`, newest first, without muted and retired ones; with a search only
    the matching ones. `head` is the result of `directory_head`, if the caller has it."""
    known = [user for user in head if after is None or user < after]
    further = _directory(rows, partitions, known[-1] if known else after)
    is_whole = 0 < len(head) < HEAD_MAX
    entries: Iterator[_Entry] = chain((_Entry(user, user) for user in known), () if is_whole else further)
    if search is None:
        return _page(rows, entries, viewer, limit, avatar_url, with_muted=False, with_retired=False)
    exact = [search.exact] if search.exact and after is None else []
    first = user_views(rows, exact, viewer, avatar_url, with_retired=False) if exact else []
    if len(first) >= limit:
        return PeoplePage(tuple(first), NEWEST)
    end = 0
    if search.candidates is not None:  # They may lack the newest accounts.
        users, end = search.candidates
        entries = (_Entry(user, user) for user in sorted({*known, *users}, reverse=True) if user >= end)
    rest = limit - len(first)
    page = _page(rows, entries, viewer, rest, avatar_url, search.finds, with_muted=False, with_retired=False)
    return PeoplePage((*first, *page.users), page.after or end or None)


def directory_head(rows: Reader, partitions: int) -> list[int]:
    """Return the first HEAD_MAX accounts of the directory, which takes a scan of each partition."""
    return [entry.user for entry in islice(_directory(rows, partitions, None), HEAD_MAX)]


def latest_authors(
    rows: Reader,
    partitions: int,
    count: int,
    *,
    for_visitors: bool = False,
    among: Iterable[int] | None = None,
) -> list[int]:
    """Return accounts in the order of their latest posts; without `among`, of the newest public accounts."""
    if among is None:
        among = [entry.user for entry in islice(_directory(rows, partitions, None), ENTRIES_READ_MAX)]
    heads = TIMELINE_HEADS.get_many(rows, [TimelineHeadKey(user) for user in among])
    latest = [
        author
        for _, author in sorted(((head.published, key.author) for key, head in heads.items()), reverse=True)
    ]
    if for_visitors and members_only_among(rows, latest[:count]):  # most sites spare reading all accounts
        hidden = members_only_among(rows, latest)
        latest = [author for author in latest if author not in hidden]
    return latest[:count]


def _entries(rows: Reader, table: Table[Any, EdgeEnd], owner: int, beyond: Key | None) -> Iterator[_Entry]:
    for key, end in table.scan(rows, owner, beyond=beyond):
        yield _Entry(key[1], end.user)


def _directory(rows: Reader, partitions: int, after: int | None) -> Iterator[_Entry]:
    """Merge the partitions' newest accounts with a heap. Each entry is a short scan, so no LMDB cursor stays
    open."""

    def next_of(partition: int, beyond: int | None) -> int | None:
        key = None if beyond is None else DirectoryKey(partition, beyond)
        entry = next(DIRECTORY.scan(rows, partition, beyond=key), None)
        return None if entry is None else entry[0].user

    heads = [(-user, p) for p in range(partitions) if (user := next_of(p, after)) is not None]
    heapq.heapify(heads)
    while heads:
        negative, partition = heads[0]
        yield _Entry(-negative, -negative)
        following_one = next_of(partition, -negative)
        if following_one is None:
            heapq.heappop(heads)
        else:
            heapq.heapreplace(heads, (-following_one, partition))


def _page(
    rows: Reader,
    entries: Iterator[_Entry],
    viewer: int,
    limit: int,
    avatar_url: AvatarUrl,
    finds: Callable[[Reader, list[int]], set[int]] | None = None,
    *,
    lists: bool = True,
    with_muted: bool = True,
    with_retired: bool = True,
) -> PeoplePage:
    """Look users up a page at a time, until the page is full or the list ends."""
    limit = max(1, min(limit, LIMIT_MAX))
    size, read_max = (limit + 1 + SPARE, ENTRIES_READ_MAX) if finds is None else (LIMIT_MAX, SEARCHED_MAX)
    users: list[UserView] = []
    entries_read, last, guesses = 0, 0, exactness.guesses
    while entries_read < read_max:
        batch = list(islice(entries, size))
        user_ids = [entry.user for entry in batch]
        if finds is not None:
            user_ids = list(finds(rows, user_ids))
        batch_views = user_views(rows, user_ids, viewer, avatar_url, lists=lists, with_retired=with_retired)
        views = {view.id: view for view in batch_views if with_muted or not view.muted_by_me}
        for entry in batch:
            if len(users) == limit:
                return PeoplePage(tuple(users), last)
            last = entry.place
            if (view := views.get(str(entry.user))) is not None:
                users.append(view)
        if len(batch) < size or exactness.guesses > guesses:  # missing rows pass for hidden users
            return PeoplePage(tuple(users), None)
        entries_read += len(batch)
    return PeoplePage(tuple(users), last)

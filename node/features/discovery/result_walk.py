"""Walks through the matches of a search in short steps, until a page has enough visible results.

The ranked matches come first. If the index has more, all others follow, the newest first. A search with an
`Order` has only this second part.

Likes, follows and new matches change the ranks between two pages. So a cursor does not name a place among the
ranked matches, but lists those that were shown. Once that list is full, the second part begins.
"""

import struct
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from heapq import merge
from itertools import islice
from operator import attrgetter
from typing import Any, Final

import msgspec

from node.features.discovery.search import TOP, UNRANKED, Kind, Match, Order, Rank, is_cut
from node.features.discovery.site_search import SiteSearch

BATCH_MAX: Final = 50  # matches that are checked in one step after hidden ones; requests wait meanwhile
HIDDEN_MAX: Final = 5000  # matches that the rows hide, for one page; then it ends short, with a cursor
RANKED_MAX: Final = 216  # results, nine pages; with their ids, a cursor has 2,400 of its 2,560 characters

View = Callable[[Kind, Sequence[Match]], Mapping[int, Any]]  # returns the visible matches by their ids


class SearchCursor(msgspec.Struct, array_like=True, frozen=True):
    """The fields of the last `Rank` that was passed, and the ranked results of all pages so far."""

    is_corrected: int
    is_strange: int
    is_longer: int
    popularity: int
    id: int
    shown: bytes = b""  # `pack_ids`

    @classmethod
    def at(cls, rank: Rank, shown: bytes) -> SearchCursor:
        return cls(rank.is_corrected, rank.is_strange, rank.is_longer, rank.popularity, rank.id, shown)

    @property
    def rank(self) -> Rank:
        return Rank(self.is_corrected, self.is_strange, self.is_longer, self.popularity, self.id)


def pack_ids(ids: Collection[int]) -> bytes:
    return struct.pack(f">{len(ids)}Q", *ids)


def unpack_ids(packed: bytes) -> set[int]:
    return set(struct.unpack(f">{len(packed) // 8}Q", packed))


def has_ranked_room(shown: Collection[int], limit: int) -> bool:
    """Return whether a cursor can list another page. The first one is always ranked."""
    return not shown or len(shown) + limit <= RANKED_MAX


class ResultWalk:
    """Fills one list of a page. Until `is_done`, call `choose_batch`, `check` and `advance`.

    `ranked` has several kinds if they share the list, as posts and uploads do, each in the order of its
    ranks. `skipped`: ids that the list has in an earlier place."""

    def __init__(
        self,
        ranked: Mapping[Kind, Sequence[Match]],
        limit: int,
        after: SearchCursor | None = None,
        order: Order | None = None,
        *,
        is_corrected: bool = False,
        skipped: Collection[int] = (),
    ) -> None:
        self.shown: list[tuple[Rank, Any]] = []  # one more than the limit, if there is a next page
        self.batch: list[Match] = []
        self.kinds = list(ranked)
        self._limit = limit
        self._size = limit + 1
        self._hidden = 0
        self._order = order or Order()
        self._is_corrected = is_corrected
        earlier = unpack_ids(after.shown) if after else set()
        self._skipped = {*skipped, *earlier}
        # Version 1.3 made cursors that name a place among the ranked matches.
        self._passed = after.rank if after and (after.is_strange == UNRANKED or not earlier) else None
        is_past = after is not None and after.is_corrected > is_corrected
        is_resumed = after is not None and (after.is_corrected, after.is_strange) == (is_corrected, UNRANKED)
        is_ranked = not (order or is_past or is_resumed) and has_ranked_room(earlier, limit)
        self._walk_through(ranked if is_ranked else {})
        self._unranked_kinds = [
            kind for kind, hits in ranked.items() if not is_past and (not is_ranked or is_cut(kind, hits))
        ]
        if after and is_resumed:
            self._order = self._order._replace(before=(-after.popularity, -after.id))

    def _walk_through(self, matches: Mapping[Kind, Sequence[Match]]) -> None:
        self._found = matches
        # A page usually needs only the first of a thousand matches.
        self._upcoming = _merged(matches.values(), self._passed, self._skipped)
        self._pending = list(islice(self._upcoming, self._size))

    @property
    def is_done(self) -> bool:
        has_more = self._pending or self._unranked_kinds
        return not has_more or len(self.shown) > self._limit or self._hidden >= HIDDEN_MAX

    @property
    def stopped_at(self) -> Rank | None:
        """Where a page that ends short goes on; None at the end of all matches. A cursor lists no hidden
        matches, so it must lead out of the ranked ones."""
        if not self._pending and not self._unranked_kinds:
            return None
        if self._passed and self._passed.is_strange == UNRANKED:
            return self._passed
        return Rank(int(self._is_corrected), UNRANKED, 0, -TOP, -TOP)

    async def choose_batch(self, search: SiteSearch) -> None:
        """Raises NotReady, NoHolder."""
        while not self._pending and self._unranked_kinds:
            matches, last = await search.in_order(
                self._unranked_kinds, self._order, is_corrected=self._is_corrected
            )
            self._skipped |= {-rank.id for rank, _ in self.shown}
            self._walk_through(matches)
            if last is None:
                self._unranked_kinds = []
            else:
                self._order = self._order._replace(before=last)
        self.batch = self._pending

    def check(self, view: View) -> dict[int, Any]:
        """Return the results in the batch. A match is checked as the kinds that found it. This has no effect,
        so it can run again with more rows."""
        visible: dict[int, Any] = {}
        matches, ids = self._found, {match.rank.id for match in self.batch}
        is_one_kind = sum(map(bool, matches.values())) == 1
        for kind, found in reversed(list(matches.items())):
            if own := self.batch if found and is_one_kind else [hit for hit in found if hit.rank.id in ids]:
                visible |= view(kind, own)
        return visible

    def advance(self, visible: Mapping[int, Any]) -> None:
        """Take the result of `check`. Hidden matches are replaced, so nobody can see how many there are."""
        self.shown += [(hit.rank, visible[-hit.rank.id]) for hit in self.batch if -hit.rank.id in visible]
        self._hidden += len(self.batch) - len(visible)
        self._passed = self.batch[-1].rank if self.batch else self._passed
        if not visible:  # Each batch may take rounds of fetches.
            self._size = max(self._size, min(2 * self._size, BATCH_MAX))
        self._pending = list(islice(self._upcoming, self._size))


def _merged(
    lists: Iterable[Sequence[Match]], passed: Rank | None, skipped: Collection[int]
) -> Iterator[Match]:
    """Yield each match once, in its best place. As a method, it would form a cycle with its walk, and a busy
    node would keep all matches for hours."""
    seen = set(skipped)
    for match in merge(*lists, key=attrgetter("rank")):
        if (number := -match.rank.id) not in seen:
            seen.add(number)
            if not passed or match.rank > passed:
                yield match

"""Walks through the matches of a search in short steps, until a page has enough visible results.

The ranked matches come first. If the index has more, all others follow, the newest first. A search with an
`Order` has only this second part.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from heapq import merge
from itertools import islice
from operator import attrgetter
from typing import Any, Final

from node.features.discovery.search import UNRANKED, Kind, Match, Order, Rank, is_cut
from node.features.discovery.site_search import SiteSearch

BATCH_MAX: Final = 50  # matches that are checked in one step after hidden ones; requests wait meanwhile
HIDDEN_MAX: Final = 5000  # matches that the rows hide, for one page; then it ends short, with a cursor

View = Callable[[Kind, Sequence[Match]], Mapping[int, Any]]  # returns the visible matches by their ids


class ResultWalk:
    """Fills one list of a page. Until `is_done`, call `choose_batch`, `check` and `advance`.

    `ranked` has several kinds if they share the list, as posts and uploads do, each in the order of its
    ranks. `skipped`: ids that the list has in an earlier place."""

    def __init__(
        self,
        ranked: Mapping[Kind, Sequence[Match]],
        limit: int,
        after: Rank | None = None,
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
        self._passed = after
        self._order = order or Order()
        self._is_corrected = is_corrected
        self._skipped = skipped
        self._ranked = dict.fromkeys(ranked, ()) if order else ranked
        self._walk_through(self._ranked)
        self._unranked_kinds = [kind for kind, matches in ranked.items() if order or is_cut(kind, matches)]
        if after and after.is_corrected > is_corrected:
            self._unranked_kinds = []
        elif after and (after.is_corrected, after.is_strange) == (is_corrected, UNRANKED):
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
        """The last match that was checked; None at the end of all matches."""
        return self._passed if self._pending or self._unranked_kinds else None

    async def choose_batch(self, search: SiteSearch) -> None:
        """Raises NotReady, NoHolder."""
        while not self._pending and self._unranked_kinds:
            matches, last = await search.in_order(
                self._unranked_kinds, self._order, is_corrected=self._is_corrected
            )
            ranked_ids = {kind: {hit.rank.id for hit in self._ranked[kind]} for kind in matches}
            self._walk_through(
                {
                    kind: [hit for hit in hits if hit.rank.id not in ranked_ids[kind]]
                    for kind, hits in matches.items()
                }
            )
            if last is None:
                self._unranked_kinds = []
            else:
                self._order = self._order._replace(before=last)
        self.batch = self._pending

    def check(self, view: View) -> dict[int, Any]:
        """Return the results in the batch. This has no effect, so it can run again with more rows."""
        visible = self._visible(self._found, view)
        # An upload may be ranked as one kind, and come again as the other.
        earlier = () if self._found is self._ranked else self._visible(self._ranked, view)
        return {number: result for number, result in visible.items() if number not in earlier}

    def _visible(self, matches: Mapping[Kind, Sequence[Match]], view: View) -> dict[int, Any]:
        """A match is checked as the kinds that found it."""
        visible: dict[int, Any] = {}
        ids = {match.rank.id for match in self.batch}
        is_one_kind = matches is self._found and sum(map(bool, matches.values())) == 1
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

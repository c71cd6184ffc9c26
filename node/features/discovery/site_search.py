"""Searches the indexes of several nodes, and orders the matches as `search.py` does for a single index.

Each step of that search is a query of all holders, so its limits apply to the whole site. Three choices are
estimates: which hashtags or places are compared if one node has more than CANDIDATES_MAX matches, which
corrections are the most frequent if a word has more than CORRECTIONS_MAX, and which post of a place is the
newest, whose spelling is shown, if some were imported or were drafts.
"""

import sqlite3
from collections import Counter
from collections.abc import Sequence
from functools import partial
from heapq import nlargest
from itertools import chain

from msgspec.structs import replace

from node.features.discovery import search, tag_posts
from node.features.discovery.scope import ALL, Scope
from node.features.discovery.search import (
    NAMED,
    UNRANKED,
    Candidate,
    IndexSearch,
    Kind,
    Listed,
    Match,
    Order,
    Rank,
    Reach,
    Searches,
)
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.discovery.text import Term
from node.social.feature_levels import Level


class SiteSearch:
    """One search. `follows`: as for `search.search`."""

    def __init__(self, index: SiteIndex, text: str, viewer: int, follows: set[int]) -> None:
        self._index = index
        self._text = text
        self._follows = follows
        self._reach = Reach(viewer) if index.answers_from(Level.VERSION_1_3) else None
        self._corrections: Searches | None = None

    async def run(self, kinds: Sequence[Kind]) -> dict[Kind, list[Match]]:
        """Return the ranked matches of each kind, the best first. Call it before the other methods. All raise
        NotReady, NoHolder."""
        if self._index.is_local:
            return await self._index.local.read(
                partial(search.search, kinds=kinds, text=self._text, follows=self._follows, reach=self._reach)
            )
        searches = search.searches_of(self._text)
        if not searches:
            return {kind: [] for kind in kinds}
        if self._reach and "uploads" in kinds:  # An upload and its album may be in different indexes.
            albums = await self._gather(partial(_open_albums))
            self._reach = self._reach._replace(albums=list(chain(*albums)))
        matches = await self._find(kinds, searches, 0)
        if few := search.with_few(matches):
            for kind, further in (await self.corrected_matches(few)).items():
                search.add_new(matches[kind], further)
        return matches

    async def corrected_matches(self, kinds: Sequence[Kind]) -> dict[Kind, list[Match]]:
        """Return the ranked matches with typing errors; no kinds if the text has no corrections."""
        corrected = await self._corrected()
        return {} if corrected == search.searches_of(self._text) else await self._find(kinds, corrected, 1)

    async def in_order(
        self, kinds: Sequence[Kind], order: Order, *, is_corrected: bool
    ) -> tuple[dict[Kind, list[Match]], tuple[int, int] | None]:
        """Return the next matches of kinds that share a list, and `Order.before` for the further ones. There
        are none while older nodes would have to answer."""
        searches = await self._corrected() if is_corrected else search.searches_of(self._text)
        if self._reach is None or not searches:
            return {}, None
        answers = await self._gather(partial(_in_order, kinds=kinds, searches=searches, order=order))
        places = sorted([entry[:2] for answer in answers for part in answer.values() for entry in part])
        last = places[-search.CANDIDATES_MAX] if len(places) >= search.CANDIDATES_MAX else None
        matches = {}
        for kind in kinds:
            counts: dict[tuple[int, int, str], int] = {}
            for entry in chain(*(answer[kind] for answer in answers)):
                if last is None or entry[:2] >= last:
                    counts[entry[:3]] = counts.get(entry[:3], 0) + entry.posts
            matches[kind] = [
                Match(Rank(int(is_corrected), UNRANKED, 0, -key, -number), name, posts)
                for (key, number, name), posts in sorted(counts.items(), reverse=True)
            ]
        return await self._with_examples(matches), last

    async def _gather[T](self, query: partial[T]) -> list[T]:
        """Run a query for the reader. Older nodes reject the keyword `reach`."""
        query = partial(query, follows=self._follows)
        return await self._index.gather(partial(query, reach=self._reach) if self._reach else query)

    async def _find(
        self, kinds: Sequence[Kind], searches: Searches, is_corrected: int
    ) -> dict[Kind, list[Match]]:
        answers = await self._gather(partial(_newest, kinds=kinds, searches=searches))
        matches = {}
        for kind in kinds:
            parts = [answer[kind] for answer in answers]
            merge = self._names if kind in NAMED else self._objects
            candidates = await merge(kind, searches, parts)
            matches[kind] = search.ranked(kind, searches, candidates, self._follows, is_corrected)
        return await self._with_examples(matches)

    async def _with_examples(self, matches: dict[Kind, list[Match]]) -> dict[Kind, list[Match]]:
        if places := matches.get("places"):
            examples = await self._index.gather(
                partial(_examples, places=[hit.name for hit in places]), for_visitors=not self._follows
            )
            matches["places"] = [
                replace(hit, examples=tuple(nlargest(search.EXAMPLES_MAX, chain(*posts))))
                for hit, *posts in zip(places, *examples, strict=True)
            ]
        return matches

    async def _objects(self, kind: Kind, searches: Searches, parts: list[list[Candidate]]) -> list[Candidate]:
        candidates = nlargest(search.CANDIDATES_MAX, chain(*parts))
        if len(candidates) < search.CANDIDATES_MAX or kind == "comments":
            return candidates
        answers = await self._gather(partial(_popular, kind=kind, searches=searches))
        best = {number for _, number in nlargest(search.POPULAR_MAX, chain(*(top for _, top in answers)))}
        best |= self._follows if kind == "people" else set()
        return candidates + [hit for popular, _ in answers for hit in popular if hit[0] in best]

    async def _names(self, kind: Kind, searches: Searches, parts: list[list[Candidate]]) -> list[Candidate]:
        """Return each hashtag or place once, with its posts on all nodes."""
        counts: Counter[str] = Counter()
        words = {}
        for _, posts, _, name, own_words in chain(*parts):
            counts[name] += posts
            words[name] = own_words
        if any(len(part) == search.CANDIDATES_MAX for part in parts):  # so a node may have left some out
            query = partial(_popular, kind=kind, searches=searches, follows=self._follows)
            popular = {hit[3]: hit[4] for hits, _ in await self._index.gather(query) for hit in hits}
            words = {name: words[name] for name, _ in counts.most_common(search.CANDIDATES_MAX)} | popular
            counts = await tag_posts.count_posts(
                self._index, kind, list(words), for_visitors=not self._follows
            )
        return [(0, posts, 0, name, words[name]) for name, posts in counts.items() if posts]

    async def _corrected(self) -> Searches:
        if self._corrections is None:
            self._corrections = await self._correct(search.searches_of(self._text))
        return self._corrections

    async def _correct(self, searches: Searches) -> Searches:
        query_terms = list(chain(*searches))
        counts: dict[Term, Counter[str]] = {term: Counter() for term in query_terms}
        for answer in await self._index.gather(partial(_similar, query_terms=list(counts))):
            for total, similar in zip(counts.values(), answer, strict=True):
                total.update(similar)
        return [tuple(search.with_corrections(term, counts[term]) for term in terms) for terms in searches]


@index_query("search_newest")
def _newest(
    tables: sqlite3.Connection,
    kinds: Sequence[Kind],
    searches: Searches,
    follows: set[int],
    scope: Scope = ALL,
    reach: Reach | None = None,
) -> dict[Kind, list[Candidate]]:
    run = IndexSearch(tables, follows, scope, reach)
    return {kind: run.newest(kind, searches) for kind in kinds}


@index_query("search_popular")
def _popular(
    tables: sqlite3.Connection,
    kind: Kind,
    searches: Searches,
    follows: set[int],
    scope: Scope = ALL,
    reach: Reach | None = None,
) -> tuple[list[Candidate], list[tuple[int, int]]]:
    run = IndexSearch(tables, follows, scope, reach)
    return run.popular(kind, searches), run.most_popular(kind)


@index_query("search_in_order")
def _in_order(
    tables: sqlite3.Connection, kinds: Sequence[Kind], searches: Searches, order: Order, follows: set[int],
    reach: Reach, scope: Scope = ALL,
) -> dict[Kind, list[Listed]]:  # fmt: skip
    run = IndexSearch(tables, follows, scope, reach)
    return {kind: run.in_order(kind, searches, order) for kind in kinds}


@index_query("open_albums")
def _open_albums(
    tables: sqlite3.Connection, follows: set[int], reach: Reach, scope: Scope = ALL
) -> list[int]:
    return IndexSearch(tables, follows, scope, reach).open_albums()


@index_query("search_examples")
def _examples(
    tables: sqlite3.Connection, places: list[str], scope: Scope = ALL, *, for_visitors: bool = False
) -> list[tuple[int, ...]]:
    run = IndexSearch(tables, (), scope)
    return [run.examples(place, for_visitors=for_visitors) for place in places]


@index_query("search_similar")
def _similar(tables: sqlite3.Connection, query_terms: list[Term], scope: Scope = ALL) -> list[dict[str, int]]:
    """The vocabulary is that of all partitions of the node, whatever the scope is."""
    return [*map(IndexSearch(tables, (), scope).similar, query_terms)]


@index_query("sizes")
def count_people_and_posts(tables: sqlite3.Connection, scope: Scope = ALL) -> tuple[int, int]:
    count = f"""
        SELECT (SELECT count(*) FROM search_people WHERE {scope.has("id")}),
        (SELECT count(*) FROM search_posts WHERE NOT album_only AND {scope.has("id")})
    """
    people, posts = tables.execute(count).fetchone()
    return people, posts

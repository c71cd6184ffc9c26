"""Searches the tables of `search_tables.py` and orders what it finds; the caller checks who may see it.

What people whom the reader follows made comes first, then what is popular. Names that begin with a whole word
of the search come before longer words. If little is found, words with one typing error are searched, too, and
come last.

A search ranks the newest CANDIDATES_MAX matches, and those among the most popular objects. So its time is
limited, however common a word is. Later pages get the other matches from `in_order`.

For the beginning of a word, SQLite would first merge the matches of all words that begin so. Therefore common
words among them are searched as whole words, which it reads only as far as needed.
"""

import sqlite3
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from heapq import nlargest
from itertools import groupby
from operator import itemgetter
from typing import Any, Final, Literal, NamedTuple

import msgspec
from blake3 import blake3
from msgspec.structs import astuple, replace

from node.features.discovery.read_connection import ReadConnection
from node.features.discovery.scope import ALL, Scope, partition_in, public
from node.features.discovery.search_tables import ONLY_AUTHOR
from node.features.discovery.text import (
    Term,
    correctable,
    has_all,
    match,
    neighbours,
    patterns,
    terms,
    together,
    whole,
)
from storage.ids import EPOCH_MS, PARTITION_BITS, SEQUENCE_BITS

CANDIDATES_MAX: Final = 1000  # a few milliseconds
POPULAR_MAX: Final = 500  # whose words are compared one by one if there are more candidates
ENOUGH: Final = 5  # posts or comments; with fewer, and without any name, typing errors are considered
CORRECTIONS_MAX: Final = 6  # of a word, among those that public posts have
COMPARED_FORMS_MAX: Final = 32  # of a word, with the words of each popular object
PLACES_MAX: Final = 200  # that are ranked
EXAMPLES_MAX: Final = 5  # posts of a place: the reader may not see the newest one
_COUNTED_MAX: Final = 20  # words with the same beginning, to estimate how common it is
_INDEXED_LETTERS: Final = 3  # beginnings up to this length have an index of their own
MERGED_MAX: Final = 10_000  # matches of a beginning that SQLite merges: two milliseconds
COMPLETIONS_MAX: Final = 10_000  # words of the vocabulary that are read to split a beginning
FORMS_MAX: Final = 200  # into which a beginning is split
UNRANKED: Final = 2  # `Rank.is_strange` of the matches from `in_order`; `popularity` then has their key
TOP: Final = (1 << 63) - 1  # above every key and id

ResultKind = Literal["people", "posts", "tags", "places", "comments", "albums", "events"]
Kind = Literal[ResultKind, "uploads"]  # the results have uploads among the posts
NAMED: Final = ("tags", "places")  # kinds that belong to no partition, and whose ids differ between indexes
DATED: Final = ("posts", "comments", "albums", "events")
Searches = list[tuple[Term, ...]]  # alternatives
Candidate = tuple[int, int, int, str, str]  # id, popularity, owner, name, and the words of a name


class Rank(msgspec.Struct, array_like=True, frozen=True, order=True, gc=False):
    """The place of a result: lower ones come first."""

    is_corrected: int
    is_strange: int  # 0: by a person whom the reader follows
    is_longer: int  # 0: a name with exactly the words
    popularity: int  # negative
    id: int  # negative: newer ones come first; of a hashtag or place, a hash of its name


class Match(msgspec.Struct, frozen=True, gc=False):
    rank: Rank
    name: str = ""  # of a hashtag
    posts: int = 0  # with this hashtag or place, which everybody may see
    examples: tuple[int, ...] = ()  # the newest posts with this place

    @property
    def id(self) -> int:
        return -self.rank.id


class Reach(NamedTuple):
    """What the index needs besides `follows` to leave out hidden matches. Part of the peer protocol."""

    viewer: int
    albums: list[int] | None = None  # that the viewer probably sees; None: the index has all albums


class Order(NamedTuple):
    """Lists matches by a key and then by id, the highest first. Part of the peer protocol."""

    key: Literal["none", "date", "status"] = "none"  # status: the id that a post has in apps
    before: tuple[int, int] = (TOP, TOP)  # a key and an id
    author: int | None = None

    @classmethod
    def dated_before(cls, end_ms: int) -> Order:
        return cls("date", (end_ms, 0))


class Listed(NamedTuple):
    """A match in an `Order`. Part of the peer protocol."""

    key: int
    id: int
    name: str = ""  # these two as in `Match`
    posts: int = 0


class _Table(NamedTuple):
    """How to search one kind of object. `o` is its row, and `w` that with its words."""

    popularity: str
    owner: str  # whose it is; 0: nobody's
    shown: str  # a condition for what the reader will probably see
    more: str = "''"  # the name of a match
    is_name: bool = False  # its words are a name, so whole words come first
    join: str = ""
    # For kinds with many matches, `shown` as a value: whom the reader must follow, or 0; negative: who the
    # reader must be. Their matches are read once for all readers.
    guard: str = ""
    date: str = "o.dated"  # in Unix milliseconds


_FOLLOWED: Final = "IN (SELECT value FROM json_each(:follows))"
_OWN: Final = "IN (SELECT value FROM json_each(:own))"
_OF_OWNER: Final = f"""
    NOT o.closed AND EXISTS (SELECT 1 FROM search_people AS p WHERE p.id = o.owner AND NOT p.closed)
    OR o.closed < {ONLY_AUTHOR} AND o.owner {_FOLLOWED} OR o.owner {_OWN} OR o.closed {_FOLLOWED}
"""
_OPEN_ALBUM: Final = f"""(
    {_OF_OWNER}
    OR o.contributors != '[]' AND EXISTS (SELECT 1 FROM json_each(o.contributors) AS c WHERE c.value {_OWN})
)"""
_OPEN_ALBUMS: Final = f"SELECT o.id AS found FROM search_albums AS o WHERE {_OPEN_ALBUM}"
_IN_ALBUMS: Final = f"""EXISTS (
    SELECT 1 FROM search_album_uses WHERE home = {partition_in("o.id")} AND post = o.id AND +album IN ({{}})
)"""
_OPEN_POST: Final = (
    f"({{0}}.public OR {{0}}.author {_OWN} OR {{0}}.closed < {ONLY_AUTHOR} AND {{0}}.author {_FOLLOWED})"
)
_GUARD: Final = f"iif({{0}}.public, 0, iif({{0}}.closed = {ONLY_AUTHOR}, -{{0}}.author, {{0}}.author))"
_TABLES: Final[dict[Kind, _Table]] = {
    "people": _Table("o.followers", "o.id", f"(o.closed % 2 = 0 OR o.id {_FOLLOWED})", is_name=True),
    "posts": _Table("o.likes", "o.author", _OPEN_POST.format("o"), guard=_GUARD.format("o")),
    "tags": _Table("o.posts", "0", "o.posts > 0", "o.name", is_name=True),
    "places": _Table("o.posts", "0", "o.posts > 0", "o.name", is_name=True),
    "comments": _Table(
        "0", "o.author", _OPEN_POST.format("p"), guard=_GUARD.format("p"),
        join="JOIN search_posts AS p ON p.id = o.post",
        date=f"(o.id >> {PARTITION_BITS + SEQUENCE_BITS}) + {EPOCH_MS}",
    ),
    "albums": _Table("o.photos", "o.owner", _OPEN_ALBUM),
    "events": _Table("o.starts", "o.owner", f"({_OF_OWNER})", date="o.starts"),
    "uploads": _Table("o.likes", "o.author", "true"),  # `IndexSearch` adds the albums of a `Reach`
}  # fmt: skip
_ON_WEB: Final = public("o", for_visitors=True)
_FOR_VISITORS: Final[dict[Kind, _Table]] = {
    **_TABLES,
    "people": _TABLES["people"]._replace(shown="NOT o.closed AND o.id NOT IN search_members_only"),
    "comments": _TABLES["comments"]._replace(shown=public("p", for_visitors=True), guard=""),
    "posts": _TABLES["posts"]._replace(shown=_ON_WEB, guard=f"iif({_ON_WEB}, 0, o.author)"),
    **{
        kind: _TABLES[kind]._replace(shown=f"{ALL.posts(kind, 'o', for_visitors=True)} > 0") for kind in NAMED
    },
}


def search(
    tables: sqlite3.Connection,
    kinds: Sequence[Kind],
    text: str,
    follows: Collection[int],
    reach: Reach | None = None,
) -> dict[Kind, list[Match]]:
    """Return the matches of each kind, the best first. `follows`: whose posts the reader may see, even if
    others may not; with the reader and their groups, so it is empty only for visitors."""
    searches = searches_of(text)
    if not searches:
        return {kind: [] for kind in kinds}
    run = IndexSearch(tables, follows, reach=reach)
    matches = {kind: run.find(kind, searches, 0) for kind in kinds}
    if (few := with_few(matches)) and (corrected := [*map(run.corrected, searches)]) != searches:
        for kind in few:
            add_new(matches[kind], run.find(kind, corrected, 1))
    return matches


def searches_of(text: str) -> Searches:
    """Return nothing for a text without words. A second search has all words as one, as names are often
    written: `golden hour` finds #goldenhour."""
    query_terms = terms(text)
    if not query_terms:
        return []
    joined = together(query_terms)
    return [query_terms, (joined,)] if joined else [query_terms]


def with_few(matches: Mapping[Kind, Sequence[Match]]) -> list[Kind]:
    """Return the kinds for which typing errors are considered."""
    return [kind for kind, hits in matches.items() if len(hits) < enough(kind)]


def enough(kind: Kind) -> int:
    return 1 if _TABLES[kind].is_name else ENOUGH


def is_cut(kind: Kind, matches: Sequence[Match]) -> bool:
    """Return whether the index may have more matches than these ranked ones."""
    return len(matches) >= (min(PLACES_MAX, CANDIDATES_MAX) if kind == "places" else CANDIDATES_MAX)


def _id_of_name(name: str) -> int:
    return int.from_bytes(blake3(name.encode()).digest(length=7), "big")


def add_new(matches: list[Match], further: Iterable[Match]) -> None:
    known = {hit.id for hit in matches}
    matches += [hit for hit in further if hit.id not in known]


def ranked(
    kind: Kind,
    searches: Searches,
    candidates: Iterable[Candidate],
    follows: Collection[int],
    is_corrected: int,
) -> list[Match]:
    """Return each candidate once, the best first."""
    if not _TABLES[kind].is_name:  # there are thousands of these, and sorting by single numbers is faster
        unique = {candidate[0]: candidate for candidate in candidates}
        best = sorted(map(unique.__getitem__, sorted(unique, reverse=True)), key=itemgetter(1), reverse=True)
        return [
            Match(Rank(is_corrected, is_strange, 0, -popularity, -number))
            for is_strange in (0, 1)
            for number, popularity, owner, _, _ in best
            if (owner in follows) != is_strange
        ]
    complete = [tuple(map(whole, alternative)) for alternative in searches]
    matches = {}
    for own_id, popularity, owner, name, own_words in candidates:
        number = _id_of_name(name) if name else own_id
        is_longer = not any(has_all(own_words, alternative) for alternative in complete)
        rank = Rank(is_corrected, int(owner not in follows), int(is_longer), -popularity, -number)
        matches[number] = Match(rank, name, popularity if name else 0)
    return sorted(matches.values(), key=lambda hit: astuple(hit.rank))[
        : PLACES_MAX if kind == "places" else None
    ]


def with_corrections(term: Term, similar: Mapping[str, int]) -> Term:
    """Add the CORRECTIONS_MAX similar forms that most public posts have, and all that none has. If hidden
    words competed for a place, a missing correction would reveal them."""
    ordered = sorted(similar, key=lambda form: (-similar[form], form))
    chosen = [form for place, form in enumerate(ordered) if place < CORRECTIONS_MAX or not similar[form]]
    return Term(tuple(dict.fromkeys((*term.forms, *chosen))))


def split_beginning(start: str, completions: Sequence[tuple[str, int]]) -> Iterator[str]:
    """Yield words, and beginnings with at most MERGED_MAX matches, that together cover the words which begin
    with `start`. `completions`: these words in order, each with its number of matches."""
    if sum(count for _, count in completions) <= MERGED_MAX:
        yield f"{start}*"
        return
    for longer, words in groupby(completions, lambda completion: completion[0][: len(start) + 1]):
        yield from (start,) if longer == start else split_beginning(longer, list(words))


class IndexSearch:
    """The steps of a search in one index."""

    def __init__(
        self,
        tables: sqlite3.Connection,
        follows: Collection[int],
        scope: Scope = ALL,
        reach: Reach | None = None,
    ) -> None:
        """Older nodes send no `reach`. The reader may then be any of `follows`."""
        self._scope = scope
        self._tables = tables
        self._run = tables.execute
        self._follows = follows
        self._kinds = _TABLES if follows else _FOR_VISITORS
        self._splits: dict[str, list[str]] = {}  # by form
        self._own = {reach.viewer} if reach else follows
        lists = {"follows": follows, "own": self._own, "albums": (reach and reach.albums) or ()}
        self._values = {name: msgspec.json.encode(sorted(ids)).decode() for name, ids in lists.items()}
        if reach:
            albums = _OPEN_ALBUMS if reach.albums is None else "SELECT value FROM json_each(:albums)"
            uploads = _TABLES["uploads"]._replace(shown=_IN_ALBUMS.format(albums))
            self._kinds = {**self._kinds, "uploads": uploads}

    def open_albums(self) -> list[int]:
        return self._all(f"{_OPEN_ALBUMS} AND {self._scope.has('o.id')}", self._values, int)

    def find(self, kind: Kind, searches: Searches, is_corrected: int) -> list[Match]:
        """Return the matches of one of the searches."""
        candidates = self.newest(kind, searches)
        if len(candidates) == CANDIDATES_MAX and kind != "comments":
            candidates += self.popular(kind, searches)
        matches = ranked(kind, searches, candidates, self._follows, is_corrected)
        if kind == "places":
            return [
                replace(hit, examples=self.examples(hit.name, for_visitors=not self._follows))
                for hit in matches
            ]
        return matches

    def _matching(self, kind: Kind, searches: Searches) -> tuple[str, dict[str, Any]]:
        """Return the clauses that select all matches, and their values."""
        table = self._kinds[kind]
        source = f"""
            FROM search_{kind}_words AS w CROSS JOIN search_{kind} AS o ON o.id = w.rowid {table.join}
            WHERE w.words MATCH :match AND {self._within(kind, "w.rowid")}
        """
        # Names are few, so their matches are merged quickly.
        asked = searches if table.is_name else [tuple(map(self._split, searches[0]))]
        return source, {"match": " OR ".join(map(match, asked)), "limit": CANDIDATES_MAX}

    def in_order(self, kind: Kind, searches: Searches, order: Order) -> list[Listed]:
        """Return the next CANDIDATES_MAX matches, unsorted. For names or with a key, it reads all matches."""
        table = self._kinds[kind]
        source, values = self._matching(kind, searches)
        values.update(self._values, key=order.before[0], id=order.before[1], author=order.author)
        if kind in NAMED:
            names = self._all(f"SELECT {self._columns(kind)} AS found {source}", values)
            listed = (Listed(0, _id_of_name(name), name, posts) for _, posts, _, name, _ in names if posts)
            return nlargest(CANDIDATES_MAX, (entry for entry in listed if entry[:2] < order.before))
        key, beyond, sorting = "0", "w.rowid < :id", "w.rowid DESC"
        if order.key != "none":
            key = table.date if order.key == "date" else "max(o.id, o.published)"
            beyond, sorting = f"({key}, o.id) < (:key, :id)", f"{key} DESC, o.id DESC"
        query = f"""
            SELECT json_array(key, id) AS found FROM (
                SELECT {key} AS key, o.id {source} AND {beyond} AND {table.shown}
                AND (:author IS NULL OR {table.owner} = :author) ORDER BY {sorting} LIMIT :limit
            )
        """
        return self._all(query, values, Listed)

    def newest(self, kind: Kind, searches: Searches) -> list[Candidate]:
        table = self._kinds[kind]
        source, values = self._matching(kind, searches)
        order = "ORDER BY w.rowid DESC LIMIT :limit"
        candidates: list[Candidate] = []
        if table.guard:
            guarded = self._shared(f"SELECT {self._guarded(kind)} {source} {order}", values)
            candidates = self._shown(guarded)
            if len(guarded) < CANDIDATES_MAX or len(candidates) == CANDIDATES_MAX:
                return candidates
            # Older matches take the places of those that the reader does not see.
            source += " AND w.rowid < :oldest"
            values.update(oldest=min(hit[0] for _, hit in guarded), limit=CANDIDATES_MAX - len(candidates))
        if kind in NAMED and self._scope != ALL:  # Names of other partitions must not take any places.
            source += f" AND {self._scope.posts(kind, 'o', for_visitors=not self._follows)} > 0"
        own = f"SELECT {self._columns(kind)} AS found {source} AND {table.shown} {order}"
        return candidates + self._all(own, {**self._values, **values})

    def _columns(self, kind: Kind) -> str:
        """Return the expression for a Candidate."""
        table = self._kinds[kind]
        popularity = (
            self._scope.posts(kind, "o", for_visitors=not self._follows)
            if kind in NAMED
            else table.popularity
        )
        words = "w.words" if table.is_name else "''"
        return f"json_array(o.id, {popularity}, {table.owner}, {table.more}, {words})"

    def _guarded(self, kind: Kind) -> str:
        """Return the column `found` with a guard and its Candidate."""
        return f"json_array({self._kinds[kind].guard}, {self._columns(kind)}) AS found"

    def _shown(self, guarded: Iterable[tuple[int, Candidate]]) -> list[Candidate]:
        return [hit for guard, hit in guarded if not guard or guard in self._follows or -guard in self._own]

    def _within(self, kind: Kind, column: str) -> str:
        return "true" if kind in NAMED else self._scope.has(column)

    def _shared(self, query: str, values: Mapping[str, Any], row: Any = tuple[int, Candidate]) -> list[Any]:
        """Like `_all`, for a query that is the same for all readers."""
        read = partial(self._all, query, values, row)
        tables = self._tables
        return tables.kept((query, *values.values()), read) if isinstance(tables, ReadConnection) else read()

    def _all(self, query: str, values: Mapping[str, Any], row: Any = tuple[Any, ...]) -> list[Any]:
        """Return the rows of a query whose column `found` is a JSON array, in any order. They are fetched as
        one text, because after each row this thread would have to wait for Python's lock."""
        (joined,) = self._run(f"SELECT group_concat(found) FROM ({query})", values).fetchone()
        return msgspec.json.decode(f"[{joined or ''}]", type=list[row])

    def _split(self, term: Term) -> Term:
        """Return a term that finds the same, with common words apart from the beginning that they share."""
        for form in term.forms:
            if form not in self._splits:
                self._splits[form] = self._split_form(form)
        return Term(tuple(part for form in term.forms for part in self._splits[form]))

    def _split_form(self, form: str) -> list[str]:
        start = form.removesuffix("*")
        if start == form or len(start) <= _INDEXED_LETTERS or " " in start or start.isdecimal():
            return [form]
        find = """
            SELECT json_array(word, count) AS found FROM search_vocabulary
            WHERE word >= :start AND word < :start || char(1114111) LIMIT :limit
        """
        completions = sorted(self._all(find, {"start": start, "limit": COMPLETIONS_MAX}))
        forms = list(split_beginning(start, completions))
        return forms if len(completions) < COMPLETIONS_MAX and len(forms) <= FORMS_MAX else [form]

    def examples(self, place: str, *, for_visitors: bool = False) -> tuple[int, ...]:
        """Return the newest public posts. Any order but that of the index would read all of the place."""
        find = f"""
            SELECT id FROM search_posts WHERE place = (SELECT id FROM search_places WHERE name = ?)
            AND {public("search_posts", for_visitors=for_visitors)}
            AND {self._scope.has("id")} ORDER BY published DESC LIMIT {EXAMPLES_MAX}
        """
        return tuple([id for (id,) in self._run(find, (place,))])

    def most_popular(self, kind: Kind) -> list[tuple[int, int]]:
        """Return the popularity and the id of the objects among which `popular` searches."""
        pair = f"json_array({_TABLES[kind].popularity}, o.id)"
        return self._shared(
            f"SELECT {pair} AS found FROM {self._most_popular(kind)} AS o", {}, tuple[int, int]
        )

    def _most_popular(self, kind: Kind) -> str:
        return f"""(
            SELECT * FROM search_{kind} AS o WHERE {self._within(kind, "id")}
            ORDER BY {_TABLES[kind].popularity} DESC, id DESC LIMIT {POPULAR_MAX}
        )"""

    def popular(self, kind: Kind, searches: Searches) -> list[Candidate]:
        """Matches among the most popular objects, and among people whom the reader follows."""
        table = self._kinds[kind]
        alternatives = searches if table.is_name else searches[:1]
        values: dict[str, str] = {}

        def occurs(pattern: str) -> str:
            values[name := f"p{len(values)}"] = pattern
            return f"instr(' ' || w.words || ' ', :{name})"

        conditions = [
            " AND ".join(
                f"({' OR '.join(map(occurs, patterns(term)[:COMPARED_FORMS_MAX]))})" for term in alternative
            )
            for alternative in alternatives
        ]
        sources = [self._most_popular(kind)]
        if kind == "people":
            sources.append(f"(SELECT * FROM search_people WHERE id {_FOLLOWED} AND {self._scope.has('id')})")
        candidates = []
        for source in sources:
            matching = f"""
                FROM {source} AS o CROSS JOIN search_{kind}_words AS w ON w.rowid = o.id
                WHERE ({" OR ".join(conditions)})
            """
            if table.guard:
                candidates += self._shown(self._shared(f"SELECT {self._guarded(kind)} {matching}", values))
            else:
                own = f"SELECT {self._columns(kind)} AS found {matching} AND {table.shown}"
                candidates += self._all(own, {**self._values, **values})
        return candidates

    # --- typing errors ---------------------------------------------------------------------------------
    def corrected(self, query_terms: Sequence[Term]) -> tuple[Term, ...]:
        """Return the search with similar words that occur in the index, in addition to its own."""
        return tuple(with_corrections(term, self.similar(term)) for term in query_terms)

    def similar(self, term: Term) -> dict[str, int]:
        """Return the forms with one difference that occur in the index, and how many public posts have
        them."""
        own = correctable(term)
        if not own:
            return {}
        similar = [word for form in own for word in neighbours(form.rstrip("*"))]
        count, end = "(SELECT public FROM search_vocabulary WHERE word = value)", ""
        if own[0].endswith("*"):
            beginning, end = "word >= value AND word < value || char(1114111)", "*"
            count = f"""
                CASE WHEN EXISTS (SELECT 1 FROM search_vocabulary WHERE {beginning}) THEN (
                    SELECT coalesce(sum(public), 0) FROM (
                        SELECT public FROM search_vocabulary WHERE {beginning} AND public LIMIT {_COUNTED_MAX}
                    )
                ) END
            """
        query = f"""
            SELECT json_array(value, number) AS found
            FROM (SELECT value, {count} AS number FROM json_each(:similar)) WHERE number NOT NULL
        """
        known_words = self._all(query, {"similar": msgspec.json.encode(similar).decode()})
        return {word + end: number for word, number in known_words}

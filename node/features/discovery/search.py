"""Searches the tables of `search_tables.py` and orders what it finds; the caller checks who may see it.

What people whom the reader follows made comes first, then what is popular. Names that begin with a whole word
of the search come before longer words. If little is found, words with one typing error are searched, too, and
come last.

A search looks at the newest CANDIDATES_MAX matches, and among the most popular objects. So its time is
limited, however common a word is. For the beginning of a word, SQLite would first merge the matches of all
words that begin so. Therefore common words among them are searched as whole words, which it reads only as far
as needed.
"""

import sqlite3
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import groupby
from typing import Any, Final, Literal, NamedTuple

import msgspec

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

CANDIDATES_MAX: Final = 1000  # a few milliseconds
POPULAR_MAX: Final = 500  # whose words are compared one by one if there are more candidates
ENOUGH: Final = 5  # posts or comments; with fewer, and without any name, typing errors are considered
CORRECTIONS_MAX: Final = 6  # of a word
PLACES_MAX: Final = 200
EXAMPLES_MAX: Final = 5  # posts of a place: the reader may not see the newest one
_COUNTED_MAX: Final = 20  # words with the same beginning, to estimate how common it is
_INDEXED_LETTERS: Final = 3  # beginnings up to this length have an index of their own
MERGED_MAX: Final = 10_000  # matches of a beginning that SQLite merges: two milliseconds
COMPLETIONS_MAX: Final = 10_000  # words of the vocabulary that are read to split a beginning
FORMS_MAX: Final = 200  # into which a beginning is split

Kind = Literal["people", "posts", "tags", "places", "comments"]


class Rank(NamedTuple):
    """The place of a result: lower ones come first. It is also the cursor after it."""

    is_corrected: int
    is_strange: int  # 0: by a person whom the reader follows
    is_longer: int  # 0: a name with exactly the words
    popularity: int  # negative
    id: int  # negative: newer ones come first


class Match(NamedTuple):
    rank: Rank
    name: str = ""  # of a hashtag
    posts: int = 0  # with this hashtag or place, which everybody may see
    examples: tuple[int, ...] = ()  # the newest posts with this place

    @property
    def id(self) -> int:
        return -self.rank.id


class _Table(NamedTuple):
    """How to search one kind of object. `o` is its row, and `w` that with its words."""

    popularity: str
    owner: str  # whose it is; 0: nobody's
    shown: str  # a condition for what the reader will probably see
    more: str = "''"  # the name of a match
    is_name: bool = False  # its words are a name, so whole words come first
    join: str = ""


_FOLLOWED: Final = "IN (SELECT value FROM json_each(:follows))"
_TABLES: Final[dict[Kind, _Table]] = {
    "people": _Table("o.followers", "o.id", f"(NOT o.closed OR o.id {_FOLLOWED})", is_name=True),
    "posts": _Table("o.likes", "o.author", f"(o.public OR o.author {_FOLLOWED})"),
    "tags": _Table("o.posts", "0", "o.posts > 0", "o.name", is_name=True),
    "places": _Table("o.posts", "0", "o.posts > 0", "o.name", is_name=True),
    "comments": _Table(
        "0", "o.author", f"(p.public OR p.author {_FOLLOWED})", join="JOIN search_posts AS p ON p.id = o.post"
    ),
}  # fmt: skip


def search(
    tables: sqlite3.Connection, kinds: Sequence[Kind], text: str, follows: Collection[int]
) -> dict[Kind, list[Match]]:
    """Return the matches of each kind, the best first. `follows`: whose posts the reader may see, even if
    others may not; with the reader."""
    query_terms = terms(text)
    if not query_terms:
        return {kind: [] for kind in kinds}
    run = _Search(tables, follows)
    joined = together(query_terms)
    searches = [query_terms, (joined,)] if joined else [query_terms]
    matches = {kind: run.find(kind, searches, 0) for kind in kinds}
    few = [kind for kind in kinds if len(matches[kind]) < (1 if _TABLES[kind].is_name else ENOUGH)]
    if few and (corrected := [*map(run.corrected, searches)]) != searches:
        for kind in few:
            known = {hit.id for hit in matches[kind]}
            matches[kind] += [hit for hit in run.find(kind, corrected, 1) if hit.id not in known]
    return matches


def split_beginning(start: str, completions: Sequence[tuple[str, int]]) -> Iterator[str]:
    """Yield words, and beginnings with at most MERGED_MAX matches, that together cover the words which begin
    with `start`. `completions`: these words in order, each with its number of matches."""
    if sum(count for _, count in completions) <= MERGED_MAX:
        yield f"{start}*"
        return
    for longer, words in groupby(completions, lambda completion: completion[0][: len(start) + 1]):
        yield from (start,) if longer == start else split_beginning(longer, list(words))


class _Search:
    def __init__(self, tables: sqlite3.Connection, follows: Collection[int]) -> None:
        self._run = tables.execute
        self._follows = follows
        self._splits: dict[str, list[str]] = {}  # by form
        self._values = {"follows": msgspec.json.encode(sorted(follows)).decode()}

    def find(self, kind: Kind, searches: Sequence[Sequence[Term]], is_corrected: int) -> list[Match]:
        """Return the matches of one of the searches. The second one has all words as one, as names are often
        written: `golden hour` finds #goldenhour."""
        table = _TABLES[kind]
        alternatives = searches if table.is_name else searches[:1]
        words = "w.words" if table.is_name else "''"
        what = f"json_array(o.id, {table.popularity}, {table.owner}, {table.more}, {words}) AS found"
        newest = f"""
            SELECT {what} FROM search_{kind}_words AS w CROSS JOIN search_{kind} AS o ON o.id = w.rowid
            {table.join} WHERE w.words MATCH :match AND {table.shown} ORDER BY w.rowid DESC LIMIT
            {CANDIDATES_MAX}
        """
        # Names are few, so their matches are merged quickly.
        asked = (
            alternatives
            if table.is_name
            else [[*map(self._split, query_terms)] for query_terms in alternatives]
        )
        candidates = self._all(newest, {**self._values, "match": " OR ".join(map(match, asked))})
        if len(candidates) == CANDIDATES_MAX and table.popularity != "0":
            candidates += self._popular(kind, table, what, alternatives)
        complete = [tuple(map(whole, alternative)) for alternative in alternatives]
        matches = {}
        for number, popularity, owner, name, own_words in candidates:
            is_longer = table.is_name and not any(has_all(own_words, alternative) for alternative in complete)
            rank = Rank(is_corrected, int(owner not in self._follows), int(is_longer), -popularity, -number)
            matches[number] = Match(rank, name, popularity if name else 0)
        ordered = sorted(matches.values())
        return self._with_examples(ordered[:PLACES_MAX]) if kind == "places" else ordered

    def _all(self, query: str, values: Mapping[str, Any]) -> list[Any]:
        """Return the rows of a query whose column `found` is a JSON array, in any order. They are fetched as
        one text, because after each row this thread would have to wait for Python's lock."""
        (joined,) = self._run(f"SELECT group_concat(found) FROM ({query})", values).fetchone()
        return msgspec.json.decode(f"[{joined or ''}]", type=list[Any])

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

    def _with_examples(self, places: Sequence[Match]) -> list[Match]:
        find = f"SELECT id FROM search_posts WHERE place = ? AND public ORDER BY id DESC LIMIT {EXAMPLES_MAX}"
        return [hit._replace(examples=tuple([id for (id,) in self._run(find, (hit.id,))])) for hit in places]

    def _popular(
        self, kind: Kind, table: _Table, what: str, alternatives: Sequence[Sequence[Term]]
    ) -> list[Any]:
        """Matches among the most popular objects, and among people whom the reader follows."""
        values = dict(self._values)

        def occurs(pattern: str) -> str:
            values[name := f"p{len(values)}"] = pattern
            return f"instr(' ' || w.words || ' ', :{name})"

        conditions = [
            " AND ".join(f"({' OR '.join(map(occurs, patterns(term)))})" for term in alternative)
            for alternative in alternatives
        ]
        popular = table.popularity.removeprefix("o.")
        sources = [f"(SELECT * FROM search_{kind} ORDER BY {popular} DESC LIMIT {POPULAR_MAX})"]
        if kind == "people":
            sources.append(f"(SELECT * FROM search_people WHERE id {_FOLLOWED})")
        candidates = []
        for source in sources:
            query = f"""
                SELECT {what} FROM {source} AS o CROSS JOIN search_{kind}_words AS w ON w.rowid = o.id
                WHERE {table.shown} AND ({" OR ".join(conditions)})
            """
            candidates += self._all(query, values)
        return candidates

    # --- typing errors ---------------------------------------------------------------------------------
    def corrected(self, query_terms: Sequence[Term]) -> tuple[Term, ...]:
        """Return the search with similar words that occur in the index, in addition to its own."""
        return tuple(map(self._with_neighbours, query_terms))

    def _with_neighbours(self, term: Term) -> Term:
        """Add up to CORRECTIONS_MAX words with one difference, the most frequent ones."""
        own = correctable(term)
        if not own:
            return term
        similar = list(dict.fromkeys(word for form in own for word in neighbours(form.rstrip("*"))))
        count, end = "(SELECT count FROM search_vocabulary WHERE word = value)", ""
        if own[0].endswith("*"):
            beginning, end = "word >= value AND word < value || char(1114111)", "*"
            count = f"""
                (SELECT sum(count) FROM (SELECT count FROM search_vocabulary WHERE {beginning} LIMIT
                {_COUNTED_MAX}))
            """
        query = f"""
            SELECT value FROM (SELECT value, {count} AS number FROM json_each(?)) WHERE number > 0
            ORDER BY number DESC, value LIMIT {CORRECTIONS_MAX}
        """
        known_words = self._run(query, (msgspec.json.encode(similar).decode(),))
        return Term(tuple(dict.fromkeys((*term.forms, *(word + end for (word,) in known_words)))))

"""The posts of a hashtag, its related hashtags, and new posts with hashtags for feeds.

The caller checks who may see the posts. `follows` are the people whose posts the reader may see even if
others may not; it only saves looking at posts that are probably hidden, and is empty only for visitors.
The async functions merge the answers of the nodes, and raise NotReady and NoHolder.
"""

import sqlite3
from collections import Counter
from collections.abc import Awaitable, Callable, Collection
from functools import partial
from heapq import nlargest
from itertools import chain
from typing import Final, Literal, NamedTuple

import msgspec

from node.features.discovery.scope import ALL, Scope, public
from node.features.discovery.search_tables import ONLY_AUTHOR
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.discovery.tag_examples import RELATED_POSTS, Examples, find_examples
from node.social.feature_levels import Level

RELATED_MAX: Final = 12
MOST_LIKED_OF: Final = 5000  # newest posts, so that a common hashtag costs a few milliseconds
POPULAR_SPARE: Final = 5  # each node proposes so many times the popular hashtags that are needed

Order = Literal["newest", "most_liked"]


class Place(NamedTuple):
    """The place of a post under a hashtag, and the cursor after it."""

    key: int  # when it was published, as a minted id; or its likes
    post: int


class Tagged(NamedTuple):
    """A public post in a feed."""

    published: int
    post: int
    author: int
    tag: str


class TagList(NamedTuple):
    """Hashtags for a list that nobody asked for. The caller checks them with `unused_tags`."""

    counts: list[tuple[str, int]]  # of public posts
    examples: Examples
    for_visitors: bool
    beside: str  # the hashtag to which they are related


async def count_posts(index: SiteIndex, kind: str, names: list[str], *, for_visitors: bool) -> Counter[str]:
    """Return the numbers of public posts. `kind`: tags or places."""
    counts: Counter[str] = Counter()
    for answer in await index.gather(
        partial(_counts, is_place=kind == "places", names=names), for_visitors=for_visitors
    ):
        counts.update(answer)
    return counts


@index_query("post_counts")
def _counts(
    tables: sqlite3.Connection,
    is_place: bool,
    names: list[str],
    scope: Scope = ALL,
    *,
    for_visitors: bool = False,
) -> dict[str, int]:
    kind = "places" if is_place else "tags"
    find = f"""
        SELECT name, {scope.posts(kind, "o", for_visitors=for_visitors)}
        FROM json_each(?) CROSS JOIN search_{kind} AS o ON name = value
    """
    return dict(tables.execute(find, (msgspec.json.encode(names).decode(),)))


async def tag_posts(
    index: SiteIndex, tag: str, order: Order, after: Place | None, follows: set[int], limit: int, viewer: int
) -> list[Place]:
    since = 0
    if order == "most_liked" and not index.is_local:
        times = await index.gather(partial(_newest_times, tag=tag))
        since = min(nlargest(MOST_LIKED_OF, chain(*times)), default=0)
    query = partial(_tag_posts, tag=tag, order=order, since=since, after=after, follows=follows, limit=limit)
    if index.answers_from(Level.VERSION_1_3):
        query = partial(query, viewer=viewer)
    return nlargest(limit, chain(*await index.gather(query)))


@index_query("tag_times")
def _newest_times(tables: sqlite3.Connection, tag: str, scope: Scope = ALL) -> list[int]:
    find = f"""
        SELECT json_group_array(published) FROM (
            SELECT published FROM search_tags CROSS JOIN search_tagged ON tag = id
            WHERE name = ? AND {scope.has("post")} ORDER BY published DESC LIMIT {MOST_LIKED_OF}
        )
    """
    return msgspec.json.decode(tables.execute(find, (tag,)).fetchone()[0], type=list[int])


@index_query("tag_posts")
def _tag_posts(
    tables: sqlite3.Connection,
    tag: str,
    order: Order,
    since: int,
    after: Place | None,
    follows: set[int],
    limit: int,
    scope: Scope = ALL,
    viewer: int | None = None,
) -> list[Place]:
    """`since`: when the oldest post was published that may be among the most liked."""
    key, source = "t.published", "search_tagged"
    if order == "most_liked":
        newest = f"""
            SELECT * FROM search_tagged WHERE tag = :tag AND published >= :since AND {scope.has("post")}
            ORDER BY published DESC LIMIT {MOST_LIKED_OF}
        """
        key, source = "p.likes", f"({newest})"
    beyond = f"AND ({key}, t.post) < (:key, :post)" if after else ""
    query = f"""
        SELECT {key}, t.post FROM {source} AS t CROSS JOIN search_posts AS p ON p.id = t.post
        WHERE t.tag = :tag {beyond} AND {scope.has("t.post")}
        AND ({public("p", for_visitors=not follows)} OR p.author IN (SELECT value FROM json_each(:follows)))
        AND (p.closed != {ONLY_AUTHOR} OR :viewer IS NULL OR p.author = :viewer)
        ORDER BY {key} DESC, t.post DESC LIMIT :limit
    """
    known = tables.execute("SELECT id FROM search_tags WHERE name = ?", (tag,)).fetchone()
    if known is None:
        return []
    place = after or Place(0, 0)
    values = {"tag": known[0], "follows": msgspec.json.encode(sorted(follows)).decode(), "limit": limit}
    values |= {"since": since, "viewer": viewer, **place._asdict()}
    return [Place(*row) for row in tables.execute(query, values)]


async def related_tags(index: SiteIndex, tag: str, *, for_visitors: bool) -> TagList:
    """Return the hashtags that are often in the same public posts."""
    find = partial(_find_related, index, tag, for_visitors=for_visitors)
    return await index.shared(
        ("related", tag, for_visitors), partial(_listed, index, find, for_visitors, tag)
    )


async def _listed(
    index: SiteIndex, find: Callable[[], Awaitable[list[tuple[str, int]]]], for_visitors: bool, beside: str
) -> TagList:
    counts = await find()
    names = [name for name, _ in counts]
    examples = await find_examples(index, names, for_visitors=for_visitors, beside=beside)
    return TagList(counts, examples, for_visitors, beside)


async def _find_related(index: SiteIndex, tag: str, *, for_visitors: bool) -> list[tuple[str, int]]:
    answers = await index.gather(partial(_tags_of_newest, tag=tag), for_visitors=for_visitors)
    newest = nlargest(RELATED_POSTS, chain(*answers))
    shared = Counter(name for _, names in newest for name in names if name != tag)
    if not shared:
        return []
    least = shared.most_common(RELATED_MAX)[-1][1]
    counts = await count_posts(
        index, "tags", [name for name, posts in shared.items() if posts >= least], for_visitors=for_visitors
    )
    return sorted(counts.items(), key=lambda entry: (-shared[entry[0]], -entry[1], entry[0]))[:RELATED_MAX]


@index_query("tags_of_newest")
def _tags_of_newest(
    tables: sqlite3.Connection, tag: str, scope: Scope = ALL, *, for_visitors: bool = False
) -> list[tuple[int, list[str]]]:
    """Return when the newest public posts with a hashtag were published, and all their hashtags."""
    query = f"""
        SELECT json_group_array(json_array(published, json((
            SELECT json_group_array(name) FROM search_tagged JOIN search_tags ON id = tag
            WHERE post = found.post
        )))) FROM (
            SELECT t.published, t.post FROM search_tags AS this JOIN search_tagged AS t ON t.tag = this.id
            JOIN search_posts AS p ON p.id = t.post WHERE this.name = ? AND {scope.has("t.post")}
            AND {public("p", for_visitors=for_visitors)} ORDER BY t.published DESC LIMIT {RELATED_POSTS}
        ) AS found
    """
    return msgspec.json.decode(tables.execute(query, (tag,)).fetchone()[0], type=list[tuple[int, list[str]]])


async def popular_tags(index: SiteIndex, limit: int, *, for_visitors: bool) -> TagList:
    """Return the hashtags with the most public posts, among those that are popular on some node."""
    find = partial(_find_popular, index, limit, for_visitors=for_visitors)
    return await index.shared(
        ("popular", limit, for_visitors), partial(_listed, index, find, for_visitors, "")
    )


async def _find_popular(index: SiteIndex, limit: int, *, for_visitors: bool) -> list[tuple[str, int]]:
    if index.is_local:
        return await index.local.read(partial(_popular_tags, limit=limit, for_visitors=for_visitors))
    proposed = await index.gather(
        partial(_popular_tags, limit=POPULAR_SPARE * limit), for_visitors=for_visitors
    )
    counts = await count_posts(
        index, "tags", list({name for name, _ in chain(*proposed)}), for_visitors=for_visitors
    )
    return sorted((+counts).items(), key=lambda entry: (-entry[1], entry[0]))[:limit]


@index_query("popular_tags")
def _popular_tags(
    tables: sqlite3.Connection, limit: int, scope: Scope = ALL, *, for_visitors: bool = False
) -> list[tuple[str, int]]:
    """The numbers are those of all partitions of the node, whatever the scope is."""
    query = "SELECT name, posts FROM search_tags WHERE posts > 0 ORDER BY posts DESC, name LIMIT :limit"
    if for_visitors:  # only hashtags of accounts for members only differ from the order of the index
        query = f"""
            SELECT name, {ALL.posts("tags", "o", for_visitors=True)} AS shown FROM search_tags AS o
            WHERE id IN (
                SELECT number FROM search_members_tags UNION SELECT id FROM (
                    SELECT id FROM search_tags WHERE id NOT IN (SELECT number FROM search_members_tags)
                    AND posts > 0 ORDER BY posts DESC, name LIMIT :limit
                )
            ) AND shown > 0 ORDER BY shown DESC, name LIMIT :limit
        """
    return tables.execute(query, {"limit": limit}).fetchall()


@index_query("newest_tagged")
def newest_tagged(
    tables: sqlite3.Connection, tags: Collection[str], before: int, limit: int, scope: Scope = ALL
) -> list[Tagged]:
    """Return the newest public posts with one of the hashtags, published before the minted id `before`. Each
    once."""
    by_post: dict[int, Tagged] = {}
    query = f"""
        SELECT t.published, t.post, p.author FROM search_tags AS this CROSS JOIN search_tagged AS t ON t.tag =
        this.id CROSS JOIN search_posts AS p ON p.id = t.post WHERE this.name = ? AND t.published < ? AND
        {scope.has("t.post")} AND p.public ORDER BY t.published DESC LIMIT ?
    """
    for tag in tags:
        for published, post, author in tables.execute(query, (tag, before, limit)):
            by_post.setdefault(post, Tagged(published, post, author, tag))
    return sorted(by_post.values(), reverse=True)[:limit]

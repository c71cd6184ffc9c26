"""The posts of a hashtag, its related hashtags, and new posts with hashtags for feeds.

The caller checks who may see the posts. `follows` are the people whose posts the reader may see even if
others may not; it only saves looking at posts that are probably hidden.
"""

import sqlite3
from collections.abc import Collection
from typing import Final, Literal, NamedTuple

import msgspec

RELATED_MAX: Final = 12
RELATED_POSTS: Final = 300  # the newest ones, whose other hashtags are related
MOST_LIKED_OF: Final = 5000  # newest posts, so that a common hashtag costs a few milliseconds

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


def tag_count(tables: sqlite3.Connection, tag: str) -> int:
    """Return the number of public posts."""
    row = tables.execute("SELECT posts FROM search_tags WHERE name = ?", (tag,)).fetchone()
    return int(row[0]) if row else 0


def tag_posts(
    tables: sqlite3.Connection,
    tag: str,
    order: Order,
    after: Place | None,
    follows: Collection[int],
    limit: int,
) -> list[Place]:
    key, source = "t.published", "search_tagged"
    if order == "most_liked":
        newest = f"""
            SELECT * FROM search_tagged WHERE tag = :tag ORDER BY published DESC LIMIT {MOST_LIKED_OF}
        """
        key, source = "p.likes", f"({newest})"
    beyond = f"AND ({key}, t.post) < (:key, :post)" if after else ""
    query = f"""
        SELECT {key}, t.post FROM {source} AS t CROSS JOIN search_posts AS p ON p.id = t.post
        WHERE t.tag = :tag {beyond} AND (p.public OR p.author IN (SELECT value FROM json_each(:follows)))
        ORDER BY {key} DESC, t.post DESC LIMIT :limit
    """
    known = tables.execute("SELECT id FROM search_tags WHERE name = ?", (tag,)).fetchone()
    if known is None:
        return []
    place = after or Place(0, 0)
    values = {"tag": known[0], "follows": msgspec.json.encode(sorted(follows)).decode(), "limit": limit}
    return [Place(*row) for row in tables.execute(query, {**values, **place._asdict()})]


def related_tags(tables: sqlite3.Connection, tag: str) -> list[tuple[str, int]]:
    """Hashtags that are often in the same public posts, with their numbers of posts."""
    query = f"""
        SELECT other.name, other.posts FROM (
            SELECT t.post FROM search_tags AS this JOIN search_tagged AS t ON t.tag = this.id
            JOIN search_posts AS p ON p.id = t.post
            WHERE this.name = :tag AND p.public ORDER BY t.published DESC LIMIT {RELATED_POSTS}
        ) AS found JOIN search_tagged AS t ON t.post = found.post JOIN search_tags AS other ON other.id =
        t.tag WHERE other.name != :tag GROUP BY other.id ORDER BY count(*) DESC, other.posts DESC LIMIT
        {RELATED_MAX}
    """
    return tables.execute(query, {"tag": tag}).fetchall()


def popular_tags(tables: sqlite3.Connection, limit: int) -> list[tuple[str, int]]:
    """Return the hashtags with the most public posts."""
    query = "SELECT name, posts FROM search_tags WHERE posts > 0 ORDER BY posts DESC, name LIMIT ?"
    return tables.execute(query, (limit,)).fetchall()


def newest_tagged(tables: sqlite3.Connection, tags: Collection[str], before: int, limit: int) -> list[Tagged]:
    """Return the newest public posts with one of the hashtags, published before the minted id `before`. Each
    once."""
    by_post: dict[int, Tagged] = {}
    query = """
        SELECT t.published, t.post, p.author FROM search_tags AS this CROSS JOIN search_tagged AS t ON t.tag =
        this.id CROSS JOIN search_posts AS p ON p.id = t.post WHERE this.name = ? AND t.published < ? AND
        p.public ORDER BY t.published DESC LIMIT ?
    """
    for tag in tags:
        for published, post, author in tables.execute(query, (tag, before, limit)):
            by_post.setdefault(post, Tagged(published, post, author, tag))
    return sorted(by_post.values(), reverse=True)[:limit]

"""The numbers of posts that a member finds under hashtags and places.

The index counts public posts. A member also sees restricted ones, and not those of blocked and muted people.
"""

import sqlite3
from collections.abc import Mapping
from functools import partial
from typing import Final, NamedTuple

import msgspec

from node.features.discovery.scope import ALL, Scope
from node.features.discovery.search_tables import ONLY_AUTHOR
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.follows import following_index
from node.runtime.node import Node
from node.social.feature_levels import Level
from node.social.post_states import is_for_readers
from node.social.records import BLOCKS, MUTES
from node.social.visibility import NOBODY, find_posts
from storage.rows import Reader

EXAMINED_MAX: Final = 1000  # newest posts of a name in one index; of older ones, the public ones count
CHECKED_MAX: Final = 1000  # restricted posts that one request checks in the rows, some milliseconds
_NEWEST: Final = {
    False: """
        SELECT p.* FROM search_tags AS o CROSS JOIN search_tagged AS t ON t.tag = o.id
        CROSS JOIN search_posts AS p ON p.id = t.post WHERE o.name = :name ORDER BY t.published DESC
    """,
    True: f"""
        SELECT * FROM search_posts WHERE place = (SELECT id FROM search_places WHERE name = :name)
        AND closed != {ONLY_AUTHOR} ORDER BY published DESC
    """,
}


class Named(NamedTuple):
    """A hashtag or a place. Part of the peer protocol."""

    name: str
    is_place: bool = False


class SeenCount(NamedTuple):
    posts: int
    is_exact: bool


class _Difference(NamedTuple):
    """How a member's posts of a name differ from the public ones. Part of the peer protocol."""

    examined: int
    unwanted: int  # public posts of blocked and muted people
    restricted: list[int]  # posts that the member probably sees


async def seen_counts(node: Node, viewer: int, public: Mapping[Named, int]) -> dict[Named, SeenCount]:
    """`public` has the numbers of the index, which are those for visitors. The first names are the first to
    be checked. Raises NotReady, NoHolder."""
    index = node.get(SiteIndex)
    if viewer == NOBODY or not public or not index.answers_from(Level.VERSION_1_4):
        return {named: SeenCount(posts, is_exact=viewer == NOBODY) for named, posts in public.items()}

    def relations(rows: Reader) -> tuple[set[int], set[int]]:
        unwanted = {key.other for table in (BLOCKS, MUTES) for key, _ in table.scan(rows, viewer)}
        return {viewer, *following_index.read(rows, viewer)} - unwanted, unwanted

    follows, unwanted = await node.database.with_rows(relations)
    query = partial(_differences, names=list(public), viewer=viewer, follows=follows, unwanted=unwanted)
    parts = dict(zip(public, zip(*await index.gather(query), strict=True), strict=True))
    restricted = {named: [post for part in own for post in part.restricted] for named, own in parts.items()}
    checked = list(dict.fromkeys(post for posts in restricted.values() for post in posts))[:CHECKED_MAX]
    posts = await node.database.with_rows(lambda rows: find_posts(rows, checked, viewer))
    seen = {post_id for post_id, post in posts.items() if is_for_readers(post)}
    return {
        named: SeenCount(
            max(0, public[named] - sum(part.unwanted for part in own)) + len(seen & {*restricted[named]}),
            all(part.examined < EXAMINED_MAX for part in own) and {*restricted[named]} <= {*checked},
        )
        for named, own in parts.items()
    }


@index_query("count_differences")
def _differences(
    tables: sqlite3.Connection, names: list[Named], viewer: int, follows: set[int], unwanted: set[int],
    scope: Scope = ALL,
) -> list[_Difference]:  # fmt: skip
    people = {"follows": follows, "unwanted": unwanted}
    values = {name: msgspec.json.encode(sorted(ids)).decode() for name, ids in people.items()}
    differences = []
    for name, is_place in names:
        query = f"""
            SELECT json_array(
                count(*),
                count(*) FILTER (
                    WHERE {scope.has("id")} AND public AND author IN (SELECT value FROM json_each(:unwanted))
                ),
                json_group_array(id) FILTER (
                    WHERE {scope.has("id")} AND NOT public AND (closed != {ONLY_AUTHOR} OR author = :viewer)
                    AND author IN (SELECT value FROM json_each(:follows))
                )
            ) FROM ({_NEWEST[is_place]} LIMIT {EXAMINED_MAX})
        """
        (row,) = tables.execute(query, {**values, "name": name, "viewer": viewer}).fetchone()
        differences.append(msgspec.json.decode(row, type=_Difference))
    return differences

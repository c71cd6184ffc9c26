"""The newest posts of a group's members. The search index proposes them, and each keeps its audience."""

import sqlite3
from collections.abc import Callable, Collection
from functools import partial
from heapq import nlargest
from itertools import chain
from typing import Final

import msgspec

from node.features.discovery.scope import ALL, Scope
from node.features.discovery.search_tables import ONLY_AUTHOR
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.discovery.tag_posts import Place
from node.features.discovery.tag_views import indexed_page
from node.features.member_groups.rows import member_ids
from node.runtime.node import Node
from storage.rows import Reader

ID_BYTES: Final = 40  # in a list in memory
SORTED_AUTHORS_MAX: Final = 200  # with more, reading all posts by time is cheaper than sorting theirs


async def members_posts(
    node: Node,
    group_id: int,
    viewer: int,
    after: Place | None,
    limit: int,
    expect: Callable[[Reader], None] = lambda _: None,
) -> tuple[list[bytes], Place | None]:
    """Return a page like `indexed_page`. It reveals members, so the viewer must be allowed to see them."""
    with node.database.read() as rows:
        authors = node.hot.values_for(rows).get(
            rows, ("group members", group_id), partial(member_ids, group_id=group_id),
            size=lambda ids: ID_BYTES * len(ids),
        )  # fmt: skip
    return await indexed_page(node, viewer, partial(_merged, authors=authors), after, limit, expect)


async def _merged(
    index: SiteIndex, authors: list[int], after: Place | None, follows: Collection[int], limit: int
) -> list[Place]:
    query = partial(_newest, authors=authors, after=after, follows=list(follows), limit=limit)
    return nlargest(limit, chain(*await index.gather(query)))


@index_query("newest_of_authors")
def _newest(
    tables: sqlite3.Connection,
    authors: list[int],
    after: Place | None,
    follows: list[int],
    limit: int,
    scope: Scope = ALL,
) -> list[Place]:
    author = "author" if len(authors) <= SORTED_AUTHORS_MAX else "+author"  # SQLite then ignores its index.
    query = f"""
        SELECT published, id FROM search_posts
        WHERE {author} IN (SELECT value FROM json_each(:authors)) AND closed != {ONLY_AUTHOR}
        AND (public OR author IN (SELECT value FROM json_each(:follows)))
        {"AND (published, id) < (:key, :post)" if after else ""}
        ORDER BY published DESC, id DESC LIMIT :limit
    """
    values = {
        "authors": msgspec.json.encode([*filter(scope.contains, authors)]).decode(),
        "follows": msgspec.json.encode(follows).decode(),
        "limit": limit,
        **(after or Place(0, 0))._asdict(),
    }
    return [Place(*row) for row in tables.execute(query, values)]

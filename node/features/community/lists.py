"""Pages of the newest posts, of the whole site or of one place."""

import sqlite3
from collections.abc import Collection
from functools import partial
from heapq import nlargest
from itertools import chain

import msgspec

from node.features.album_cards.paging import CardPager, PageCards
from node.features.discovery.scope import ALL, Scope, public
from node.features.discovery.search_tables import ONLY_AUTHOR, place_named
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.discovery.tag_posts import Place
from node.features.discovery.tag_views import indexed_page
from node.features.posts.views import post_array
from node.http.pagination import ListCursors
from node.runtime.node import Node
from node.runtime.problems import Problem


def list_name(location: str | None) -> str:
    """Return the name to which the cursors of a list are bound. Raises Problem not_found for a location
    without words."""
    if location is None:
        return "site"
    if not place_named(location):
        raise Problem("not_found", "there is no such place")
    return f"places/{place_named(location)}"


async def newest_page(
    node: Node, viewer: int, location: str | None, after: Place | None, limit: int
) -> tuple[list[bytes], Place | None]:
    """Return posts that the viewer may see as JSON, and where the next page begins."""
    place = None if location is None else place_named(location)
    return await indexed_page(node, viewer, partial(_merged, place=place), after, limit)


async def page_with_cards(
    node: Node, viewer: int, cursor: str | None, limit: int
) -> tuple[list[bytes], PageCards]:
    """Return posts of the whole site, and the cards between them. Raises Problem invalid_cursor."""
    pager = CardPager(node, viewer, cursor, is_home=False)
    cursors = ListCursors(node.cursors, list_name(None), viewer)
    posts, last = list[bytes](), None
    if pager.has_posts:
        after, find = cursors.position(pager.posts_cursor, Place), partial(_merged, place=None)
        posts, last = await indexed_page(node, viewer, find, after, limit, pager.expect)
    read_cards = partial(pager.read, posts=post_array(posts), posts_cursor=cursors.next(last))
    return posts, await node.database.with_rows(read_cards)


async def _merged(
    index: SiteIndex, place: str | None, after: Place | None, follows: Collection[int], limit: int
) -> list[Place]:
    query = partial(_newest, place=place, after=after, follows=follows, limit=limit)
    return nlargest(limit, chain(*await index.gather(query)))


@index_query("newest_posts")
def _newest(
    tables: sqlite3.Connection,
    place: str | None,
    after: Place | None,
    follows: Collection[int],
    limit: int,
    scope: Scope = ALL,
) -> list[Place]:
    there = "" if place is None else "AND place = (SELECT id FROM search_places WHERE name = :place)"
    is_public = public("search_posts", for_visitors=not follows)
    beyond = "AND (published, id) < (:key, :post)" if after else ""
    query = f"""
        SELECT published, id FROM search_posts
        WHERE ({is_public} OR author IN (SELECT value FROM json_each(:follows))) AND closed != {ONLY_AUTHOR}
        {there} {beyond} AND {scope.has("id")}
        ORDER BY published DESC, id DESC LIMIT :limit
    """
    values = {"place": place, "follows": msgspec.json.encode(sorted(follows)).decode(), "limit": limit}
    return [Place(*row) for row in tables.execute(query, {**values, **(after or Place(0, 0))._asdict()})]

"""The ids of statuses, and what they name.

Apps sort by id, so a post has the id that was minted at its publication. Comments, reposts and messages have
their own. A post that is in no timeline, because it is imported or was never published, has the post's id,
which is accepted for all others too.

No row leads from a publication to its post. Both ids are from the same partition, and nearly always so close
that a short scan finds the post. For the rest, such as scheduled posts, the search index knows it.
"""

import sqlite3
from functools import partial
from itertools import chain, islice
from typing import Final, NamedTuple

from node.features.discovery.index import NotReady
from node.features.discovery.scope import ALL, Scope
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.feeds.repost_commands import reposts_of
from node.features.feeds.repost_places import site_reposters
from node.features.follows import following_index
from node.features.messages.reads import Located, locate_message
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.keys import CommentPostKey, PostKey
from node.social.publication import is_imported
from node.social.records import COMMENT_POSTS, POSTS, Post
from node.social.visibility import NOBODY
from storage.ids import compose, partition_of
from storage.rows import Reader

SCANNED_MAX: Final = 100  # posts of a partition; the index has followed long before so many newer ones exist
INDEXED_MAX: Final = 8  # imported posts may have the same place in the index


class Target(NamedTuple):
    """The post, comment, repost or message behind an id. The caller checks who may see the post."""

    post: int
    comment: int = 0
    reposter: int = 0
    direct: Located | None = None  # a message that the viewer can read; `post` is 0 then


def status_id_of(post_id: int, post: Post) -> int:
    if is_imported(post):
        return post_id
    return post.published or (post.more.place if post.more else 0) or post_id


def no_status(status_id: int) -> Problem:
    return Problem("not_found", f"there is no status {status_id}")


def find_target(node: Node, rows: Reader, status_id: int, viewer: int) -> Target | None:
    """Raises Problem unavailable while the search index is being built."""
    if partition_of(status_id) >= node.partitions or status_id >> 63:
        return None
    if POSTS.has(rows, PostKey(status_id)):
        return Target(status_id)
    if of := COMMENT_POSTS.get(rows, CommentPostKey(status_id)):
        return Target(of.post, status_id)
    return (
        _scanned(rows, status_id)
        or _message(rows, status_id, viewer)
        or _repost(rows, status_id, viewer)
        or _indexed(node, rows, status_id)
    )


def require_target(node: Node, rows: Reader, status_id: int, viewer: int) -> Target:
    target = find_target(node, rows, status_id, viewer)
    if target is None:
        raise no_status(status_id)
    return target


async def current_target(node: Node, status_id: int, viewer: int) -> Target:
    """The same before a write: another node may have made the status a moment ago."""
    await node.database.require_current(partition_of(status_id))
    return await node.database.with_rows(lambda rows: require_target(node, rows, status_id, viewer))


def _scanned(rows: Reader, status_id: int) -> Target | None:
    first = PostKey(compose(0, partition_of(status_id), 0)).encode()
    for key, value in islice(rows.scan(first, PostKey(status_id).encode(), reverse=True), SCANNED_MAX):
        post_id = PostKey.decode(key).post
        if status_id_of(post_id, POSTS.codec.decode(key, value)) == status_id:
            return Target(post_id)
    return None


def _message(rows: Reader, status_id: int, viewer: int) -> Target | None:
    located = locate_message(rows, viewer, status_id) if viewer != NOBODY else None
    return Target(0, direct=located) if located else None


def _repost(rows: Reader, status_id: int, viewer: int) -> Target | None:
    listed = site_reposters(rows)
    if listed is not None:
        users = [viewer, *(int.from_bytes(user, "big") for user in listed)]
    else:
        users = [viewer, *following_index.read(rows, viewer)] if viewer != NOBODY else []
    for user in users:
        if partition_of(user) == partition_of(status_id):
            for minted, post_id in reposts_of(rows, user):
                if minted == status_id:
                    return Target(post_id, reposter=user)
    return None


def _indexed(node: Node, rows: Reader, status_id: int) -> Target | None:
    try:
        answers = node.get(SiteIndex).gather_now(partial(_published_at, published=status_id))
    except NotReady as error:
        raise Problem("unavailable", str(error)) from None
    for post_id in chain(*answers):
        post = POSTS.get(rows, PostKey(post_id))
        if post is not None and status_id_of(post_id, post) == status_id:
            return Target(post_id)
    return None


@index_query("published_at")
def _published_at(tables: sqlite3.Connection, published: int, scope: Scope = ALL) -> list[int]:
    find = f"SELECT id FROM search_posts WHERE published = ? AND {scope.has('id')} LIMIT {INDEXED_MAX}"
    return [post_id for (post_id,) in tables.execute(find, (published,))]

"""Finds the album through which somebody reacts to an upload.

Likes and comments are first sent without an album, and come here only if they are refused. So those on
ordinary posts cost no read.
"""

from typing import Final

from cluster.partition.commands import Refused
from node.features.album_access.reaction_rows import album_of_comment, owns_album
from node.features.album_access.reads import album_partitions, in_albums, open_comment
from node.runtime.caller import Caller
from node.social.audiences import (
    AUDIENCES,
    EVERYONE,
    FOLLOWERS,
    ME,
    InAlbum,
    without_group,
)
from node.social.feature_levels import Level
from node.social.keys import CommentPostKey
from node.social.post_kinds import is_upload
from node.social.records import COMMENT_POSTS
from node.social.visibility import ANY_MEMBER, account_access, remote_among
from storage.ids import partition_of

IN_ALBUM: Final = "in album"  # the `step` of the second command


async def find_album(caller: Caller, post: int, *, album: int = 0, comment: int = 0) -> InAlbum | None:
    """Return the album in which the caller sees an upload: that of the comment, the named one, or the one
    with the narrowest audience. Raises Refused `conflict` if there is one, but older nodes in the cluster."""
    database, user = caller.node.database, caller.user
    if not await _catch_up(caller, post):
        return None
    with database.read() as rows:
        if remote_among(rows, [user]):
            return None
        if comment:
            written = album_of_comment(rows, post, comment)
            if written is None or open_comment(rows, post, comment, user) is None:
                return None
            album = written.id
        albums = [
            InAlbum(
                album_id,
                row.audience
                or (EVERYONE if account_access(rows, row.owner, ANY_MEMBER).posts else FOLLOWERS),
            )
            for (album_id, row), shown in in_albums(rows, post, user)
            if is_upload(shown.post) and album in (0, album_id)
        ]
    if albums:
        database.require_level(Level.VERSION_1_1)
    return max(albums, key=_narrowness, default=None)


def _narrowness(album: InAlbum) -> tuple[int, bool]:
    return AUDIENCES.index(without_group(album.audience)), album.audience == ME


async def album_viewers(caller: Caller, post: int, users: set[int]) -> tuple[int, ...]:
    """Return those of the users who see the post in an album; nobody while the cluster has older nodes."""
    database = caller.node.database
    if database.level < Level.VERSION_1_1 or not await _catch_up(caller, post):
        return ()
    with database.read() as rows:
        return tuple(user for user in sorted(users) if any(in_albums(rows, post, user)))


async def _catch_up(caller: Caller, post: int) -> bool:
    """Wait until this node has the present rows of a post's albums. Returns whether it is in any."""
    database = caller.node.database
    if partition_of(post) >= caller.node.partitions:
        return False
    await database.require_current(partition_of(post))
    with database.read() as rows:
        partitions = album_partitions(rows, post)
    for partition in partitions:
        await database.require_current(partition)
    return bool(partitions)


async def album_after(refusal: Refused, caller: Caller, post: int, *, comment: int = 0) -> InAlbum:
    """Return the album with which a refused reaction can be sent again. Raises the refusal otherwise."""
    album = await find_album(caller, post, comment=comment) if refusal.code == "not_found" else None
    if album is None:
        raise refusal
    return album


async def own_album_of(caller: Caller, comment: int) -> int | None:
    """Return the album in which a comment was written, if the caller owns it and sees the comment there."""
    database = caller.node.database
    if partition_of(comment) >= caller.node.partitions:
        return None
    await database.require_current(partition_of(comment))
    with database.read() as rows:
        of = COMMENT_POSTS.get(rows, CommentPostKey(comment))
    album = await find_album(caller, of.post, comment=comment) if of else None
    with database.read() as rows:
        return album.id if album and owns_album(rows, caller.user, album.id) else None

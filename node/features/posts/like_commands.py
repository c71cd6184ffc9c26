"""Likes: stored and counted in the post's partition, which notifies the partition of the user who likes.

Every like mints a version. `Liked` and `Unliked` reach the liker's partition in the order in which they were
sent, so both rows agree after delivery. If the liker was deleted, `TakeBackLike` ends exactly the like of
that version.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.album_access.reaction_rows import note_reaction, require_upload
from node.features.posts.switch_rows import switches_for
from node.social import changes
from node.social.audiences import InAlbum
from node.social.keys import CountsKey, LikeGivenKey, LikeKey, LikeListKey, PostKey, UserKey
from node.social.post_states import is_deleted
from node.social.records import COUNTS, LIKE_LIST, LIKES, LIKES_GIVEN, POSTS, USERS, EdgeEnd, Post
from node.social.records import Like as LikeRow
from node.social.state_machine import encode
from node.social.visibility import is_remote, is_remote_post, require_published_post, require_visible_post
from storage.ids import partition_of


class Like(msgspec.Struct, array_like=True, frozen=True, omit_defaults=True, tag=160):
    """Sent to the post's partition. Returns `Likes`, also if the like existed. Refused `not_found`,
    `conflict` (an unfinished post of one's own)."""

    viewer: int
    post: int
    album: InAlbum | None = None


class Unlike(msgspec.Struct, array_like=True, frozen=True, omit_defaults=True, tag=161):
    """Returns `Likes`, also if there was no like. Refused `not_found`."""

    viewer: int
    post: int
    album: InAlbum | None = None


class UnlikeHidden(msgspec.Struct, array_like=True, frozen=True, tag=3200):
    """Like `Unlike`, for a post that the viewer no longer sees. Returns nothing."""

    viewer: int
    post: int


class Likes(msgspec.Struct, array_like=True, frozen=True):
    like_count: int
    liked_by_me: bool


class Liked(msgspec.Struct, array_like=True, frozen=True, tag=160):
    viewer: int
    post: int
    version: int
    since_ms: int


class Unliked(msgspec.Struct, array_like=True, frozen=True, tag=161):
    viewer: int
    post: int
    version: int  # of the like that ended


class TakeBackLike(msgspec.Struct, array_like=True, frozen=True, tag=162):
    """Sent by the partition of a deleted liker: ends the like of this version."""

    post: int
    viewer: int
    version: int


def like(apply: Apply, command: Like) -> Likes:
    viewer, post_id = command.viewer, command.post
    if command.album:
        post = require_upload(apply, post_id, viewer, command.album)
    else:
        post = require_published_post(apply, post_id, viewer)
    key = LikeKey(post_id, viewer)
    if LIKES.has(apply, key):
        return Likes(post.likes, True)
    if is_remote_post(post) and switches_for(apply, post_id, post.author, viewer).likes_off:
        raise Refused("forbidden", "the author accepts likes of this post only from certain people")
    version = apply.mint()
    LIKES.put(apply, key, LikeRow(version, apply.now))
    LIKE_LIST.put(apply, LikeListKey(post_id, version), EdgeEnd(viewer))
    count = _count(apply, post_id, post, 1)
    note_reaction(apply, post_id, post, version)
    apply.send(partition_of(viewer), encode(Liked(viewer, post_id, version, apply.now)))
    changes.announce(apply, changes.Liked(post.author, post_id, viewer, version))
    return Likes(count, True)


def unlike(apply: Apply, command: Unlike) -> Likes:
    viewer, post_id = command.viewer, command.post
    if command.album:
        post = require_upload(apply, post_id, viewer, command.album)
    else:
        post = require_visible_post(apply, post_id, viewer)
    return _take_back(apply, post_id, post, viewer)


def unlike_hidden(apply: Apply, command: UnlikeHidden) -> None:
    if (post := POSTS.get(apply, PostKey(command.post))) and not is_deleted(post):
        _take_back(apply, command.post, post, command.viewer)


def _take_back(apply: Apply, post_id: int, post: Post, viewer: int) -> Likes:
    row = LIKES.get(apply, LikeKey(post_id, viewer))
    if row is None:
        return Likes(post.likes, False)
    _remove(apply, post_id, viewer, row.version)
    count = _count(apply, post_id, post, -1)
    apply.send(partition_of(viewer), encode(Unliked(viewer, post_id, row.version)))
    changes.announce(apply, changes.Unliked(post.author, post_id, viewer))
    author = USERS.get(apply, UserKey(post.author))
    if author is not None and is_remote(author):
        changes.for_servers(apply, "unlike", viewer, post_id, row.version)
    return Likes(count, False)


def _remove(apply: Apply, post_id: int, viewer: int, version: int) -> None:
    LIKES.delete(apply, LikeKey(post_id, viewer))
    LIKE_LIST.delete(apply, LikeListKey(post_id, version))


def _count(apply: Apply, post_id: int, post: Post, change: int) -> int:
    count = post.likes + change
    POSTS.put(apply, PostKey(post_id), msgspec.structs.replace(post, likes=count))
    return count


# --- the liker's end -----------------------------------------------------------------------------------
def liked(apply: Apply, _: int, message: Liked) -> None:
    viewer, post_id = message.viewer, message.post
    if COUNTS.has(apply, CountsKey(viewer)):
        row = LikeRow(message.version, message.since_ms)
        LIKES_GIVEN.put(apply, LikeGivenKey(viewer, post_id), row)
    else:
        apply.send(partition_of(post_id), encode(TakeBackLike(post_id, viewer, message.version)))


def unliked(apply: Apply, _: int, message: Unliked) -> None:
    key = LikeGivenKey(message.viewer, message.post)
    row = LIKES_GIVEN.get(apply, key)
    if row is not None and row.version <= message.version:
        LIKES_GIVEN.delete(apply, key)


def take_back_like(apply: Apply, _: int, message: TakeBackLike) -> None:
    post = POSTS.get(apply, PostKey(message.post))
    row = LIKES.get(apply, LikeKey(message.post, message.viewer))
    if post is not None and row is not None and row.version <= message.version:
        _remove(apply, message.post, message.viewer, row.version)
        _count(apply, message.post, post, -1)
        changes.announce(apply, changes.Unliked(post.author, message.post, message.viewer))


# --- the end of a post, and of an account --------------------------------------------------------------
def end_likes(apply: Apply, post_id: int, limit: int) -> int:
    """Delete up to `limit` likes of a post that is being deleted; return how many more would have fitted."""
    scan = LIKE_LIST.scan(apply, post_id)
    batch = [row for _, row in zip(range(limit), scan, strict=False)]
    for key, end in batch:
        _remove(apply, post_id, end.user, key.version)
        apply.send(partition_of(end.user), encode(Unliked(end.user, post_id, key.version)))
    return limit - len(batch)


def delete_likes_piece(apply: Apply, viewer: int, limit: int) -> bool:
    """Withdraw up to `limit` likes of a deleted account; True when none is left."""
    batch = [row for _, row in zip(range(limit), LIKES_GIVEN.scan(apply, viewer), strict=False)]
    for key, row in batch:
        LIKES_GIVEN.delete(apply, key)
        apply.send(partition_of(key.post), encode(TakeBackLike(key.post, viewer, row.version)))
    return len(batch) < limit


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {Like: like, Unlike: unlike, UnlikeHidden: unlike_hidden}
MESSAGES: Final[_Functions] = {Liked: liked, Unliked: unliked, TakeBackLike: take_back_like}

"""Reposts: one row in the partition of each user who reposts, and a list of these users for the whole site.

The post's partition only counts them. Readers check the post each time (`repost_places.py`).
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.posts.reposter_rows import count_repost
from node.features.posts.switch_rows import switches_for, switches_of
from node.social import changes, stored_notifications
from node.social.audiences import EVERYONE
from node.social.keys import SITE_PARTITION, USER_ROWS, PostKey, UserKey
from node.social.records import POSTS, USERS, Post
from node.social.state_machine import encode
from node.social.visibility import (
    account_access,
    audiences,
    hidden_between,
    is_for_all_members,
    may_federate,
    require_active_user,
)
from storage.ids import partition_of
from storage.keys import U64, Id, Key
from storage.records import Codec, GrownCodec
from storage.rows import PRESENT, Present, Reader, Table

REPOSTS_MAX: Final = 100  # per user; older ones end, when they have long been far down in every feed
SITE: Final = 0  # an id in SITE_PARTITION
UNLISTED: Final = "unlisted"  # the reach of a repost for everyone that public timelines leave out


class RepostsKey(Key, kind=0x94, family=USER_ROWS):
    user: Id


class ReposterKey(Key, kind=0xB1):
    """The users who have reposts. The key begins with an id, so that a scan can be cached."""

    site: Id
    user: U64


class Reposts(msgspec.Struct, array_like=True, frozen=True):
    posts: tuple[tuple[int, int], ...]  # (an id minted at the repost, the post), newest first
    # (the post, UNLISTED or an audience of the user), unless it is EVERYONE. Only from level 11 on.
    reaches: tuple[tuple[int, str], ...] = ()


REPOSTS: Final = Table(RepostsKey, GrownCodec(Reposts))
REPOSTERS: Final = Table(ReposterKey, Codec(Present))


class Repost(msgspec.Struct, array_like=True, frozen=True, tag=1330):
    """Sent to the user's partition. Refused `unauthenticated`."""

    user: int
    post: int
    reach: str = EVERYONE  # as in `Reposts`; it replaces that of an existing repost


class UndoRepost(msgspec.Struct, array_like=True, frozen=True, tag=1331):
    user: int
    post: int


class ListReposter(msgspec.Struct, array_like=True, frozen=True, tag=1330):
    """Sent to the site's partition with a user's first repost, and when the last one ends."""

    user: int
    has_reposts: bool


class Reposted(msgspec.Struct, array_like=True, frozen=True, tag=1331):
    """Sent to the post's partition, which knows whom to notify."""

    user: int
    post: int
    is_undone: bool


def reposts_of(rows: Reader, user: int) -> tuple[tuple[int, int], ...]:
    row = REPOSTS.get(rows, RepostsKey(user))
    return row.posts if row else ()


def has_reposted(rows: Reader, user: int, post_id: int) -> bool:
    return any(post == post_id for _, post in reposts_of(rows, user))


def reaches_of(rows: Reader, user: int) -> dict[int, str]:
    row = REPOSTS.get(rows, RepostsKey(user))
    return dict(row.reaches) if row else {}


def repost_reach(rows: Reader, user: int, post_id: int) -> str:
    """Return UNLISTED or an audience of the user. A repost is no wider than its post."""
    return reaches_of(rows, user).get(
        post_id, UNLISTED if switches_of(rows, post_id).is_unlisted else EVERYONE
    )


def shows_repost(rows: Reader, user: int, post_id: int, viewer: int) -> bool:
    """Return whether the user has a repost of the post that is meant for the viewer."""
    if not has_reposted(rows, user, post_id) or not account_access(rows, user, viewer).posts:
        return False
    return reaches_of(rows, user).get(post_id, EVERYONE) in (UNLISTED, *audiences(rows, user, viewer))


def may_repost(rows: Reader, post_id: int, post: Post, user: int) -> bool:
    """Return whether this is somebody else's public post, which the user's reposts may show."""
    if post.author == user or switches_for(rows, post_id, post.author, user).reposts_off:
        return False
    author = USERS.get(rows, UserKey(post.author))
    return (
        author is not None
        and is_for_all_members(post, author)
        and not hidden_between(rows, post.author, user)
    )


def repost(apply: Apply, command: Repost) -> None:
    user, post = command.user, command.post
    account = require_active_user(apply, user)
    if not has_reposted(apply, user, post):
        version = apply.mint()
        _put(apply, user, ((version, post), *reposts_of(apply, user))[:REPOSTS_MAX])
        if may_federate(account):
            changes.for_servers(apply, "repost", user, post, version)
    reaches = reaches_of(apply, user)
    if reaches.pop(post, EVERYONE) != command.reach:
        reaches |= {post: command.reach} if command.reach else {}
        REPOSTS.put(apply, RepostsKey(user), Reposts(reposts_of(apply, user), tuple(reaches.items())))


def undo_repost(apply: Apply, command: UndoRepost) -> None:
    for version, post in reposts_of(apply, command.user):
        if post == command.post and may_federate(USERS.get(apply, UserKey(command.user))):
            changes.for_servers(apply, "unrepost", command.user, post, version)
    _put(
        apply,
        command.user,
        tuple(pair for pair in reposts_of(apply, command.user) if pair[1] != command.post),
    )


def delete_reposts_piece(apply: Apply, user: int) -> bool:
    """End the reposts of a deleted account. Returns whether there were none."""
    if not reposts_of(apply, user):
        return True
    if apply.has_room(2 * REPOSTS_MAX + 3):
        _put(apply, user, ())
    return False


def _put(apply: Apply, user: int, posts: tuple[tuple[int, int], ...]) -> None:
    before, after = ({post for _, post in pairs} for pairs in (reposts_of(apply, user), posts))
    for post in sorted(before ^ after):
        apply.send(partition_of(post), encode(Reposted(user, post, post in before)))
    if posts:
        reaches = tuple(pair for pair in reaches_of(apply, user).items() if pair[0] in after)
        REPOSTS.put(apply, RepostsKey(user), Reposts(posts, reaches))
    elif before:
        REPOSTS.delete(apply, RepostsKey(user))
    if bool(before) != bool(posts):
        apply.send(SITE_PARTITION, encode(ListReposter(user, bool(posts))))


def reposted(apply: Apply, _: int, message: Reposted) -> None:
    post = POSTS.get(apply, PostKey(message.post))
    if post is not None:
        count_repost(apply, message.post, message.user, is_undone=message.is_undone)
    if post is not None and message.is_undone:
        stored_notifications.retract(apply, post.author, "repost", by=message.user, subject=message.post)
    elif post is not None:
        stored_notifications.notify(apply, post.author, "repost", by=message.user, post=message.post)


def list_reposter(apply: Apply, _: int, message: ListReposter) -> None:
    if message.has_reposts:
        REPOSTERS.put(apply, ReposterKey(SITE, message.user), PRESENT)
    else:
        REPOSTERS.delete(apply, ReposterKey(SITE, message.user))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {Repost: repost, UndoRepost: undo_repost}
MESSAGES: Final[_Functions] = {ListReposter: list_reposter, Reposted: reposted}

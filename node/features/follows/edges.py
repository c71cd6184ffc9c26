"""Both ends of a follow: the edge in the author's partition, which decides, and the viewer's copy of it.

The author's end is a follower edge or a request. Every change mints a version and is sent to the viewer
(`Granted`, `Requested`, `Revoked`). Only these messages write the viewer's end, apart from a few endings that
the viewer alone decides (a block, the account's deletion); messages older than the stored version are
ignored. If a viewer cannot accept a grant (7,500 follows, account deleted, author blocked), `Left` with its
version ends exactly that edge and no later one.

Invariant: a user without a `Counts` row is deleted, since a deletion removes that row first.
"""

from enum import Enum

import msgspec

from cluster.partition.apply import Apply
from node.features.follows import following_index
from node.social import changes, stored_notifications
from node.social.keys import (
    BlockKey,
    CloseFriendKey,
    CountsKey,
    FollowerKey,
    FollowerListKey,
    FollowingKey,
    FollowingListKey,
    FollowRequestKey,
    FollowRequestListKey,
    UserKey,
)
from node.social.people import FOLLOWS_MAX
from node.social.records import (
    BLOCKS,
    CLOSE_FRIENDS,
    COUNTS,
    FOLLOW_REQUEST_LIST,
    FOLLOW_REQUESTS,
    FOLLOWER_LIST,
    FOLLOWERS,
    FOLLOWING,
    FOLLOWING_LIST,
    USERS,
    Counts,
    Edge,
    EdgeEnd,
    FollowingEdge,
)
from node.social.state_machine import encode
from node.social.visibility import is_known_abroad, is_remote
from storage.ids import partition_of
from storage.rows import Reader


class _Message(msgspec.Struct, array_like=True, frozen=True):
    pass


class Granted(_Message, frozen=True, tag=20):
    viewer: int
    author: int
    version: int
    since_ms: int


class Requested(_Message, frozen=True, tag=21):
    viewer: int
    author: int
    version: int
    since_ms: int


class Revoked(_Message, frozen=True, tag=22):
    viewer: int
    author: int
    version: int


class Left(_Message, frozen=True, tag=23):
    """Sent by the viewer's partition: the edge of this version, or an older one, has ended there."""

    author: int
    viewer: int
    version: int


class FollowState(Enum):
    """The state of one pair in the author's partition."""

    NOTHING = "nothing"
    REQUESTED = "requested"
    GRANTED = "granted"


# --- the author's end ----------------------------------------------------------------------------------
def follow_state(rows: Reader, author: int, viewer: int) -> FollowState:
    if FOLLOWERS.has(rows, FollowerKey(author, viewer)):
        return FollowState.GRANTED
    if FOLLOW_REQUESTS.has(rows, FollowRequestKey(author, viewer)):
        return FollowState.REQUESTED
    return FollowState.NOTHING


def grant(apply: Apply, author: int, viewer: int) -> None:
    """Make the viewer a follower. The caller has checked that there is neither an edge nor a request."""
    version = apply.mint()
    FOLLOWERS.put(apply, FollowerKey(author, viewer), Edge(version, apply.now))
    FOLLOWER_LIST.put(apply, FollowerListKey(author, version), EdgeEnd(viewer))
    _count_followers(apply, author, 1)
    apply.send(partition_of(viewer), encode(Granted(viewer, author, version, apply.now)))
    changes.announce(apply, changes.Followed(author, viewer, granted=True))


def request(apply: Apply, author: int, viewer: int) -> None:
    version = apply.mint()
    FOLLOW_REQUESTS.put(apply, FollowRequestKey(author, viewer), Edge(version, apply.now))
    FOLLOW_REQUEST_LIST.put(apply, FollowRequestListKey(author, version), EdgeEnd(viewer))
    apply.send(partition_of(viewer), encode(Requested(viewer, author, version, apply.now)))
    changes.announce(apply, changes.Followed(author, viewer, granted=False))


def drop_request(apply: Apply, author: int, viewer: int, up_to: int | None = None) -> bool:
    """Remove a request without notifying anybody; False if there is none, or none as old as `up_to`."""
    key = FollowRequestKey(author, viewer)
    edge = FOLLOW_REQUESTS.get(apply, key)
    if edge is None or (up_to is not None and edge.version > up_to):
        return False
    FOLLOW_REQUESTS.delete(apply, key)
    FOLLOW_REQUEST_LIST.delete(apply, FollowRequestListKey(author, edge.version))
    return True


def drop_follower(apply: Apply, author: int, viewer: int, up_to: int | None = None) -> bool:
    """Remove a follower edge without notifying anybody; False if there is none, or none as old as `up_to`."""
    key = FollowerKey(author, viewer)
    edge = FOLLOWERS.get(apply, key)
    if edge is None or (up_to is not None and edge.version > up_to):
        return False
    FOLLOWERS.delete(apply, key)
    FOLLOWER_LIST.delete(apply, FollowerListKey(author, edge.version))
    if CLOSE_FRIENDS.has(apply, CloseFriendKey(author, viewer)):
        CLOSE_FRIENDS.delete(apply, CloseFriendKey(author, viewer))
    _count_followers(apply, author, -1)
    return True


def revoke(apply: Apply, author: int, viewer: int) -> bool:
    """End an edge or a request and notify the viewer; False if there is neither."""
    if not (drop_follower(apply, author, viewer) or drop_request(apply, author, viewer)):
        return False
    apply.send(partition_of(viewer), encode(Revoked(viewer, author, apply.mint())))
    changes.announce(apply, changes.Unfollowed(author, viewer))
    return True


def dismiss(apply: Apply, author: int, viewer: int) -> None:
    """End an edge or a request as its author wishes. The server of a remote viewer learns of it."""
    if revoke(apply, author, viewer) and is_known_abroad(USERS.get(apply, UserKey(author))):
        changes.for_servers(apply, "reject", author, viewer)


def withdraw(apply: Apply, author: int, viewer: int) -> None:
    """End an edge or a request as its viewer wishes. The server of a remote author learns of it."""
    if revoke(apply, author, viewer):
        _tell_remote_author(apply, author, viewer)


def _tell_remote_author(apply: Apply, author: int, viewer: int) -> None:
    account = USERS.get(apply, UserKey(author))
    if account is not None and is_remote(account):
        changes.for_servers(apply, "unfollow", viewer, author)


def _count_followers(apply: Apply, author: int, change: int) -> None:
    key = CountsKey(author)
    counts = COUNTS.get(apply, key)
    if counts is not None:  # without counts the account is being deleted
        COUNTS.put(apply, key, msgspec.structs.replace(counts, followers=counts.followers + change))


def left(apply: Apply, source: int, message: Left) -> None:
    author, viewer, version = message.author, message.viewer, message.version
    if drop_follower(apply, author, viewer, version) or drop_request(apply, author, viewer, version):
        changes.announce(apply, changes.Unfollowed(author, viewer))
        _tell_remote_author(apply, author, viewer)


# --- the viewer's end ----------------------------------------------------------------------------------
def granted(apply: Apply, source: int, message: Granted) -> None:
    _accept_edge(apply, message, granted=True)


def requested(apply: Apply, source: int, message: Requested) -> None:
    _accept_edge(apply, message, granted=False)


def _accept_edge(apply: Apply, message: Granted | Requested, *, granted: bool) -> None:
    viewer, author = message.viewer, message.author
    counts = COUNTS.get(apply, CountsKey(viewer))
    known = FOLLOWING.get(apply, FollowingKey(viewer, author))
    if known is not None and known.version >= message.version:
        return
    if counts is None or _full(counts, known) or _blocks(apply, counts, viewer, author):
        apply.send(partition_of(author), encode(Left(author, viewer, message.version)))
        return
    if known is not None:
        counts = _forget(apply, counts, viewer, author, known)
    if granted:
        following_index.add(apply, viewer, author, counts.following)
        counts = msgspec.structs.replace(counts, following=counts.following + 1)
    else:
        counts = msgspec.structs.replace(counts, requested=counts.requested + 1)
    edge = FollowingEdge(message.version, message.since_ms, granted)
    FOLLOWING.put(apply, FollowingKey(viewer, author), edge)
    if granted:
        FOLLOWING_LIST.put(apply, FollowingListKey(viewer, message.version), EdgeEnd(author))
    COUNTS.put(apply, CountsKey(viewer), counts)


def _full(counts: Counts, known: FollowingEdge | None) -> bool:
    return known is None and counts.following + counts.requested >= FOLLOWS_MAX


def _blocks(apply: Apply, counts: Counts, viewer: int, author: int) -> bool:
    """Return whether the viewer blocked the author and the author's partition does not know it yet."""
    if not counts.blocks:
        return False
    block = BLOCKS.get(apply, BlockKey(viewer, author))
    return block is not None and block.by_user


def revoked(apply: Apply, source: int, message: Revoked) -> None:
    forget_following(apply, message.viewer, message.author, message.version)


def forget_following(apply: Apply, viewer: int, author: int, up_to: int | None = None) -> None:
    """End the viewer's copy of an edge, unless it is newer than `up_to`."""
    known = FOLLOWING.get(apply, FollowingKey(viewer, author))
    counts = COUNTS.get(apply, CountsKey(viewer))
    if known is None or counts is None or (up_to is not None and known.version > up_to):
        return  # without counts the account is being deleted, which removes the row and answers `Left`
    FOLLOWING.delete(apply, FollowingKey(viewer, author))
    COUNTS.put(apply, CountsKey(viewer), _forget(apply, counts, viewer, author, known))


def _forget(apply: Apply, counts: Counts, viewer: int, author: int, known: FollowingEdge) -> Counts:
    """Remove the copy's edge from pack, list and counts; the caller removes its own row."""
    if not known.granted:
        return msgspec.structs.replace(counts, requested=counts.requested - 1)
    FOLLOWING_LIST.delete(apply, FollowingListKey(viewer, known.version))
    stored_notifications.forget_accepted(apply, viewer, author)
    following_index.remove(apply, viewer, author, counts.following)
    return msgspec.structs.replace(counts, following=counts.following - 1)

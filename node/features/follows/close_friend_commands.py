"""Close friends: followers whom an author chose to see posts that others do not see.

Only the author sees the list, and nobody is notified. Whoever stops to follow the author is no close friend
any more (`follow_edges.drop_follower`), so the list needs no messages between partitions.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.keys import CloseFriendKey, FollowerKey
from node.social.records import CLOSE_FRIENDS, FOLLOWERS, Edge
from node.social.visibility import require_active_user
from storage.rows import Reader

CLOSE_FRIENDS_MAX: Final = 1000  # of an author: a page of the list reads all of them


class AddCloseFriend(msgspec.Struct, array_like=True, frozen=True, tag=700):
    """Sent to the user's partition. Returns None, also if the other is a close friend already. Refused
    `unauthenticated`, `conflict` if the other does not follow the user, or if there are too many."""

    user: int
    other: int


class RemoveCloseFriend(msgspec.Struct, array_like=True, frozen=True, tag=701):
    """Returns None, also if the other is no close friend."""

    user: int
    other: int


def add_close_friend(apply: Apply, command: AddCloseFriend) -> None:
    user, other = command.user, command.other
    require_active_user(apply, user)
    key = CloseFriendKey(user, other)
    if CLOSE_FRIENDS.has(apply, key):
        return
    if not FOLLOWERS.has(apply, FollowerKey(user, other)):
        raise Refused("conflict", "only your followers can be close friends")
    if len(list(islice(CLOSE_FRIENDS.scan(apply, user), CLOSE_FRIENDS_MAX))) == CLOSE_FRIENDS_MAX:
        raise Refused("conflict", f"you have {CLOSE_FRIENDS_MAX} close friends: remove some first")
    CLOSE_FRIENDS.put(apply, key, Edge(apply.mint(), apply.now))


def remove_close_friend(apply: Apply, command: RemoveCloseFriend) -> None:
    key = CloseFriendKey(command.user, command.other)
    if CLOSE_FRIENDS.has(apply, key):
        CLOSE_FRIENDS.delete(apply, key)


def close_friends(rows: Reader, user: int) -> list[tuple[int, int]]:
    """Return pairs (version, friend), newest first. Only for the user."""
    friends = [(edge.version, key.viewer) for key, edge in CLOSE_FRIENDS.scan(rows, user)]
    return sorted(friends, reverse=True)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {AddCloseFriend: add_close_friend, RemoveCloseFriend: remove_close_friend}

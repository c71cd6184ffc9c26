"""Following, follow requests, close friends and mutes. The actions raise Refused and Problem."""

from collections.abc import Callable
from typing import Final

import msgspec

from node.features.checks.publishing import use_allowance
from node.features.follows.close_friend_commands import AddCloseFriend, RemoveCloseFriend
from node.features.follows.commands import Accept, Follow, Followed, Reject, RemoveFollower, Unfollow
from node.features.follows.mute_commands import MuteUser, UnmuteUser
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.remote_lookup import require_opt_in
from node.social import people, visibility
from node.social.keys import CountsKey
from node.social.newcomers import FOLLOWS
from node.social.people import FOLLOWS_MAX
from node.social.records import COUNTS
from node.social.repeated_commands import NoteRequest
from storage.ids import partition_of
from storage.rows import Reader

# So close to the limit, follows that are still on their way may exceed it.
NEAR_LIMIT_FOLLOWS: Final = 500


async def follow(caller: Caller, author: int) -> bool:
    """Follow an account. Return False if it is private, so that the follow is only requested."""
    database = caller.node.database
    require_opt_in(caller, user=author)
    _check_follow_limit(caller, author)
    await use_allowance(caller, FOLLOWS)
    done = await database.do(
        partition_of(author), Follow(author, caller.user), Followed,
        by=caller.user, retry=caller.retry, delivered_to=caller.home,
    )  # fmt: skip
    caller.wrote(done.token)
    if not done.undelivered:
        await database.visible(caller.home)
        _check_follow_limit(caller, author)  # the caller's partition may have declined the follow
    elif _is_near_limit(caller):
        raise Problem("unavailable", "the follow is not confirmed yet; try again in a moment")
    return done.result.granted


async def reserve_retry_key(caller: Caller) -> None:
    """Reject a retry key that was used for another author. Call this before `follow` if the key's scope does
    not name the author, because each author's partition remembers only its own follows."""
    if caller.retry:
        await caller.node.database.do(
            caller.home, NoteRequest(caller.user), by=caller.user, retry=caller.retry
        )


def _is_near_limit(caller: Caller) -> bool:
    with caller.node.database.read() as rows:
        counts = COUNTS.get(rows, CountsKey(caller.user))
    return counts is not None and counts.following + counts.requested >= FOLLOWS_MAX - NEAR_LIMIT_FOLLOWS


def _check_follow_limit(caller: Caller, author: int) -> None:
    with caller.node.database.read() as rows:
        is_full = not people.may_follow_more(rows, caller.user)
        if is_full and people.following_edge(rows, caller.user, author) is None:
            raise Problem("too_many_follows", f"you can follow at most {FOLLOWS_MAX} accounts")


async def unfollow(caller: Caller, author: int) -> None:
    """End a follow, or withdraw the request for it."""
    await caller.do(
        partition_of(author), Unfollow(author, caller.user), grows=False, delivered_to=caller.home
    )


async def remove_follower(caller: Caller, follower: int) -> None:
    await caller.do(caller.home, RemoveFollower(caller.user, follower), grows=False)


async def accept_request(caller: Caller, requester: int) -> None:
    await caller.do(caller.home, Accept(caller.user, requester))


async def reject_request(caller: Caller, requester: int) -> None:
    await caller.do(caller.home, Reject(caller.user, requester), grows=False)


# --- close friends and mutes ---------------------------------------------------------------------------
async def add_close_friend(caller: Caller, follower: int) -> None:
    await _require_visible_user(caller, follower)
    with caller.node.database.read() as rows:
        visibility.require_local(rows, [follower], "a close friend")
    await _change_list(caller, AddCloseFriend(caller.user, follower))


async def remove_close_friend(caller: Caller, friend: int) -> None:
    await _change_list(caller, RemoveCloseFriend(caller.user, friend))


async def mute(caller: Caller, user: int) -> None:
    await _require_visible_user(caller, user)
    await _change_list(caller, MuteUser(caller.user, user))


async def unmute(caller: Caller, user: int) -> None:
    await _change_list(caller, UnmuteUser(caller.user, user))


async def _change_list(caller: Caller, command: msgspec.Struct) -> None:
    await caller.do(caller.home, command, retry=None)  # repeating these commands changes nothing
    await caller.node.database.visible(caller.home)


async def _require_visible_user(caller: Caller, user: int) -> None:
    await require_user(caller, user, lambda rows: visibility.account_access(rows, user, caller.user).account)


async def require_user(caller: Caller, user: int, is_found: Callable[[Reader], bool]) -> None:
    """Raise Refused `not_found` unless `is_found` holds, if necessary after catching up with the user's
    partition: another node may have signed them up a moment ago."""
    node = caller.node
    with node.database.read() as rows:
        if is_found(rows):
            return
    if partition_of(user) < node.partitions:
        await node.database.require_current(partition_of(user))
    with node.database.read() as rows:
        if not is_found(rows):
            raise visibility.user_not_found(user)

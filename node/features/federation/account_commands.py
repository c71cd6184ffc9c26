"""What users decide about federation: whether they take part, and where they move.

Other servers never accept the id of a deleted actor again. So an account that leaves is not deleted there: it
withdraws its posts and comments, and ends its follows, and can come back.
"""

from collections.abc import Callable
from contextlib import suppress
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import commands as accounts
from node.features.accounts.members_only_commands import LeaveFederation
from node.features.federation.actor_commands import MOVE_INTERVAL_MS
from node.features.federation.rows import (
    LOCAL_ACTORS,
    REMOTE_FOLLOWERS,
    LocalActorKey,
    RemoteFollowerKey,
    local_actor,
    remote_account,
)
from node.features.feeds.repost_commands import reposts_of
from node.features.follows import commands as follows
from node.features.follows import edges
from node.features.posts.recall_commands import withdraw_from_servers
from node.social import changes
from node.social.feature_levels import Level
from node.social.keys import CommentMadeKey, FollowerKey, FollowingKey, PostKey, TimelineKey, UserKey
from node.social.media import replace
from node.social.records import COMMENTS_MADE, FOLLOWERS, FOLLOWING, POSTS, TIMELINES, USERS, User, UserMore
from node.social.state_machine import encode
from node.social.visibility import (
    has_chosen_federation,
    is_known_abroad,
    is_remote,
    require_active_user,
    stays_here,
)
from storage.ids import partition_of

ALIASES_MAX: Final = 5
WITHDRAWN_MAX: Final = 200  # posts, and comments, of one apply; below level 13, older ones stay
FOLLOWS_PER_PIECE: Final = 100


class ChooseFederation(msgspec.Struct, array_like=True, frozen=True, tag=1990):
    """None leaves a choice as it is. Refused `unauthenticated`, `invalid_field`, `conflict`."""

    user: int
    federates: bool | None
    aliases: tuple[str, ...] | None


class MoveAccount(msgspec.Struct, array_like=True, frozen=True, tag=1991):
    """Refused `unauthenticated`, and `conflict` within a week of a move to another account."""

    user: int
    target: str  # the id of an actor; empty takes the notice of a move back
    successor: int  # its account here
    since_ms: int  # followers who are older must have opted in; 0 if the successor is local


class EndRemoteFollowers(msgspec.Struct, array_like=True, frozen=True, tag=1990):
    """Work, like the next two."""

    user: int
    after: int


class EndRemoteFollowing(msgspec.Struct, array_like=True, frozen=True, tag=1991):
    user: int
    after: int


class MoveFollowers(msgspec.Struct, array_like=True, frozen=True, tag=1992):
    move: MoveAccount
    after: int


class WithdrawOlder(msgspec.Struct, array_like=True, frozen=True, tag=3030):
    """Work: withdraws the posts and comments below these places. 0 means that a list has ended."""

    user: int
    published: int
    comment: int


class LeaveIfRemote(msgspec.Struct, array_like=True, frozen=True, tag=1990):
    """Sent to the author's partition, which knows whether the account is remote."""

    author: int
    viewer: int


class WithdrawComment(msgspec.Struct, array_like=True, frozen=True, tag=1991):
    user: int
    post: int
    comment: int


class AuthorMoved(msgspec.Struct, array_like=True, frozen=True, tag=1992):
    """Sent to the partition of a follower."""

    viewer: int
    move: MoveAccount


class FollowSuccessor(msgspec.Struct, array_like=True, frozen=True, tag=1993):
    viewer: int
    move: MoveAccount


class LeavePredecessor(msgspec.Struct, array_like=True, frozen=True, tag=1994):
    author: int
    viewer: int


def choose_federation(apply: Apply, command: ChooseFederation) -> None:
    user = command.user
    account, actor = require_active_user(apply, user), local_actor(apply, user)
    if command.federates:
        _refuse_members_only(account)
    if command.aliases is not None and command.aliases != actor.aliases:
        if len(command.aliases) > ALIASES_MAX:
            raise Refused("invalid_field", f"aliases: want at most {ALIASES_MAX}")
        LOCAL_ACTORS.put(apply, LocalActorKey(apply.partition, user), replace(actor, aliases=command.aliases))
        changes.for_servers(apply, "profile", user)
    if command.federates is not None:
        more = replace(account.more or UserMore(), federates=command.federates)
        accounts.put(apply, user, account, replace(account, more=more))
        if is_known_abroad(account) and not command.federates:
            _leave(apply, user)


def _refuse_members_only(account: User) -> None:
    if stays_here(account):
        raise Refused("conflict", "this account is for members only, so it cannot federate or move")


def leave_federation(apply: Apply, work: LeaveFederation) -> None:
    if not is_known_abroad(USERS.get(apply, UserKey(work.user))):
        _leave(apply, work.user)


def _leave(apply: Apply, user: int) -> None:
    older = WithdrawOlder(user, _withdraw_posts(apply, user, None), _withdraw_comments(apply, user, None))
    if (older.published or older.comment) and apply.level >= Level.VERSION_1_3:
        apply.add_work(encode(older))
    for version, post_id in reposts_of(apply, user) if apply.level >= Level.VERSION_1_1 else ():
        changes.for_servers(apply, "unrepost", user, post_id, version)
    apply.add_work(encode(EndRemoteFollowers(user, 0)))


def withdraw_older(apply: Apply, work: WithdrawOlder) -> WithdrawOlder | None:
    user, published, comment = work.user, work.published, work.comment
    if is_known_abroad(USERS.get(apply, UserKey(user))):
        return None  # it has come back meanwhile
    if published:
        published = _withdraw_posts(apply, user, TimelineKey(user, published))
    else:
        comment = _withdraw_comments(apply, user, CommentMadeKey(user, comment))
    return WithdrawOlder(user, published, comment) if published or comment else None


def _withdraw_posts(apply: Apply, user: int, beyond: TimelineKey | None) -> int:
    """Return the place of the last post, or 0 at the end."""
    entries = list(islice(TIMELINES.scan(apply, user, beyond=beyond), WITHDRAWN_MAX))
    for _, entry in entries:
        if post := POSTS.get(apply, PostKey(entry.post)):
            withdraw_from_servers(apply, entry.post, post)
    return entries[-1][0].published if len(entries) == WITHDRAWN_MAX else 0


def _withdraw_comments(apply: Apply, user: int, beyond: CommentMadeKey | None) -> int:
    """Return the id of the last comment, or 0 at the end."""
    comments = list(islice(COMMENTS_MADE.scan(apply, user, beyond=beyond, reverse=True), WITHDRAWN_MAX))
    for key, of in comments:
        apply.send(partition_of(of.post), encode(WithdrawComment(user, of.post, key.comment)))
    return comments[-1][0].comment if len(comments) == WITHDRAWN_MAX else 0


def withdraw_comment(apply: Apply, _: int, message: WithdrawComment) -> None:
    changes.for_servers(apply, "withdraw_comment", message.user, message.comment, message.post)


def end_remote_followers(apply: Apply, work: EndRemoteFollowers) -> EndRemoteFollowers | None:
    user = work.user
    if is_known_abroad(USERS.get(apply, UserKey(user))):
        return None  # it has come back meanwhile
    beyond = RemoteFollowerKey(apply.partition, user, work.after)
    scan = REMOTE_FOLLOWERS.scan(apply, apply.partition, user, beyond=beyond)
    viewers = [key.viewer for key, _ in islice(scan, FOLLOWS_PER_PIECE)]
    for viewer in viewers:
        if edges.revoke(apply, user, viewer):
            changes.for_servers(apply, "reject", user, viewer)
    if len(viewers) == FOLLOWS_PER_PIECE:
        return EndRemoteFollowers(user, viewers[-1])
    apply.add_work(encode(EndRemoteFollowing(user, 0)))
    return None


def end_remote_following(apply: Apply, work: EndRemoteFollowing) -> EndRemoteFollowing | None:
    user = work.user
    if is_known_abroad(USERS.get(apply, UserKey(user))):
        return None
    scan = FOLLOWING.scan(apply, user, beyond=FollowingKey(user, work.after))
    authors = [key.author for key, _ in islice(scan, FOLLOWS_PER_PIECE)]
    for author in authors:
        apply.send(partition_of(author), encode(LeaveIfRemote(author, user)))
    return EndRemoteFollowing(user, authors[-1]) if len(authors) == FOLLOWS_PER_PIECE else None


def leave_if_remote(apply: Apply, _: int, message: LeaveIfRemote) -> None:
    if remote_account(apply, message.author):
        edges.withdraw(apply, message.author, message.viewer)


def move_account(apply: Apply, command: MoveAccount) -> None:
    user = command.user
    account, actor = require_active_user(apply, user), local_actor(apply, user)
    if command.target:
        _refuse_members_only(account)
    if command.target == actor.moved_to:
        return
    if command.target and actor.moved_ms + MOVE_INTERVAL_MS > apply.now and actor.moved_ms:
        raise Refused("conflict", "other servers accept one move in seven days: try again later")
    moved = replace(actor, moved_to=command.target, moved_ms=apply.now if command.target else actor.moved_ms)
    LOCAL_ACTORS.put(apply, LocalActorKey(apply.partition, user), moved)
    changes.for_servers(apply, "profile", user)
    if command.target:
        changes.for_servers(apply, "move", user)
        apply.add_work(encode(MoveFollowers(command, 0)))


def move_followers(apply: Apply, work: MoveFollowers) -> MoveFollowers | None:
    user = work.move.user
    scan = FOLLOWERS.scan(apply, user, beyond=FollowerKey(user, work.after))
    viewers = [key.viewer for key, _ in islice(scan, FOLLOWS_PER_PIECE)]
    for viewer in viewers:
        apply.send(partition_of(viewer), encode(AuthorMoved(viewer, work.move)))
    return MoveFollowers(work.move, viewers[-1]) if len(viewers) == FOLLOWS_PER_PIECE else None


def author_moved(apply: Apply, _: int, message: AuthorMoved) -> None:
    """A remote follower is moved by its own server."""
    account, move = USERS.get(apply, UserKey(message.viewer)), message.move
    if account is None or account.state != "active" or is_remote(account):
        return
    if not move.since_ms or (has_chosen_federation(account, move.since_ms) and not stays_here(account)):
        apply.send(partition_of(move.successor), encode(FollowSuccessor(message.viewer, move)))


def follow_successor(apply: Apply, _: int, message: FollowSuccessor) -> None:
    """Somebody whom the new account blocks keeps following the old one."""
    viewer, move = message.viewer, message.move
    with suppress(Refused):
        follows.follow(apply, follows.Follow(move.successor, viewer))
        apply.send(partition_of(move.user), encode(LeavePredecessor(move.user, viewer)))


def leave_predecessor(apply: Apply, _: int, message: LeavePredecessor) -> None:
    edges.revoke(apply, message.author, message.viewer)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {ChooseFederation: choose_federation, MoveAccount: move_account}
MESSAGES: Final[_Functions] = {
    LeaveIfRemote: leave_if_remote,
    WithdrawComment: withdraw_comment,
    AuthorMoved: author_moved,
    FollowSuccessor: follow_successor,
    LeavePredecessor: leave_predecessor,
}
WORK: Final[_Functions] = {
    EndRemoteFollowers: end_remote_followers,
    EndRemoteFollowing: end_remote_following,
    LeaveFederation: leave_federation,
    MoveFollowers: move_followers,
    WithdrawOlder: withdraw_older,
}

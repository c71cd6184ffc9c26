"""Follows: what viewers and authors request, decided in the author's partition.

| the pair is | follow, public | follow, private | unfollow | accept | reject | remove follower |
|---|---|---|---|---|---|---|
| nothing | granted | requested | – | not_found | – | – |
| requested | granted | – | nothing | granted | nothing | – |
| granted | – | – | nothing | – | – | nothing |

A dash changes nothing and succeeds. Requests stay open when a private account becomes public: only its owner,
or a viewer who follows again, turns one into a follow, so that a short time in public admits nobody
permanently. Below feature level 2 they are granted, a piece of work at a time; a piece that finds the account
private again stops.
"""

from itertools import islice
from typing import Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.follows import edges as follow_edges
from node.features.follows.edges import FollowState
from node.social import stored_notifications
from node.social.feature_levels import Level
from node.social.keys import BlockKey, UserKey
from node.social.records import BLOCKS, FOLLOW_REQUESTS, USERS
from node.social.state_machine import encode
from node.social.visibility import is_closed, is_custodian, is_remote, require_active_user

REQUESTS_PER_PIECE: Final = 100  # times the 9 rows of a grant, below ROWS_PER_APPLY_MAX


class _Command(msgspec.Struct, array_like=True, frozen=True):
    pass


class Follow(_Command, frozen=True, tag=20):
    """Sent to the author's partition. Returns `Followed`. Refused: not_found, invalid_field."""

    author: int
    viewer: int


class Unfollow(_Command, frozen=True, tag=21):
    """Sent to the author's partition: ends a follow or withdraws a request, whatever the author's state.
    Returns None."""

    author: int
    viewer: int


class Accept(_Command, frozen=True, tag=22):
    """Returns None. Refused: not_found (neither a request nor a follower), unauthenticated."""

    author: int
    viewer: int


class Reject(_Command, frozen=True, tag=23):
    author: int
    viewer: int


class RemoveFollower(_Command, frozen=True, tag=24):
    author: int
    viewer: int


class Followed(msgspec.Struct, array_like=True, frozen=True):
    granted: bool  # False: requested


class GrantRequests(msgspec.Struct, array_like=True, frozen=True, tag=20):
    """Work: an account became public below Level.SITE, so its open requests are granted."""

    author: int


def follow(apply: Apply, command: Follow, *, needs_approval: bool = False) -> Followed:
    """Only its own server grants the follow of a remote account."""
    author, viewer = command.author, command.viewer
    if author == viewer:
        raise Refused("invalid_field", "followed_id: one cannot follow oneself")
    account = USERS.get(apply, UserKey(author))
    hidden = account is None or account.state != "active" or BLOCKS.has(apply, BlockKey(author, viewer))
    if account is None or hidden or is_custodian(account):
        raise Refused("not_found", f"there is no user {author}")
    state = follow_edges.follow_state(apply, author, viewer)
    if state is FollowState.GRANTED:
        return Followed(True)
    if needs_approval or is_closed(account) or is_remote(account):
        if state is FollowState.NOTHING:
            follow_edges.request(apply, author, viewer)
        return Followed(False)
    if state is FollowState.REQUESTED:  # the account has become public since the request
        follow_edges.drop_request(apply, author, viewer)
    follow_edges.grant(apply, author, viewer)
    return Followed(True)


def unfollow(apply: Apply, command: Unfollow) -> None:
    follow_edges.withdraw(apply, command.author, command.viewer)


def accept(apply: Apply, command: Accept) -> None:
    require_active_user(apply, command.author)
    if follow_edges.drop_request(apply, command.author, command.viewer):
        follow_edges.grant(apply, command.author, command.viewer)
        stored_notifications.notify(apply, command.viewer, "accepted", by=command.author)
    elif follow_edges.follow_state(apply, command.author, command.viewer) is not FollowState.GRANTED:
        raise Refused("not_found", f"there is no request from user {command.viewer}")


def reject(apply: Apply, command: Reject) -> None:
    require_active_user(apply, command.author)
    if follow_edges.follow_state(apply, command.author, command.viewer) is FollowState.REQUESTED:
        follow_edges.dismiss(apply, command.author, command.viewer)


def remove_follower(apply: Apply, command: RemoveFollower) -> None:
    require_active_user(apply, command.author)
    if follow_edges.follow_state(apply, command.author, command.viewer) is FollowState.GRANTED:
        follow_edges.dismiss(apply, command.author, command.viewer)


def grant_requests(apply: Apply, work: GrantRequests) -> GrantRequests | None:
    account = USERS.get(apply, UserKey(work.author))
    if account is None or account.state == "deleted" or account.private:
        return None
    requests = list(islice(FOLLOW_REQUESTS.scan(apply, work.author), REQUESTS_PER_PIECE))
    viewers = [key.viewer for key, _ in requests]
    for viewer in viewers:
        follow_edges.drop_request(apply, work.author, viewer)
        follow_edges.grant(apply, work.author, viewer)
    return work if len(viewers) == REQUESTS_PER_PIECE else None


def became_public(apply: Apply, author: int) -> None:
    if apply.level < Level.SITE:
        apply.add_work(encode(GrantRequests(author)))


COMMANDS = {
    Follow: follow,
    Unfollow: unfollow,
    Accept: accept,
    Reject: reject,
    RemoveFollower: remove_follower,
}
MESSAGES = {
    follow_edges.Granted: follow_edges.granted,
    follow_edges.Requested: follow_edges.requested,
    follow_edges.Revoked: follow_edges.revoked,
    follow_edges.Left: follow_edges.left,
}
WORK = {GrantRequests: grant_requests}

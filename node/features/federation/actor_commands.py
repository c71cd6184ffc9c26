"""Remote accounts, their follows, and the keys of local ones.

A remote account lives in the partition of its id's mark, so one command makes it unique. Its handle and the
ids of its keys have rows in other partitions, which messages write.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import commands as accounts
from node.features.accounts.commands import AVATAR_KEPT, AVATAR_NONE, UpdateProfile
from node.features.accounts.mention_rows import NameTime, note_name
from node.features.accounts.username_commands import name_times
from node.features.federation.media_commands import NewFile, add_medium, url_of
from node.features.federation.object_commands import Index
from node.features.federation.rows import (
    ACTOR,
    KNOWN,
    LOCAL_ACTORS,
    REMOTE_ACCOUNTS,
    REMOTE_FOLLOWERS,
    Known,
    KnownKey,
    LocalActorKey,
    Mark,
    RemoteAccount,
    RemoteAccountKey,
    RemoteFollower,
    RemoteFollowerKey,
    known,
    local_actor,
    remote_account,
)
from node.features.follows import commands as follows
from node.features.follows.edges import FollowState, follow_state
from node.social import changes, validation
from node.social.feature_levels import Level
from node.social.findings import Review
from node.social.keys import CountsKey, HandleKey, UserKey
from node.social.media import replace
from node.social.published_texts import Published
from node.social.records import COUNTS, HANDLES, USERS, Counts, EdgeEnd, User, UserMore
from node.social.state_machine import encode
from node.social.visibility import require_active_user, stays_here
from storage.ids import partition_of

MOVE_INTERVAL_MS: Final = 7 * validation.DAY_MS


class StoreActor(msgspec.Struct, array_like=True, frozen=True, tag=1960):
    """Sent to the partition of the first mark. Creates or updates the account, and returns its id. Refused
    `not_found` if it was deleted, `invalid_field`."""

    account: RemoteAccount  # with `marks`, `handle` and `handle_partition`
    display_name: Published
    bio: Published
    avatar: str  # a URL, or empty
    created_ms: int
    standing: str
    review: Review | None
    on_web: str = ""  # as in `UserMore`; only from level 12 on


class NoteMove(msgspec.Struct, array_like=True, frozen=True, tag=1961):
    """A remote account has moved. Refused `conflict` if it moved elsewhere less than a week ago."""

    user: int
    target: str


class RemoteFollow(msgspec.Struct, array_like=True, frozen=True, tag=1962):
    """Sent to the partition of a local author. Refused `not_found`."""

    author: int
    viewer: int
    follow: str  # the activity's id
    actor: str
    inbox: str
    needs_approval: bool  # also if the account is public


class StoreKey(msgspec.Struct, array_like=True, frozen=True, tag=1963):
    """Gives a local actor its key, unless another node was faster. From then on, the account counts as having
    chosen to federate."""

    user: int
    public_key: str
    sealed_key: bytes


class SetHandle(msgspec.Struct, array_like=True, frozen=True, tag=1960):
    handle: str
    user: int
    is_used: bool  # False frees the handle, unless another account has taken it since


class HandleTakenOver(msgspec.Struct, array_like=True, frozen=True, tag=2100):
    """Sent to the partition of a remote account whose handle belonged to another one until now."""

    user: int
    handle: str


def store_actor(apply: Apply, command: StoreActor) -> int:
    mark = command.account.marks[0]
    stored = known(apply, mark)
    if stored is not None and stored.kind == ACTOR and remote_account(apply, stored.author) is not None:
        user = stored.author
    else:
        user = _create(apply, mark, command)
    before, account = remote_account(apply, user), accounts.require_account(apply, user)
    after = replace(command.account, fetched_ms=apply.now, moved_ms=before.moved_ms if before else 0)
    if before is not None and before.actor != after.actor:
        raise Refused("invalid_field", "this is the id of another actor's key")
    if before is not None and after.updated_ms < before.updated_ms:
        if after.updated_ms:
            return user
        after = replace(after, updated_ms=before.updated_ms)
    REMOTE_ACCOUNTS.put(apply, RemoteAccountKey(apply.partition, user), after)
    for key in after.marks[1:]:
        if before is None or key not in before.marks:
            apply.send(key.partition, encode(Index(key.digest, Known(ACTOR, user, apply.now))))
    _set_handles(apply, user, account, before or after, after)
    if account.state == "active":
        _update_profile(apply, user, account, command)
    if command.on_web and (account := accounts.require_account(apply, user)).more:
        more = replace(account.more, on_web=command.on_web)
        accounts.put(apply, user, account, replace(account, more=more))
    return user


def is_suspended_by_server(account: RemoteAccount) -> bool:
    """Only a suspended account lacks a page. Unlike a new field, that can be stored at every level."""
    return not account.page


def handles_of(account: RemoteAccount) -> dict[str, int]:
    """Return the handles with their partitions. If there is a second one, the last mark belongs to it."""
    other = {account.other_handle: account.marks[-1].partition} if account.other_handle else {}
    return {account.handle: account.handle_partition, **other}


def _set_handles(apply: Apply, user: int, account: User, before: RemoteAccount, after: RemoteAccount) -> None:
    old, new = handles_of(before), handles_of(after)
    for handle, partition in old.items():
        if handle not in new:
            apply.send(partition, encode(SetHandle(handle, user, False)))
    names = [handle.lower() for handle in new]
    if names != [handle.lower() for handle in old]:
        held = {time.name: time for time in name_times(apply, user, account)}
        times = tuple(held.get(name) or NameTime(name, apply.now, False) for name in names)
        note_name(apply, user, after.handle, times)
    accounts.put(apply, user, account, replace(account, username=after.handle))
    for handle, partition in new.items():
        apply.send(partition, encode(SetHandle(handle, user, True)))


def _create(apply: Apply, mark: Mark, command: StoreActor) -> int:
    user = apply.mint()
    more = UserMore(actor=command.account.actor, standing=command.standing)
    created_ms = min(command.created_ms or apply.now, apply.now)
    USERS.put(
        apply,
        UserKey(user),
        User(command.account.handle, "", "", None, False, "user", "active", created_ms, more),
    )
    COUNTS.put(apply, CountsKey(user), Counts(0, 0, 0, 0, 0))
    KNOWN.put(apply, KnownKey(apply.partition, mark.digest), Known(ACTOR, user, apply.now))
    if other := command.account.other_handle.lower():
        note_name(apply, user, other, (NameTime(other, created_ms, True),))
    changes.announce(apply, changes.ProfileChanged(user))
    return user


def _update_profile(apply: Apply, user: int, account: User, command: StoreActor) -> None:
    avatar = AVATAR_KEPT
    if command.avatar != (url_of(apply, user, account.avatar.media) if account.avatar else ""):
        avatar = add_medium(apply, user, NewFile(command.avatar)) if command.avatar else AVATAR_NONE
    texts = (command.display_name, command.bio)
    name, bio = (None, None) if texts == (account.display_name, account.bio) else texts
    accounts.update_profile(apply, UpdateProfile(user, name, bio, avatar, None, command.review))


def set_handle(apply: Apply, _: int, message: SetHandle) -> None:
    key = HandleKey(apply.partition, validation.folded(message.handle))
    if message.is_used:
        if apply.level >= Level.CONSENT and HANDLES.get(apply, key) not in (None, EdgeEnd(message.user)):
            apply.send(partition_of(message.user), encode(HandleTakenOver(message.user, message.handle)))
        HANDLES.put(apply, key, EdgeEnd(message.user))
    elif HANDLES.get(apply, key) == EdgeEnd(message.user):
        HANDLES.delete(apply, key)


def handle_taken_over(apply: Apply, _: int, message: HandleTakenOver) -> None:
    account = USERS.get(apply, UserKey(message.user))
    remote = remote_account(apply, message.user)
    if account is None:
        return
    other = remote.other_handle if remote and account.state != "deleted" else ""
    if message.handle in (account.username, other):
        kept = (
            time for time in name_times(apply, message.user, account) if time.name != message.handle.lower()
        )
        note_name(apply, message.user, message.handle, tuple(kept))


def note_move(apply: Apply, command: NoteMove) -> None:
    require_active_user(apply, command.user)
    account = remote_account(apply, command.user)
    if account is None:
        raise Refused("not_found", f"there is no remote user {command.user}")
    if account.moved_to != command.target and account.moved_ms + MOVE_INTERVAL_MS > apply.now:
        raise Refused("conflict", "this account has moved less than a week ago")
    moved = replace(account, moved_to=command.target, moved_ms=apply.now)
    REMOTE_ACCOUNTS.put(apply, RemoteAccountKey(apply.partition, command.user), moved)


def remote_follow(apply: Apply, command: RemoteFollow) -> None:
    author, viewer = command.author, command.viewer
    if follow_state(apply, author, viewer) is FollowState.GRANTED:  # its server has missed the answer
        changes.announce(apply, changes.ForServers("accept", author, viewer))
    follows.follow(apply, follows.Follow(author, viewer), needs_approval=command.needs_approval)
    follower = RemoteFollower(command.follow, command.actor, command.inbox, apply.now)
    REMOTE_FOLLOWERS.put(apply, RemoteFollowerKey(apply.partition, author, viewer), follower)
    _note_choice(apply, author)


def store_key(apply: Apply, command: StoreKey) -> None:
    actor = local_actor(apply, command.user)
    if not actor.public_key:
        actor = replace(actor, public_key=command.public_key, sealed_key=command.sealed_key)
        LOCAL_ACTORS.put(apply, LocalActorKey(apply.partition, command.user), actor)
    _note_choice(apply, command.user)


def _note_choice(apply: Apply, user: int) -> None:
    account = USERS.get(apply, UserKey(user))
    if (
        account is not None
        and account.state == "active"
        and (more := account.more or UserMore()).federates is None
        and not stays_here(account)
    ):
        accounts.put(apply, user, account, replace(account, more=replace(more, federates=True)))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    StoreActor: store_actor,
    NoteMove: note_move,
    RemoteFollow: remote_follow,
    StoreKey: store_key,
}
MESSAGES: Final[_Functions] = {SetHandle: set_handle, HandleTakenOver: handle_taken_over}

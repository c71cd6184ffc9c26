"""The rules for servers, their effect on stored accounts, and the expiry of remote rows.

`upkeep.py` finds what is due, which takes rows of other partitions. The commands check what may have changed
since in their own.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.accounts import commands as accounts
from node.features.deletion.commands import DeleteAccount, delete_account
from node.features.federation.actor_commands import SetHandle, handles_of, is_suspended_by_server
from node.features.federation.rows import (
    GONE,
    KNOWN,
    POST,
    REMOTE_ACCOUNTS,
    REMOTE_OBJECTS,
    SERVER_RULES,
    KnownKey,
    RemoteAccountKey,
    ServerRule,
    ServerRuleKey,
    remote_account,
    remote_object,
)
from node.features.feeds.repost_commands import reposts_of
from node.features.posts.commands import begin_deletion
from node.social import records
from node.social.conversation_rows import MEMBERSHIPS
from node.social.feature_levels import Level
from node.social.keys import PostKey, RemoteObjectKey, UserKey
from node.social.media import replace
from node.social.post_states import is_deleted
from node.social.records import POSTS, USERS
from node.social.state_machine import encode
from storage.rows import Reader, Table

RULES_AT_ONCE_MAX: Final = 500
FORGOTTEN_AT_ONCE_MAX: Final = 500
# An account with a row in one of these is in use.
_USES: Final[tuple[Table[Any, Any], ...]] = (
    *(records.FOLLOWERS, records.FOLLOW_REQUESTS, records.FOLLOWING, records.BLOCKS, records.MUTED_BY),
    *(records.GRIDS, records.LIKES_GIVEN, records.COMMENTS_MADE, MEMBERSHIPS),
)


class SetServerRules(msgspec.Struct, array_like=True, frozen=True, tag=2020):
    """Sent to SITE_PARTITION."""

    rules: tuple[tuple[str, ServerRule | None], ...]  # by domain; None removes the rule


class SetStanding(msgspec.Struct, array_like=True, frozen=True, tag=2021):
    """Hides, limits or shows a remote account because of its server. Nothing is deleted, so it can be
    undone."""

    user: int
    standing: str


class KeepPost(msgspec.Struct, array_like=True, frozen=True, tag=2022):
    post: int


class ExpireObject(msgspec.Struct, array_like=True, frozen=True, tag=2023):
    """Deletes the origin of an item, and the item if it is a post. The object can then be fetched again."""

    item: int
    reactions: tuple[int, int]  # likes and comments of the post when it was found unused


class ExpireAccount(msgspec.Struct, array_like=True, frozen=True, tag=2024):
    user: int
    before_ms: int


class ForgetKnown(msgspec.Struct, array_like=True, frozen=True, tag=2025):
    digests: tuple[bytes, ...]
    before_ms: int


class Unindex(msgspec.Struct, array_like=True, frozen=True, tag=2020):
    digest: bytes
    author: int


def set_server_rules(apply: Apply, command: SetServerRules) -> None:
    for domain, rule in command.rules[:RULES_AT_ONCE_MAX]:
        key = ServerRuleKey(apply.partition, domain)
        if rule is not None:
            SERVER_RULES.put(apply, key, replace(rule, since_ms=apply.now))
        elif SERVER_RULES.has(apply, key):
            SERVER_RULES.delete(apply, key)


def set_standing(apply: Apply, command: SetStanding) -> None:
    before = USERS.get(apply, UserKey(command.user))
    if before is None or before.more is None or not before.more.actor:
        return
    remote = remote_account(apply, command.user) if apply.level >= Level.VERSION_1_1 else None
    state, standing = (
        before.state,
        "blocked" if remote and is_suspended_by_server(remote) else command.standing,
    )
    if state in ("active", "blocked"):  # a suspension by moderators stays
        state = "blocked" if standing == "blocked" else "active"
    after = replace(before, state=state, more=replace(before.more, standing=standing))
    accounts.put(apply, command.user, before, after)


def keep_post(apply: Apply, command: KeepPost) -> None:
    if origin := remote_object(apply, command.post):
        REMOTE_OBJECTS.put(
            apply, RemoteObjectKey(apply.partition, command.post), replace(origin, is_saved=True)
        )


def expire_object(apply: Apply, command: ExpireObject) -> None:
    origin = remote_object(apply, command.item)
    if origin is None:
        return
    post = POSTS.get(apply, PostKey(command.item)) if origin.kind == POST else None
    if post is not None and not is_deleted(post):
        if origin.is_saved or (post.likes, post.comments) != command.reactions:
            return
        begin_deletion(apply, command.item, post)
    REMOTE_OBJECTS.delete(apply, RemoteObjectKey(apply.partition, command.item))
    unindex(apply, apply.partition, Unindex(origin.mark.digest, origin.author))
    apply.send(origin.mark.partition, encode(Unindex(origin.mark.digest, origin.author)))


def is_unused(rows: Reader, user: int) -> bool:
    """Decisions of moderators are kept, and the account with them."""
    account = USERS.get(rows, UserKey(user))
    if account is None or account.state == "deleted":
        return True
    if account.state == "suspended" or (account.more and account.more.limited) or reposts_of(rows, user):
        return False
    return not any(next(table.scan(rows, user), None) for table in _USES)


def expire_account(apply: Apply, command: ExpireAccount) -> None:
    user, account = command.user, remote_account(apply, command.user)
    if account is None or account.fetched_ms >= command.before_ms or not is_unused(apply, user):
        return
    delete_account(apply, DeleteAccount(user))
    REMOTE_ACCOUNTS.delete(apply, RemoteAccountKey(apply.partition, user))
    for handle, partition in handles_of(account).items():
        apply.send(partition, encode(SetHandle(handle, user, False)))
    for mark in account.marks:
        apply.send(mark.partition, encode(Unindex(mark.digest, user)))


def unindex(apply: Apply, _: int, message: Unindex) -> None:
    key = KnownKey(apply.partition, message.digest)
    entry = KNOWN.get(apply, key)
    if entry is not None and entry.author == message.author and entry.kind != GONE:
        KNOWN.delete(apply, key)


def forget_known(apply: Apply, command: ForgetKnown) -> None:
    for digest in command.digests[:FORGOTTEN_AT_ONCE_MAX]:
        entry = KNOWN.get(apply, KnownKey(apply.partition, digest))
        if entry is not None and entry.at_ms < command.before_ms:
            KNOWN.delete(apply, KnownKey(apply.partition, digest))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    SetServerRules: set_server_rules,
    SetStanding: set_standing,
    KeepPost: keep_post,
    ExpireObject: expire_object,
    ExpireAccount: expire_account,
    ForgetKnown: forget_known,
}
MESSAGES: Final[_Functions] = {Unindex: unindex}

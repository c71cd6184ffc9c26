"""Accounts: sign-up, profile, private or public, role, suspension.

Sign-up is one command to the partition that follows from the name's keyed hash. It writes name, user,
credential, counts and first session in one apply, so the name is unique, and the user is in the same
partition as its first name. The directory has a row for each account that is public and active.
"""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import held_text_rows, mention_rows, opening_rows, provider_rows, session_commands
from node.features.accounts.held_text_rows import HELD_PROFILES, HeldProfile, HeldProfileKey
from node.features.follows import commands as follows
from node.social import absences, changes, legal_copies, media, medium_uses, validation
from node.social.feature_levels import Level
from node.social.findings import USER, Review, report
from node.social.keys import (
    CountsKey,
    CredentialKey,
    DirectoryKey,
    NameKey,
    RestingNameKey,
    UserKey,
    WaitingKey,
)
from node.social.legal_rows import DELETED, SINCE
from node.social.published_texts import Published, PublishedProse
from node.social.reaction_spans import REACTIONS_FILL
from node.social.records import (
    COUNTS,
    CREDENTIALS,
    DIRECTORY,
    NAMES,
    RESTING_NAMES,
    USERS,
    WAITING,
    Counts,
    Credential,
    Name,
    User,
    UserMore,
)
from node.social.stored_notifications import StoredKind, notify
from node.social.visibility import (
    is_closed,
    is_known_abroad,
    is_members_only,
    is_remote,
    require_active_user,
    require_local,
)
from node.social.websites import website_of
from storage.rows import PRESENT, Reader

ROLES: Final = ("user", "moderator", "admin")
ROLE_NEWS: Final[dict[str, StoredKind]] = {
    "user": "role_user",
    "moderator": "role_moderator",
    "admin": "role_admin",
}
NAMES_SWEPT_MAX: Final = 500  # per command; two rows each

AVATAR_KEPT: Final = -1
AVATAR_NONE: Final = 0


class _Command(msgspec.Struct, array_like=True, frozen=True):
    pass


class SignUp(_Command, frozen=True, tag=1):
    """Sent to the partition of the name's keyed hash. Returns `SignedUp`. Refused: username_taken,
    invalid_field."""

    username: Published
    display_name: Published
    password_hash: str
    refresh_hash: bytes  # of the first session's token; empty: no session
    expires_ms: int  # of the first session


class UpdateProfile(_Command, frozen=True, tag=2):
    """Returns None. Refused: unauthenticated, invalid_field, conflict (a medium that is not ready)."""

    user: int
    display_name: Published | None = None  # None: unchanged
    bio: PublishedProse | None = None
    avatar_media: int = AVATAR_KEPT  # AVATAR_NONE removes it
    private: bool | None = None
    review: Review | None = None  # why a moderator must read the texts first; only from `checks.LEVEL` on


class SetRole(_Command, frozen=True, tag=3):
    """Returns None. Refused: not_found, invalid_field."""

    user: int
    role: str
    notifies: bool = False  # older logs have commands that notified nobody


class Suspend(_Command, frozen=True, tag=4):
    """Hides the account and ends its sessions, but keeps its content. Returns None. Refused: not_found."""

    user: int


class Unsuspend(_Command, frozen=True, tag=5):
    user: int
    notifies: bool = False  # older logs have commands that notified nobody


class SweepNames(_Command, frozen=True, tag=6):
    """Frees names whose resting period has ended, up to NAMES_SWEPT_MAX. Returns `SweptNames`."""


class SignedUp(msgspec.Struct, array_like=True, frozen=True):
    user: int
    session: int  # 0 without one


class SweptNames(msgspec.Struct, array_like=True, frozen=True):
    count: int


def sign_up(apply: Apply, command: SignUp, more: UserMore | None = None, state: str = "active") -> SignedUp:
    validation.check_new_username(command.username, apply.level)
    validation.check_display_name(command.display_name)
    key = take_name(apply, command.username)
    user = apply.mint()
    account = User(command.username, command.display_name, "", None, False, "user", state, apply.now, more)
    NAMES.put(apply, key, Name(user, 0))
    mention_rows.note_name(apply, user, command.username)
    USERS.put(apply, UserKey(user), account)
    COUNTS.put(apply, CountsKey(user), Counts(0, 0, 0, 0, 0))
    REACTIONS_FILL.is_kept(apply)  # before the first post, so that a new partition needs no fill
    CREDENTIALS.put(apply, CredentialKey(user), Credential(command.password_hash, apply.now))
    if state == "active":
        DIRECTORY.put(apply, DirectoryKey(apply.partition, user), PRESENT)
    changes.announce(apply, changes.ProfileChanged(user))
    if not command.refresh_hash:
        return SignedUp(user, 0)
    return SignedUp(user, session_commands.begin(apply, user, command.refresh_hash, command.expires_ms))


def take_name(apply: Apply, username: str) -> NameKey:
    """Return the key of a free name, whose row the caller writes. Raises Refused `username_taken`."""
    key = NameKey(apply.partition, validation.folded(username))
    name = NAMES.get(apply, key)
    if name is not None:
        if not name.rests_until_ms or name.rests_until_ms > apply.now:
            raise Refused("username_taken", f"the username {username} is taken")
        RESTING_NAMES.delete(apply, RestingNameKey(apply.partition, name.rests_until_ms, key.name))
    return key


def update_profile(apply: Apply, command: UpdateProfile) -> None:
    before = require_active_user(apply, command.user)
    display_name, bio = command.display_name, command.bio
    if display_name is not None:
        validation.check_display_name(display_name)
    if bio is not None:
        validation.check_bio(bio)
    after = before
    if display_name is not None or bio is not None:
        held_text_rows.take_profile(apply, command.user)  # these are newer
        if command.review is None:
            after = _with_texts(before, display_name, bio)
        else:
            held = HeldProfile(display_name, bio)
            HELD_PROFILES.put(apply, HeldProfileKey(command.user), held)
            report(apply, USER, command.user, command.user, command.review)
    if command.avatar_media != AVATAR_KEPT:
        avatar = medium_uses.set_avatar(apply, command.user, command.avatar_media)
        after = msgspec.structs.replace(after, avatar=avatar)
    if command.private is not None:
        after = msgspec.structs.replace(after, private=command.private)
    put(apply, command.user, before, after)


def _with_texts(user: User, display_name: str | None, bio: str | None) -> User:
    return msgspec.structs.replace(
        user,
        display_name=user.display_name if display_name is None else display_name,
        bio=user.bio if bio is None else bio,
    )


def show_held(apply: Apply, user: int) -> None:
    """Use the texts of a profile that moderators have read, if there are any."""
    held, before = held_text_rows.take_profile(apply, user), USERS.get(apply, UserKey(user))
    if held is not None and before is not None and before.state != "deleted":
        put(apply, user, before, _with_texts(before, held.display_name, held.bio))


def set_role(apply: Apply, command: SetRole) -> None:
    check_role(command.role, apply.level)
    require_account(apply, command.user)
    if command.role != "user":
        require_local(apply, [command.user], "given a role")
    provider_rows.note_given_role(apply, command.user, command.role)
    put_role(apply, command.user, command.role, notifies=command.notifies)


def put_role(apply: Apply, user: int, role: str, *, notifies: bool = True) -> None:
    before = require_account(apply, user)
    put(apply, user, before, msgspec.structs.replace(before, role=role))
    if notifies and role != before.role:
        notify(apply, user, ROLE_NEWS[role], by=0)


def check_role(role: str, level: int) -> None:
    """Raises Refused `invalid_field`."""
    known = [role for role in ROLES if role != "moderator" or level >= Level.MODERATION]
    if role not in known:
        raise Refused("invalid_field", f"role: want one of {', '.join(known)}")


def suspend(apply: Apply, command: Suspend) -> None:
    before = require_account(apply, command.user)
    session_commands.end_all(apply, command.user)
    put(apply, command.user, before, msgspec.structs.replace(before, state="suspended"))


def unsuspend(apply: Apply, command: Unsuspend) -> None:
    """Called by `decisions.unsuspend`."""
    before = require_account(apply, command.user)
    state = state_without_suspension(apply, command.user)
    put(apply, command.user, before, msgspec.structs.replace(before, state=state))
    if command.notifies and before.state == "suspended":
        notify(apply, command.user, "unsuspended", by=0)


def state_without_suspension(apply: Apply, user: int) -> str:
    """An account may have been approved while it was suspended, or its server may have been blocked."""
    account = USERS.get(apply, UserKey(user))
    if account is not None and account.more is not None and account.more.standing == "blocked":
        return "blocked"
    return "waiting" if WAITING.has(apply, WaitingKey(user)) else "active"


def require_account(apply: Apply, user: int) -> User:
    """Return the account, which is active or suspended. Raises Refused `not_found` if it was deleted."""
    account = USERS.get(apply, UserKey(user))
    if account is None or account.state == "deleted":
        raise Refused("not_found", f"there is no user {user}")
    return account


def put(apply: Apply, user: int, before: User, after: User, *, members_only_since: int | None = None) -> None:
    """Write a changed account, and update the rows that depend on it."""
    if after == before:
        return
    after = opening_rows.note_members_only(apply, user, before, after, members_only_since)
    USERS.put(apply, UserKey(user), after)
    absences.follow_account(apply, user, before, after)
    mention_rows.bind_mentions(apply, user, before.bio, after.bio)
    if after.state == "deleted":
        legal_copies.keep_profile(apply, user, before, DELETED)
    elif _profile(after) != _profile(before):
        legal_copies.keep_profile(apply, user, after, SINCE)
    if _profile(after) != _profile(before):
        changes.announce(apply, changes.ProfileChanged(user))
    if _access(after) == _access(before):
        return
    if is_known_abroad(after):
        changes.for_servers(apply, "profile", user)
    directory = DirectoryKey(apply.partition, user)
    if after.state == "active" and not is_closed(after) and not is_remote(after):
        DIRECTORY.put(apply, directory, PRESENT)
    else:
        DIRECTORY.delete(apply, directory)
    apply.publish(changes.encode(changes.Restricted(user)))
    if after.state == "deleted":
        return  # its work row deletes everything
    media.set_visibility(apply, user)
    if before.private and not after.private:
        opening_rows.note_opening(apply, user)
        follows.became_public(apply, user)


def _access(account: User) -> tuple[object, ...]:
    return is_closed(account), is_members_only(account), account.state


def _profile(account: User) -> tuple[object, ...]:
    return account.username, account.display_name, account.bio, account.avatar, website_of(account)


def sweep_names(apply: Apply, command: SweepNames) -> SweptNames:
    over: list[RestingNameKey] = []
    for key, _ in RESTING_NAMES.scan(apply, apply.partition):
        if key.until_ms > apply.now or len(over) == NAMES_SWEPT_MAX:
            break
        over.append(key)
    for key in over:
        RESTING_NAMES.delete(apply, key)
        NAMES.delete(apply, NameKey(apply.partition, key.name))
    return SweptNames(len(over))


def has_rested_names(rows: Reader, partition: int, now: int) -> bool:
    """Return whether `SweepNames` has something to do."""
    first = next(RESTING_NAMES.scan(rows, partition), None)
    return first is not None and first[0].until_ms <= now


COMMANDS = {
    SignUp: sign_up,
    UpdateProfile: update_profile,
    SetRole: set_role,
    Suspend: suspend,
    SweepNames: sweep_names,
}

"""Sessions. Each has a row in the user's partition, which every request with a token checks.

Using a refresh token replaces it (rotation, RFC 9700 §4.14). The previous token works once more within 30 s,
because the response with the new one may be lost; if that response arrives late, its token works once, too.
Any other use of an old token means that it was copied, and ends the session with all its tokens. The command
then returns a result and is not refused, because a refused command changes no rows.

If the new token is derived from the old one, a retry with the old token requests the same replacement, and
changes nothing. Such a request can be retried any number of times, on several nodes at once. Commands contain
hashes of tokens, never the tokens.
"""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import (
    card_rows,
    last_sign_in_rows,
    push_subscription_commands,
    second_factor_commands,
)
from node.features.mail import address_commands
from node.social import api_keys, session_details
from node.social.feature_levels import Level
from node.social.keys import CredentialKey, KnownAddressesKey, SessionKey, UserKey
from node.social.records import (
    CREDENTIALS,
    KNOWN_ADDRESSES,
    SESSIONS,
    USERS,
    Credential,
    KnownAddresses,
    Session,
    User,
)
from node.social.visibility import RETIRED, is_paused, is_retired, require_active_user

SESSIONS_PER_USER_MAX: Final = 50  # more devices than anybody has; the oldest session ends
KNOWN_ADDRESSES_MAX: Final = 8  # per user: home, work, a few others; the oldest is deleted
REPEAT_MS: Final = 30_000  # how long the previous token works once more; the command may set another time


class _Command(msgspec.Struct, array_like=True, frozen=True):
    pass


class Client(msgspec.Struct, array_like=True, frozen=True):
    """With what somebody signs in, and from where."""

    device: str
    address: bytes  # keyed digest, of user and address


class OpenSession(_Command, frozen=True, tag=10):
    """Sent after the password was checked against the credential of `changed_ms`. Returns `Opened`. Refused:
    unauthenticated (no such account, or the password changed meanwhile), forbidden (suspended)."""

    user: int
    changed_ms: int
    refresh_hash: bytes
    expires_ms: int
    client: Client | None = None  # only from `Level.MODERATION` on


class RefreshSession(_Command, frozen=True, tag=11):
    """Returns `Refreshed`. Refused: unauthenticated (no such session, or expired, or account not active)."""

    user: int
    session: int
    refresh_hash: bytes  # of the token presented
    next_hash: bytes  # of the replacement: random, or derived from the one presented
    expires_ms: int
    repeat_ms: int = REPEAT_MS


class EndSession(_Command, frozen=True, tag=12):
    """Returns None, also if there is no such session."""

    user: int
    session: int


class ChangePassword(_Command, frozen=True, tag=13):
    """Ends all sessions except `session`, and API keys and apps. Returns None. Refused: unauthenticated (also
    if the checked password, that of `changed_ms`, has been changed since)."""

    user: int
    session: int
    changed_ms: int
    password_hash: str
    keeps_keys: bool = False  # below `Level.VERSION_1_4`, they always stay


class ResetPassword(_Command, frozen=True, tag=14):
    """Sent by an admin: ends all sessions. Returns None. Refused: not_found."""

    user: int
    password_hash: str


class RenewHash(_Command, frozen=True, tag=15):
    """Stores another hash of the same password; sessions continue. Returns None, also if the password changed
    meanwhile."""

    user: int
    changed_ms: int
    password_hash: str


class RememberAddress(_Command, frozen=True, tag=16):
    """Sent after a sign-in from a new address. Returns None."""

    user: int
    digest: bytes  # keyed, of user and address


class DescribeSession(_Command, frozen=True, tag=444):
    """Sent after a sign-up, in place of `RememberAddress`. Returns None, also if the session has ended."""

    user: int
    session: int
    device: str
    digest: bytes  # keyed, of user and address


class EndOtherSessions(_Command, frozen=True, tag=445):
    """Returns None. Refused: unauthenticated."""

    user: int
    session: int  # which continues


class Opened(msgspec.Struct, array_like=True, frozen=True):
    session: int


class Refreshed(msgspec.Struct, array_like=True, frozen=True):
    revoked: bool  # True: the token had been used before, so the session has ended


def open_session(apply: Apply, command: OpenSession) -> Opened:
    check_checked_password(apply, command.user, command.changed_ms)
    if second_factor_commands.is_needed(apply, command.user):
        raise Refused("second_factor_needed", "this account requires a second factor")
    return Opened(begin(apply, command.user, command.refresh_hash, command.expires_ms, command.client))


def check_checked_password(apply: Apply, user: int, changed_ms: int) -> None:
    """Check that the account may sign in with the password of `changed_ms`, which the proposer has checked.
    Raises Refused `unauthenticated`, `forbidden`."""
    check_unchanged(apply, user, changed_ms)
    check_may_sign_in(apply, user)


def check_unchanged(apply: Apply, user: int, changed_ms: int) -> None:
    """Check that the password is still that of `changed_ms`. Raises Refused `unauthenticated`."""
    credential = CREDENTIALS.get(apply, CredentialKey(user))
    if credential is None or credential.changed_ms != changed_ms:
        raise Refused("unauthenticated", "username or password is wrong")


def check_may_sign_in(apply: Apply, user: int) -> None:
    """Raises Refused `unauthenticated`, `forbidden`, `retired`."""
    account = USERS.get(apply, UserKey(user))
    if account is None:
        raise Refused("unauthenticated", "username or password is wrong")
    if account.state != "active":
        raise Refused("forbidden", "this account is suspended")
    check_not_retired(account)
    _check_not_paused(account)


def check_not_retired(account: User | None) -> None:
    """Raises Refused `retired`."""
    if is_retired(account):
        raise Refused("retired", RETIRED)


def _check_not_paused(account: User) -> None:
    if is_paused(account):
        raise Refused("unauthenticated", "this account is paused; sign in at the site's identity provider")


def begin(apply: Apply, user: int, refresh_hash: bytes, expires_ms: int, client: Client | None = None) -> int:
    """Open a session and return its id; deletes expired ones, and the oldest above the limit."""
    known = list(SESSIONS.scan(apply, user))
    living = [key for key, session in known if session.expires_ms > apply.now]
    kept = set(living[-(SESSIONS_PER_USER_MAX - 1) :])  # ids grow, so the oldest come first
    for key, _ in known:
        if key not in kept:
            _delete(apply, key)
    session = apply.mint()
    record = Session(refresh_hash, b"", apply.now, apply.now, expires_ms)
    SESSIONS.put(apply, SessionKey(user, session), record)
    if client is not None:
        _describe(apply, user, session, client)
    return session


def refresh_session(apply: Apply, command: RefreshSession) -> Refreshed:
    account = require_active_user(apply, command.user)
    if is_retired(account):  # Clients know this code as the end of their session.
        raise Refused("unauthenticated", RETIRED)
    _check_not_paused(account)
    key = SessionKey(command.user, command.session)
    session = SESSIONS.get(apply, key)
    if session is None or session.expires_ms <= apply.now:
        raise Refused("unauthenticated", "this session is at an end; sign in again")
    if not accepts_token(session, command.refresh_hash, command.repeat_ms, apply.now):
        _delete(apply, key)
        return Refreshed(True)
    if (command.refresh_hash, command.next_hash) == (session.previous_hash, session.refresh_hash):
        return Refreshed(False)  # it was replaced by this same token
    # After a repetition the token of the lost response becomes the previous one.
    rotated = Session(
        command.next_hash, session.refresh_hash, apply.now, session.opened_ms, command.expires_ms
    )
    SESSIONS.put(apply, key, rotated)
    return Refreshed(False)


def accepts_token(session: Session, refresh_hash: bytes, repeat_ms: int, now: int) -> bool:
    """Return whether the token is the newest, or the previous one and replaced at most `repeat_ms` ago."""
    if refresh_hash == session.refresh_hash:
        return True
    before = session.previous_hash != b"" and refresh_hash == session.previous_hash
    return before and now - session.rotated_ms <= repeat_ms


def end_session(apply: Apply, command: EndSession) -> None:
    _delete(apply, SessionKey(command.user, command.session))


def _delete(apply: Apply, key: SessionKey) -> None:
    last_sign_in_rows.note_ending(apply, key)
    SESSIONS.delete(apply, key)
    session_details.clear(apply, key.user, key.session)
    push_subscription_commands.clear(apply, key.user, key.session)


def end_other_sessions(apply: Apply, command: EndOtherSessions) -> None:
    require_active_user(apply, command.user)
    end_all(apply, command.user, but=command.session)


def end_all(apply: Apply, user: int, *, but: int = 0) -> None:
    """End all sessions except `but`: at most SESSIONS_PER_USER_MAX rows. Without `but`, API keys end, too."""
    if not but:
        api_keys.clear(apply, user)
    for key in [key for key, _ in SESSIONS.scan(apply, user)]:
        if key.session != but:
            _delete(apply, key)


def clear(apply: Apply, user: int) -> None:
    """Delete the sessions and keys of a deleted account, the time of its last sign-in, and its cards."""
    end_all(apply, user)
    last_sign_in_rows.clear(apply, user)
    card_rows.clear(apply, user)


def change_password(apply: Apply, command: ChangePassword) -> None:
    require_active_user(apply, command.user)
    credential = CREDENTIALS.get(apply, CredentialKey(command.user))
    if credential is None or credential.changed_ms != command.changed_ms:
        raise Refused("unauthenticated", "the current password is wrong")
    _set_password(apply, command.user, command.password_hash, credential)
    end_all(apply, command.user, but=command.session)
    if apply.level >= Level.VERSION_1_4 and not command.keeps_keys:
        api_keys.clear(apply, command.user)


def reset_password(apply: Apply, command: ResetPassword) -> None:
    account = USERS.get(apply, UserKey(command.user))
    credential = CREDENTIALS.get(apply, CredentialKey(command.user))
    if account is None or credential is None:
        raise Refused("not_found", f"there is no user {command.user}")
    _set_password(apply, command.user, command.password_hash, credential)
    end_all(apply, command.user)


def renew_hash(apply: Apply, command: RenewHash) -> None:
    credential = CREDENTIALS.get(apply, CredentialKey(command.user))
    if credential is not None and credential.changed_ms == command.changed_ms:
        renewed = Credential(command.password_hash, credential.changed_ms)
        CREDENTIALS.put(apply, CredentialKey(command.user), renewed)


def remember_address(apply: Apply, command: RememberAddress) -> None:
    require_active_user(apply, command.user)
    _remember(apply, command.user, command.digest)


def _remember(apply: Apply, user: int, digest: bytes) -> None:
    key = KnownAddressesKey(user)
    known = KNOWN_ADDRESSES.get(apply, key)
    others = [other for other in known.digests if other != digest] if known else []
    digests = (digest, *others)[:KNOWN_ADDRESSES_MAX]
    if known is None or known.digests != digests:
        KNOWN_ADDRESSES.put(apply, key, KnownAddresses(digests))


def describe_session(apply: Apply, command: DescribeSession) -> None:
    require_active_user(apply, command.user)
    _describe(apply, command.user, command.session, Client(command.device, command.digest))


def _describe(apply: Apply, user: int, session: int, client: Client) -> None:
    session_details.change(apply, user, session, device=client.device[: session_details.DEVICE_MAX])
    _remember(apply, user, client.address)


def _set_password(apply: Apply, user: int, password_hash: str, before: Credential) -> None:
    # The time identifies the password, so two changes within a millisecond must still differ.
    changed_ms = max(apply.now, before.changed_ms + 1)
    CREDENTIALS.put(apply, CredentialKey(user), Credential(password_hash, changed_ms))
    address_commands.cancel_replacement(apply, user)
    card_rows.end_card(apply, user)


COMMANDS = {
    OpenSession: open_session,
    RefreshSession: refresh_session,
    EndSession: end_session,
    ChangePassword: change_password,
    ResetPassword: reset_password,
    RenewHash: renew_hash,
    RememberAddress: remember_address,
    DescribeSession: describe_session,
    EndOtherSessions: end_other_sessions,
}

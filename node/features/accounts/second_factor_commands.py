"""What users can sign in with besides their password: an authenticator app, passkeys and recovery codes.

The rows contain no secrets. That of an authenticator app follows from the cluster's secret and a random
number in the row; of recovery codes there are keyed digests, and of passkeys the public keys. Proposers check
codes and signatures. The state machine decides whether they were used before, so that each works once on all
nodes together.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import session_details
from node.social.keys import USER_ROWS
from node.social.media import check_text
from node.social.visibility import require_active_user
from storage.keys import U64, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

CODES_MAX: Final = 10  # recovery codes
PASSKEYS_MAX: Final = 20  # per user; each has about 300 bytes
CREDENTIAL_BYTES_MAX: Final = 2048  # an RSA key and a long id have about 1400
NAME_MAX: Final = 60  # characters
CHALLENGES_MAX: Final = 32  # used ones that have not expired yet


class FactorsKey(Key, kind=0x5C, family=USER_ROWS):
    user: Id


class PasskeyKey(Key, kind=0x5D, family=USER_ROWS):
    user: Id
    passkey: U64


class UsedChallenge(msgspec.Struct, array_like=True, frozen=True):
    challenge: bytes
    until_ms: int  # it is invalid afterwards, and can be forgotten


class Factors(msgspec.Struct, frozen=True, omit_defaults=True):
    """Stored as a map, so that fields can be added."""

    app: bytes = b""  # the secret of the authenticator app follows from this number; empty without an app
    app_step: int = 0  # the time step of the last code that was used
    wrong_due_ms: int = 0  # limits wrong codes of the app (`mail/throttle.py`)
    codes: tuple[bytes, ...] = ()  # digests of the recovery codes that were not used yet
    asks_passkey: bool = False  # after the password, a passkey is a second factor
    challenges: tuple[UsedChallenge, ...] = ()


class Passkey(msgspec.Struct, array_like=True, frozen=True):
    credential: bytes  # id and public key, as WebAuthn's "attested credential data"
    count: int  # the last value of the authenticator's counter; 0 if it has none
    name: str
    made_ms: int
    used_ms: int  # 0: never


FACTORS: Final = Table(FactorsKey, Codec(Factors))
PASSKEYS: Final = Table(PasskeyKey, Codec(Passkey))


class _Command(msgspec.Struct, array_like=True, frozen=True):
    """All are sent after the proposer checked that the user signed in recently. Refused `unauthenticated`."""


class SetApp(_Command, frozen=True, tag=446):
    """Sent after a code of the app was checked, with which the current session counts as signed in with a
    second factor."""

    user: int
    session: int
    app: bytes
    step: int  # of that code
    codes: tuple[bytes, ...] = ()  # digests of new recovery codes; empty: the old ones stay


class RemoveApp(_Command, frozen=True, tag=447):
    user: int


class SetRecoveryCodes(_Command, frozen=True, tag=448):
    """Replaces all codes."""

    user: int
    codes: tuple[bytes, ...]


class AddPasskey(_Command, frozen=True, tag=449):
    """Returns `Added`; if the passkey is known, the existing one. Refused `conflict`, `invalid_field`."""

    user: int
    session: int
    credential: bytes
    count: int
    name: str
    is_verified: bool  # the authenticator checked its user, so the session counts as signed in with it
    challenge: UsedChallenge


class Added(msgspec.Struct, array_like=True, frozen=True):
    passkey: int


class RemovePasskey(_Command, frozen=True, tag=450):
    """Returns None, also if there is no such passkey."""

    user: int
    passkey: int


class AskForPasskey(_Command, frozen=True, tag=451):
    """Whether a passkey is required after the password. Refused `conflict` if there is none."""

    user: int
    is_required: bool


# --- reads ---------------------------------------------------------------------------------------------
def read(rows: Reader, user: int) -> Factors:
    return FACTORS.get(rows, FactorsKey(user)) or Factors()


def passkeys(rows: Reader, user: int) -> dict[int, Passkey]:
    """Return the user's passkeys by id, oldest first."""
    return {key.passkey: passkey for key, passkey in PASSKEYS.scan(rows, user)}


def is_needed(rows: Reader, user: int) -> bool:
    """Return whether the password alone does not suffice to sign in."""
    factors = read(rows, user)
    return bool(factors.app) or factors.asks_passkey


# --- changes -------------------------------------------------------------------------------------------
def put(apply: Apply, user: int, factors: Factors) -> None:
    if factors != Factors():
        FACTORS.put(apply, FactorsKey(user), factors)
    elif FACTORS.has(apply, FactorsKey(user)):
        FACTORS.delete(apply, FactorsKey(user))


def with_challenge(factors: Factors, challenge: UsedChallenge, now: int) -> Factors:
    """Note that a challenge was used. Raises Refused `unauthenticated` if it was used before, and
    `rate_limited`."""
    valid = tuple(used for used in factors.challenges if used.until_ms > now)
    if challenge.until_ms <= now or any(used.challenge == challenge.challenge for used in valid):
        raise Refused("unauthenticated", "this response of a passkey has expired or was used before")
    if len(valid) >= CHALLENGES_MAX:
        raise Refused("rate_limited", "a passkey was used too often: wait some minutes")
    return msgspec.structs.replace(factors, challenges=(*valid, challenge))


def set_app(apply: Apply, command: SetApp) -> None:
    require_active_user(apply, command.user)
    before = read(apply, command.user)
    codes = _checked(command.codes) or before.codes
    after = msgspec.structs.replace(
        before, app=command.app, app_step=command.step, wrong_due_ms=0, codes=codes
    )
    put(apply, command.user, after)
    session_details.change(apply, command.user, command.session, second_factor=True)


def remove_app(apply: Apply, command: RemoveApp) -> None:
    require_active_user(apply, command.user)
    before = read(apply, command.user)
    put(apply, command.user, msgspec.structs.replace(before, app=b"", app_step=0, wrong_due_ms=0))


def set_recovery_codes(apply: Apply, command: SetRecoveryCodes) -> None:
    require_active_user(apply, command.user)
    codes = _checked(command.codes)
    put(apply, command.user, msgspec.structs.replace(read(apply, command.user), codes=codes))


def _checked(codes: tuple[bytes, ...]) -> tuple[bytes, ...]:
    if len(codes) > CODES_MAX:
        raise Refused("invalid_field", f"at most {CODES_MAX} recovery codes")
    return codes


def add_passkey(apply: Apply, command: AddPasskey) -> Added:
    user = command.user
    require_active_user(apply, user)
    check_text("name", command.name, NAME_MAX)
    if len(command.credential) > CREDENTIAL_BYTES_MAX:
        raise Refused("invalid_field", "this passkey is too large")
    known = passkeys(apply, user)
    for id, passkey in known.items():
        if passkey.credential == command.credential:
            return Added(id)
    if len(known) >= PASSKEYS_MAX:
        raise Refused("conflict", f"an account has at most {PASSKEYS_MAX} passkeys: remove one first")
    put(apply, user, with_challenge(read(apply, user), command.challenge, apply.now))
    id = apply.mint()
    PASSKEYS.put(
        apply, PasskeyKey(user, id), Passkey(command.credential, command.count, command.name, apply.now, 0)
    )
    if command.is_verified:
        session_details.change(apply, user, command.session, second_factor=True)
    return Added(id)


def remove_passkey(apply: Apply, command: RemovePasskey) -> None:
    user, key = command.user, PasskeyKey(command.user, command.passkey)
    require_active_user(apply, user)
    if not PASSKEYS.has(apply, key):
        return
    PASSKEYS.delete(apply, key)
    factors = read(apply, user)
    if factors.asks_passkey and not passkeys(apply, user):
        put(apply, user, msgspec.structs.replace(factors, asks_passkey=False))


def ask_for_passkey(apply: Apply, command: AskForPasskey) -> None:
    require_active_user(apply, command.user)
    if command.is_required and not passkeys(apply, command.user):
        raise Refused("conflict", "there is no passkey: add one first")
    factors = msgspec.structs.replace(read(apply, command.user), asks_passkey=command.is_required)
    put(apply, command.user, factors)


def clear(apply: Apply, user: int) -> None:
    """Remove everything but the password."""
    put(apply, user, Factors())
    for passkey in passkeys(apply, user):
        PASSKEYS.delete(apply, PasskeyKey(user, passkey))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    SetApp: set_app,
    RemoveApp: remove_app,
    SetRecoveryCodes: set_recovery_codes,
    AddPasskey: add_passkey,
    RemovePasskey: remove_passkey,
    AskForPasskey: ask_for_passkey,
}

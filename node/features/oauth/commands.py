"""Codes, and the tokens that apps get for them. The rows are in `node/social/api_keys.py`."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import api_keys
from node.social.api_keys import (
    API_KEYS,
    APP,
    APP_CODES,
    KEY_APPS,
    ApiKey,
    AppCode,
    AppCodeKey,
    KeyAppKey,
    Registration,
)
from node.social.keys import ApiKeyKey, SessionKey
from node.social.records import SESSIONS
from node.social.visibility import require_active_user

CODE_MS: Final = 10 * 60_000  # the longest life of a code that RFC 6749 §4.1.2 recommends
CODES_MAX: Final = 10  # of an account; the oldest ends
TOKENS_MAX: Final = 100  # of an account; many apps never revoke theirs, so an old one ends


class GrantCode(msgspec.Struct, array_like=True, frozen=True, tag=1900):
    """Returns None. Refused `unauthenticated`."""

    user: int
    session: int
    digest: bytes
    app: Registration
    redirect_uri: str
    scopes: str
    challenge: str


class RedeemCode(msgspec.Struct, array_like=True, frozen=True, tag=1901):
    """Returns `Issued`. Refused `unauthenticated`, `not_found`, `forbidden`."""

    user: int
    digest: bytes
    app: int
    redirect_uri: str  # may be empty if the app has only one
    challenge: str  # that follows from the app's verifier; empty without one


class Issued(msgspec.Struct, array_like=True, frozen=True):
    key: int
    scopes: str
    at_ms: int


def grant_code(apply: Apply, command: GrantCode) -> None:
    user = command.user
    require_active_user(apply, user)
    if not SESSIONS.has(apply, SessionKey(user, command.session)):
        raise Refused("unauthenticated", "this session has ended")
    codes = list(APP_CODES.scan(apply, user))
    for newer, (key, code) in enumerate(reversed(codes), start=1):
        if code.expires_ms <= apply.now or newer >= CODES_MAX:
            APP_CODES.delete(apply, key)
    code = AppCode(
        command.digest, command.app, command.redirect_uri, command.scopes, command.challenge,
        apply.now + CODE_MS,
    )  # fmt: skip
    APP_CODES.put(apply, AppCodeKey(user, apply.mint()), code)


def redeem_code(apply: Apply, command: RedeemCode) -> Issued:
    user = command.user
    require_active_user(apply, user)
    codes = {code.digest: (key, code) for key, code in APP_CODES.scan(apply, user)}
    key, code = codes.get(command.digest, (None, None))
    if key is None or code is None or code.expires_ms <= apply.now or code.app.id != command.app:
        raise Refused("not_found", "this code has expired, was used, or is for another app; sign in again")
    implied = code.redirect_uri if len(code.app.redirect_uris) == 1 else ""
    if (command.redirect_uri or implied) != code.redirect_uri:
        raise Refused("forbidden", "redirect_uri differs from the one that the code was issued for")
    if command.challenge != code.challenge:
        raise Refused("forbidden", "code_verifier does not match the code_challenge")
    APP_CODES.delete(apply, key)
    _make_room(apply, user, code.app.name)
    token = apply.mint()
    API_KEYS.put(apply, ApiKeyKey(user, token), ApiKey(code.app.name, APP + code.scopes, apply.now))
    KEY_APPS.put(apply, KeyAppKey(user, token), code.app)
    return Issued(token, code.scopes, apply.now)


def _make_room(apply: Apply, user: int, name: str) -> None:
    """End the oldest token at the limit; if possible one of the same app, so that it displaces no others."""
    tokens = api_keys.tokens_of(apply, user)
    if len(tokens) >= TOKENS_MAX:
        api_keys.end(apply, user, (min(tokens, key=lambda key: (tokens[key].name != name, key)),))


COMMANDS: Final[dict[type, Callable[..., Any]]] = {GrantCode: grant_code, RedeemCode: redeem_code}

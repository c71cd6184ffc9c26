"""API keys of accounts, for bots and other programs. The rows contain no secrets
(`node/runtime/api_key_format.py`).

They end with all sessions of an account: when it is suspended or deleted, or when its password is reset. They
also end when the owner changes the password, unless the owner chooses to keep them.

The token of an app (`node/features/oauth/`) is a key whose scope begins with APP, followed by OAuth's scopes.
"""

from collections.abc import Callable, Collection
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import guest_links
from node.social.guest_links import MakeGuestLink
from node.social.keys import USER_ROWS, ApiKeyKey
from node.social.session_details import PUSH_SUBSCRIPTIONS, PushSubscriptionKey
from node.social.visibility import require_active_user
from node.social.webhook_rows import end_with_keys
from storage.keys import U64, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

KEYS_MAX: Final = 20  # of an account; a sign-in of a Kafka client tries them all
NAME_MAX: Final = 60  # characters
TOPICS: Final = "topics"  # the key can only use topics
ALL: Final = "all"  # it can do what a session can, except for changing how the account signs in
SCOPES: Final = (TOPICS, ALL)
APP: Final = "app "
FOLLOW_PARTS: Final = ("follows", "blocks", "mutes")  # which the old scope `follow` reads and writes


class ApiKey(msgspec.Struct, array_like=True, frozen=True):
    name: str
    scope: str  # one of SCOPES, or APP and scopes such as "read write:media"
    made_ms: int


class KeyAppKey(Key, kind=0x25, family=USER_ROWS):
    """The app that a key was issued to."""

    user: Id
    key: U64


class AppCodeKey(Key, kind=0x26, family=USER_ROWS):
    user: Id
    number: U64


class Registration(msgspec.Struct, array_like=True, frozen=True):
    """What an app says about itself."""

    id: int  # random
    name: str
    website: str
    redirect_uris: tuple[str, ...]
    scopes: str  # the most that it may ask for; empty if it named none


class AppCode(msgspec.Struct, array_like=True, frozen=True):
    """A consent that the app has not yet exchanged for a token."""

    digest: bytes  # of the code
    app: Registration
    redirect_uri: str
    scopes: str
    challenge: str  # of PKCE, or empty
    expires_ms: int


API_KEYS: Final = Table(ApiKeyKey, Codec(ApiKey))
KEY_APPS: Final = Table(KeyAppKey, Codec(Registration))
APP_CODES: Final = Table(AppCodeKey, Codec(AppCode))


class MakeApiKey(msgspec.Struct, array_like=True, frozen=True, tag=955):
    """Returns `Made`. Refused `unauthenticated`, `invalid_field`, `conflict`."""

    user: int
    name: str
    scope: str


class Made(msgspec.Struct, array_like=True, frozen=True):
    key: int
    at_ms: int


class DeleteApiKey(msgspec.Struct, array_like=True, frozen=True, tag=956):
    """Refused `unauthenticated`, `not_found`."""

    user: int
    key: int


class MakeGuestLinkWithKey(msgspec.Struct, array_like=True, frozen=True, tag=1250):
    """Executes the command for an API key; the link ends with the key. Refused `unauthenticated`, and as the
    command."""

    key: int
    command: MakeGuestLink


def covers(granted: Collection[str], scope: str) -> bool:
    """Return whether the granted scopes include a scope."""
    whole, _, part = scope.partition(":")
    return scope in granted or whole in granted or (part in FOLLOW_PARTS and "follow" in granted)


def keys_of(rows: Reader, user: int) -> dict[int, ApiKey]:
    """Return an account's keys by id, the oldest first, without the tokens of apps."""
    return {key.key: row for key, row in API_KEYS.scan(rows, user) if not row.scope.startswith(APP)}


def tokens_of(rows: Reader, user: int) -> dict[int, ApiKey]:
    """Return the tokens of an account's apps by id, the oldest first."""
    return {key.key: row for key, row in API_KEYS.scan(rows, user) if row.scope.startswith(APP)}


def all_ids(rows: Reader, user: int) -> tuple[int, ...]:
    """Return the ids of an account's keys and tokens."""
    return tuple(key.key for key, _ in API_KEYS.scan(rows, user))


def make_api_key(apply: Apply, command: MakeApiKey) -> Made:
    require_active_user(apply, command.user)
    if not 1 <= len(command.name) <= NAME_MAX:
        raise Refused("invalid_field", f"name: want 1 to {NAME_MAX} characters")
    if command.scope not in SCOPES:
        raise Refused("invalid_field", f"scope: want one of {', '.join(SCOPES)}")
    if len(keys_of(apply, command.user)) >= KEYS_MAX:
        raise Refused("conflict", f"an account has at most {KEYS_MAX} API keys: delete one first")
    key = apply.mint()
    API_KEYS.put(apply, ApiKeyKey(command.user, key), ApiKey(command.name, command.scope, apply.now))
    return Made(key, apply.now)


def delete_api_key(apply: Apply, command: DeleteApiKey) -> None:
    require_active_user(apply, command.user)
    key = ApiKeyKey(command.user, command.key)
    if not API_KEYS.has(apply, key):
        raise Refused("not_found", f"there is no API key {command.key}")
    end(apply, command.user, (command.key,))


def make_guest_link_with_key(apply: Apply, with_key: MakeGuestLinkWithKey) -> int:
    if not API_KEYS.has(apply, ApiKeyKey(with_key.command.user, with_key.key)):
        raise Refused("unauthenticated", "this API key has ended")
    return guest_links.make_guest_link(apply, with_key.command, with_key.key)


def clear(apply: Apply, user: int) -> None:
    end(apply, user, all_ids(apply, user))
    for code, _ in list(APP_CODES.scan(apply, user)):
        APP_CODES.delete(apply, code)


def end(apply: Apply, user: int, keys: tuple[int, ...]) -> None:
    """Delete keys or tokens, with all that lasts only as long as they do."""
    for key in keys:
        API_KEYS.delete(apply, ApiKeyKey(user, key))
        if PUSH_SUBSCRIPTIONS.has(apply, device := PushSubscriptionKey(apply.partition, user, key)):
            PUSH_SUBSCRIPTIONS.delete(apply, device)
        if KEY_APPS.has(apply, KeyAppKey(user, key)):
            KEY_APPS.delete(apply, KeyAppKey(user, key))
    end_with_keys(apply, user, keys)
    guest_links.end_with_keys(apply, user, keys)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    MakeApiKey: make_api_key,
    DeleteApiKey: delete_api_key,
    MakeGuestLinkWithKey: make_guest_link_with_key,
}

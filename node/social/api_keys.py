"""API keys of accounts, for bots and other programs. The rows contain no secrets
(`node/runtime/api_key_format.py`).

They end with all sessions of an account: when it is suspended or deleted, or when its password is reset. They
stay when the owner changes the password.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import guest_links
from node.social.guest_links import MakeGuestLink
from node.social.keys import USER_ROWS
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


class ApiKeyKey(Key, kind=0x48, family=USER_ROWS):
    user: Id
    key: U64


class ApiKey(msgspec.Struct, array_like=True, frozen=True):
    name: str
    scope: str  # one of SCOPES
    made_ms: int


API_KEYS: Final = Table(ApiKeyKey, Codec(ApiKey))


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


def keys_of(rows: Reader, user: int) -> dict[int, ApiKey]:
    """Return an account's keys by id, the oldest first."""
    return {key.key: row for key, row in API_KEYS.scan(rows, user)}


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
    API_KEYS.delete(apply, key)
    end_with_keys(apply, command.user, (command.key,))
    guest_links.end_with_keys(apply, command.user, (command.key,))


def make_guest_link_with_key(apply: Apply, with_key: MakeGuestLinkWithKey) -> int:
    if not API_KEYS.has(apply, ApiKeyKey(with_key.command.user, with_key.key)):
        raise Refused("unauthenticated", "this API key has ended")
    return guest_links.make_guest_link(apply, with_key.command, with_key.key)


def clear(apply: Apply, user: int) -> None:
    keys = tuple(keys_of(apply, user))
    for key in keys:
        API_KEYS.delete(apply, ApiKeyKey(user, key))
    end_with_keys(apply, user, keys)
    guest_links.end_with_keys(apply, user, keys)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    MakeApiKey: make_api_key,
    DeleteApiKey: delete_api_key,
    MakeGuestLinkWithKey: make_guest_link_with_key,
}

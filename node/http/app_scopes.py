"""What the token of an app opens. A route of our own API is closed to apps unless this module names it."""

import re
from functools import cache
from typing import Final

from node.http.routes import Route
from node.runtime.problems import Problem
from node.social.api_keys import APP, covers
from node.social.people import Signed

ANY: Final = "any"  # as the scope of a route: every token suffices
_WHOLE: Final = ""  # in place of a part: only `read` or `write` as a whole suffice
# By the tag of a route: the part of the scope, and exceptions by a pattern in the path. None: closed.
_PARTS: Final[dict[str, tuple[str, dict[str, str | None]]]] = {
    "accounts": ("accounts", {"/invitations": None}),
    "albums": ("statuses", {}),
    "announcements": ("accounts", {}),
    "atom": ("statuses", {}),
    "booking": (_WHOLE, {}),
    "community": ("statuses", {}),
    "contests": (_WHOLE, {}),
    "early_videos": ("statuses", {}),
    "events": (_WHOLE, {}),
    "explore": ("statuses", {"/order$": "accounts"}),
    "follows": ("follows", {"/blocks?$": "blocks", "/mutes?$": "mutes"}),
    "groups": (_WHOLE, {"/admin/": None}),
    "media": ("media", {"^/media/": "statuses"}),
    "messages": ("conversations", {"/settings/": "accounts", "/messages": "statuses"}),
    "notifications": ("notifications", {"/push": None}),
    "posts": ("statuses", {"/like$": "favourites", "/tag-settings$": "accounts"}),
    "reports": ("reports", {"/decisions": None}),
    "saved posts": ("bookmarks", {}),
    "search": ("search", {}),
    "site": ("accounts", {"/accepted$": None}),
    "stories": ("statuses", {}),
    "tags": ("statuses", {"/follow$": "follows"}),
    "videos": ("statuses", {}),
}
# OAuth has no scopes for reading these parts.
_READ_WITH: Final = {"media": "read:statuses write:media", "conversations": "read:statuses"}


def allows(signed: Signed, scopes: str) -> bool:
    """Return whether the sender has one of these scopes. Sessions and API keys have all."""
    if not signed.is_app or scopes == ANY:
        return True
    granted = signed.key_scope.removeprefix(APP).split()
    return any(covers(granted, scope) for scope in scopes.split())


def check_app(route: Route, signed: Signed) -> None:
    """Raises Problem forbidden unless the app's token has a scope for the route."""
    scopes = route.scope or _scopes_of(route.tag, route.method, route.path)
    if not scopes:
        raise Problem("forbidden", "apps cannot do this; use the web app or an API key")
    if not allows(signed, scopes):
        needed = " or ".join(scopes.split())
        raise Problem("forbidden", f"this action is outside the authorized scopes: it needs {needed}")


@cache  # bounded by the number of routes
def _scopes_of(tag: str, method: str, path: str) -> str:
    """Return the scopes of which a route needs one; empty if it is closed to apps."""
    whole = "read" if method == "GET" else "write"
    if path.startswith("/api/"):
        return whole
    if tag not in _PARTS:
        return ""
    usual, exceptions = _PARTS[tag]
    part = next((part for pattern, part in exceptions.items() if re.search(pattern, path)), usual)
    if part is None:
        return ""
    if whole == "read" and part in _READ_WITH:
        return _READ_WITH[part]
    return f"{whole}:{part}" if part else whole

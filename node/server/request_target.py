"""The forms of a request target (RFC 9112 §3.2).

Clients usually send a path. Clients that use the node like a proxy send an absolute URL, whose host has
precedence over `Host`. `OPTIONS *` refers to the whole server.

Some networks only let GET and POST pass. Clients then send a POST that names the real method in a header.
"""

import re
from typing import Any, Final
from urllib.parse import unquote

SERVER: Final = "*"
ABSOLUTE: Final = re.compile(
    rb"https?://((?:\[[0-9a-f:.]+\]|[a-z0-9._~%-]+)(?::[0-9]*)?)(/.*)?", re.IGNORECASE | re.DOTALL
)
# Methods for which a POST may stand: of writes, so that the checks against forged requests are the same.
OVERRIDE: Final = b"x-http-method-override"
OVERRIDING: Final = {b"PATCH": "PATCH", b"DELETE": "DELETE", b"PUT": "PUT"}


def in_origin_form(scope: Any) -> Any:
    """Return the ASGI scope with a path that begins with a slash or is `*`; None if the target is not
    valid."""
    if scope["path"][:1] == "/" or (scope["path"] == SERVER and scope["method"] == "OPTIONS"):
        return scope
    absolute = ABSOLUTE.fullmatch(scope["raw_path"])
    if absolute is None or scope["method"] == "CONNECT":
        return None
    raw_path = absolute[2] or b"/"
    headers = [line for line in scope["headers"] if line[0] != b"host"]
    return {
        **scope,
        "path": unquote(raw_path.decode("ascii")),
        "raw_path": raw_path,
        "headers": [(b"host", absolute[1]), *headers],
    }


def overridden_method(scope: Any) -> str | None:
    """Return the method that a POST stands for; None if it is an ordinary request."""
    if scope["method"] != "POST":
        return None
    named = next((value for name, value in scope["headers"] if name == OVERRIDE), b"")
    return OVERRIDING.get(named.strip().upper())

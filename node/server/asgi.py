"""Builds the ASGI scope of a request, for HTTP/1.1 and HTTP/2."""

from collections.abc import Awaitable, Callable
from math import inf
from typing import Any, Final
from urllib.parse import unquote

import msgspec

from node.runtime.settings import Http
from node.server.http1_parser import RequestHead

END_TURN: Final = "end_turn"  # in the scope of a request: a function that lets others run meanwhile
IS_PACED: Final = "is_paced"  # in the scope: as in `Ends`
PROBLEM: Final = "problem"  # in a message of a body: why the rest will not come

App = Callable[[Any, Any, Any], Awaitable[None]]


class Ends(msgspec.Struct, frozen=True):
    """Both ends of a connection, as ASGI describes them."""

    scheme: str
    client: tuple[str, int]
    server: tuple[str, int]
    is_paced: bool = False  # the connection of HTTP/2 enforces the minimum rates, also for relayed requests


def without_body_timeout(http: Http) -> Http:
    """Return the settings for the routes of a connection that `is_paced`."""
    return msgspec.structs.replace(http, body_stall_s=inf)


def scope_of(head: RequestHead, ends: Ends, end_turn: Callable[[], None]) -> dict[str, Any]:
    path, _, query = head.target.partition(b"?")
    return {
        "type": "http",
        "asgi": {"version": "3.0", "spec_version": "2.1"},
        "http_version": head.version,
        "method": head.method.decode("ascii"),
        "scheme": ends.scheme,
        "path": unquote(path.decode("ascii")),
        "raw_path": path,
        "query_string": query,
        "root_path": "",
        "headers": head.headers,
        "client": ends.client,
        "server": ends.server,
        END_TURN: end_turn,
        IS_PACED: ends.is_paced,
        "state": {},
        "extensions": {},
    }

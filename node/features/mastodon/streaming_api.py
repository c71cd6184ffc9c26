"""Streams of events, over a WebSocket or as server-sent events."""

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from node.features.live_events.service import STREAM_HEADERS, LiveEvents
from node.features.mastodon.rendering import base_of
from node.features.mastodon.routes import MastodonRoutes
from node.features.mastodon.streams import AppStreams, channel_of
from node.http.app_scopes import ANY
from node.http.request import Request, Response
from node.http.request_checks import RequestChecks
from node.http.routes import Route
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.server import websockets
from node.server.event_streams import EventBody, EventStream
from node.social.people import Signed
from node.web.shell import Web

routes = MastodonRoutes()

PATH: Final = "/api/v1/streaming"
SIGNED_IN: Final = Route("GET", PATH, "The checks of a stream", routes.tag, "stream", scope=ANY)
# The handlers check the token themselves, because browsers cannot send it in the usual header.
UNCHECKED: Final[dict[str, Any]] = {"sign_in": "ignored", "limit": "none"}
STREAM: Final[dict[str, Any]] = {**UNCHECKED, "answers": {websockets.SWITCHING: None}}


class _Source:
    """Connects the response of one request to the streams."""

    def __init__(self, begin: Callable[[EventStream], object]) -> None:
        self._begin = begin

    def begin(self, stream: EventStream, last_id: str) -> None:
        self._begin(stream)


@routes.add("GET", f"{PATH}/health", "Whether the site has streams", **UNCHECKED)
def streaming_health() -> Response:
    return Response(200, b"OK", [("Content-Type", "text/plain")])


@routes.add("GET", PATH, "Streams over a WebSocket", allows_slash=False, **STREAM)
@routes.add("GET", f"{PATH}/", "Streams over a WebSocket", allows_slash=False, **STREAM)
async def open_streams(node: Node, request: Request) -> Response:
    return await _open(node, request, request.query.get("stream", ""))


@routes.add("GET", f"{PATH}/<name>", "A stream", **STREAM)
async def open_stream(node: Node, request: Request, name: str) -> Response:
    return await _open(node, request, name)


@routes.add("GET", f"{PATH}/<name>/<part>", "A stream", **STREAM)
async def open_stream_part(node: Node, request: Request, name: str, part: str) -> Response:
    return await _open(node, request, f"{name}:{part}")


async def _open(node: Node, request: Request, name: str) -> Response:
    signed, live = await _sign_in(node, request), node.get(LiveEvents)
    if not (name or request.is_socket):
        raise Problem("invalid_field", f"open a WebSocket, or name a stream, such as {PATH}/user")
    channel = channel_of(signed, name, request.query.get("tag", "")) if name else None
    if request.method == "HEAD":
        return Response(200, b"", [*STREAM_HEADERS])
    await live.opened()
    live.require_room(signed.user)
    begin = partial(
        node.get(AppStreams).begin, signed, base_of(node, request), channel, is_socket=request.is_socket
    )
    if request.is_socket:
        return websockets.accept(request, websockets.SocketBody(begin))
    body = EventBody(_Source(begin), signed.user, signed.session, "")
    return Response(200, body, [*STREAM_HEADERS])


async def _sign_in(node: Node, request: Request) -> Signed:
    """Run the usual checks with the token from the header, the query or the WebSocket's protocol."""
    token = request.query.get("access_token") or websockets.offered_protocol(request)
    authorization = request.header("authorization") or ""
    if not authorization.lower().startswith("bearer "):
        authorization = f"Bearer {token}"
    headers = [line for line in request.headers if line[0] not in (b"authorization", b"cookie")]
    checked = Request(
        headers=[*headers, (b"authorization", authorization.encode())], peer=request.peer, http=request.http
    )
    await RequestChecks(node, node.get(Web).cookies).check(SIGNED_IN, checked)
    return checked.session

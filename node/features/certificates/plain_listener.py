"""The listener for plain HTTP next to one for HTTPS: answers the CA's challenges, and redirects all else."""

from functools import partial
from typing import Any, Final
from urllib.parse import quote

import trio
from msgspec.structs import replace

from cluster.replication.waiters import Postponed
from node.features.certificates.keeper import Keeper
from node.runtime.listeners import PLAIN_CONNECTIONS_MAX
from node.runtime.node import Node
from node.runtime.supervision import supervised
from node.server.server import Address, Server

CHALLENGES: Final = "/.well-known/acme-challenge/"
CONNECTIONS_PER_ADDRESS_MAX: Final = 32  # so that one client cannot keep the CA out
IDLE_S: Final = 2.0
NOT_YET: Final = "This site has no certificate yet. If you run it, `heliograph doctor` says why.\n"


async def run_plain_listener(
    node: Node, stop: trio.Event, *, task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED
) -> None:
    """Serve until `stop` is set, and keep the certificate current meanwhile. Raises CannotListen."""
    http, keeper = node.settings.http, node.get(Keeper)
    origin = http.public_url.rstrip("/").removesuffix(http.path)

    async def respond(scope: Any) -> tuple[int, str, str]:
        if scope["path"].startswith(CHALLENGES):
            try:
                answer = await keeper.challenge(scope["path"].removeprefix(CHALLENGES))
            except Postponed as error:
                return 503, str(error), ""
            return (200, answer, "") if answer else (404, "There is no such challenge.\n", "")
        if keeper.validity is None:
            return 503, NOT_YET, ""
        target = scope["raw_path"] + (b"?" + scope["query_string"] if scope["query_string"] else b"")
        return 308, "", origin + (quote(target, safe="/%?&=+:@!$'()*,;") if target[:1] == b"/" else "/")

    async def app(scope: Any, _receive: Any, send: Any) -> None:
        if scope["type"] != "http":
            await send({"type": "websocket.close"})
            return
        status, text, location = await respond(scope)
        body = text.encode()
        headers = [(b"content-type", b"text/plain"), (b"content-length", b"%d" % len(body))]
        headers.append((b"location", location.encode()) if location else (b"cache-control", b"no-store"))
        await send({"type": "http.response.start", "status": status, "headers": headers})
        await send({"type": "http.response.body", "body": body})

    limits = replace(
        http, connections_max=PLAIN_CONNECTIONS_MAX, event_streams_max=1, idle_s=IDLE_S,
        connections_per_address_max=CONNECTIONS_PER_ADDRESS_MAX,
    )  # fmt: skip
    server = Server(app, limits)
    async with trio.open_nursery() as nursery:
        port = node.settings.acme.http_port
        address = await nursery.start(partial(server.run, host=http.host, port=port, shutdown=stop))
        task_status.started(address)
        async with trio.open_nursery() as keeping:
            keeping.start_soon(supervised, keeper.run)
            await stop.wait()
            keeping.cancel_scope.cancel()

"""Simulates many servers of the fediverse: each is a port on loopback that accepts activities, or hangs.

The first port answers every connection with the JSON of `Inboxes`.
"""

import resource
import sys
from contextlib import suppress
from functools import partial

import msgspec
import trio

from bench.servers.server_process import report_port, wait_for_end_of_input


class InboxesConfig(msgspec.Struct, frozen=True):
    healthy: int
    hanging: int


class Inboxes(msgspec.Struct):
    ports: list[int] = []  # the hanging ones first
    reached: set[int] = set()  # healthy ones that have got a `Create`


async def _receive(inboxes: Inboxes, port: int, hangs: bool, stream: trio.SocketStream) -> None:
    data = b""
    with suppress(trio.BrokenResourceError):
        async for chunk in stream:
            data += chunk
            head, _, body = data.partition(b"\r\n\r\n")
            if not body or len(body) < int(head.lower().partition(b"content-length:")[2].split()[0]):
                continue
            data = b""
            if b'"type":"Create"' in body:
                if hangs:
                    continue
                inboxes.reached.add(port)
            await stream.send_all(b"HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n")


async def _report(inboxes: Inboxes, stream: trio.SocketStream) -> None:
    await stream.send_all(msgspec.json.encode(inboxes))


async def _serve(config: InboxesConfig) -> None:
    inboxes = Inboxes()
    async with trio.open_nursery() as nursery:
        for number in range(config.hanging + config.healthy):
            listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
            inboxes.ports.append(port := listeners[0].socket.getsockname()[1])
            receive = partial(_receive, inboxes, port, number < config.hanging)
            nursery.start_soon(trio.serve_listeners, receive, listeners)
        listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
        nursery.start_soon(trio.serve_listeners, partial(_report, inboxes), listeners)
        report_port(listeners[0].socket.getsockname()[1])
        await wait_for_end_of_input()
        nursery.cancel_scope.cancel()


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    trio.run(_serve, msgspec.json.decode(sys.argv[1], type=InboxesConfig))

"""Streams without a task: what happens to clients that are slow, and to those that leave."""

import socket

import trio

from node.server.client_socket import ClientSocket
from node.server.event_streams import SLOW, WAITING_BYTES_MAX, HeldStream
from node.server.outlets import SocketOutlet
from node.server.socket_watch import SocketWatch

BLOCK = b"event: like\ndata: " + b"x" * 1000 + b"\n\n"


def held(nursery):
    watch = SocketWatch()
    nursery.start_soon(watch.run)
    client, server = socket.socketpair()
    stream = HeldStream(1, 1, SocketOutlet(ClientSocket(server), watch))
    reasons = []
    stream.on_end = lambda _, reason: reasons.append(reason)
    return client, stream, reasons


async def test_a_client_that_reads_later_gets_everything(nursery):
    client, stream, reasons = held(nursery)
    count = 0
    while stream._outlet.waiting_bytes < WAITING_BYTES_MAX / 2:
        stream.write(BLOCK)
        count += 1
    got = b""
    while len(got) < count * len(BLOCK):
        got += await trio.to_thread.run_sync(client.recv, 65536)
    assert got == BLOCK * count and reasons == []
    client.close()
    await trio.testing.wait_all_tasks_blocked(0.01)
    assert reasons == [""] and not stream.is_open


async def test_a_client_that_does_not_read_is_disconnected(nursery):
    client, stream, reasons = held(nursery)
    while stream.is_open:
        stream.write(BLOCK)
    stream.write(BLOCK)
    assert reasons == [SLOW]
    client.close()

"""The proxy causes exactly the faults that it should, because the chaos tests rely on it."""

import os

import pytest
import trio

from tests.chaos.proxy import LinkProxy


async def wired(nursery):
    """Connect node 1, this process, to node 2, which returns all data. Return the proxy and the port for
    connections."""
    proxy = LinkProxy(lambda: {1: os.getpid(), 2: None})

    async def echo(stream):
        async for piece in stream:
            await stream.send_all(piece)

    (far,) = await trio.open_tcp_listeners(0, host="127.0.0.1")
    (near,) = await trio.open_tcp_listeners(0, host="127.0.0.1")
    nursery.start_soon(trio.serve_listeners, echo, [far])
    nursery.start_soon(proxy.serve, near, 2, far.socket.getsockname()[1])
    return proxy, near.socket.getsockname()[1]


async def receive(stream, within_s):
    with trio.move_on_after(within_s):
        return await stream.receive_some(100)
    return None


@pytest.mark.parametrize("pair", [(1, 2), (2, 1)])
async def test_data_blocked_in_one_direction_is_delivered_later(pair):
    async with trio.open_nursery() as nursery:
        proxy, port = await wired(nursery)
        stream = await trio.open_tcp_stream("127.0.0.1", port)
        await stream.send_all(b"one")
        assert await receive(stream, 5) == b"one"
        proxy.hold(pair)
        await stream.send_all(b"two")
        assert await receive(stream, 0.1) is None
        proxy.heal()
        assert await receive(stream, 5) == b"two"
        nursery.cancel_scope.cancel()


async def test_data_keeps_its_order_when_a_delay_ends_and_buffers_are_full(nursery):
    proxy, port = await wired(nursery)
    stream = await trio.open_tcp_stream("127.0.0.1", port)
    data, received = os.urandom(16 << 20), bytearray()
    proxy.delay(0.05, (1, 2))
    nursery.start_soon(stream.send_all, data)
    while len(received) < len(data):
        received += await stream.receive_some(16 << 10)
        proxy.heal()
    assert received == data


async def test_a_cut_closes_connections_and_refuses_new_ones(nursery):
    proxy, port = await wired(nursery)
    stream = await trio.open_tcp_stream("127.0.0.1", port)
    await stream.send_all(b"one")
    assert await receive(stream, 5) == b"one"
    proxy.cut((2, 1))
    assert await receive(stream, 5) == b""
    again = await trio.open_tcp_stream("127.0.0.1", port)
    assert await receive(again, 5) == b"" and proxy.refused == 1
    proxy.heal()
    healed = await trio.open_tcp_stream("127.0.0.1", port)
    await healed.send_all(b"two")
    assert await receive(healed, 5) == b"two"


async def test_a_delay_applies_to_each_direction(nursery):
    proxy, port = await wired(nursery)
    proxy.delay(0.05, (1, 2), (2, 1))
    stream = await trio.open_tcp_stream("127.0.0.1", port)
    began = trio.current_time()
    await stream.send_all(b"one")
    assert await receive(stream, 5) == b"one"
    assert trio.current_time() - began >= 0.1


async def test_connections_of_unknown_processes_are_refused():
    async with trio.open_nursery() as nursery:
        proxy, port = await wired(nursery)
        proxy.pid_of = lambda: {1: None, 2: None}
        stream = await trio.open_tcp_stream("127.0.0.1", port)
        assert await receive(stream, 5) == b"" and proxy.refused == 1
        nursery.cancel_scope.cancel()

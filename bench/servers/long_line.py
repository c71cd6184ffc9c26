"""A proxy on loopback that delays all bytes, like a line between two regions."""

import contextlib
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from functools import partial
from typing import Final

import trio

PIECE_BYTES: Final = 64 << 10
PIECES_MAX: Final = 256  # on the line in one direction; then the sender waits


@contextlib.contextmanager
def long_line(port: int, one_way_s: float, own_port: int = 0) -> Iterator[int]:
    """Yield a port whose connections are passed on to `port`: `own_port`, or any free one. Raises OSError if
    it is in use."""
    started: Future[tuple[int, trio.lowlevel.TrioToken, trio.CancelScope]] = Future()

    async def serve() -> None:
        try:
            listeners = await trio.open_tcp_listeners(own_port, host="127.0.0.1")
        except OSError as error:
            started.set_exception(error)
            return
        with trio.CancelScope() as scope:
            own = listeners[0].socket.getsockname()[1]
            started.set_result((own, trio.lowlevel.current_trio_token(), scope))
            await trio.serve_listeners(partial(_connect, port, one_way_s), listeners)

    thread = threading.Thread(target=trio.run, args=(serve,))
    thread.start()
    own, token, scope = started.result(timeout=10)
    try:
        yield own
    finally:
        token.run_sync_soon(scope.cancel)
        thread.join()


async def _connect(port: int, one_way_s: float, near: trio.SocketStream) -> None:
    async def carry(source: trio.SocketStream, sink: trio.SocketStream) -> None:
        sender, receiver = trio.open_memory_channel[tuple[float, bytes]](PIECES_MAX)

        async def receive() -> None:
            async with sender:
                while piece := await source.receive_some(PIECE_BYTES):
                    await sender.send((trio.current_time() + one_way_s, piece))

        nursery.start_soon(receive)
        async for due, piece in receiver:
            await trio.sleep_until(due)
            await sink.send_all(piece)
        nursery.cancel_scope.cancel()

    try:
        async with await trio.open_tcp_stream("127.0.0.1", port) as far, trio.open_nursery() as nursery:
            nursery.start_soon(carry, near, far)
            nursery.start_soon(carry, far, near)
    except* (OSError, trio.BrokenResourceError):
        pass  # a node has stopped, and its peer sees the connection close

"""Messages between two processes, each with at most one open file, over a Unix socket that keeps their
order and limits."""

import os
import socket
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

import msgspec
import trio

MESSAGE_BYTES_MAX: Final = 128 * 1024
# Limits of what waits for the other process; at either of them `is_full` is true.
QUEUE_MAX: Final = 1024  # messages
QUEUE_BYTES_MAX: Final = 4 * 1024 * 1024
RECEIVED_AT_ONCE_MAX: Final = 64  # before other tasks run


class TooLarge(Exception):
    """A message has more than MESSAGE_BYTES_MAX bytes."""


class Channel[Incoming]:
    """One end. `take` gets each message, and the descriptor that came with it or -1."""

    def __init__(self, sock: socket.socket, kinds: Any, take: Callable[[Incoming, int], None]) -> None:
        sock.setblocking(False)
        self._socket = sock
        self._take = take
        self._decoder = msgspec.msgpack.Decoder(kinds)
        self._encoder = msgspec.msgpack.Encoder()
        self._waiting: deque[tuple[bytes, int]] = deque()
        self._waiting_bytes = 0
        self._is_blocked = trio.Event()
        self._has_ended = False

    @property
    def is_full(self) -> bool:
        """Whether the other process does not keep up. Then send only what cannot be left out."""
        return len(self._waiting) >= QUEUE_MAX or self._waiting_bytes >= QUEUE_BYTES_MAX

    def send(self, message: Any, descriptor: int = -1) -> None:
        """Send a message after all earlier ones, without waiting. Takes over the descriptor. Raises
        TooLarge."""
        data = self._encoder.encode(message)
        if len(data) > MESSAGE_BYTES_MAX:
            raise TooLarge(f"{type(message).__name__} has {len(data)} bytes")
        self._waiting.append((data, descriptor))
        self._waiting_bytes += len(data)
        if len(self._waiting) == 1:
            self._send_waiting()

    def _send_waiting(self) -> None:
        while self._waiting:
            data, descriptor = self._waiting[0]
            try:
                if not self._has_ended:
                    if descriptor >= 0:
                        socket.send_fds(self._socket, [data], [descriptor])
                    else:
                        self._socket.send(data)
            except BlockingIOError:
                self._is_blocked.set()
                return
            except OSError:  # the other process has ended, or will miss this message
                self._has_ended = True
                with suppress(OSError):
                    self._socket.shutdown(socket.SHUT_RDWR)  # then `run` returns in both processes
            self._waiting.popleft()
            self._waiting_bytes -= len(data)
            if descriptor >= 0:
                os.close(descriptor)

    def receive_waiting(self) -> bool:
        """Process the messages that have arrived. Returns False if the other process has ended, or cannot be
        understood."""
        for _ in range(RECEIVED_AT_ONCE_MAX):
            try:
                data, descriptors, _, _ = socket.recv_fds(self._socket, MESSAGE_BYTES_MAX, 1)
            except BlockingIOError:
                return True
            except OSError:
                return False
            if not data:
                return False
            try:
                message = self._decoder.decode(data)
            except msgspec.DecodeError:  # from another version, which was installed while this process ran
                return False
            self._take(message, descriptors[0] if descriptors else -1)
        return True

    async def run(self) -> None:
        """Send and receive until the other process ends."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._unblock)
            while self.receive_waiting():
                await trio.lowlevel.wait_readable(self._socket)
            nursery.cancel_scope.cancel()

    async def _unblock(self) -> None:
        while True:
            await self._is_blocked.wait()
            await trio.lowlevel.wait_writable(self._socket)
            self._is_blocked = trio.Event()
            self._send_waiting()

    def close(self) -> None:
        """Close the socket, and the descriptors that were not sent."""
        self._has_ended = True
        self._send_waiting()
        self._socket.close()

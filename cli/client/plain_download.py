"""Downloads large files with Python's own HTTP client, which takes a quarter of the processor time of httpx.

On Linux, and without TLS, the kernel moves the bytes from the connection to the file, so that they never pass
through the memory of this process.
"""

import fcntl
import http.client
import os
import select
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from io import FileIO
from typing import Final
from urllib.parse import urlsplit
from urllib.request import getproxies

from cli.client.output import UNREACHABLE, Failure
from cli.client.trust import trusted_authorities

PIPE_BYTES: Final = 1 << 20  # the largest pipe that Linux allows by default


class PlainResponse:
    """A response with the attributes of one of httpx that downloads use. Raises Failure if the connection
    breaks."""

    def __init__(self, base: str, connection: http.client.HTTPConnection, path: str, headers: dict[str, str]):
        self._base = base
        self._timeout_s = connection.timeout or 0.0
        with self._connection_errors():
            connection.request("GET", path, headers=headers)
            self._response = connection.getresponse()
        self.status_code = self._response.status
        self.headers = self._response.headers
        self.content = b""
        is_plain = not isinstance(connection, http.client.HTTPSConnection)
        self.can_splice = hasattr(os, "splice") and is_plain and self._response.length is not None

    def read(self) -> bytes:
        with self._connection_errors():
            self.content = self._response.read()
        return self.content

    def iter_bytes(self, size: int) -> Iterator[memoryview]:
        """Yield the body in blocks of up to `size` bytes. Each is valid until the next one is read."""
        buffer = memoryview(bytearray(size))
        while True:
            with self._connection_errors():
                count = self._response.readinto(buffer)
            if not count:
                return
            yield buffer[:count]

    def splice_to(self, file: FileIO) -> Iterator[int]:
        """Write the body to a file, at its position. Yields the size of each piece."""
        response = self._response
        source, target = response.fileno(), file.fileno()
        with self._connection_errors():
            buffered = len(response.peek())  # it arrived with the headers
            first = response.read(buffered)
        yield file.write(first)
        left = response.length or 0
        output, pipe = os.pipe()
        try:
            with suppress(OSError):  # a smaller one works, too
                fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
            arrived = select.poll()
            arrived.register(source, select.POLLIN)
            while left:
                with self._connection_errors():
                    if not arrived.poll(1000 * self._timeout_s):
                        raise TimeoutError("timed out")
                    count = os.splice(source, pipe, min(left, PIPE_BYTES))
                if not count:
                    return
                moved = 0
                while moved < count:
                    moved += os.splice(output, target, count - moved)
                left -= count
                yield count
        finally:
            os.close(output)
            os.close(pipe)

    @contextmanager
    def _connection_errors(self) -> Iterator[None]:
        try:
            yield
        except (OSError, http.client.HTTPException) as error:
            reason = str(error) or type(error).__name__
            raise Failure(f"no answer from {self._base}: {reason}", UNREACHABLE) from None


def has_proxy() -> bool:
    """Return whether the environment names a proxy, which only httpx uses."""
    return bool(getproxies())


@contextmanager
def downloading(base: str, path: str, headers: dict[str, str], timeout_s: float) -> Iterator[PlainResponse]:
    """Request a file of the node at `base`."""
    url = urlsplit(base)
    connection: http.client.HTTPConnection
    if url.scheme == "https":
        context = trusted_authorities()
        connection = http.client.HTTPSConnection(url.netloc, timeout=timeout_s, context=context)
    else:
        connection = http.client.HTTPConnection(url.netloc, timeout=timeout_s)
    try:
        yield PlainResponse(base, connection, url.path.rstrip("/") + path, headers)
    finally:
        connection.close()

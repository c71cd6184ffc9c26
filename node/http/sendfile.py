"""Sends files with sendfile(2), directly from the kernel's page cache to the client's socket.

Most requests are for photos, so their bytes should not pass through the memory of this process. That works
for HTTP/1.1 without TLS; other connections read the file in pieces.
"""

import errno
import os
import socket
from io import FileIO

import trio

from storage.shared_files import SharedFile

SEND_BYTES = 1024 * 1024  # per call; takes about 0.2 ms of the event loop
READ_BYTES = 256 * 1024  # per read: 1.15 GB/s, while reads of 8 KiB reached 40 MB/s
PROBE_BYTES = 64 * 1024  # between samples of the page cache; the kernel frees larger pieces at a time
CACHED_S = 10.0  # the kernel frees other pages before those that were read so recently


class FilePart:
    """`length` > 0 bytes from `start` of an open file, as the body of a response. Owns the file.

    HTTP/1.1 without TLS sends it with `send_file`. Otherwise it is read in large pieces.
    """

    def __init__(self, file: FileIO | SharedFile, start: int, length: int) -> None:
        self.file = file
        self.start = start
        self.length = length
        self.left = length  # bytes that `read` has not returned yet

    def close(self) -> None:
        """Close the file. Can be called several times."""
        self.file.close()

    def __aiter__(self) -> FilePart:
        return self

    async def __anext__(self) -> bytes:
        if not self.left:
            raise StopAsyncIteration
        return await self.read(READ_BYTES)

    async def read(self, bytes_max: int) -> bytes:
        """Return the next bytes, at least one. Raises OSError."""
        count, at = min(bytes_max, self.left), self.start + self.length - self.left
        if count == self.length and _was_just_read(self, trio.current_time()):
            data = os.pread(self.file.fileno(), count, at)
        else:
            data = await read_at(self.file.fileno(), count, at)
        if not data:
            # The status has been sent. The client notices the error, because bytes are missing at the end.
            raise OSError(errno.EIO, f"the file ends {self.left} bytes early")
        self.left -= len(data)
        return data


async def send_file(
    sock: socket.socket, head: bytes, part: FilePart, stall_s: float, stall_bytes: int
) -> None:
    """Send `head`, then the file. Is a checkpoint only if it must wait.

    Raises trio.TooSlowError if `stall_bytes` could not be sent within `stall_s`, OSError with EIO if the file
    cannot be read or is too short, and other OSErrors if the client has left. The connection must be closed
    after any error, since part of the response may have been sent.
    """
    due = trio.current_time() + stall_s
    to, descriptor = sock.fileno(), part.file.fileno()
    while head:
        try:
            # Trio's own send takes a turn of the event loop, even if it need not wait. With the flag, the
            # head leaves in one segment with the file.
            head = head[_send_more(to, head) :]
        except BlockingIOError:
            await _wait_writable(sock, due)
    at, end = part.start, part.start + part.length
    cached = at  # the file is in the page cache up to here
    marked = at  # the position when `due` was set
    while at < end:
        if at >= cached:
            cached = min(at + SEND_BYTES, end)
            if not _was_just_read(part, due - stall_s) and not in_page_cache(descriptor, at, cached):
                await trio.to_thread.run_sync(_fetch, descriptor, at, cached)
                due = trio.current_time() + stall_s  # the client is not to blame for a slow disk
        try:
            sent = os.sendfile(to, descriptor, at, cached - at)
        except BlockingIOError:
            await _wait_writable(sock, due)
            continue
        if sent == 0:
            raise OSError(errno.EIO, f"the file ends {end - at} bytes early")
        at += sent
        if at - marked >= stall_bytes:
            due, marked = trio.current_time() + stall_s, at
        if at < cached:
            await _wait_writable(sock, due)  # the socket is full
        elif at < end:
            await trio.lowlevel.checkpoint()


def _send_more(descriptor: int, data: bytes) -> int:
    borrowed = socket.SocketType(socket.AF_INET, socket.SOCK_STREAM, 0, descriptor)
    try:
        return borrowed.send(data, socket.MSG_MORE)
    finally:
        borrowed.detach()


def _was_just_read(part: FilePart, now: float) -> bool:
    """Return whether the whole of a small file was read a moment ago, and note that it is read now."""
    file = part.file
    if not isinstance(file, SharedFile) or not part.length == file.size <= SEND_BYTES:
        return False
    before, file.read_at = file.read_at, now
    return now - before < CACHED_S


async def _wait_writable(sock: socket.socket, due: float) -> None:
    """Wait until the socket accepts data. Raises trio.TooSlowError after `due`."""
    with trio.CancelScope(deadline=due):
        await trio.lowlevel.wait_writable(sock)
        return
    raise trio.TooSlowError


def in_page_cache(descriptor: int, start: int, end: int) -> bool:
    """Return whether these bytes (at least one) can be read without waiting for the disk, judged by samples.

    If this is wrong, the event loop waits for the disk once. False if the kernel or Python lacks RWF_NOWAIT.
    """
    if not hasattr(os, "RWF_NOWAIT"):
        return False
    byte = [bytearray(1)]
    try:
        for at in (*range(start, end, PROBE_BYTES), end - 1):
            os.preadv(descriptor, byte, at, os.RWF_NOWAIT)
    except OSError as error:
        if error.errno not in (errno.EAGAIN, errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL):
            raise
        return False
    return True


def _fetch(descriptor: int, start: int, end: int) -> None:
    """Read the bytes into the page cache."""
    os.pread(descriptor, end - start, start)


async def read_at(descriptor: int, count: int, offset: int) -> bytes:
    """Read up to `count` bytes: directly from the page cache (RWF_NOWAIT of preadv2), or in a thread."""
    buffer = bytearray(count)
    try:
        read = os.preadv(descriptor, [buffer], offset, os.RWF_NOWAIT) if hasattr(os, "RWF_NOWAIT") else 0
    except OSError as error:
        if error.errno not in (errno.EAGAIN, errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL):
            raise
        read = 0
    if read == count:
        return bytes(buffer)
    if read > 0:
        return bytes(memoryview(buffer)[:read])
    return await trio.to_thread.run_sync(os.pread, descriptor, count, offset)

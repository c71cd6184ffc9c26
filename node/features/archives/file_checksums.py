"""Computes the checksums (CRC-32) that ZIP files need, at the speed of the memory."""

import os
from io import FileIO
from typing import Final

from isal import isal_zlib

from storage.shared_files import SharedFile

READ_BYTES: Final = 1 << 20


def file_crc32(file: FileIO | SharedFile, size: int, crc: int = 0, start: int = 0) -> int:
    """Return the checksum of `size` bytes from `start` on, after others with the checksum `crc`. Runs in
    a thread; Python's lock is free meanwhile."""
    buffer = memoryview(bytearray(min(READ_BYTES, size)))
    at = 0
    while at < size:
        count = os.preadv(file.fileno(), [buffer[: size - at]], start + at)
        if not count:
            raise EOFError(f"a file ends {size - at} bytes early")
        crc = isal_zlib.crc32(buffer[:count], crc)
        at += count
    return crc

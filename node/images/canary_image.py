"""Makes a valid image without a codec, since the node has none.

If a worker crashes on a user's photo, this image shows the cause: workers that crash on it too would crash on
any image.
"""

import struct
import zlib
from functools import cache
from typing import Final

EDGE: Final = 16  # pixels


@cache
def good_picture() -> bytes:
    """Return a small PNG in colour (PNG, third edition, §5). Its variants are made like those of any other
    image."""
    rows = b"".join(b"\0" + bytes(16 * (at % EDGE) for at in range(y, y + 3 * EDGE)) for y in range(EDGE))
    header = struct.pack(">IIBBBBB", EDGE, EDGE, 8, 2, 0, 0, 0)
    chunks = ((b"IHDR", header), (b"IDAT", zlib.compress(rows)), (b"IEND", b""))
    return b"\x89PNG\r\n\x1a\n" + b"".join(_chunk(name, body) for name, body in chunks)


def _chunk(name: bytes, body: bytes) -> bytes:
    return struct.pack(">I", len(body)) + name + body + struct.pack(">I", zlib.crc32(name + body))

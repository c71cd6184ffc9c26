"""Makes a valid video without a codec, since the node has none.

If a worker fails with a user's video, this one shows the cause: workers that fail with it too would fail with
any video.
"""

import struct
from functools import cache
from typing import Final

CONTROL_MIME: Final = "video/x-msvideo"
CONTROL_SIZE: Final = 64, 48  # pixels
FRAMES: Final = 5
CONTROL_MS: Final = 1000
_HAS_INDEX: Final = 0x10  # AVIF_HASINDEX of the file, AVIIF_KEYFRAME of a frame
_BITS: Final = 24  # per pixel


@cache
def good_video() -> bytes:
    """Return a short AVI file with uncompressed pictures (Microsoft's AVI RIFF File Reference)."""
    width, height = CONTROL_SIZE
    size = width * height * _BITS // 8
    frames = [bytes((at + 40 * number) % 256 for at in range(size)) for number in range(FRAMES)]
    frame_us = 1000 * CONTROL_MS // FRAMES
    file = struct.pack(
        "<14I", frame_us, size * FRAMES, 0, _HAS_INDEX, FRAMES, 0, 1, size, width, height, 0, 0, 0, 0
    )
    stream = struct.pack(
        "<4s4sIHH8I4H", b"vids", b"DIB ", 0, 0, 0, 0, 1, FRAMES, 0, FRAMES, size, 0, 0, 0, 0, width, height
    )
    picture = struct.pack("<IiiHHIIiiII", 40, width, height, 1, _BITS, 0, size, 0, 0, 0, 0)
    headers = _chunk(b"avih", file) + _list(b"strl", _chunk(b"strh", stream) + _chunk(b"strf", picture))
    index = b"".join(
        struct.pack("<4sIII", b"00db", _HAS_INDEX, 4 + number * (8 + size), size) for number in range(FRAMES)
    )
    movie = _list(b"movi", b"".join(_chunk(b"00db", frame) for frame in frames))
    return _chunk(b"RIFF", b"AVI " + _list(b"hdrl", headers) + movie + _chunk(b"idx1", index))


def _chunk(name: bytes, body: bytes) -> bytes:
    return name + struct.pack("<I", len(body)) + body


def _list(kind: bytes, body: bytes) -> bytes:
    return _chunk(b"LIST", kind + body)

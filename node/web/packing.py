"""Compresses pages with gzip, most of whose parts are already compressed; pure.

A deflate stream is a sequence of blocks (RFC 1951), and blocks of a new compressor do not refer to earlier
ones. So parts that many pages share are compressed once, and joined with the parts of a single page. The
result is slightly larger than a page that is compressed as a whole. The checksum of the whole page (RFC 1952)
is computed each time, which costs almost nothing.
"""

import zlib
from collections.abc import Iterable
from functools import cached_property
from struct import pack
from typing import Any, Final

from isal import isal_zlib

from node.http.negotiation import accepts

CACHED_LEVEL: Final = 9  # for parts that are compressed once
LEVEL: Final = 1  # of ISA-L, for parts of a single page
HEAD: Final = b"\x1f\x8b\x08\0\0\0\0\0\0\xff"  # deflate, no name, no time, no system
LAST_BLOCK: Final = b"\x03\0"  # empty
STORED_MAX: Final = 100  # bytes; shorter parts are not compressed
SIZE_MASK: Final = 0xFFFFFFFF


class Piece:
    """A part of pages; compressed when it is first needed so."""

    def __init__(self, plain: bytes, *, is_shared: bool = True) -> None:
        """`is_shared`: many readers get it, so the best compression pays off."""
        self.plain = plain
        self._is_shared = is_shared

    @cached_property
    def packed(self) -> bytes:
        if not self._is_shared:
            return _blocks(self.plain, _fast_packer())
        return _blocks(self.plain, zlib.compressobj(CACHED_LEVEL, wbits=-zlib.MAX_WBITS))


def accepts_gzip(accepted: str) -> bool:
    """Return whether an `Accept-Encoding` header accepts gzip."""
    return accepts(accepted, "gzip")


def plain(parts: Iterable[bytes | Piece]) -> bytes:
    return b"".join([part.plain if isinstance(part, Piece) else part for part in parts])


def gzipped(parts: Iterable[bytes | Piece]) -> bytes:
    """Return the joined parts, as one gzip member."""
    packed, checksum, size = [HEAD], 0, 0
    packer = _fast_packer()
    for part in parts:
        if isinstance(part, Piece):
            data = part.plain
            packed.append(part.packed)
        else:
            data = part
            packed.append(_blocks(data, packer))
        checksum = isal_zlib.crc32(data, checksum)
        size += len(data)
    packed.append(LAST_BLOCK + pack("<LL", checksum, size & SIZE_MASK))
    return b"".join(packed)


def _fast_packer() -> Any:
    return isal_zlib.compressobj(LEVEL, wbits=-zlib.MAX_WBITS)


def _blocks(data: bytes, packer: Any) -> bytes:
    """Complete blocks that end at a byte boundary; none is the last of a stream, or refers to earlier
    ones."""
    if len(data) <= STORED_MAX:
        return pack("<BHH", 0, len(data), len(data) ^ 0xFFFF) + data
    blocks: bytes = packer.compress(data) + packer.flush(zlib.Z_FULL_FLUSH)
    return blocks

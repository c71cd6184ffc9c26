"""Decodes the headers of requests, and encodes those of responses (HPACK, RFC 7541). Pure.

Responses use neither the dynamic table nor Huffman codes. So they need no state, and their size reveals no
secret (§7.1).
"""

import re
import zlib
from collections.abc import Sequence
from functools import lru_cache
from typing import Final

import hpack
from hpack.huffman_constants import REQUEST_CODES_LENGTH
from hpack.huffman_table import decode_huffman

Field = tuple[bytes, bytes]

TABLE_BYTES_MAX: Final = 4096  # of the dynamic table: the protocol's default
ENTRY_BYTES: Final = 32  # what each entry counts besides its name and value (§4.1)
LITERALS_MAX: Final = 1000  # fields of a block after which none may be text, which takes time to decode
# Many clients keep tokens and paths out of the table, and send the same codes again with each request.
RECENT_TEXTS_MAX: Final = 2048
RECENT_BYTES_MAX: Final = 512
STATIC: Final[list[Field]] = [
    (name, value) for name, value in hpack.Decoder().decode(bytes(range(0x81, 0x81 + 61)), raw=True)
]
FIRST_DYNAMIC: Final = len(STATIC) + 1
NO_TABLE: Final = b"\x20"  # sets the size of the dynamic table to 0
NAME: Final = re.compile(rb"[!#$%&'*+.^_`|~0-9a-z-]+|:(?:method|scheme|authority|path|protocol)")
CONTROLS: Final = bytes(byte for byte in (*range(0x20), 0x7F) if byte != ord("\t"))


class BadBlock(Exception):
    """The client's block cannot be decoded, so its later ones cannot be either."""


def field_error(name: bytes, value: bytes) -> str:
    """Describe what makes a field invalid (RFC 9113 §8.2.1); empty if it is valid."""
    if not NAME.fullmatch(name):
        return "the name of a header has capitals or other characters that are not allowed"
    if len(value.strip(b" \t").translate(None, CONTROLS)) < len(value):
        return "the value of a header has control characters, or white space at an end"
    return ""


class Decoder:
    """The blocks of one connection, in the order in which they arrive.

    Each field is checked once, when it arrives as text. `has_invalid_field` stays set, because the table may
    still have that field.
    """

    __slots__ = ("_bytes", "_bytes_max", "_literals_max", "_table", "has_invalid_field")

    def __init__(self, literals_max: int = LITERALS_MAX) -> None:
        self._literals_max = literals_max
        self._table: list[Field] = []  # the newest entry first
        self._bytes = 0
        self._bytes_max = TABLE_BYTES_MAX
        self.has_invalid_field = False

    def decode(self, block: bytes) -> list[Field]:
        """Raises BadBlock."""
        fields: list[Field] = []
        at, end, table = 0, len(block), self._table
        try:
            while at < end:
                byte = block[at]
                if 0x80 < byte < 0xFF:  # most fields, after a connection's first request
                    index, at = byte - 0x80, at + 1
                    fields.append(
                        STATIC[index - 1] if index < FIRST_DYNAMIC else table[index - FIRST_DYNAMIC]
                    )
                elif byte & 0x80:
                    index, at = _integer(block, at, 0x7F)
                    fields.append(self._entry(index))
                elif byte & 0xE0 == 0x20:
                    self._bytes_max, at = _integer(block, at, 0x1F)
                    if fields or self._bytes_max > TABLE_BYTES_MAX:
                        raise BadBlock("an invalid size of the table")
                    self._evict()
                else:
                    at = self._literal(block, at, fields)
        except IndexError:
            raise BadBlock("the block is cut off, or names an entry that does not exist") from None
        return fields

    def _literal(self, block: bytes, at: int, fields: list[Field]) -> int:
        if len(fields) >= self._literals_max:
            raise BadBlock("far too many fields")
        is_kept = block[at] & 0x40
        index, at = _integer(block, at, 0x3F if is_kept else 0x0F)
        name, at = (self._entry(index)[0], at) if index else _text(block, at)
        value, at = _text(block, at)
        fields.append(field := (name, value))
        if field_error(name, value):
            self.has_invalid_field = True
        if is_kept:
            self._table.insert(0, field)
            self._bytes += len(name) + len(value) + ENTRY_BYTES
            self._evict()
        return at

    def _entry(self, index: int) -> Field:
        if not index:
            raise BadBlock("there is no entry 0")
        return STATIC[index - 1] if index < FIRST_DYNAMIC else self._table[index - FIRST_DYNAMIC]

    def _evict(self) -> None:
        while self._bytes > self._bytes_max:
            name, value = self._table.pop()
            self._bytes -= len(name) + len(value) + ENTRY_BYTES


def _integer(block: bytes, at: int, mask: int) -> tuple[int, int]:
    """Return the number that begins in the bits `mask` of a byte (§5.1), and the position after it."""
    number = block[at] & mask
    if number < mask:
        return number, at + 1
    for count in range(4):
        byte = block[at + 1 + count]
        number += (byte & 0x7F) << 7 * count
        if byte < 0x80:
            return number, at + 2 + count
    raise BadBlock("a number is too large")


def _text(block: bytes, at: int) -> tuple[bytes, int]:
    length, start = _integer(block, at, 0x7F)
    end = start + length
    if end > len(block):
        raise BadBlock("a text is cut off")
    text = block[start:end]
    if block[at] & 0x80:
        text = _unpack_recent(text) if length <= RECENT_BYTES_MAX else unpack(text)
    return text, end


# --- Huffman codes -------------------------------------------------------------------------------------
# HPACK's code is canonical, like those of DEFLATE (RFC 1951 §3.2.2), so zlib can decode it, ten times as fast
# as Python. DEFLATE allows codes of 15 bits. HPACK's longer ones all begin with 15 ones, which here mean the
# end of the block.
_CODE_BITS: Final = bytes(bits if bits <= 15 else 0 for bits in REQUEST_CODES_LENGTH[:256])
_SHORT_BYTES: Final = 16  # are decoded sooner than zlib has read the header
_MIRRORED: Final = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))


def _deflate_header() -> tuple[int, int]:
    """Return the bits that describe HPACK's code as the last block of DEFLATE, and their number."""
    # A last block with its own code: 257 symbols, one distance, and 16 lengths that take four bits each.
    fields = [(1, 1), (2, 2), (0, 5), (0, 5), (15, 4), *[(0, 3)] * 3, *[(4, 3)] * 16]
    fields += [(_MIRRORED[bits] >> 4, 4) for bits in (*_CODE_BITS, 15, 0)]
    header = count = 0
    for value, bits in fields:
        header, count = header | value << count, count + bits
    return header, count


_HEADER, _HEADER_BITS = _deflate_header()


def unpack(codes: bytes) -> bytes:
    """Decode Huffman codes. Raises BadBlock."""
    if len(codes) > _SHORT_BYTES:
        bits = int.from_bytes(codes.translate(_MIRRORED) + b"\xff" * 4, "little") << _HEADER_BITS | _HEADER
        text = zlib.decompress(bits.to_bytes(len(codes) + 5 + _HEADER_BITS // 8, "little"), -15, len(codes))
        if 0 <= 8 * len(codes) - sum(text.translate(_CODE_BITS)) < 8:  # all but the padding was decoded
            return text
    try:
        return decode_huffman(codes)
    except hpack.HPACKError as error:
        raise BadBlock(str(error)) from None


_unpack_recent: Final = lru_cache(maxsize=RECENT_TEXTS_MAX)(unpack)


# --- responses -----------------------------------------------------------------------------------------
_INDEXES: Final = {name.decode(): index for index, (name, _) in reversed(list(enumerate(STATIC, 1)))}
_STATUSES: Final = {int(value): chr(0x80 | index) for index, (_, value) in enumerate(STATIC[7:14], 8)}
_SHORT_LENGTHS: Final = [chr(length) for length in range(0x7F)]


def encode(status: int, headers: Sequence[tuple[str, str]]) -> bytes:
    """Return the block of a response. Raises ValueError if a header contains a line break."""
    values = [value.strip(" \t") for _, value in headers]
    whole = "".join(values)
    if "\n" in whole or "\r" in whole or "\0" in whole:
        raise ValueError("a header of the response contains a line break or NUL")
    parts = [_STATUSES.get(status) or f"\x08\x03{status}"]
    for (name, _), value in zip(headers, values, strict=True):
        length = len(value)
        parts += _name(name), _SHORT_LENGTHS[length] if length < 0x7F else _number(length, 0x7F), value
    return "".join(parts).encode("latin-1")


@lru_cache(maxsize=256)
def _name(name: str) -> str:
    """Return the beginning of a field that is not added to the table (§6.2.2)."""
    name = name.lower()
    if not NAME.fullmatch(name.encode()):
        raise ValueError(f"{name!r} is not the name of a header")
    return _number(_INDEXES[name], 0x0F) if name in _INDEXES else f"\0{_number(len(name), 0x7F)}{name}"


def _number(number: int, mask: int) -> str:
    if number < mask:
        return chr(number)
    text, number = chr(mask), number - mask
    while number >= 0x80:
        text, number = text + chr(number & 0x7F | 0x80), number >> 7
    return text + chr(number)

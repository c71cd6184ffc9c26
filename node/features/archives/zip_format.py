"""The bytes of a ZIP file around its contents (PKWARE's APPNOTE 6.3.10, with ZIP64); pure.

Pictures are stored as they are, because they are compressed already; documents are deflated. The checksum of
a file precedes its contents, so programs can also read the archive as a stream; or it follows them, so that a
file need not be read twice.
"""

import struct
from datetime import datetime
from typing import Final

STORED: Final = 0
DEFLATED: Final = 8
UTF8: Final = 0x0800  # flag: names are UTF-8
CHECKSUM_FOLLOWS: Final = 0x0008  # flag: the checksum comes after the contents
NEEDED: Final = 20  # version 2.0: deflate
NEEDED_64: Final = 45  # version 4.5: ZIP64
MADE_BY: Final = 3 << 8 | NEEDED_64  # Unix, so that files get their permissions
MODE: Final = 0o100644 << 16
FULL_16: Final = 0xFFFF  # the value is in a ZIP64 field
FULL_32: Final = 0xFFFFFFFF
ZIP64_FIELD: Final = 1
DOS_EPOCH: Final = datetime(1980, 1, 1)

_LOCAL: Final = struct.Struct("<4s5H3I2H")
_CENTRAL: Final = struct.Struct("<4s6H3I5H2I")
_END_64: Final = struct.Struct("<4sQ2H2I4Q")
_LOCATOR_64: Final = struct.Struct("<4sIQI")
_END: Final = struct.Struct("<4s4H2IH")


class ZipWriter:
    """Makes the headers of files that are written one after the other. `offset` is where the next one begins
    in the ZIP file."""

    def __init__(self) -> None:
        self.offset = 0
        self.files = 0
        self._central = bytearray()  # about 120 bytes per file
        self._begun = (b"", 0, 0, 0, 0)  # as `begin` needs it: name, time, date, size, bytes of the header

    def header(self, name: str, at: datetime, crc: int, size: int, packed: int | None = None) -> bytes:
        """Return the bytes before the contents of a file: `size` bytes, or `packed` ones once deflated."""
        encoded = name.encode()
        method = STORED if packed is None else DEFLATED
        stored = size if packed is None else packed
        date, time = _dos_time(at)
        is_large = size >= FULL_32 or stored >= FULL_32
        extra = struct.pack("<2H2Q", ZIP64_FIELD, 16, size, stored) if is_large else b""
        sizes = (FULL_32, FULL_32) if is_large else (stored, size)
        needed = NEEDED_64 if is_large else NEEDED
        local = _LOCAL.pack(
            b"PK\x03\x04", needed, UTF8, method, time, date, crc, *sizes, len(encoded), len(extra)
        )
        self._add_entry(encoded, (method, time, date, crc), size, stored)
        head = local + encoded + extra
        self.offset += len(head) + stored
        self.files += 1
        return head

    def begin(self, name: str, at: datetime, size: int) -> bytes:
        """Return the bytes before the contents of a file that is stored as it is, and whose checksum is not
        known yet. Call `finish` after the contents."""
        encoded = name.encode()
        date, time = _dos_time(at)
        is_large = size >= FULL_32
        extra = struct.pack("<2H2Q", ZIP64_FIELD, 16, 0, 0) if is_large else b""
        sizes = (FULL_32, FULL_32) if is_large else (0, 0)
        needed = NEEDED_64 if is_large else NEEDED
        flags = UTF8 | CHECKSUM_FOLLOWS
        local = _LOCAL.pack(
            b"PK\x03\x04", needed, flags, STORED, time, date, 0, *sizes, len(encoded), len(extra)
        )
        head = local + encoded + extra
        self._begun = encoded, time, date, size, len(head)
        return head

    def finish(self, crc: int) -> bytes:
        """Return the bytes after the contents of the file that was begun."""
        name, time, date, size, head = self._begun
        self._add_entry(name, (STORED, time, date, crc), size, size, UTF8 | CHECKSUM_FOLLOWS)
        layout = "<4sI2Q" if size >= FULL_32 else "<4s3I"
        tail = struct.pack(layout, b"PK\x07\x08", crc, size, size)
        self.offset += head + size + len(tail)
        self.files += 1
        return tail

    def _add_entry(
        self, name: bytes, facts: tuple[int, int, int, int], size: int, stored: int, flags: int = UTF8
    ) -> None:
        """Add a file to the directory at the end. A ZIP64 field has only the values that do not fit."""
        large = [value for value in (size, stored, self.offset) if value >= FULL_32]
        extra = struct.pack(f"<2H{len(large)}Q", ZIP64_FIELD, 8 * len(large), *large) if large else b""
        self._central += _CENTRAL.pack(
            b"PK\x01\x02", MADE_BY, NEEDED_64 if large else NEEDED, flags, *facts, min(stored, FULL_32),
            min(size, FULL_32), len(name), len(extra), 0, 0, 0, MODE, min(self.offset, FULL_32),
        )  # fmt: skip
        self._central += name + extra

    def end(self) -> bytes:
        """Return the directory of all files, with which the ZIP file ends."""
        start, size, files = self.offset, len(self._central), self.files
        end = b""
        if start >= FULL_32 or size >= FULL_32 or files >= FULL_16:
            end += _END_64.pack(
                b"PK\x06\x06", _END_64.size - 12, MADE_BY, NEEDED_64, 0, 0, files, files, size, start
            )
            end += _LOCATOR_64.pack(b"PK\x06\x07", 0, start + size, 1)
        count = min(files, FULL_16)
        end += _END.pack(b"PK\x05\x06", 0, 0, count, count, min(size, FULL_32), min(start, FULL_32), 0)
        data = bytes(self._central) + end
        self.offset += len(data)
        return data


def _dos_time(at: datetime) -> tuple[int, int]:
    """Date and time as MS-DOS stores them, in steps of two seconds."""
    at = max(at.replace(tzinfo=None), DOS_EPOCH)
    date = min(at.year - 1980, 127) << 9 | at.month << 5 | at.day
    return date, at.hour << 11 | at.minute << 5 | at.second // 2

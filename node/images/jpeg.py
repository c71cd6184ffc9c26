"""Reads the structure of a JPEG file: the data its decoder needs, and whether the picture is complete.

A decoder fills missing rows with grey, decodes zeroed disk clusters as noise, and stops at a broken comment
or preview. `read` therefore separates the picture from everything that is discarded anyway (comments,
thumbnails, a film or a second picture after it) and looks for lost picture data (ITU-T T.81, annexes B, F and
G). Runs without a codec.
"""

import re
from typing import Final

import msgspec

SCANS_MAX: Final = 100  # of a progressive JPEG; encoders write about ten, each a pass over all its pixels
SEGMENTS_MAX: Final = 20_000  # before the last scan: 64 MiB of metadata in segments of 64 KiB are 1,000
# A lost cluster of a camera card has 4 KiB and more, a lost sector 512 bytes. Photographs reach 4 zeros in a
# row.
ZEROS: Final = bytes(512)
ERASED: Final = b"\xff" * 64  # erased flash memory reads like this
PADDING_MIN: Final = 16
LOST_INTERVALS_MAX: Final = 0.005  # of a picture with restart markers; one interval is hardly visible
END: Final = b"\xff\xd9"

EXIF: Final = b"Exif\x00\x00"
XMP: Final = b"http://ns.adobe.com/xap/1.0/\x00"
ICC: Final = b"ICC_PROFILE\x00"
ICC_BYTES_MAX: Final = 4 << 20
JFIF: Final = b"JFIF\x00"
ADOBE: Final = b"Adobe"

PROGRESSIVE: Final = frozenset((0xC2, 0xCA))
LOSSLESS: Final = frozenset((0xC3, 0xCB))
ARITHMETIC: Final = frozenset(range(0xC9, 0xD0)) - {0xCC}
FRAMES: Final = frozenset(range(0xC0, 0xD0)) - {0xC4, 0xC8, 0xCC}
TABLES: Final = frozenset((0xDB, 0xC4, 0xCC, 0xDD))  # quantisation, Huffman, arithmetic, restart interval

MARKER_IN_SCAN: Final = re.compile(rb"\xff[^\x00\xd0-\xd7\xff]")  # neither a stuffed byte nor a restart
_RESTART: Final = re.compile(rb"\xff[\xd0-\xd7]")


class Component(msgspec.Struct):
    """`precision[k]`: the lowest bit of coefficient k that a scan has sent; None before the first."""

    across: int
    down: int
    precision: list[int | None]


class Jpeg(msgspec.Struct):
    """One picture. `lost` names the missing picture data, "" if none is known to be missing.

    `head` and `scans` together are the decoder's input, without the end marker. `end`: the offset after the
    scans. `is_ended`: the file has that marker. `padding`: the number of zeros after the scans that may be
    picture data after all.
    """

    head: bytes = b""
    scans: bytes = b""
    end: int = 0
    scan_count: int = 0
    width: int = 0
    height: int = 0
    bits: int = 8  # per colour
    is_progressive: bool = False
    is_arithmetic: bool = False
    is_lossless: bool = False
    is_ended: bool = False
    padding: int = 0
    coefficient_bytes: int = 0
    lost: str = ""
    exif: bytes = b""
    xmp: bytes = b""
    profile: bytes = b""

    @property
    def picture(self) -> bytes:
        return self.head + self.scans + END


def read(data: bytes) -> Jpeg:
    """Read a file. Never fails: an invalid structure gives a result that a decoder will reject."""
    return _Reader(data).read()


class _Reader:
    def __init__(self, data: bytes) -> None:
        self._data = data
        self._found = Jpeg()
        self._head = bytearray(data[:2])
        self._components: dict[int, Component] = {}
        # By class and number of the table: the meaning of the code 0…0.
        self._first_symbols: dict[int, int] = {}
        self._restart = 0
        self._profile: dict[int, bytes] = {}
        self._first_scan = 0

    def read(self) -> Jpeg:
        data, parsed = self._data, self._found
        end = parsed.end = self._segments()
        parsed.head = bytes(self._head)
        parsed.scans = data[self._first_scan : end] if self._first_scan else b""
        parsed.profile = b"".join(part for _, part in sorted(self._profile.items()))[:ICC_BYTES_MAX]
        parsed.lost = parsed.lost or self._missing_scans()
        return parsed

    def _segments(self) -> int:
        """Process all segments; return the offset after the last scan."""
        data, parsed = self._data, self._found
        at, end = 2, 2
        for _ in range(SEGMENTS_MAX):
            if at + 4 > len(data):
                parsed.is_ended = parsed.is_ended or data[at : at + 2] == END
                break
            if data[at] != 0xFF:  # decoders skip bytes between segments, so this must, too
                match = MARKER_IN_SCAN.search(data, at)
                if match is None:
                    break
                at = match.start()
            marker = data[at + 1]
            if marker == 0xFF:  # a fill byte
                at += 1
                continue
            if marker == 0xD9:
                parsed.is_ended = True
                break
            if marker == 0x01 or 0xD0 <= marker <= 0xD8:  # without a length
                if marker == 0xD8 and parsed.scan_count:  # another picture begins inside this one
                    break
                at += 2
                continue
            body_end = at + 2 + int.from_bytes(data[at + 2 : at + 4], "big")
            if marker == 0xDA:
                match = MARKER_IN_SCAN.search(data, body_end)
                end = match.start() if match else self._without_padding(body_end)
                self._scan(data[at + 4 : body_end], at, body_end, end)
                if parsed.scan_count > SCANS_MAX:
                    break
                at = end
            else:
                self._segment(marker, data[at:body_end])
                at = body_end
        return end

    def _without_padding(self, start: int) -> int:
        """Return the end of the last scan without trailing zeros and erased memory, which do not prove lost
        data: a copy may have been padded. A decoder must tell whether the picture is complete without
        them."""
        # 0xFF at the end is no picture data: it is the first half of the end marker, or erased memory.
        last = max(start, len(self._data.rstrip(b"\xff")))
        kept = len(self._data[:last].rstrip(b"\0"))
        if last - kept < PADDING_MIN:
            return last
        end = max(start, kept + 2)  # two zeros may belong to the last byte of the picture
        self._found.padding = last - end
        return end

    def _segment(self, marker: int, segment: bytes) -> None:
        body = segment[4:]
        if marker in FRAMES:
            self._frame(marker, body)
        elif marker == 0xC4:
            self._huffman(body)
        elif marker == 0xDD:
            self._restart = int.from_bytes(body[:2], "big")
        elif marker == 0xE1 and body.startswith(EXIF) and len(body) > len(EXIF):
            self._found.exif = self._found.exif or body
        elif marker == 0xE1 and body.startswith(XMP):
            self._found.xmp = self._found.xmp or body[len(XMP) :]
        elif marker == 0xE2 and body.startswith(ICC) and len(body) > len(ICC) + 2:
            self._profile.setdefault(body[len(ICC)], body[len(ICC) + 2 :])
        # These two segments tell the decoder the colour space of the components.
        is_colour = (marker == 0xEE and body.startswith(ADOBE)) or (marker == 0xE0 and body.startswith(JFIF))
        if not self._first_scan and (marker in FRAMES or marker in TABLES or is_colour):
            self._head += segment

    def _frame(self, marker: int, body: bytes) -> None:
        parsed = self._found
        if self._components or len(body) < 6 or len(body) < 6 + 3 * body[5]:
            return
        parsed.is_progressive, parsed.is_arithmetic = marker in PROGRESSIVE, marker in ARITHMETIC
        parsed.bits = body[0]
        parsed.height, parsed.width = int.from_bytes(body[1:3], "big"), int.from_bytes(body[3:5], "big")
        parsed.is_lossless = marker in LOSSLESS
        if parsed.is_lossless:  # it has neither blocks nor coefficients
            return
        for at in range(6, 6 + 3 * body[5], 3):
            sampling = body[at + 1]
            self._components[body[at]] = Component(sampling >> 4 or 1, sampling & 15 or 1, [None] * 64)
        widest = max((component.across for component in self._components.values()), default=1)
        tallest = max((component.down for component in self._components.values()), default=1)
        blocks = sum(component.across * component.down for component in self._components.values())
        parsed.coefficient_bytes = self._units(widest, tallest) * blocks * 128

    def _units(self, widest: int, tallest: int) -> int:
        """Return the number of minimum coded units of a scan whose components have these sampling factors."""
        parsed = self._found
        return -(-parsed.width // (8 * widest)) * -(-parsed.height // (8 * tallest))

    def _huffman(self, body: bytes) -> None:
        at = 0
        while at + 17 < len(body):
            self._first_symbols[body[at]] = body[at + 17]
            at += 17 + sum(body[at + 1 : at + 17])

    def _scan(self, header: bytes, start: int, data_start: int, end: int) -> None:
        parsed = self._found
        parsed.scan_count += 1
        self._first_scan = self._first_scan or start
        count = header[0] if header else 0
        if len(header) < 4 + 2 * count or not self._components:
            return
        first, last, bits = header[1 + 2 * count : 4 + 2 * count]
        if not parsed.is_progressive:  # decoders ignore these numbers, which some programs leave out
            first, last, bits = 0, 63, 0
        is_first_pass, lowest = bits >> 4 == 0, bits & 15
        tables = []
        for at in range(1, 1 + 2 * count, 2):
            component = self._components.get(header[at])
            if component is None:
                return
            component.precision[first : min(last, 63) + 1] = [lowest] * (min(last, 63) + 1 - first)
            tables.append(header[at + 1])
        if is_first_pass or last:  # the others are plain bits, zeros where nothing changes
            self._look_for_zeros(tables, data_start, end, first)
        erased = self._data.find(ERASED, data_start, end)
        if erased >= 0 and self._data[erased:end].strip(b"\xff"):  # else they fill up space before a marker
            parsed.lost = "a part of the picture data is erased"
        if self._restart and not parsed.is_progressive:
            self._count_restarts(count, data_start, end)

    def _look_for_zeros(self, tables: list[int], start: int, end: int, first: int) -> None:
        """Look for a lost cluster, which reads as zeros. Zeros can also be picture data, if the tables give
        the shortest code to "no change", as optimised ones do for pictures with large flat areas."""
        if first:  # of a progressive JPEG, which has one code for many blocks without a change
            can_be_flat = False
        else:
            symbols = [self._first_symbols.get(table >> 4, 0) for table in tables]
            if not self._found.is_progressive:
                symbols += [self._first_symbols.get(0x10 | table & 15, 0) for table in tables]
            can_be_flat = not any(symbols)
        if can_be_flat:
            return
        self._found.padding = 0
        if self._data.find(ZEROS, start, end) >= 0:
            self._found.lost = "a part of the picture data is zeros"

    def _count_restarts(self, count: int, start: int, end: int) -> None:
        """Count restart markers. Each interval but the last ends with one, so missing markers are missing
        parts."""
        if count != len(self._components):  # a scan of one colour has units of its own
            return
        alone = count == 1
        widest = 1 if alone else max(component.across for component in self._components.values())
        tallest = 1 if alone else max(component.down for component in self._components.values())
        expected = -(-self._units(widest, tallest) // self._restart)
        intervals = 1 + sum(1 for _ in _RESTART.finditer(self._data, start, end))
        if expected - intervals > LOST_INTERVALS_MAX * expected:
            self._found.lost = f"{expected - intervals} of {expected} parts are missing"

    def _missing_scans(self) -> str:
        """Check that every bit of every coefficient was sent, in one scan or in many."""
        if not self._found.scan_count or not self._components:
            return ""
        precision = {lowest for component in self._components.values() for lowest in component.precision}
        if None in precision:
            return "only a preview of the picture is there"
        return "" if precision == {0} else "the last passes over the picture are missing"

"""Removes what a colour profile says about the device that it describes.

A screenshot contains the profile of the screen: its maker, model and serial number, the day of its
calibration, and often a name that its owner chose. The colours only need the tables and curves (ICC.1:2022,
§7 and §9). The size stays the same, because other files depend on it.
"""

import re
import struct
from typing import Final

HEADER_BYTES: Final = 128
TAGS_MAX: Final = 200  # profiles have up to 40
# Parts of the header: preferred software, date, platform, maker, model, creator, and the checksum of all.
PRIVATE_HEADER: Final = ((4, 8), (24, 36), (40, 44), (48, 56), (80, 100))
# What colours are computed from, and the two texts that a profile must have.
KEPT: Final = frozenset(
    (
        *(b"rXYZ", b"gXYZ", b"bXYZ", b"rTRC", b"gTRC", b"bTRC", b"kTRC", b"wtpt", b"bkpt", b"lumi", b"chad"),
        *(b"A2B0", b"A2B1", b"A2B2", b"A2B3", b"B2A0", b"B2A1", b"B2A2", b"B2A3", b"gamt", b"cicp", b"chrm"),
        *(b"D2B0", b"D2B1", b"D2B2", b"D2B3", b"B2D0", b"B2D1", b"B2D2", b"B2D3", b"pre0", b"pre1", b"pre2"),
        *(b"aarg", b"aagg", b"aabg", b"ndin", b"view", b"meas", b"tech", b"rig0", b"rig2", b"desc", b"cprt"),
    )
)
TEXTS: Final = frozenset((b"desc", b"cprt"))
TYPE_BYTES: Final = 8  # at the start of each value
# Names of colour spaces. Any other name may be that of a device or a person, and is removed.
_NAME: Final = re.compile(rb"[A-Za-z][ -~]{2,}")
_KNOWN: Final = re.compile(
    rb"Display P3|sRGB|sRGB (?:IEC61966-2[.-]1|built-in|v4[ -~]*)|sRGB2014|Adobe RGB(?: \(1998\))?"
    rb"|ProPhoto RGB|ROMM RGB|Rec[. ]*[0-9]+|(?:ITU-R )?BT[. ]*[0-9]+|Dot Gain [0-9]+%|Gr[ae]y Gamma [0-9.]+"
)


def without_device(profile: bytes) -> bytes:
    """Return the same colours, without names, dates and numbers of a device. Empty if the profile is
    unreadable: viewers ignore it, too."""
    size = len(profile)
    count = int.from_bytes(profile[HEADER_BYTES : HEADER_BYTES + 4], "big")
    table_end = HEADER_BYTES + 4 + 12 * count
    if count > TAGS_MAX or table_end > size:
        return b""
    clean = bytearray(size)
    clean[:HEADER_BYTES] = profile[:HEADER_BYTES]
    for start, end in PRIVATE_HEADER:
        clean[start:end] = bytes(end - start)
    kept = 0
    for at in range(HEADER_BYTES + 4, table_end, 12):
        name, offset, length = struct.unpack_from(">4sII", profile, at)
        end = offset + length
        if name not in KEPT or offset < table_end or end > size:
            continue
        value = profile[offset:end]
        if name in TEXTS and not _is_known(value):
            value = value[:TYPE_BYTES].ljust(length, b"\0")
        clean[offset:end] = value
        struct.pack_into(">4sII", clean, HEADER_BYTES + 4 + 12 * kept, name, offset, length)
        kept += 1
    struct.pack_into(">I", clean, HEADER_BYTES, kept)
    return bytes(clean)


def _is_known(text: bytes) -> bool:
    """Return whether a text, in any of the encodings of profiles, is the name of a colour space."""
    names = _NAME.findall(text[TYPE_BYTES:].replace(b"\0", b""))
    return bool(names) and _KNOWN.fullmatch(max(names, key=len)) is not None

"""Reads the colours that an HEVC or AV1 stream declares in its own headers.

Cameras and converters may name the colours only there, and not in the container of a HEIC or AVIF file. The
fields before them have no fixed sizes, so the headers are read bit by bit (ITU-T H.265, §7.3.2 and annex E;
AV1 Bitstream & Decoding Process Specification, §5.5).
"""

from typing import Final

UNSPECIFIED: Final = 2
SPS: Final = 33
SCALING_SIZES: Final = ((0, 6, 16), (1, 6, 64), (2, 6, 64), (3, 2, 64))  # size id, lists, most coefficients
CodePoints = tuple[int, int]  # of H.273: primaries, transfer


class Bits:
    """Reads the bits of `data`, the highest first. Reading past the end raises EOFError."""

    def __init__(self, data: bytes) -> None:
        self._value = int.from_bytes(data, "big")
        self._left = 8 * len(data)

    def take(self, count: int) -> int:
        self._left -= count
        if self._left < 0:
            raise EOFError("a header ends too early")
        return self._value >> self._left & ((1 << count) - 1)

    def golomb(self) -> int:
        """Read an Exp-Golomb number (H.265, §9.2)."""
        zeros = 0
        while not self.take(1):
            zeros += 1
            if zeros > 32:
                raise EOFError("a number is too long")
        return (1 << zeros) - 1 + self.take(zeros)


def hevc_code_points(record: bytes) -> CodePoints | None:
    """Return the code points in the content of an "hvcC" box (ISO/IEC 14496-15, §8.3.3.1); None if it
    declares none."""
    try:
        at = 23
        for _ in range(record[22]):
            kind, count = record[at] & 63, int.from_bytes(record[at + 1 : at + 3], "big")
            at += 3
            for _ in range(count):
                size = int.from_bytes(record[at : at + 2], "big")
                if kind == SPS:
                    return _from_sps(record[at + 4 : at + 2 + size].replace(b"\0\0\3", b"\0\0"))
                at += 2 + size
    except (IndexError, EOFError):
        pass  # an unreadable header declares nothing; the decoder judges the picture
    return None


def _from_sps(data: bytes) -> CodePoints | None:
    bits = Bits(data[:4096])
    bits.take(4)
    layers = bits.take(3)  # number of layers minus one
    bits.take(1)
    _skip_profile(bits, layers)
    bits.golomb()
    if bits.golomb() == 3:  # chroma 4:4:4
        bits.take(1)
    bits.golomb(), bits.golomb()
    if bits.take(1):  # cropping
        for _ in range(4):
            bits.golomb()
    bits.golomb(), bits.golomb()
    order_bits = bits.golomb() + 4
    for _ in range(layers + 1 if bits.take(1) else 1):
        bits.golomb(), bits.golomb(), bits.golomb()
    for _ in range(6):  # sizes of blocks
        bits.golomb()
    if bits.take(1) and bits.take(1):
        _skip_scaling(bits)
    bits.take(2)
    if bits.take(1):  # uncompressed blocks
        bits.take(8)
        bits.golomb(), bits.golomb(), bits.take(1)
    _skip_reference_sets(bits)
    if bits.take(1):
        for _ in range(bits.golomb()):
            bits.take(order_bits + 1)
    bits.take(2)
    return _from_vui(bits) if bits.take(1) else None


def _skip_profile(bits: Bits, layers: int) -> None:
    bits.take(96)
    present = [(bits.take(1), bits.take(1)) for _ in range(layers)]
    if layers:
        bits.take(2 * (8 - layers))
    for has_profile, has_level in present:
        bits.take(88 * has_profile + 8 * has_level)


def _skip_scaling(bits: Bits) -> None:
    for size, lists, coefficients in SCALING_SIZES:
        for _ in range(lists):
            if not bits.take(1):
                bits.golomb()
                continue
            if size > 1:
                bits.golomb()
            for _ in range(coefficients):
                bits.golomb()


def _skip_reference_sets(bits: Bits) -> None:
    """Skip reference sets. Only films have them; a still picture has none."""
    deltas = 0
    for index in range(min(bits.golomb(), 64)):
        if index and bits.take(1):  # predicted from the set before
            bits.take(1), bits.golomb()
            kept = 0
            for _ in range(deltas + 1):
                if bits.take(1) or bits.take(1):
                    kept += 1
            deltas = kept
            continue
        deltas = bits.golomb() + bits.golomb()
        for _ in range(min(deltas, 32)):
            bits.golomb(), bits.take(1)


def _from_vui(bits: Bits) -> CodePoints | None:
    if bits.take(1) and bits.take(8) == 255:  # the shape of pixels
        bits.take(32)
    if bits.take(1):  # overscan
        bits.take(1)
    if not bits.take(1):
        return None
    bits.take(4)
    return (bits.take(8), bits.take(8)) if bits.take(1) else None


def av1_code_points(record: bytes) -> CodePoints | None:
    """Return the code points from the start of a picture, which has the sequence header; None if it declares
    none."""
    try:
        at = 0
        while at < len(record):
            header, at = record[at], at + 1
            at += header >> 2 & 1
            size = len(record) - at
            if header & 2:
                size, shift = 0, 0
                while True:
                    byte, at = record[at], at + 1
                    size |= (byte & 127) << shift
                    shift += 7
                    if byte < 128 or shift > 56:
                        break
            if header >> 3 & 15 == 1:
                return _from_sequence(record[at : at + size])
            at += size
    except (IndexError, EOFError):
        pass  # unreadable, as above
    return None


def _from_sequence(data: bytes) -> CodePoints | None:
    bits = Bits(data[:1024])
    profile = bits.take(3)
    bits.take(1)
    is_still = bits.take(1)  # with a reduced header
    if is_still:
        bits.take(5)
    else:
        _skip_timing(bits)
    across, down = bits.take(4) + 1, bits.take(4) + 1
    bits.take(across + down)
    if not is_still and bits.take(1):  # frame numbers
        bits.take(7)
    bits.take(3)
    if not is_still:
        _skip_tools(bits)
    bits.take(3)
    is_deep = bits.take(1)
    if profile == 2 and is_deep:
        bits.take(1)
    if profile != 1:
        bits.take(1)
    return (bits.take(8), bits.take(8)) if bits.take(1) else None


def _skip_timing(bits: Bits) -> None:
    has_model, delay_bits = 0, 0
    if bits.take(1):
        bits.take(64)
        if bits.take(1):
            bits.golomb()
        has_model = bits.take(1)
        if has_model:
            delay_bits = bits.take(5) + 1
            bits.take(42)
    has_delay = bits.take(1)
    for _ in range(bits.take(5) + 1):
        bits.take(12)
        if bits.take(5) > 7:
            bits.take(1)
        if has_model and bits.take(1):
            bits.take(2 * delay_bits + 1)
        if has_delay and bits.take(1):
            bits.take(4)


def _skip_tools(bits: Bits) -> None:
    bits.take(4)
    has_order = bits.take(1)
    if has_order:
        bits.take(2)
    screen = 2 if bits.take(1) else bits.take(1)
    if screen and not bits.take(1):
        bits.take(1)
    if has_order:
        bits.take(3)

"""Converts colours that a file declares by numbers: into a profile, or into a table from high dynamic range
to the range of ordinary screens.

Files name primaries and a transfer curve by the code points of ITU-T H.273 (HEIC, AVIF, PNG's cICP), or give
measured ones (PNG's gAMA and cHRM). Ordinary curves become an ICC profile, which the colour engine converts
like any other. PQ and HLG pictures are brighter than white, so they need a tone curve:

- white is 203 cd/m² (ITU-R BT.2408, table 1), so ordinary parts look as they do in an ordinary picture;
- HLG is taken for a display of 1,000 cd/m² (ITU-R BT.2100, table 5);
- what is brighter is compressed by the curve of ITU-R BT.2390, §5.4.1, from the picture's own peak: a picture
  without brighter parts is not changed.

Pure: numbers only.
"""

import math
import struct
from collections.abc import Callable, Sequence
from functools import cache
from typing import Final, Literal

import msgspec

Vector = tuple[float, float, float]
Matrix = tuple[Vector, Vector, Vector]
Curve = Literal["srgb", "gamma", "pq", "hlg"]
Chromaticity = tuple[float, float]

D50: Final[Vector] = (0.9642, 1.0, 0.8249)  # the white of ICC profiles
BRADFORD: Final[Matrix] = ((0.8951, 0.2664, -0.1614), (-0.7502, 1.7135, 0.0367), (0.0389, -0.0685, 1.0296))
WHITE_NITS: Final = 203.0
PQ_NITS: Final = 10_000.0
HLG_NITS: Final = 1_000.0
HLG_GAMMA: Final = 1.2
BT2020_LUMINANCE: Final[Vector] = (0.2627, 0.6780, 0.0593)
PACKED_GAMMA: Final = 3.0  # close to the eye's response, so that no range gets too few codes
TABLE_EDGE: Final = 33  # points along each side of the table: 0.2 s to make, errors below one step of 255
CURVE_POINTS: Final = 1024
GAMMA_RANGE: Final = (0.2, 8.0)  # other values are errors
STRONGER: Final = 0.03  # of the light of white: how far a primary must lie outside of sRGB
TAGS_MAX: Final = 100  # of an ICC profile; they have about ten
NEAR_GAMMA: Final = (2.1, 2.3)  # declared as sRGB's own curve


class Primaries(msgspec.Struct, frozen=True):
    """CIE 1931 x and y of the three primaries and of white."""

    red: Chromaticity
    green: Chromaticity
    blue: Chromaticity
    white: Chromaticity


D65: Final = (0.3127, 0.3290)
BT709: Final = Primaries((0.640, 0.330), (0.300, 0.600), (0.150, 0.060), D65)
DISPLAY_P3: Final = Primaries((0.680, 0.320), (0.265, 0.690), (0.150, 0.060), D65)
BT2020: Final = Primaries((0.708, 0.292), (0.170, 0.797), (0.131, 0.046), D65)
ADOBE_RGB: Final = Primaries((0.640, 0.330), (0.210, 0.710), (0.150, 0.060), D65)
PRIMARIES: Final = {  # H.273, table 2
    1: BT709,
    4: Primaries((0.67, 0.33), (0.21, 0.71), (0.14, 0.08), (0.310, 0.316)),
    5: Primaries((0.64, 0.33), (0.29, 0.60), (0.15, 0.06), D65),
    6: Primaries((0.630, 0.340), (0.310, 0.595), (0.155, 0.070), D65),
    7: Primaries((0.630, 0.340), (0.310, 0.595), (0.155, 0.070), D65),
    8: Primaries((0.681, 0.319), (0.243, 0.692), (0.145, 0.049), (0.310, 0.316)),
    9: BT2020,
    11: Primaries((0.680, 0.320), (0.265, 0.690), (0.150, 0.060), (0.314, 0.351)),
    12: DISPLAY_P3,
    22: Primaries((0.630, 0.340), (0.295, 0.605), (0.155, 0.077), D65),
}
# H.273, table 3. The curves of television (1, 6, 14, 15) count as sRGB's: converters write these numbers into
# files with unchanged sRGB pixels, and viewers show them as sRGB.
CURVES: Final[dict[int, tuple[Curve, float]]] = {
    4: ("gamma", 2.2),
    5: ("gamma", 2.8),
    8: ("gamma", 1.0),
    16: ("pq", 1.0),
    17: ("gamma", 2.6),
    18: ("hlg", 1.0),
}


class Colours(msgspec.Struct, frozen=True):
    """The meaning of a picture's numbers. `gamma` is the exponent from code to light, if `curve` is "gamma".

    `brightest`, if not 0, means that codes were packed by `packing`: eight bits of PQ or HLG are too few.
    """

    primaries: Primaries
    curve: Curve = "srgb"
    gamma: float = 1.0
    brightest: float = 0.0

    @property
    def is_hdr(self) -> bool:
        return self.curve in ("pq", "hlg")


SRGB: Final = Colours(BT709)
ADOBE_RGB_COLOURS: Final = Colours(ADOBE_RGB, "gamma", 563 / 256)


def from_code_points(primaries: int, transfer: int) -> Colours | None:
    """Return the colours of these code points. None for sRGB, and for unspecified or reserved ones, which
    count as sRGB."""
    curve, gamma = CURVES.get(transfer, ("srgb", 1.0))
    colours = Colours(PRIMARIES.get(primaries, BT2020 if curve in ("pq", "hlg") else BT709), curve, gamma)
    return None if colours == SRGB else colours


def measured(primaries: Primaries, gamma: float | None) -> Colours | None:
    """Return the colours of measured values. None if they equal sRGB or make no sense."""
    if gamma is not None and not GAMMA_RANGE[0] <= gamma <= GAMMA_RANGE[1]:
        return None
    try:
        _invert(_to_xyz(primaries))
    except (ZeroDivisionError, OverflowError):
        return None
    points = zip(msgspec.structs.astuple(primaries), msgspec.structs.astuple(BT709), strict=True)
    if all(math.dist(point, other) < 0.005 for point, other in points):
        primaries = BT709
    if gamma is None or NEAR_GAMMA[0] < gamma < NEAR_GAMMA[1]:
        colours = Colours(primaries)
    else:
        colours = Colours(primaries, "gamma", gamma)
    return None if colours == SRGB else colours


@cache
def icc_profile(colours: Colours) -> bytes:
    """Return an ICC profile (ICC.1:2001-04, a matrix and curves) for ordinary curves, not for PQ and HLG."""
    white = _white(colours.primaries)
    adapted = _multiply(_adaptation(white, D50), _to_xyz(colours.primaries))
    curve = _curve_tag(colours)
    bodies = [(b"wtpt", _xyz_tag(D50)), (b"desc", b"desc" + bytes(4) + struct.pack(">I", 1) + bytes(79))]
    bodies += [
        (name, _xyz_tag(column))
        for name, column in zip((b"rXYZ", b"gXYZ", b"bXYZ"), zip(*adapted, strict=True), strict=True)
    ]
    bodies += [(name, curve) for name in (b"rTRC", b"gTRC", b"bTRC")]
    at = 128 + 4 + 12 * len(bodies)
    table, blocks = b"", b""
    for name, body in bodies:
        table += struct.pack(">4sII", name, at + len(blocks), len(body))
        blocks += body + bytes(-len(body) % 4)
    head = struct.pack(
        ">I4sI4s4s4s12x4s28xiii48x", at + len(blocks), b"", 0x02100000, b"mntr", b"RGB ", b"XYZ ", b"acsp",
        *(round(value * 65_536) for value in D50),
    )  # fmt: skip
    return head + struct.pack(">I", len(bodies)) + table + blocks


@cache
def compact_profile(colours: Colours) -> bytes:
    """Return an ICC profile (ICC.1:2010, version 4) for primaries with the curve of sRGB. It has only 440
    bytes, because it is embedded in every published file."""
    white = _white(colours.primaries)
    adaptation = _adaptation(white, D50)
    adapted = _multiply(adaptation, _to_xyz(colours.primaries))
    numbers = (2.4, 1 / 1.055, 0.055 / 1.055, 1 / 12.92, 0.04045)  # IEC 61966-2-1
    curve = b"para" + bytes(4) + struct.pack(">HH5i", 3, 0, *(round(value * 65_536) for value in numbers))
    text = ("sRGB" if colours.primaries == BT709 else "P3").encode("utf-16-be")
    name = b"mluc" + bytes(4) + struct.pack(">II4sII", 1, 12, b"enUS", len(text), 28) + text
    matrix = (
        b"sf32"
        + bytes(4)
        + struct.pack(">9i", *(round(65_536 * value) for row in adaptation for value in row))
    )
    red, green, blue = zip(*adapted, strict=True)
    tags = [
        *((b"desc", name), (b"cprt", name), (b"wtpt", _xyz_tag(D50)), (b"chad", matrix)),
        *((b"rXYZ", _xyz_tag(red)), (b"gXYZ", _xyz_tag(green)), (b"bXYZ", _xyz_tag(blue))),
        *((b"rTRC", curve), (b"gTRC", curve), (b"bTRC", curve)),
    ]
    start = 128 + 4 + 12 * len(tags)
    table, blocks = b"", b""
    for tag, body in tags:  # equal bodies are stored once
        if body not in blocks:
            blocks += body
        table += struct.pack(">4sII", tag, start + blocks.index(body), len(body))
    head = struct.pack(
        ">I4sI4s4s4s12x4s28xiii48x", start + len(blocks), b"", 0x04200000, b"mntr", b"RGB ", b"XYZ ", b"acsp",
        *(round(value * 65_536) for value in D50),
    )  # fmt: skip
    return head + struct.pack(">I", len(tags)) + table + blocks


def with_srgb_curves(profile: bytes) -> bytes:
    """Return an ICC profile with the same primaries and the curve of sRGB; empty if it describes its colours
    by tables."""
    entries = _entries(profile)
    if any(tag.startswith((b"A2B", b"D2B", b"B2A", b"B2D")) for tag in entries):
        return b""
    curve = _curve_tag(SRGB)
    changed = bytearray(profile + bytes(-len(profile) % 4) + curve)
    struct.pack_into(">I", changed, 0, len(changed))
    for tag, entry in entries.items():
        if tag.endswith(b"TRC"):
            struct.pack_into(">II", changed, entry + 4, len(changed) - len(curve), len(curve))
    return bytes(changed)


def _entries(profile: bytes) -> dict[bytes, int]:
    """Return where the table of an ICC profile lists each tag: its name, offset and size."""
    count = min(int.from_bytes(profile[128:132], "big"), TAGS_MAX)
    return {profile[at : at + 4]: at for at in range(132, min(132 + 12 * count, len(profile) - 11), 12)}


def from_xyz(primaries: Primaries, white: Vector = D50) -> Matrix:
    """Return the matrix from XYZ with this white to linear RGB."""
    return _invert(_multiply(_adaptation(_white(primaries), white), _to_xyz(primaries)))


def exceeds_srgb(profile: bytes) -> bool:
    """Return whether an ICC profile with a matrix describes clearly stronger colours than sRGB has."""
    colorants = _colorants(profile)
    if colorants is None:
        return False
    to_srgb = from_xyz(BT709)
    return any(min(_apply(to_srgb, colorant)) < -STRONGER for colorant in colorants)


def _colorants(profile: bytes) -> tuple[Vector, Vector, Vector] | None:
    """Return the XYZ values of red, green and blue (ICC.1:2010, §8.3.3); None if the profile has no
    matrix."""
    colorants: dict[bytes, Vector] = {}
    for tag, entry in _entries(profile).items():
        at = int.from_bytes(profile[entry + 4 : entry + 8], "big")
        if tag in (b"rXYZ", b"gXYZ", b"bXYZ") and len(profile) >= at + 20:
            x, y, z = struct.unpack_from(">iii", profile, at + 8)
            colorants[tag] = x / 65_536, y / 65_536, z / 65_536
    return (colorants[b"rXYZ"], colorants[b"gXYZ"], colorants[b"bXYZ"]) if len(colorants) == 3 else None


def declared_by(profile: bytes) -> Colours | None:
    """PQ or HLG, if an ICC profile declares it in its `cicp` tag (ICC.1:2022, §9.2.17); the profile's own
    tables are only an approximation."""
    entry = _entries(profile).get(b"cicp")
    if entry is None:
        return None
    at = int.from_bytes(profile[entry + 4 : entry + 8], "big")
    points = profile[at + 8 : at + 10]
    colours = from_code_points(*points) if len(points) == 2 else None
    return colours if colours and colours.is_hdr else None


def light(colours: Colours, code: float) -> float:
    """Return the light of a grey of this code (0 to 1), in cd/m²."""
    value = _linear(colours, code)
    return value if colours.curve == "pq" else float(HLG_NITS * value**HLG_GAMMA)


def packing(colours: Colours, codes: int, brightest: int) -> tuple[list[int], Colours]:
    """Fit a PQ or HLG picture with `codes` codes, of which it uses those up to `brightest`, into eight bits.
    Returns the new code of each old one, and the meaning of the new codes."""
    top = max(_linear(colours, brightest / (codes - 1)), 1e-6)
    table = [255] * codes
    for code in range(min(brightest, codes - 1) + 1):
        table[code] = round(255 * (_linear(colours, code / (codes - 1)) / top) ** (1 / PACKED_GAMMA))
    return table, msgspec.structs.replace(colours, brightest=top)


def _linear(colours: Colours, code: float) -> float:
    """Return the light of one channel: in cd/m² for PQ, as the camera saw it (0 to 1) for HLG."""
    if colours.brightest:
        return float(colours.brightest * code**PACKED_GAMMA)
    return _pq_to_nits(code) if colours.curve == "pq" else _hlg_to_scene(code)


def sdr_table(colours: Colours, peak: float, target: Primaries = BT709) -> list[float]:
    """Return the table for a PQ or HLG picture whose brightest parts have `peak` cd/m²: TABLE_EDGE³ times
    red, green and blue from 0 to 1 with the primaries of `target` and the curve of sRGB, red changing
    fastest."""
    steps = [at / (TABLE_EDGE - 1) for at in range(TABLE_EDGE)]
    unit = WHITE_NITS if colours.curve == "pq" else 1.0
    lights = [_linear(colours, step) / unit for step in steps]
    tone = _tone_curve(max(peak, WHITE_NITS))
    (rr, rg, rb), (gr, gg, gb), (br, bg, bb) = _multiply(
        _invert(_to_xyz(target)),
        _multiply(_adaptation(_white(colours.primaries), _white(target)), _to_xyz(colours.primaries)),
    )
    plain = [tone(value) for value in lights]
    table: list[float] = []
    for z, blue in enumerate(lights):
        for y, green in enumerate(lights):
            for x, red in enumerate(lights):
                if colours.curve == "pq":
                    r, g, b = plain[x], plain[y], plain[z]
                else:
                    luminance = _dot(BT2020_LUMINANCE, (red, green, blue))
                    scale = HLG_NITS / WHITE_NITS * luminance ** (HLG_GAMMA - 1) if luminance else 0.0
                    r, g, b = tone(scale * red), tone(scale * green), tone(scale * blue)
                table += (
                    _to_srgb_code(rr * r + rg * g + rb * b),
                    _to_srgb_code(gr * r + gg * g + gb * b),
                    _to_srgb_code(br * r + bg * g + bb * b),
                )
    return table


def _tone_curve(peak: float) -> Callable[[float], float]:
    """Return a function that compresses the light of one colour, where 1 is white, so that `peak` cd/m²
    become white."""
    top = _nits_to_pq(peak)
    white = _nits_to_pq(WHITE_NITS) / top
    knee = 1.5 * white - 0.5

    def tone(value: float) -> float:
        if value <= 0 or white >= 1:
            return value
        code = _nits_to_pq(value * WHITE_NITS) / top
        if code <= knee:
            return value
        t = min(1.0, (code - knee) / (1 - knee))
        toned = (
            (2 * t**3 - 3 * t**2 + 1) * knee
            + (t**3 - 2 * t**2 + t) * (1 - knee)
            + (3 * t**2 - 2 * t**3) * white
        )
        return _pq_to_nits(toned * top) / WHITE_NITS

    return tone


def _pq_to_nits(code: float) -> float:
    """Convert a code to cd/m² by SMPTE ST 2084, as in ITU-R BT.2100, table 4."""
    power = code ** (1 / 78.84375)
    return float(
        PQ_NITS * (max(power - 0.8359375, 0.0) / (18.8515625 - 18.6875 * power)) ** (1 / 0.1593017578125)
    )


def _nits_to_pq(nits: float) -> float:
    power = (nits / PQ_NITS) ** 0.1593017578125
    return float(((0.8359375 + 18.8515625 * power) / (1 + 18.6875 * power)) ** 78.84375)


def _hlg_to_scene(code: float) -> float:
    """Convert a code to scene light from 0 to 1 by ITU-R BT.2100, table 5."""
    if code <= 0.5:
        return code * code / 3
    return (math.exp((code - 0.55991073) / 0.17883277) + 0.28466892) / 12


def _to_srgb_code(value: float) -> float:
    """Convert light to an sRGB code by IEC 61966-2-1; other colours than the target's are clipped."""
    if value >= 1:
        return 1.0
    if value <= 0.0031308:
        return max(0.0, 12.92 * value)
    return float(1.055 * value ** (1 / 2.4) - 0.055)


def _from_srgb_code(code: float) -> float:
    return code / 12.92 if code <= 0.04045 else float(((code + 0.055) / 1.055) ** 2.4)


def _curve_tag(colours: Colours) -> bytes:
    if colours.curve == "gamma":
        return b"curv" + bytes(4) + struct.pack(">IH", 1, round(colours.gamma * 256))
    points = [round(65_535 * _from_srgb_code(at / (CURVE_POINTS - 1))) for at in range(CURVE_POINTS)]
    return b"curv" + bytes(4) + struct.pack(f">I{CURVE_POINTS}H", CURVE_POINTS, *points)


def _xyz_tag(xyz: Sequence[float]) -> bytes:
    return b"XYZ " + bytes(4) + struct.pack(">iii", *(round(value * 65_536) for value in xyz))


def _white(primaries: Primaries) -> Vector:
    x, y = primaries.white
    return x / y, 1.0, (1 - x - y) / y


def _to_xyz(primaries: Primaries) -> Matrix:
    """Return the matrix from linear RGB to CIE XYZ. Raises ZeroDivisionError if the three primaries lie on a
    line."""
    points = (primaries.red, primaries.green, primaries.blue)
    columns = [(x / y, 1.0, (1 - x - y) / y) for x, y in points]
    rows: Matrix = tuple(zip(*columns, strict=True))  # type: ignore[assignment]
    scales = _apply(_invert(rows), _white(primaries))
    return tuple(tuple(a * b for a, b in zip(row, scales, strict=True)) for row in rows)  # type: ignore[return-value]


def _adaptation(source: Vector, target: Vector) -> Matrix:
    """Return the Bradford matrix, as in ICC.1:2022, annex E."""
    cones = [to / of for of, to in zip(_apply(BRADFORD, source), _apply(BRADFORD, target), strict=True)]
    scaled: Matrix = tuple(
        tuple(cone * value for value in row) for cone, row in zip(cones, BRADFORD, strict=True)
    )  # type: ignore[assignment]
    return _multiply(_invert(BRADFORD), scaled)


def _dot(left: Sequence[float], other: Sequence[float]) -> float:
    return sum(a * b for a, b in zip(left, other, strict=True))


def _apply(matrix: Matrix, vector: Vector) -> Vector:
    return _dot(matrix[0], vector), _dot(matrix[1], vector), _dot(matrix[2], vector)


def _multiply(left: Matrix, other: Matrix) -> Matrix:
    columns = tuple(zip(*other, strict=True))
    return tuple(tuple(_dot(row, column) for column in columns) for row in left)  # type: ignore[return-value]


def _invert(matrix: Matrix) -> Matrix:
    (a, b, c), (d, e, f), (g, h, i) = matrix
    determinant = a * (e * i - f * h) - b * (d * i - f * g) + c * (d * h - e * g)
    return (
        ((e * i - f * h) / determinant, (c * h - b * i) / determinant, (b * f - c * e) / determinant),
        ((f * g - d * i) / determinant, (a * i - c * g) / determinant, (c * d - a * f) / determinant),
        ((d * h - e * g) / determinant, (b * g - a * h) / determinant, (a * e - b * d) / determinant),
    )

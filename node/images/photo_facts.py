"""Reads how a photo was taken: camera, lens, exposure and time, from EXIF, XMP and maker notes.

Cameras pad texts with spaces and NULs, repeat the maker in the model, and write zeros, dashes or impossible
numbers for what they do not know. The place is never read. Runs without a codec.
"""

import re
import struct
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import msgspec

from node.images import exif, xmp
from node.images.capture_times import read_time, standard_time
from node.images.descriptions import read_description
from node.images.exif import Directory, Exif
from node.images.metadata import maker_notes
from node.images.metadata.blocks import LENS_MODEL, Metadata, read_metadata
from node.images.probe import MediaType
from node.images.xmp import EXIF, TIFF
from node.runtime.text_input import cleaned
from node.social.records import FACT_MAX, ExactTime, PhotoDescription, PhotoFacts

LENS_MAKE, LENS_SPECIFICATION, DNG_LENS_INFO = 0xA433, 0xA432, 0xC630
FOCAL_LENGTH, FOCAL_LENGTH_35_MM = 0x920A, 0xA405
F_NUMBER, APERTURE = 0x829D, 0x9202
EXPOSURE_TIME, SHUTTER_SPEED = 0x829A, 0x9201
# ISO; the others have the value if it does not fit into the first (EXIF 2.32, §4.6.5, table 8).
ISO_TAGS: Final = (0x8827, 0x8833, 0x8831, 0x8832)
ISO_UNKNOWN: Final = 65_535
FILM: Final = -1  # EXIF has no tag for it

AUX, EXIF_EX = "http://ns.adobe.com/exif/1.0/aux/", "http://cipa.jp/exif/1.0/"
MICROSOFT: Final = ("http://ns.microsoft.com/photo/1.0/", "http://ns.microsoft.com/photo/1.0")
# The properties of XMP that stand for each tag, as namespace and name.
XMP_TEXTS: Final = {
    exif.MAKE: [(TIFF, "Make")],
    exif.MODEL: [(TIFF, "Model")],
    LENS_MODEL: [
        (EXIF_EX, "LensModel"),
        (AUX, "Lens"),
        *((space, "LensModel") for space in (EXIF, *MICROSOFT)),
    ],
    LENS_MAKE: [(EXIF_EX, "LensMake"), *((space, "LensManufacturer") for space in MICROSOFT)],
    FILM: [
        ("http://analogexif.sourceforge.net/ns/", "Film"),
        ("http://analogexif.sourceforge.net/ns", "Film"),
    ],
}
XMP_NUMBERS: Final = {
    LENS_SPECIFICATION: [(EXIF_EX, "LensSpecification"), (AUX, "LensInfo")],
    FOCAL_LENGTH: [(EXIF, "FocalLength")],
    FOCAL_LENGTH_35_MM: [(EXIF, "FocalLengthIn35mmFilm")],
    F_NUMBER: [(EXIF, "FNumber")],
    APERTURE: [(EXIF, "ApertureValue")],
    EXPOSURE_TIME: [(EXIF, "ExposureTime")],
    SHUTTER_SPEED: [(EXIF, "ShutterSpeedValue")],
    ISO_TAGS[0]: [(EXIF, "ISOSpeedRatings"), (EXIF_EX, "PhotographicSensitivity")],
    ISO_TAGS[1]: [(EXIF_EX, "ISOSpeed"), (EXIF_EX, "RecommendedExposureIndex")],
}

# Words after which the name of a maker only says what kind of company it is.
COMPANY: Final = frozenset(
    (
        *("corporation", "corp", "co", "company", "ltd", "inc", "ag", "gmbh", "optical", "imaging", "camera"),
        *("computer", "electronics", "electric", "techwin", "technologies", "mobile", "communications"),
        *("global", "international"),
    )
)
BRANDS: Final = frozenset(
    ("pentax", "nokia", "kodak", "ricoh", "olympus", "lumix")
)  # with other makers' names
UNKNOWN: Final = frozenset(("", "unknown", "none", "n/a", "null", "undefined", "default", "other"))
_NO_LENS: Final = re.compile(r"[0. -]+mm(?: f/?[0.-]+)?|no[ -]?lens|unknown\b.*|\d{5,}", re.IGNORECASE)
_SCANNER: Final = re.compile(r"scan|perfection|opticfilm|noritsu|frontier|\bSP-?\d000\b", re.IGNORECASE)
_FRACTION: Final = re.compile(r"(-?\d+(?:\.\d+)?)(?:/(\d+))?")


class PhotoDetails(NamedTuple):
    description: PhotoDescription
    facts: PhotoFacts
    standard_facts: PhotoFacts
    exact_time: ExactTime | None


def read_photo(data: bytes, kind: MediaType) -> PhotoDetails:
    """Return the texts of a file, its facts, and its standard facts (see `Processed`). Never fails: what is
    unreadable or impossible is left out."""
    metadata = read_metadata(data, kind)
    standard = msgspec.structs.replace(facts_of(metadata.standard), focal_length="")
    # TIFF and DNG files may have all tags in their first directory.
    sources = [
        Exif(tags.exif.order, tags.exif.image, tags.exif.image | tags.exif.photo) for tags in metadata.tags
    ]
    sources.append(_as_tags(metadata.properties))
    facts = _all_facts(metadata, sources)
    taken, exact_time = read_time(metadata, by_camera=_is_by_camera(facts))
    facts = msgspec.structs.replace(facts, taken=taken)
    return PhotoDetails(read_description(metadata), facts, standard, exact_time)


def _is_by_camera(facts: PhotoFacts) -> bool:
    has_exposure = facts.aperture or facts.shutter_speed or facts.iso
    return bool(has_exposure or facts.camera) and not _SCANNER.search(facts.camera)


def _all_facts(metadata: Metadata, sources: Sequence[Exif]) -> PhotoFacts:
    """Take each fact from the first source that has it. Any name of the lens is preferred to its range."""
    facts = {
        name: value
        for tags in reversed(sources)
        for name, value in msgspec.structs.asdict(facts_of(tags)).items()
        if value
    }
    # The 35 mm equivalent counts only if no source has the real value.
    for tags in reversed(sources):
        if focal_length := _millimetres(_first(tags, FOCAL_LENGTH)):
            facts["focal_length"] = focal_length
    facts["lens"] = next(filter(None, _lenses(metadata, sources)), "")
    return PhotoFacts(**facts)


def _lenses(metadata: Metadata, sources: Sequence[Exif]) -> Iterator[str]:
    for tags in sources:
        name, make = _lens_name(tags), _text(tags.photo, LENS_MAKE)
        brand = make.lower().partition(" ")[0]
        is_evident = brand in f"{name} {_text(tags.image, exif.MAKE)}".lower()
        yield name if is_evident or not name else _camera(make, name)
    noted = list(maker_notes.lenses(metadata))
    yield from (cleaned(lens.name, FACT_MAX) for lens in noted if not _NO_LENS.fullmatch(lens.name))
    for tags in sources:
        yield from (_lens(tags.fractions(tags.photo.get(tag))) for tag in (LENS_SPECIFICATION, DNG_LENS_INFO))
    yield from (_lens(lens.numbers) for lens in noted)


def _as_tags(properties: xmp.Texts) -> Exif:
    """Return the facts in XMP as the tags that they stand for."""
    tags: Directory = {}
    for tag, names in (XMP_TEXTS | XMP_NUMBERS).items():
        texts = (
            cleaned(" ".join(properties.get(f"{{{space}}}{name}", ())), FACT_MAX) for space, name in names
        )
        if tag == LENS_MODEL:
            texts = (text for text in texts if _known(text) and not _NO_LENS.fullmatch(text))
        text = next((text for text in texts if text.strip(" -")), "")
        if tag in XMP_TEXTS:
            tags[tag] = exif.Entry(exif.UNDEFINED, len(text.encode()), text.encode())
            continue
        pairs = ((float(above), int(below or 1)) for above, below in _FRACTION.findall(text))
        numbers = [above / below if below else 0 for above, below in pairs]
        tags[tag] = exif.Entry(exif.DOUBLE, len(numbers), struct.pack(f">{len(numbers)}d", *numbers))
    return Exif(">", tags, tags)


def facts_of(tags: Exif) -> PhotoFacts:
    image, photo = tags.image, tags.photo
    return PhotoFacts(
        camera=_camera(_text(image, exif.MAKE), _text(image, exif.MODEL)),
        lens=_lens_name(tags) or _lens(tags.fractions(photo.get(LENS_SPECIFICATION))),
        aperture=_aperture(tags),
        shutter_speed=_shutter_speed(tags),
        iso=_iso(tags),
        taken=standard_time(photo),
        focal_length=_millimetres(_first(tags, FOCAL_LENGTH) or _first(tags, FOCAL_LENGTH_35_MM)),
        film=_text(photo, FILM),
    )


def _text(tags: Directory, tag: int) -> str:
    return _known(cleaned(exif.text_of(tags.get(tag)), FACT_MAX))


def _known(text: str) -> str:
    is_empty = text.lower() in UNKNOWN or not any(letter.isalnum() and letter != "0" for letter in text)
    return "" if is_empty else text


def _camera(make: str, model: str) -> str:
    """Return the usual name: "NIKON CORPORATION" and "NIKON D750" are a "NIKON D750"."""
    words = make.replace(",", " ").split()
    count = next((at for at, word in enumerate(words) if at and word.lower().strip(".") in COMPANY), None)
    brand = " ".join(words[:count])
    if not model or not brand:
        return model or brand
    first = model.split()[0].lower()
    if first in BRANDS or first in make.lower().split() or model.lower().startswith(brand.lower()):
        return model
    return f"{brand} {model}"[:FACT_MAX]


def _lens(specification: Sequence[float | None]) -> str:
    """Return a name such as "24–70 mm f/2.8", from the shortest and longest focal length and their
    f-numbers."""
    if len(specification) != 4:
        return ""
    shortest, longest = map(_millimetres, specification[:2])
    if not shortest:
        return ""
    is_zoom = bool(longest) and float(longest) > float(shortest)
    stops = "–".join(dict.fromkeys(filter(None, map(_f_number, specification[2 : 3 + is_zoom]))))
    return (f"{shortest}–{longest} mm" if is_zoom else f"{shortest} mm") + (f" f/{stops}" if stops else "")


def _lens_name(tags: Exif) -> str:
    name = _text(tags.photo, LENS_MODEL)
    return "" if _NO_LENS.fullmatch(name) else name


def _millimetres(value: float | None) -> str:
    return f"{round(value, 2):g}" if value and 0.1 <= value < 10_000 else ""


def _f_number(value: float | None) -> str:
    return f"{round(value, 2 if value < 1 else 1):g}" if value and 0.5 <= value <= 1000 else ""


def _aperture(tags: Exif) -> str:
    value = _first(tags, F_NUMBER)
    if not value and (steps := _first(tags, APERTURE)) and abs(steps) < 20:
        value = 2 ** (steps / 2)
    return _f_number(value)


def _shutter_speed(tags: Exif) -> str:
    seconds = _first(tags, EXPOSURE_TIME)
    if not seconds and (steps := _first(tags, SHUTTER_SPEED)) is not None and abs(steps) < 20:
        seconds = 2**-steps
    if not seconds or not 1e-6 <= seconds <= 1e6:
        return ""
    if seconds < 0.25001:
        return f"1/{round(1 / seconds)}"
    return f"{seconds:.1f}".removesuffix(".0")


def _first(tags: Exif, tag: int) -> float | None:
    return next(iter(tags.fractions(tags.photo.get(tag))), None)


def _iso(tags: Exif) -> int:
    for tag in ISO_TAGS:
        value = _first(tags, tag) or 0
        if 1 <= value < 10_000_000 and value != ISO_UNKNOWN:
            return int(value)
    return 0

"""Reads when a photo was taken, from EXIF, XMP and IPTC; pure.

Archives often know only the year or the month of an old picture, and their scans also have the time of
scanning. The time zone would reveal a part of the place, so it is kept apart from the clock.
"""

import re
from collections.abc import Iterator
from datetime import datetime
from typing import Final, NamedTuple

from node.images import exif
from node.images.metadata.blocks import Metadata, iim_sets
from node.images.xmp import DC, EXIF, PHOTOSHOP
from node.runtime.text_input import cleaned
from node.social.records import FACT_MAX, FIRST_YEAR, ExactTime

TAKEN, DIGITISED = 0x9003, 0x9004


class Fields(NamedTuple):
    """Where each standard has one kind of time."""

    exif: tuple[int, int, int]  # the clock, the zone and the fraction of a second
    xmp: tuple[str, ...]
    iim: tuple[int, int]  # the date and the time, in record 2


OF_CREATION: Final = Fields(
    (TAKEN, 0x9011, 0x9291), (f"{{{EXIF}}}DateTimeOriginal", f"{{{PHOTOSHOP}}}DateCreated"), (55, 60)
)
OF_FILE: Final = Fields(
    (DIGITISED, 0x9012, 0x9292),
    (f"{{{EXIF}}}DateTimeDigitized", "{http://ns.adobe.com/xap/1.0/}CreateDate", f"{{{DC}}}date"),
    (62, 63),
)
OLDER_YEARS_MIN: Final = 2  # a smaller difference comes from a wrong clock, or from last year's template
# A camera has the right time, unless it copies a print from before digital cameras were common.
PRINT_YEARS_MIN: Final = 10
PRINT_YEAR_MAX: Final = 1999
# Programs write the first day of their calendar for an unknown date, and cameras after a reset.
EPOCHS: Final = (
    *("1899-12-30", "1900-01-01", "1904-01-01", "1969-12-31", "1970-01-01", "1980-01-01"),
    *("2000-01-01", "2001-01-01"),
)

_DAY: Final = re.compile(r"(\d{4})(?:\D(\d\d?)\D(\d\d?)|(\d\d)(\d\d)(?!\d))")
# An unknown month or day is left out, or filled with zeros or spaces.
_MONTH: Final = re.compile(r"(\d{4})(?:[-:/.]?(\d\d)|[-:/.](\d))?(?:[-:/.]?00?(?:[T ].*)?|[-:/. 0]*)")
# A sign after an ISO date, the hour or the minutes begins the zone, unless it separates all numbers.
_CLOCK: Final = re.compile(
    r"T([01]\d|2[0-3])(?=Z|\+|-\d\d:?\d\d$)"
    r"|(?!(?:\+|(?<=-\d\d)-)\d\d:\d\d$)\D+(\d\d?)(\D)(\d\d?)(?:(?:\3|[^\d+-])(\d\d?))?"
    r"|[T ](\d\d)(\d\d)(\d\d)?"
)
_AFTER_CLOCK: Final = re.compile(r"(?:[.,](\d+))?(.*)")
_ZONE: Final = re.compile(r"Z|([+-])(0?\d|1[0-4])(?::?([0-5]\d))?")


class Time(NamedTuple):
    clock: str = ""  # as `PhotoFacts.taken`
    zone: str = ""
    fraction: str = ""
    is_exif: bool = False


def read_time(metadata: Metadata, *, by_camera: bool) -> tuple[str, ExactTime | None]:
    """Return the time as `PhotoFacts.taken` has it, with its zone and its fraction of a second."""
    created, digitised = (
        [time for time in _times(metadata, fields) if time.clock] for fields in (OF_CREATION, OF_FILE)
    )
    known = [time for time in created if time.is_exif or not time.clock.startswith(EPOCHS)]
    clocks = [time.clock for time in known or digitised or created]
    if not clocks:
        return "", None
    taken = clocks[0]
    # A scanner, or a camera that copies a print, writes its own time as that of the creation too.
    if not digitised or any(time.clock == taken for time in digitised):
        taken = next((clock for clock in clocks if _is_much_older(clock, taken, by_camera)), taken)
    taken = next((time.clock for time in created + digitised if time.clock.startswith(f"{taken}T")), taken)
    return taken, _exact([time for time in created + digitised if time.clock == taken and "T" in taken])


def standard_time(tags: exif.Directory) -> str:
    """Return the time in EXIF alone, if it has at least a day."""
    clocks = (_parsed(exif.text_of(tags.get(tag))).clock for tag in (TAKEN, DIGITISED))
    return next((clock for clock in clocks if len(clock) > len("1998-07")), "")


def _is_much_older(clock: str, other: str, by_camera: bool) -> bool:
    year, later = int(clock[:4]), int(other[:4])
    latest = min(later - PRINT_YEARS_MIN, PRINT_YEAR_MAX) if by_camera else later - OLDER_YEARS_MIN
    return year <= latest and not clock.startswith(EPOCHS)


def _times(metadata: Metadata, fields: Fields) -> Iterator[Time]:
    """Yield the times of one kind, the most reliable first."""
    for tags in metadata.tags:
        entries = tags.exif.image | tags.exif.photo  # TIFF and DNG files may have only the first directory
        text, zone, fraction = (exif.text_of(entries.get(tag)).strip() for tag in fields.exif)
        time = _parsed(text)._replace(is_exif=True)
        yield time._replace(zone=zone, fraction=fraction)
        yield time
    yield from (_parsed(text) for name in fields.xmp for text in metadata.properties.get(name, ())[:1])
    sets = iim_sets(metadata.iim)
    day, hour = (exif.decoded(sets.get((2, number), [b""])[0]).strip() for number in fields.iim)
    if hour and not hour.startswith("000000"):  # which stands for an unknown time
        yield _parsed(f"{day}T{hour}")
    yield _parsed(day)


def _parsed(text: str) -> Time:
    """Read a year, a month, a day or a time. The result is empty if there is no such time."""
    text = cleaned(text, FACT_MAX)
    day = _DAY.match(text)
    numbers = [int(part) for part in day.groups() if part] if day else []
    if day is None or 0 in numbers:
        match = _MONTH.fullmatch(text)
        year, month = (int(match[1]), int(match[2] or match[3] or 0)) if match else (0, 0)
        if year < FIRST_YEAR or month > 12:
            return Time()
        return Time(f"{year}-{month:02}" if month else str(year))
    clock = _CLOCK.match(text, day.end())
    if clock:
        numbers += [int(part) for part in clock.groups() if part and part.isdecimal()]
    try:
        time = datetime(*numbers)  # type: ignore[arg-type]
    except ValueError:
        return Time()
    if time.year < FIRST_YEAR:
        return Time()
    rest = clock and _AFTER_CLOCK.match(text, clock.end())
    return Time(time.isoformat(), rest[2].strip(), rest[1] or "") if rest else Time(time.date().isoformat())


def _exact(times: list[Time]) -> ExactTime | None:
    """Take the zone and the fraction of a second from the first times that have them."""
    zone, minutes = next(filter(None, (_ZONE.fullmatch(time.zone) for time in times)), None), None
    if zone is not None:
        minutes = (-1 if zone[1] == "-" else 1) * (60 * int(zone[2] or 0) + int(zone[3] or 0))
    digits = next((time.fraction for time in times if time.fraction.isdecimal()), "")
    exact = ExactTime(minutes, int(digits[:6].ljust(6, "0")))
    return None if exact == ExactTime() else exact

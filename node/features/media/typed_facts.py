"""Turns the facts of a photo, as people type them, into those that are stored; pure."""

import re
import unicodedata
from collections.abc import Callable
from datetime import datetime
from typing import Annotated, Any, Final

import msgspec
from msgspec import UNSET, UnsetType

from cluster.partition.commands import Refused
from node.runtime.text_input import cleaned
from node.social.records import FACT_MAX, FIRST_YEAR, PhotoFacts

Text = Annotated[str, msgspec.Meta(max_length=FACT_MAX)]

_NUMBER: Final = r"(\d+(?:\.\d+)?|\.\d+)"
_MIXED_NUMBER: Final = re.compile(r"(\d+) ?([¼-¾⅐-⅞])")
_THOUSANDS: Final = re.compile(r"[1-9]\d{0,2}\.\d{3}")  # or three decimals
_APERTURE: Final = re.compile(rf"(?:[fƒ] ?[/:]?|1 ?:)? ?{_NUMBER}")
_FOCAL_LENGTH: Final = re.compile(rf"(?:f ?= ?)?{_NUMBER} ?(mm|cm)?")
_SECONDS: Final = re.compile(rf"{_NUMBER}(?: ?/ ?{_NUMBER}(?:th)?)? ?(\D*?)\.?")
_UNITS_S: Final = {
    **dict.fromkeys(("", "s", "sec", "secs", "second", "seconds", "sek", "sekunde", "sekunden"), 1),
    **dict.fromkeys(('"', "”", "“", "''", "′′"), 1),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes", "minuten"), 60),
    **dict.fromkeys(("h", "hour", "hours", "std", "stunde", "stunden"), 3600),
    "ms": 0.001,
}
_ISO: Final = re.compile(r"(?:(?:iso|asa|ei)[ :-]*)?(\d+(?:[ .]\d{3})*)(?: ?/ ?\d\d? ?°| ?iso| ?asa)?")
_DAY_FIRST: Final = re.compile(r"^(\d\d?)\. ?(\d\d?)\. ?(\d{4})")
_TIME: Final = re.compile(r"(\d{4})(?:[-:/.](\d\d?)(?:[-:/.](\d\d?)(?:[t. ]+(\d\d?):(\d\d)(?::(\d\d))?)?)?)?")


class TypedFacts(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Null or "" clears a fact. Numbers may be texts such as "f/2,8", "1/125 s", "50mm" and "ISO 400"."""

    camera: Text | UnsetType | None = UNSET
    lens: Text | UnsetType | None = UNSET
    aperture: Text | float | UnsetType | None = UNSET
    shutter_speed: Text | float | UnsetType | None = UNSET
    iso: Text | int | UnsetType | None = UNSET
    taken: Text | UnsetType | None = UNSET
    focal_length: Text | float | UnsetType | None = UNSET
    film: Text | UnsetType | None = UNSET


def stored_values(typed: TypedFacts) -> dict[str, Any]:
    """Return the given fields of `PhotoFacts`. Raises Refused `invalid_field`."""
    given = msgspec.structs.asdict(typed).items()
    return {name: _stored(name, value) for name, value in given if value is not UNSET}


def _stored(name: str, value: str | float | None) -> Any:
    text = (
        "" if value is None else cleaned(f"{value:.9f}" if isinstance(value, float) else str(value), FACT_MAX)
    )
    if not text or name not in _PARSERS:
        return text or getattr(PhotoFacts(), name)
    parse, examples = _PARSERS[name]
    text = _MIXED_NUMBER.sub(lambda parts: f"{int(parts[1]) + unicodedata.numeric(parts[2]):.2f}", text)
    try:
        return parse(unicodedata.normalize("NFKC", text).lower().replace(",", ".").replace("\u2044", "/"))
    except (ValueError, KeyError, ZeroDivisionError):
        raise Refused("invalid_field", f"facts.{name}: {value!r}, want a value such as {examples}") from None


def _groups(pattern: re.Pattern[str], text: str) -> tuple[str, ...]:
    match = pattern.fullmatch(text)
    if match is None:
        raise ValueError(text)
    return match.groups(default="")


def _decimal(value: float, least: float, most: float) -> str:
    if not least <= value <= most:
        raise ValueError(value)
    return f"{value:.2f}".rstrip("0").removesuffix(".")


def _unambiguous(number: str) -> float:
    if _THOUSANDS.fullmatch(number):
        raise ValueError(number)
    return float(number)


def _aperture(text: str) -> str:
    return _decimal(float(_groups(_APERTURE, text)[0]), 0.5, 1000)


def _focal_length(text: str) -> str:
    number, unit = _groups(_FOCAL_LENGTH, text)
    return _decimal(_unambiguous(number) * (10 if unit == "cm" else 1), 0.1, 10_000)


def _shutter_speed(text: str) -> str:
    above, below, unit = _groups(_SECONDS, text)
    divisor = float(re.sub(r"\.(?=\d{3}$)", "", below) or 1)  # "1/1,000"
    seconds = _unambiguous(above) / divisor * _UNITS_S[unit]
    if above == "1" and divisor > 1 and _UNITS_S[unit] == 1:
        return f"1/{_decimal(divisor, 1, 1e6)}"
    return f"1/{_decimal(round(1 / seconds), 1, 1e6)}" if seconds <= 0.25 else _decimal(seconds, 0, 1e8)


def _iso(text: str) -> int:
    return int(_decimal(int(re.sub(r"\D", "", _groups(_ISO, text)[0])), 1, 1e7))


def _taken(text: str) -> str:
    parts = [int(part) for part in _groups(_TIME, _DAY_FIRST.sub(r"\3-\2-\1", text)) if part]
    year, month, day, hour, minute, second = parts + [0, 1, 1, 0, 0, 0][len(parts) :]
    if year < FIRST_YEAR:
        raise ValueError(text)
    written = datetime(year, month, day, hour, minute, second).isoformat()
    return written if len(parts) > 3 else written[: 1 + 3 * len(parts)]


_PARSERS: Final[dict[str, tuple[Callable[[str], Any], str]]] = {
    "aperture": (_aperture, "f/2.8"),
    "shutter_speed": (_shutter_speed, "1/125 or 2 s"),
    "iso": (_iso, "400"),
    "taken": (_taken, "1998, 1998-07, 1998-07-12 or 1998-07-12 18:30"),
    "focal_length": (_focal_length, "50 mm"),
}

"""Reads `Accept`, `Accept-Encoding` and `Accept-Language` (RFC 9110 §12.4.2 and §12.5); pure.

All three are lists of names with weights. Clients write them with and without spaces, in capitals, and in
several header lines.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final, NamedTuple

ENTRIES_MAX: Final = 50  # read per header; browsers send fewer than ten
ANY: Final = "*"
HEADERS_KEPT_MAX: Final = 1024  # each browser sends the same ones with all its requests
KEPT_CHARACTERS_MAX: Final = 200  # of such a header
# Codes that some browsers still send, and Norwegian, whose written standards are matched like scripts.
SAME_LANGUAGE: Final = {
    "iw": "he", "in": "id", "ji": "yi", "jw": "jv", "tl": "fil", "mo": "ro", "sh": "sr", "cmn": "zh",
    "nb": "no", "nn": "no",
}  # fmt: skip
# Browsers name a language by its region, and translators by its script.
USUAL_SCRIPTS: Final = {
    "zh": "hans", "zh-tw": "hant", "zh-hk": "hant", "zh-mo": "hant",
    "sr": "cyrl", "sr-me": "latn", "sr-cs": "latn", "sh": "latn",
    "no": "bokmål", "nb": "bokmål", "nn": "nynorsk",
}  # fmt: skip

StandIns = tuple[tuple[str, str], ...]


class _Subtags(NamedTuple):
    language: str
    script: str
    region: str


def weights(header: str) -> Mapping[str, float]:
    """Each name in lower case with its weight, in the header's order, without malformed entries."""
    return _known_weights(header) if len(header) <= KEPT_CHARACTERS_MAX else _weights(header)


def _weights(header: str) -> Mapping[str, float]:
    by_name: dict[str, float] = {}
    for entry in header.lower().split(",")[:ENTRIES_MAX]:
        name, *parameters = [part.strip() for part in entry.split(";")]
        weight = _weight(parameters)
        if name and weight is not None:
            by_name.setdefault(name, weight)
    return by_name


_known_weights = lru_cache(HEADERS_KEPT_MAX)(_weights)


def _weight(parameters: Iterable[str]) -> float | None:
    for parameter in parameters:
        name, _, value = parameter.partition("=")
        if name.strip() == "q":
            try:
                weight = float(value)
            except ValueError:
                return None
            return weight if 0 <= weight <= 1 else None
    return 1.0


def accepts(header: str, name: str) -> bool:
    """Return whether the header names `name`, or anything, and does not exclude it with a weight of zero."""
    by_name = weights(header)
    return by_name.get(name, by_name.get(ANY, 0.0)) > 0


def accepts_page(header: str) -> bool:
    """Return whether an `Accept` header names HTML, as browsers do for pages and programs do not."""
    return weights(header).get("text/html", 0.0) > 0


def wants_activity(header: str) -> bool:
    """Return whether an `Accept` header is that of another server, which asks for ActivityStreams."""
    return "application/activity+json" in header or "application/ld+json" in header


def best_language(header: str, languages: Iterable[str], stand_ins: StandIns = ()) -> str | None:
    """Return the preferred one of `languages` ("de", "pt-BR"); None if the header accepts none of them.

    A range counts for its nearest relative: `de-AT` for `de`, and `pt` for `pt-BR`. `stand_ins` are pairs of
    a range and the language that is nearest to it. Among equal weights the first in the header wins; if the
    header accepts any language, the first of `languages`.
    """
    choose = _known_language if len(header) <= KEPT_CHARACTERS_MAX else _best_language
    return choose(header, tuple(languages), stand_ins)


def _best_language(header: str, languages: tuple[str, ...], stand_ins: StandIns) -> str | None:
    ranges = weights(header.replace("_", "-"))
    named = {_subtags(name).language for name in ranges}
    substitutes = {name.lower(): tag.lower() for name, tag in stand_ins}
    allowed = [tag for tag in languages if ranges.get(tag.lower()) != 0]
    for name in sorted(filter(ranges.get, ranges), key=lambda name: (-ranges[name], name == ANY)):
        if name == ANY:
            fitting = [tag for tag in languages if _subtags(tag).language not in named]
        else:
            fitting = _relatives(substitutes.get(name, name), allowed)
        if fitting:
            return fitting[0]
    return None


def _relatives(name: str, languages: Iterable[str]) -> list[str]:
    """Return the tags with the language of a range, the nearest first. The script counts most."""
    asked = _subtags(name)

    def distance(tag: str) -> tuple[bool, ...]:
        _, script, region = _subtags(tag)
        return script not in ("", asked.script), script != asked.script, region != asked.region, bool(region)

    tags = (tag for tag in languages if _subtags(tag).language == asked.language)
    return sorted(tags, key=lambda tag: (distance(tag), tag.lower() != name))


def _subtags(tag: str) -> _Subtags:
    language, *parts = tag.lower().split("-")[:3]
    region = next((part for part in parts if len(part) in (2, 3)), "")
    usual = USUAL_SCRIPTS.get(f"{language}-{region}") or USUAL_SCRIPTS.get(language, "")
    script = next((part for part in parts if len(part) == 4), usual)
    return _Subtags(SAME_LANGUAGE.get(language, language), script, region)


_known_language = lru_cache(HEADERS_KEPT_MAX)(_best_language)

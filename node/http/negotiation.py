"""Reads `Accept`, `Accept-Encoding` and `Accept-Language` (RFC 9110 §12.4.2 and §12.5); pure.

All three are lists of names with weights. Clients write them with and without spaces, in capitals, and in
several header lines.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

ENTRIES_MAX: Final = 50  # read per header; browsers send fewer than ten
ANY: Final = "*"
HEADERS_KEPT_MAX: Final = 1024  # each browser sends the same ones with all its requests
KEPT_CHARACTERS_MAX: Final = 200  # of such a header
# Browsers name Chinese by its region, and translators by its script.
WITH_SCRIPT: Final = {
    "zh-cn": "zh-hans-cn", "zh-sg": "zh-hans-sg", "zh-tw": "zh-hant-tw", "zh-hk": "zh-hant-hk",
    "zh-mo": "zh-hant-mo",
}  # fmt: skip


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


def best_language(header: str, languages: Iterable[str]) -> str | None:
    """Return the preferred one of `languages` ("de", "pt-BR"); None if the header accepts none of them.

    A range counts for its nearest relative: `de-AT` for `de`, and `pt` for `pt-BR`. Among equal weights the
    first in the header wins; if the header accepts any language, the first of `languages`.
    """
    choose = _known_language if len(header) <= KEPT_CHARACTERS_MAX else _best_language
    return choose(header, tuple(languages))


def _best_language(header: str, languages: tuple[str, ...]) -> str | None:
    ranges = weights(header.replace("_", "-"))
    named = {name.partition("-")[0] for name in ranges}
    for name in sorted(filter(ranges.get, ranges), key=lambda name: (-ranges[name], name == ANY)):
        if name == ANY:
            fitting = [tag for tag in languages if tag.partition("-")[0] not in named]
        else:
            fitting = _relatives(name, (tag for tag in languages if ranges.get(tag.lower()) != 0))
        if fitting:
            return fitting[0]
    return None


def _relatives(name: str, languages: Iterable[str]) -> list[str]:
    """Return the tags with the language of a range. The nearest has most of its subtags, and few others."""
    asked = _subtags(name)
    tags = [tag for tag in languages if tag.partition("-")[0] == name.partition("-")[0]]
    return sorted(tags, key=lambda tag: (-len(_subtags(tag) & asked), tag.count("-")))


def _subtags(tag: str) -> set[str]:
    return set(WITH_SCRIPT.get(tag.lower(), tag.lower()).split("-"))


_known_language = lru_cache(HEADERS_KEPT_MAX)(_best_language)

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
    """Return the preferred one of `languages` (primary subtags: "de"); None if the header accepts none of
    them.

    A range counts for its language: `de-AT` for German. Among equal weights the first in the header wins; if
    the header accepts any language, the first of `languages`.
    """
    choose = _known_language if len(header) <= KEPT_CHARACTERS_MAX else _best_language
    return choose(header, tuple(languages))


def _best_language(header: str, languages: tuple[str, ...]) -> str | None:
    best: dict[str, float] = {}
    for name, weight in weights(header.replace("_", "-")).items():
        language = name.partition("-")[0]
        best[language] = max(weight, best.get(language, 0.0))
    places = {language: place for place, language in enumerate(best)}
    ranked = [
        (best.get(candidate, best.get(ANY, 0.0)), -places.get(candidate, len(best)), candidate)
        for candidate in languages
    ]
    weight, _, chosen = max(ranked, key=lambda entry: entry[:2])
    return chosen if weight > 0 else None


_known_language = lru_cache(HEADERS_KEPT_MAX)(_best_language)

"""Looks up the tag, the name and the plural forms of a language in Unicode's CLDR, through Babel."""

import re
from contextlib import suppress
from functools import cache
from typing import Final, NamedTuple

from babel import Locale, UnknownLocaleError
from babel.plural import PluralRule

FALLBACK: Final = "en"
# A language, a script and a region (BCP 47). Invariant: `Intl` in browsers accepts every such tag.
_TAG: Final = re.compile(r"([a-z]{2,3})(-[a-z]{4})?(-[a-z]{2}|-[0-9]{3})?")
MILLION: Final = 1_000_000  # has a form of its own in French and Spanish
COUNTS: Final = (*range(200), MILLION)  # enough to meet the forms of whole numbers
_ONE: Final = "i in 1 and v in 0"
_MILLIONS: Final = "e in 0 and i not in 0 and i mod 1000000 in 0 and v in 0 or e not in 0..5"


class LanguageTraits(NamedTuple):
    """The properties of a language that every page needs."""

    name: str  # in that language, as an entry of a list
    direction: str  # "ltr" or "rtl"
    plural_form: PluralRule


# Babel would load 7 MB of locale data for these, in each process. A test compares them with its results.
INCLUDED_TRAITS: Final = {
    "en": LanguageTraits("English", "ltr", PluralRule({"one": _ONE})),
    "de": LanguageTraits("Deutsch", "ltr", PluralRule({"one": _ONE})),
    "es": LanguageTraits("Español", "ltr", PluralRule({"one": "n in 1", "many": _MILLIONS})),
    "fr": LanguageTraits("Français", "ltr", PluralRule({"one": "i in 0..1", "many": _MILLIONS})),
}


class BadLanguage(ValueError):
    """A language or its file cannot be used. The message says why."""


def language_tag(written: str) -> str:
    """Return the usual spelling, such as `pt-BR` for `pt_br`. Raises BadLanguage."""
    if match := _TAG.fullmatch(written.strip().lower().replace("_", "-").replace("@latin", "-latn")):
        language, script, region = match.groups("")
        return locale_of(language).language + script.title() + region.upper()
    raise BadLanguage(f"{written!r} is not the code of a language, such as fr, pt-BR or sr-Latn")


def lineage(tag: str) -> list[str]:
    """Return a tag after its more general ones: `pt`, `pt-BR`."""
    parts = tag.split("-")
    return ["-".join(parts[: end + 1]) for end in range(len(parts))]


@cache
def locale_of(tag: str) -> Locale:
    """Return the nearest locale that CLDR has. Raises BadLanguage."""
    for general in reversed(lineage(tag)):
        with suppress(UnknownLocaleError):
            return Locale.parse(general, sep="-")
    raise BadLanguage(f"the language {tag!r} is not in Unicode's CLDR; use a code such as fr or pt-BR")


def traits_of(tag: str) -> LanguageTraits:
    return INCLUDED_TRAITS.get(tag) or traits_in_cldr(tag)


@cache
def traits_in_cldr(tag: str) -> LanguageTraits:
    language, *parts = tag.split("-")
    locale = locale_of(tag)
    name: str = locale.languages.get(language, language)
    name = name[0].title() + name[1:]
    details = ", ".join(locale.scripts.get(part) or locale.territories.get(part, part) for part in parts)
    name = f"{name} ({details})" if details else name
    return LanguageTraits(name, locale.text_direction, locale.plural_form)


@cache
def plural_counts(tag: str) -> dict[str, list[int]]:
    """Return the plural forms of whole numbers, each with its `COUNTS` in ascending order."""
    counts: dict[str, list[int]] = {}
    for count in COUNTS:
        counts.setdefault(traits_of(tag).plural_form(count), []).append(count)
    return counts


def usual_forms(tag: str) -> list[str]:
    """Return the plural forms that a translation should have."""
    return [form for form, counts in plural_counts(tag).items() if counts[0] < MILLION]

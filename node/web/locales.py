"""Looks up the tag, the name and the plural forms of a language in Unicode's CLDR, through Babel."""

import re
from collections.abc import Collection
from contextlib import suppress
from functools import cache
from typing import Final, NamedTuple

from babel import Locale, UnknownLocaleError
from babel.core import get_global
from babel.plural import PluralRule

FALLBACK: Final = "en"
# A language, a script and a region (BCP 47). Invariant: `Intl` in browsers accepts every such tag.
_TAG: Final = re.compile(r"([a-z]{2,3})(-[a-z]{4})?(-[a-z]{2}|-[0-9]{3})?")
# Editors also write the names of POSIX locales, which may have a character set and a modifier.
_POSIX: Final = re.compile(r"([^.@]*)(?:\.(?:utf|iso|gb|big|euc|koi|cp)[a-z0-9-]*)?(?:@(\w+))?")
_MODIFIERS: Final = {
    "": "", "euro": "", "latin": "-latn", "latn": "-latn", "cyrillic": "-cyrl", "cyrl": "-cyrl",
}  # fmt: skip
_FORMER_TAGS: Final = {"sh": "sr-latn", "prs": "fa-af", "zh-chs": "zh-hans", "zh-cht": "zh-hant"}
# The tags on which these build, although their spelling does not show it.
_PARENTS: Final = {
    "nb": "no", "nn": "no", "zh-CN": "zh-Hans", "zh-SG": "zh-Hans", "zh-TW": "zh-Hant", "zh-HK": "zh-Hant",
    "zh-MO": "zh-Hant",
}  # fmt: skip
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
    posix = _POSIX.fullmatch(written.strip().lower().replace("_", "-"))
    code, modifier = posix.groups("") if posix else ("", "")
    if modifier in _MODIFIERS and (match := _TAG.fullmatch(_FORMER_TAGS.get(code, code))):
        language, script, region = match.groups("")
        return locale_of(language).language + (script or _MODIFIERS[modifier]).title() + region.upper()
    raise BadLanguage(f"{written!r} is not the code of a language, such as fr, pt-BR or sr-Latn")


def lineage(tag: str) -> list[str]:
    """Return a tag after its more general ones: `pt`, `pt-BR`; or `zh`, `zh-Hant`, `zh-TW`."""
    parent = _PARENTS.get(tag) or tag.rpartition("-")[0]
    return [*lineage(parent), tag] if parent else [tag]


def stand_ins(tags: Collection[str]) -> dict[str, str]:
    """Return further tags that these serve, each with its substitute: `es-419` and `es-MX` serve each
    other, and `fr-FR` serves `fr`, whose main region it is. Loads CLDR only for a region or a script."""
    substitutes = {}
    for tag in (tag for tag in tags if "-" in tag):
        language, name = tag.partition("-")[0], tag.replace("-", "_")
        for child, parent in get_global("parent_exceptions").items():
            if name in (child, parent) and "_" in parent:
                substitutes[(child if name == parent else parent).replace("_", "-")] = tag
        if set(tag.split("-")) <= set(get_global("likely_subtags").get(language, "").split("_")):
            substitutes[language] = tag
    return {served: tag for served, tag in substitutes.items() if served not in tags}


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

"""The texts of pages, scripts, mails and push messages in each language of a site.

Later sources replace single texts of earlier ones: English, `pt`, `pt-BR`; and for each of these, the files
of Heliograph, then the operator's. So every language has every text. `translations.py` has the format.
"""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from markupsafe import Markup, escape

from node.http.negotiation import best_language
from node.web.locales import FALLBACK, lineage, stand_ins, traits_of
from node.web.translations import Text, Translations, read_folder, shipped

# The form for exactly one, whatever the rules of the page's language are. `static/words.js` knows it too.
SINGULAR: Final = "1"
LEFT_TO_RIGHT_MARK: Final = "\u200e"
_NEUTRAL_ENDS: Final = re.compile(r"^(?!\{name\})(?=[{\d“(@])|(?<=[.!?:…”)])$")


class Words:
    """The texts of one language: `words("likes", count=3)`. Raises KeyError for an unknown text."""

    def __init__(self, language: str, texts: Mapping[str, Text]) -> None:
        traits = traits_of(language)
        self.language = language
        self.direction = traits.direction
        self.texts = texts
        self._plural_form = traits.plural_form
        self._named: Words = self

    def named(self, name: str) -> Words:
        """Return the same texts, with the name of the site."""
        if not name:
            return self
        if self._named.texts["name"] != name:
            self._named = Words(self.language, {**self.texts, "name": name})
        return self._named

    def __call__(self, key: str, /, **values: object) -> str:
        text = self.texts[key]
        if isinstance(text, dict):
            count = values.get("count")
            if count == 1 and SINGULAR in text:
                text = text[SINGULAR]
            else:
                form = self._plural_form(count) if isinstance(count, int | float) else "other"
                text = text.get(form, text["other"])
        if "date" in values and isinstance(values["date"], Markup):  # an element of `dates.py`
            text = escape(text)
        return text.format_map(values) if values else text


class Catalogue:
    """All languages, English first. `folder` has the operator's files; `faults` says what was left out."""

    def __init__(self, folder: str = "") -> None:
        sources = (shipped(), read_folder(Path(folder)) if folder else Translations())
        self.faults = [fault for source in sources for fault in source.faults]
        self._stand_ins = tuple(stand_ins(sources[1].languages).items())
        english = translated_texts(FALLBACK, *sources)
        self.languages = {FALLBACK: Words(FALLBACK, english)}
        fallback = {key: _with_english_rule(text) for key, text in english.items()}
        for tag in sorted({tag for source in sources for tag in source.languages} - {FALLBACK}):
            texts = fallback
            if traits_of(tag).direction == "rtl":
                texts = {key: _with_english_direction(text) for key, text in fallback.items()}
            self.languages[tag] = Words(tag, texts | translated_texts(tag, *sources))

    def choose(self, chosen: str | None, accepted: str | None) -> Words:
        """Return the chosen language or its nearest relative, otherwise the best one that the browser accepts
        (RFC 9110 §12.5.4)."""
        if chosen in self.languages:
            return self.languages[chosen]
        for ranges in (chosen, accepted):
            if ranges and (language := best_language(ranges, self.languages, self._stand_ins)):
                return self.languages[language]
        return self.languages[FALLBACK]

    def names(self) -> list[tuple[str, str]]:
        """Return the tag of each language, and its name in that language."""
        return [(tag, traits_of(tag).name) for tag in self.languages]


def translated_texts(tag: str, *sources: Translations) -> dict[str, Text]:
    """Return the texts of a language for which it needs no English ones."""
    texts: dict[str, Text] = {}
    for general in lineage(tag):
        for source in sources:
            texts |= source.languages.get(general, {})
    return texts


def _with_english_direction(text: Text) -> Text:
    """Keep a number or a full stop at its end of an English text, in a page that runs from right to left."""
    if isinstance(text, str):
        return _NEUTRAL_ENDS.sub(LEFT_TO_RIGHT_MARK, text)
    return {form: _NEUTRAL_ENDS.sub(LEFT_TO_RIGHT_MARK, part) for form, part in text.items()}


def _with_english_rule(text: Text) -> Text:
    """Keep the rule of another language from choosing the form: `one` is also 0 in French, 21 in Russian."""
    if isinstance(text, str):
        return text
    return {SINGULAR: text.get("one", text["other"]), "other": text["other"]}

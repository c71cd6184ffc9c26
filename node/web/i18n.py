"""The texts of the web app: one file per language, for pages and scripts. A feature may add its own
in its folder `words`.

A text can contain values, `{name}`, and can have two plural forms, `one` and `other`, chosen by `count`. Both
languages have exactly these forms (Unicode's plural rules); another language may need its own rule.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec
from markupsafe import Markup, escape

from node.http.negotiation import best_language
from node.runtime.text_input import decode

FOLDER: Final = Path(__file__).parent / "words"
FALLBACK: Final = "en"

Text = str | dict[str, str]


class Words:
    """The texts of one language: `words("likes", count=3)`. Raises KeyError for an unknown text."""

    def __init__(self, language: str, texts: Mapping[str, Text]) -> None:
        self.language = language
        self.texts = texts
        self._named: Words = self

    def named(self, name: str) -> "Words":
        """Return the same texts, with the name of the site."""
        if not name:
            return self
        if self._named.texts["name"] != name:
            self._named = Words(self.language, {**self.texts, "name": name})
        return self._named

    def __call__(self, key: str, /, **values: object) -> str:
        text = self.texts[key]
        if isinstance(text, dict):
            text = text["one" if values.get("count") == 1 else "other"]
        if "date" in values and isinstance(values["date"], Markup):  # an element of `dates.py`
            text = escape(text)
        return text.format_map(values) if values else text


class Catalogue:
    """All languages. Raises OSError, NotText or msgspec.DecodeError for a malformed file."""

    def __init__(self, folder: Path = FOLDER) -> None:
        self.languages: dict[str, Words] = {}
        for path in sorted(folder.glob("*.json")):
            texts: dict[str, Text] = {}
            for file in (path, *sorted(folder.parents[1].glob(f"*/*/words/{path.name}"))):
                own = msgspec.json.decode(decode(file.read_bytes()), type=dict[str, Text])
                if twice := own.keys() & texts.keys():
                    raise ValueError(f"{file}: other files have the texts {sorted(twice)}")
                texts |= own
            self.languages[path.stem] = Words(path.stem, texts)

    def choose(self, chosen: str | None, accepted: str | None) -> Words:
        """Return the chosen language, otherwise the best one that the browser accepts (RFC 9110 §12.5.4)."""
        if chosen in self.languages:
            return self.languages[chosen]
        others = [language for language in self.languages if language != FALLBACK]
        return self.languages[(accepted and best_language(accepted, (FALLBACK, *others))) or FALLBACK]

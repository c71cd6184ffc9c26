"""Reads the files of languages, and checks each text against the English one.

A file is a JSON object. A text can contain placeholders, `{name}`. A text that depends on `count` can be an
object with CLDR's plural forms. Invariant: a checked text can be formatted with the values of the English
one, and as an object it has the form `other`.
"""

import json
import re
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any, Final

import msgspec

from node.runtime.text_input import NotText, decode
from node.web.locales import FALLBACK, BadLanguage, language_tag, plural_counts, usual_forms

FOLDER: Final = Path(__file__).parent / "words"
FOLDERS: Final = (*sorted(FOLDER.parents[1].glob("*/*/words")), FOLDER)
FILE_BYTES_MAX: Final = 8 << 20  # a whole language has less than 1 MiB
TEXT_CHARACTERS_MAX: Final = 2000  # so that a mail with its values fits into the queue
FORMS: Final = ("zero", "one", "two", "few", "many", "other")
SPELLED_MAX: Final = 2  # a form for numbers up to this one may have a word in place of {count}
_PLACEHOLDER: Final = re.compile(r"\{[^{}]*\}|[{}]")  # or a stray brace
_CONTROL: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\ud800-\udfff]")

Text = str | dict[str, str]


class BadText(ValueError):
    """A translated text cannot be used. The message says why."""


class Translation(msgspec.Struct):
    """The usable texts of a file, and what is wrong, by key. A text that lacks a plural form is in both."""

    texts: dict[str, Text] = {}
    faults: dict[str, str] = {}


class Translations(msgspec.Struct):
    """The usable texts of some folders by language, and their faults, each with its file."""

    languages: dict[str, dict[str, Text]] = {}
    faults: list[str] = []


@cache
def originals() -> dict[str, Text]:
    """Return the English texts of Heliograph. Raises ValueError if two features use one key."""
    texts: dict[str, Text] = {}
    for file in (file for folder in reversed(FOLDERS) for file in folder.glob(f"{FALLBACK}.json")):
        own = msgspec.convert(read_entries(file), dict[str, Text])
        if twice := own.keys() & texts.keys():
            raise ValueError(f"{file}: other files have the texts {sorted(twice)}")
        texts |= own
    return texts


@cache
def shipped() -> Translations:
    """Return the languages that come with Heliograph. A test checks their texts, so a start need not."""
    translations = Translations({FALLBACK: originals()})
    for file in (file for folder in FOLDERS for file in language_files(folder) if file.stem != FALLBACK):
        texts = msgspec.json.decode(file.read_bytes(), type=dict[str, Text])
        translations.languages.setdefault(file.stem, {}).update(texts)
    return translations


def read_folder(folder: Path) -> Translations:
    """Return the languages of an operator. A folder or file that cannot be read is one of the faults."""
    translations = Translations()
    try:
        files = language_files(folder)
    except OSError as error:
        return Translations(faults=[f"{folder}: {error.strerror}"])
    for file in files:
        _add_file(translations, file)
    if not files:
        translations.faults.append(f"{folder} has no file like fr.json; see `heliograph language import`")
    return translations


def language_files(folder: Path) -> list[Path]:
    return sorted(path for path in folder.iterdir() if path.suffix.lower() == ".json" and path.name[0] != ".")


def _add_file(translations: Translations, file: Path) -> None:
    try:
        tag = language_tag(file.stem)
        translation = check_entries(tag, read_entries(file))
    except BadLanguage as error:
        translations.faults.append(f"{file}: {error}")
        return
    translations.languages.setdefault(tag, {}).update(translation.texts)
    translations.faults += [f"{file}: {key}: {fault}" for key, fault in translation.faults.items()]


def read_bounded(file: Path) -> bytes:
    """Return the content of a file with texts. Raises BadLanguage."""
    try:
        with file.open("rb") as opened:
            raw = opened.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        raise BadLanguage(error.strerror) from None
    if len(raw) > FILE_BYTES_MAX:
        raise BadLanguage(f"the file is larger than {FILE_BYTES_MAX >> 20} MiB")
    return raw


def read_entries(file: Path) -> dict[str, object]:
    """Return the unchecked texts of a file. Raises BadLanguage."""
    raw = read_bounded(file)
    try:
        entries = json.loads(decode(raw))  # Unlike msgspec, it names the line of an error.
    except NotText as error:
        raise BadLanguage(str(error)) from None
    except (ValueError, RecursionError) as error:
        raise BadLanguage(f"the file is not valid JSON: {error}") from None
    if not isinstance(entries, dict):
        raise BadLanguage('the file must be a JSON object, such as {"home": "Accueil"}')
    return entries


def check_entries(tag: str, entries: Mapping[str, object]) -> Translation:
    """Sort texts into usable and broken ones. Empty ones are neither: they are not translated yet."""
    translation, english = Translation(), originals()
    for key, entry in entries.items():
        try:
            if key not in english:
                raise BadText("this version has no text with this key")
            if not (forms := forms_of(entry)):
                continue
            for form, text in forms.items():
                _check_form(tag, key, form, text)
            if isinstance(entry, str):
                translation.texts[key] = forms["other"]
                continue
            if not has_plural(english[key]):
                raise BadText("this text has no plural forms")
            if lacking := [form for form in usual_forms(tag) if form not in forms]:
                translation.faults[key] = f"plural forms are missing: {', '.join(lacking)}"
            if "other" in forms or not lacking:  # Russian and Polish have `other` only for fractions.
                translation.texts[key] = {**forms, "other": forms.get("other") or forms["many"]}
        except BadText as error:
            translation.faults[key] = str(error)
    return translation


def has_plural(original: Text) -> bool:
    """Return whether a text depends on a number, even if English has one form for it."""
    return isinstance(original, dict) or "{count}" in original


def forms_of(entry: object) -> dict[str, str]:
    """Return the forms of a text that are not empty; a plain text is the form `other`. Raises BadText."""
    if entry is None:
        return {}
    forms: dict[str, Any] = entry if isinstance(entry, dict) else {"other": entry}
    if not all(form in FORMS and isinstance(text, str) for form, text in forms.items()):
        raise BadText(f"expected a text in quotes, or an object with texts for {', '.join(FORMS)}")
    return {form: text.strip().replace("\r\n", "\n") for form, text in forms.items() if text.strip()}


def _check_form(tag: str, key: str, form: str, text: str) -> None:
    if len(text) > TEXT_CHARACTERS_MAX:
        raise BadText(f"the text is longer than {TEXT_CHARACTERS_MAX} characters")
    if _CONTROL.search(text):
        raise BadText("the text contains a control character")
    original = originals()[key]
    english = original if isinstance(original, dict) else {"other": original}
    used, allowed = set(_PLACEHOLDER.findall(text)), set(_PLACEHOLDER.findall(english["other"]))
    if unknown := used - allowed:
        expected = " ".join(sorted(allowed)) or "none"
        raise BadText(f"wrong placeholder {' '.join(sorted(unknown))}; the English text has {expected}")
    lacking = set(_PLACEHOLDER.findall(english.get(form, english["other"]))) - used
    if form != "other" and plural_counts(tag).get(form, [0])[-1] <= SPELLED_MAX:
        lacking.discard("{count}")
    if lacking:
        raise BadText(f"missing placeholder {' '.join(sorted(lacking))}")

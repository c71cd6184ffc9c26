"""Converts the texts of a language to and from gettext's PO format.

An entry's context is its key, and its source is the English text. PO numbers the plural forms by a formula in
its header, which editors may replace. So forms are matched with CLDR's by the counts that select them.
"""

import gettext
import re
from collections.abc import Mapping
from io import BytesIO
from statistics import mode
from typing import Final

from babel.messages.catalog import Catalog, Message
from babel.messages.pofile import PoFileError, read_po, write_po

from node.runtime.text_input import NotText, decode
from node.runtime.version import VERSION
from node.web.locales import COUNTS, BadLanguage, locale_of, plural_counts, usual_forms
from node.web.translations import Text, Translation, check_entries, forms_of, has_plural, originals

EXAMPLES_MAX: Final = 4  # counts that a comment gives for a plural form
COMPILED: Final = (b"\xde\x12\x04\x95", b"\x95\x04\x12\xde")  # the beginnings of MO files
_CHARSET: Final = re.compile(rb"charset=([\w-]+)")
# Babel cuts the first and last character off a string, even if they are not quotes.
_LINE: Final = re.compile(r'(#.*|((msgctxt|msgid|msgid_plural|msgstr(\[\d\])?) +)?"([^"\\]|\\.)*+")?')


def to_po(tag: str, texts: Mapping[str, Text], faults: Mapping[str, str]) -> bytes:
    """Return a file with an entry for every English text. Those with a fault are marked as needing work."""
    catalog = Catalog(
        locale_of(tag), project="Heliograph", version=VERSION, fuzzy=False,
        header_comment="# Keep each {placeholder} as it is. Texts are plain: HTML has no effect.",
    )  # fmt: skip
    catalog.mime_headers = [("Plural-Forms", catalog.plural_forms), ("Language", tag)]
    index_of = gettext.c2py(catalog.plural_expr)
    counts = [[count for count in COUNTS if index_of(count) == index] for index in range(catalog.num_plurals)]
    names = [mode(map(locale_of(tag).plural_form, some)) if some else "other" for some in counts]
    examples = " | ".join(", ".join(map(str, some[:EXAMPLES_MAX])) or "fractions" for some in counts)
    for key, original in originals().items():
        if not original:
            continue
        forms = forms_of(texts.get(key))
        other = forms.get("other", "")
        if has_plural(original):
            strings = tuple(forms.get(name, other) for name in names)
            message = catalog.add(_source(original), strings, context=key)
            message.auto_comments.append(f"The forms are for counts such as {examples}")
        else:
            message = catalog.add(_source(original), other, context=key)
        message.flags.discard("python-format")  # Babel mistakes "5 % of" for a placeholder.
        if key in faults:
            message.flags.add("fuzzy")
            message.auto_comments.append(faults[key])
    file = BytesIO()
    write_po(file, catalog)
    return file.getvalue()


def _source(original: Text) -> str | tuple[str, str]:
    if isinstance(original, dict):
        return original["one"], original["other"]
    return (original, original) if has_plural(original) else original


def parse_po(raw: bytes) -> Catalog:
    """Return the header and the entries of a file. Raises BadLanguage."""
    if raw.startswith(COMPILED):
        raise BadLanguage("this is a compiled MO file; import the PO file that was saved with it")
    charset = _CHARSET.search(raw)
    try:
        lines = re.split(r"\r*\n|\r", decode(raw, charset[1].decode() if charset else None))
    except NotText as error:
        raise BadLanguage(str(error)) from None
    for number, line in enumerate(lines, 1):
        if not _LINE.fullmatch(line.strip()):
            raise BadLanguage(f'line {number} is not valid PO: a text is in quotes, and has \\" for a quote')
    try:
        catalog = read_po(lines, ignore_obsolete=True, abort_invalid=True)
    except PoFileError as error:
        raise BadLanguage(f"line {error.lineno + 1}: {str(error).rpartition(' on ')[0]}") from None
    except (ValueError, LookupError) as error:
        raise BadLanguage(f"the header is not valid: {error}") from None
    if not any(message.context in originals() for message in catalog):
        raise BadLanguage("the file has no text of Heliograph; begin with `heliograph language export`")
    return catalog


def from_po(tag: str, catalog: Catalog) -> Translation:
    """Return the checked texts of a file. Raises BadLanguage."""
    try:
        index_of = gettext.c2py(catalog.plural_expr)
        indexes = {form: mode(map(index_of, counts)) for form, counts in plural_counts(tag).items()}
    except (ValueError, ZeroDivisionError) as error:
        raise BadLanguage(f"the header Plural-Forms is not valid: {error}") from None
    needed = min(len(usual_forms(tag)), Catalog(locale_of(tag)).num_plurals)
    entries: dict[str, Text] = {}
    faults: dict[str, str] = {}
    for message in catalog:
        if not message.id or not any(message.string or ()):
            continue
        key = message.context or f"line {message.lineno}"
        if message.fuzzy:
            faults[key] = 'it is marked as "needs work" (fuzzy)'
            continue
        if message.pluralizable and catalog.num_plurals < needed:
            faults[key] = f"the header Plural-Forms has {catalog.num_plurals} forms, but {tag} has {needed}"
        if key in originals() and message.id != _source(originals()[key]):
            if message.string == message.id:
                continue  # Nobody has changed this English text of an earlier version.
            faults[key] = "the English text has changed since the export; check the translation"
        entries[key] = _entry(message, indexes)
    checked = check_entries(tag, entries)
    return Translation(checked.texts, faults | checked.faults)


def _entry(message: Message, indexes: Mapping[str, int]) -> Text:
    if isinstance(message.string, str):
        return message.string
    strings = dict(enumerate(message.string or ()))
    return {form: strings.get(index, "") for form, index in indexes.items()}

"""Converts the texts of a language to and from gettext's PO format.

An entry's context is its key, and its source is the English text.
"""

import gettext
from collections.abc import Mapping
from functools import cache
from io import BytesIO
from statistics import mode

from babel.messages.catalog import Catalog
from babel.messages.pofile import write_po

from cli.operator.po_entries import PoFile
from cli.operator.po_plurals import EXAMPLES_MAX, PluralForms, assumed_header
from node.runtime.version import VERSION
from node.web.locales import COUNTS, locale_of
from node.web.translations import Text, Translation, check_entries, forms_of, has_plural, originals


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


def from_po(tag: str, po: PoFile) -> Translation:
    """Return the checked texts of a file. Raises BadLanguage."""
    plural_forms = cache(lambda: _plural_forms(tag, po))  # A header that no entry needs may be broken.
    texts: dict[str, Text] = {}
    faults: dict[str, list[str]] = {}
    for entry in po.entries:
        if not entry.text:
            continue
        key = entry.context or f"line {entry.line}"
        reasons = faults.setdefault(key, [])
        if entry.is_fuzzy:
            reasons.append('it is marked as "needs work" (fuzzy)')
            continue
        is_outdated = key in originals() and entry.source != _source(originals()[key])
        if is_outdated and entry.text == entry.source:
            continue  # Nobody has changed this English text of an earlier version.
        text = entry.text if isinstance(entry.text, str) else plural_forms().named(entry.text)
        if texts.setdefault(key, text) != text:
            reasons.append(f"line {entry.line} has a second translation, which is left out")
            continue
        if is_outdated:
            reasons.append("the English text has changed since the export; check the translation")
        if not isinstance(entry.text, str):
            reasons += plural_forms().warnings(entry.text, english_singular=entry.source[0])
    checked = check_entries(tag, texts)
    for key, fault in checked.faults.items():
        faults[key].insert(0, fault)
    return Translation(checked.texts, {key: "; ".join(reasons) for key, reasons in faults.items() if reasons})


def _plural_forms(tag: str, po: PoFile) -> PluralForms:
    header = po.header.get("plural-forms", "")
    if not header or "EXPRESSION" in header:  # Templates have this placeholder.
        size = max(len(entry.text) for entry in po.entries if not isinstance(entry.text, str))
        header = assumed_header(tag, size)
    return PluralForms(tag, header)

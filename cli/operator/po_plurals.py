"""Matches the numbered plural forms of a PO file with those of CLDR.

PO numbers the forms by a formula in its header, which editors replace with their own. It often differs from
CLDR for some counts, such as 0 in Portuguese, or has more forms or fewer.
"""

import gettext
import re
from collections.abc import Iterator, Sequence
from statistics import mode
from typing import Final

from babel.messages.catalog import Catalog

from node.web.locales import COUNTS, BadLanguage, locale_of, plural_counts, traits_of, usual_forms

NAMESAKES: Final = {"zero": 0, "one": 1, "two": 2}  # the count for which such a form is written
EXAMPLES_MAX: Final = 4  # counts that a comment or a warning gives for a form
GETTEXT_DEFAULT: Final = "nplurals=2; plural=n != 1;"


class PluralForms:
    """The forms that a header `Plural-Forms` declares for a language. Raises BadLanguage."""

    def __init__(self, tag: str, header: str) -> None:
        self._tag = tag
        size, formula = re.search(r"nplurals\s*=\s*(\d)\b", header), re.search(r"plural\s*=([^;]+)", header)
        if not (size and formula):
            raise BadLanguage(f"the header Plural-Forms is not valid; an example is {GETTEXT_DEFAULT!r}")
        try:
            index_of = gettext.c2py(formula[1].strip())
            self._indexes = {count: index_of(count) for count in COUNTS}
        except (ValueError, ZeroDivisionError) as error:
            raise BadLanguage(f"the header Plural-Forms is not valid: {error}") from None
        self._size = int(size[1])
        self._needed = min(len(usual_forms(tag)), Catalog(locale_of(tag)).num_plurals)
        self._forms = {
            form: index_of(NAMESAKES[form]) if form in NAMESAKES else mode(map(index_of, counts))
            for form, counts in plural_counts(tag).items()
        }
        # Crowdin and Transifex add a form for fractions, which no formula can select.
        unselected = set(range(self._size)) - set(self._indexes.values())
        for_fractions = {*traits_of(tag).plural_form.tags, "other"} - self._forms.keys()
        if len(unselected) == len(for_fractions) == 1:
            self._forms[for_fractions.pop()] = unselected.pop()

    def named(self, strings: Sequence[str]) -> dict[str, str]:
        """Return the texts of an entry by CLDR's names."""
        by_index = dict(enumerate(strings))
        return {form: by_index.get(index, "") for form, index in self._forms.items()}

    def warnings(self, strings: Sequence[str], english_singular: str) -> Iterator[str]:
        """Yield the reasons why an entry will not be shown as its translator expects."""
        if self._size < self._needed:
            yield f"the header Plural-Forms has {self._size} forms, but {self._tag} has {self._needed}"
        named = self.named(strings)
        for index, string in enumerate(strings):
            if string and string not in named.values():
                counts = [str(count) for count, selected in self._indexes.items() if selected == index]
                examples = ", ".join(counts[:EXAMPLES_MAX]) or "no count"
                yield f"the plural form {string!r} (for {examples}) is left out: {self._tag} has no such form"
        singular = named.get("one", "")
        is_spelled = singular and "{count}" in english_singular and "{count}" not in singular
        if is_spelled and 0 in plural_counts(self._tag)["one"] and self._indexes[0] != self._indexes[1]:
            yield f"the plural form {singular!r} is also shown for 0 in {self._tag}; use {{count}}"


def assumed_header(tag: str, size: int) -> str:
    """Return the header for a file without one, whose entries have up to `size` forms."""
    usual = Catalog(locale_of(tag))
    return GETTEXT_DEFAULT if size == len(usual_forms(tag)) == 2 < usual.num_plurals else usual.plural_forms

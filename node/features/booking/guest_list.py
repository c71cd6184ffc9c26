"""The list of bookings for spreadsheets. User text never becomes a formula, whatever program opens it."""

import re
from collections.abc import Iterable, Sequence
from typing import Final, Literal, get_args

from babel.numbers import get_decimal_symbol

from node.features.sign_up.lists.writing import write_table
from node.web.locales import locale_of

# Excel only splits lines at the separator of its language; LibreOffice and Google Sheets take all of them. In
# UTF-16, tabs work in every language.
Form = Literal["comma", "semicolon", "tab"]
FORMS: Final[tuple[Form, ...]] = get_args(Form)
SEPARATORS: Final = {"comma": ",", "semicolon": ";", "tab": "\t"}
# What begins like a formula, also in full width, and also after a separator within a text: a program that
# expects another separator splits the text there.
FORMULA: Final = re.compile("""(^|[,;\t|])([\\s"']*)(?=[=+@\uff1d\uff0b\uff0d\uff20-])""")
BREAKS: Final = re.compile("[\\x00-\\x1f\\x7f\u2028\u2029]+")


def usual_form(language: str) -> Form:
    """Return what Excel expects in countries with this language: no comma if numbers contain one."""
    return "semicolon" if get_decimal_symbol(locale_of(language)) == "," else "comma"


def write_guest_list(rows: Iterable[Sequence[str]], form: Form) -> bytes:
    table = write_table([[plain(text) for text in row] for row in rows], SEPARATORS[form])
    return table.decode().encode("utf-16-le") if form == "tab" else table


def plain(text: str) -> str:
    """Return the text in one line, with an apostrophe before what would begin a formula."""
    return FORMULA.sub("\\1\\2'", BREAKS.sub(" ", text).strip())

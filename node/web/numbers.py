"""Writes sizes, and reads numbers as people type them, with the separators of any language.

Forms take them in text fields: some browsers silently turn "2,5" into 25 in a field of the type `number`.
"""

import re
from decimal import Decimal
from typing import Final
from unicodedata import normalize

from jinja2.filters import do_filesizeformat

from node.web.i18n import Words

_NUMBER: Final = re.compile(
    r"""(?P<whole> [0-9]{0,15}
    | [1-9][0-9]{0,2} (?P<group>[,.\ '\u2019]) [0-9]{3} (?:(?P=group)[0-9]{3}){0,4} )
    (?: (?P<mark>[,.]) (?P<fraction>[0-9]{1,9}) )?""",
    re.VERBOSE,
)
_THOUSANDS: Final = re.compile(r"([1-9][0-9]{0,2})([,.])([0-9]{3})")  # or a fraction


def read_number(typed: str, decimal_mark: str = "") -> Decimal | None:
    """Return None unless the text is one number for certain. Only with the reader's `decimal_mark` can it
    have a fraction. "1,000" is a thousand, unless that mark is the comma: then it may mean either."""
    text = normalize("NFKC", typed).strip()
    if thousands := _THOUSANDS.fullmatch(text):
        return None if thousands[2] == decimal_mark else Decimal(thousands[1] + thousands[3])
    match = _NUMBER.fullmatch(text)
    if not text or match is None or (match["mark"] and (not decimal_mark or match["mark"] == match["group"])):
        return None
    return Decimal(f"{re.sub('[^0-9]', '', match['whole'])}.{match['fraction'] or 0}")


def size_text(t: Words, size: float) -> str:
    """Return bytes in decimal units, as the macro `file_size` does in templates."""
    return do_filesizeformat(size).replace(".", t("space_decimal_mark")).replace("Bytes", "B")

"""Decodes a table, and recognises files that are none. An older character set is a guess, so the preview of
an import names it and shows the names."""

import re
from typing import Final

from node.features.sign_up.lists.errors import NotAList
from node.runtime.text_encodings import Reading, UnknownEncoding, read_text
from node.runtime.text_input import NotText

# Files that people choose by mistake, by their first bytes.
OTHER_FILES: Final = (
    (b"PK\x03\x04", "workbook"),  # .xlsx, .ods, .numbers
    (b"\xd0\xcf\x11\xe0", "workbook"),  # .xls
    (b"%PDF", "pdf"),
    (b"{\\rtf", "document"),
)
MARKUP: Final = re.compile(rb"(?:\xef\xbb\xbf)?\s*<(?:!doctype|html|table|\?xml|meta|head)\b", re.IGNORECASE)


def decode_table(data: bytes) -> Reading:
    """Raises NotAList for files of other kinds, and if the character set is unclear."""
    for start, kind in OTHER_FILES:
        if data.startswith(start):
            raise NotAList(f"is_{kind}")
    if MARKUP.match(data):  # many programs name such a file .xls
        raise NotAList("is_workbook")
    try:
        return read_text(data)
    except UnknownEncoding:
        raise NotAList("unknown_letters") from None
    except NotText:
        raise NotAList("not_text") from None

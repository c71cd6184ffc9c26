"""Decodes the texts of IPTC and EXIF, which older programs wrote in the encoding of their system; pure.

A name alone is too short to show its encoding, so all texts of a block are rated together.
"""

import re
from collections.abc import Callable, Collection, Iterable
from functools import partial
from itertools import islice
from typing import Final

from node.images import exif
from node.runtime.text_encodings import likely_encoding

# Those of the systems on which photos were captioned, the most usual first.
ENCODINGS: Final = (
    *("cp1252", "mac_roman", "cp1250", "cp1251", "cp1253", "cp1254", "cp1255", "cp1256", "cp1257", "cp1258"),
    *("cp874", "cp932", "euc_jp", "gb18030", "cp949", "cp950", "iso8859_2", "koi8_u", "mac_cyrillic"),
)
TEXTS_MAX: Final = 40  # that are rated
TEXT_BYTES_MAX: Final = 8800  # of each: the longest caption, with four bytes for each character
# IPTC names a part of ISO 8859 by the last byte of an escape sequence of ISO 2022.
PARTS: Final = {
    b"A": "cp1252", b"B": "iso8859_2", b"D": "iso8859_4", b"F": "iso8859_7", b"G": "iso8859_6",
    b"H": "iso8859_8", b"L": "iso8859_5", b"M": "cp1254", b"b": "iso8859_15",
}  # fmt: skip
# The commonest accents of Mac Roman are valid in Windows-1252, but no word has them in these places:
# "fšr" (ö), "Ÿber" (ü), "Repœblica" (ú), "Regi—n" (ó), "Mu–oz" (ñ), "Garc’a" (í), "S¿ren" (ø).
_CONSONANT: Final = "[b-df-hj-np-tv-xzB-DF-HJ-NP-TV-XZ]"
_MISREAD_MAC: Final = re.compile(
    rf"(?![rj]š[kpt]){_CONSONANT}[š¿]{_CONSONANT}|Ÿ[a-z]|[a-z]œ[bcm]| ˆ "
    r"|(?:i—n|[aeiou]–[ao][sz]?|\w\w[cdflr]’as?)\b"
)
_COPYRIGHT_SIGN: Final = re.compile(rb"(?<![A-Za-z\x80-\xff])\xa9(?![\x80-\xff])")  # "©Ada" is not "ŠAda"


def declared_encoding(escapes: bytes) -> str | None:
    """Return the older encoding that IPTC's coded character set names, if there is one."""
    sequences = escapes[:32].split(b"\x1b")
    return next((PARTS.get(part[1:]) for part in sequences if part.startswith((b"-", b"."))), None)


def decoder(
    texts: Iterable[bytes], known: Collection[str], declared: str | None = None
) -> Callable[[bytes], str]:
    """Return the function that decodes the texts of a block. `known` are the file's texts in Unicode: if the
    block has a copy of one, that shows its encoding."""
    shortened = (text[:TEXT_BYTES_MAX] for text in texts)
    older = [text.partition(b"\0")[0] for text in islice(filter(_is_older, shortened), TEXTS_MAX)]
    return partial(exif.decoded, older_encoding=declared or _encoding(older, known))


def _encoding(texts: list[bytes], known: Collection[str]) -> str:
    encodings = list(ENCODINGS)
    for text in texts if known else ():
        encodings = [name for name in encodings if text.decode(name, "replace") in known] or encodings
    sample = _COPYRIGHT_SIGN.sub(b"", b"\n".join(texts)[:TEXT_BYTES_MAX])
    if sample.isascii():
        return encodings[0]
    if _MISREAD_MAC.search(sample.decode("cp1252", "replace")):
        encodings.sort(key=lambda name: name != "mac_roman")
    return likely_encoding(sample, encodings)


def _is_older(text: bytes) -> bool:
    return exif.unicode_text(text) is None

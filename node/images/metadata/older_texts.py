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
    "cp850",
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
    rf"(?![rj]š(?:[kpt]|n[ij])|(?<=[aeiou])[rj]š){_CONSONANT}[š¿]{_CONSONANT}|Ÿ[a-z]|[a-z]œ[bcm]| ˆ "
    r"|(?:i—n|[aeiou]–[ao][sz]?|\w\w[cdflr]’as?)\b"
)
# The same for other encodings, most of whose letters become Icelandic ones. The first match counts.
_MISREAD: Final = {
    "mac_roman": _MISREAD_MAC,
    # "ºcoala" (ş), "þarã" (ţ, ă), "Gyõzõ" (ő)
    "cp1250": re.compile(
        r"(?<![\dNnMD.])[ºª](?:[a-z]{2}|i\b)|[Þþ][a-z]{0,9}ã|ã[a-z]{0,9}[þî]|þi[aei]\b"
        rf"|\w{_CONSONANT}õ\b|[Gg]yõ"
    ),
    # "ðalis" (š), "Þukaitë" (ž, ė)
    "cp1257": re.compile(r"\bð[a-z]{2}|[Þþð][a-z]{0,9}[àâèëî]|[àâèëî][a-z]{0,9}[þð]"),
    # "Ayþe", "baþka" (ş), "Yýlmaz" (ı), "Çaðla" (ğ)
    "cp1254": re.compile(r"[Yy]ý|[a-zý]þ(?:[iue]?\b|[klmt])|[Ççü][a-z]{0,9}[ýþð]|[Þþðý][a-z]{0,9}[çü]"),
}
_DOS_UMLAUT: Final = re.compile(rb"[A-Za-z][\x81\x84\x94]")  # without one, Mac Roman is likelier than cp850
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
    if not _DOS_UMLAUT.search(sample):
        encodings = [name for name in encodings if name != "cp850"] or encodings
    western = sample.decode("cp1252", "replace")
    hinted = next((name for name, misread in _MISREAD.items() if misread.search(western)), None)
    encodings.sort(key=lambda name: name != hinted)
    return likely_encoding(sample, encodings)


def _is_older(text: bytes) -> bool:
    return exif.unicode_text(text) is None

"""Decodes text from users and programs: request bodies, settings, files and standard input.

Text is UTF-8, unless a byte-order mark or a declared character set names another encoding. Other text is
rejected with a message that says which encoding it seems to have. Guessing the encoding could store wrong
letters without anybody noticing. Files that a person checks, or whose language is known, are read by
`text_encodings.py`.
"""

import codecs
from typing import BinaryIO, Final

# The longer marks come first, because the mark of UTF-32 begins with that of UTF-16.
BYTE_ORDER_MARKS: Final = (
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
# Prefixes of the allowed codecs. Python has others that are unsafe for input: Punycode takes quadratic time.
CODEC_PREFIXES: Final = (
    *("ascii", "big5", "cp", "euc", "gb", "iso8859", "koi8", "mac", "shift_jis", "utf-16", "utf-32", "utf-8"),
)
LINE_BYTES_MAX: Final = 64 * 1024  # of the first line of a file, which has a password or a token


class NotText(ValueError):
    """The bytes cannot be decoded. The message says which encoding they seem to have, and what to do."""


def marked_encoding(raw: bytes) -> str | None:
    """Return the encoding that a byte-order mark at the start names; None without a mark."""
    return next((name for mark, name in BYTE_ORDER_MARKS if raw.startswith(mark)), None)


def decode(raw: bytes, declared: str | None = None, *, whole_file: bool = True) -> str:
    """Decode `raw`. `declared` is the character set that the sender named, if any. Raises NotText.

    Valid UTF-8 is decoded as UTF-8, whatever was declared, because programs often declare a default that they
    do not use. A byte-order mark has a meaning only at the start of a `whole_file`.
    """
    if whole_file and (name := marked_encoding(raw)) is not None:
        return _decoded(raw, name).removeprefix("\ufeff")
    # Valid texts have no NUL near their start, but UTF-16 and UTF-32 almost always have a zero byte there.
    if b"\0" not in raw[:4]:
        try:
            return raw.decode()
        except UnicodeDecodeError as error:
            if not declared:
                raise NotText(_describe_failure(raw, error.start)) from None
    elif not declared:
        raise NotText("the text seems to be UTF-16 without a byte-order mark; save or send it as UTF-8")
    return _decoded(raw, _codec(declared))


def first_line(file: BinaryIO) -> str:
    """Return the first line of a file or pipe without its end. Raises NotText."""
    raw = file.readline(LINE_BYTES_MAX)
    if raw.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        raw += file.read(LINE_BYTES_MAX)  # readline may cut a UTF-16 character in half
    return decode(raw).partition("\n")[0].removesuffix("\r")


def _decoded(raw: bytes, name: str) -> str:
    try:
        return raw.decode(name)
    except UnicodeDecodeError as error:
        raise NotText(f"the text says that it is {name}, but byte {error.start + 1} is not") from None


def _codec(declared: str) -> str:
    """Return the codec of a declared character set. As in browsers, Latin-1 and ASCII mean Windows-1252."""
    try:
        name = codecs.lookup(declared).name
    except (LookupError, ValueError):
        name = ""
    if not name.startswith(CODEC_PREFIXES):
        raise NotText(f"the character set {declared[:40]!r} is unknown; save or send the text as UTF-8")
    return "cp1252" if name in ("iso8859-1", "ascii") else name


def _describe_failure(raw: bytes, at: int) -> str:
    line = raw.count(b"\n", 0, at) + 1
    return (
        f"line {line}: byte 0x{raw[at]:02X} is not UTF-8. The text seems to be in an older character set, "
        "such as Windows-1252; save or send it as UTF-8"
    )

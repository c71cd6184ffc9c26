"""Decodes and cleans text from users and programs: request bodies, settings, files and standard input.

Text is UTF-8, unless a byte-order mark or a declared character set names another encoding. Other text is
rejected with a message that says which encoding it seems to have. Guessing the encoding could store wrong
letters without anybody noticing. Files that a person checks, or whose language is known, are read by
`text_encodings.py`.
"""

import codecs
import re
import unicodedata
from collections.abc import Callable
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
JOINER: Final = "\u200d"
# Controls, overrides of the direction, and what XML cannot hold. `str.isprintable` also rejects joiners, the
# tags of flags, and every character that is newer than Python.
_UNWANTED: Final = re.compile(
    r"(\U0001f3f4[\U000e0020-\U000e007e]{1,8}\U000e007f)|[\x00-\x08\x0e-\x1f\x7f-\x84\x86-\x9f\u202a-\u202e"
    r"\u2066-\u206f\ud800-\udfff\ufeff\ufff9-\ufffb\ufffe\uffff\U000e0000-\U000e007f]"
)
_SHAPELESS: Final = re.compile(r"[\s\xad\u061c\u180e\u200b-\u200f\u2060-\u2065\ufe00-\ufe0f]*")
_ATTACHED: Final = re.compile(r"[\u200c\u200d\U0001f3fb-\U0001f3ff\U000e0020-\U000e007f]")
# Joiners have an effect only in cursive and Indic scripts, and between emoji.
_JOINING: Final = r"[\u0600-\u109f\u1780-\u18af]"
_EMOJI: Final = r"[\u2190-\u2bff\ufe0f\U0001f000-\U0001faff]"
_IDLE_JOINER: Final = re.compile(rf"(?<!{_JOINING})(?!(?<={_EMOJI})\u200d{_EMOJI})[\u200c\u200d]")
_FLAG_LETTERS: Final = "".join(map(chr, range(0x1F1E6, 0x1F200)))  # two of them are a flag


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


def cleaned(text: str, length_max: int, *, lines: bool = False) -> str:
    """Return the text with single spaces and without control characters, `cut` to a length."""
    text = _UNWANTED.sub(r"\1", text.lstrip()[: 4 * length_max])
    text = "\n".join(" ".join(line.split()) for line in (text.splitlines() if lines else [text]))
    text = cut(text.strip(), length_max).rstrip()
    return "" if _SHAPELESS.fullmatch(text) else text


def cleaned_name(name: str, length_max: int) -> str:
    """Like `cleaned`, but also without the invisible characters that would let two names look the same."""
    signs = cleaned(name, 4 * length_max)
    name = "".join(sign for sign in signs if unicodedata.category(sign) != "Cf" or _ATTACHED.match(sign))
    return cleaned(_IDLE_JOINER.sub("", name), length_max)


def cut(text: str, length_max: int) -> str:
    """Return up to `length_max` code points, without splitting an emoji, or a letter and its marks."""
    if len(text) <= length_max:
        return text
    end = length_max
    while end > 0 and (
        text[end - 1] == JOINER or _ATTACHED.match(text, end) or unicodedata.category(text[end])[0] == "M"
    ):
        end -= 1
    if text[end] in _FLAG_LETTERS:
        end -= (end - len(text[:end].rstrip(_FLAG_LETTERS))) % 2
    return text[: end or length_max]


def without_middle(name: str, size_max: int, size: Callable[[str], int] = len) -> str:
    """Shorten a file's name in its middle, because its end has the number and the extension."""
    if size(name) <= size_max:
        return name
    room = size_max - size("…")
    start, end = cut(name, room // 2), name[-room:]
    while size(start) > room // 2:
        start = cut(start, len(start) - 1)
    room -= size(start)
    while end and (size(end) > room or _ATTACHED.match(end) or unicodedata.category(end[0])[0] == "M"):
        end = end[1:]
    return f"{start}…{end}"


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

"""Reads the header and the entries of a PO file, as editors and gettext's tools save it.

Babel refuses a file for a date or a comment that it does not expect, and drops repeated entries silently. So
it receives only the entries, each with its line number before its source. That makes every entry unique, and
the header an ordinary one.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from babel.messages.pofile import read_po

from node.runtime.text_input import NotText, decode
from node.web.locales import BadLanguage

COMPILED: Final = (b"\xde\x12\x04\x95", b"\x95\x04\x12\xde")  # the beginnings of MO files
_CHARSET: Final = re.compile(rb'^[^#\r\n]*?charset *= *(?:\\")?([\w-]+)', re.IGNORECASE | re.MULTILINE)
_LINE: Final = re.compile(
    r'(?:(msgctxt|msgid|msgid_plural|msgstr)(\[[0-9]\])?)?(?:\s*"((?:[^"\\]|\\.)*+)")?'
    r'(?:\s++#.*|#[^"]*)?'  # a comment, but not the rest of "Use "#sun" here"
)
_ALL_FORMS: Final = ('msgid ""', r'msgstr "Plural-Forms: nplurals=10; plural=0;\n"')  # keeps surplus forms
# The keywords that may follow each one. The empty one stands for the beginning and the end of the file.
_NEXT: Final = {
    "": ("msgctxt", "msgid", ""),
    "msgctxt": ("msgid",),
    "msgid": ("msgstr", "msgid_plural"),
    "msgid_plural": ("msgstr[0]",),
    "msgstr": ("msgctxt", "msgid", ""),
    **{f"msgstr[{index}]": ("msgctxt", "msgid", f"msgstr[{index + 1}]", "") for index in range(10)},
}


class Entry(NamedTuple):
    line: int
    context: str
    source: str | tuple[str, ...]
    text: str | tuple[str, ...]  # plural forms end with the last one that is not empty
    is_fuzzy: bool


class PoFile(NamedTuple):
    header: dict[str, str]  # by names in lower case
    entries: list[Entry]
    obsolete_count: int


def parse_po(raw: bytes) -> PoFile:
    """Return the content of a file. Raises BadLanguage."""
    if raw.startswith(COMPILED):
        raise BadLanguage("this is a compiled MO file; import the PO file that was saved with it")
    charset = _CHARSET.search(raw.replace(b"\r", b"\n"))
    try:
        text = decode(raw, charset[1].decode() if charset else None)
    except NotText as error:
        raise BadLanguage(str(error)) from None
    lines = [line.strip() for line in re.split(r"\r*\n|\r", text)]
    header: dict[str, str] = {}
    entries = []
    for entry in _entries(lines):
        if entry.source or entry.context:
            entries.append(entry)
        else:
            fields = (field.partition(":") for field in str(entry.text).split("\n"))
            header = {name.strip().lower(): value.strip() for name, _, value in fields} | header
    return PoFile(header, entries, sum(bool(re.match(r"#~\s*msgid\b", line)) for line in lines))


def _entries(lines: Sequence[str]) -> Iterator[Entry]:
    for message in read_po([*_ALL_FORMS, *_numbered(lines)], abort_invalid=True):
        if not message.id:
            continue
        numbered, *plural = [message.id] if isinstance(message.id, str) else message.id
        line, _, source = numbered.partition(":")
        text = message.string if isinstance(message.string, str) else tuple(message.string or ())
        while plural and text and not text[-1]:
            text = text[:-1]
        sources = (source, *plural) if plural else source
        yield Entry(int(line), message.context or "", sources, text, message.fuzzy)


def _numbered(lines: Sequence[str]) -> Iterator[str]:
    """Yield the lines for Babel. Raises BadLanguage for those that it would misread."""
    previous, is_fuzzy, lacks_text = "", False, False
    for number, line in enumerate(lines, 1):
        if line.startswith("#~"):
            is_fuzzy = False  # The mark was that of this obsolete entry.
        elif line.startswith("#,"):
            is_fuzzy |= "fuzzy" in re.split(r"[,\s]+", line)
        if not line or line.startswith("#"):
            continue
        if not (match := _LINE.fullmatch(line)):
            raise BadLanguage(f'line {number} is not valid PO: a text is in quotes, and has \\" for a quote')
        name, index, string = match.groups("")
        if (keyword := name + index) or not previous:
            if lacks_text:
                raise BadLanguage(f"line {number}: missing the text of {previous} before this line")
            if not keyword or keyword not in _NEXT[previous]:
                raise BadLanguage(f"line {number}: missing {_NEXT[previous][0]} before this line")
            if is_fuzzy and keyword in _NEXT[""] and previous != "msgctxt":
                yield "#, fuzzy"
            previous, is_fuzzy = keyword, False
        lacks_text = match[3] is None  # it may begin on the next line
        yield f'msgid "{number}:{string}"' if keyword == "msgid" else f'{keyword} "{string}"'
    if lacks_text:
        raise BadLanguage(f"line {len(lines)}: missing the text of {previous} at the end of the file")
    if "" not in _NEXT[previous]:
        raise BadLanguage(f"line {len(lines)}: missing {_NEXT[previous][0]} at the end of the file")

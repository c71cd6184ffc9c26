"""Finds forbidden words in texts, even if they are disguised.

Case and accents are ignored, and so are invisible characters. A text can be read in several ways, and a word
is found if any of them has it:

| reading | finds |
|---|---|
| with a space in place of each sign | `well,bad` |
| without signs | `b.a.d`, `b-ad` |
| with single letters joined | `b a d` |
| with letters for similar digits and signs | `b4d`, `b@d` |
| with fewer repeated letters | `baaad` |
| with Latin letters for similar Cyrillic and Greek ones, and the reverse | `bаd` |

An entry is a word or a phrase. In it, `*` stands for any letters and `?` for one. An entry without letters
and digits, such as an emoji, is found anywhere.
"""

import re
import unicodedata
from collections.abc import Iterable, Iterator
from typing import Final

# Marks that are added to letters of several alphabets, and the vowel points of Hebrew and Arabic. In other
# scripts, marks are letters of their own.
_COMBINING_MARKS: Final = re.compile(
    "[\u0300-\u036f\u0591-\u05c7\u0610-\u061a\u064b-\u065f\u1ab0-\u1aff\u1dc0-\u1dff]"
)
_INVISIBLE: Final = re.compile("[\u00ad\u034f\u061c\u115f\u1160\u17b4\u17b5\u180b-\u180e\u200b-\u200f"
                               "\u202a-\u202e\u2060-\u206f\u3164\ufe00-\ufe0f\ufeff]")  # fmt: skip
_PLAIN: Final = str.maketrans(
    {"ø": "o", "ł": "l", "đ": "d", "ð": "d", "ħ": "h", "ı": "i", "æ": "ae", "œ": "oe", "þ": "th", "ŧ": "t"}
)
_CYRILLIC: Final = dict(zip("авеһіјкмнорстухѕԁԛԝӏ", "abehijkmhopctyxsdqwl", strict=True))
_GREEK: Final = dict(zip("αβεικνορτυχω", "abeikvoptuxw", strict=True))
_TO_LATIN: Final = str.maketrans(_CYRILLIC | _GREEK)
_TO_CYRILLIC: Final = str.maketrans({latin: letter for letter, latin in reversed(_CYRILLIC.items())})
_SIMILAR: Final = {"0": "o", "3": "e", "4": "a", "5": "s", "7": "t", "@": "a", "$": "s", "€": "e"}
# `1` can stand for two letters.
_TO_LETTERS: Final = [str.maketrans(_SIMILAR | dict.fromkeys("1!|", letter)) for letter in "il"]

_HAS_SIMILAR: Final = re.compile(r"[013457@$€!|]")
_HAS_LATIN: Final = re.compile("[a-z]")
_HAS_CYRILLIC: Final = re.compile("[\u0400-\u052f]")
_HAS_OTHER: Final = re.compile("[\u0370-\u052f]")
# What stands between spaces, if it is no number. It is looked for only at its start: otherwise the time would
# grow with the square of a number's length.
_WITH_LETTERS: Final = re.compile(r"(?<!\S)\S*[^\W\d_]\S*")
_SIGNS: Final = re.compile(r"[\W_]+")
_SIGNS_WITHIN: Final = re.compile(r"[^\w\s]+|_+")
_SINGLE_LETTERS: Final = re.compile(r"(?<!\S)(?:\w ){2,}\w(?!\S)")
_SPACES: Final = re.compile(r"\s+")
_REPEATED: Final = re.compile(r"([^\W\d_])\1{2,}")  # no word has three equal letters in a row, or hardly any
_LETTERS_MAX: Final = 100  # for which a `*` stands: longer than all words
_NOT_IN_ENTRIES: Final = re.compile(r"[^\w*?]+|_+")


def folded(text: str) -> str:
    """Return the text without case, accents and invisible characters."""
    text = unicodedata.normalize("NFKD", _INVISIBLE.sub("", text)).casefold()
    return unicodedata.normalize("NFC", _COMBINING_MARKS.sub("", text)).translate(_PLAIN)


def readings(text: str) -> list[str]:
    """Different ways to read a text: words with a space before and after each."""
    text = folded(text)
    spellings = [text]
    if _HAS_OTHER.search(text) and _HAS_LATIN.search(text):
        spellings.append(text.translate(_TO_LATIN))
        if _HAS_CYRILLIC.search(text):
            spellings.append(text.translate(_TO_CYRILLIC))
    if _HAS_SIMILAR.search(text):
        spellings += [
            _WITH_LETTERS.sub(lambda match: match[0].translate(letters), spelling)  # noqa: B023
            for spelling in spellings
            for letters in _TO_LETTERS
        ]
    stretched = list(filter(_REPEATED.search, spellings))
    spellings += [_REPEATED.sub(fewer, spelling) for spelling in stretched for fewer in (r"\1", r"\1\1")]
    variants: dict[str, None] = {}
    for spelling in spellings:
        separate = _SIGNS.sub(" ", spelling).strip()
        without_signs = _SPACES.sub(" ", _SIGNS_WITHIN.sub("", spelling)).strip()
        joined = _SINGLE_LETTERS.sub(lambda match: match[0].replace(" ", ""), separate)
        variants |= dict.fromkeys(f" {reading} " for reading in (separate, without_signs, joined))
    return list(variants)


class WordFilter[T]:
    """Finds entries in texts. `entries`: each with any value, which `find` yields."""

    def __init__(self, entries: Iterable[tuple[str, T]]) -> None:
        self._words: dict[str, T] = {}
        self._signs: list[tuple[str, T]] = []
        # Phrases and entries with wildcards: a part of each that is quickly found, and a pattern if that part
        # is not all of it.
        self._others: list[tuple[str, re.Pattern[str] | None, T]] = []
        for entry, value in entries:
            phrase = normalized(entry)
            if not phrase:
                if sign := _SPACES.sub("", folded(entry)):
                    self._signs.append((sign, value))
            elif phrase.isalnum():
                self._words.setdefault(phrase, value)
            else:
                self._others.append((*_search(phrase), value))

    @property
    def is_empty(self) -> bool:
        return not (self._signs or self._words or self._others)

    def find(self, text: str) -> Iterator[T]:
        """Yield the values of the entries in a text, some of them perhaps twice."""
        if self._signs:
            plain = folded(text)
            yield from (value for sign, value in self._signs if sign in plain)
        for reading in readings(text) if self._words or self._others else ():
            yield from (self._words[word] for word in reading.split() if word in self._words)
            for part, pattern, value in self._others:
                if part in reading and (pattern is None or pattern.search(reading)):
                    yield value


def normalized(entry: str) -> str:
    """Return the words of an entry as they are compared; empty if it has neither letters nor digits."""
    plain = " ".join(_NOT_IN_ENTRIES.sub(" ", folded(entry)).split())
    return plain if re.search(r"\w", plain) else ""


def _search(phrase: str) -> tuple[str, re.Pattern[str] | None]:
    """Return how to find a phrase, which may have wildcards, in a reading."""
    whole = f" {phrase} ".removeprefix(" *").removesuffix("* ")  # the letters around it do not matter
    parts = re.split(r"[*?]", whole)
    if len(parts) == 1:
        return whole, None
    # Each part after a `*` is looked for once, at its first place: trying all places of several parts would
    # take minutes for some texts.
    first, *others = re.escape(whole).replace(r"\?", "[^ ]").split(r"\*")
    gap = f"[^ ]{{0,{_LETTERS_MAX}}}?"
    pattern = first + "".join(f"(?>{gap}{part})" for part in others)
    return max(parts, key=len), re.compile(pattern)

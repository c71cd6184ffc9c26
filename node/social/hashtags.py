"""Finds the hashtags of a caption.

A hashtag is `#` (or the full-width `＃`) followed by word characters: Unicode letters, marks, numbers and
`_`.
Between them it may contain the joiners and separators that words are written with, as in `#スター・ウォーズ`,
`#col·lecció` or Persian (UAX 31, table 3a). At least one character is a letter or `_`, so `#1` is no hashtag.

It begins at the start of the text, directly after another hashtag or a mention, after a letter of a script
without spaces between words or with attached prepositions, or after a character that is neither a word
character nor `#`, `&` or `/`. The last two may follow a hashtag or mention, as in `#sun/#sea`. Web addresses
contain no hashtags.

Hashtags are stored without the sign, in NFC and case-folded, with full-width and half-width letters converted
to the usual ones; each once, in order; the first HASHTAGS_MAX of a caption. The Turkish letters i with and
without a dot count as one, because their capitals cannot be told apart. More than HASHTAG_MAX characters are
no hashtag.

Which characters are letters depends on the interpreter's Unicode tables, so the proposer of a command calls
this function and the command carries the result: replicas never parse captions.
"""

import re
import unicodedata
from collections.abc import Iterator
from typing import Final

import msgspec

from node.social.text_links import PREFIXED, UNSPACED, Address, find_links

HASHTAG_MAX: Final = 100  # characters
HASHTAGS_MAX: Final = 30  # per caption

_SIGNS: Final = "#＃"
_NOT_BEFORE: Final = _SIGNS + "&/"
# Joiners; the middle dots of Catalan and Katakana, full and half width; the Katakana double hyphen; the
# hyphen and quotation marks of Hebrew; the Tibetan mark between syllables.
_BETWEEN: Final = "\u200c\u200d\u00b7\u30fb\uff65\u30a0\u05be\u05f3\u05f4\u0f0b"
# Variation selectors and keycaps belong to emoji: #️⃣ is no hashtag.
_EMOJI_MARKS: Final = "\ufe0e\ufe0f\u20e3"
_TOUCHABLE: Final = re.compile(f"[{UNSPACED}{PREFIXED}]")
_DOTTED: Final = str.maketrans({"\u0131": "i"})


class Hashtag(msgspec.Struct, frozen=True):
    start: int
    end: int
    name: str  # as it is stored


def hashtags(caption: str) -> tuple[str, ...]:
    names: dict[str, None] = {}
    for tag in find_hashtags(caption):
        names[tag.name] = None
        if len(names) == HASHTAGS_MAX:
            break
    return tuple(names)


def find_hashtags(caption: str) -> Iterator[Hashtag]:
    """Yield all hashtags in the order of the text."""
    if not any(sign in caption for sign in _SIGNS):
        return
    links = list(find_links(caption))
    inside = {place for link in links if isinstance(link, Address) for place in range(link.start, link.end)}
    ends = {link.end for link in links}
    position, length = 0, len(caption)
    while position < length:
        if caption[position] not in _SIGNS or position in inside or not _begins(caption, position, ends):
            position += 1
            continue
        end = _end(caption, position + 1)
        tag = caption[position + 1 : end]
        if len(tag) <= HASHTAG_MAX and any(letter == "_" or letter.isalpha() for letter in tag):
            yield Hashtag(position, end, _normal(tag))
            ends.add(end)
        position = max(end, position + 1)


def _begins(caption: str, position: int, ends: set[int]) -> bool:
    """Return whether a hashtag may begin here. `ends` are the places where hashtags and links end."""
    if not position or position in ends:
        return True
    before = caption[position - 1]
    if before in "&/" and position - 1 in ends:
        return True
    return before not in _NOT_BEFORE and (not _of_word(before) or _TOUCHABLE.match(before) is not None)


def _end(caption: str, start: int) -> int:
    """Return the end of the word at `start`. Separators belong to it only if the word continues after
    them."""
    end = place = start
    while place < len(caption):
        if _of_word(caption[place]) and (place > start or unicodedata.category(caption[place])[0] != "M"):
            place += 1
            end = place
        elif caption[place] in _BETWEEN and place > start:
            place += 1
        else:
            break
    return end


def _of_word(character: str) -> bool:
    if character in _EMOJI_MARKS:
        return False
    return character == "_" or unicodedata.category(character)[0] in "LMN"


def _normal(tag: str) -> str:
    """Return the form in which a hashtag is stored, independent of the keyboard it was typed on."""
    usual = "".join(
        unicodedata.normalize("NFKC", letter) if "\uff00" <= letter <= "\uffef" else letter for letter in tag
    )
    folded = unicodedata.normalize("NFC", usual).casefold().replace("i\u0307", "i").translate(_DOTTED)
    return unicodedata.normalize("NFC", folded)

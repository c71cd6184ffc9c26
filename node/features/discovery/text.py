"""Turns texts of all languages into words that can be compared; pure.

Case, accents, vowel signs of Arabic and Hebrew, and the width of letters make no difference. The Turkish i
with and without a dot are the same letter, and so are katakana and hiragana. German `ü` is found as `u` and
as `ue`, and Hindi's `हिन्दी` as `हिंदी`.

Words with a joiner inside are found with it, without it, and by their parts: `Wi-Fi`, `don't`, `GoldenHour`,
`2,000`.

Chinese, Japanese, Thai and other scripts have no spaces between words. Their texts become overlapping pairs
of characters: `東京都` becomes `東京 京都 都`. A search for several characters finds their pairs next to each
other, so it finds exactly the texts that contain them, without a dictionary. Korean words also become the
keys that type them, because a syllable changes while it is typed: `서울` is `ㅅㅓㅇㅜㄹ`, which begins like
`성` and `서우`.

A search text becomes a condition for SQLite's full-text index (`match`). The last word may be incomplete,
because people search while they type.
"""

import re
import unicodedata
from collections.abc import Sequence
from typing import Final

import msgspec

from node.social.text_links import UNSPACED

QUERY_MAX: Final = 200  # characters of a search text
TERMS_MAX: Final = 8  # words of a search text; further ones are ignored
TYPO_LETTERS_MIN: Final = 4  # shorter words have too many neighbours
WORD_MAX: Final = 40  # letters; longer words have no corrections

# Marks that people often leave out: accents, vowel signs, dots below Hindi letters, and invisible characters.
_LEFT_OUT: Final = re.compile(
    "[\u00ad\u0300-\u036f\u0483-\u0487\u0591-\u05bd\u05bf\u05c1\u05c2\u05c4\u05c5\u05c7\u0610-\u061a\u0640"
    "\u064b-\u065f\u0670\u06d6-\u06ed\u093c\u200b\u200d-\u200f\u2060\u30a0\u30fb\ufe00-\ufe0f\u20e3"
    "\U0001f3fb-\U0001f3ff]"
)
_SAME: Final = {  # letters without a decomposition, and those that keyboards confuse
    "ø": "o", "æ": "ae", "œ": "oe", "đ": "d", "ð": "d", "þ": "th", "ł": "l", "ı": "i", "ħ": "h", "ŋ": "n",
    "ى": "ي", "ی": "ي", "ک": "ك", "ة": "ه", "ٱ": "ا", "ґ": "г", "\u0901": "\u0902",
}  # fmt: skip
_SPELLED_OUT: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue", "ø": "oe", "å": "aa"})
# The nasals of Hindi, which a dot can replace before consonants that are spoken at the same place.
_NASALS: Final = re.compile(
    "ङ\u094d(?=[क-घ])|ञ\u094d(?=[च-झ])|ण\u094d(?=[ट-ढ])|न\u094d(?=[त-ध])|म\u094d(?=[प-भ])"
)
_ACUTE: Final = "´"  # an apostrophe on German keyboards, but it decomposes to an accent

# Joiners become `-`: apostrophes, hyphens, the marks of Hebrew abbreviations and the Persian non-joiner.
_JOINERS: Final = "'`’‘ʼʻ\"״׳-‐‑–_·־\u200c"
_IN_NUMBERS: Final = re.compile(r"(?<=\d)\.(?=\d)")  # `.` stands for a comma, too
_NOT_INSIDE: Final = re.compile(r"(?<![^\s-])-+|-+(?![^\s-])")
_HUMP: Final = re.compile("(?<=[a-zß-öø-ÿ])(?=[A-ZÀ-ÖØ-Þ])")
# Beginnings that a search does not need: `l'été`, `qu'il`, `dell'arte`, `O'Brien`.
_ELIDED: Final = frozenset(
    ("l", "d", "j", "m", "t", "s", "n", "c", "o", "qu", "un", "all", "dell", "nell", "sull")
)

_KATAKANA: Final = range(0x30A1, 0x30F7)
_TO_HIRAGANA: Final = 0x60
_PARTS: Final = re.compile(f"[{UNSPACED}]+|[^{UNSPACED} ]+")
_UNSPACED: Final = re.compile(f"[{UNSPACED}]")
# Latin letters that become a Japanese one with the next key.
_HALF_TYPED: Final = re.compile("(?<=[\u3041-\u3096\u30fc])[bcdfghjkmnprstwyz]{1,2}$")
# Arabic and Hebrew write articles, prepositions and `and` without a space before the word.
_ATTACHED: Final = re.compile(
    "(?:[وف]?(?:[بك]?ال|لل)|و)(?=[\u0621-\u064a]{3})|[בהוכלמש](?=[\u05d0-\u05ea]{2})"
)
_ARTICLE: Final = re.compile("ال(?=[\u0621-\u064a]{3})")
_EMOJI: Final = range(0x1F000, 0x1FB00)  # newer ones are unknown to Python's tables

# Korean: the keys of each part of a syllable, in the order of Unicode.
_HANGUL: Final = re.compile("[\u1100-\u11ff\uac00-\ud7a3]+")
_FIRST: Final = "ㄱㄲㄴㄷㄸㄹㅁㅂㅃㅅㅆㅇㅈㅉㅊㅋㅌㅍㅎ"
_VOWELS: Final = "ㅏ ㅐ ㅑ ㅒ ㅓ ㅔ ㅕ ㅖ ㅗ ㅗㅏ ㅗㅐ ㅗㅣ ㅛ ㅜ ㅜㅓ ㅜㅔ ㅜㅣ ㅠ ㅡ ㅡㅣ ㅣ"
_LAST: Final = (
    "ㄱ ㄲ ㄱㅅ ㄴ ㄴㅈ ㄴㅎ ㄷ ㄹ ㄹㄱ ㄹㅁ ㄹㅂ ㄹㅅ ㄹㅌ ㄹㅍ ㄹㅎ ㅁ ㅂ ㅂㅅ ㅅ ㅆ ㅇ ㅈ ㅊ ㅋ ㅌ ㅍ ㅎ"
)
_KEYS: Final = {
    first + number: keys
    for first, parts in ((0x1100, [*_FIRST]), (0x1161, _VOWELS.split()), (0x11A8, _LAST.split()))
    for number, keys in enumerate(parts)
}
_ALPHABETS: Final = (
    "abcdefghijklmnopqrstuvwxyz",
    "αβγδεζηθικλμνξοπρστυφχψω",
    "абвгдежзиклмнопрстуфхцчшщъыьэюяіє",
    "אבגדהוזחטיכלמנסעפצקרשת",
    "ابتثجحخدذرزسشصضطظعغفقكلمنهوي",
    "".join(map(chr, (*range(0x905, 0x93A), *range(0x93E, 0x94E)))),
    _FIRST + "ㅏㅐㅑㅒㅓㅔㅕㅖㅗㅛㅜㅠㅡㅣ",
)


class _Letters(dict[int, str]):
    """What a character becomes, computed when it first occurs."""

    def __missing__(self, code: int) -> str:
        letter = chr(code)
        category = unicodedata.category(letter)
        if letter in _JOINERS:
            replacement = "-"
        elif letter in ".,":
            replacement = "."
        elif _LEFT_OUT.match(letter):
            replacement = ""
        elif code in _KATAKANA:
            replacement = chr(code - _TO_HIRAGANA)
        elif category == "Nd":
            replacement = str(unicodedata.digit(letter))
        elif category[0] in "LNM":
            replacement = _SAME.get(letter, letter.casefold())  # some letters decompose to capitals
        elif category == "So" or code in _EMOJI:  # emoji are words
            replacement = f" {letter} "
        else:
            replacement = " "
        self[code] = replacement
        return replacement


_LETTERS: Final = _Letters()


class Term(msgspec.Struct, frozen=True):
    """A word of a search text. One of its `forms` must occur: words of the index in a row, joined with
    spaces. The last word of a form that ends with `*` may go on."""

    forms: tuple[str, ...]


def folded(text: str) -> str:
    """Return the text without what searches ignore, and with spaces in place of punctuation."""
    return _joined(text).replace("-", " ")


def _joined(text: str) -> str:
    """Return the same, but with `-` inside words that have a joiner."""
    plain = unicodedata.normalize("NFKD", text.replace(_ACUTE, "'").casefold()).translate(_LETTERS)
    if not plain.isascii():
        plain = unicodedata.normalize("NFC", plain)
    if "." in plain:
        plain = _IN_NUMBERS.sub("-", plain).replace(".", " ")
    return _NOT_INSIDE.sub(" ", plain) if "-" in plain else plain


def words(text: str) -> list[str]:
    """Return the words of a text as the index has them."""
    if not text.islower():
        text = _HUMP.sub("-", text)
    text_words = _index_words(_joined(text))
    spelled_out = _spelled_out(text)
    if spelled_out is not None:
        text_words += [word for word in _index_words(spelled_out) if word not in text_words]
    return text_words


def _spelled_out(text: str) -> str | None:
    """Return the text as others write it, with `ue` instead of `ü`; None if that changes nothing."""
    if text.isascii():
        return None
    usual = unicodedata.normalize("NFC", text.casefold())
    changed = _NASALS.sub("\u0902", usual.translate(_SPELLED_OUT))
    return None if changed == usual else _joined(changed)


def _index_words(plain: str) -> list[str]:
    """Return the words of the text in its order, so that searches find several in a row, and then their
    further forms."""
    if plain.isascii() and "-" not in plain:
        return plain.split()
    index_words: list[str] = []
    further: list[str] = []
    for part in _PARTS.findall(plain):
        if part.isascii() and "-" not in part:
            index_words.append(part)
            continue
        if _UNSPACED.match(part):
            index_words += [part[at : at + 2] for at in range(len(part))]
            further += map(_keys_of, _HANGUL.findall(part))
            continue
        pieces = [piece for piece in part.split("-") if piece]
        index_words += pieces
        if len(pieces) > 1:
            further.append("".join(pieces))
        if not part.isascii():
            further += [piece[start.end() :] for piece in pieces if (start := _ATTACHED.match(piece))]
    return index_words + further


def _keys_of(korean: str) -> str:
    return unicodedata.normalize("NFD", korean).translate(_KEYS)


# --- searching -----------------------------------------------------------------------------------------
def terms(text: str) -> tuple[Term, ...]:
    """Return the words that a search text asks for."""
    text = _HUMP.sub("-", text)
    plain, other = _joined(text), _spelled_out(text)
    is_open = not plain.endswith(" ")
    plain = _HALF_TYPED.sub("", plain)
    parts = _PARTS.findall(plain)
    others = _PARTS.findall(other) if other is not None else parts
    if len(others) != len(parts):
        others = parts
    query_terms = [
        _term(part, spelled, is_open=is_open and number == len(parts))
        for number, (part, spelled) in enumerate(zip(parts, others, strict=True), 1)
        if part.strip("-")
    ]
    return tuple(dict.fromkeys(query_terms))[:TERMS_MAX]


def _term(part: str, spelled: str, *, is_open: bool) -> Term:
    end = "*" if is_open else ""
    if not _UNSPACED.match(part):
        forms = [form + end for spelling in dict.fromkeys((part, spelled)) for form in _forms(spelling)]
        return Term(tuple(dict.fromkeys(forms)))
    pairs = " ".join(part[at : at + 2] for at in range(len(part) - 1))
    if is_open and _HANGUL.fullmatch(part):
        return Term((pairs or f"{part}*", f"{_keys_of(part)}*"))
    return Term((pairs or f"{part}*",))


def _forms(part: str) -> list[str]:
    """Return the forms of a word that may have joiners."""
    pieces = [piece for piece in part.split("-") if piece]
    if len(pieces) == 1:
        (word,) = pieces
        return [word, word[2:]] if _ARTICLE.match(word) else [word]
    forms = ["".join(pieces), " ".join(pieces)]
    if len(pieces) == 2 and pieces[0] in _ELIDED and len(pieces[1]) > 1:
        forms.append(pieces[1])
    return forms


def match(query_terms: Sequence[Term]) -> str:
    """Return the condition for SQLite's full-text index; words have no characters with a meaning there."""
    return " AND ".join(map(_match_term, query_terms))


def _match_term(term: Term) -> str:
    forms = [f'"{form.rstrip("*")}"{"*" * form.endswith("*")}' for form in term.forms]
    return forms[0] if len(forms) == 1 else f"({' OR '.join(forms)})"


def has_all(text: str, query_terms: Sequence[Term]) -> bool:
    """Return whether words, joined with spaces, contain what `match` asks for."""
    spaced = f" {text} "
    return all(any(pattern in spaced for pattern in patterns(term)) for term in query_terms)


def patterns(term: Term) -> list[str]:
    """Return what occurs in words that are joined with spaces, with one before the first and one after the
    last."""
    return [f" {form[:-1]}" if form.endswith("*") else f" {form} " for form in term.forms]


def whole(term: Term) -> Term:
    """Return the same for complete words only."""
    return Term(tuple(form.rstrip("*") for form in term.forms))


def together(query_terms: Sequence[Term]) -> Term | None:
    """Several words as one, as hashtags have them; None if that is the same."""
    spelled = [term.forms[0] for term in query_terms]
    if len(spelled) < 2 or any(" " in form or _UNSPACED.match(form) for form in spelled):
        return None
    return Term(("".join(form.rstrip("*") for form in spelled) + "*" * spelled[-1].endswith("*"),))


# --- typing errors -------------------------------------------------------------------------------------
def correctable(term: Term) -> list[str]:
    """Return the forms that may have a typing error."""
    return [form for form in term.forms if has_corrections(form.rstrip("*"))]


def has_corrections(word: str) -> bool:
    return TYPO_LETTERS_MIN <= len(word) <= WORD_MAX and " " not in word and not word.isdecimal()


def neighbours(word: str) -> list[str]:
    """Return all words with one typing error: a letter that is wrong, missing or too much, or two that are
    swapped."""
    alphabet = next((letters for letters in _ALPHABETS if word[0] in letters), "")
    words = [word + letter for letter in alphabet]
    for at, own in enumerate(word):
        before, after = word[:at], word[at + 1 :]
        words.append(before + after)
        if after and own != after[0]:
            words.append(before + after[0] + own + after[1:])
        words += [before + letter + after for letter in alphabet if letter != own]
        words += [before + letter + own + after for letter in alphabet]
    return words

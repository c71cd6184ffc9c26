"""Proposes usernames for people: `anna.mueller`, and `anna.mueller2` if that belongs to somebody else."""

import re
from collections.abc import Iterator
from itertools import count
from typing import Final
from unicodedata import normalize

from node.social.validation import USERNAME_MAX

NUMBER_CHARACTERS: Final = 4  # kept free for the number
NOBODY: Final = "member"  # for names in scripts that have no letters here
# German umlauts, and letters that are no Latin letter with an accent. Cyrillic ones as in passports.
LETTERS: Final = str.maketrans(
    {
        "ä": "ae",
        "ö": "oe",
        "ü": "ue",
        "ß": "ss",
        "æ": "ae",
        "œ": "oe",
        "ø": "oe",
        "å": "aa",
        "ł": "l",
        "đ": "d",
        "ð": "d",
        "þ": "th",
        "ı": "i",
        "ħ": "h",
        "ŧ": "t",
        "ŋ": "ng",
        "ə": "e",
        "а": "a",
        "б": "b",
        "в": "v",
        "г": "g",
        "ґ": "g",
        "д": "d",
        "е": "e",
        "є": "ie",
        "ж": "zh",
        "з": "z",
        "и": "i",
        "і": "i",
        "ї": "i",
        "й": "i",
        "к": "k",
        "л": "l",
        "м": "m",
        "н": "n",
        "о": "o",
        "п": "p",
        "р": "r",
        "с": "s",
        "т": "t",
        "у": "u",
        "ф": "f",
        "х": "kh",
        "ц": "ts",
        "ч": "ch",
        "ш": "sh",
        "щ": "shch",
        "ъ": "",
        "ы": "y",
        "ь": "",
        "э": "e",
        "ю": "iu",
        "я": "ia",
        "α": "a",
        "β": "v",
        "γ": "g",
        "δ": "d",
        "ε": "e",
        "ζ": "z",
        "η": "i",
        "θ": "th",
        "ι": "i",
        "κ": "k",
        "λ": "l",
        "μ": "m",
        "ν": "n",
        "ξ": "x",
        "ο": "o",
        "π": "p",
        "ρ": "r",
        "σ": "s",
        "ς": "s",
        "τ": "t",
        "υ": "y",
        "φ": "f",
        "χ": "ch",
        "ψ": "ps",
        "ω": "o",
    }
)


def proposals(first: str, last: str) -> Iterator[str]:
    """Usernames for a person, in the order of preference. There is always another one."""
    length_max = USERNAME_MAX - NUMBER_CHARACTERS
    given, family = _plain(first.split()[0] if first.split() else ""), _plain(last)
    name = ".".join(filter(None, (given, family)))
    if len(name) > length_max and given and family:
        name = f"{given[0]}.{family}"
    name = name[:length_max].strip(".") or NOBODY
    yield name
    for number in count(2):
        yield f"{name}{number}"


def _plain(name: str) -> str:
    letters = normalize("NFKD", normalize("NFC", name).casefold().translate(LETTERS))
    # A second time, because an accent may have hidden the letter.
    return re.sub("[^a-z0-9]", "", letters.translate(LETTERS))

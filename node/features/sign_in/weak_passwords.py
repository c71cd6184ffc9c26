"""Detects passwords that are easy to guess: common ones, sequences, repetitions, names of the user or site.

zxcvbn estimates how many guesses a password takes. It uses lists of common passwords, words and names, and
patterns of keys, dates and repetitions. Only new passwords are checked; existing ones keep working.
"""

import unicodedata
from collections.abc import Iterable
from threading import Lock
from typing import Final

# A node allows 100 guesses per minute for one username (`limits.sign_in_count`, from ten addresses). A
# password that takes fewer guesses than this would be found within hours.
GUESSES_MIN: Final = 30_000
CHECKED_CHARACTERS_MAX: Final = 40  # zxcvbn's time grows with the length; this limits it to 0.25 s
# With many different symbols that may replace letters, zxcvbn takes seconds. No common password has so many.
SYMBOLS_MAX: Final = 10
SEPARATORS: Final = ("", " ", ".", "-", "_")
SITE_NAME: Final = "heliograph"

_REASONS: Final = {
    "repeat": "it repeats itself",
    "sequence": "it is a sequence",
    "spatial": "it is a row of keys",
    "date": "it is a date",
    "regex": "it is a year",
}
_lock = Lock()  # zxcvbn stores the names of a call in a global table


def weakness(password: str, names: Iterable[str] = ()) -> str | None:
    """Return why the password is too easy to guess, as a clause; None if it is not.

    `names` are words that an attacker would try first for this account: username, display name, the site's
    name. Takes a few milliseconds; the first call loads lists of 13 MiB.
    """
    from zxcvbn import zxcvbn

    password = unicodedata.normalize("NFKC", password)  # full-width letters are as easy to guess as others
    symbols = {letter for letter in password if not letter.isalpha()}
    if len(password) > CHECKED_CHARACTERS_MAX or len(symbols) > SYMBOLS_MAX:
        return None
    with _lock:
        estimate = zxcvbn(password, _spelled([*names, SITE_NAME]), max_length=CHECKED_CHARACTERS_MAX)
    if estimate["guesses"] >= GUESSES_MIN:
        return None
    longest = max(estimate["sequence"], key=lambda match: len(match["token"]))
    if longest["pattern"] == "dictionary":
        is_name = longest["dictionary_name"] == "user_inputs"
        return "it is hardly more than your name or this site's" if is_name else "many people use it"
    return _REASONS.get(longest["pattern"], "it is too short for so simple a text")


def _spelled(names: Iterable[str]) -> list[str]:
    """Return the names, the names without separators and with other ones, and their parts."""
    words: dict[str, None] = {}
    for name in (name[:CHECKED_CHARACTERS_MAX] for name in names):
        parts = "".join(letter if letter.isalnum() else " " for letter in name).split()
        words |= dict.fromkeys([name, *(mark.join(parts) for mark in SEPARATORS), *parts])
    return [word for word in words if word]

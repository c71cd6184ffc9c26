"""The site's list of forbidden words and phrases. `words.py` explains how they are found."""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.keys import SITE_PARTITION
from node.social.validation import has_control
from storage.keys import U16, Key, Text
from storage.records import Codec
from storage.rows import Reader, Table

ENTRY_MAX: Final = 100  # characters, which fit into a key
MESSAGE_MAX: Final = 300
ENTRIES_MAX: Final = 5000  # a long text is compared with them in a few milliseconds
ENTRIES_PER_COMMAND: Final = 500


class ForbiddenWordKey(Key, kind=0x6A):
    partition: U16
    entry: Text


class ForbiddenWord(msgspec.Struct, array_like=True, frozen=True):
    rejects: bool  # a text with it is not accepted; otherwise a moderator must see it first
    message: str  # for the author of a rejected text; empty: a general one
    by: int  # the admin; 0: the operator
    at_ms: int


FORBIDDEN_WORDS: Final = Table(ForbiddenWordKey, Codec(ForbiddenWord))


class NewWord(msgspec.Struct, array_like=True, frozen=True):
    entry: str
    rejects: bool
    message: str


class PutForbiddenWords(msgspec.Struct, array_like=True, frozen=True, tag=354):
    """Adds entries, or changes known ones. Sent to SITE_PARTITION. Refused `invalid_field`, `conflict`."""

    by: int
    words: tuple[NewWord, ...]


class RemoveForbiddenWords(msgspec.Struct, array_like=True, frozen=True, tag=355):
    """Returns how many of these entries there were."""

    entries: tuple[str, ...]


def put_words(apply: Apply, command: PutForbiddenWords) -> None:
    _check_number(len(command.words))
    new = 0
    for word in command.words:
        for name, text, length_max in (
            ("entry", word.entry, ENTRY_MAX),
            ("message", word.message, MESSAGE_MAX),
        ):
            if len(text) > length_max or has_control(text):
                raise Refused("invalid_field", f"{name}: want one line of at most {length_max} characters")
        if not word.entry.strip():
            raise Refused("invalid_field", "entry: empty")
        key = ForbiddenWordKey(apply.partition, word.entry)
        new += not FORBIDDEN_WORDS.has(apply, key)
        row = ForbiddenWord(word.rejects, word.message, command.by, apply.now)
        FORBIDDEN_WORDS.put(apply, key, row)
    if new and sum(1 for _ in islice(FORBIDDEN_WORDS.scan(apply, apply.partition), ENTRIES_MAX + 1)) > (
        ENTRIES_MAX
    ):
        raise Refused("conflict", f"a site has at most {ENTRIES_MAX} forbidden words")


def remove_words(apply: Apply, command: RemoveForbiddenWords) -> int:
    _check_number(len(command.entries))
    keys = [ForbiddenWordKey(apply.partition, entry) for entry in dict.fromkeys(command.entries)]
    known = [key for key in keys if FORBIDDEN_WORDS.has(apply, key)]
    for key in known:
        FORBIDDEN_WORDS.delete(apply, key)
    return len(known)


def _check_number(count: int) -> None:
    if not 0 < count <= ENTRIES_PER_COMMAND:
        raise Refused("invalid_field", f"words: {count}, want 1 to {ENTRIES_PER_COMMAND}")


def all_words(rows: Reader) -> list[tuple[str, ForbiddenWord]]:
    """Return all entries in the order of their letters."""
    return [(key.entry, word) for key, word in FORBIDDEN_WORDS.scan(rows, SITE_PARTITION)]


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {PutForbiddenWords: put_words, RemoveForbiddenWords: remove_words}

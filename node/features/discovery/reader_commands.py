"""What is remembered for a reader: the chosen order of the feed, and what Explore has shown, so that nobody
sees the same posts and people again and again.

The row has the newest MARKS_MAX posts and people, each as a mark of four bytes and the number of times. A
mark cannot be turned back into a post, and one in ten million posts has the mark of another one.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.keys import USER_ROWS, CountsKey
from node.social.records import COUNTS
from node.social.visibility import require_active_user
from storage.ids import ID_MAX
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

MARKS_MAX: Final = 390  # 1,950 bytes: LMDB stores values above about 2 KB in overflow pages
NOTED_MAX: Final = 200  # marks of a command
TIMES_MAX: Final = 255
MARK_BYTES: Final = 4
_ENTRY_BYTES: Final = MARK_BYTES + 1
_SPREAD: Final = 0x9E3779B97F4A7C15  # 2^64 divided by the golden ratio: neighbouring ids get distant marks


class ReadingKey(Key, kind=0x64, family=USER_ROWS):
    user: Id


class Reading(msgspec.Struct, frozen=True, omit_defaults=True):
    """Stored as a map, so that fields can be added."""

    is_ranked: bool = False  # the feed; otherwise it is newest first
    shown: bytes = b""  # marks with their numbers, 5 bytes each, the last shown first


READING: Final = Table(ReadingKey, Codec(Reading))


class NoteShown(msgspec.Struct, array_like=True, frozen=True, tag=770):
    """Returns None. Refused `invalid_field`."""

    user: int
    marks: bytes  # 4 bytes each


class ChooseFeedOrder(msgspec.Struct, array_like=True, frozen=True, tag=771):
    """Returns None. Refused `unauthenticated`."""

    user: int
    is_ranked: bool


def mark(identifier: int) -> bytes:
    """Return the mark of a post or a user."""
    return (identifier * _SPREAD & ID_MAX).to_bytes(8, "big")[:MARK_BYTES]


def marks(identifiers: Iterable[int]) -> bytes:
    return b"".join(dict.fromkeys(map(mark, identifiers)))


def read(rows: Reader, user: int) -> Reading:
    return READING.get(rows, ReadingKey(user)) or Reading()


def times_shown(reading: Reading) -> Mapping[bytes, int]:
    """Return the number of times that each mark was shown."""
    shown = reading.shown
    return {shown[at : at + MARK_BYTES]: shown[at + MARK_BYTES] for at in range(0, len(shown), _ENTRY_BYTES)}


def note_shown(apply: Apply, command: NoteShown) -> None:
    new = command.marks
    if not new or len(new) % MARK_BYTES or len(new) > MARK_BYTES * NOTED_MAX:
        raise Refused("invalid_field", f"marks: want 1 to {NOTED_MAX} of {MARK_BYTES} bytes")
    if not COUNTS.has(apply, CountsKey(command.user)):
        return  # the account was deleted
    before = read(apply, command.user)
    held = dict(times_shown(before))
    noted = {
        shown_mark: min(TIMES_MAX, held.pop(shown_mark, 0) + 1)
        for shown_mark in (new[at : at + MARK_BYTES] for at in range(0, len(new), MARK_BYTES))
    }
    entries = [shown_mark + bytes((times,)) for shown_mark, times in (*noted.items(), *held.items())]
    after = msgspec.structs.replace(before, shown=b"".join(entries[:MARKS_MAX]))
    READING.put(apply, ReadingKey(command.user), after)


def choose_feed_order(apply: Apply, command: ChooseFeedOrder) -> None:
    require_active_user(apply, command.user)
    after = msgspec.structs.replace(read(apply, command.user), is_ranked=command.is_ranked)
    READING.put(apply, ReadingKey(command.user), after)


def clear(apply: Apply, user: int) -> None:
    """Delete the row of a deleted account."""
    if READING.has(apply, ReadingKey(user)):
        READING.delete(apply, ReadingKey(user))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {NoteShown: note_shown, ChooseFeedOrder: choose_feed_order}

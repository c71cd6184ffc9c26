"""When a private account last became public. What others gave to its albums before is not opened with it."""

from typing import Final

from cluster.partition.apply import Apply
from node.social.feature_levels import Level
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table


class OpeningKey(Key, kind=0xA7):
    user: Id


OPENINGS: Final = Table(OpeningKey, Codec(int))  # an id that was minted then


def last_opening(rows: Reader, user: int) -> int:
    """Return the id that was minted then; 0 if it never happened from `Level.CONSENT` on."""
    return OPENINGS.get(rows, OpeningKey(user)) or 0


def note_opening(apply: Apply, user: int) -> None:
    if apply.level >= Level.CONSENT:
        OPENINGS.put(apply, OpeningKey(user), apply.mint())


def clear(apply: Apply, user: int) -> None:
    if OPENINGS.has(apply, OpeningKey(user)):
        OPENINGS.delete(apply, OpeningKey(user))

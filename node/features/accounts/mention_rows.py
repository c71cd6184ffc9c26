"""Binds mentions when they are written, so that the next holder of a name inherits none.

A mention means the account that had the name at the moment at which it was written. Apply functions cannot
look names up, because they are in any partition. So they record two times, which `mention_reads.py` compares:
when a text began to mention a name, and when an account got that name.

Posts, comments and messages have the time of their creation, and need a row only for the names that an edit
adds. Profiles, albums and events have a row for all names.
"""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.social.feature_levels import Level
from node.social.text_links import possible_mentions
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

ELSEWHERE: Final = 0  # in place of a time: the text was written on another site


class MentionTimesKey(Key, kind=0xA5):
    item: Id  # a post, comment, album or event; for the text of a profile, its user


class NameTimesKey(Key, kind=0xA6):
    user: Id


class MentionTimes(msgspec.Struct, array_like=True, frozen=True):
    names: tuple[tuple[str, int], ...]  # in lower case, and since when the text has each


class NameTime(msgspec.Struct, array_like=True, frozen=True):
    name: str  # in lower case
    since_ms: int
    is_estimate: bool  # the latest possible time, for a name that was taken below `Level.CONSENT`


class NameTimes(msgspec.Struct, array_like=True, frozen=True):
    names: tuple[NameTime, ...]


MENTION_TIMES: Final = Table(MentionTimesKey, Codec(MentionTimes))
NAME_TIMES: Final = Table(NameTimesKey, Codec(NameTimes))


def mention_times(rows: Reader, item: int) -> dict[str, int]:
    row = MENTION_TIMES.get(rows, MentionTimesKey(item))
    return dict(row.names) if row else {}


def bind_mentions(apply: Apply, item: int, before: str, after: str) -> None:
    """Note the names that a changed text mentions for the first time. The others keep their meaning."""
    if apply.level < Level.CONSENT or after == before:
        return
    old, new = possible_mentions(before), possible_mentions(after)
    if old or new:
        known = mention_times(apply, item)
        put_mention_times(
            apply,
            item,
            {name: known.get(name, apply.now) for name in new if name in known or name not in old},
        )


def put_mention_times(apply: Apply, item: int, times: dict[str, int]) -> None:
    if times:
        MENTION_TIMES.put(apply, MentionTimesKey(item), MentionTimes(tuple(sorted(times.items()))))
    else:
        forget_mentions(apply, item)


def forget_mentions(apply: Apply, item: int) -> None:
    if MENTION_TIMES.has(apply, MentionTimesKey(item)):
        MENTION_TIMES.delete(apply, MentionTimesKey(item))


def note_name(apply: Apply, user: int, name: str, earlier: tuple[NameTime, ...] = ()) -> None:
    """Note that an account gets a name now. It keeps the `earlier` ones."""
    if apply.level >= Level.CONSENT:
        is_new = all(known.name != name.lower() for known in earlier)
        names = (*earlier, NameTime(name.lower(), apply.now, False)) if is_new else earlier
        NAME_TIMES.put(apply, NameTimesKey(user), NameTimes(names))


def clear(apply: Apply, user: int) -> None:
    """Delete the rows of a deleted account."""
    forget_mentions(apply, user)
    if NAME_TIMES.has(apply, NameTimesKey(user)):
        NAME_TIMES.delete(apply, NameTimesKey(user))

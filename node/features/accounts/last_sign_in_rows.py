"""When a user last signed in, or renewed a session.

A session has that time itself. It is copied only when the session ends, so signing in writes no further row.
"""

from typing import Final

from cluster.partition.apply import Apply
from node.social.feature_levels import Level
from node.social.keys import USER_ROWS, SessionKey
from node.social.records import SESSIONS
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table


class LastSignInKey(Key, kind=0x3C, family=USER_ROWS):
    user: Id


LAST_SIGN_INS: Final = Table(LastSignInKey, Codec(int))  # the latest time of the sessions that have ended


def note_ending(apply: Apply, key: SessionKey) -> None:
    """Call this before the session is deleted."""
    session = SESSIONS.get(apply, key) if apply.level >= Level.VERSION_1_3 else None
    if session and session.rotated_ms > (LAST_SIGN_INS.get(apply, LastSignInKey(key.user)) or 0):
        LAST_SIGN_INS.put(apply, LastSignInKey(key.user), session.rotated_ms)


def clear(apply: Apply, user: int) -> None:
    if LAST_SIGN_INS.has(apply, LastSignInKey(user)):
        LAST_SIGN_INS.delete(apply, LastSignInKey(user))


def last_sign_in_ms(rows: Reader, user: int) -> int:
    """Return 0 if none is known. Sessions that ended below feature level 13 left no trace."""
    ended_ms = LAST_SIGN_INS.get(rows, LastSignInKey(user)) or 0
    return max([ended_ms, *(session.rotated_ms for _, session in SESSIONS.scan(rows, user))])

"""Facts about sessions that only the list of a user's sessions and checks of admins need.

They have rows of their own, because every request reads the session's row.
"""

from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.social.keys import USER_ROWS, SessionKey
from node.social.records import SESSIONS
from storage.keys import U64, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

DEVICE_MAX: Final = 60  # characters


class SessionDetailsKey(Key, kind=0x5E, family=USER_ROWS):
    user: Id
    session: U64


class SessionDetails(msgspec.Struct, frozen=True, omit_defaults=True):
    """Stored as a map, so that fields can be added."""

    device: str = ""  # such as "Firefox on Linux"
    second_factor: bool = False  # the user proved more than the password


SESSION_DETAILS: Final = Table(SessionDetailsKey, Codec(SessionDetails))


def read(rows: Reader, user: int, session: int) -> SessionDetails:
    return SESSION_DETAILS.get(rows, SessionDetailsKey(user, session)) or SessionDetails()


def change(apply: Apply, user: int, session: int, **fields: Any) -> None:
    """Change the details of a session, unless it has ended."""
    if not SESSIONS.has(apply, SessionKey(user, session)):
        return
    details = msgspec.structs.replace(read(apply, user, session), **fields)
    SESSION_DETAILS.put(apply, SessionDetailsKey(user, session), details)


def clear(apply: Apply, user: int, session: int) -> None:
    key = SessionDetailsKey(user, session)
    if SESSION_DETAILS.has(apply, key):
        SESSION_DETAILS.delete(apply, key)

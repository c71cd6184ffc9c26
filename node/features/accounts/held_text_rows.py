"""Names and texts of profiles that nobody sees until a moderator has read them."""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.social.keys import USER_ROWS
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table


class HeldProfileKey(Key, kind=0x4D, family=USER_ROWS):
    user: Id


class HeldProfile(msgspec.Struct, array_like=True, frozen=True):
    """The wanted texts; None: the present ones."""

    display_name: str | None
    bio: str | None


HELD_PROFILES: Final = Table(HeldProfileKey, Codec(HeldProfile))


def is_profile_held(rows: Reader, user: int) -> bool:
    return HELD_PROFILES.has(rows, HeldProfileKey(user))


def take_profile(apply: Apply, user: int) -> HeldProfile | None:
    """Delete the held texts of a profile. Returns them."""
    held = HELD_PROFILES.get(apply, HeldProfileKey(user))
    if held is not None:
        HELD_PROFILES.delete(apply, HeldProfileKey(user))
    return held

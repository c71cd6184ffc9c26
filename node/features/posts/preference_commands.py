"""An author's default choices for new posts. Each post can differ, and older posts stay as they are."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.social.keys import USER_ROWS
from node.social.visibility import require_active_user
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table


class PreferencesKey(Key, kind=0x06, family=USER_ROWS):
    user: Id


class Preferences(msgspec.Struct, frozen=True, omit_defaults=True):
    """Stored as a map, so that fields can be added."""

    license: str = ""  # as in `PostMore`
    shows: tuple[str, ...] = ()  # names of PhotoFacts
    offers_original: bool = False
    audience: str = ""  # one of `audiences.AUDIENCES`; only from `audiences.LEVEL` on
    file_texts: bool = (
        False  # uploads publish the captions and keywords of their files. Only from level 13 on
    )


PREFERENCES: Final = Table(PreferencesKey, Codec(Preferences))


class SetPreferences(msgspec.Struct, array_like=True, frozen=True, tag=105):
    """Replaces the preferences. The proposer has checked the values, which `post_choices` lists. Refused
    `unauthenticated`."""

    user: int
    preferences: Preferences


def read(rows: Reader, user: int) -> Preferences:
    return PREFERENCES.get(rows, PreferencesKey(user)) or Preferences()


def set_preferences(apply: Apply, command: SetPreferences) -> None:
    require_active_user(apply, command.user)
    if command.preferences == Preferences():
        clear(apply, command.user)
    else:
        PREFERENCES.put(apply, PreferencesKey(command.user), command.preferences)


def clear(apply: Apply, user: int) -> None:
    if PREFERENCES.has(apply, PreferencesKey(user)):
        PREFERENCES.delete(apply, PreferencesKey(user))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {SetPreferences: set_preferences}

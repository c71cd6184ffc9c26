"""What an author has turned off for a post. Most posts have no such row."""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.social.keys import POST_ROWS
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table


class SwitchesKey(Key, kind=0x93, family=POST_ROWS):
    post: Id


class Switches(msgspec.Struct, frozen=True, omit_defaults=True):
    comments_off: bool = False
    reposts_off: bool = False
    stays_local: bool = False  # other servers do not get it; chosen before it is published
    is_unlisted: bool = False  # on its own server. Only from level 11 on


ALL_ON: Final = Switches()
SWITCHES: Final = Table(SwitchesKey, Codec(Switches))


def switches_of(rows: Reader, post_id: int) -> Switches:
    return SWITCHES.get(rows, SwitchesKey(post_id)) or ALL_ON


def put_switches(apply: Apply, post_id: int, switches: Switches) -> None:
    if switches != ALL_ON:
        SWITCHES.put(apply, SwitchesKey(post_id), switches)
    elif SWITCHES.has(apply, SwitchesKey(post_id)):
        SWITCHES.delete(apply, SwitchesKey(post_id))

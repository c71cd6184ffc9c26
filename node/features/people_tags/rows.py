"""What tagged people decided. `node/social/mentions.py` has the tags themselves."""

from typing import Final, Literal

from node.social.keys import USER_ROWS
from storage.keys import Descending, Id, Key
from storage.records import Codec
from storage.rows import Present, Table

State = Literal["shown", "waiting", "removed"]
SHOWN: Final = "shown"
WAITING: Final = "waiting"
REMOVED: Final = "removed"


class TaggedKey(Key, kind=0x90, family=USER_ROWS):
    """The posts in which a user is or was tagged, newest first, each with its `State`."""

    user: Id
    post: Descending


class ApprovesTagsKey(Key, kind=0x91, family=USER_ROWS):
    """New tags of this user wait for approval."""

    user: Id


TAGGED: Final = Table(TaggedKey, Codec(str))
APPROVES_TAGS: Final = Table(ApprovesTagsKey, Codec(Present))

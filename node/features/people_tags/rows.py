"""What tagged people decided. `node/social/mentions.py` has the tags themselves."""

from typing import Final, Literal

import msgspec

from node.social.keys import POST_ROWS, USER_ROWS
from storage.keys import U64, Descending, Id, Key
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


class TagPhotosKey(Key, kind=0x24, family=USER_ROWS):
    """The photos of a post that may show a user's tag. Without this row, the `State` applies to all."""

    user: Id
    post: U64


class MovedTagKey(Key, kind=0x22, family=POST_ROWS):
    """The user's tags have changed photos since the user learned of the post, so only `TagPhotos` can show
    them. This hides them before the user's partition knows of the change."""

    post: Id
    user: U64


class TagPhotos(msgspec.Struct, array_like=True, frozen=True):
    approved: tuple[int, ...]  # media, the newest approval first
    tagged: tuple[int, ...]  # the media with the user's tag, after the last move


TAGGED: Final = Table(TaggedKey, Codec(str))
APPROVES_TAGS: Final = Table(ApprovesTagsKey, Codec(Present))
TAG_PHOTOS: Final = Table(TagPhotosKey, Codec(TagPhotos))
MOVED_TAGS: Final = Table(MovedTagKey, Codec(Present))

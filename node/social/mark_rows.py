"""The switches of posts and the marks of comments. Most have no such row."""

from typing import Final

import msgspec

from node.social.keys import POST_ROWS
from storage.keys import U64, Id, Key
from storage.records import Codec
from storage.rows import Table


class SwitchesKey(Key, kind=0x93, family=POST_ROWS):
    post: Id


class Approved(msgspec.Struct, frozen=True, omit_defaults=True):
    """Those for whom an author on another server has not turned something off."""

    followers: bool = False
    following: bool = False  # those whom the author follows
    users: tuple[int, ...] = ()


class Switches(msgspec.Struct, frozen=True, omit_defaults=True):
    comments_off: bool = False
    reposts_off: bool = False
    stays_local: bool = False  # other servers do not get it; chosen before it is published
    is_unlisted: bool = False  # on its own server. Only from level 11 on
    # Of remote posts, from level 12 on:
    likes_off: bool = False
    commenters: Approved | None = None
    reposters: Approved | None = None
    likers: Approved | None = None


class CommentMarksKey(Key, kind=0x91, family=POST_ROWS):
    post: Id
    comment: U64


class CommentMarks(msgspec.Struct, frozen=True, omit_defaults=True):
    likes: int = 0
    edited_ms: int = 0
    # From level 11 on:
    is_unlisted: bool = False
    photos: tuple[int, ...] = ()  # media of a writer on another server
    is_covered: bool = False  # moderators have marked its photos as sensitive. From level 12 on


SWITCHES: Final = Table(SwitchesKey, Codec(Switches))
COMMENT_MARKS: Final = Table(CommentMarksKey, Codec(CommentMarks))

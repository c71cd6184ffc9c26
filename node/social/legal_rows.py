"""The rows of legal holds.

The site's partition lists all holds. The partitions with the held content have a mark for each held post,
comment or account, copies of what was changed or deleted, and a row for each file that a hold refers to.
"""

from typing import Final

import msgspec

from storage.keys import U16, U64, Descending, Hash, Key
from storage.records import Codec
from storage.rows import Present, Table

# Why there is a copy.
CHANGED: Final = "changed"  # how the content was until then
DELETED: Final = "deleted"  # how it was until then
SINCE: Final = "since"  # how a profile is from then on
PRESENT_STATE: Final = "present"  # no copy: how it is now


class HoldKey(Key, kind=0x60):
    """All legal holds, the newest first."""

    partition: U16
    hold: Descending


class HeldKey(Key, kind=0x61):
    """Marks a post, a comment or an account as held. An account is marked in all partitions, because its
    comments can be anywhere."""

    partition: U16
    subject: U64


class KeptKey(Key, kind=0x62):
    partition: U16
    hold: U64
    copy: U64


class KeptFileKey(Key, kind=0x63):
    """Files to which a hold refers."""

    partition: U16
    hold: U64
    hash: Hash


class HoldUseKey(Key, kind=0x66):
    partition: U16
    hold: U64


class Hold(msgspec.Struct, array_like=True, frozen=True):
    kind: str  # "post" | "comment" | "user"
    subject: int  # its id
    author: int
    username: str  # of the author, when the hold began
    reason: str
    by: int  # the admin; 0: the operator
    since_ms: int
    until_ms: int  # 0: until an admin ends it
    partitions: int  # that have a mark; 0: only the one of the subject


class Held(msgspec.Struct, array_like=True, frozen=True):
    hold: int
    since_ms: int


class KeptFile(msgspec.Struct, array_like=True, frozen=True):
    blob: bytes  # hash of the original
    type: str
    alt: str


class Kept(msgspec.Struct, array_like=True, frozen=True):
    """A copy of a post, a comment, a profile, a guest's photo, a message, or a medium that no post shows."""

    kind: str  # "post" | "comment" | "user" | "guest_photo" | "message" | "medium" | "facts" (of a post)
    subject: int  # its id
    post: int  # to which a comment or a guest's photo belongs, or 0; of a message: its conversation
    author: int  # 0: a guest
    name: str  # a username; the name that a guest typed
    title: str  # the place of a post, the display name of a profile
    text: str
    files: tuple[KeptFile, ...]
    created_ms: int
    why: str  # CHANGED | DELETED | SINCE
    at_ms: int


class HoldUse(msgspec.Struct, array_like=True, frozen=True):
    """What a partition keeps of content that is newer than the hold."""

    copies: int
    bytes: int
    skipped: int  # copies and files above the limits, which are not kept


HOLDS: Final = Table(HoldKey, Codec(Hold))
HELD: Final = Table(HeldKey, Codec(Held))
KEPT: Final = Table(KeptKey, Codec(Kept))
KEPT_FILES: Final = Table(KeptFileKey, Codec(Present))
HOLD_USES: Final = Table(HoldUseKey, Codec(HoldUse))

"""Remembers who wrote while only members could read the site.

What they shared with everyone was labelled "All members". So before the site opens, their accounts become
accounts for members only (`accounts/members_only_commands.py`), until each owner shows theirs to visitors.
Seasons outlast accounts and have several organisers, so they get a restriction of their own.
"""

from typing import Final

import msgspec

from node.social.keys import USER_ROWS
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Table


class FirstWriteKey(Key, kind=0x47, family=USER_ROWS):
    user: Id


FIRST_WRITES: Final = Table(FirstWriteKey, Codec(int))  # an id that was minted just before it


class NoteFirstWrite(msgspec.Struct, array_like=True, frozen=True, tag=3220):
    """Sent before a user's first command on a site for members only. Returns None."""

    user: int


class KeepForMembers(msgspec.Struct, array_like=True, frozen=True, tag=3221):
    """Hides some of a partition's accounts that have written or were made since the site closed. Returns the
    `after` of the next step, or 0 after the last."""

    closed_ms: int  # 0: an earlier version closed the site, so every account may have written
    after: int = 0  # a user


class KeepSeasonsForMembers(msgspec.Struct, array_like=True, frozen=True, tag=3260):
    """Hides some of a partition's seasons that no single account stands for. Returns the `after` of the next
    step, or 0 after the last."""

    after: int = 0  # a season

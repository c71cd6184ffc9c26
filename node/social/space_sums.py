"""Sums of the sizes of an account's media, so that the split of its space needs one row for hundreds.

A sum covers a range of media. A change of the size or the use of one of them deletes it, and work makes it
again (`quotas/sum_commands.py`). Readers add up the media that no sum covers, so a missing one costs time.
"""

from collections.abc import Iterable
from itertools import islice
from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.social.feature_levels import Level
from node.social.keys import MediaKey
from node.social.state_machine import encode
from storage.keys import U64, Id, Key, after
from storage.records import Codec
from storage.rows import PRESENT, Present, Table

SUM_MEDIA: Final = 200  # in one sum: about 2 ms of reading


class SpaceSumKey(Key, kind=0x8B):
    owner: Id
    last: U64  # a medium


class SummingKey(Key, kind=0x8C):
    """Exists while work makes sums for the owner."""

    owner: Id


class SpaceSum(msgspec.Struct, array_like=True, frozen=True):
    after: int  # it covers the media above this id
    bytes_by_use: dict[str, int]
    left_out: tuple[int, ...]  # media with passing uses, such as drafts, which readers look at each time


SPACE_SUMS: Final = Table(SpaceSumKey, Codec(SpaceSum))
SUMMING: Final = Table(SummingKey, Codec(Present))


class SumSpace(msgspec.Struct, array_like=True, frozen=True, tag=3006):
    """Work: make the sums that an account lacks."""

    owner: int


def note_new_medium(apply: Apply, owner: int, media_id: int) -> None:
    if apply.level >= Level.VERSION_1_3:
        last = next((key.last for key, _ in SPACE_SUMS.scan(apply, owner, reverse=True)), 0)
        if media_id <= last:  # its id was minted earlier
            outdate_sums(apply, owner, [media_id])
        further = apply.scan(MediaKey(owner, last + 1).encode(), after(MediaKey.prefix(owner)))
        if any(islice(further, SUM_MEDIA, None)):
            _begin_summing(apply, owner)


def outdate_sums(apply: Apply, owner: int, media_ids: Iterable[int]) -> None:
    """Call this when the size or the use of media may change. It makes a change for each, and two more."""
    for media_id in media_ids:
        row = next(SPACE_SUMS.scan(apply, owner, beyond=SpaceSumKey(owner, max(0, media_id - 1))), None)
        if row is not None and row[1].after < media_id:
            SPACE_SUMS.delete(apply, row[0])
            _begin_summing(apply, owner)


def _begin_summing(apply: Apply, owner: int) -> None:
    if not SUMMING.has(apply, SummingKey(owner)):
        SUMMING.put(apply, SummingKey(owner), PRESENT)
        apply.add_work(encode(SumSpace(owner)))

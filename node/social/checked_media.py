"""Rows about photos and videos that were checked: which ones were on a list of forbidden pictures, and which
wait for the site's classifier.

A mark keeps a picture from being published in another way, until a moderator has shown a post with it.

The command that publishes a medium also asks for its classification, so none is forgotten if a node is lost.
The leader of the partition has the classifier look at it afterwards (`node/features/checks/classifier.py`).
"""

from itertools import islice
from typing import Final

import msgspec

from cluster.partition.apply import Apply
from storage.keys import U16, U64, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table


class ToClassifyKey(Key, kind=0x6D):
    partition: U16
    media: U64


class MarkKey(Key, kind=0x6E):
    media: Id


class ToClassify(msgspec.Struct, array_like=True, frozen=True):
    owner: int
    since_ms: int


class Mark(msgspec.Struct, array_like=True, frozen=True):
    category: str  # of the list


TO_CLASSIFY: Final = Table(ToClassifyKey, Codec(ToClassify))
MARKS: Final = Table(MarkKey, Codec(Mark))


def request(apply: Apply, media_id: int, owner: int) -> None:
    """Ask for a classification."""
    TO_CLASSIFY.put(apply, ToClassifyKey(apply.partition, media_id), ToClassify(owner, apply.now))


def take_request(apply: Apply, media_id: int) -> ToClassify | None:
    """Delete the request for a classification. Returns it."""
    key = ToClassifyKey(apply.partition, media_id)
    request = TO_CLASSIFY.get(apply, key)
    if request is not None:
        TO_CLASSIFY.delete(apply, key)
    return request


def record_listed(apply: Apply, media_id: int, category: str) -> None:
    MARKS.put(apply, MarkKey(media_id), Mark(category))


def listed_category(rows: Reader, media_id: int) -> str:
    """Return the category of the list that has a medium; empty if there is none, or a moderator has seen
    it."""
    mark = MARKS.get(rows, MarkKey(media_id))
    return mark.category if mark else ""


def clear_listed(apply: Apply, media_id: int) -> None:
    if MARKS.has(apply, MarkKey(media_id)):
        MARKS.delete(apply, MarkKey(media_id))


def forget(apply: Apply, media_id: int) -> None:
    """Delete the rows of a deleted medium."""
    take_request(apply, media_id)
    clear_listed(apply, media_id)


def waiting(rows: Reader, partition: int, beyond: int, limit: int) -> list[tuple[int, ToClassify]]:
    """Media of a partition that wait, after the medium `beyond` (0: from the first)."""
    after = ToClassifyKey(partition, beyond) if beyond else None
    scan = TO_CLASSIFY.scan(rows, partition, beyond=after)
    return [(key.media, request) for key, request in islice(scan, limit)]

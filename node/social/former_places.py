"""The places of photos that have left a post for the trash (`medium_uses.py`).

Each such photo has an upload of its own in the trash, which names the post (`PostMore.taken_from`). The row
lasts until that upload is restored, either is deleted, or the post gets the photo again. Meanwhile, the
post's albums keep the photo's places as they do for a trashed post.
"""

from collections.abc import Sequence
from itertools import islice
from typing import Final

import msgspec

from node.social.keys import POST_ROWS
from node.social.records import Post
from storage.keys import U64, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

ORDERED_MAX: Final = 100  # trashed photos of one post that return in their order, whichever comes first


class FormerPlaceKey(Key, kind=0x26, family=POST_ROWS):
    post: Id
    media: U64


class FormerPlace(msgspec.Struct, frozen=True, omit_defaults=True):
    upload: int
    after: tuple[int, ...] = ()  # the media that were before it, also those in the trash
    audience: str = ""  # of the post; ME for a draft
    texts: bytes = b""  # as in `medium_uses.texts_of`


FORMER_PLACES: Final = Table(FormerPlaceKey, Codec(FormerPlace))


def with_photo(order: Sequence[int], media_id: int, place: FormerPlace) -> list[int]:
    """Return the order with a photo after the last of its predecessors."""
    at = max((number for number, other in enumerate(order, 1) if other in place.after), default=0)
    return [*order[:at], media_id, *order[at:]]


def full_order(rows: Reader, post_id: int, post: Post) -> list[int]:
    """Return the post's media with those that have left it for the trash."""
    order = [entry.media for entry in post.media]
    for key, place in islice(FORMER_PLACES.scan(rows, post_id), ORDERED_MAX):
        order = with_photo(order, key.media, place)
    return order

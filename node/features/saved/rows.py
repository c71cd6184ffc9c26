"""The rows of saved posts, all in the partition of the user who saved them."""

from typing import Final

import msgspec

from node.social.keys import USER_ROWS
from storage.keys import U64, Descending, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

EVERYTHING: Final = 0  # in place of a collection: all saved posts


class SavedKey(Key, kind=0x6D, family=USER_ROWS):
    user: Id
    post: U64


class SavedListKey(Key, kind=0x6E, family=USER_ROWS):
    """The posts of a collection, and of EVERYTHING, those saved last first."""

    user: Id
    collection: U64
    place: Descending


class CollectionsKey(Key, kind=0x62, family=USER_ROWS):
    user: Id


class Saved(msgspec.Struct, array_like=True, frozen=True):
    place: int  # in the lists: an id minted when the post was saved
    collection: int


class SavedPost(msgspec.Struct, array_like=True, frozen=True):
    post: int


class Collection(msgspec.Struct, array_like=True, frozen=True):
    id: int
    name: str
    posts: int  # saved in it, also those that the user can no longer see


class Collections(msgspec.Struct, array_like=True, frozen=True):
    saved: int  # all saved posts
    collections: tuple[Collection, ...]  # in the order of their creation


SAVED: Final = Table(SavedKey, Codec(Saved))


SAVED_LIST: Final = Table(SavedListKey, Codec(SavedPost))


COLLECTIONS: Final = Table(CollectionsKey, Codec(Collections))


NOTHING: Final = Collections(0, ())


def collections_of(rows: Reader, user: int) -> Collections:
    return COLLECTIONS.get(rows, CollectionsKey(user)) or NOTHING

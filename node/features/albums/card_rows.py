"""The rows of the cards that `card_commands.py` keeps."""

from typing import Final

import msgspec

from node.social.album_uses import ALBUM_ROWS
from storage.keys import U64, Descending, Id, Key
from storage.records import Codec
from storage.rows import Table


class CardKey(Key, kind=0x08, family=ALBUM_ROWS):
    album: Id
    day: U64  # since 1970, in UTC


class SiteCardKey(Key, kind=0x6F):
    """The cards of all albums, newest first. The key begins with an id, so that a scan can be cached."""

    site: Id
    card: Descending


class CardPhoto(msgspec.Struct, array_like=True, frozen=True, order=True):
    media: int
    post: int
    by: int


class Card(msgspec.Struct, array_like=True, frozen=True):
    id: int  # minted with its first photo; its place in feeds
    photos: tuple[CardPhoto, ...]  # the newest of each author, then the second newest, and so on


class SiteCard(msgspec.Struct, array_like=True, frozen=True):
    album: int
    day: int
    owner: int
    authors: tuple[int, ...]


CARDS: Final = Table(CardKey, Codec(Card))
SITE_CARDS: Final = Table(SiteCardKey, Codec(SiteCard))

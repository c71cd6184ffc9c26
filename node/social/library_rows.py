"""The index of each account's library (`node/features/library/`), and the notes that keep it current.

A *sheet* lists a range of up to some hundred media, with the texts by which they are found. A change only
marks its medium, and work then corrects the sheet. Readers take marked media, and those after the last sheet,
from their own rows. So they always see the present state, and a library without sheets is only slower.
"""

from collections.abc import Callable, Iterable, Iterator
from itertools import chain, islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.social.feature_levels import Level
from node.social.keys import MediaKey
from node.social.records import MEDIA, Post
from node.social.state_machine import encode
from storage.keys import U16, U64, Id, Key, Tail, after
from storage.records import Codec
from storage.rows import PRESENT, Present, Reader, Table

LIBRARY_ROWS: Final = 0x8E  # partition | 0x8E | owner | kind | …
UNLISTED_MAX: Final = 8  # new media that wait for a sheet, so that few uploads cause work
ROWS_LEFT: Final = 300  # changes that marks leave to their caller


class LibraryKey(Key, kind=0x01, family=LIBRARY_ROWS):
    owner: Id


class LibraryMarkKey(Key, kind=0x02, family=LIBRARY_ROWS):
    owner: Id
    media: U64


class SheetKey(Key, kind=0x03, family=LIBRARY_ROWS):
    """A sheet covers the ids from `first` up to that of the next sheet."""

    owner: Id
    first: U64


class SheetTextKey(Key, kind=0x04, family=LIBRARY_ROWS):
    owner: Id
    column: U16
    first: U64


class LibraryValueKey(Key, kind=0x05, family=LIBRARY_ROWS):
    """A year, camera, lens, keyword or album that occurs in the sheets."""

    owner: Id
    tag: Tail


class Library(msgspec.Struct, frozen=True, omit_defaults=True):
    last: int = 0  # the sheets cover the media up to this id
    is_updating: bool = False


class LibraryValue(msgspec.Struct, array_like=True, frozen=True):
    name: str  # as it was first spelled
    photos: int


LIBRARIES: Final = Table(LibraryKey, Codec(Library))
LIBRARY_MARKS: Final = Table(LibraryMarkKey, Codec(Present))
SHEETS: Final = Table(SheetKey, Codec(bytes))
SHEET_TEXTS: Final = Table(SheetTextKey, Codec(bytes))
LIBRARY_VALUES: Final = Table(LibraryValueKey, Codec(LibraryValue))


class UpdateLibrary(msgspec.Struct, array_like=True, frozen=True, tag=3097):
    """Work: bring the marked and the new media of an account into its sheets."""

    owner: int


class MarkMedia(msgspec.Struct, array_like=True, frozen=True, tag=3098):
    """Work: the marks for which an apply had no room."""

    owner: int
    media: tuple[int, ...]


def mark_media(apply: Apply, owner: int, media_ids: Iterable[int]) -> None:
    """Call this when something that the library lists about media may change, before or after the write. It
    makes one change if room is short."""
    if (library := LIBRARIES.get(apply, LibraryKey(owner))) is None:
        return
    keys = (LibraryMarkKey(owner, media_id) for media_id in media_ids if media_id <= library.last)
    if not (unmarked := [key for key in keys if not LIBRARY_MARKS.has(apply, key)]):
        return
    if not apply.has_room(len(unmarked) + ROWS_LEFT):
        return apply.add_work(encode(MarkMedia(owner, tuple(key.media for key in unmarked))))
    for key in unmarked:
        LIBRARY_MARKS.put(apply, key, PRESENT)
    _begin_update(apply, owner, library)


def mark_later(apply: Apply, work: MarkMedia) -> None:
    mark_media(apply, work.owner, work.media)


def mark_post(apply: Apply, post: Post) -> None:
    """Mark the post's media, and the copies that are listed in their place when they leave the library."""
    media = (MEDIA.get(apply, MediaKey(post.author, entry.media)) for entry in post.media)
    copies = (copy for medium in media if medium and medium.more for copy in medium.more.copies)
    mark_media(apply, post.author, chain((entry.media for entry in post.media), copies))


def unlisted_media(rows: Reader, owner: int, last: int) -> Iterator[int]:
    """Yield the ids of the media after those that the sheets cover."""
    for key, _ in rows.scan(MediaKey(owner, last + 1).encode(), after(MediaKey.prefix(owner))):
        yield MediaKey.decode(key).media


def note_unlisted(apply: Apply, owner: int) -> None:
    """Call this for a new medium. It starts the work if enough of them wait."""
    if apply.level >= Level.VERSION_1_3:
        library = LIBRARIES.get(apply, LibraryKey(owner)) or Library()
        unlisted = unlisted_media(apply, owner, library.last)
        if not library.is_updating and any(islice(unlisted, UNLISTED_MAX, None)):
            _begin_update(apply, owner, library)


def _begin_update(apply: Apply, owner: int, library: Library) -> None:
    if not library.is_updating:
        LIBRARIES.put(apply, LibraryKey(owner), Library(library.last, is_updating=True))
        apply.add_work(encode(UpdateLibrary(owner)))


WORK: Final[dict[type, Callable[..., Any]]] = {MarkMedia: mark_later}

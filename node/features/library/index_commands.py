"""Keeps the sheets and the values of `node/social/library_rows.py` current, and makes them for the photos of
earlier versions."""

from collections import Counter
from collections.abc import Callable, Mapping
from itertools import islice, takewhile
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.library.reads import load_photos
from node.features.library.sheets import line_of, read_sheet, split_tags, write_sheet
from node.social.index_fills import IndexFill, posts_prefix
from node.social.library_rows import (
    LIBRARIES,
    LIBRARY_MARKS,
    LIBRARY_VALUES,
    SHEETS,
    Library,
    LibraryKey,
    LibraryMarkKey,
    LibraryValue,
    LibraryValueKey,
    SheetKey,
    UpdateLibrary,
    note_unlisted,
    unlisted_media,
)
from node.social.records import MEDIA, POSTS
from node.social.visibility import is_remote_post
from storage.ids import ID_MAX

STEP_MEDIA: Final = 100  # about 5 ms
STEP_VALUES: Final = 900  # counts after which a step ends; one more photo changes up to 610


class FillLibraries(msgspec.Struct, array_like=True, frozen=True, tag=3099):
    """The command and the work of `LIBRARIES_FILL`."""


def update_library(apply: Apply, work: UpdateLibrary) -> UpdateLibrary | None:
    """Correct one sheet, or else add new media to the last one."""
    owner, key = work.owner, LibraryKey(work.owner)
    last = (LIBRARIES.get(apply, key) or Library()).last
    marked = [mark.media for mark, _ in islice(LIBRARY_MARKS.scan(apply, owner), STEP_MEDIA)]
    if media_ids := marked or list(islice(unlisted_media(apply, owner, last), STEP_MEDIA)):
        done = _update_sheet(apply, owner, media_ids)
        for media_id in done if marked else ():
            LIBRARY_MARKS.delete(apply, LibraryMarkKey(owner, media_id))
        LIBRARIES.put(apply, key, Library(max(last, *done), is_updating=True))
        return work
    if any(MEDIA.scan(apply, owner)) or any(SHEETS.scan(apply, owner)):  # Marks may still wait as work.
        LIBRARIES.put(apply, key, Library(last))
    else:  # That is also how the library of a deleted account ends.
        LIBRARIES.delete(apply, key)
    return None


def _update_sheet(apply: Apply, owner: int, media_ids: list[int]) -> list[int]:
    """Take the first of these ascending ids into their sheet, and return them."""
    beyond = SheetKey(owner, media_ids[0] + 1)
    key = next((key for key, _ in SHEETS.scan(apply, owner, beyond=beyond, reverse=True)), SheetKey(owner, 0))
    end = next((other.first for other, _ in SHEETS.scan(apply, owner, beyond=key)), ID_MAX)
    within = list(takewhile(lambda media_id: media_id < end, media_ids))
    photos, before = load_photos(apply, owner, within), read_sheet(apply, key)
    lines, growth, names, done = dict(before), Counter[bytes](), dict[bytes, str](), list[int]()
    for media_id in takewhile(lambda _: len(growth) < STEP_VALUES, within):
        if old := lines.pop(media_id, None):
            growth.subtract(split_tags(old.tags))
        if photo := photos.get(media_id):
            lines[media_id], spelled = line_of(photo)
            growth.update(spelled.keys())
            names = spelled | names
        done.append(media_id)
    if lines != before:
        write_sheet(apply, key, lines.values())
        _count(apply, owner, growth, names)
    return done


def _count(apply: Apply, owner: int, growth: Mapping[bytes, int], names: Mapping[bytes, str]) -> None:
    for tag, change in growth.items():
        if change:
            key = LibraryValueKey(owner, tag)
            value = LIBRARY_VALUES.get(apply, key) or LibraryValue(names[tag], 0)
            if photos := value.photos + change:
                LIBRARY_VALUES.put(apply, key, LibraryValue(value.name, photos))
            else:
                LIBRARY_VALUES.delete(apply, key)


def _note_author(apply: Apply, key: bytes, value: bytes) -> None:
    if not is_remote_post(post := POSTS.codec.decode(key, value)):
        note_unlisted(apply, post.author)


LIBRARIES_FILL: Final = IndexFill(20, posts_prefix, _note_author, changes_per_row=2)

COMMANDS: Final[dict[type, Callable[..., Any]]] = {FillLibraries: LIBRARIES_FILL.begin}
WORK: Final[dict[type, Callable[..., Any]]] = {
    FillLibraries: LIBRARIES_FILL.go_on,
    UpdateLibrary: update_library,
}

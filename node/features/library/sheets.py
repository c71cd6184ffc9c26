"""The format of sheets (`node/social/library_rows.py`); pure. Apply functions use it, so its results for
stored rows must never change.

A sheet's own row has a *place* of 16 bytes for each photo, the latest first: the time taken, and the id. Two
columns have a line for each place, with its *words* and its *tags*. Two more list the distinct words and
tags, so that a search skips a sheet without reading its lines.
"""

import re
import struct
from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Final, NamedTuple
from unicodedata import ucd_3_2_0

from cluster.partition.apply import Apply
from node.features.library.reads import Photo, time_taken
from node.social import media as media_rows
from node.social.library_rows import SHEET_TEXTS, SHEETS, SheetKey, SheetTextKey
from node.social.people import rfc3339
from node.social.records import PhotoFacts
from storage.ids import time_of
from storage.rows import Reader

PLACE: Final = struct.Struct(">QQ")  # The time is the number 19980712183005, with zeros for unknown parts.
TIME_DIGITS: Final = 14
WORDS, TAGS, ALL_WORDS, ALL_TAGS = range(4)  # the columns
# The first byte of a tag. Each tag is stored between two tabs.
CAMERA, LENS, KEYWORD, KIND, ALBUM, TAKEN_IN, UPLOADED_IN = b"c", b"l", b"k", b"t", b"a", b"y", b"u"
NO_ALBUM: Final = "none"
MANY_ALBUMS: Final = "many"  # Such a photo counts as in an album, even if all are in the trash.
UNDATED: Final = "0000"

SHEET_PHOTOS_MAX: Final = 500
SHEET_BYTES_MAX: Final = 128 << 10  # of lines; a change of one photo writes them again
WORDS_BYTES_MAX: Final = 32 << 10  # of a photo: the longest texts of several posts
TAG_BYTES_MAX: Final = 400  # It must fit into a key.
TAGS_OF_A_KIND_MAX: Final = 150  # keywords or albums of a photo; each is a change of a count

_ACCENTS: Final = re.compile("[\u0300-\u036f]")


class Line(NamedTuple):
    """A photo in a sheet."""

    taken: int
    media: int
    words: bytes
    tags: bytes


@lru_cache(maxsize=4096)
def _folded_character(character: str) -> str:
    """Nodes may have different Unicode tables, so this changes only the characters of Unicode 3.2."""
    is_known = ucd_3_2_0.category(character) != "Cn"
    return ucd_3_2_0.normalize("NFKD", character).casefold() if is_known else character


def _folded(text: str) -> str:
    return text.lower() if text.isascii() else "".join(map(_folded_character, text))


def words_of(text: str) -> list[bytes]:
    """Return the distinct words, without case and accents."""
    return list(dict.fromkeys(_ACCENTS.sub("", _folded(text)).encode(errors="replace").split()))


def tag_of(kind: bytes, name: str) -> bytes:
    return kind + b" ".join(_folded(name).encode(errors="replace").split())[:TAG_BYTES_MAX]


def split_tags(tags: bytes) -> list[bytes]:
    return tags.split(b"\t")[1:-1]


def _joined(tags: Iterable[bytes]) -> bytes:
    return b"\t".join((b"", *tags, b""))


def time_number(time: str) -> int:
    """Return a time or its beginning, such as `1998-07`, as in a place."""
    return int(re.sub("[^0-9]", "", time)[:TIME_DIGITS].ljust(TIME_DIGITS, "0"))


def line_of(photo: Photo) -> tuple[Line, dict[bytes, str]]:
    """Return the photo's line, and how it spells each of its tags."""
    medium, more, taken = photo.medium, photo.medium.more or media_rows.NO_MORE, time_taken(photo)
    facts, described = more.facts or PhotoFacts(), media_rows.description_of(more)
    keywords = media_rows.keywords_of(medium)[:TAGS_OF_A_KIND_MAX]
    texts = [more.name, *keywords, described.title, described.caption]
    for post in photo.posts.values():
        texts += [post.caption, *(entry.alt for entry in post.media if entry.media == photo.id)]
    albums = [MANY_ALBUMS] if len(photo.albums) > TAGS_OF_A_KIND_MAX else [*map(str, photo.albums)]
    named = [
        (KIND, "photo" if media_rows.is_photo(medium) else "video"),
        (TAKEN_IN, taken[:4] or UNDATED),
        (UPLOADED_IN, rfc3339(time_of(photo.id))[:4]),
        (CAMERA, facts.camera),
        (LENS, facts.lens),
        *((KEYWORD, keyword) for keyword in keywords),
        *((ALBUM, album) for album in albums or [NO_ALBUM]),
    ]
    names = {tag: name for kind, name in named if (tag := tag_of(kind, name)) != kind}
    words = b" ".join(words_of(" ".join((*texts, medium.alt, described.alt))))[:WORDS_BYTES_MAX]
    return Line(time_number(taken), photo.id, words, _joined(names)), names


def places_of(lines: Iterable[Line]) -> bytes:
    return b"".join(PLACE.pack(line.taken, line.media) for line in lines)


def columns_of(lines: list[Line]) -> dict[int, bytes]:
    words, tags = b"\n".join(line.words for line in lines), b"\n".join(line.tags for line in lines)
    distinct_words, distinct_tags = {*words.split()}, {*tags.split(b"\t")} - {b"", b"\n"}
    return {
        WORDS: words,
        TAGS: tags,
        ALL_WORDS: b" ".join(sorted(distinct_words)),
        ALL_TAGS: _joined(sorted(distinct_tags)),
    }


def read_sheet(rows: Reader, key: SheetKey) -> dict[int, Line]:
    words, tags = (
        (SHEET_TEXTS.get(rows, SheetTextKey(key.owner, column, key.first)) or b"").split(b"\n")
        for column in (WORDS, TAGS)
    )
    places = PLACE.iter_unpack(SHEETS.get(rows, key) or b"")
    return {place[1]: Line(*place, *texts) for place, *texts in zip(places, words, tags, strict=False)}


def write_sheet(apply: Apply, key: SheetKey, lines: Iterable[Line]) -> None:
    """Replace a sheet by as many as its lines need, with five changes for each."""
    parts = list(_parts(sorted(lines, key=lambda line: line.media)))
    for number, part in enumerate(parts):
        first, latest_first = part[0].media if number else key.first, sorted(part, reverse=True)
        SHEETS.put(apply, SheetKey(key.owner, first), places_of(latest_first))
        for column, text in columns_of(latest_first).items():
            if SHEET_TEXTS.get(apply, text_key := SheetTextKey(key.owner, column, first)) != text:
                SHEET_TEXTS.put(apply, text_key, text)
    if not parts:
        SHEETS.delete(apply, key)
        for column in (WORDS, TAGS, ALL_WORDS, ALL_TAGS):
            SHEET_TEXTS.delete(apply, SheetTextKey(key.owner, column, key.first))


def _parts(lines: list[Line]) -> Iterator[list[Line]]:
    part, size = list[Line](), 0
    for line in lines:
        if part and (len(part) == SHEET_PHOTOS_MAX or size >= SHEET_BYTES_MAX):
            yield part
            part, size = [], 0
        part.append(line)
        size += len(line.words) + len(line.tags)
    if part:
        yield part

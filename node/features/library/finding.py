"""Finds the photos of a library in its sheets, and lists the values that occur; pure."""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property, partial
from heapq import merge
from itertools import accumulate, groupby, islice
from operator import itemgetter
from typing import Final, Literal, NamedTuple

import msgspec

from cluster.partition.commands import Refused
from node.features.library import sheets
from node.features.library.reads import Photo, load_photos, photos_among
from node.features.library.sheets import ALBUM, PLACE, Line, line_of, split_tags, tag_of, time_number
from node.social.album_uses import AlbumKey
from node.social.custody import with_held
from node.social.library_rows import (
    LIBRARIES,
    LIBRARY_MARKS,
    LIBRARY_VALUES,
    SHEET_TEXTS,
    SHEETS,
    Library,
    LibraryKey,
    LibraryValue,
    LibraryValueKey,
    SheetKey,
    SheetTextKey,
    unlisted_media,
)
from node.social.validation import DAY_MS, UNIX_EPOCH_MS, date_ms
from storage.ids import EPOCH_MS, ID_MAX, TIME_MAX, compose
from storage.keys import after
from storage.rows import Reader

PENDING_MAX: Final = 2500  # media that are read from their own rows, in about 0.1 s
GUESSES_MAX: Final = 24  # columns of lines that one round fetches from another node
NOT_READY: Final = "your library is being indexed; try again in a moment, or when all nodes are upgraded"

Sort = Literal["taken", "uploaded"]
Place = tuple[int, int]  # larger ones come first: the time taken and the id, or 0 and the id
TOP: Final = (ID_MAX, ID_MAX)
_ALBUM_TAGS: Final = re.compile(rb"\t(a[^\t]+)(?=\t)")


class Filter(msgspec.Struct, frozen=True):
    sort: Sort = "taken"
    q: str = ""
    # A year or a month of the sorted time: `1998`, `1998-07`. Photos with only a year are in `1998-00`, and
    # undated ones in `0000`.
    period: str = ""
    camera: str = ""
    lens: str = ""
    keyword: str = ""
    kind: str = ""
    in_no_album: bool = False


class Found(NamedTuple):
    place: Place
    owner: int


class _Sheet(NamedTuple):
    first: int  # It covers the ids from this one, and below `end`.
    end: int
    places: bytes
    column: Callable[[int], bytes | None]  # None: the row is on another node, and this run only guesses


def period_bounds(sort: Sort, period: str) -> tuple[Place, Place]:
    """Return the lowest place of a period, and the lowest one after it."""
    if not period:
        return (0, 0), TOP
    if sort == "taken":
        first = time_number(period)
        return (first, 0), (first + 10 ** (sheets.TIME_DIGITS - len(period.replace("-", ""))), 0)
    year, month = max(1970, min(9998, int(period[:4]))), int(period[5:] or 1)
    if not 1 <= month <= 12:
        return (0, 0), (0, 0)
    last_year, last_month = divmod(12 * year + month - 1 + (1 if period[5:] else 12), 12)
    return _first_upload(year, month), _first_upload(last_year, last_month + 1)


def _first_upload(year: int, month: int) -> Place:
    time = date_ms(f"{year:04}-{month:02}-01") // DAY_MS * DAY_MS - UNIX_EPOCH_MS - EPOCH_MS
    return 0, compose(max(0, min(TIME_MAX, time)), 0, 0)


class _Account:
    """The library of a member or a custodian."""

    def __init__(self, rows: Reader, owner: int) -> None:
        """Raises Refused `unavailable` while too many media are in no sheet."""
        self.rows, self.owner = rows, owner
        library = LIBRARIES.get(rows, LibraryKey(owner)) or Library()
        marks = LIBRARY_MARKS.scan(rows, owner) if library.is_updating else ()
        self.marked = {key.media for key, _ in islice(marks, PENDING_MAX + 1)}
        pending = [*self.marked, *islice(unlisted_media(rows, owner, library.last), PENDING_MAX + 1)]
        if len(pending) > PENDING_MAX:
            raise Refused("unavailable", NOT_READY)
        self.photos = load_photos(rows, owner, pending)
        self._pending = [line_of(photo) for photo in self.photos.values()]

    def stored_sheets(self) -> Iterator[_Sheet]:
        end = ID_MAX
        for key, places in SHEETS.scan(self.rows, self.owner, reverse=True):
            yield _Sheet(key.first, end, places, partial(self._column, key.first))
            end = key.first

    def _column(self, first: int, column: int) -> bytes | None:
        return SHEET_TEXTS.get(self.rows, SheetTextKey(self.owner, column, first))

    def pending_sheet(self) -> _Sheet:
        lines = sorted((line for line, _ in self._pending), reverse=True)
        return _Sheet(0, ID_MAX, sheets.places_of(lines), sheets.columns_of(lines).get)

    def tags(self, kind: bytes) -> Iterator[bytes]:
        """Yield the tags of a kind, maybe with outdated ones. That is faster than `values`."""
        prefix = LibraryValueKey(self.owner, kind).encode()
        yield from (key[len(prefix) - len(kind) :] for key, _ in self.rows.scan(prefix, after(prefix)))
        yield from (tag for _, names in self._pending for tag in names if tag.startswith(kind))

    def values(self, prefix: bytes, beyond: bytes) -> Iterator[tuple[bytes, LibraryValue]]:
        """Yield the tags with this beginning in order. One may come thrice, with parts of its count."""
        start = max(
            LibraryValueKey(self.owner, prefix).encode(), LibraryValueKey(self.owner, beyond).encode()
        )
        head = len(LibraryValueKey.prefix(self.owner))
        rows = self.rows.scan(start, after(LibraryValueKey(self.owner, prefix).encode()))
        stored = ((key[head:], LIBRARY_VALUES.codec.decode(key, value)) for key, value in rows)
        changes = [
            *((tag, LibraryValue(name, 1)) for _, names in self._pending for tag, name in names.items()),
            *((tag, LibraryValue("", -1)) for line in self._outdated for tag in split_tags(line.tags)),
        ]
        within = (change for change in changes if change[0].startswith(prefix))
        merged = merge(stored, sorted(within, key=itemgetter(0)), key=itemgetter(0))
        return (value for value in merged if value[0] > beyond)

    @cached_property
    def _outdated(self) -> list[Line]:
        """The lines that the sheets still have of marked media."""
        firsts = [key.first for key, _ in SHEETS.scan(self.rows, self.owner)] if self.marked else []
        touched = {firsts[at - 1] for media_id in self.marked if (at := bisect_right(firsts, media_id))}
        lines = (sheets.read_sheet(self.rows, SheetKey(self.owner, first)) for first in touched)
        return [sheet[media_id] for sheet in lines for media_id in self.marked & sheet.keys()]


class Catalogue:
    """The library of a member, with the guests' photos that custodians store for them. It is valid as long
    as `rows`. Raises Refused `unavailable`."""

    def __init__(self, rows: Reader, user: int) -> None:
        self._rows = rows
        self._accounts = {owner: _Account(rows, owner) for owner in with_held(rows, user)}

    def find(self, chosen: Filter, before: Place = TOP) -> Iterator[Found]:
        """Yield the photos that follow a place, the latest first."""
        low, high = period_bounds(chosen.sort, chosen.period)
        search = _Search(chosen, low, min(high, before), self._no_albums() if chosen.in_no_album else None)
        walks = []
        for owner, account in self._accounts.items():
            walks += [search.walk(sheet, owner, account.marked) for sheet in account.stored_sheets()]
            walks.append(search.walk(account.pending_sheet(), owner, set()))
        return (Found(place, owner) for place, owner in merge(*walks, reverse=True) if owner)

    def load(self, found: list[Found]) -> list[Photo]:
        photos = dict[int, Photo]()
        for owner, account in self._accounts.items():
            ids = {place[1] for place, other in found if other == owner}
            stored = photos_among(self._rows, owner, ids - account.photos.keys(), are_listed=True)
            photos |= account.photos | stored
        return [photos[place[1]] for place, _ in found if place[1] in photos]

    def values(
        self, kind: bytes, begins: str = "", beyond: bytes = b""
    ) -> Iterator[tuple[bytes, LibraryValue]]:
        """Yield the tags of a kind in their order, each with its spelling and the number of its photos."""
        lists = (account.values(tag_of(kind, begins), beyond) for account in self._accounts.values())
        for tag, group in groupby(merge(*lists, key=itemgetter(0)), itemgetter(0)):
            parts = [value for _, value in group]
            if photos := sum(part.photos for part in parts):
                yield tag, LibraryValue(next((part.name for part in parts if part.name), ""), photos)

    def _no_albums(self) -> set[bytes]:
        """Return the tag for no album, and those of trashed albums, which their photos still name."""
        tags = {tag for account in self._accounts.values() for tag in account.tags(ALBUM)}
        keys = {tag: AlbumKey(int(tag[1:])).encode() for tag in tags if tag[1:].isdigit()}
        present = self._rows.get_many(keys.values())
        return {tag for tag, key in keys.items() if key not in present} | {tag_of(ALBUM, sheets.NO_ALBUM)}


class _Search:
    def __init__(self, chosen: Filter, low: Place, high: Place, no_albums: set[bytes] | None) -> None:
        self._is_by_time, self._low, self._high, self._no_albums = (
            chosen.sort == "taken",
            low,
            high,
            no_albums,
        )
        named = {
            sheets.CAMERA: chosen.camera,
            sheets.LENS: chosen.lens,
            sheets.KEYWORD: chosen.keyword,
            sheets.KIND: chosen.kind,
        }
        self._tags = [b"\t%b\t" % tag for kind, name in named.items() if (tag := tag_of(kind, name)) != kind]
        self._words = sheets.words_of(chosen.q)
        self._guesses = 0

    def walk(self, sheet: _Sheet, owner: int, skipped: set[int]) -> Iterator[tuple[Place, int]]:
        """Yield a bound of the sheet's places, with the owner 0, and then its matches. So a merge reads the
        texts of a sheet only when its turn has come."""
        walk = self._by_time if self._is_by_time else self._by_upload
        for number, place in enumerate(walk(sheet)):
            if not number or place[1] not in skipped:
                yield place, owner if number else 0

    def _by_time(self, sheet: _Sheet) -> Iterator[Place]:
        every = range(len(sheet.places) // PLACE.size)

        def place_at(index: int) -> Place:
            return PLACE.unpack_from(sheet.places, index * PLACE.size)

        def first_below(bound: Place) -> int:
            return bisect_left(every, True, key=lambda index: place_at(index) < bound)

        start = 0 if self._high == TOP else first_below(self._high)
        if indexes := every[start : first_below(self._low) if any(self._low) else None]:
            yield place_at(start)
            yield from map(place_at, self._matches(sheet, indexes))

    def _by_upload(self, sheet: _Sheet) -> Iterator[Place]:
        if (0, sheet.first) < self._high and self._low < (0, sheet.end):
            yield 0, sheet.end
            indexes = self._matches(sheet, range(len(sheet.places) // PLACE.size))
            places = ((0, PLACE.unpack_from(sheet.places, index * PLACE.size)[1]) for index in indexes)
            yield from sorted((place for place in places if self._low <= place < self._high), reverse=True)

    def _matches(self, sheet: _Sheet, indexes: Sequence[int]) -> Sequence[int]:
        no_albums = self._no_albums
        has_tags = bool(self._tags) or no_albums is not None
        if has_tags and not self._may_have_tags(self._distinct(sheet, sheets.ALL_TAGS)):
            return ()
        if self._words and not all(map(self._distinct(sheet, sheets.ALL_WORDS).__contains__, self._words)):
            return ()
        if has_tags and indexes:
            tags = self._lines(sheet, sheets.TAGS)
            indexes = _containing(tags, indexes, self._tags)
            if no_albums is not None:
                lines = tags.split(b"\n")
                indexes = [at for at in indexes if no_albums.issuperset(_ALBUM_TAGS.findall(lines[at]))]
        if self._words and indexes:
            indexes = _containing(self._lines(sheet, sheets.WORDS), indexes, self._words)
        return indexes

    def _distinct(self, sheet: _Sheet, column: int) -> bytes:
        if (text := sheet.column(column)) is None:  # The same round fetches what the next run may need.
            sheet.column(sheets.ALL_WORDS)
            self._lines(sheet, sheets.TAGS)
            self._lines(sheet, sheets.WORDS)
        return text or b""

    def _lines(self, sheet: _Sheet, column: int) -> bytes:
        text = sheet.column(column) if self._guesses < GUESSES_MAX else None
        self._guesses += text is None
        return text or b""

    def _may_have_tags(self, all_tags: bytes) -> bool:
        albums = all_tags.partition(b"\t" + sheets.CAMERA)[0].split(b"\t") if self._no_albums else []
        if self._no_albums is not None and self._no_albums.isdisjoint(albums):  # They are sorted first.
            return False
        return all(tag in all_tags for tag in self._tags)


def _containing(lines: bytes, indexes: Sequence[int], needles: list[bytes]) -> Sequence[int]:
    """Return those of the lines that have all needles. The work grows only with the hits."""
    for needle in needles:
        hits = set(accumulate(before.count(b"\n") for before in lines.split(needle)[:-1]))
        indexes = sorted(hits.intersection(indexes))
    return indexes if lines else ()

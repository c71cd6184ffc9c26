"""Merges timelines into a feed: the newest posts of the authors whom a viewer follows, newest first; pure.

A feed page reads the viewer's packs of followed authors and the heads of all those timelines in one read, and
continues downwards; timelines whose head is not among the newest are not read further. `published` is minted
and unique, so the order is total and a cursor is the last `published` of a page. This module does not check
access: page_builder.py does.

A place in a feed is 24 bytes, `complement of published | post | author`, all big-endian, so that the order of
bytes is the order of the feed. A timeline's key holds the same complement.
"""

from collections.abc import Sequence
from heapq import heappop, heappush, heapreplace, nlargest
from itertools import islice
from struct import Struct
from typing import Final, NamedTuple, Protocol

from cluster.row_cache.exactness import exactness
from node.features.follows.following_index import PACK_AUTHORS_MAX
from node.runtime.byte_cache import ByteCache
from node.social.keys import FollowingPackKey, TimelineHeadKey, TimelineKey
from node.social.records import FOLLOWING_PACKS, TIMELINE_HEADS, TIMELINES
from storage.ids import ID_MAX, PARTITIONS_MAX, SEQUENCE_BITS
from storage.keys import after
from storage.rows import Reader

TAIL_PLACES: Final = 4  # of a timeline, read at once: a page of 20 rarely needs more of one author
TAILS_BYTES_MAX: Final = 16 << 20  # about 28,000 authors

# Keys of the heads of about 4,500 readers who follow 50, or 130 who follow 2,000.
KEYS_BYTES_MAX: Final = 16 << 20
_TAIL_BYTES: Final = 300
_HELD_KEY_BYTES: Final = 55
_HELD_PLACE_BYTES: Final = 70
PLACE_BYTES: Final = 24
PLACE_AUTHOR: Final = slice(16, 24)
_pack_place: Final = Struct(">QQQ").pack
_COMPLEMENT: Final = bytes(range(255, -1, -1))  # for bytes.translate
_PUBLISHED: Final = slice(5, 13)  # of a TimelineHead's record, behind checksum and version
_POST: Final = slice(13, 21)
_TOP: Final = b"\xff" * 9  # above every `published`
_GUESSED_TIMES_MAX: Final = 8  # a guess that selects more than this many times too many heads is replaced
_SORTED_AT_ONCE: Final = 200  # heads: sorting so few costs no more than picking the newest
_KEY_AUTHOR: Final = slice(3, 11)  # of a TimelineHeadKey
_KEY_PUBLISHED: Final = slice(-8, None)  # of a TimelineKey, complemented
_HEAD_KIND: Final = bytes((TimelineHeadKey.KIND,))
_HEAD_KEY_BYTES: Final = 11
_LANE_MASK: Final = (PARTITIONS_MAX - 1).to_bytes(8, "big")


def place(published: int, post: int, author: int) -> bytes:
    return _pack_place(ID_MAX - published, post, author)


def published_of(place: bytes) -> int:
    return ID_MAX - int.from_bytes(place[:8], "big")


def place_after(published: int | None) -> bytes:
    """Return the bound at which a page after the cursor starts (the cursor is excluded); empty without a
    cursor."""
    return b"" if published is None else (ID_MAX - max(published, 1) + 1).to_bytes(8, "big")


class Places(Protocol):
    """A source of places in a feed."""

    def take(self, limit: int) -> list[bytes]:
        """Return the next places in order, each once; fewer than `limit` only at the end."""
        ...


# --- followed authors ----------------------------------------------------------------------------------
def pack_keys(viewer: int, following: int) -> list[bytes]:
    """Return the keys of all the viewer's packs; the last is the pack that the next author will enter."""
    return [FollowingPackKey(viewer, n).encode() for n in range(following // PACK_AUTHORS_MAX + 1)]


def authors_in(packs: dict[bytes, bytes]) -> bytes:
    """Return the authors in pack rows: 8 bytes each, unordered. Raises RecordDamaged."""
    return b"".join([FOLLOWING_PACKS.codec.decode(key, value) for key, value in packs.items()])


def head_keys(authors: bytes) -> list[bytes]:
    """Return the keys of the authors' timeline heads, all computed together.

    A thousand calls of TimelineHeadKey would cost more than reading the rows. So the whole pack is treated as
    one number, in which all the ids' partitions are shifted and masked at once.
    """
    count = len(authors) // 8
    mask = int.from_bytes(_LANE_MASK * count, "big")
    partitions = (int.from_bytes(authors, "big") >> SEQUENCE_BITS & mask).to_bytes(8 * count, "big")
    keys = bytearray(_HEAD_KIND) * (_HEAD_KEY_BYTES * count)
    keys[0::_HEAD_KEY_BYTES] = partitions[6::8]
    keys[1::_HEAD_KEY_BYTES] = partitions[7::8]
    for i in range(8):
        keys[3 + i :: _HEAD_KEY_BYTES] = authors[i::8]
    joined = bytes(keys)
    return [joined[i : i + _HEAD_KEY_BYTES] for i in range(0, len(joined), _HEAD_KEY_BYTES)]


# --- timelines -----------------------------------------------------------------------------------------
class Tail(NamedTuple):
    """The newest places of one timeline, read under this value of its head."""

    head: bytes  # the head's record
    places: tuple[bytes, ...]
    ended: bool  # the timeline has no older posts


class Followed:
    """The head keys of a reader's followed authors, sorted, so that LMDB finds neighbouring keys on the same
    page. `guess` is a `published` above which there were only a few heads; it saves sorting all of them."""

    __slots__ = ("guess", "keys")

    def __init__(self, authors: bytes) -> None:
        self.keys = sorted(head_keys(authors))
        self.guess = b""

    def newest(self, heads: dict[bytes, bytes], likely: int) -> tuple[dict[bytes, bytes], bytes]:
        """Return all heads down to some `published`, at least `likely` or all, as `published` → key; and that
        `published`."""
        above = self._above(heads) if self.guess else {}
        if not likely <= len(above) <= _GUESSED_TIMES_MAX * likely:
            self.guess = nlargest(likely, [value[_PUBLISHED] for value in heads.values()])[-1]
            above = self._above(heads)
        return above, self.guess

    def _above(self, heads: dict[bytes, bytes]) -> dict[bytes, bytes]:
        guess = self.guess
        return {value[_PUBLISHED]: key for key, value in heads.items() if value[_PUBLISHED] >= guess}


class Timelines:
    """Reads timelines downwards, and caches their newest places while their heads are unchanged.

    That is exact: publication ids only grow, so under one newest post a timeline can only lose posts, and the
    head counts the remaining ones.
    """

    def __init__(self, tails_bytes: int = TAILS_BYTES_MAX, keys_bytes: int = KEYS_BYTES_MAX) -> None:
        self._tails: ByteCache[Tail] = ByteCache(tails_bytes)
        self._followed: ByteCache[Followed] = ByteCache(keys_bytes)

    def followed(self, authors: bytes) -> Followed:
        followed = self._followed.find(authors)
        if followed is None:
            followed = Followed(authors)
            size = _TAIL_BYTES + len(authors) + _HELD_KEY_BYTES * len(followed.keys)
            self._followed.keep(authors, followed, size)
        return followed

    def tail(self, rows: Reader, author: bytes, key: bytes, value: bytes) -> Tail:
        """`key` and `value` are the row of the author's head. Raises RecordDamaged."""
        tail = self._tails.get(author) or self._tails.find(author)
        if tail is None or tail[0] != value:
            head, guesses = TIMELINE_HEADS.codec.decode(key, value), exactness.guesses
            newest = value[_PUBLISHED].translate(_COMPLEMENT) + value[_POST] + author
            places = [newest, *scan(rows, author, newest, min(head.posts, TAIL_PLACES) - 1)]
            tail = Tail(value, tuple(places), len(places) >= head.posts)
            if exactness.guesses == guesses:
                self._tails.keep(author, tail, _TAIL_BYTES + _HELD_PLACE_BYTES * len(places))
        return tail


def scan(rows: Reader, author: bytes, beyond: bytes, limit: int) -> list[bytes]:
    """Return up to `limit` places of a timeline after the place `beyond`."""
    if limit <= 0:
        return []
    prefix = TimelineKey.prefix(int.from_bytes(author, "big"))
    entries = rows.scan(prefix + (int.from_bytes(beyond[:8], "big") + 1).to_bytes(8, "big"), after(prefix))
    decode = TIMELINES.codec.decode
    return [
        key[_KEY_PUBLISHED] + decode(key, value).post.to_bytes(8, "big") + author
        for key, value in islice(entries, limit)
    ]


class Merge:
    """The merged places of many timelines. For one synchronous block, like the rows it reads."""

    def __init__(self, rows: Reader, timelines: Timelines, authors: bytes, start: bytes = b"") -> None:
        """`authors` has 8 bytes each, without duplicates; places before `start` are skipped."""
        self._rows = rows
        self._timelines = timelines
        self._start = start
        self._followed = timelines.followed(authors)
        self._heads = rows.get_many(self._followed.keys)
        # Unused heads, as `published` → key, and the same in ascending order. Of thousands, most are never
        # needed: those below `_below` are not in the queue yet.
        self._keys: dict[bytes, bytes] = {}
        self._queue: list[bytes] = []
        self._below = _TOP
        # For each timeline in the merge: its next place, the tail that holds it, the offset in that tail, and
        # whether the timeline ends with the tail.
        self._heap: list[tuple[bytes, Sequence[bytes], int, bool]] = []
        self._replace = False  # the heap's first was consumed, and its timeline has not advanced yet
        if start or len(self._heads) < _SORTED_AT_ONCE:
            self._queue_all()
            top = start.translate(_COMPLEMENT)
            while start and self._queue and self._queue[-1] > top:
                self._add_timeline(self._queue.pop())

    def take(self, limit: int) -> list[bytes]:
        taken: list[bytes] = []
        heap = self._heap
        newest = self._newest(limit)
        while len(taken) < limit:
            if self._replace:
                self._advance()
            if newest is not None and (not heap or newest < heap[0][0]):
                self._add_timeline(self._queue.pop())
                newest = self._newest(limit)
            if not heap:
                break
            taken.append(heap[0][0])
            self._replace = True
        return taken

    def _newest(self, likely: int) -> bytes | None:
        """Return the `published` of the newest unused head. Of many, only about as many are sorted at first
        as a page is likely to need, and all the others if that was too few."""
        if not self._queue and self._below:
            if self._below == _TOP:
                self._keys, self._below = self._followed.newest(self._heads, likely + 1)
                self._queue = sorted(self._keys)
            else:
                self._queue_all()
        return self._queue[-1].translate(_COMPLEMENT) if self._queue else None

    def _queue_all(self) -> None:
        below, heads = self._below, self._heads
        self._keys = {value[_PUBLISHED]: key for key, value in heads.items() if value[_PUBLISHED] < below}
        self._queue = sorted(self._keys)
        self._below = b""

    def _add_timeline(self, published: bytes) -> None:
        """Add the timeline with this head to the merge."""
        key = self._keys[published]
        _, places, ended = self._timelines.tail(self._rows, key[_KEY_AUTHOR], key, self._heads[key])
        start = self._start
        at = 0
        if start:
            while at < len(places) and places[at] < start:
                at += 1
        if at < len(places):
            heappush(self._heap, (places[at], places, at, ended))
        elif not ended:  # the cursor is older than the tail: continue there at once
            self._read_older(places[0][PLACE_AUTHOR], (int.from_bytes(start, "big") - 1).to_bytes(8, "big"))

    def _advance(self) -> None:
        self._replace = False
        place, places, at, ended = self._heap[0]
        at += 1
        if at < len(places):
            heapreplace(self._heap, (places[at], places, at, ended))
            return
        heappop(self._heap)
        if not ended:
            self._read_older(place[PLACE_AUTHOR], place)

    def _read_older(self, author: bytes, beyond: bytes) -> None:
        places = scan(self._rows, author, beyond, TAIL_PLACES)
        if places:
            heappush(self._heap, (places[0], places, 0, len(places) < TAIL_PLACES))

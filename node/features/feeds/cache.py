"""The feed cache: the newest places of active readers' feeds, brought up to date when they are read.

An entry contains the newest few hundred places (merge.py), and the pack rows from which they were merged. A
page compares these with the current rows, so an entry becomes invalid when its reader follows or unfollows
somebody. The cache does not check access; pages omit posts that the reader may not see. Entries may be
dropped at any time.

A new post changes no entry. It is added to the recent changes (recent_changes.py), and each entry remembers
up to which of them it is complete. Reading the entry adds the posts of followed authors that came later and
removes those that were withdrawn; then its places equal the merged timelines. An entry that is too far behind
is dropped, and the feed merged again.

No post is lost between filling an entry and the changes that follow. Changes arrive after their commit, in
the order of their partition's offsets, and a page reads a snapshot that was opened after the last change
arrived. So the snapshot contains all changes that have arrived. It may also contain later ones; they are
inserted again when they arrive, which changes nothing. Both assumptions are checked: a gap in a partition's
offsets clears the cache, and an entry is not stored if its snapshot lacks a change that has arrived
(`_behind`).
"""

import sys
from collections import OrderedDict
from collections.abc import Iterable
from typing import Final

import msgspec

from cluster.partition.change_stream import StreamRecord
from cluster.partition.keys import StreamKey
from cluster.row_cache.exactness import exactness
from node.features.feeds.merge import PLACE_BYTES, Merge, Timelines, place
from node.features.feeds.page_builder import Viewer
from node.features.feeds.recent_changes import CHANGE_BYTES, RecentChanges
from node.social.changes import Published, Returned, Withdrawn, decode
from storage.rows import Reader

# Per feed: seven pages of 20; an entry is cut to this size when it has twice as many.
PLACES_KEPT: Final = 150
# An entry may use at most this fraction of the cache, so that a reader who follows thousands cannot fill it.
ENTRY_SHARE: Final = 8
CHANGES_SHARE: Final = 8  # the fraction of the cache that is reserved for recent changes
CHANGES_MAX: Final = 50_000  # a dictionary of more would make each read of an entry slower
# No snapshot is open for so long, because it is closed after one synchronous block.
SNAPSHOT_MS_MAX: Final = 60_000
MISSES_KEPT_MAX: Final = 10_000  # readers who have sent one request; the second one fills an entry
_WITHDRAWN: Final = b"-"  # after the place of a post that was withdrawn
_ENTRY_BYTES: Final = 1500  # objects, dictionary slots, keys of packs
_AUTHOR_BYTES: Final = 48  # of an id in an entry's set


class CacheStatistics(msgspec.Struct, frozen=True):
    entries: int
    bytes: int
    hits: int
    misses: int  # of first pages
    fills: int
    refused_fills: int  # too large, or from a snapshot behind the changes seen
    evictions: int
    added: int  # new places that entries received after their fill
    resets: int  # times that a gap in a stream emptied the cache


class Entry:
    """The newest places of one reader's feed."""

    __slots__ = (
        "authors",
        "counts",
        "ended",
        "followed",
        "full",
        "kept",
        "keys",
        "packs",
        "places",
        "seen",
        "size",
        "version",
        "viewer",
    )

    def __init__(
        self,
        viewer: Viewer,
        counts: bytes,
        keys: list[bytes],
        packs: dict[bytes, bytes],
        authors: bytes,
        places: list[bytes],
        kept: int,
    ) -> None:
        """`places` are the newest `kept` of the feed, or all, newest first."""
        self.viewer = viewer
        self.counts = counts  # the row of the reader's counts that `viewer` was made from
        self.keys = keys  # of the counts and all packs, including the next pack, which does not exist yet
        self.packs = packs  # rows as read
        self.authors = authors  # 8 bytes each, the reader among them
        self.followed = {authors[i : i + 8] for i in range(0, len(authors), 8)}.copy()  # a copy is compact
        self.places = bytearray(b"".join(reversed(places)))  # oldest first, so that a new post is an append
        self.full = 2 * kept * PLACE_BYTES
        self.kept = kept
        self.ended = len(places) < kept  # there are no posts older than the oldest place
        self.version = object()  # replaced when the places change
        self.seen = 0  # the number of the first recent change that the places may lack
        held = sum(len(value) for value in packs.values()) + len(authors)
        ids = sys.getsizeof(self.followed) + len(self.followed) * _AUTHOR_BYTES
        self.size = _ENTRY_BYTES + held + ids + self.full

    def update(self, changes: list[bytes]) -> int:
        """Apply recent changes. A place that was withdrawn may be used again by the same post, so the last of
        its changes counts. Returns the number of posts that were added."""
        self.version = object()
        if max(map(len, changes)) > PLACE_BYTES:
            last = {change[:PLACE_BYTES]: len(change) for change in changes}
            changes = [where for where, length in last.items() if length == PLACE_BYTES]
            for where, length in last.items():
                if length > PLACE_BYTES:
                    self._remove(where)
        if changes:
            self._add(changes)
        return len(changes)

    def _add(self, added: list[bytes]) -> None:
        """Sort new places in. Most of them belong at the end."""
        places = self.places
        added.sort(reverse=True)
        at = len(places) if added[0] < places[-PLACE_BYTES:] else self.offset_of(added[0])
        if at == 0 and not self.ended:
            edge = bytes(places[:PLACE_BYTES])  # the entry covers nothing older
            added = [place for place in added if place <= edge]
        if at < len(places):
            newer = bytes(places[at:])
            known = [newer[i : i + PLACE_BYTES] for i in range(0, len(newer), PLACE_BYTES)]
            added = sorted({*added, *known}, reverse=True)
        places[at:] = b"".join(added)
        if len(places) > self.full:
            del places[: -self.kept * PLACE_BYTES]
            self.ended = False

    def _remove(self, removed: bytes) -> None:
        at = self.offset_of(removed)
        # The oldest place marks how far the entry reaches, so it stays. The page omits the post.
        if self.places[at : at + PLACE_BYTES] == removed and (at > 0 or self.ended):
            del self.places[at : at + PLACE_BYTES]

    def offset_of(self, bound: bytes) -> int:
        """Return the offset in bytes of the first place that is not greater (older) than the bound."""
        low, high = 0, len(self.places) // PLACE_BYTES
        while low < high:
            middle = (low + high) // 2
            if self.places[middle * PLACE_BYTES : (middle + 1) * PLACE_BYTES] > bound:
                low = middle + 1
            else:
                high = middle
        return low * PLACE_BYTES


class FeedCache:
    """The cached entries and the recent changes. One task owns it."""

    def __init__(self, bytes_max: int, shards: int) -> None:
        """`shards` is a power of two: changes of one shard come in the order of its commits."""
        self._bytes_max = bytes_max
        self._mask = shards - 1
        self._entries: OrderedDict[int, Entry] = OrderedDict()  # least recently used first
        self._entry_bytes = 0
        reserved = bytes_max // CHANGES_SHARE
        self._entry_bytes_max = bytes_max - reserved
        self._recent = RecentChanges(min(CHANGES_MAX, reserved // CHANGE_BYTES))
        self._missed: OrderedDict[int, int] = OrderedDict()  # readers, with `exactness.attempt`
        self._offsets: dict[int, int] = {}  # by partition: of the last change
        self._last: dict[int, tuple[int, int, int]] = {}  # by shard: the last change, and when it arrived
        self._hits = self._misses = self._fills = self._refused = 0
        self._evictions = self._added = self._resets = 0

    # --- reading ---------------------------------------------------------------------------------------
    def get(self, reader: int) -> Entry | None:
        """Return the reader's entry. The caller compares it with the current packs, then calls `hit` or
        `stale`."""
        return self._entries.get(reader)

    def hit(self, entry: Entry) -> bool:
        """Bring the entry up to date. Returns False if it is too far behind; then it is `stale`."""
        recent = self._recent
        if entry.seen != recent.next:
            changes = recent.since(entry.seen, entry.followed)
            if changes is None:
                return False
            if changes:
                self._added += entry.update(changes)
            entry.seen = recent.next
        self._hits += 1
        self._entries.move_to_end(entry.viewer.id)
        return True

    def stale(self, entry: Entry) -> None:
        """Drop the entry, since the reader's follows changed or too many posts are new, and allow a new fill
        at once."""
        self.drop(entry.viewer.id)
        self._missed[entry.viewer.id] = 0

    # --- filling ---------------------------------------------------------------------------------------
    def miss(self, reader: int) -> bool:
        """Count a miss. Returns whether to fill an entry: not at the first request, because many readers send
        only one."""
        self._misses += 1
        if not self._bytes_max:
            return False
        earlier = self._missed.pop(reader, None)
        if earlier is not None and not 0 < earlier == exactness.attempt:  # that would be the same request
            return True
        self._missed[reader] = exactness.attempt
        if len(self._missed) > MISSES_KEPT_MAX:
            self._missed.popitem(last=False)
        return False

    def fill(self, rows: Reader, entry: Entry, now_ms: int) -> None:
        """Store an entry merged from `rows`, unless they are behind the changes that arrived."""
        if not exactness.is_exact:
            self._missed[entry.viewer.id] = 0  # the next run may fill it
            return
        if entry.size > self._bytes_max // ENTRY_SHARE or self._behind(rows, now_ms):
            self._refused += 1
            return
        self.drop(entry.viewer.id)
        self._fills += 1
        entry.seen = self._recent.next
        self._entries[entry.viewer.id] = entry
        self._entry_bytes += entry.size
        while self._entry_bytes > self._entry_bytes_max:
            self._evictions += 1
            self.drop(next(iter(self._entries)))

    def drop(self, reader: int) -> None:
        """Drop a reader's entry, if there is one."""
        entry = self._entries.pop(reader, None)
        if entry is not None:
            self._entry_bytes -= entry.size

    def _behind(self, rows: Reader, now_ms: int) -> bool:
        keys = [
            StreamKey(partition, offset).encode()
            for partition, offset, at_ms in self._last.values()
            if at_ms > now_ms - SNAPSHOT_MS_MAX
        ]
        return len(rows.get_many(keys)) < len(keys)

    # --- changes ---------------------------------------------------------------------------------------
    def changed(self, records: Iterable[StreamRecord], now_ms: int) -> None:
        """Apply records of the change streams, after their commit, each partition's in order."""
        offsets, last, new = self._offsets, self._last, []
        for partition, offset, body in records:
            if offsets.get(partition, offset - 1) != offset - 1:
                self.reset()
            offsets[partition] = offset
            last[partition & self._mask] = (partition, offset, now_ms)
            if not self._entries:
                continue  # an entry that is filled later contains this change
            change = decode(body)
            if not isinstance(change, Published | Returned | Withdrawn):
                continue  # access is checked on every page
            where = place(change.published, change.post, change.author)
            new.append(where + _WITHDRAWN if isinstance(change, Withdrawn) else where)
        if new:
            self._recent.add(new)

    def reset(self) -> None:
        """Drop all entries, because changes were missed."""
        self._resets += 1
        self._entries.clear()
        self._entry_bytes = 0
        self._recent.clear()

    # --- figures ---------------------------------------------------------------------------------------
    @property
    def bytes(self) -> int:
        return self._entry_bytes + len(self._recent) * CHANGE_BYTES

    def statistics(self) -> CacheStatistics:
        return CacheStatistics(
            entries=len(self._entries),
            bytes=self.bytes,
            hits=self._hits,
            misses=self._misses,
            fills=self._fills,
            refused_fills=self._refused,
            evictions=self._evictions,
            added=self._added,
            resets=self._resets,
        )


class CachedPlaces:
    """The feed of an entry from `start` on: its places, then a merge of the older ones; `start` as in
    Merge."""

    __slots__ = ("_end", "_entry", "_merge", "_rows", "_start", "_timelines")

    def __init__(self, rows: Reader, timelines: Timelines, entry: Entry, start: bytes) -> None:
        self._rows = rows
        self._timelines = timelines
        self._entry = entry
        self._start = start
        self._end = entry.offset_of(start) if start else len(entry.places)
        self._merge: Merge | None = None

    def take(self, limit: int) -> list[bytes]:
        end, entry = self._end, self._entry
        self._end = begin = max(0, end - limit * PLACE_BYTES)
        held = bytes(entry.places[begin:end])
        taken = [held[i - PLACE_BYTES : i] for i in range(end - begin, 0, -PLACE_BYTES)]
        if len(taken) < limit and not entry.ended:
            if self._merge is None:
                edge = (int.from_bytes(entry.places[:8], "big") + 1).to_bytes(8, "big")
                self._merge = Merge(self._rows, self._timelines, entry.authors, max(edge, self._start))
            taken += self._merge.take(limit - len(taken))
        return taken

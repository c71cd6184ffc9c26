"""Puts cards between the posts of a feed's page, for feeds of any order.

Posts and cards are two lists, and a cursor has a position in each: `posts~cards`. Until a card was passed, it
is that of the posts alone. If the posts have ended, its first part is empty.
"""

from datetime import datetime
from functools import partial
from itertools import takewhile
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from cluster.clock import now_ms
from cluster.row_cache.exactness import exactness
from node.features.album_cards.reads import Candidate, is_for_feed, is_open, read_chunk, site_candidates
from node.features.album_cards.views import AlbumCard, view_card
from node.features.albums.list_reads import Sieve
from node.http.pagination import ListCursors
from node.runtime.node import ReadNode
from node.social.media import signed_until
from storage.ids import EPOCH_MS, ID_MAX, compose, time_of
from storage.rows import Reader

CARDS_MAX: Final = 5  # of a page; further ones move to the next, so that albums do not bury the posts
READ_MAX: Final = 5000  # cards whose labels are checked for one page; further ones move to the next, too
VIEWED_MAX: Final = 20  # and whose photos are
SEPARATOR: Final = "~"  # no sealed cursor contains it
_CANDIDATE_BYTES: Final = 700
_CARD_BYTES: Final = 8000


class _Reason(msgspec.Struct, frozen=True):
    type: str


class _TimedPost(msgspec.Struct, frozen=True):
    published_at: datetime
    reason: _Reason | None = None


_decode_times: Final = msgspec.json.Decoder(list[_TimedPost]).decode


class PageCards(NamedTuple):
    cards: list[AlbumCard]
    cursor: str | None  # of the next page
    # Whether the site has any card. Scripts ask for cards only then, because older nodes would refuse.
    is_in_use: bool

    @property
    def has_later_posts(self) -> bool:
        """Whether the next page goes on with posts, and not only with cards."""
        return bool(self.cursor and not self.cursor.startswith(SEPARATOR))


class CardPager:
    """The cards of one request. Raises Problem invalid_cursor."""

    def __init__(self, node: ReadNode, viewer: int, cursor: str | None, *, is_home: bool) -> None:
        self._node, self._viewer, self._is_home = node, viewer, is_home
        self._cursors = ListCursors(node.cursors, "album cards", viewer)
        self._after = ID_MAX
        self.posts_cursor = cursor
        self.has_posts = True
        if cursor and SEPARATOR in cursor:
            self.posts_cursor, _, own = cursor.partition(SEPARATOR)
            self._after = self._cursors.position(own, int) or ID_MAX
            self.has_posts = bool(self.posts_cursor)

    def expect(self, rows: Reader) -> None:
        """Ask for the rows of the next cards before the posts are known, so that both share their rounds."""
        if exactness.attempt:
            self.read(rows, b"[]", None)

    def read(self, rows: Reader, posts: bytes, posts_cursor: str | None) -> PageCards:
        """Return the cards for a page with these posts (a JSON array), after which `posts_cursor` follows."""
        if not self._chunk(rows, ID_MAX):
            return PageCards([], posts_cursor, is_in_use=False)
        times = _times_ms(posts)
        since_ms = min(times.values(), default=0) if posts_cursor else 0
        views, after, is_last = self._take(rows, since_ms)
        cards = [replace(card, position=_position(times, time_of(int(card.id)))) for card in views]
        if after != ID_MAX and (posts_cursor or not is_last):
            posts_cursor = f"{posts_cursor or ''}{SEPARATOR}{self._cursors.next(after)}"
        return PageCards(cards, posts_cursor, is_in_use=True)

    def _take(self, rows: Reader, since_ms: int) -> tuple[list[AlbumCard], int, bool]:
        """Return the first cards since that time that the viewer sees, the id of the last one that was
        passed, and whether no other follows."""
        derived, viewer, stamp = self._node.hot.values_for(rows), self._viewer, signed_until(now_ms())
        cards, guesses, viewed, last = list[AlbumCard](), exactness.guesses, 0, self._after
        sieve = Sieve(rows, viewer, drops_muted=True)
        first_id = compose(max(0, since_ms - EPOCH_MS), 0, 0)
        for count, entry in enumerate(site_candidates(partial(self._chunk, rows), self._after)):
            if entry.id < first_id or count == READ_MAX:
                return cards, last if viewed or count == READ_MAX else self._after, False
            if is_for_feed(entry.label, viewer, sieve, is_home=self._is_home):
                is_round_full = viewed and viewed % CARDS_MAX == 0 and exactness.guesses > guesses
                if len(cards) == CARDS_MAX or viewed == VIEWED_MAX or is_round_full:
                    return cards, last, False
                viewed += 1
                view = partial(view_card, self._node, entry, viewer)
                if is_open(rows, entry.card, viewer) and (
                    card := derived.get(rows, ("card", entry.id, viewer), view, stamp, lambda _: _CARD_BYTES)
                ):
                    cards.append(card)
            last = entry.id
        return cards, last if viewed else self._after, True

    def _chunk(self, rows: Reader, after: int) -> list[Candidate]:
        read = partial(read_chunk, after=after)
        return self._node.hot.values_for(rows).get(rows, ("site cards", after), read, size=_size_of)


def _times_ms(posts: bytes) -> dict[int, int]:
    """Return the times of posts by their positions. That of a repost says nothing about its place."""
    return {
        position: round(1000 * post.published_at.timestamp())
        for position, post in enumerate(_decode_times(posts))
        if post.reason is None or post.reason.type != "repost"
    }


def _position(times: dict[int, int], card_ms: int) -> int:
    """Return the position after the newer posts with which the page begins."""
    return 1 + max(takewhile(lambda position: times[position] > card_ms, times), default=-1)


def _size_of(candidates: list[Candidate]) -> int:
    return _CANDIDATE_BYTES * len(candidates)

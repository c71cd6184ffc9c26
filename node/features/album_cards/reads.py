"""Finds the cards of a feed, and the photos that a reader sees on them; pure."""

from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from cluster.row_cache.exactness import exactness
from node.features.album_access.consent_rows import consent_for
from node.features.album_access.reads import Listed, Shown, find_shown, is_listed
from node.features.album_access.rows import ALBUMS, may_see
from node.features.albums.card_commands import SITE
from node.features.albums.card_rows import CARDS, SITE_CARDS, CardKey, CardPhoto, SiteCard, SiteCardKey
from node.features.albums.list_reads import Sieve
from node.features.albums.shelf_commands import ALBUM_LABELS, AlbumLabel, AlbumLabelKey, label_of
from node.social.album_uses import AlbumKey
from node.social.audiences import GROUP
from node.social.keys import SITE_PARTITION, PostKey
from node.social.post_kinds import is_upload
from node.social.post_states import is_for_readers
from node.social.records import POSTS
from node.social.visibility import account_access, audiences, muted
from storage.ids import ID_MAX
from storage.rows import Reader

CHUNK_CARDS: Final = 200  # of the site's list, which a node reads and caches together
BATCH_PHOTOS: Final = 8  # of a card, which are fetched in one round
PICTURES_MAX: Final = 4  # on a card


class Candidate(NamedTuple):
    id: int
    card: SiteCard
    label: AlbumLabel | None  # None: its album is deleted


def read_chunk(rows: Reader, after: int) -> list[Candidate]:
    """Return the site's next cards, newest first."""
    cards = list(islice(SITE_CARDS.scan(rows, SITE, beyond=SiteCardKey(SITE, after)), CHUNK_CARDS))
    keys = {card.album: AlbumLabelKey(SITE_PARTITION, card.album) for _, card in cards}
    stored = ALBUM_LABELS.get_many(rows, keys.values()) if keys else {}
    labels = {album_id: stored.get(key) or label_of(rows, album_id) for album_id, key in keys.items()}
    return [Candidate(key.card, card, labels[card.album]) for key, card in cards]


def site_candidates(
    chunk_after: Callable[[int], list[Candidate]], after: int = ID_MAX
) -> Iterator[Candidate]:
    """Yield the site's cards after one, newest first. `chunk_after` is `read_chunk`, or a cache of it."""
    while True:
        guesses = exactness.guesses
        yield from (chunk := chunk_after(after))
        if len(chunk) < CHUNK_CARDS or exactness.guesses > guesses:
            return
        after = chunk[-1].id


def is_for_feed(label: AlbumLabel | None, viewer: int, sieve: Sieve, *, is_home: bool) -> bool:
    """Return whether an album's cards may be in a feed. The home feed has the albums of followed people and
    of the viewer's groups, and those to which the viewer contributes."""
    if label is None:
        return False
    viewers = label.viewers
    return (
        not is_home
        or viewers.audience.startswith(GROUP)
        or viewers.owner in sieve.followed
        or viewer in (viewers.owner, *viewers.contributors, *label.authors)
    ) and sieve.passes(viewers)


def is_open(rows: Reader, card: SiteCard, viewer: int) -> bool:
    """Return whether the viewer may open the card's album, and has not muted its owner."""
    if exactness.attempt:  # these rows share the round of the album
        CARDS.has(rows, CardKey(card.album, card.day))
        _expect_relations(rows, {card.owner}, viewer)
    album = ALBUMS.get(rows, AlbumKey(card.album))
    return album is not None and not muted(rows, viewer, [album.owner]) and may_see(rows, album, viewer)


def _expect_relations(rows: Reader, users: set[int], viewer: int) -> None:
    """Ask for the rows that decide what the viewer sees of these users, so that one round fetches them."""
    for user in users:
        account_access(rows, user, viewer)
        audiences(rows, user, viewer)


def card_photos(rows: Reader, within: Listed, day: int, viewer: int) -> list[Shown]:
    """Return the pictures of a card, in the order of their upload. The caller has checked the album."""
    card = CARDS.get(rows, CardKey(within[0], day))
    sample, guesses = card.photos if card else (), exactness.guesses
    for start in range(0, len(sample), BATCH_PHOTOS):
        batch = sample[start : start + BATCH_PHOTOS]
        photos = list(islice(_visible(rows, within, batch, viewer), PICTURES_MAX))
        if photos or exactness.guesses > guesses:
            return sorted(photos, key=lambda shown: shown.medium.media)
    return []


def _visible(rows: Reader, within: Listed, photos: Sequence[CardPhoto], viewer: int) -> Iterator[Shown]:
    authors = {photo.by for photo in photos}
    if exactness.attempt:
        POSTS.get_many(rows, [PostKey(photo.post) for photo in photos])
        _expect_relations(rows, authors, viewer)
        for photo in photos:
            consent_for(rows, *within, photo.media, photo.by)
    silent = muted(rows, viewer, authors)
    for photo in photos:
        shown = None if photo.by in silent else find_shown(rows, within, photo.media, viewer)
        is_complete = shown and is_for_readers(shown.post) and shown.medium.variants
        if shown and is_complete and is_upload(shown.post) and is_listed(rows, within[0], shown.photo):
            yield shown

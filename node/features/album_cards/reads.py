"""Finds the cards of a feed, and the photos that a reader sees on them; pure."""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from cluster.row_cache.exactness import exactness
from node.features.album_access.consent_rows import consent_for
from node.features.album_access.reads import Listed, Shown, find_shown, is_listed
from node.features.album_access.rows import ALBUMS, USER_ALBUMS, may_see
from node.features.albums.card_commands import CARDS, SITE, SITE_CARDS, CardKey, CardPhoto, SiteCard
from node.features.follows import following_index
from node.features.member_groups.rows import GROUP_ALBUMS, groups_of
from node.social.album_uses import AlbumKey, is_upload
from node.social.keys import PostKey
from node.social.records import POSTS
from node.social.visibility import account_access, audiences, muted
from storage.rows import Reader

SITE_CARDS_MAX: Final = 2000  # a node keeps these in memory; feeds have no older ones
INVITATIONS_READ_MAX: Final = 1000  # the newest albums of a reader, or of a group
BATCH_CARDS: Final = 30  # whose albums are fetched in one round
BATCH_PHOTOS: Final = 8  # the same for the photos of a card
PICTURES_MAX: Final = 4  # on a card


class Candidate(NamedTuple):
    id: int
    card: SiteCard


def site_candidates(rows: Reader) -> list[Candidate]:
    """Return the site's cards, newest first."""
    return [Candidate(key.card, card) for key, card in islice(SITE_CARDS.scan(rows, SITE), SITE_CARDS_MAX)]


def home_candidates(rows: Reader, of_site: Sequence[Candidate], viewer: int) -> list[Candidate]:
    """Return the cards of albums of followed people and of the viewer's groups, and those to which the viewer
    contributes."""
    followed = set(following_index.read(rows, viewer))
    joined = {key.album for key, _ in islice(USER_ALBUMS.scan(rows, viewer), INVITATIONS_READ_MAX)}
    for group_id in groups_of(rows, viewer):
        joined |= {key.album for key, _ in islice(GROUP_ALBUMS.scan(rows, group_id), INVITATIONS_READ_MAX)}
    joined |= {card.album for _, card in of_site if viewer in card.authors}
    return [entry for entry in of_site if entry.card.owner in followed or entry.card.album in joined]


def in_open_albums(rows: Reader, candidates: Sequence[Candidate], viewer: int) -> Iterator[Candidate]:
    """Yield the cards of albums that the viewer may open, unless their owners are muted."""
    for start in range(0, len(candidates), BATCH_CARDS):
        batch, guesses = candidates[start : start + BATCH_CARDS], exactness.guesses
        owners = {card.owner for _, card in batch}
        if exactness.attempt:  # these rows share the round of the albums
            rows.get_many([CardKey(card.album, card.day).encode() for _, card in batch])
            _expect_relations(rows, owners, viewer)
        silent = muted(rows, viewer, owners)
        albums = ALBUMS.get_many(rows, {AlbumKey(card.album) for _, card in batch})
        for candidate in batch:
            album = albums.get(AlbumKey(candidate.card.album))
            if album is not None and album.owner not in silent and may_see(rows, album, viewer):
                yield candidate
        if exactness.guesses > guesses:
            return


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
        is_complete = shown and shown.post.published and shown.medium.variants
        if shown and is_complete and is_upload(shown.post) and is_listed(rows, within[0], shown.photo):
            yield shown

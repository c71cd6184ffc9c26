"""Keeps a *card* for each album and day with new uploads, which feeds show (`album_cards/`).

A card has a sample of its photos, so that no reader scans the album. The site's partition lists the
cards of all albums. Both only name candidates: readers check each photo.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from itertools import islice
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.album_access.consent_rows import LISTINGS, ListingKey
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    ALBUMS,
    TRASHED_PHOTOS,
    AlbumPhoto,
    AlbumPhotoKey,
    stored_album,
)
from node.features.albums.card_rows import CARDS, SITE_CARDS, Card, CardKey, CardPhoto, SiteCard, SiteCardKey
from node.features.albums.shelf_commands import send_label
from node.social.album_uses import AlbumKey
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import Reader

SITE: Final = 0  # an id in the site's partition
DAY_MS: Final = 24 * 3600 * 1000
SAMPLE_MAX: Final = 48  # photos; the row stays below 2 KB
DELETED_AT_ONCE: Final = 300  # cards; three changes each


class CardChanged(msgspec.Struct, array_like=True, frozen=True, tag=2840):
    """Sent to the site's partition when a card is made or deleted, or has other authors."""

    id: int
    card: SiteCard | None


class RefillCards(msgspec.Struct, array_like=True, frozen=True, tag=2840):
    """Work: take the samples of these days from the album's photos again."""

    album: int
    days: tuple[int, ...]  # at most one for each photo of a command


def today(apply: Apply) -> int:
    return apply.now // DAY_MS


def add_to_card(apply: Apply, key: AlbumPhotoKey, photo: AlbumPhoto) -> AlbumPhoto:
    """Put a listed upload on today's card, and return the row that the album stores for it."""
    if photo.more is None or not photo.more.is_listed:
        return photo
    card_key = CardKey(key.album, today(apply))
    card = CARDS.get(apply, card_key)
    _put_card(apply, card_key, {*(card.photos if card else ()), CardPhoto(key.media, photo.post, photo.by)})
    if not (card and photo.by in _authors(card)):
        _note_author(apply, key.album, photo.by)
    return replace(photo, more=replace(photo.more, day=card_key.day))


def _note_author(apply: Apply, album_id: int, author: int) -> None:
    album = ALBUMS.get(apply, AlbumKey(album_id))
    if album is not None and album.owner != author:
        send_label(apply, album_id)


def remove_from_cards(apply: Apply, album_id: int, photos: dict[AlbumPhotoKey, AlbumPhoto]) -> None:
    """Have photos that leave the album replaced on their cards. Call it before agreements are deleted."""
    days = {
        day
        for key, photo in photos.items()
        if (day := day_of(apply, album_id, photo)) and (card := CARDS.get(apply, CardKey(album_id, day)))
        if CardPhoto(key.media, photo.post, photo.by) in card.photos
    }
    if days:
        apply.add_work(encode(RefillCards(album_id, tuple(sorted(days)))))


def refill_cards(apply: Apply, work: RefillCards) -> None:
    by_day: dict[int, list[CardPhoto]] = {day: [] for day in work.days}
    for key, photo in list(ALBUM_PHOTOS.scan(apply, work.album)):
        if (day := day_of(apply, work.album, photo)) in by_day:
            by_day[day].append(CardPhoto(key.media, photo.post, photo.by))
    # A card whose photos are all in the trash stays, so that it does not return as a new one.
    empty = {day for day, photos in by_day.items() if not photos}
    for trashed_key, trashed in list(TRASHED_PHOTOS.scan(apply, work.album)) if empty else ():
        if not trashed.was_waiting and (day := day_of(apply, work.album, trashed.photo)) in empty:
            by_day[day].append(CardPhoto(trashed_key.media, trashed.photo.post, trashed.photo.by))
    for day, photos in by_day.items():
        _put_card(apply, CardKey(work.album, day), photos)
    send_label(apply, work.album)


def delete_cards_piece(apply: Apply, album_id: int) -> bool:
    """Delete cards of a deleted album. Returns whether there were none."""
    keys = [key for key, _ in islice(CARDS.scan(apply, album_id), DELETED_AT_ONCE)]
    for key in keys:
        _put_card(apply, key, ())
    return not keys


def day_of(rows: Reader, album_id: int, photo: AlbumPhoto) -> int:
    """Return the day of a photo's card, or 0."""
    return (photo.more.day if photo.more else 0) or LISTINGS.get(rows, ListingKey(album_id, photo.by)) or 0


def _put_card(apply: Apply, key: CardKey, photos: Iterable[CardPhoto]) -> None:
    before, album, sample = CARDS.get(apply, key), stored_album(apply, key.album), _sample(photos)
    if album is not None and sample:
        card = Card(before.id if before else apply.mint(), sample)
        CARDS.put(apply, key, card)
        if before is None or _authors(before) != _authors(card):
            entry = SiteCard(key.album, key.day, album.owner, _authors(card))
            apply.send(partition_of(SITE), encode(CardChanged(card.id, entry)))
    elif before is not None:
        CARDS.delete(apply, key)
        apply.send(partition_of(SITE), encode(CardChanged(before.id, None)))


def _sample(photos: Iterable[CardPhoto]) -> tuple[CardPhoto, ...]:
    """Authors take turns, so that the photos of one who is hidden from a reader do not fill the sample."""
    counts, turns = Counter[int](), dict[CardPhoto, int]()
    for photo in sorted(photos, reverse=True):
        counts[photo.by] += 1
        turns[photo] = counts[photo.by]
    return tuple(sorted(turns, key=turns.__getitem__)[:SAMPLE_MAX])


def _authors(card: Card) -> tuple[int, ...]:
    return tuple(sorted({photo.by for photo in card.photos}))


def card_changed(apply: Apply, _: int, message: CardChanged) -> None:
    if message.card is None:
        SITE_CARDS.delete(apply, SiteCardKey(SITE, message.id))
    else:
        SITE_CARDS.put(apply, SiteCardKey(SITE, message.id), message.card)


MESSAGES: Final[dict[type, Callable[..., Any]]] = {CardChanged: card_changed}
WORK: Final[dict[type, Callable[..., Any]]] = {RefillCards: refill_cards}

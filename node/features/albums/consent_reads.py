"""Finds the uploads that an album shows to fewer people, or in fewer places, until authors agree; pure."""

from collections.abc import Callable, Iterable, Iterator
from functools import cache

from node.features.accounts.opening_rows import last_opening
from node.features.album_access.consent_rows import (
    EARLIER,
    GIVEN,
    Consent,
    GivenKey,
    consent_for,
    includes,
    is_bound,
    is_narrower,
    is_public,
    reach_of,
)
from node.features.album_access.reads import Listed, may_be_shown
from node.features.album_access.rows import ALBUM_PHOTOS, AlbumPhoto
from node.features.albums.photographer_reads import Contribution
from node.features.albums.reads import needs_consent
from node.social.custody import has_inherited_block
from node.social.keys import PostKey, UserKey
from node.social.records import POSTS, USERS
from node.social.visibility import (
    ANY_MEMBER,
    GUESTS,
    find_post,
    hidden_between,
    members_only_switches,
)
from storage.rows import Reader


def with_narrower_consent(rows: Reader, listed: Listed) -> Iterator[AlbumPhoto]:
    """Yield the photos that others added for fewer people than see the album now, also those from posts.
    Reads the owner's rows only."""
    if was_widened(rows, listed):
        present = reach_of(rows, *listed)
        yield from _of_others(rows, listed, lambda consent: is_narrower(rows, consent, listed[1], present))


def awaits_consent(rows: Reader, listed: Listed, viewer: int, link: int = 0) -> bool:
    """Return whether only a missing consent hides an upload from the viewer; for the owner, whether it may
    hide one from anybody. `link` is that of a guest."""
    album, owner = listed[1], listed[1].owner
    if viewer == owner:
        photos = with_narrower_consent(rows, listed)
        return any(photo.by != owner and needs_consent(rows, photo.post) for photo in photos)
    if not was_widened(rows, listed):
        return False
    return any(
        (post := POSTS.get(rows, PostKey(photo.post)))
        and may_be_shown(rows, post, viewer)
        and not hidden_between(rows, owner, photo.by)
        and not has_inherited_block(rows, album.custody, photo.by)
        and not find_post(rows, photo.post, ANY_MEMBER if viewer == GUESTS else viewer)
        for photo in _of_others(rows, listed, lambda given: not includes(rows, given, album, viewer, link))
    )


def count_restricted(rows: Reader, listed: Listed) -> int:
    """Return how many uploads of others would need their authors' consent to be seen by more people."""
    photos = _of_others(rows, listed, lambda consent: not is_public(consent.reach))
    return sum(photo.by != listed[1].owner and needs_consent(rows, photo.post) for photo in photos)


def count_held_back(rows: Reader, listed: Listed, photos: Iterable[Contribution]) -> int:
    """Return how many of the photos are uploads that the album shows to fewer people than see it now."""
    present = reach_of(rows, *listed)
    is_held_back = cache(lambda consent: is_narrower(rows, consent, listed[1], present))
    return sum(
        needs_consent(rows, photo.post)
        for photo in photos
        if is_bound(*listed, photo.by) and is_held_back(consent_for(rows, *listed, photo.media, photo.by))
    )


def count_reduced(rows: Reader, photos: Iterable[Contribution]) -> int:
    """Return how many of the photos are uploads that the album shows in at most 1080 pixels."""
    return sum(needs_consent(rows, photo.post) for photo in photos if not photo.is_full_size)


def count_unlisted(rows: Reader, photos: Iterable[Contribution]) -> int:
    """Return how many of the photos are uploads that are in no feed and in nobody else's search."""
    return sum(needs_consent(rows, photo.post) for photo in photos if not photo.is_listed)


def was_widened(rows: Reader, listed: Listed) -> bool:
    """Return False if the album's reach has not grown since it got photos, which spares reading them."""
    if listed[1].custody:
        return True
    owner = listed[1].owner
    opening = max((last_opening(rows, owner), *members_only_switches(USERS.get(rows, UserKey(owner)))))
    return opening > listed[0] or GIVEN.has(rows, GivenKey(listed[0], EARLIER))


def _of_others(rows: Reader, listed: Listed, is_meant: Callable[[Consent], bool]) -> Iterator[AlbumPhoto]:
    """Yield the photos that need a consent, if it passes the test."""
    album_id, album = listed
    test = cache(is_meant)  # after an agreement, all photos of its author have the same
    for key, photo in list(ALBUM_PHOTOS.scan(rows, album_id)):
        if is_bound(album_id, album, photo.by) and test(
            consent_for(rows, album_id, album, key.media, photo.by)
        ):
            yield photo

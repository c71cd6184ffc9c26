"""Reads albums and their photos for a viewer; pure."""

from collections.abc import Container, Iterable, Iterator, Sequence
from itertools import chain, islice, takewhile
from typing import Final, NamedTuple

from cluster.partition.commands import Refused
from cluster.row_cache.exactness import exactness
from node.features.album_access.consent_rows import GIVEN, GivenKey, consent_for, includes, is_bound
from node.features.album_access.reads import Listed, Shown, find_shown
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    ALBUMS,
    EVENT_ALBUMS,
    USER_ALBUMS,
    WAITING_PHOTOS,
    AlbumPhoto,
    AlbumPhotoKey,
    AlbumPhotoMore,
    Batch,
    EventAlbumKey,
    WaitingPhotoKey,
    batch_of,
    may_see,
    rank_of,
    stored_order,
)
from node.features.media.rights_commands import may_download
from node.social.album_uses import ALBUM_USES, AlbumKey, guest_of
from node.social.audiences import ME, audience_of
from node.social.custody import holder_of
from node.social.keys import PostKey, UserKey
from node.social.media import FAILED
from node.social.post_kinds import is_upload
from node.social.post_states import is_gone, why_hidden
from node.social.records import POSTS, USERS, Post
from node.social.visibility import (
    ANY_MEMBER,
    GUESTS,
    NOBODY,
    find_post,
    is_members_only,
)
from storage.ids import partition_of
from storage.rows import Reader

PHOTOS_READ_MAX: Final = 1000  # for one page; then it ends short, with a cursor
POST_ALBUMS_MAX: Final = 500  # with photos of one post, because opening it checks them all
COVERS_READ_MAX: Final = 10  # first photos among which a cover is looked for, and as many across the rest

WaitingCursor = tuple[int, int, int]  # the first medium of a photo's batch, its rank, and its medium
PhotoCursor = tuple[int, int]  # the last photo passed, and its position, which counts if it was removed


class SeenPhoto(NamedTuple):
    media: int
    position: int  # from 1
    shown: Shown | None  # None only for the album's owner, who can remove a photo without seeing it


# --- albums --------------------------------------------------------------------------------------------
def own_albums(rows: Reader, user: int) -> list[Listed]:
    """Return the user's albums in the user's partition: all but those that were taken over."""
    ids = [
        key.album for key, _ in USER_ALBUMS.scan(rows, user) if partition_of(key.album) == partition_of(user)
    ]
    albums = ALBUMS.get_many(rows, [AlbumKey(album) for album in ids])
    return [(key.album, album) for key, album in albums.items() if album.owner == user]


def own_album(rows: Reader, album_id: int, user: int) -> Listed | None:
    album = ALBUMS.get(rows, AlbumKey(album_id))
    return (album_id, album) if album and album.owner == user else None


def event_album(rows: Reader, organiser: int, event: int, viewer: int) -> Listed | None:
    """Return the album of an event, if it has one that the viewer may see."""
    for maker in (organiser, event):
        of = EVENT_ALBUMS.get(rows, EventAlbumKey(maker, event))
        if of and (album := ALBUMS.get(rows, AlbumKey(of.album))) and album.event == event:
            return (of.album, album) if may_see(rows, album, viewer) else None
    return None


# --- photos; callers check the access to the album -------------------------------------------------------
def is_hidden_upload(rows: Reader, post_id: int, viewer: int) -> bool:
    """Return whether the post is an upload that neither its own audience nor an album opens to the viewer.
    Unlike `in_albums`, this ignores blocks, so that a block prevents no report."""
    post = POSTS.get(rows, PostKey(post_id))
    if (
        post is None
        or not is_upload(post)
        or find_post(rows, post_id, viewer)
        or find_post(rows, post_id, ANY_MEMBER)
    ):
        return False
    for key, _ in ALBUM_USES.scan(rows, post_id):
        album = ALBUMS.get(rows, AlbumKey(key.album))
        waits = WAITING_PHOTOS.has(rows, WaitingPhotoKey(key.album, key.media))
        if album is not None and not waits and may_see(rows, album, viewer):
            photo = ALBUM_PHOTOS.get(rows, AlbumPhotoKey(key.album, key.media))
            by = photo.by if photo else post.author
            consent = consent_for(rows, key.album, album, key.media, by)
            if not is_bound(key.album, album, by) or includes(rows, consent, album, viewer, 0):
                return False
    return True


def require_room_in_albums(rows: Reader, post_id: int, album_id: int) -> None:
    """Raises Refused `conflict` if the post is in too many other albums."""
    if len({use.album for use, _ in ALBUM_USES.scan(rows, post_id)} - {album_id}) >= POST_ALBUMS_MAX:
        raise Refused("conflict", f"a photo can be in {POST_ALBUMS_MAX} albums; remove it from some first")


def needs_consent(rows: Reader, post_id: int) -> bool:
    """Return whether the post is an upload that is not public by itself. Reads the author's rows only."""
    post = POSTS.get(rows, PostKey(post_id))
    if post is None or not is_upload(post):
        return False
    return audience_of(post) == ME or not find_post(rows, post_id, ANY_MEMBER)


def uploads_of_others(rows: Reader, listed: Listed) -> Iterator[int]:
    """Yield the media that anybody but the owner has uploaded to the album."""
    for key, photo in ALBUM_PHOTOS.scan(rows, listed[0]):
        if photo.by != listed[1].owner and needs_consent(rows, photo.post):
            yield key.media


def downloader(viewer: int, author: int, owner: int) -> int:
    """Return the reader whose right to download counts. A guest link speaks for its maker alone."""
    return NOBODY if viewer == GUESTS and author != owner else viewer


def is_downloadable(rows: Reader, shown: Shown, viewer: int) -> bool:
    """Return whether the author lets the viewer download the photo. A guest's link must allow that too."""
    return viewer != NOBODY and shown.is_full_size and allows_download(rows, shown, viewer, shown.post)


def allows_download(rows: Reader, shown: Shown, viewer: int, post: Post) -> bool:
    """A custodian keeps the setting of the first owner until a new one chooses an audience."""
    reader = downloader(viewer, shown.credited, shown.owner)
    accounts = {shown.credited} if viewer == shown.credited else {shown.credited, shown.post.author}
    return all(may_download(rows, account, reader, post) for account in accounts)


def is_credited(shown: Shown, viewer: int) -> bool:
    """Return whether the viewer may learn the author of a photo. Guests learn of an account for members only
    just if it made their link, as the album's owner."""
    return viewer != GUESTS or shown.credited == shown.owner or not is_members_only(shown.author)


def file_name(shown: Shown, viewer: int) -> str:
    """Return the name of an uploaded file, which only its author and the album's owner get."""
    more = shown.photo.more
    return more.name if more and viewer in (shown.photo.by, shown.owner) else ""


def upload_details(rows: Reader, post_id: int, media: int) -> AlbumPhotoMore | None:
    """Return the name and the consent with which a photo was uploaded, if an album still has them.
    A guest is always credited."""
    for use, _ in ALBUM_USES.scan(rows, post_id):
        photo = ALBUM_PHOTOS.get(rows, AlbumPhotoKey(use.album, media))
        if photo is not None and (more := photo.more):
            return AlbumPhotoMore(more.name, more.is_full_size, guest=more.guest, is_listed=more.is_listed)
    guest = guest_of(rows, post_id)
    return None if guest is None else AlbumPhotoMore(is_full_size=True, guest=guest)


def shown_order(rows: Reader, listed: Listed) -> list[int]:
    return stored_order(rows, listed[0])[:: -1 if listed[1].newest_first else 1]


def seen_media(rows: Reader, listed: Listed, viewer: int, link: int) -> list[int]:
    """Return the media that the viewer sees, in the album's order. `link` is that of a guest."""
    album_id, order = listed[0], shown_order(rows, listed)
    # Rows of other nodes are fetched together.
    photos = ALBUM_PHOTOS.get_many(rows, [AlbumPhotoKey(album_id, media) for media in order]).values()
    GIVEN.get_many(rows, [GivenKey(album_id, media) for media in order])
    POSTS.get_many(rows, [PostKey(photo.post) for photo in photos])
    USERS.get_many(rows, [UserKey(author) for author in {photo.by for photo in photos}])
    return [photo.media for photo in _seen(rows, listed, order, range(len(order)), viewer, link)]


def _seen(
    rows: Reader,
    listed: Listed,
    order: Sequence[int],
    indexes: Iterable[int],
    viewer: int,
    link: int,
    only: Container[int] | None = None,
) -> Iterator[SeenPhoto]:
    """`only` has the media of one photographer. These are read to the end, and without the owner's
    placeholders, because a cursor or a placeholder would tell whose photos are hidden."""
    if only is not None:
        indexes = (index for index in indexes if order[index] in only)
    guesses = exactness.guesses
    for count, index in enumerate(indexes):
        if count and count % PHOTOS_READ_MAX == 0 and exactness.guesses > guesses:
            return  # missing rows pass for hidden photos
        shown = find_shown(rows, listed, order[index], viewer, link)
        if shown is not None and shown.post.status != FAILED:
            yield SeenPhoto(order[index], index + 1, shown)
        elif only is None and viewer == listed[1].owner and not _has_failed(rows, listed[0], order[index]):
            yield SeenPhoto(order[index], index + 1, None)


def _has_failed(rows: Reader, album_id: int, media: int) -> bool:
    photo = ALBUM_PHOTOS.get(rows, AlbumPhotoKey(album_id, media))
    post = POSTS.get(rows, PostKey(photo.post)) if photo else None
    return post is not None and post.status == FAILED


def photos_page(
    rows: Reader,
    listed: Listed,
    viewer: int,
    after: PhotoCursor | None,
    limit: int,
    link: int = 0,
    only: Container[int] | None = None,
    order: Sequence[int] | None = None,
) -> tuple[list[SeenPhoto], PhotoCursor | None]:
    """Positions are those in `order`, or else in the whole album."""
    order, start = shown_order(rows, listed) if order is None else order, 0
    if after is not None:
        start = order.index(after[0]) + 1 if after[0] in order else after[1] - 1
    indexes = range(start, len(order))[: PHOTOS_READ_MAX if only is None else None]
    photos = _seen(rows, listed, order, indexes, viewer, link, only)
    page = list(islice(photos, limit))
    if only is not None and next(photos, None) is None:
        return page, None
    end = page[-1].position if len(page) == limit else start + PHOTOS_READ_MAX
    return page, (order[end - 1], end) if end < len(order) else None


def photo_with_neighbours(
    rows: Reader,
    listed: Listed,
    media: int,
    viewer: int,
    link: int = 0,
    only: Container[int] | None = None,
    order: Sequence[int] | None = None,
) -> tuple[SeenPhoto, int, int]:
    """Return a photo, and the media before and after it; 0 at an end. Raises Refused `not_found`."""
    order = shown_order(rows, listed) if order is None else order
    at = [order.index(media)] if media in order else []
    for photo in _seen(rows, listed, order, at, viewer, link):
        before = next(_seen(rows, listed, order, range(at[0] - 1, -1, -1), viewer, link, only), None)
        after = next(_seen(rows, listed, order, range(at[0] + 1, len(order)), viewer, link, only), None)
        return photo, before.media if before else 0, after.media if after else 0
    raise Refused("not_found", f"the album has no photo {media}")


def find_cover(rows: Reader, listed: Listed, viewer: int, preferred: int = 0) -> SeenPhoto | None:
    """Return the `preferred` medium, the chosen cover, or the first visible photo of a sample."""
    order, guesses = shown_order(rows, listed), exactness.guesses
    cover = preferred if preferred and preferred in order else listed[1].cover
    first, rest = range(len(order))[:COVERS_READ_MAX], range(COVERS_READ_MAX, len(order))
    later = takewhile(lambda _: exactness.guesses == guesses, rest[:: -1 - len(rest) // COVERS_READ_MAX])
    photos = _seen(rows, listed, order, chain([order.index(cover)] if cover else [], first, later), viewer, 0)
    return next((photo for photo in photos if photo.shown and photo.shown.medium.variants), None)


# --- uploads of guests; callers check that the viewer owns the album -------------------------------------
def waiting_page(
    rows: Reader, album_id: int, after: WaitingCursor | None, limit: int
) -> tuple[list[SeenPhoto], WaitingCursor | None]:
    """Return the photos that wait, oldest batch first, in the order in which they were chosen."""
    firsts, photos = dict[Batch | int, int](), dict[WaitingCursor, AlbumPhoto]()
    for key, photo in WAITING_PHOTOS.scan(rows, album_id):
        photos[firsts.setdefault(batch_of(photo) or key.media, key.media), rank_of(photo), key.media] = photo
    rest = [(at, place) for at, place in enumerate(sorted(photos), 1) if after is None or place > after]
    page = [
        SeenPhoto(place[2], at, _waiting(rows, place[2], photos[place]))
        for at, place in rest[:limit]
        if (post := POSTS.get(rows, PostKey(photos[place].post))) and post.status != FAILED
    ]
    return page, rest[limit - 1][1] if len(rest) > limit else None


def acceptable_post(rows: Reader, photo: AlbumPhoto) -> Post | None:
    """Return the post of a waiting photo, unless it is deleted, or checks or moderators hold it back."""
    post = POSTS.get(rows, PostKey(photo.post))
    return None if post is None or is_gone(post) or why_hidden(post) else post


def _waiting(rows: Reader, media: int, photo: AlbumPhoto) -> Shown | None:
    owner_id = holder_of(rows, photo.by) or photo.by
    post, owner = acceptable_post(rows, photo), USERS.get(rows, UserKey(owner_id))
    medium = next((entry for entry in post.media if entry.media == media), None) if post else None
    if post is None or owner is None or medium is None:
        return None
    return Shown(photo.post, post, owner, medium, True, photo, owner_id, owner_id)

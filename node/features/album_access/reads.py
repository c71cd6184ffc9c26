"""Decides who sees a photo in an album, and thereby its post and comments; pure.

An upload is a post that `node/social/visibility.py` shows only to its author. The functions here are the
counterparts that also ask its albums. Readers choose them explicitly, so timelines and other servers never
get an upload. They read the partitions of the albums; apply functions use `reaction_rows.py`.
"""

from collections.abc import Iterable, Iterator
from functools import cache
from itertools import groupby, islice
from operator import attrgetter
from typing import NamedTuple

from msgspec.structs import replace

from cluster.partition.commands import Refused
from node.features.album_access.consent_rows import (
    FULL_SIZES,
    LISTINGS,
    FullSizeKey,
    ListingKey,
    consent_for,
    includes,
    is_bound,
    was_for_members,
)
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    ALBUMS,
    Album,
    AlbumPhoto,
    AlbumPhotoKey,
    album_links,
    find_album_link,
    may_see,
)
from node.features.member_groups.reads import belongs_to
from node.social.album_uses import ALBUM_USES, AlbumKey, AlbumUseKey, guest_of
from node.social.audiences import (
    COMMENT_AUDIENCES,
)
from node.social.custody import former_owner_at, has_inherited_block
from node.social.hiding import REVIEW
from node.social.keys import CommentAudienceKey, CommentKey, PostKey, UserKey
from node.social.post_kinds import is_upload
from node.social.post_states import is_for_readers, is_gone, why_hidden
from node.social.records import COMMENTS, POSTS, USERS, Comment, Post, PostMedia, PostMore, User
from node.social.visibility import (
    ANY_MEMBER,
    GUESTS,
    NOBODY,
    SERVERS,
    account_access,
    comments_for_members,
    find_post,
    hidden_between,
    is_custodian,
    is_limited,
    muted,
    withheld_comments,
)
from storage.ids import partition_of
from storage.rows import Reader

Listed = tuple[int, Album]


class Shown(NamedTuple):
    post_id: int
    post: Post
    author: User  # the account `credited`
    medium: PostMedia
    is_full_size: bool  # otherwise the viewer gets at most 1080 pixels, and no download
    photo: AlbumPhoto
    owner: int  # of the album
    credited: int  # the post's author; in place of a custodian, the album's owner or whoever added it


# --- photos --------------------------------------------------------------------------------------------
def find_shown(rows: Reader, within: Listed, media: int, viewer: int, link: int = 0) -> Shown | None:
    """Return a photo of an album that the viewer may open, or None if it is hidden. An upload is for those
    for whom its author added it; a photo from a post keeps the post's audience. `link` is that of a guest."""
    album_id, album = within
    photo = ALBUM_PHOTOS.get(rows, AlbumPhotoKey(album_id, media))
    if photo is None or hidden_between(rows, album.owner, photo.by):
        return None
    if album.custody and has_inherited_block(rows, album.custody, photo.by):
        return None
    credited = album.owner if photo.by == album_id else photo.by
    post, author = POSTS.get(rows, PostKey(photo.post)), USERS.get(rows, UserKey(credited))
    if post is None or author is None or is_gone(post):
        return None
    # A guest's photo may have passed on with another album.
    if post.author != photo.by and not (
        is_custodian(USERS.get(rows, UserKey(post.author))) and account_access(rows, credited, viewer).account
    ):
        return None
    medium = next((entry for entry in post.media if entry.media == media), None)
    if medium is None:
        return None
    is_full_size = viewer != GUESTS or 0 < album.full_links_from <= link
    # A guest link opens only the posts of its maker.
    if not find_post(
        rows, photo.post, ANY_MEMBER if viewer == GUESTS and not _speaks_for(album, photo, link) else viewer
    ):
        if not may_be_shown(rows, post, viewer):
            return None
        if is_bound(album_id, album, photo.by):
            consent = consent_for(rows, album_id, album, media, photo.by)
            if not includes(rows, consent, album, viewer, link):
                return None
        is_full_size = is_full_size and has_full_size(rows, album_id, photo)
    return Shown(photo.post, post, author, medium, is_full_size, photo, album.owner, credited)


def _speaks_for(album: Album, photo: AlbumPhoto, link: int) -> bool:
    """Return whether the photo's author made the guest link."""
    former = former_owner_at(album.custody, link)
    return photo.by == (former.user if former else album.owner)


def may_be_shown(rows: Reader, post: Post, viewer: int) -> bool:
    """Return whether the post is an upload that albums may show to the viewer. Reads the author's rows."""
    if not is_upload(post) or not is_for_readers(post):
        return False
    access, author = account_access(rows, post.author, viewer), USERS.get(rows, UserKey(post.author))
    return access.posts or (access.account and author is not None and not is_limited(author))


def has_full_size(rows: Reader, album_id: int, upload: AlbumPhoto) -> bool:
    """Return whether the author has given an upload to this album in all sizes."""
    is_given = upload.more is not None and upload.more.is_full_size
    return is_given or FULL_SIZES.has(rows, FullSizeKey(album_id, upload.by))


def is_listed(rows: Reader, album_id: int, upload: AlbumPhoto) -> bool:
    """Return whether feeds, mails and the search may show an upload to those who see it in this album."""
    is_given = upload.more is not None and upload.more.is_listed
    return is_given or LISTINGS.has(rows, ListingKey(album_id, upload.by))


def in_albums(
    rows: Reader, post_id: int, viewer: int, *only: int, limit_each: int | None = None
) -> Iterator[tuple[Listed, Shown]]:
    """Yield the photos of a post that a member or visitor sees in albums, or `only` in one."""
    if viewer in (GUESTS, SERVERS):
        return
    for within, media in _uses(rows, post_id, *only):
        if may_see(rows, within[1], viewer):
            photos = (find_shown(rows, within, medium, viewer) for medium in media)
            of_post = ((within, shown) for shown in photos if shown and shown.post_id == post_id)
            yield from islice(of_post, limit_each)


def listed_uploads(rows: Reader, post_ids: Iterable[int], viewer: int) -> Iterator[int]:
    """Yield those of the uploads that the search may show to the viewer, without those of muted people."""

    @cache
    def open_album(album_id: int) -> Album | None:
        album = ALBUMS.get(rows, AlbumKey(album_id))
        return album if album and may_see(rows, album, viewer) else None

    def is_offered(use: AlbumUseKey) -> bool:
        album = open_album(use.album)
        shown = find_shown(rows, (use.album, album), use.media, viewer) if album else None
        if shown is None or not is_for_readers(shown.post) or muted(rows, viewer, [shown.post.author]):
            return False
        return is_listed(rows, use.album, shown.photo)

    for post_id in post_ids:
        if any(is_offered(use) for use, _ in list(ALBUM_USES.scan(rows, post_id))):
            yield post_id


def _uses(rows: Reader, post_id: int, *only: int) -> Iterator[tuple[Listed, list[int]]]:
    """Yield the albums of a post, each with its media. `albums/actions.py` limits their number."""
    keys = [key for key, _ in ALBUM_USES.scan(rows, post_id, *only)]
    for album_id, uses in groupby(keys, attrgetter("album")):
        if album := ALBUMS.get(rows, AlbumKey(album_id)):
            yield (album_id, album), [use.media for use in uses]


def album_partitions(rows: Reader, post_id: int) -> set[int]:
    return {partition_of(key.album) for key, _ in ALBUM_USES.scan(rows, post_id)}


def is_guest_upload_in_review(rows: Reader, post_id: int) -> bool:
    """Return whether a guest sent this upload, and a moderator has yet to see it. The case is about the
    album's owner, and only the post shows that it came from a guest."""
    post = POSTS.get(rows, PostKey(post_id)) if guest_of(rows, post_id) is not None else None
    return post is not None and why_hidden(post) == REVIEW


def find_for_guests(rows: Reader, post_id: int, media_id: int, now_ms: int) -> Post | None:
    """Return a post whose photo a guest link shows in all sizes. Only pages of such links sign its URLs."""
    for (album_id, album), media in _uses(rows, post_id):
        for link, _ in album_links(rows, album_id, album) if media_id in media else ():
            if find_album_link(rows, album_id, album, link, now_ms):
                shown = find_shown(rows, (album_id, album), media_id, GUESTS, link)
                if shown is not None and shown.is_full_size:
                    return shown.post
    return None


# --- posts ---------------------------------------------------------------------------------------------
def find_open_post(rows: Reader, post_id: int, viewer: int) -> Post | None:
    """Return a post that its own audience or an album opens to the viewer, or None. In the second case it
    has only what the albums show, so it must never be stored."""
    if post := find_post(rows, post_id, viewer):
        return post
    if (post := POSTS.get(rows, PostKey(post_id))) and not is_upload(post):
        return None
    photos = []
    for _, shown in in_albums(rows, post_id, viewer):
        photos.append(shown)
        if shown.is_full_size and len(shown.post.media) == 1:  # Further albums cannot show more.
            break
    if not photos:
        return None
    in_full = {shown.medium.media for shown in photos if shown.is_full_size}
    media = {shown.medium.media for shown in photos}
    return cut_down(photos[0].post, media, is_full_size=in_full == media)


def require_open_post(rows: Reader, post_id: int, viewer: int) -> Post:
    """Raises Refused `not_found`."""
    post = find_open_post(rows, post_id, viewer)
    if post is None:
        raise Refused("not_found", f"there is no post {post_id}")
    return post


def cut_down(post: Post, media: set[int], *, is_full_size: bool) -> Post:
    """Return the post with these media alone. Without the full size, they seem to have 1080 pixels, and the
    post has no original, place, date, facts or keywords."""
    more = post.more or PostMore()
    kept = [number for number, entry in enumerate(post.media) if entry.media in media]
    entries = tuple(post.media[number] for number in kept)
    if is_full_size:
        details = tuple(more.media[number] for number in kept if more.media)
        keywords = tuple(entry for entry in more.keywords if entry[0] in media)
        return replace(post, media=entries, more=replace(more, media=details, keywords=keywords))
    entries = tuple(
        replace(entry, width=large.width, height=large.height)
        for entry in entries
        for large in entry.variants[-1:]
    )
    more = replace(more, media=(), date="", shows=(), offers_original=False, keywords=())
    return replace(post, media=entries, location="", more=more)


def row_for(rows: Reader, post_id: int, post: Post, stored: bytes, viewer: int) -> bytes:
    """Return the bytes from which a post is rendered for the viewer; `stored` is its row."""
    shown = find_open_post(rows, post_id, viewer) if is_upload(post) else None
    return POSTS.codec.encode(PostKey(post_id).encode(), shown) if shown else stored


# --- comments ------------------------------------------------------------------------------------------
def closed_comments(rows: Reader, post_id: int, comment_ids: Iterable[int], viewer: int) -> set[int]:
    """Return those of a post's comments that are hidden from the viewer. A comment that was written in an
    album is for those who see the photo there, and belong to the audience that the album had then."""
    comments = set(comment_ids)
    withheld = withheld_comments(rows, post_id, comments, viewer)
    post = POSTS.get(rows, PostKey(post_id))
    if post is None or not is_upload(post):
        return withheld
    if find_post(rows, post_id, viewer) is None:
        withheld = comments
    albums = dict(within for within, _ in in_albums(rows, post_id, viewer))
    keys = [CommentAudienceKey(post_id, comment) for comment in withheld]
    for key, kept in COMMENT_AUDIENCES.get_many(rows, keys).items():
        if kept.writer == viewer or (
            kept.album
            and (album := albums.get(kept.album.id))
            and _was_written_for(rows, album, key.comment, kept.writer, kept.album.audience, viewer)
        ):
            withheld.remove(key.comment)
    if viewer == NOBODY:  # no album opens these
        withheld |= comments_for_members(rows, post_id, [key.comment for key in keys])
    return withheld


def _was_written_for(
    rows: Reader, album: Album, comment_id: int, writer: int, audience: str, viewer: int
) -> bool:
    """Return whether the viewer is in the audience of the owner at that time. Visitors miss what others wrote
    while the owner was for members only. The ids are from two partitions, so the ends of periods are only as
    exact as their leaders' clocks."""
    former = former_owner_at(album.custody, comment_id)
    if viewer == NOBODY and (former or writer != album.owner) and was_for_members(rows, album, comment_id):
        return False
    if viewer in album.contributors or (former and former.has_shown(audience, viewer)):
        return True
    return belongs_to(rows, audience, former.user if former else album.owner, viewer)


def open_comment(rows: Reader, post_id: int, comment_id: int, viewer: int) -> Comment | None:
    """Return a comment, or None if it is absent, held, or among the viewer's `closed_comments`."""
    comment = COMMENTS.get(rows, CommentKey(post_id, comment_id))
    return None if comment is None or closed_comments(rows, post_id, [comment_id], viewer) else comment

"""The JSON of guest links and of the photos that guests have added."""

from collections.abc import Iterable, Iterator
from typing import Final, Literal

import msgspec

from cluster.clock import now_ms
from cluster.row_cache.read_ahead import first_rows
from node.features.album_access.rows import (
    ALBUMS,
    TRASHED_ALBUMS,
    TrashedAlbumKey,
    find_album_link,
    link_holder,
)
from node.features.guests.links import LINK_PATH, token_of
from node.features.posts.guest_consent_rows import is_given_for
from node.features.posts.views import Renderer
from node.http.media_files import MODERATORS
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social import guest_links
from node.social import media as media_rows
from node.social.album_uses import AlbumKey, is_album
from node.social.guest_links import GuestLink, all_own_links, find_own_link, own_links_to
from node.social.guest_photos import HELD, SHOWN, GuestPhoto, photos_of
from node.social.keys import MediaKey, PostKey
from node.social.people import rfc3339
from node.social.post_states import is_trashed
from node.social.records import MEDIA, POSTS, Media
from node.social.visibility import GUESTS, find_post
from node.web.rendering import shortened
from storage.ids import time_of
from storage.rows import Reader

PAGE_LINKS: Final = 100

State = Literal["shown", "waiting", "held", "processing", "failed"]


class GuestPhotoView(msgspec.Struct, frozen=True):
    id: str
    name: str  # as the guest typed it; may be empty
    added_at: str
    # "waiting": for the author of the post, who may accept it; "held": it is on a list of forbidden pictures.
    state: State  # others only get photos that are "shown"
    width: int
    height: int
    small_url: str | None
    large_url: str | None
    sensitive: bool = False  # as its post is: clients cover it until the reader uncovers it


class GuestLinkView(msgspec.Struct, frozen=True):
    id: str
    url: str
    post_id: str | None  # null: the profile, or an album
    created_at: str
    expires_at: str | None
    has_password: bool
    may_add: bool
    may_download: bool
    review: bool
    works: bool  # false once it has expired, and while the post is hidden
    album_id: str | None = None
    title: str = ""  # of the album, or the beginning of the post's caption
    stopped: bool = False  # by a hand-over, or because its maker left the album's group; it can be renewed
    included_in: str | None = None  # the link to the album above, which leads here and ends this one


def view_guest_photos(
    node: ReadNode, rows: Reader, post_id: int, author: int, viewer: int
) -> tuple[GuestPhotoView, ...]:
    """Return the photos that the viewer may see. The caller has checked access to the post. Their files are
    never public, so all URLs are signed."""
    photos = photos_of(rows, post_id)
    if not photos:
        return ()
    known = MEDIA.get_many(rows, [MediaKey(author, media_id) for media_id, _ in photos])
    post = POSTS.get(rows, PostKey(post_id))
    is_covered = post is not None and post.more is not None and post.more.sensitive
    sees_all, now = viewer in (author, MODERATORS), now_ms()
    # Guests look for what they have just added.
    sees_new = viewer == GUESTS
    views = []
    for media_id, photo in photos:
        medium = known.get(MediaKey(author, media_id))
        state = _state(photo, medium)
        is_new = state == "processing" and photo.state == SHOWN
        if medium is None or not (sees_all or state == SHOWN or (sees_new and is_new)):
            continue
        if not (sees_all or is_given_for(rows, author, media_id, photo, viewer)):
            continue
        small = large = None
        if medium.variants and (state != HELD or viewer == MODERATORS):
            small, large = (
                node.get(Renderer).file_url(medium.variants[number].jpeg, "jpeg", viewer, True, now)
                for number in (1, 3)
            )
        views.append(
            GuestPhotoView(
                str(media_id), photo.name, rfc3339(photo.added_ms), state, medium.width, medium.height,
                small, large, is_covered,
            )
        )  # fmt: skip
    return tuple(views)


def _state(photo: GuestPhoto, medium: Media | None) -> State:
    if medium is None or medium.state == media_rows.FAILED:
        return "failed"
    if photo.state == HELD:
        return "held"
    if medium.state != media_rows.READY:
        return "processing"
    return "shown" if photo.state == SHOWN else "waiting"


def own_links(
    rows: Reader, node: Node, user: int, base: str, after: int | None, first: int | None = None
) -> tuple[list[GuestLinkView], int | None]:
    """Return a page of the user's links, and where the next one begins. The links to the post or album
    `first` are put before the others."""
    links, now = (
        first_rows(_outside_of_trash(rows, all_own_links(rows, user, after)), PAGE_LINKS + 1),
        now_ms(),
    )
    page = dict(_outside_of_trash(rows, own_links_to(rows, user, first) if first and not after else ()))
    page.update(links[:PAGE_LINKS])
    views = [_view(node, rows, base, user, link, row, now) for link, row in page.items()]
    return views, links[PAGE_LINKS - 1][0] if links[PAGE_LINKS:] else None


def _outside_of_trash(
    rows: Reader, links: Iterable[tuple[int, GuestLink]]
) -> Iterator[tuple[int, GuestLink]]:
    for link, row in links:
        if row.post and not is_album(rows, row.post):
            post = POSTS.get(rows, PostKey(row.post))
            if TRASHED_ALBUMS.has(rows, TrashedAlbumKey(row.post)) or (post and is_trashed(post)):
                continue
        yield link, row


def own_link(node: Node, user: int, base: str, link: int) -> GuestLinkView:
    """Raises Problem not_found."""
    with node.database.read() as rows:
        if (own := find_own_link(rows, user, link)) is None:
            raise Problem("not_found", "this link was revoked")
        return _view(node, rows, base, user, link, own[1], now_ms())


def _title(rows: Reader, user: int, shared_id: int) -> str:
    """Links lead only to the user's own albums and posts."""
    if album := ALBUMS.get(rows, AlbumKey(shared_id)):
        return album.title
    post = find_post(rows, shared_id, user)
    return shortened(post.caption) if post else ""


def _view(
    node: Node, rows: Reader, base: str, user: int, link: int, row: GuestLink, now: int
) -> GuestLinkView:
    album = ALBUMS.get(rows, AlbumKey(row.post))
    of_album, holder = album is not None, link_holder(row.post, album) if album else user
    usable = (
        find_album_link(rows, row.post, album, link, now)
        if album
        else guest_links.find_link(rows, user, link, now)
    )
    return GuestLinkView(
        id=str(link),
        url=f"{base}{LINK_PATH}/{token_of(node.signer, holder, link)}",
        post_id=str(row.post) if row.post and not of_album else None,
        album_id=str(row.post) if of_album else None,
        created_at=rfc3339(row.made_ms or time_of(link)),
        expires_at=rfc3339(row.expires_ms) if row.expires_ms else None,
        has_password=bool(row.password_hash),
        may_add=row.may_add,
        may_download=row.may_download,
        review=row.reviews,
        works=usable is not None,
        stopped=row.made_ms == guest_links.STOPPED,
        title=_title(rows, user, row.post) if row.post else "",
        included_in=str(row.above) if row.above else None,
    )

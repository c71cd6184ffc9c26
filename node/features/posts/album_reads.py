"""Finds who sees a post's photos in albums, for its author; pure."""

from typing import Literal, NamedTuple

from node.features.album_access.consent_rows import Reach, consent_for, is_bound, is_narrower, reach_of
from node.features.album_access.reads import Listed, find_shown
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    ALBUMS,
    WAITING_PHOTOS,
    AlbumPhotoKey,
    WaitingPhotoKey,
    album_links,
    find_album_link,
    may_see,
)
from node.features.member_groups.rows import find_group
from node.social.album_uses import ALBUM_USES, AlbumKey
from node.social.audiences import (
    EVERYONE,
    FOLLOWERS,
    NAMES,
    AudienceName,
    group_of,
    is_wider,
    without_group,
)
from node.social.keys import UserKey
from node.social.post_kinds import is_upload
from node.social.post_states import is_for_readers
from node.social.records import USERS, Post
from node.social.visibility import (
    ANY_MEMBER,
    GUESTS,
    find_post,
    hidden_between,
    is_closed,
    is_limited,
)
from storage.rows import Reader


class AlbumViewers(NamedTuple):
    """The photo's viewers in one album. An audience is that of the album's owner, with the contributors.
    `post`: those who also see the post. `unknown`: the author may not see the album, nor its other fields."""

    who: AudienceName | Literal["group", "post", "limited", "waiting", "nobody", "unknown"]
    id: int = 0
    title: str = ""
    owner_name: str = ""
    has_guests: bool = False
    is_held_back: bool = False  # from some viewers of the album, until the author agrees
    group_name: str = ""

    @property
    def is_shown(self) -> bool:
        return self.who not in ("waiting", "nobody")


def viewers_in_albums(rows: Reader, post_id: int, post: Post, now_ms: int) -> list[AlbumViewers]:
    """Return an entry for each album of the post, and one for all that its author may no longer see."""
    uses = {key.album: key.media for key, _ in ALBUM_USES.scan(rows, post_id)}
    entries = []
    for key, album in ALBUMS.get_many(rows, [AlbumKey(album_id) for album_id in uses]).items():
        media = uses[key.album]
        if WAITING_PHOTOS.has(rows, WaitingPhotoKey(key.album, media)):  # the post is then the owner's
            entries.append(AlbumViewers("waiting", key.album, album.title))
        elif not ALBUM_PHOTOS.has(rows, AlbumPhotoKey(key.album, media)):
            continue
        elif may_see(rows, album, post.author):
            entries.append(_viewers(rows, (key.album, album), post_id, post, media, now_ms))
        elif not hidden_between(rows, album.owner, post.author):
            entries.append(AlbumViewers("unknown"))
    return list(dict.fromkeys(entries))


def _viewers(rows: Reader, listed: Listed, post_id: int, post: Post, media: int, now_ms: int) -> AlbumViewers:
    album_id, album = listed
    owner, author = USERS.get(rows, UserKey(album.owner)), USERS.get(rows, UserKey(post.author))
    is_withheld = album.hidden or not is_for_readers(post)
    if not (owner and author) or is_withheld or hidden_between(rows, album.owner, post.author):
        return AlbumViewers("nobody", album_id, album.title)
    has_guests = any(
        find_album_link(rows, *listed, link, now_ms) and find_shown(rows, listed, media, GUESTS, link)
        for link, _ in album_links(rows, *listed)
    )
    entry = AlbumViewers("post", album_id, album.title, owner.display_name or owner.username, has_guests)
    if not is_upload(post):
        return entry
    present = reach_of(rows, album_id, album)
    audience = album.audience or (FOLLOWERS if is_closed(owner) else EVERYONE)
    if is_bound(*listed, post.author) and not find_post(rows, post_id, ANY_MEMBER):
        consent = consent_for(rows, album_id, album, media, post.author)
        given = _audience(consent.reach)
        # If the two only overlap, the one that the author chose is the limit.
        audience = given if is_wider(audience, given) else audience
        entry = entry._replace(is_held_back=is_narrower(rows, consent, album, present))
    if is_limited(author):
        return entry._replace(who="limited")
    if group_of(audience) and (group := find_group(rows, group_of(audience))):
        return entry._replace(who="group", group_name=group.name)
    return entry._replace(who=NAMES[without_group(audience)])


def _audience(reach: Reach) -> str:
    return reach.audience or (FOLLOWERS if reach.is_private else EVERYONE)

"""Tells where a photo is used and who sees it there, and compares such circles of people; pure."""

from collections.abc import Iterator
from functools import cache
from typing import Literal, NamedTuple

from node.features.album_access.consent_rows import Reach, consent_for, is_bound, is_narrower, reach_of
from node.features.album_access.rows import Album, stored_album
from node.features.library.reads import Photo
from node.social.audiences import EVERYONE, FOLLOWERS, ME, audience_of, group_of, is_wider, narrowest
from node.social.entry_photos import is_locked
from node.social.guest_links import links_to
from node.social.keys import UserKey
from node.social.post_kinds import is_album_only, is_upload
from node.social.post_states import is_draft
from node.social.records import USERS, Post, User
from node.social.visibility import is_closed, is_members_only, story_of
from storage.rows import Reader

UseKind = Literal["post", "draft", "story", "album", "contest"]


class Circle(NamedTuple):
    """People who see something."""

    owner: int
    audience: str = ME  # of the owner
    people: frozenset[int] = frozenset()  # an album's contributors
    has_guests: bool = False
    is_for_members: bool = False  # EVERYONE leaves out visitors

    def contains(self, other: Circle, author: int) -> bool:
        """Return whether the other circle has nobody else, apart from the photo's author."""
        if self.audience == EVERYONE and not self.is_for_members:
            return True
        if other.has_guests or (other.audience == EVERYONE and not other.is_for_members):
            return False
        if self.audience == EVERYONE:
            return True
        is_comparable = other.audience == ME or group_of(other.audience) or other.owner == self.owner
        known = {author, self.owner, *self.people}
        is_within = bool(is_comparable) and not is_wider(other.audience, self.audience)
        return is_within and {other.owner, *other.people} <= known


class Use(NamedTuple):
    kind: UseKind
    id: int  # of the post or the album
    post_id: int
    post: Post
    circle: Circle
    album: Album | None = None


class Uses:
    """Reads the uses of one member's photos. It is valid as long as `rows`."""

    def __init__(self, rows: Reader, user: int) -> None:
        self.rows, self.user = rows, user
        self.account = cache(lambda user: USERS.get(rows, UserKey(user)))
        self._album = cache(lambda album_id: stored_album(rows, album_id))
        self._reach = cache(lambda album_id, album: reach_of(rows, album_id, album))

    def of(self, photo: Photo) -> Iterator[Use]:
        for post_id, post in photo.posts.items():
            if is_upload(post) and not photo.albums and is_locked(self.rows, post_id):
                yield Use("contest", post_id, post_id, post, Circle(self.user))
            elif not is_album_only(post):
                kind: UseKind = "story" if story_of(post) else "draft" if is_draft(post) else "post"
                yield Use(kind, post_id, post_id, post, self.of_post(post_id, post))
        for album_id, post_id in photo.albums.items():
            if album := self._album(album_id):
                post = photo.posts[post_id]
                circle = self._in_album(photo, album_id, post) if not album.trashed else Circle(self.user)
                yield Use("album", album_id, post_id, post, circle, album)

    def is_seen_by(self, photo: Photo, circle: Circle, post_id: int = 0) -> bool:
        """Return whether all of the circle see the photo already, or in this post."""
        uses = (use for use in self.of(photo) if post_id in (0, use.post_id) and use.kind != "story")
        circles = (Circle(self.user), *(use.circle for use in uses if use.post.published))
        return any(own.contains(circle, self.user) for own in circles)

    def of_audience(self, audience: str) -> Circle:
        return self._circle(self.user, audience, is_private=_is_closed(self.account(self.user)))

    def of_post(self, post_id: int, post: Post) -> Circle:
        has_guests = bool(links_to(self.rows, post.author, post_id))
        return self.of_audience(audience_of(post))._replace(has_guests=has_guests)

    def of_album(self, album_id: int, album: Album) -> Circle:
        """Return those who see a photo that is added now, also through later links."""
        circle = self._of_reach(album, self._reach(album_id, album))
        return circle._replace(has_guests=circle.has_guests or album.is_for_guests)

    def _in_album(self, photo: Photo, album_id: int, post: Post) -> Circle:
        album = self._album(album_id)
        assert album is not None
        reach = self._reach(album_id, album)
        if not is_upload(post):
            own = self.of_audience(audience_of(post))
            if own.audience == EVERYONE:
                return self._of_reach(album, reach)
            is_comparable = album.owner == self.user and not group_of(album.audience)
            return own._replace(audience=narrowest(own.audience, album.audience)) if is_comparable else own
        if is_bound(album_id, album, photo.owner):
            consent = consent_for(self.rows, album_id, album, photo.id, photo.owner)
            reach = consent.reach if is_narrower(self.rows, consent, album, reach) else reach
        return self._of_reach(album, reach)

    def _of_reach(self, album: Album, reach: Reach) -> Circle:
        circle = self._circle(album.owner, reach.audience, is_private=reach.is_private)
        return circle._replace(people=frozenset(reach.contributors), has_guests=bool(reach.newest_link))

    def _circle(self, owner: int, audience: str, *, is_private: bool) -> Circle:
        account = self.account(owner)
        audience = audience or (FOLLOWERS if is_private else EVERYONE)
        return Circle(owner, audience, is_for_members=account is not None and is_members_only(account))


def _is_closed(account: User | None) -> bool:
    return account is None or is_closed(account)

"""Tells where a photo is used and who sees it there, and compares such circles of people; pure.

The circle of a use has everybody who sees the photo there, and may have more. To say that people see a photo
already, `Uses.is_seen_by` takes only those who certainly do. Both leave single readers' blocks aside.
"""

from collections.abc import Iterator
from functools import cache
from typing import Literal, NamedTuple

from node.features.album_access.consent_rows import (
    Consent,
    Reach,
    consent_for,
    is_bound,
    is_narrower,
    is_public,
    reach_of,
    was_for_members,
)
from node.features.album_access.reads import find_shown
from node.features.album_access.rows import Album, stored_album
from node.features.library.reads import Photo
from node.features.member_groups.custody_reads import is_outside
from node.social.audiences import EVERYONE, FOLLOWERS, ME, audience_of, group_of, is_wider, narrowest
from node.social.custody import former_owner_at
from node.social.entry_photos import is_locked
from node.social.guest_links import links_to
from node.social.keys import UserKey
from node.social.post_kinds import is_album_only, is_upload
from node.social.post_states import is_draft, is_for_readers
from node.social.records import USERS, Post, User
from node.social.visibility import is_closed, is_limited, is_members_only, story_of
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
        circles = (
            Circle(self.user),
            *(self._certain(photo, use) for use in uses if is_for_readers(use.post)),
        )
        return any(own.contains(circle, self.user) for own in circles)

    def reaches_further(self, photo: Photo, album_id: int) -> bool:
        """Return whether the texts of the album's upload may reach people who do not see it there. An album
        in the trash may be restored, and other photos of the upload may be anywhere."""
        post_id, anybody = photo.albums[album_id], Circle(self.user, EVERYONE)
        uses = {(use.kind, use.id): use for use in self.of(photo) if use.post_id == post_id}
        here = uses.pop(("album", album_id))
        others = [anybody if use.album and use.album.trashed else use.circle for use in uses.values()]
        others += [anybody] if len(here.post.media) > 1 else []
        return not all(self._certain(photo, here).contains(other, self.user) for other in others)

    def awaits_consent(self, photo: Photo, album_id: int) -> bool:
        """Return whether the album has viewers to whom the author has not agreed for this photo."""
        album = self._album(album_id)
        if album is None or not is_bound(album_id, album, photo.owner):
            return False
        consent = consent_for(self.rows, album_id, album, photo.id, photo.owner)
        return is_narrower(self.rows, consent, album, self._reach(album_id, album))

    def _certain(self, photo: Photo, use: Use) -> Circle:
        """Return people who all see the photo in this use."""
        rows, album, circle, alone = self.rows, use.album, use.circle, Circle(self.user)
        if album is None or album.trashed or not is_upload(use.post):
            return circle
        owner = self.account(album.owner)
        if (
            owner is None
            or owner.state != "active"
            or album.hidden
            or not find_shown(rows, (use.id, album), photo.id, self.user)
        ):
            return alone
        reach = self._reach(use.id, album)
        circle = self._of_reach(album, reach)
        if is_limited(owner):
            audience = ME if group_of(circle.audience) else narrowest(circle.audience, FOLLOWERS)
            circle = circle._replace(audience=audience)
        if not is_bound(use.id, album, photo.owner):
            return circle
        consent = consent_for(rows, use.id, album, photo.id, photo.owner)
        given = consent.reach
        if is_public(given):
            return circle._replace(
                is_for_members=circle.is_for_members or was_for_members(rows, album, consent.id)
            )
        people = circle.people & {*given.contributors}
        if group_of(given.audience):  # Even the owner sees it only as a member.
            audience = given.audience if circle.audience in (EVERYONE, given.audience) else ME
            is_inside = not is_outside(rows, given.audience, album.owner)
            return Circle(album.owner if is_inside else self.user, audience, people)
        if former_owner_at(album.custody, consent.id):
            return alone._replace(people=people)
        if given.is_private and is_narrower(rows, consent, album, reach):  # Later followers may be left out.
            return Circle(album.owner, ME, people)
        return Circle(album.owner, narrowest(given.audience or FOLLOWERS, circle.audience), people)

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
            if is_narrower(self.rows, consent, album, reach):
                if is_public(consent.reach):  # It was given while the owner was for members only.
                    return self._of_reach(album, reach)._replace(is_for_members=True)
                return self._of_consent(album, consent)
        return self._of_reach(album, reach)

    def _of_consent(self, album: Album, consent: Consent) -> Circle:
        circle, former = self._of_reach(album, consent.reach), former_owner_at(album.custody, consent.id)
        if former is None or group_of(circle.audience):
            return circle
        heirs = {former.successor} if former.has_shown(circle.audience, former.successor) else set()
        return circle._replace(owner=former.user, people=circle.people | heirs)

    def _of_reach(self, album: Album, reach: Reach) -> Circle:
        circle = self._circle(album.owner, reach.audience, is_private=reach.is_private)
        return circle._replace(people=frozenset(reach.contributors), has_guests=bool(reach.newest_link))

    def _circle(self, owner: int, audience: str, *, is_private: bool) -> Circle:
        account = self.account(owner)
        audience = audience or (FOLLOWERS if is_private else EVERYONE)
        return Circle(owner, audience, is_for_members=account is not None and is_members_only(account))


def _is_closed(account: User | None) -> bool:
    return account is None or is_closed(account)

"""Answers questions about a whole album: whose photos a viewer sees, and may download; pure.

A *photographer* is the author of a photo, or GUESTS for all photos that guests sent. Checking 5,000 photos
would be slow, so rights are decided per author where possible, and each search ends at its first match.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache
from typing import Final, Literal, NamedTuple

import msgspec
from msgspec.structs import replace

from cluster.row_cache.exactness import exactness
from node.features.album_access.reads import Listed, Shown, find_shown, has_full_size, is_listed
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    AlbumPhoto,
    AlbumPhotoKey,
    AlbumPhotoMore,
    stored_order,
)
from node.features.albums.reads import allows_download, downloader, is_downloadable
from node.features.media.rights_commands import may_download
from node.social.keys import PostKey
from node.social.post_kinds import is_upload
from node.social.records import POSTS, Post
from node.social.visibility import GUESTS, account_access, hidden_between, offers_originals
from storage.keys import after
from storage.rows import Reader

SAMPLE_PHOTOS: Final = 4  # of a photographer; the others are fetched from other nodes only if none matches
_NO_MORE: Final = AlbumPhotoMore()

Downloadable = Literal["none", "some", "all"]  # of the photos that the viewer sees


class Contribution(msgspec.Struct, frozen=True, gc=False):
    media: int
    post: int
    by: int
    # Its author has given it in all sizes, and for feeds and the search. Only uploads need that.
    is_full_size: bool
    is_listed: bool


Contributions = Mapping[int, Sequence[Contribution]]  # by photographer


def read_contributions(rows: Reader, album_id: int) -> Contributions:
    """This is the only pass of a page over all photos, so it handles their keys as bytes."""
    prefix, decode = AlbumPhotoKey.prefix(album_id), ALBUM_PHOTOS.codec.decode
    stored: Iterable[tuple[bytes, bytes]]
    if exactness.attempt:  # A scan of another node's rows takes a round for every few hundred.
        stored = rows.get_many([prefix + media.to_bytes(8) for media in stored_order(rows, album_id)]).items()
    else:
        stored = rows.scan(prefix, after(prefix))

    @cache
    def agreements(author: int) -> tuple[bool, bool]:
        bare = AlbumPhoto(0, author)
        return has_full_size(rows, album_id, bare), is_listed(rows, album_id, bare)

    contributions = defaultdict[int, list[Contribution]](list)
    for key, value in stored:
        photo = decode(key, value)
        more = photo.more or _NO_MORE
        contributions[photo.by if more.guest is None else GUESTS].append(
            Contribution(
                int.from_bytes(key[-8:]), photo.post, photo.by,
                more.is_full_size or agreements(photo.by)[0], more.is_listed or agreements(photo.by)[1],
            )
        )  # fmt: skip
    return dict(contributions)


def added_by(contributions: Contributions, user: int) -> list[Contribution]:
    """Return the user's photos, with those of guests that are stored as theirs."""
    return [photo for by in (user, GUESTS) for photo in contributions.get(by, ()) if photo.by == user]


class Survey(NamedTuple):
    """One viewer's access to the photos of an album. `link` is that of a guest."""

    rows: Reader
    listed: Listed
    contributions: Contributions
    viewer: int
    link: int

    def photographers(self) -> list[int]:
        """Return the photographers of whom the viewer sees a photo."""
        return [by for by, photos in self.contributions.items() if any(self._shown(by, photos))]

    def downloadable(self, photographers: Sequence[int]) -> Downloadable:
        if not any(map(self._offers_any, photographers)):
            return "none"
        return "some" if any(map(self._withholds_any, photographers)) else "all"

    def _offers_any(self, by: int) -> bool:
        is_candidate = None if self._allows_downloads(by) else offers_originals
        candidates = self._shown(by, self.contributions[by], is_candidate)
        return any(is_downloadable(self.rows, shown, self.viewer) for shown in candidates)

    def _withholds_any(self, by: int) -> bool:
        author, photos = self._author(by), self.contributions[by]
        doubtful = []
        if not self._allows_downloads(by):
            doubtful.append(self._shown(by, photos, lambda post: not offers_originals(post)))
        if author != self.viewer:
            doubtful.append(self._shown(by, [photo for photo in photos if not photo.is_full_size], is_upload))
        return any(not is_downloadable(self.rows, shown, self.viewer) for part in doubtful for shown in part)

    def _author(self, by: int) -> int:
        return self.listed[1].owner if by == GUESTS else by

    def _allows_downloads(self, by: int) -> bool:
        """Return whether the author allows the download of every post."""
        author = self._author(by)
        reader = downloader(self.viewer, author, self.listed[1].owner)
        shown = next(self._shown(by, self.contributions[by]), None)
        if shown is None:
            return may_download(self.rows, author, reader)
        # Without `more`, a post offers no original, so the author's settings alone decide.
        return allows_download(self.rows, shown, self.viewer, replace(shown.post, more=None))

    def _shown(
        self, by: int, photos: Sequence[Contribution], is_candidate: Callable[[Post], bool] | None = None
    ) -> Iterator[Shown]:
        """Yield those of the photos that the viewer sees, and whose posts pass the cheap test."""
        rows, author, guesses = self.rows, self._author(by), exactness.guesses
        is_hidden = not account_access(rows, author, self.viewer).account
        is_hidden |= hidden_between(rows, self.listed[1].owner, author)
        for number, photo in enumerate(photos):
            if number == SAMPLE_PHOTOS and (is_hidden or exactness.guesses > guesses):
                return
            if not is_candidate or ((post := POSTS.get(rows, PostKey(photo.post))) and is_candidate(post)):
                shown = find_shown(rows, self.listed, photo.media, self.viewer, self.link)
                if shown and shown.medium.variants:
                    yield shown

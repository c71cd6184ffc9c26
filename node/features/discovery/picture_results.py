"""The part of the search that the feature `picture_search`, which comes later, provides."""

from abc import ABC, abstractmethod
from typing import Literal, NamedTuple

import msgspec

from node.features.posts.views import MediaView, PostView
from node.runtime.caller import Caller


class PictureFilter(NamedTuple):
    """Limits a search to an album, to one person's photos, or to both. This is part of the peer protocol."""

    album_id: int | None = None
    user_id: int | None = None


class PictureView(msgspec.Struct, frozen=True):
    """A photo, or a video's poster, that the model takes for a match. It can be wrong."""

    media: MediaView
    post: PostView  # with all of its media that you see
    album_id: str | None  # the album that was searched, or one that shows this upload
    score: float  # the cosine of the two vectors


# off: the node has no model; unavailable: try again later
PictureOutcome = Literal["searched", "off", "unavailable"]


class PictureResults(msgspec.Struct, frozen=True):
    """The best match first."""

    picture_search: PictureOutcome
    pictures: tuple[PictureView, ...] = ()
    next_cursor: str | None = None


class PictureFinder(ABC):
    @abstractmethod
    async def described(
        self,
        caller: Caller,
        text: str,
        within: PictureFilter,
        *,
        is_loose: bool,
        cursor: str | None,
        limit: int,
    ) -> PictureResults:
        """Return the caller's page of the photos that show what the text describes. It may take seconds.
        Raises Refused `not_found` for a hidden album or person, and Problem rate_limited, invalid_cursor."""

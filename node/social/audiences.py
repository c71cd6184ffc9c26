"""The audiences of posts: who of the people who may see the posts of an account sees a certain one.

Each audience contains the next one. `visibility.py` decides who belongs to them.
"""

from typing import Final, Literal

import msgspec

from cluster.partition.commands import Refused
from node.social.keys import CommentAudienceKey
from node.social.records import Post
from storage.records import GrownCodec
from storage.rows import Table

EVERYONE: Final = ""
FOLLOWERS: Final = "followers"
CLOSE: Final = "close"  # the close friends of the author, who are followers
ME: Final = "me"
AUDIENCES: Final = (EVERYONE, FOLLOWERS, CLOSE, ME)

AudienceName = Literal["everyone", "followers", "close_friends", "me"]  # in the API
NAMES: Final[dict[str, AudienceName]] = {
    EVERYONE: "everyone", FOLLOWERS: "followers", CLOSE: "close_friends", ME: "me",
}  # fmt: skip
BY_NAME: Final = {name: audience for audience, name in NAMES.items()}


class InAlbum(msgspec.Struct, array_like=True, frozen=True):
    """The album in which somebody likes an upload, or comments on it. Only from level 11 on."""

    id: int
    audience: str  # one of the album's owner, at that time


class CommentAudience(msgspec.Struct, array_like=True, frozen=True):
    """The audience for which a comment was written."""

    audience: str  # one of the post's author
    writer: int  # the comment's author, who need not belong to it
    album: InAlbum | None = None  # its viewers see the comment, too


COMMENT_AUDIENCES: Final = Table(CommentAudienceKey, GrownCodec(CommentAudience))


def audience_of(post: Post) -> str:
    return post.more.audience if post.more else EVERYONE


def narrowest(*audiences: str) -> str:
    return max(audiences, key=AUDIENCES.index)


def restriction_name(audience: str) -> AudienceName | None:
    """Return the name for a field that is left out if the audience is everyone."""
    return NAMES[audience] if audience else None


def checked_audience(audience: str) -> str:
    """Raises Refused `invalid_field`."""
    if audience not in AUDIENCES:
        raise Refused("invalid_field", f"audience: want one of {', '.join(BY_NAME)}")
    return audience

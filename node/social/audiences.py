"""The audiences of posts: who of the people who may see the posts of an account sees a certain one.

Each audience contains the next one. `visibility.py` decides who belongs to them.

Albums and events can also be for a group. Such an audience neither contains another one nor is part of one,
apart from EVERYONE and ME. `member_groups/reads.py` decides who belongs to it.
"""

from typing import Final, Literal

import msgspec

from cluster.partition.commands import Refused
from node.social.keys import CommentAudienceKey
from node.social.records import Post
from storage.ids import ID_MAX
from storage.records import GrownCodec
from storage.rows import Table

EVERYONE: Final = ""
FOLLOWERS: Final = "followers"
CLOSE: Final = "close"  # the close friends of the author, who are followers
ME: Final = "me"
AUDIENCES: Final = (EVERYONE, FOLLOWERS, CLOSE, ME)
GROUP: Final = "group:"  # followed by the group's id. Only from level 12 on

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


def group_audience(group_id: int) -> str:
    return f"{GROUP}{group_id}"


def group_of(audience: str) -> int:
    """Return the id of the audience's group, or 0."""
    digits = audience[len(GROUP) :] if audience.startswith(GROUP) else ""
    is_number = digits.isascii() and digits.isdecimal() and len(digits) < 20 and digits[0] != "0"
    return int(digits) if is_number and int(digits) <= ID_MAX else 0


def without_group(audience: str) -> str:
    """Return the audience for clients that do not know groups."""
    return ME if group_of(audience) else audience


def narrowest(*audiences: str) -> str:
    """Return the widest audience that is a part of all these."""
    restricted = {*audiences} - {EVERYONE}
    if restricted <= {*AUDIENCES}:
        return max(audiences, key=AUDIENCES.index)
    return restricted.pop() if len(restricted) == 1 else ME


def is_wider(audience: str, than: str) -> bool:
    """Return whether the audience may have somebody whom the other one lacks."""
    return narrowest(audience, than) != audience


def restriction_name(audience: str) -> AudienceName | None:
    """Return the name for a field that is left out if the audience is everyone."""
    return NAMES[audience] if audience else None


def checked_audience(audience: str) -> str:
    """Raises Refused `invalid_field`."""
    if audience not in AUDIENCES:
        raise Refused("invalid_field", f"audience: want one of {', '.join(BY_NAME)}")
    return audience

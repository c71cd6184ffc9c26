"""The audiences of posts: who of the people who may see the posts of an account sees a certain one.

Each audience contains the next one. `visibility.py` decides who belongs to them.
"""

from typing import Final, Literal

from cluster.partition.commands import Refused
from node.social.records import Post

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


def audience_of(post: Post) -> str:
    return post.more.audience if post.more else EVERYONE


def checked_audience(audience: str) -> str:
    """Raises Refused `invalid_field`."""
    if audience not in AUDIENCES:
        raise Refused("invalid_field", f"audience: want one of {', '.join(BY_NAME)}")
    return audience

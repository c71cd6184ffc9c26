"""Who may see the photos that guests added to a post.

Links open a post as followers see it. So a photo was given either for everyone or for followers and guests,
and keeps that `reach` when the post or the account becomes public. A photo without one is imported, or from
below `Level.CONSENT`: it gets that of its post before the audience next changes.
"""

from typing import Final

from cluster.partition.apply import Apply
from node.features.accounts.opening_rows import last_opening
from node.social.audiences import audience_of
from node.social.feature_levels import Level
from node.social.guest_photos import GUEST_PHOTOS, GuestPhoto, GuestPhotoKey, photos_of
from node.social.keys import FollowerKey, UserKey
from node.social.media import replace
from node.social.records import FOLLOWERS, USERS, Post
from node.social.visibility import (
    ANY_MEMBER,
    GUESTS,
    STRANGERS,
)
from storage.rows import Reader

FOR_EVERYONE: Final = "everyone"
FOR_FOLLOWERS: Final = "followers"


def reach_of(rows: Reader, post: Post) -> str:
    """Return for whom a photo is given if it is added now."""
    author = USERS.get(rows, UserKey(post.author))
    return FOR_FOLLOWERS if audience_of(post) or author is None or author.private else FOR_EVERYONE


def is_given_for(rows: Reader, author: int, media: int, photo: GuestPhoto, viewer: int) -> bool:
    """Return whether the photo was added for this viewer of the author's post."""
    if photo.reach == FOR_EVERYONE or viewer in (author, GUESTS):
        return True
    is_opened = last_opening(rows, author) > media  # since then, anybody could become a follower
    if not photo.reach and not is_opened:
        return True
    edge = None if viewer in STRANGERS else FOLLOWERS.get(rows, FollowerKey(author, viewer))
    return edge is not None and (not is_opened or edge.version < media)


def keep_earlier_reach(apply: Apply, post_id: int, post: Post) -> None:
    """Call this with a post as it is before its audience changes."""
    for media, photo in photos_of(apply, post_id) if apply.level >= Level.CONSENT else ():
        if not photo.reach:
            is_open = is_given_for(apply, post.author, media, photo, ANY_MEMBER)
            reach = reach_of(apply, post) if is_open else FOR_FOLLOWERS
            GUEST_PHOTOS.put(apply, GuestPhotoKey(post_id, media), replace(photo, reach=reach))

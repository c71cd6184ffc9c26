"""Pictures of guests that a check has found on a list of forbidden ones. Pure reads.

Such a picture is stored for the member who made the guest link. But that member is not its author, and so can
neither see, use nor delete it until a moderator has released it.
"""

from cluster.partition.apply import Apply
from node.social.album_uses import guest_of
from node.social.checked_media import listed_category
from node.social.feature_levels import Level
from node.social.keys import PostKey
from node.social.post_states import why_hidden
from node.social.records import POSTS, Media, Post
from storage.rows import Reader


def is_held_upload(rows: Reader, post_id: int, post: Post) -> bool:
    """Return whether a guest sent this post to an album, and only moderators may see it."""
    if not why_hidden(post) or _is_earlier_command(rows):
        return False
    is_listed = any(listed_category(rows, entry.media) for entry in post.media)
    return is_listed and guest_of(rows, post_id) is not None


def is_held_medium(rows: Reader, media_id: int, medium: Media) -> bool:
    """Return whether a guest added this medium to a post or an album, and only moderators may see it."""
    if _is_earlier_command(rows) or not listed_category(rows, media_id):
        return False
    posts = POSTS.get_many(rows, [PostKey(post) for post in medium.posts])
    is_in_post = medium.more is not None and bool(medium.more.album)
    return is_in_post or any(is_held_upload(rows, key.post, post) for key, post in posts.items())


def _is_earlier_command(rows: Reader) -> bool:
    """Commands below level 12 treat the member as the author, and must keep their results."""
    return isinstance(rows, Apply) and rows.level < Level.VERSION_1_2

"""Files that are kept after their post, story or message was hidden, trashed or deleted. Pure reads.

Signed URLs that readers got before are still valid, so the rows decide whether such a file is served.
"""

from node.social import media
from node.social.blob_references import OF_HOLDS, PROVISIONAL, blob_partition, is_only_held
from node.social.conversation_rows import MESSAGES_SENT, MessageKey, find_reported
from node.social.custody import holder_of
from node.social.held_uploads import is_held_medium
from node.social.keys import CommentPostKey, PostKey
from node.social.post_states import is_deleted, is_trashed, why_hidden
from node.social.records import BLOB_REFERENCES, COMMENT_POSTS, POSTS, Media, Post
from node.social.visibility import story_of
from storage.rows import Reader


def is_withheld(rows: Reader, blob_hash: bytes, viewer: int, *, is_moderator: bool) -> bool:
    """Return whether a blob is kept only for others than the viewer: for legal holds, for moderators, or for
    the author of a hidden, trashed or retracted post."""
    if is_moderator:
        return is_only_held(rows, blob_hash)
    for key, reference in BLOB_REFERENCES.scan(rows, blob_partition(blob_hash), blob_hash):
        if reference.owner == OF_HOLDS:
            continue
        if key.media & PROVISIONAL:
            return False
        medium = media.get(rows, reference.owner, key.media)
        if medium is not None and is_held_medium(rows, key.media, medium):
            continue
        if medium is None or _is_shown(rows, medium, viewer, is_owner=viewer == reference.owner):
            return False
    return True


def _is_shown(rows: Reader, medium: Media, viewer: int, *, is_owner: bool) -> bool:
    if message_id := media.message_of(medium):
        reported = find_reported(rows, message_id)
        if reported is None:  # other photos are deleted with their message or comment
            of_comment = COMMENT_POSTS.get(rows, CommentPostKey(message_id))
            return is_owner or of_comment is None or not _is_in_trash(rows, of_comment.post)
        message = MESSAGES_SENT.get(rows, MessageKey(reported.conversation, message_id))
        return message is not None and not message.gone
    if media.album_of(medium) and not is_owner and _is_in_trash(rows, media.album_of(medium)):
        return False
    if medium.avatar or not medium.posts:
        return is_owner or medium.avatar or media.retraction_of(medium) is None
    for post_id in medium.posts:
        post = POSTS.get(rows, PostKey(post_id))
        if post is None or is_deleted(post) or is_evidence(post):
            continue
        # Visitors are viewer 0, which is also the holder of an account that is no custodian.
        is_for_viewer = not is_trashed(post) or 0 != viewer == holder_of(rows, post.author)
        if is_owner or (is_for_viewer and not why_hidden(post)):
            return True
    return False


def _is_in_trash(rows: Reader, post_id: int) -> bool:
    post = POSTS.get(rows, PostKey(post_id))
    return post is not None and is_trashed(post)


def is_evidence(post: Post) -> bool:
    """Return whether the post is a story that has ended, and is kept only for moderators."""
    story = story_of(post)
    return story is not None and story.is_evidence

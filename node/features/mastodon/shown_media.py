"""Finds the medium behind the URL of an attachment."""

from typing import NamedTuple

from node.features.mastodon.attachments import NO_POST
from node.features.messages.reads import locate_message, photos_of
from node.features.posts.reply_photos import comment_photos
from node.features.posts.viewing import find_photo
from node.http.withheld_files import is_withheld
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import media
from node.social.held_uploads import is_held_medium
from node.social.keys import CommentKey, CommentPostKey, UserKey
from node.social.records import COMMENT_POSTS, COMMENTS, USERS, PostMedia, ShownMore
from node.social.visibility import NOBODY, SERVERS, is_locked_out, shows_comment
from storage.ids import partition_of


class ShownMedium(NamedTuple):
    owner: int
    entry: PostMedia
    more: ShownMore
    is_public: bool


async def require_medium(node: Node, post_id: int, media_id: int, viewer: int) -> ShownMedium:
    """Return a processed medium that the reader may see now. `post_id` can also name a message or a
    comment. Raises Problem not_found."""
    shown = _find(node, post_id, media_id, viewer)
    if shown is None:  # another node may have made it a moment ago
        await node.database.require_current(*{partition_of(media_id), partition_of(post_id or media_id)})
        shown = _find(node, post_id, media_id, viewer)
    if shown is None:
        raise Problem("not_found")
    return shown


def _find(node: Node, post_id: int, media_id: int, viewer: int) -> ShownMedium | None:
    with node.database.read() as rows:
        if viewer not in (NOBODY, SERVERS):
            account = USERS.get(rows, UserKey(viewer))
            if account is None or account.state != "active" or is_locked_out(account):
                return None
        upload = media.get(rows, viewer, media_id) if post_id == NO_POST else None
        if upload is not None and is_held_medium(rows, media_id, upload):
            return None
        sent = upload.variants if upload is not None and media.message_of(upload) else ()
        if sent and is_withheld(rows, sent[0].webp, viewer, is_moderator=False):
            return None  # its message is deleted, and only moderators still see it
    if upload is not None and upload.variants:
        # Once it is in posts, they decide: moderators may have removed them.
        if upload.posts and not any(find_photo(node, post, media_id, viewer) for post in upload.posts):
            return None
        return ShownMedium(
            viewer, media.embedded(media_id, upload, upload.alt), media.shown_more(upload), False
        )
    photo = find_photo(node, post_id, media_id, viewer)
    if photo is None:
        return _in_comment(node, post_id, media_id, viewer) or _in_message(node, post_id, media_id, viewer)
    post, entry, is_public = photo
    more = post.more.media[post.media.index(entry)] if post.more and post.more.media else ShownMore()
    return ShownMedium(post.author, entry, more, is_public)


def _in_comment(node: Node, comment_id: int, media_id: int, viewer: int) -> ShownMedium | None:
    with node.database.read() as rows:
        of = COMMENT_POSTS.get(rows, CommentPostKey(comment_id))
        comment = COMMENTS.get(rows, CommentKey(of.post, comment_id)) if of else None
        if of is None or comment is None or not shows_comment(rows, of.post, comment_id, viewer):
            return None
        medium = comment_photos(rows, of.post, comment_id, comment.author).get(media_id)
    if medium is None:
        return None
    return ShownMedium(
        comment.author, media.embedded(media_id, medium, medium.alt), media.shown_more(medium), False
    )


def _in_message(node: Node, message_id: int, media_id: int, viewer: int) -> ShownMedium | None:
    with node.database.read() as rows:
        located = None if viewer in (NOBODY, SERVERS) else locate_message(rows, viewer, message_id)
        medium = photos_of(rows, message_id, located.message).get(media_id) if located else None
    if located is None or medium is None or not medium.variants:
        return None
    entry = media.embedded(media_id, medium, medium.alt)
    return ShownMedium(located.message.sender, entry, media.shown_more(medium), False)

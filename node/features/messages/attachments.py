"""Previews of posts and stories that are attached to messages, for those who may see the original."""

from collections.abc import Callable
from typing import Final

import msgspec

from cluster.clock import now_ms
from node.features.posts.views import Renderer
from node.features.stories.views import view_story
from node.runtime.node import ReadNode
from node.runtime.text_input import cut
from node.social.conversation_rows import POST, STORY, Attachment
from node.social.keys import UserKey
from node.social.people import ShortUser, short_users
from node.social.post_states import is_for_readers
from node.social.records import USERS
from node.social.visibility import find_post, find_story, has_signed_files
from storage.rows import Reader

TEXT_MAX: Final = 100  # characters of a caption


class AttachedView(msgspec.Struct, frozen=True):
    """An attached post or story. `user` is null if the reader may not see it, or if it does not exist any
    more."""

    kind: str  # "post" | "story"
    id: str
    user: ShortUser | None = None
    text: str = ""  # the beginning of the caption
    thumbnail_url: str | None = None


# Reads the preview for a viewer, or None. Each kind of attachment has one.
Preview = Callable[[ReadNode, Reader, int, int], AttachedView | None]


def preview_post(node: ReadNode, rows: Reader, viewer: int, post_id: int) -> AttachedView | None:
    post = find_post(rows, post_id, viewer)
    author = USERS.get(rows, UserKey(post.author)) if post else None
    if post is None or author is None:
        return None
    url = node.get(Renderer).thumbnail_url(
        post, viewer, has_signed_files(author) or not post.published, now_ms()
    )
    user = short_users(rows, [post.author], node.avatar_url)[post.author]
    return AttachedView(POST, str(post_id), user, cut(post.caption, TEXT_MAX), url)


def preview_story(node: ReadNode, rows: Reader, viewer: int, story_id: int) -> AttachedView | None:
    now = now_ms()
    story = find_story(rows, story_id, viewer, now)
    if not is_for_readers(story):
        return None
    view = view_story(node, rows, story_id, story, viewer, now)
    url = view.media.urls.thumbnail.jpeg if view.media.urls else None
    return AttachedView(STORY, view.id, view.user, cut(view.caption, TEXT_MAX), url)


PREVIEWS: Final[dict[str, Preview]] = {POST: preview_post, STORY: preview_story}


def view_attachment(node: ReadNode, rows: Reader, viewer: int, attached: Attachment) -> AttachedView:
    preview = PREVIEWS.get(attached.kind)
    view = preview(node, rows, viewer, attached.id) if preview else None
    return view or AttachedView(attached.kind, str(attached.id))

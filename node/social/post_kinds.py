"""Tells the kinds of posts apart. The kind is derived, so that it holds for the rows of every version.

All three kinds are `Post` rows, with likes, comments and moderation. They differ in what shows them: a *post*
has its own audience, an *upload* is shown by albums, and an *entry* is an upload that a contest has locked
(`entry_photos.py`).
"""

from typing import Final, Literal

from node.social.audiences import ME, audience_of
from node.social.entry_photos import is_locked
from node.social.records import Post
from storage.rows import Reader

PostKind = Literal["post", "upload", "entry"]

UPLOAD_MARK: Final = b"album\0"  # begins `PostMore.imported` of uploads and entries


def kind_of(rows: Reader, post_id: int, post: Post) -> PostKind:
    """Return the kind, from rows of the post's partition. A released entry is an upload."""
    if is_locked(rows, post_id):
        return "entry"
    return "upload" if is_upload(post) else "post"


def is_upload(post: Post) -> bool:
    """Return whether the kind is "upload" or "entry". This needs no further row, so lists use it."""
    return post.more is not None and post.more.imported.startswith(UPLOAD_MARK)


def is_album_only(post: Post) -> bool:
    """Return whether the post is an upload or an entry, and has no audience of its own."""
    return is_upload(post) and audience_of(post) == ME

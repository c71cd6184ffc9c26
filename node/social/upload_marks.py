"""Recognises a file that is sent again.

Every upload has a *mark* (`PostMore.imported`). That of a file's first upload is made of its hash. Those for
further albums begin like it, and all others are random. A mark leads to a post, whose photos may have changed
since; only the medium counts.
"""

from collections.abc import Iterable
from itertools import takewhile
from typing import Final, NamedTuple

from blake3 import blake3
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.social.keys import ImportKey, MediaKey, PostKey
from node.social.post_kinds import UPLOAD_MARK, is_upload
from node.social.post_states import is_deleted, is_gone, is_trashed
from node.social.records import IMPORTS, MEDIA, POSTS, Post, PostOf
from storage.rows import Reader

MARK_BYTES: Final = 16
SHARED_BYTES: Final = 12  # with which the marks of a file's uploads begin


class EarlierUpload(NamedTuple):
    post_id: int
    post: Post
    media: int  # 0: the post no longer has the file


def upload_mark(blob: bytes, guests_of: int = 0) -> bytes:
    """The guests of each album have marks of their own, so that their files never match other uploads."""
    if guests_of:
        blob = blake3(guests_of.to_bytes(8, "big") + blob).digest()
    return (UPLOAD_MARK + blob)[:MARK_BYTES]


def further_mark(apply: Apply, user: int, blob: bytes) -> bytes:
    """Return a free mark by which `uploads_with` finds another upload of a file."""
    while True:
        mark = upload_mark(blob)[:SHARED_BYTES] + apply.random(MARK_BYTES - SHARED_BYTES)
        if not IMPORTS.has(apply, ImportKey(user, mark)):
            return mark


def uploads_with(rows: Reader, user: int, blob: bytes) -> list[Post]:
    """Return the user's uploads of this file alone, in whichever order an import has made them."""
    start = upload_mark(blob)[:SHARED_BYTES]
    near = IMPORTS.scan(rows, user, beyond=ImportKey(user, start.ljust(MARK_BYTES, b"\0")))
    ids = [row.post for _, row in takewhile(lambda entry: entry[0].mark.startswith(start), near)]
    posts = POSTS.get_many(rows, map(PostKey, ids)).values()
    return [post for post in posts if not is_gone(post) and [each.original for each in post.media] == [blob]]


def marked_medium(post: Post, guests_of: int = 0) -> int:
    """Return the medium with the file of which the upload's mark is made, or 0."""
    mark = post.more.imported if post.more else b""
    return next((entry.media for entry in post.media if upload_mark(entry.original, guests_of) == mark), 0)


def find_upload(rows: Reader, user: int, blobs: Iterable[bytes], guests_of: int = 0) -> EarlierUpload | None:
    """Return the user's upload of a file with one of these names. It is one in the trash only if the photo
    has no other."""
    for blob in blobs:
        known = IMPORTS.get(rows, ImportKey(user, upload_mark(blob, guests_of)))
        if known and (post := POSTS.get(rows, PostKey(known.post))) and not is_deleted(post):
            first = EarlierUpload(known.post, post, marked_medium(post, guests_of))
            others = _uploads_of(rows, user, first.media) if is_trashed(post) and not guests_of else []
            return next((other for other in others if not is_gone(other.post)), first)
    return None


def _uploads_of(rows: Reader, user: int, media_id: int) -> list[EarlierUpload]:
    medium = MEDIA.get(rows, MediaKey(user, media_id)) if media_id else None
    posts = POSTS.get_many(rows, [PostKey(post_id) for post_id in (medium.posts if medium else ())])
    return [
        EarlierUpload(key.post, post, media_id)
        for key, post in posts.items()
        if is_upload(post) and len(post.media) == 1 and not is_deleted(post)
    ]


def other_uploads(rows: Reader, post_id: int) -> dict[int, Post]:
    """Return the further uploads of an upload's photos, also those in the trash."""
    post = POSTS.get(rows, PostKey(post_id))
    if post is None or not is_upload(post):
        return {}
    uploads = (upload for entry in post.media for upload in _uploads_of(rows, post.author, entry.media))
    return {upload.post_id: upload.post for upload in uploads if upload.post_id != post_id}


def pass_mark_on(apply: Apply, deleted: Post) -> None:
    """Give the mark of a deleted upload's file to another upload of that photo."""
    for heir_id, heir, _ in _uploads_of(apply, deleted.author, marked_medium(deleted))[:1]:
        assert heir.more is not None and deleted.more is not None
        IMPORTS.delete(apply, ImportKey(heir.author, heir.more.imported))
        IMPORTS.put(apply, ImportKey(heir.author, deleted.more.imported), PostOf(heir_id))
        more = replace(heir.more, imported=deleted.more.imported)
        POSTS.put(apply, PostKey(heir_id), replace(heir, more=more))

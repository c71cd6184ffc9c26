"""Checks and notes likes and comments in albums, in the partition of the upload."""

from typing import Final

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.album_access.reads import in_albums, may_be_shown
from node.features.album_access.rows import ALBUMS
from node.social import reaction_spans
from node.social.album_uses import ALBUM_USES, AlbumKey
from node.social.audiences import COMMENT_AUDIENCES, InAlbum
from node.social.feature_levels import Level
from node.social.keys import USER_ROWS, CommentAudienceKey, CommentKey, PostKey
from node.social.mentions import PEOPLE_TAGS, PeopleTagsKey
from node.social.post_kinds import is_upload
from node.social.records import COMMENTS, POSTS, Comment, Post
from node.social.visibility import addressed_comment
from storage.ids import partition_of
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

NOTICED_MAX: Final = 200  # uploads of one author; their row stays below 2 KB


class NoticedUploadsKey(Key, kind=0x33, family=USER_ROWS):
    """The uploads that were last liked or commented on, until the partition keeps `reaction_spans.py`."""

    author: Id


NOTICED_UPLOADS: Final = Table(NoticedUploadsKey, Codec(tuple[int, ...]))  # the latest first


def require_upload(apply: Apply, post_id: int, user: int, album: InAlbum) -> Post:
    """Return an upload that the user sees in the album. If the album is in another partition, or was handed
    over, only the proposer could check its audience. Raises Refused `not_found`."""
    post = POSTS.get(apply, PostKey(post_id))
    if partition_of(album.id) == apply.partition and not _has_custody(apply, album.id):
        is_there = any(in_albums(apply, post_id, user, album.id))
    else:
        is_there = any(ALBUM_USES.scan(apply, post_id, album.id))
    if post is None or not (is_there and may_be_shown(apply, post, user)):
        raise Refused("not_found", f"there is no post {post_id}")
    return post


def _has_custody(rows: Reader, album_id: int) -> bool:
    album = ALBUMS.get(rows, AlbumKey(album_id))
    return album is not None and album.custody is not None


def owns_album(rows: Reader, user: int, album_id: int) -> bool:
    album = ALBUMS.get(rows, AlbumKey(album_id))
    return album is not None and album.owner == user


def may_own_album(apply: Apply, user: int, album_id: int, *, is_taken_over: bool) -> bool:
    """If the album is in another partition, only the proposer could check the owner. Unless it was taken
    over, that is the user's partition."""
    if partition_of(album_id) == apply.partition:
        return owns_album(apply, user, album_id)
    return is_taken_over or partition_of(user) == partition_of(album_id)


def album_of_comment(rows: Reader, post_id: int, comment_id: int) -> InAlbum | None:
    kept = COMMENT_AUDIENCES.get(rows, CommentAudienceKey(post_id, comment_id))
    return kept.album if kept else None


def comment_for(
    rows: Reader, post_id: int, comment_id: int, user: int, album: InAlbum | None
) -> Comment | None:
    """Return a comment if it was written in this album; without an album, if it was written for the user."""
    if album is None:
        return addressed_comment(rows, post_id, comment_id, user)
    written = album_of_comment(rows, post_id, comment_id)
    return COMMENTS.get(rows, CommentKey(post_id, comment_id)) if written and written.id == album.id else None


def has_reactions(rows: Reader, post_id: int, post: Post) -> bool:
    """Return whether an upload has likes, comments or tags of people, which cannot follow a copy."""
    people = PEOPLE_TAGS.get(rows, PeopleTagsKey(post_id))
    return bool(post.likes or post.comments or (people and people.tags))


def note_reaction(apply: Apply, post_id: int, post: Post, reaction_id: int) -> None:
    if reaction_spans.note_in_span(apply, post_id, post, reaction_id):
        return
    if is_upload(post) and apply.level >= Level.VERSION_1_1:
        key = NoticedUploadsKey(post.author)
        posts = dict.fromkeys((post_id, *(NOTICED_UPLOADS.get(apply, key) or ())))
        NOTICED_UPLOADS.put(apply, key, tuple(posts)[:NOTICED_MAX])


def forget_reactions(apply: Apply, post_id: int, author: int) -> None:
    reaction_spans.forget_post(apply, post_id, author)
    key = NoticedUploadsKey(author)
    posts = NOTICED_UPLOADS.get(apply, key) or ()
    if posts == (post_id,):
        NOTICED_UPLOADS.delete(apply, key)
    elif post_id in posts:
        NOTICED_UPLOADS.put(apply, key, tuple(other for other in posts if other != post_id))


def noticed_uploads(rows: Reader, author: int) -> list[int]:
    return list(NOTICED_UPLOADS.get(rows, NoticedUploadsKey(author)) or ())

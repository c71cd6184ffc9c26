"""Copies a member's photo for an entry, and has the files of an entry's photo made."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final, NamedTuple

from msgspec.structs import replace

from node.features.albums.commands import ForEntry
from node.features.albums.upload_actions import Upload
from node.features.albums.upload_types import VIDEO_REFUSALS
from node.features.contests.rows import ContestTerms
from node.features.library.reads import require_reusable
from node.features.media.derived_files import DerivedFiles
from node.features.media.derived_queue import Photo
from node.features.reuse.actions import staged_original
from node.images.variant_specs import contest_file_name
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import media as media_rows
from node.social.post_states import why_hidden
from node.social.records import Media, Post
from node.social.visibility import require_own_post
from storage.rows import Reader

NO_VIDEOS: Final = "contests_entry_video"
THUMBNAIL_EDGE: Final = 480  # pixels


class OwnPhoto(NamedTuple):
    post: int  # 0: any photo of the library
    media: int  # 0: the first of the post


def file_name(terms: ContestTerms, *, thumbnail: bool) -> str:
    if thumbnail:
        return contest_file_name(THUMBNAIL_EDGE, THUMBNAIL_EDGE)
    return contest_file_name(terms.width, terms.height)


def request_files(node: Node, terms: ContestTerms, photo: Photo) -> bool:
    """Have both files made from one decoding. Returns False if that failed a moment ago."""
    names = (file_name(terms, thumbnail=thumbnail) for thumbnail in (False, True))
    return all(node.get(DerivedFiles).request(photo, name) for name in names)


def _require_source(
    rows: Reader, user: int, post_id: int, media_id: int
) -> tuple[int, Media, dict[int, Post]]:
    if post_id:
        posts = {post_id: require_own_post(rows, post_id, user)}
        media_id = next((shown.media for shown in posts[post_id].media if media_id in (0, shown.media)), 0)
        if (medium := media_rows.get(rows, user, media_id)) is None:
            raise Problem("invalid_field", "media_id: want a photo of this post")
    else:
        medium, posts = require_reusable(rows, user, media_id)
    if not media_rows.is_photo(medium):
        raise Problem("unsupported_media", VIDEO_REFUSALS[NO_VIDEOS])
    if medium.state != media_rows.READY or any(map(why_hidden, posts.values())):
        raise Problem("conflict", "this post is not processed yet, or moderators withhold it")
    return media_id, medium, posts


@asynccontextmanager
async def staged_copy(caller: Caller, photo: OwnPhoto) -> AsyncIterator[tuple[int, Upload]]:
    """Yield the id of the caller's medium, and its original as an upload. Raises Refused, Problem."""
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        media_id, medium, posts = _require_source(rows, caller.user, *photo)
    edit = media_rows.edit_of(medium)
    is_covered = any(post.more and post.more.sensitive for post in posts.values())
    async with staged_original(caller, medium, next(iter(posts))) as file:
        yield media_id, Upload(file, entry=ForEntry(edit and replace(edit, credits=False), is_covered))

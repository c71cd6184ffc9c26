"""Copies the photo of a member's post for an entry, and has the files of an entry's photo made."""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from typing import Final, NamedTuple

import trio
from msgspec.structs import replace

from node.blobs.opening import open_blob
from node.blobs.receiver import UploadReceiver
from node.blobs.worker_files import COPY_BYTES
from node.features.albums.commands import ForEntry
from node.features.albums.upload_actions import Upload
from node.features.albums.upload_types import VIDEO_REFUSALS
from node.features.contests.rows import ContestTerms
from node.features.media.derived_files import DerivedFiles
from node.features.media.derived_queue import Photo
from node.images.variant_specs import contest_file_name
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import blob_references
from node.social import media as media_rows
from node.social.post_states import why_hidden
from node.social.records import Media, Post
from node.social.visibility import require_own_post
from storage.rows import Reader

NO_VIDEOS: Final = "contests_entry_video"
THUMBNAIL_EDGE: Final = 480  # pixels


class PostPhoto(NamedTuple):
    post: int
    media: int  # 0: the first


def file_name(terms: ContestTerms, *, thumbnail: bool) -> str:
    if thumbnail:
        return contest_file_name(THUMBNAIL_EDGE, THUMBNAIL_EDGE)
    return contest_file_name(terms.width, terms.height)


def request_files(node: Node, terms: ContestTerms, photo: Photo) -> bool:
    """Have both files made from one decoding. Returns False if that failed a moment ago."""
    names = (file_name(terms, thumbnail=thumbnail) for thumbnail in (False, True))
    return all(node.get(DerivedFiles).request(photo, name) for name in names)


def _require_source(rows: Reader, user: int, post_id: int, media_id: int) -> tuple[Post, Media]:
    post = require_own_post(rows, post_id, user)
    chosen = [shown.media for shown in post.media if media_id in (0, shown.media)]
    medium = media_rows.get(rows, user, chosen[0]) if chosen else None
    if medium is None:
        raise Problem("invalid_field", "media_id: want a photo of this post")
    if not media_rows.is_photo(medium):
        raise Problem("unsupported_media", VIDEO_REFUSALS[NO_VIDEOS])
    if medium.state != media_rows.READY or why_hidden(post):
        raise Problem("conflict", "this post is not processed yet, or moderators withhold it")
    return post, medium


@asynccontextmanager
async def copy_of_post(caller: Caller, photo: PostPhoto) -> AsyncIterator[Upload]:
    """Stage the original of the caller's photo as if it were uploaded again. Raises Refused, Problem."""
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        post, medium = _require_source(rows, caller.user, *photo)
    edit = media_rows.edit_of(medium)
    entry = ForEntry(edit and replace(edit, credits=False), bool(post.more and post.more.sensitive))
    file = await caller.node.get(UploadReceiver).receive(_chunks(caller, medium, photo.post), medium.size)
    try:
        yield Upload(file, entry=entry)
    finally:
        file.staged.abandon()


async def _chunks(caller: Caller, medium: Media, post_id: int) -> AsyncIterator[bytes]:
    node = caller.node
    await node.database.require_current(blob_references.blob_partition(medium.original))
    with node.database.read() as rows:
        blob = blob_references.served(rows, medium.original)
        listed = blob_references.part_list(rows, medium.original, blob) if blob else None
    for digest in [part.hash for part in listed.parts] if listed else [medium.original]:
        with closing(await open_blob(node, digest, lambda: caller.user, post_id)) as file:
            start = 0
            while chunk := await trio.to_thread.run_sync(os.pread, file.fileno(), COPY_BYTES, start):
                start += len(chunk)
                yield chunk

"""Finds the files of a video for its viewer, and reads their indexes."""

import os
from collections.abc import Iterator
from functools import partial
from typing import Final

import trio

from cluster.clock import now_ms
from node.blobs.opening import open_blob
from node.features.album_access.reads import find_for_guests, find_open_post
from node.features.video.fragments import (
    HEAD_BYTES,
    FragmentedFile,
    Index,
    InvalidFragments,
    read_index,
    scan,
)
from node.features.video.index_cache import IndexCache
from node.features.video.playlists import PLAYLISTS
from node.http.media_files import MODERATORS, ViewQuery, viewer_of
from node.http.part_files import SpansBody
from node.http.request import Request
from node.http.sendfile import FilePart
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import blob_references
from node.social.keys import PostKey, UserKey
from node.social.post_states import is_deleted
from node.social.records import POSTS, USERS, Post, Video
from node.social.visibility import GUESTS, find_story, is_public
from storage.part_list import Part, PartList, Span
from storage.rows import Reader

CHANGING: Final = "private, no-cache"  # sizes are added while a video is encoded


def find_video(
    node: Node, request: Request, query: ViewQuery, post_id: int, media_id: int
) -> tuple[Video, int | None]:
    """Return the video, and for whom the URLs of its files must be signed. The viewer is named by the
    signature, or signed in, and must see the post now. Raises Problem not_found."""
    viewer = viewer_of(node, request, query, PLAYLISTS.format(post=post_id, media=media_id))
    with node.database.read() as rows:
        post = _find_post(rows, post_id, media_id, viewer)
        author = USERS.get(rows, UserKey(post.author))
    for entry, more in zip(post.media, post.more.media if post.more else (), strict=False):
        if entry.media == media_id and more.video is not None and (more.video.renditions or more.video.early):
            is_hidden = author is None or not is_public(post, author) or viewer == MODERATORS
            return more.video, viewer if is_hidden else None
    raise Problem("not_found")


def _find_post(rows: Reader, post_id: int, media_id: int, viewer: int) -> Post:
    """Raises Problem not_found."""
    if viewer == MODERATORS:
        post = POSTS.get(rows, PostKey(post_id))
    else:
        post = find_open_post(rows, post_id, viewer) or find_story(rows, post_id, viewer, now_ms())
    if post is None and viewer == GUESTS:
        post = find_for_guests(rows, post_id, media_id, now_ms())
    if post is None or is_deleted(post):
        raise Problem("not_found")
    return post


def parts_of_file(node: Node, digest: bytes) -> PartList:
    """Raises Problem not_found."""
    with node.database.read() as rows:
        blob = blob_references.served(rows, digest)
        parts = blob_references.part_list(rows, digest, blob) if blob else None
    if blob is None:
        raise Problem("not_found")
    return parts or PartList([Part(digest, blob.size)])


async def read_file_index(node: Node, digest: bytes) -> Index:
    """Return the index of a finished file. Raises Problem unavailable, not_found."""
    if (known := node.get(IndexCache).get(digest)) is not None:
        return known
    file = await open_blob(node, parts_of_file(node, digest).parts[0].hash)
    try:
        head = await trio.to_thread.run_sync(os.pread, file.fileno(), HEAD_BYTES, 0)
        index = read_index(head)
    except InvalidFragments:
        raise Problem("not_found") from None
    finally:
        file.close()
    node.get(IndexCache).add(digest, index)
    return index


async def scan_piece(node: Node, digest: bytes) -> FragmentedFile:
    """Return the structure of a piece, as a worker wrote it. Raises Problem unavailable, not_found."""
    size = parts_of_file(node, digest).size
    file = await open_blob(node, digest)
    try:
        read = partial(_read, file.fileno())
        return await trio.to_thread.run_sync(scan, read, size)
    except InvalidFragments:
        raise Problem("not_found") from None
    finally:
        file.close()


def _read(file: int, offset: int, size: int) -> bytes:
    return os.pread(file, size, offset)


async def span_body(node: Node, digest: bytes, start: int, length: int) -> SpansBody:
    """These bytes of a file as the body of a response. Raises Problem unavailable, not_found."""
    open_part = partial(open_blob, node)
    spans: Iterator[Span] = parts_of_file(node, digest).spans(start, length)
    first = next(spans)
    return SpansBody(FilePart(await open_part(first.hash), first.start, first.length), spans, open_part)

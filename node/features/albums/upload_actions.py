"""Uploads to albums, in two steps: `store_upload` makes a post of a file, and `add_upload` puts it into an
album. Each action raises Problem or Refused."""

import re
import unicodedata
from typing import Final, NamedTuple

from node.blobs.receiver import Received, UploadReceiver
from node.features.album_access.rows import AlbumPhotoMore
from node.features.albums.actions import check_texts, send_photos
from node.features.albums.commands import AddAlbumPhotos, CreateAlbumPost
from node.features.albums.upload_commands import AddAlbumUpload, CreateCaptionedAlbumPost
from node.features.media.actions import wait_for_variants
from node.features.posts.actions import delete_post, mentioned
from node.images.probe import sniff_video
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.remote_lookup import resolve_mentions
from node.social import newcomers
from node.social.feature_levels import Level
from node.social.hashtags import hashtags
from node.social.keys import PostKey
from node.social.media import FAILED
from node.social.records import POSTS

NAME_MAX: Final = 120  # characters of a file's name that are kept


class Upload(NamedTuple):
    """A file that has arrived. Whoever received it abandons it afterwards, whatever the outcome."""

    file: Received
    name: str = ""
    alt: str = ""
    caption: str = ""
    batch: str = ""  # as in `AlbumPhotoMore`
    rank: int = 0


class UploadPost(NamedTuple):
    post: int
    media: int
    is_new: bool  # False: the caller has uploaded this file before


async def upload_photo(caller: Caller, album_id: int, upload: Upload) -> int:
    """Add a file to an album, after `require_room`, and return its medium."""
    stored = await store_upload(caller, upload)
    await add_upload(caller, album_id, stored, upload)
    return stored.media


async def store_upload(caller: Caller, upload: Upload) -> UploadPost:
    """Make a post of the caller for a file, unless there is one, and wait until it is processed."""
    stored = await _create_post(caller, upload, _photo_type(upload.file))
    await wait_for_variants(caller.node, stored.media)
    await caller.node.database.require_visible(caller.home)
    with caller.node.database.read() as rows:
        post = POSTS.get(rows, PostKey(stored.post))
    if post is not None and post.status == FAILED:
        await delete_post(caller, stored.post)
        raise Problem("invalid_media", post.failure)
    return stored


async def add_upload(caller: Caller, album_id: int, stored: UploadPost, upload: Upload) -> None:
    """Put the post of an upload into an album. Below level 11 it goes to the end, without its name."""
    if caller.node.database.level < Level.PHOTO_APPROVALS:
        await send_photos(caller, AddAlbumPhotos(caller.user, album_id, ((stored.post, stored.media),)))
        return
    more = AlbumPhotoMore(clean_name(upload.name), True, upload.batch, upload.rank)
    await send_photos(caller, AddAlbumUpload(caller.user, album_id, stored.post, stored.media, more))


def clean_name(name: str) -> str:
    """Return a file's name without folders and invisible characters."""
    name = unicodedata.normalize("NFC", re.split(r"[/\\]", name)[-1])
    return "".join(filter(str.isprintable, " ".join(name.split())))[:NAME_MAX].strip()


def _photo_type(file: Received) -> str:
    if not file.size:
        raise Problem("invalid_field", "photo: the file is empty")
    if file.type is None:
        video = "this is a video, and albums take only photos"
        raise Problem("unsupported_media", video if sniff_video(file.head) else file.refusal)
    return file.type.mime


async def _create_post(caller: Caller, upload: Upload, mime: str) -> UploadPost:
    node, receiver, caption = caller.node, caller.node.get(UploadReceiver), upload.caption
    if caption:
        node.database.require_level(Level.PHOTO_APPROVALS)
    await check_texts(caller, newcomers.POSTS, upload.alt, caption)
    await resolve_mentions(caller, caption)
    blob = await receiver.store(upload.file, caller.user)
    fields = caller.user, blob.hash, mime, blob.size, blob.media, upload.alt
    command = CreateAlbumPost(*fields)
    if caption:
        command = CreateCaptionedAlbumPost(*fields, caption, hashtags(caption), mentioned(node, caption))
    limited = receiver.quota.limited(caller.user, command)
    post, media = await caller.do(caller.home, limited, tuple[int, int], step=CreateAlbumPost.__name__)
    return UploadPost(post, media, is_new=True)

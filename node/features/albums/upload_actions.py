"""Uploads to albums, in two steps: `store_upload` makes a post of a file, and `library/album_actions.py` puts
it into an album. That of a guest takes only the first, on behalf of the owner. Each action raises Problem or
Refused.
"""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from itertools import islice
from typing import Final, NamedTuple

import trio
from blake3 import blake3
from msgspec.structs import replace

from cluster.clock import now_ms, now_s
from cluster.partition.commands import Refused
from node.blobs.receiver import Received, UploadReceiver
from node.features.album_access.rows import AlbumPhotoMore
from node.features.albums.actions import allowed_details
from node.features.albums.commands import CreateAlbumPost, ForEntry, is_repeatable
from node.features.albums.upload_commands import (
    AddGuestUpload,
    CreateCaptionedAlbumPost,
    CreateEntryPost,
    require_room_for_guest,
)
from node.features.albums.upload_turns import UploadTurns, busy
from node.features.media.actions import clean_name, name_medium, wait_for_variants
from node.features.posts.actions import delete_post, mentioned
from node.features.posts.text_actions import publish_with_upload, wants_file_texts
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.remote_lookup import resolve_mentions
from node.social.album_uses import ALBUM_USES, guest_of
from node.social.feature_levels import Level
from node.social.hashtags import hashtags
from node.social.keys import PostKey
from node.social.media import FAILED, WITHHELD
from node.social.post_kinds import is_upload
from node.social.post_states import is_gone
from node.social.publication import PROCESSING
from node.social.records import POSTS, UNFINISHED, Post
from node.social.upload_marks import find_upload
from storage.part_list import list_name
from storage.staged_parts import StagedParts

WAIT_FACTOR: Final = 20  # times `media.photo_wait_s`: only a response can name the cause of a failure
WAIT_S_MAX: Final = 30.0  # proxies and our scripts give up after a minute
BACKLOG_MAX: Final = 8  # unprocessed uploads of an account, besides those that have a turn
UNFINISHED_READ_MAX: Final = 200  # posts among which they are counted
CANCELLED_S: Final = 5.0  # to add the file of a request that was cancelled; a stopping node waits for it
GUEST_KEY_LENGTH: Final = 32
FAILURES: Final = "failed_album_uploads"  # a rate limit


class GuestSender(NamedTuple):
    """A guest who uploads. Turns are those of the link, and rate limits those of the address."""

    album: int
    link: int
    address_key: str

    def hash_of(self, guest_key: str) -> bytes:
        """Return `AlbumPhotoMore.sender`. Raises Problem for a key that others could guess."""
        if len(guest_key) != GUEST_KEY_LENGTH:
            raise Problem("invalid_field", f"guest_key: want {GUEST_KEY_LENGTH} random characters")
        return blake3(f"{self.link} {guest_key}".encode()).digest(16)


class Upload(NamedTuple):
    """A result of `receive_file`. The caller abandons it afterwards, also after an error."""

    file: Received
    name: str = ""
    alt: str = ""
    caption: str = ""
    batch: str = ""  # as in `AlbumPhotoMore`
    rank: int = 0
    guest_name: str = ""
    guest_key: str = ""  # a secret with which the guest can send the name later
    entry: ForEntry | None = None
    file_texts: bool | None = None  # publish the file's caption and keywords; None: the caller's default
    for_guests: bool = False  # the caller acknowledges that the album is shared with guests


class UploadPost(NamedTuple):
    post: int
    media: int
    is_new: bool  # False: the caller has uploaded this file before
    is_processing: bool = False


def limit_key(caller: Caller, guest: GuestSender | None) -> str:
    return guest.address_key if guest else f"user:{caller.user}"


@contextmanager
def admitted(caller: Caller, guest: GuestSender | None = None) -> Iterator[None]:
    """Enter this before a file is read, and leave it after `store_upload`. Raises Problem `rate_limited`."""
    caller.node.limits.check(FAILURES, [limit_key(caller, guest)], now_s())
    with caller.node.get(UploadTurns).request(guest.link if guest else caller.user):
        yield


async def store_and_use(caller: Caller, upload: Upload, use: Callable[[UploadPost], Awaitable[int]]) -> int:
    """Call `store_upload` and then `use`, even if the client leaves while the file is processed."""
    posts: list[UploadPost] = []
    try:
        stored = await store_upload(caller, upload, on_stored=posts.append)
    except trio.Cancelled:
        with trio.CancelScope(deadline=trio.current_time() + CANCELLED_S, shield=True):
            for stored in posts:
                with suppress(Refused, Problem):  # nobody is left to tell
                    await use(stored)
        raise
    return await use(stored)


async def store_upload(
    caller: Caller,
    upload: Upload,
    guest: GuestSender | None = None,
    *,
    on_stored: Callable[[UploadPost], None] = lambda _: None,
) -> UploadPost:
    """Make a post of the caller for a file, unless there is one, and wait a while until it is processed. If
    it fails later, `DeleteFailedUploads` deletes it."""
    caller.require_accepted_texts()
    node, mime = caller.node, _media_type(upload.file)
    file_texts = not (guest or upload.entry) and wants_file_texts(caller, upload.file_texts)
    async with node.get(UploadTurns).turn(guest.link if guest else caller.user):
        await node.database.require_current(caller.home)
        stored = None if upload.entry else _earlier_post(caller, upload.file, guest.album if guest else 0)
        if stored is None:
            await _wait_for_backlog(caller, of_guests=guest is not None)
            stored = await (
                _create_guest_post(caller, upload, mime, guest)
                if guest
                else _create_post(caller, upload, mime)
            )
        on_stored(stored)
        if file_texts and stored.is_new:
            await publish_with_upload(caller, stored.post, [stored.media], is_new=True)
        if guest is None:
            await name_medium(caller, stored.media, upload.name)
        return await outcome_of(caller, stored, guest)


async def outcome_of(caller: Caller, stored: UploadPost, guest: GuestSender | None = None) -> UploadPost:
    """Wait a while until an upload is processed. Raises Problem `invalid_media`, and deletes a failed one."""
    post = await _processed(caller, stored.post, stored.media)
    if post is None:
        raise Problem("invalid_media", "the file could not be processed, or its post was deleted")
    if post.status == FAILED:
        caller.node.limits.count(FAILURES, limit_key(caller, guest), now_s())
        with suppress(Refused):  # another request with this file was faster
            await delete_post(caller, stored.post)
        raise Problem("invalid_media", post.failure)
    return stored._replace(is_processing=post.status == PROCESSING)


def details_of(caller: Caller, upload: Upload) -> AlbumPhotoMore:
    return AlbumPhotoMore(
        name=clean_name(upload.name),
        is_full_size=True,
        batch=upload.batch,
        rank=upload.rank,
        is_listed=caller.node.database.level >= Level.VERSION_1_2,
    )


def _media_type(file: Received) -> str:
    if not file.size:
        raise Problem("invalid_field", "photo: the file is empty")
    if file.type is None:
        raise Problem("unsupported_media", file.refusal)
    return file.type.mime


def blob_names(file: Received) -> list[bytes]:
    """Return the names that the file may have. A large one gets the last, unless it was stored before."""
    if isinstance(file.staged, StagedParts):
        return [file.hash, list_name(file.staged.part_list().encode())]
    return [file.hash]


def _earlier_post(caller: Caller, file: Received, guests_of: int) -> UploadPost | None:
    """Find a file that was sent before, so that it needs no quota, allowance or worker again."""
    with caller.node.database.read() as rows:
        earlier = find_upload(rows, caller.user, blob_names(file), guests_of)
        if earlier is None or not is_repeatable(rows, earlier.post_id, earlier.post):
            return None
        if not earlier.media:  # Older nodes would answer with another photo of that post.
            caller.node.database.require_level(Level.VERSION_1_4)
            return None
        if guests_of and not any(ALBUM_USES.scan(rows, earlier.post_id, guests_of)):
            return None  # A guest's photo that has left the album must wait again.
    if is_gone(earlier.post) and not guests_of:
        raise Refused("conflict", WITHHELD)
    return UploadPost(earlier.post_id, earlier.media, is_new=False)


async def _wait_for_backlog(caller: Caller, *, of_guests: bool) -> None:
    """Hold back an uploader with many jobs that have outlasted their requests, or that other nodes took."""
    with caller.node.database.read() as rows:
        newest = [
            PostKey(key.post) for key, _ in islice(UNFINISHED.scan(rows, caller.user), UNFINISHED_READ_MAX)
        ]
        backlog = [
            (key.post, post.media[0].media)
            for key, post in POSTS.get_many(rows, newest).items()
            if is_upload(post) and post.status == PROCESSING
            if (guest_of(rows, key.post) is not None) == of_guests
        ]
    if len(backlog) >= BACKLOG_MAX + caller.node.get(UploadTurns).files_each:
        oldest = await _processed(caller, *min(backlog))
        if oldest is not None and oldest.status == PROCESSING:
            raise busy(f"{len(backlog)} of your photos are still being processed")


async def _processed(caller: Caller, post_id: int, media: int) -> Post | None:
    """Return an upload's post when an attempt to process it has ended, or when the wait is over."""
    node = caller.node
    await wait_for_variants(node, media, min(WAIT_S_MAX, WAIT_FACTOR * node.settings.media.photo_wait_s))
    await node.database.require_visible(caller.home)
    with node.database.read() as rows:
        return POSTS.get(rows, PostKey(post_id))


async def _create_post(caller: Caller, upload: Upload, mime: str) -> UploadPost:
    node, receiver, caption = caller.node, caller.node.get(UploadReceiver), upload.caption
    if caption:
        node.database.require_level(Level.VERSION_1_1)
    fields = caller.user, upload.file.hash, mime, upload.file.size, 0, upload.alt
    command = CreateEntryPost(*fields, upload.entry) if upload.entry else CreateAlbumPost(*fields)
    if caption:
        command = CreateCaptionedAlbumPost(*fields, caption, hashtags(caption), ())
    checked = await caller.check(command)
    if caption:
        await resolve_mentions(caller, caption)
        checked = replace(checked, mentions=mentioned(node, caption))
    blob = await receiver.store(upload.file, caller.user)
    limited = receiver.quota.limited(caller.user, replace(checked, hash=blob.hash, provisional=blob.media))
    post, media = await caller.do(
        caller.home, limited, tuple[int, int], checked=checked, step=CreateAlbumPost.__name__
    )
    return UploadPost(post, media, is_new=True)


async def _create_guest_post(owner: Caller, upload: Upload, mime: str, guest: GuestSender) -> UploadPost:
    receiver = owner.node.get(UploadReceiver)
    with owner.node.database.read() as rows:  # a file that is stored in vain claims space for a day
        _, album = require_room_for_guest(rows, owner.user, guest.link, now_ms())
    if album.custody:  # The custodian's photos use the space of the album's owner.
        await receiver.quota.check_room(album.owner, upload.file.size)
    more = replace(details_of(owner, upload), guest=upload.guest_name)
    if upload.guest_key and owner.node.database.level >= Level.VERSION_1_4:
        more = replace(more, sender=guest.hash_of(upload.guest_key))
    blob = await receiver.store(upload.file, owner.user)
    command = AddGuestUpload(
        owner.user, blob.hash, mime, blob.size, blob.media, "", guest.link, allowed_details(owner, more)
    )
    post, media = await owner.do(owner.home, receiver.quota.limited(owner.user, command), tuple[int, int])
    return UploadPost(post, media, is_new=True)

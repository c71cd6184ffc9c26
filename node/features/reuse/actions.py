"""Posts and copies of photos in the caller's library. The actions raise Refused and Problem."""

import os
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, closing, suppress
from typing import Final

import trio
from msgspec.structs import replace

from cluster.partition.commands import Refused
from node.blobs.opening import open_blob
from node.blobs.receiver import Received, UploadReceiver
from node.blobs.worker_files import COPY_BYTES
from node.features.library.reads import require_reusable
from node.features.media.actions import edit_photo, set_alt, store_temporary, wait_for_variants
from node.features.media.origin_commands import LinkCopy
from node.features.posts.actions import publish_media
from node.features.posts.choices import Choices
from node.runtime.caller import Caller
from node.social import blob_references
from node.social import media as media_rows
from node.social.alt_texts import is_restricted
from node.social.feature_levels import Level
from node.social.records import Media, PhotoEdit

PROCESSED_WITHIN_S: Final = 15.0  # scripts wait 20 s for a response


async def post_again(
    caller: Caller, alts: Mapping[int, str], caption: str, location: str, choices: Choices
) -> int:
    """Create a post of the media in `alts`, without their facts and keywords, and return its id."""
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        media = {media_id: require_reusable(rows, caller.user, media_id)[0] for media_id in alts}
    for media_id, alt in alts.items():
        if alt != media[media_id].alt or is_restricted(media[media_id]):
            await set_alt(caller, media_id, alt)
    choices = replace(choices, shows=())
    created = await publish_media(
        caller, list(alts), caption=caption, location=location, choices=choices, file_texts=False
    )
    await caller.node.database.require_visible(caller.home)
    return created.post


async def copy_photo(caller: Caller, media_id: int) -> int:
    """Return a new temporary medium with the original, the crop and the credits of a photo or video."""
    caller.node.database.require_level(Level.VERSION_1_3)
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        medium, posts = require_reusable(rows, caller.user, media_id)
    async with staged_original(caller, medium, next(iter(posts))) as file:
        copy = await store_temporary(caller, file)
    await link_copy(caller, media_id, copy)
    if media_rows.is_photo(medium) and not (medium.more and medium.more.animated):
        await wait_for_variants(caller.node, copy, PROCESSED_WITHIN_S)
        edit = media_rows.edit_of(medium) or PhotoEdit()
        await edit_photo(caller, copy, edit, keeps_credits=edit.credits)
    await caller.node.database.require_visible(caller.home)
    return copy


async def link_copy(caller: Caller, source: int, copy: int) -> None:
    """Have the library list a photo and its copy once."""
    if caller.node.database.level >= Level.VERSION_1_3:
        with suppress(Refused):  # One of them was deleted meanwhile.
            await caller.do(caller.home, LinkCopy(caller.user, source, copy), retry=None)


@asynccontextmanager
async def staged_original(caller: Caller, medium: Media, post_id: int) -> AsyncIterator[Received]:
    """Stage the original of the caller's medium as if it were uploaded again."""
    file = await caller.node.get(UploadReceiver).receive(_chunks(caller, medium, post_id), medium.size)
    try:
        yield file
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

"""What members do with their entries. Each action returns when its result can be read, and raises Problem or
Refused."""

import unicodedata
from contextlib import suppress

from msgspec.structs import replace

from cluster.clock import now_ms, now_s
from cluster.partition.commands import Refused
from cluster.partition.dedup import RETENTION_MS
from cluster.partition.keys import DEDUP_RESULTS, DedupResultKey
from node.features.albums.commands import ForEntry
from node.features.albums.upload_actions import Upload, UploadPost, admitted, limit_key, store_and_use
from node.features.albums.upload_turns import busy
from node.features.contests.actions import send
from node.features.contests.entry_commands import (
    EntryFields,
    PutEntry,
    SetEntryConsent,
    WithdrawEntry,
    check_entry,
    require_own_entry,
    require_room,
)
from node.features.contests.photo_sources import OwnPhoto, request_files, staged_copy
from node.features.contests.rows import NOTE_MAX, TITLE_MAX, EntryPhoto
from node.features.media.derived_queue import Photo
from node.features.posts.actions import delete_post
from node.features.reuse.actions import link_copy
from node.runtime.caller import Caller
from node.runtime.database import dedup_scope
from node.runtime.text_input import cleaned
from node.social.keys import PostKey
from node.social.publication import COMPLETE
from node.social.records import POSTS
from storage.ids import partition_of


def _cleaned_fields(fields: EntryFields) -> EntryFields:
    title = fields.title and cleaned(fields.title, TITLE_MAX)
    return replace(
        fields,
        title=title,
        folded_title=unicodedata.normalize("NFKC", title or "").casefold(),
        description=fields.description and cleaned(fields.description, NOTE_MAX),
    )


async def admit_entry(caller: Caller, contest_id: int, entry_id: int | None) -> bool:
    """Require room for an entry, before its file is read. Returns False for the retry of a request that has
    its result, and so needs no room."""
    database, home = caller.node.database, partition_of(contest_id)
    await database.require_current(home)
    with database.read() as rows:
        if caller.retry:
            key = DedupResultKey(dedup_scope(caller.user, home), caller.retry.command_id(PutEntry.__name__))
            if (result := DEDUP_RESULTS.get(rows, key)) and result.at_ms > now_ms() - RETENTION_MS:
                return False
        if entry_id is not None:  # in commands, 0 stands for a new one
            require_own_entry(rows, contest_id, entry_id, caller.user)
        require_room(rows, contest_id, caller.user, entry_id or 0, now_ms())
    return True


async def save_entry(
    caller: Caller,
    contest_id: int,
    entry_id: int | None,
    fields: EntryFields,
    photo: Upload | OwnPhoto | None,
) -> int:
    """Add an entry (`entry_id` None) or change one, and return its id. With an upload, call this within
    `admitted`."""
    command = PutEntry(caller.user, contest_id, entry_id or 0, _cleaned_fields(fields))
    if not await admit_entry(caller, contest_id, entry_id):
        return int(await send(caller, contest_id, command, checked=command))
    if isinstance(photo, Upload):
        return await _save_with_photo(caller, command, photo._replace(entry=ForEntry()))
    if photo is None:
        return int(await send(caller, contest_id, command))
    caller.node.limits.take("album_uploads", [limit_key(caller, None)], now_s())
    with admitted(caller):
        async with staged_copy(caller, photo) as (source, copy):
            return await _save_with_photo(caller, command, copy, source)


async def _save_with_photo(caller: Caller, command: PutEntry, upload: Upload, source: int = 0) -> int:
    with caller.node.database.read() as rows:
        access, _ = check_entry(rows, replace(command, photo=EntryPhoto(0, 0, upload.file.hash)), now_ms())
    await caller.check(command)

    async def enter(stored: UploadPost) -> int:
        complete = replace(command, photo=EntryPhoto(stored.post, stored.media, upload.file.hash))
        if command.entry and not _is_processed(caller, stored):  # if it failed later, the entry would be lost
            await delete_post(caller, stored.post)
            raise busy("the photo was not processed in time, so your entry keeps its present one")
        try:
            entry_id = int(await send(caller, access.id, complete, checked=complete))
        except Refused:  # the contest was closed, or another request took the last place
            with suppress(Refused):  # a retry has deleted it
                await delete_post(caller, stored.post)
            raise
        request_files(caller.node, access.contest.terms, Photo(caller.user, stored.media))
        if source:
            await link_copy(caller, source, stored.media)
        return entry_id

    return await store_and_use(caller, upload, enter)


def _is_processed(caller: Caller, stored: UploadPost) -> bool:
    with caller.node.database.read() as rows:
        post = POSTS.get(rows, PostKey(stored.post))
    return post is not None and post.status == COMPLETE


async def set_consent(caller: Caller, contest_id: int, entry_id: int, *, is_public: bool) -> None:
    if is_public:
        caller.require_accepted_texts()
    await send(caller, contest_id, SetEntryConsent(caller.user, contest_id, entry_id, is_public), grows=False)


async def withdraw(caller: Caller, contest_id: int, entry_id: int) -> None:
    await send(caller, contest_id, WithdrawEntry(caller.user, contest_id, entry_id), grows=False)

"""Uploads that arrive in several requests, to any node. The actions raise Refused, TypeNotAccepted and
TooLarge."""

from collections.abc import AsyncIterator

from node.blobs.receiver import TooLarge, UploadReceiver, provisional_number
from node.features.media import resumable_upload_commands
from node.features.media.accepted_types import TypeNotAccepted
from node.features.media.actions import name_medium
from node.features.media.job_runner import JobRunner
from node.features.media.part_receiver import Checksum, PartReceiver
from node.features.media.resumable_upload_commands import RESUMABLE, Begun, ResumableKey
from node.runtime.caller import Caller
from node.runtime.node import Node


def check_size(node: Node, size: int, metadata: str, *, is_partial: bool) -> None:
    """Reject a file that would be rejected later. Raises TooLarge, TypeNotAccepted, Refused."""
    types = node.get(PartReceiver).types
    described = resumable_upload_commands.described(metadata)
    declared = described.get("filetype") or described.get("type") or ""
    try:
        types.check_declared(declared, size)
    except TooLarge:
        if not is_partial or size > types.bytes_max:
            raise


async def begin_upload(caller: Caller, size: int, metadata: str, *, is_partial: bool) -> Begun:
    """Begin an upload. A partial one is later joined with others."""
    node, settings = caller.node, caller.node.settings.media
    check_size(node, size, metadata, is_partial=is_partial)
    await node.database.require_space()
    quota = node.get(UploadReceiver).quota
    command = resumable_upload_commands.BeginUpload(
        caller.user, size, is_partial, metadata, provisional_number(), settings.unfinished_uploads_max,
        quota.limit(caller.user),
    )  # fmt: skip
    with quota.naming_whole_trash(caller.user):
        return await caller.do(caller.home, command, Begun)


async def join_uploads(caller: Caller, partial_ids: tuple[int, ...], metadata: str) -> Begun:
    """Join partial uploads into a medium, and start processing it."""
    checked = await caller.check(
        resumable_upload_commands.JoinUploads(caller.user, partial_ids, metadata, b"", "", 0)
    )
    command = await caller.node.get(PartReceiver).join(caller.user, partial_ids, metadata)
    begun = await caller.do(caller.home, command, Begun, checked=checked, retry=None)
    caller.node.get(JobRunner).wake(begun.upload)
    await _name(caller, begun.upload, metadata)
    return begun


async def continue_upload(
    caller: Caller, upload: int, offset: int, chunks: AsyncIterator[bytes], checksum: Checksum | None
) -> None:
    """Store the next bytes. An upload whose type is not accepted is deleted."""
    node = caller.node
    try:
        done = await node.get(PartReceiver).receive(caller.user, upload, offset, chunks, checksum)
    except (TypeNotAccepted, TooLarge):
        await node.database.do(
            caller.home, resumable_upload_commands.EndUpload(caller.user, upload), grows=False
        )
        raise
    if done is not None:
        caller.wrote(done.token)
        node.get(JobRunner).wake(upload)
        with node.database.read() as rows:
            resumable = RESUMABLE.get(rows, ResumableKey(caller.user, upload))
        if resumable is not None and resumable.form == resumable_upload_commands.WHOLE:
            await _name(caller, upload, resumable.metadata)


async def _name(caller: Caller, media: int, metadata: str) -> None:
    described = resumable_upload_commands.described(metadata)
    await name_medium(caller, media, described.get("filename") or described.get("name", ""))


async def delete_upload(caller: Caller, upload: int) -> None:
    await caller.node.get(PartReceiver).interrupt(caller.user, upload)
    await caller.do(caller.home, resumable_upload_commands.EndUpload(caller.user, upload), grows=False)

"""Requests and deletes archives."""

from node.features.archives.commands import DeleteArchive, RequestArchive
from node.features.archives.downloads import username_of
from node.runtime.caller import Caller
from storage.ids import partition_of


async def request_archive(caller: Caller, language: str) -> int:
    """Have an archive of the caller's account made, and return its id."""
    return await caller.do(caller.home, RequestArchive(caller.user, "own", language), int)


async def delete_archive(caller: Caller, archive_id: int) -> None:
    """Delete an archive of the caller, or stop making it."""
    await caller.do(caller.home, DeleteArchive(caller.user, archive_id), grows=False)


async def request_personal_data(caller: Caller, user: int, language: str) -> int:
    """Have everything collected for an admin that is stored about a person, and return the archive's id."""
    caller.require_admin()
    archive_id = await caller.do(partition_of(user), RequestArchive(user, "request", language), int)
    await _audit(caller, "request_for_person", user)
    return archive_id


async def audit_download(caller: Caller, user: int) -> None:
    """Log that an admin reads the data of a person. Call it for each part: any may have private data."""
    caller.require_admin()
    await _audit(caller, "download_for_person", user)


async def _audit(caller: Caller, event: str, user: int) -> None:
    with caller.node.database.read() as rows:
        name = username_of(rows, user)
    await caller.audit(event, name)

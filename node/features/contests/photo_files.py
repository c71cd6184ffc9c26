"""The files that contests show of an entry. The photo's ordinary variants never stand in for them, because
these may have credits, and the hashes of a published copy."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from cluster.partition.commands import Refused
from node.blobs.opening import require_restored
from node.blobs.restores import SITE
from node.features.contests.access import ContestAccess, require_shown_entry
from node.features.contests.photo_sources import file_name, request_files
from node.features.contests.requests import access_of
from node.features.contests.rows import CONTEST_ENTRIES, ContestEntry, ContestEntryKey, ContestTerms
from node.features.media.derived_files import DerivedFiles
from node.features.media.derived_queue import Photo
from node.features.media.original_downloads import MADE_WITHIN_S, RETRY_AFTER_S
from node.http.problem_mapping import problem_of
from node.http.request import Request
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import media as media_rows
from node.social.records import Media
from storage.ids import partition_of
from storage.rows import Reader

log = get_logger("media")


@contextmanager
def anonymous_outages() -> Iterator[None]:
    """Replace the details of an outage, which may name a hash or an author's partition."""
    try:
        yield
    except Exception as error:
        problem = problem_of(error)
        if problem is None or problem.status < 500:
            raise
        log.warning("entry_unavailable", reason=problem.detail)
        detail = "this entry cannot be read now; try again later"
        raise Problem("unavailable", detail, {"Retry-After": RETRY_AFTER_S}) from None


async def requested_entry(
    node: Node, request: Request, contest_id: int, entry_id: int
) -> tuple[ContestAccess, ContestEntry]:
    """Return an entry that the sender may see, even if another node has accepted it a moment ago. Raises like
    `access_of`."""

    def find(rows: Reader) -> tuple[ContestAccess, ContestEntry]:
        access = access_of(node, rows, request, contest_id)
        return access, require_shown_entry(rows, access, entry_id).entry

    with anonymous_outages():
        with suppress(Refused):
            return await node.database.with_rows(find)
        await node.database.require_current(partition_of(contest_id))
        with node.database.read() as rows:
            entry = CONTEST_ENTRIES.get(rows, ContestEntryKey(contest_id, entry_id))
        if entry is not None:
            await node.database.require_current(partition_of(entry.author))
        return await node.database.with_rows(find)


async def contest_blob(
    node: Node, terms: ContestTerms, entry: ContestEntry, *, thumbnail: bool = False
) -> bytes:
    """Return the hash of an entry's file, which is made if it is missing, and is never stored as parts.
    Raises Problem not_found, unavailable."""
    photo, name = Photo(entry.author, entry.photo.media), file_name(terms, thumbnail=thumbnail)
    with anonymous_outages():
        if digest := media_rows.derived_blobs(_medium(node, photo)).get(name):
            return digest
        if request_files(node, terms, photo):
            await node.get(DerivedFiles).wait(photo, name, MADE_WITHIN_S)
        await node.database.require_current(partition_of(photo.media))
        medium = _medium(node, photo)
        if digest := media_rows.derived_blobs(medium).get(name):
            return digest
        await require_restored(node, medium.original, SITE)
        raise Problem("unavailable", f"{name} of medium {photo.media} is not made yet")


def _medium(node: Node, photo: Photo) -> Media:
    with node.database.read() as rows:
        medium = media_rows.get(rows, *photo)
    if medium is None:
        raise Problem("not_found", "this entry was withdrawn")
    return medium

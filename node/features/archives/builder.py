"""Makes archives in the background: the leader's part of `node/features/archives/commands.py`.

One archive is made at a time. Posts are read in batches, and become documents and pages; of the originals,
only the checksums are needed. These are recorded now and then, so another leader need not read the same files
again. Everything is streamed into the plan, so memory use does not depend on the size of the account.

Deletes archives that have expired, too.
"""

import struct
import zlib
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import aclosing
from datetime import datetime
from io import FileIO
from typing import Any, Final, NamedTuple

import msgspec
import trio

from cluster.blob_replication.placement import NotEnoughCopies
from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.blobs.receiver import TooLarge, UploadReceiver
from node.features.archives import commands as archives
from node.features.archives import documents
from node.features.archives.commands import WAITING, ArchiveDueKey, Due
from node.features.archives.documents import (
    ArchivedPost,
    Index,
    OriginalFile,
    PostCursor,
    PostsDocument,
    Profile,
)
from node.features.archives.file_checksums import file_crc32
from node.features.archives.offline_html import STYLE, ArchivePages, page_path
from node.features.archives.plan import PlanTable
from node.features.archives.zip_format import ZipWriter
from node.images.probe import MediaType
from node.runtime import supervision
from node.runtime.database import Database
from node.runtime.leader_tasks import LeaderTask
from node.runtime.logs import get_logger
from node.runtime.problems import Restoring
from node.runtime.site_settings import MEMBERS, SiteView
from node.social import blob_references
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import USERS
from node.social.sections import SECTIONS, Section
from node.web.i18n import Catalogue
from storage.ids import partition_of
from storage.part_list import Part
from storage.rows import Reader
from storage.shard import DAMAGE
from storage.shared_files import SharedFile

log = get_logger("archives")

RESTORE_CHECK_S: Final = 900.0  # for an archive whose originals are in cold storage
CHECK_INTERVAL_S: Final = 60.0  # for archives that have expired; requests for new ones wake the builder
RETRY_DELAY_S: Final = 10.0  # after an error that is not the archive's fault
LIFETIME_MS: Final = 7 * 24 * 3600 * 1000  # of a finished archive
PAGE_POSTS: Final = 60  # of an HTML page, and read at once
MEDIA_AT_ONCE: Final = 500  # read in one snapshot to find photos of messages
RECORDED_FILES: Final = 1000  # after which checksums are recorded, 36 bytes each
RECORDED_BYTES: Final = 4 << 30  # … or when so many bytes were read since
READS_PARALLEL_MAX: Final = 2  # originals at a time; each takes a few milliseconds of one processor core
PLAN_BYTES_MAX: Final = 4 << 30  # 10,000 posts take about 5 MB
PLAN_TYPE: Final = MediaType("plan of an archive", "application/x-heliograph-archive", "plan")
CLUSTER_ERRORS: Final = (Postponed, NotEnoughCopies)
UNEXPECTED: Final = "the server could not read or store a file; request the archive again"
_CHECKSUM: Final = struct.Struct(">32sI")

OpenFile = Callable[[bytes], Awaitable[FileIO | SharedFile]]


class FileMissing(Exception):
    """No node can supply the file now."""


class SizedFile(NamedTuple):
    path: str
    blob: bytes
    size: int
    parts: tuple[Part, ...]  # the files that have its bytes


class Batch(NamedTuple):
    posts: list[ArchivedPost]
    files: list[SizedFile]
    following: PostCursor | None


class Packed(NamedTuple):
    data: bytes  # deflated
    crc: int
    size: int


class ArchiveBuilder(LeaderTask):
    """Start `run` in the node's nursery. `open_file` opens a blob, from another node if necessary; it raises
    FileMissing."""

    WAKING_KIND = ArchiveDueKey.KIND

    def __init__(
        self,
        database: Database,
        receiver: UploadReceiver,
        open_file: OpenFile,
        site: Callable[[], SiteView],
        catalogue: Catalogue,
    ) -> None:
        self.database = database
        self.open_file = open_file
        self.site = site
        self.catalogue = catalogue
        self._receiver = receiver
        self._woken = trio.Event()
        self._resting: dict[int, float] = {}  # archive that waits for originals → when it is tried again

    async def run(self, partitions: Iterable[int]) -> None:
        """Run until cancelled."""
        partitions = tuple(partitions)
        while True:
            with trio.move_on_after(CHECK_INTERVAL_S):
                await self._woken.wait()
            self._woken = trio.Event()
            for due in self._due(partitions):
                try:
                    if due.archive.state == WAITING:
                        await self._build_or_fail(due, partitions)
                        self._woken.set()  # others may have expired or been requested meanwhile
                        break
                    await self._do(due, archives.DeleteArchive(due.owner, due.id))
                except Refused as refusal:  # it was deleted meanwhile
                    log.info("archive_dropped", archive=str(due.id), reason=refusal.detail)
                except CLUSTER_ERRORS as error:
                    log.info("archive_postponed", archive=str(due.id), reason=str(error))
                    await trio.sleep(RETRY_DELAY_S)
                    self._woken.set()

    def _due(self, partitions: Sequence[int]) -> list[Due]:
        """Return what this node has to do; first, what takes no time."""
        leads, now = self.database.router.engine.leads, now_ms()
        pending: list[Due] = []
        with self.database.read() as rows:
            for partition in partitions:
                if leads(partition):
                    try:
                        pending += archives.due_archives(rows, partition, now)
                    except DAMAGE as damage:  # `shard_watch` reports it, and has it repaired
                        log.debug("archives_unreadable", partition=partition, reason=str(damage))
        self._resting = {archive: at for archive, at in self._resting.items() if at > trio.current_time()}
        pending = [due for due in pending if due.id not in self._resting]
        return sorted(pending, key=lambda due: (due.archive.state == WAITING, due.archive.due_ms))

    async def _do(self, due: Due, command: msgspec.Struct) -> None:
        await self.database.do(partition_of(due.owner), command, grows=False)
        await self.database.visible(partition_of(due.owner))

    async def _catch_up(self, owner: int, partitions: Sequence[int]) -> None:
        """Files and commenters have their rows in other partitions. If those lag here, the archive would
        lack the newest, so it waits while any of them has no leader. Raises Behind."""
        await self.database.relayed(partition_of(owner), partitions)
        await self.database.require_current(*partitions)

    async def _build_or_fail(self, due: Due, partitions: Sequence[int]) -> None:
        """An archive that cannot be made fails, so that it does not hold up the archives of others."""
        try:
            await self._catch_up(due.owner, partitions)
            await self._build(due)
        except Exception as error:  # noqa: BLE001  # reported
            cause: BaseException = error
            while isinstance(cause, ExceptionGroup):  # of the tasks that read files
                cause = cause.exceptions[0]
            if isinstance(cause, (Refused, *CLUSTER_ERRORS)):
                raise cause from None
            supervision.report("archive", error, archive=str(due.id))
            await self._do(due, archives.FailArchive(due.owner, due.id, UNEXPECTED))

    async def _build(self, due: Due) -> None:
        began = trio.current_time()
        building = _Building(self, due)
        try:
            async with aclosing(building.chunks()) as chunks:
                received = await self._receiver.receive(chunks, PLAN_BYTES_MAX)
        except Restoring:
            log.info("archive_postponed", archive=str(due.id), reason=Restoring.DETAIL)
            self._resting[due.id] = trio.current_time() + RESTORE_CHECK_S
            return
        except TooLarge as error:
            await self._do(due, archives.FailArchive(due.owner, due.id, str(error)))
            return
        typed = msgspec.structs.replace(received, type=PLAN_TYPE, refusal="")
        stored = await self._receiver.store(typed, due.owner, is_original=False)
        command = archives.FinishArchive(
            due.owner, due.id, stored.hash, stored.media, building.head_bytes, building.zip.offset,
            building.posts, building.originals, LIFETIME_MS,
        )  # fmt: skip
        await self._do(due, command)
        seconds = round(trio.current_time() - began, 1)
        log.info("archive_made", archive=str(due.id), files=building.originals, seconds=seconds)


class _Building:
    """One archive while it is made."""

    def __init__(self, builder: ArchiveBuilder, due: Due) -> None:
        self.zip = ZipWriter()
        self.head_bytes = 0
        self.posts = 0
        self.originals = 0
        self._builder = builder
        self._database = builder.database
        self._due = due
        self._owner = due.owner
        self._table = PlanTable()
        self._documents: list[str] = []
        self._missing: list[str] = []
        self._paths: set[str] = set()  # a photo can be in several posts
        self._checksums: dict[bytes, int] = {}
        self._new = bytearray()  # checksums that are not recorded yet
        self._new_bytes = 0
        self._pieces = 0
        self._is_restoring = False
        self._at = datetime.fromisoformat(rfc3339(now_ms()))

    async def chunks(self) -> AsyncGenerator[bytes]:
        """Yield the bytes of the plan. Raises Restoring, after all archived originals were requested."""
        async with aclosing(self._chunks()) as chunks:
            async for chunk in chunks:
                yield chunk
        if self._is_restoring:
            if self._new:
                await self._record()
            raise Restoring

    async def _chunks(self) -> AsyncGenerator[bytes]:
        for piece in await self._read(archives.checksums_of, self._due.id):
            self._checksums.update(_CHECKSUM.iter_unpack(piece))
            self._pieces += 1
        profile, files = await self._read(_read_profile)
        async for chunk in self._originals(files):
            yield self._counted(chunk)
        yield self._counted(await self._document("style.css", STYLE.encode()))
        async for chunk in self._all_posts(profile):
            yield self._counted(chunk)
        beyond: int | None = 0
        while beyond is not None:
            files, beyond = await self._read(_read_sent_photos, beyond)
            async for chunk in self._originals(files):
                yield self._counted(chunk)
        async for chunk in self._trashed_files():
            yield self._counted(chunk)
        is_own = self._due.archive.kind == "own"
        for section in SECTIONS:
            if section.is_own or not is_own:
                packed = await self._read(_pack_section, section)
                yield self._counted(self._packed(f"data/{section.name}.json", packed))
        index = Index(
            documents.FORMAT, documents.VERSION, rfc3339(now_ms()), self._builder.site().name, profile,
            tuple(self._documents), tuple(self._missing),
        )  # fmt: skip
        yield self._counted(await self._document(documents.INDEX, _json(index)))
        yield self._counted(self.zip.end())
        if table := self._table.encode():
            yield table

    async def _all_posts(self, profile: Profile) -> AsyncIterator[bytes]:
        words = self._builder.catalogue.choose(self._due.archive.language, None)
        site = self._builder.site().name or words("name")
        pages = ArchivePages(words, profile, site, self._at.date().isoformat())
        place: PostCursor | None = documents.START
        number, collected = 1, list[ArchivedPost]()
        while place is not None:
            batch: Batch = await self._read(_read_batch, place)
            place = batch.following
            async for chunk in self._originals(batch.files):
                yield chunk
            if batch.posts or number == 1:
                page = pages.render(number, batch.posts, is_last=place is None)
                yield await self._document(page_path(number), page.encode())
                number += 1
            async for chunk in self._long_comments(batch.posts):
                yield chunk
            self.posts += len(batch.posts)
            members_only = self._builder.site().readers == MEMBERS
            collected += [
                msgspec.structs.replace(post, members_only=members_only or post.account_members_only)
                for post in batch.posts
            ]
            if collected and (place is None or len(collected) >= documents.POSTS_PER_DOCUMENT):
                name = f"posts/{len(self._documents) + 1:04}.json"
                self._documents.append(name)
                yield await self._document(name, _json(PostsDocument(tuple(collected))))
                collected = []

    async def _trashed_files(self) -> AsyncIterator[bytes]:
        """The posts themselves are only in a section (`export.py`), where no import looks for posts."""
        after: int | None = 0
        while after is not None:
            posts, files, after = await self._read(_read_trash, after)
            async for chunk in self._originals(files):
                yield chunk
            async for chunk in self._long_comments(posts):
                yield chunk

    async def _long_comments(self, posts: Iterable[ArchivedPost]) -> AsyncIterator[bytes]:
        for post in posts:
            if post.all_comments is not None:
                yield self._packed(post.all_comments, await self._read(_pack_comments, int(post.id)))

    # --- documents -------------------------------------------------------------------------------------
    def _counted(self, chunk: bytes) -> bytes:
        self.head_bytes += len(chunk)
        return chunk

    async def _document(self, path: str, data: bytes) -> bytes:
        return self._packed(path, await trio.to_thread.run_sync(_pack, data))

    def _packed(self, path: str, packed: Packed) -> bytes:
        return self.zip.header(path, self._at, packed.crc, packed.size, len(packed.data)) + packed.data

    async def _read(self, read: Callable[..., Any], *arguments: Any) -> Any:
        """Call `read` with rows, the owner and these arguments, in a thread."""

        def run() -> Any:
            with self._database.read() as rows:
                return read(rows, self._owner, *arguments)

        return await trio.to_thread.run_sync(run)

    # --- originals -------------------------------------------------------------------------------------
    async def _originals(self, files: Sequence[SizedFile]) -> AsyncIterator[bytes]:
        """Yield the headers of these files. The table gets their places."""
        new = {file.path: file for file in files if file.path not in self._paths}.values()
        self._paths.update(file.path for file in new)
        unknown = {file.blob: file for file in new if file.blob not in self._checksums}
        limiter = trio.CapacityLimiter(READS_PARALLEL_MAX)
        async with trio.open_nursery() as nursery:
            for file in unknown.values():
                nursery.start_soon(self._check, file, limiter)
        for file in new:
            crc = self._checksums.get(file.blob)
            if crc is None:
                self._missing.append(file.path)
                continue
            header = self.zip.header(file.path, self._at, crc, file.size)
            position = self.head_bytes + len(header)
            for part in file.parts:
                self._table.add(position, part.hash, part.size)
            self.originals += 1
            yield header
        if len(self._new) >= RECORDED_FILES * _CHECKSUM.size or self._new_bytes >= RECORDED_BYTES:
            await self._record()

    async def _check(self, file: SizedFile, limiter: trio.CapacityLimiter) -> None:
        """Compute the checksum of a file."""
        async with limiter:
            crc = 0
            for part in file.parts:
                try:
                    opened = await self._builder.open_file(part.hash)
                except Restoring:
                    self._is_restoring = True
                    return
                except FileMissing as error:
                    log.warning("file_not_archived", blob=file.blob.hex(), reason=str(error))
                    return
                try:
                    crc = await trio.to_thread.run_sync(file_crc32, opened, part.size, crc)
                finally:
                    opened.close()
        self._checksums[file.blob] = crc
        self._new += _CHECKSUM.pack(file.blob, crc)
        self._new_bytes += file.size

    async def _record(self) -> None:
        """Record new checksums, so that nobody has to compute them again. Raises Refused if the archive was
        deleted."""
        if self._pieces < archives.PIECES_MAX:
            command = archives.RecordChecksums(
                self._owner, self._due.id, self._pieces, bytes(self._new), self.originals
            )
            await self._database.do(partition_of(self._owner), command)
            self._pieces += 1
        self._new.clear()
        self._new_bytes = 0


# --- in threads ----------------------------------------------------------------------------------------
def _read_profile(rows: Reader, owner: int) -> tuple[Profile, list[SizedFile]]:
    user = USERS.get(rows, UserKey(owner))
    if user is None:
        raise Refused("not_found", "the account was deleted")
    profile, files = documents.read_profile(rows, owner, user)
    return profile, sized_files(rows, files)


def _read_batch(rows: Reader, owner: int, start: PostCursor) -> Batch:
    place: PostCursor | None = start
    posts, files = list[ArchivedPost](), list[SizedFile]()
    while place is not None and len(posts) < PAGE_POSTS:
        ids, place = documents.next_posts(rows, owner, place, PAGE_POSTS - len(posts))
        for post, needed in documents.read_posts(rows, ids):
            posts.append(post)
            files += sized_files(rows, needed)
    return Batch(posts, files, documents.skip_to_post(rows, owner, place))


def _read_trash(
    rows: Reader, owner: int, after: int
) -> tuple[list[ArchivedPost], list[SizedFile], int | None]:
    ids, last = documents.next_trashed(rows, owner, after, PAGE_POSTS)
    trashed = [archived for post_id in ids if (archived := documents.read_trashed(rows, post_id))]
    files = sized_files(rows, (file for _, needed in trashed for file in needed))
    return [post for post, _ in trashed], files, last


def _read_sent_photos(rows: Reader, owner: int, beyond: int) -> tuple[list[SizedFile], int | None]:
    files, last = documents.sent_photos(rows, owner, beyond, MEDIA_AT_ONCE)
    return sized_files(rows, files), last


def sized_files(rows: Reader, files: Iterable[OriginalFile]) -> list[SizedFile]:
    """Return the files with their sizes and parts. One whose rows are missing here is left out, and so is
    missing in the archive."""
    sized = []
    for path, digest in files:
        blob = blob_references.served(rows, digest)
        if blob is not None:
            listed = blob_references.part_list(rows, digest, blob)
            parts = listed.parts if listed else (Part(digest, blob.size),)
            sized.append(SizedFile(path, digest, blob.size, parts))
    return sized


def _json(value: Any) -> bytes:
    return msgspec.json.format(msgspec.json.encode(value), indent=1)


def _pack(data: bytes) -> Packed:
    deflated = zlib.compress(data, wbits=-zlib.MAX_WBITS)
    return Packed(deflated, zlib.crc32(data), len(data))


def _pack_section(rows: Reader, owner: int, section: Section) -> Packed:
    return _pack_list(section.collect(rows, owner))


def _pack_comments(rows: Reader, _owner: int, post_id: int) -> Packed:
    """Return all comments of a post, the newest first."""
    return _pack_list(documents.comments_of(rows, post_id))


def _pack_list(values: Iterable[Any]) -> Packed:
    """Return a JSON array, deflated while its values are read."""
    deflate = zlib.compressobj(wbits=-zlib.MAX_WBITS)
    packed, crc, size = bytearray(), 0, 0
    before = b"[\n"
    for value in values:
        line = before + msgspec.json.encode(value)
        before = b",\n"
        packed += deflate.compress(line)
        crc, size = zlib.crc32(line, crc), size + len(line)
    end = b"\n]\n" if size else b"[]\n"
    packed += deflate.compress(end) + deflate.flush()
    return Packed(bytes(packed), zlib.crc32(end, crc), size + len(end))

"""Makes the files of a remote medium when the first reader asks for one, once for all who wait.

Workers decode the download into our sizes and compare it with the lists of forbidden pictures. Nothing enters
the cache before the result is in the rows. The download is cached too: as the source of the largest size, or
as the video, which is the only file that readers get as it came.
"""

import shutil
from collections import OrderedDict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from io import FileIO
from pathlib import Path
from typing import Final, NamedTuple

import trio
from blake3 import blake3

from cluster.partition.commands import Refused
from cluster.routing.router import StorageFull
from node.blobs.worker_files import HINDERED, remove_folder
from node.features.checks.site_checks import SiteChecks
from node.features.federation.actor_keys import ActorKeys
from node.features.federation.addresses import host_of, registered_domain
from node.features.federation.client import Unreachable
from node.features.federation.media.cache import FileCache
from node.features.federation.media.downloads import Downloads
from node.features.federation.media_commands import DIGEST_BYTES, MeasureMedium
from node.features.federation.parsing import VIDEO_BYTES_MAX, Malformed
from node.features.video import support as video_support
from node.features.video.parts_file import part_path
from node.features.video.tasks import VideoTasks
from node.images.jobs import MakeDerived
from node.images.probe import MP4, SNIFF_BYTES, WEBM, sniff, sniff_video
from node.images.variant_specs import ImageRefused
from node.images.worker_pool import FAILED_TRIES, Pool
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import media
from node.social.keys import UserKey
from node.social.photo_sizes import RemoteName
from node.social.records import USERS, Media, RemoteFile, Video
from storage.ids import partition_of

PHOTO_BYTES_MAX: Final = 40 << 20  # as on GoToSocial
CACHE_PART: Final = 4  # a download may take a fourth of the cache
JOBS_MAX: Final = 1024  # media that are fetched or wait for it
SERVER_JOBS_MAX: Final = 128  # of one registered domain
SERVER_PARALLEL_MAX: Final = 4  # so that a slow server delays only itself
PARALLEL_MAX: Final = 32
DECODINGS_MAX: Final = 2  # in the pool at once, so that uploads wait for no more than these
WAIT_S: Final = 25.0  # of a reader; the job continues
REFUSED_S: Final = 900.0  # for which a file is not tried again if it is missing or invalid
UNREACHABLE_S: Final = 60.0  # if its server failed
HINDERED_S: Final = 5.0  # if this node or the cluster did
FAILURES_KEPT: Final = 10_000
VIDEO: Final = "video.mp4"
ORIGINAL: Final = "original"
LARGEST: Final = ("xlarge.webp", "xlarge.jpeg")

log = get_logger("federation")


class Job(NamedTuple):
    name: RemoteName
    actor: str
    medium: Media
    remote: RemoteFile

    @property
    def domain(self) -> str:
        return registered_domain(host_of(self.actor))

    @property
    def subject(self) -> tuple[int, str]:
        """What fails together."""
        return self.name.media, self.name.file if self.name.file in (VIDEO, *LARGEST) else ""

    def cached(self, file: str) -> str:
        return f"{self.name.media}.{file}"


class Failure(NamedTuple):
    until_s: float
    is_lasting: bool


class RemoteMedia:
    def __init__(self, node: Node, keys: ActorKeys) -> None:
        folder, bytes_max = node.directory.cache / "remote-media", node.settings.federation.media_cache_bytes
        self.cache = FileCache(folder / "files", bytes_max)
        self._node = node
        self._work = folder / "new"
        self._download_bytes_max = bytes_max // CACHE_PART
        self._downloads = Downloads(node, keys, PARALLEL_MAX)
        self._loaded = trio.Event()
        self._jobs: dict[int, trio.Event] = {}  # by medium
        self._failures: OrderedDict[tuple[int, str], Failure] = OrderedDict()
        self._turns: dict[str, trio.CapacityLimiter] = {}
        self._parallel = trio.CapacityLimiter(PARALLEL_MAX)
        self._decodings = trio.CapacityLimiter(DECODINGS_MAX)
        self._send, self._receive = trio.open_memory_channel[Job](JOBS_MAX)

    async def run(self) -> None:
        await trio.to_thread.run_sync(remove_folder, self._work)
        await self.cache.load()
        self._loaded.set()
        try:
            async with trio.open_nursery() as nursery:
                async for job in self._receive:
                    nursery.start_soon(self._carry_out, job)
        finally:
            with trio.CancelScope(shield=True):
                await self._downloads.aclose()

    async def open(self, name: RemoteName) -> FileIO:
        """As `RemoteLookup.open_file`."""
        with trio.move_on_after(WAIT_S):
            await self._loaded.wait()
            has_asked = False
            while True:
                job = self._job_for(name)
                if (file := self.cache.open(job.cached(name.file))) is not None:
                    return file
                failure = self._failures.get(job.subject)
                if failure is not None and failure.until_s > trio.current_time():
                    if failure.is_lasting:
                        raise Problem("not_found")
                    break
                if name.media not in self._jobs:
                    if has_asked or len(self._jobs) >= JOBS_MAX:
                        break
                    has_asked, self._jobs[name.media] = True, trio.Event()
                    self._send.send_nowait(job)
                await self._jobs[name.media].wait()
        raise Problem("unavailable", "this file cannot be fetched from its server now", {"Retry-After": "30"})

    def _job_for(self, name: RemoteName) -> Job:
        """Raises Problem not_found."""
        with self._node.database.read() as rows:
            medium, owner = media.get(rows, name.owner, name.media), USERS.get(rows, UserKey(name.owner))
        remote = media.remote_file(medium) if medium else None
        actor = owner.more.actor if owner and owner.more else ""
        if medium is None or remote is None or not self._downloads.allows(actor, remote.url):
            raise Problem("not_found")
        if name.file in ((VIDEO,) if media.is_photo(medium) else LARGEST):
            raise Problem("not_found")
        return Job(name, actor, medium, remote)

    async def _carry_out(self, job: Job) -> None:
        folder = (self._work / str(job.name.media)).absolute()
        try:
            async with self._turn(job.domain), self._parallel:
                await trio.to_thread.run_sync(partial(folder.mkdir, mode=0o700, parents=True, exist_ok=True))
                try:
                    await self._make(job, folder)
                finally:
                    with trio.CancelScope(shield=True):
                        await trio.to_thread.run_sync(partial(shutil.rmtree, folder, ignore_errors=True))
        except (Malformed, ImageRefused, Refused, *FAILED_TRIES) as error:
            self._remember(job, error, REFUSED_S)
        except Unreachable as error:
            self._remember(job, error, UNREACHABLE_S)
        except (Problem, StorageFull, *HINDERED) as error:
            self._remember(job, error, HINDERED_S)
        finally:
            self._jobs.pop(job.name.media).set()

    def _remember(self, job: Job, error: Exception, duration_s: float) -> None:
        log.info("remote_file_failed", media=str(job.name.media), server=job.domain, reason=str(error))
        self._failures.pop(job.subject, None)
        self._failures[job.subject] = Failure(trio.current_time() + duration_s, duration_s == REFUSED_S)
        if len(self._failures) > FAILURES_KEPT:
            self._failures.popitem(last=False)

    @asynccontextmanager
    async def _turn(self, domain: str) -> AsyncIterator[None]:
        limiter = self._turns.setdefault(domain, trio.CapacityLimiter(SERVER_PARALLEL_MAX))
        if limiter.statistics().tasks_waiting >= SERVER_JOBS_MAX:
            raise Problem("unavailable", f"too many files of {domain} at once")
        try:
            async with limiter:
                yield
        finally:
            if not limiter.borrowed_tokens:
                self._turns.pop(domain, None)

    async def _make(self, job: Job, folder: Path) -> None:
        source, is_photo = part_path(folder, 0), media.is_photo(job.medium)
        if job.remote.poster and not is_photo and job.name.file != VIDEO:
            try:
                await self._download(job, job.remote.poster, source, PHOTO_BYTES_MAX)
                await self.cache.add(await self._decode(job, source, is_poster=True))
                return
            except (Malformed, Unreachable, ImageRefused) as error:
                log.debug("poster_not_used", media=str(job.name.media), reason=str(error))
        kept = self.cache.open(job.cached(ORIGINAL if is_photo else VIDEO))
        if kept is None:
            await self._download(
                job, job.remote.url, source, PHOTO_BYTES_MAX if is_photo else VIDEO_BYTES_MAX
            )
        else:
            with kept, source.open("wb") as copy:
                await trio.to_thread.run_sync(shutil.copyfileobj, kept, copy)
        files = {} if kept and job.name.file in LARGEST else await self._decode(job, source, is_poster=False)
        if job.name.file in LARGEST:
            async with self._decodings:
                derived = await self._node.get(Pool).run(MakeDerived(source, folder / "largest", LARGEST))
            files |= {job.cached(file.name): file.path for file in derived.made}
        await self.cache.add(files)

    async def _download(self, job: Job, url: str, target: Path, bytes_max: int) -> None:
        await self._downloads.save(job.actor, url, target, min(bytes_max, self._download_bytes_max))

    async def _decode(self, job: Job, source: Path, *, is_poster: bool) -> dict[str, Path]:
        """Check a download, and return its files for the cache. Its content decides what it is."""
        node, (owner, media_id, _) = self._node, job.name
        head, digest = await trio.to_thread.run_sync(_identify, source)
        checks = node.get(SiteChecks).lists
        lists, into, video = await checks.current(), source.parent / "sizes", None
        async with self._decodings:
            if is_poster or sniff(head) is not None:
                made = await node.get(Pool).process(
                    source, into, lists=checks.files(lists), focus=media.focus_of(job.medium)
                )
                size, listed = (made.width, made.height), made.listed
            elif (kind := sniff_video(head)) in (MP4, WEBM) and kind and not video_support.missing():
                seen = await node.get(VideoTasks).inspect_file(source, into, kind.mime, checks.files(lists))
                made, size, listed = seen.poster, (seen.facts.width, seen.facts.height), seen.listed
                video = Video(seen.facts.duration_ms, seen.facts.has_sound)
            else:
                raise ImageRefused("this is not a photo, or a video that browsers play")
        if digest not in job.remote.checked:
            command = MeasureMedium(
                owner,
                media_id,
                digest,
                *size,
                made.placeholder,
                video,
                is_poster,
                checks.result(lists, listed),
            )
            await node.database.do(partition_of(media_id), command)
            await node.database.require_visible(partition_of(media_id))
        files = {} if is_poster else {job.cached(VIDEO if video else ORIGINAL): source}
        return files | {job.cached(f"{file.name}.{file.format}"): file.path for file in made.variants}


def _identify(path: Path) -> tuple[bytes, bytes]:
    """Return the first bytes of a file, and its digest."""
    with path.open("rb") as file:
        return file.read(SNIFF_BYTES), blake3().update_mmap(path).digest(DIGEST_BYTES)

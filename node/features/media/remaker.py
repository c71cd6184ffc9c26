"""Makes the files of old photos and videos again, slowly and in the background: the leader's part of a remake
(`node/features/media/remake_commands.py`).

Each node works through the partitions that it leads, one medium at a time. The workers for derived files make
the photos, and `video/remake.py` the videos. Requested files have priority, and so have new uploads.
Photos with a new focal point are made by a task of their own, because a video may take hours.
"""

from collections import deque
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final

import trio

from cluster.blob_replication.fetching import BlobArchived
from cluster.partition.commands import Refused
from node.blobs.receiver import UploadReceiver
from node.blobs.worker_files import (
    CLUSTER_ERRORS,
    HINDERED,
    ORIGINAL,
    PhotoFiles,
    join_parts,
    remove_folder,
    store_variants,
)
from node.features.media import remake_commands
from node.features.media.derived_commands import ReplaceVariants
from node.features.media.remake_commands import Found, RecordRemake, Remake, RemakeKey
from node.features.video.recipes import VIDEO_SETTINGS
from node.features.video.remake import VideoRemaker
from node.images.jobs import MakeVariants
from node.images.variant_specs import ImageRefused, more_about
from node.images.worker_pool import FAILED_TRIES, Pool
from node.runtime.database import ALL_DESTINATIONS, Database
from node.runtime.leader_tasks import LeaderTask
from node.runtime.logs import get_logger
from node.social import media as media_rows
from node.social.media import edit_of, focus_of, source_of
from node.social.records import Media
from storage.ids import ID_MAX, partition_of

log = get_logger("media")

RECORDED_PHOTOS: Final = 20  # after which progress is recorded; after a crash, they are looked at again
BUSY_INTERVAL_S: Final = 0.2  # between two checks whether more urgent work is done
BUSY_TIMEOUT_S: Final = 30.0  # then a photo is made anyway, so that a remake ends on a busy site, too
REST: Final = 1.0  # pause after each medium, relative to the time that it took …
REST_S_MAX: Final = 60.0  # … at most: videos are encoded with pauses of their own
RETRY_DELAY_S: Final = 5.0  # after an error that is not the photo's fault
TRIES_MAX: Final = 3  # at a photo; after that, it stays as it is
REQUESTS_MAX: Final = 1000  # photos with another focal point
_REMAKE: Final = RemakeKey.KIND  # the third byte of such a key


class Remaker(LeaderTask):
    """Start `run` in the node's nursery. `rows_changed` and `leader_changed` receive the engine's events;
    `is_busy` returns whether there is more urgent work."""

    WAKING_KIND = _REMAKE

    def __init__(
        self,
        database: Database,
        receiver: UploadReceiver,
        photos: PhotoFiles,
        pool: Pool,
        folder: Path,
        is_busy: Callable[[], bool],
        videos: VideoRemaker,
    ) -> None:
        self._videos = videos
        self._database = database
        self._leads = database.router.engine.leads
        self._receiver = receiver
        self._photos = photos
        self._pool = pool
        self._folder = folder / "remake"
        self._requests_folder = folder / "focal-points"
        self._is_busy = is_busy
        self._woken = trio.Event()
        self._requested: deque[tuple[int, int]] = deque(maxlen=REQUESTS_MAX)
        self._request_added = trio.Event()

    def request(self, owner: int, media: int) -> None:
        """Make the variants of one photo again, before all others: it has another focal point. If this node
        stops before, the next remake finds the photo."""
        if (owner, media) not in self._requested:
            self._requested.append((owner, media))
        self._request_added.set()

    async def _make_requested(self) -> None:
        while True:
            self._request_added = trio.Event()
            while self._requested:
                owner, media = self._requested.popleft()
                with self._database.read() as rows:
                    medium = media_rows.get(rows, owner, media)
                is_ready = medium is not None and medium.state == media_rows.READY
                if medium is not None and is_ready and media_rows.is_photo(medium):
                    await self._remake(owner, media, medium, self._requests_folder)
            await self._request_added.wait()

    async def run(self, partitions: Iterable[int]) -> None:
        """Run until cancelled. Sleeps while this node has nothing to remake."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._make_requested)
            await self._make_old(tuple(partitions))

    async def _make_old(self, partitions: tuple[int, ...]) -> None:
        while True:
            self._woken = trio.Event()
            with self._database.read() as rows:
                partition_remakes = [
                    (partition, remake_commands.remake_of(rows, partition))
                    for partition in partitions
                    if self._leads(partition)
                ]
            for partition, remake in partition_remakes:
                if remake is not None and not remake.ended_ms and self._leads(partition):
                    await self._continue(partition, remake)
            await self._woken.wait()

    async def _continue(self, partition: int, remake: Remake) -> None:
        """Work through a partition, until its remake ends or another node leads it."""
        place = Found(remake.owner, remake.media, None)
        remade = failed = 0
        while self._leads(partition):
            with self._database.read() as rows:
                now = remake_commands.remake_of(rows, partition)
                if now is None or now.ended_ms or now.begun_ms != remake.begun_ms:
                    return  # stopped or replaced
                place = remake_commands.next_old(
                    rows, partition, remake, place.owner, place.media, VIDEO_SETTINGS
                )
            is_complete = place.owner == ID_MAX
            if place.medium is not None:
                began = trio.current_time()
                is_made = await self._remake(place.owner, place.media, place.medium, self._folder)
                remade, failed = remade + is_made, failed + (not is_made)
                await trio.sleep(min(REST_S_MAX, REST * (trio.current_time() - began)))
            if is_complete or remade + failed >= RECORDED_PHOTOS:
                command = RecordRemake(
                    remake.begun_ms, place.owner, place.media, remade, failed, is_complete=is_complete
                )
                if not await self._record(partition, command) or is_complete:
                    return
                remade = failed = 0
            await trio.lowlevel.checkpoint()

    async def _record(self, partition: int, command: RecordRemake) -> bool:
        """Record progress. Returns False if the remake has ended, or if that is impossible now: then this
        node or another leader continues from the last record."""
        try:
            await self._database.do(partition, command, grows=False)
            return True
        except Refused:
            return False
        except CLUSTER_ERRORS as error:
            log.info("remake_interrupted", partition=partition, reason=str(error))
            await trio.sleep(RETRY_DELAY_S)
            self._woken.set()
            return False

    async def _remake(self, owner: int, media: int, medium: Media, folder: Path) -> bool:
        """Make the files of a medium again, in this folder. Returns False if that is not possible."""
        with trio.move_on_after(BUSY_TIMEOUT_S):
            while self._is_busy():
                await trio.sleep(BUSY_INTERVAL_S)
        for _ in range(TRIES_MAX):
            try:
                if not media_rows.is_photo(medium):
                    return await self._videos.remake(owner, media, medium, folder)
                await self._make(owner, media, medium, folder)
                return True
            except Refused:  # the medium was deleted or edited
                return True
            except (ImageRefused, *FAILED_TRIES) as error:
                log.warning("medium_not_remade", media=str(media), reason=str(error))
                return False
            except BlobArchived:
                problem = await self._photos.request_restore(medium.original)
                log.warning("medium_not_remade", media=str(media), reason=problem.detail)
                return False
            except HINDERED as error:
                log.info("remake_delayed", media=str(media), reason=f"{type(error).__name__}: {error}")
                await trio.sleep(RETRY_DELAY_S)
            finally:
                with trio.CancelScope(shield=True):
                    await trio.to_thread.run_sync(remove_folder, folder)
        return False

    async def _make(self, owner: int, media: int, medium: Media, folder: Path) -> None:
        await self._photos.bring(medium.original, folder)
        await trio.to_thread.run_sync(join_parts, folder)
        job = MakeVariants(folder / ORIGINAL, folder / "made", focus_of(medium), edit=edit_of(medium))
        processed = await self._pool.run(job)
        variants = await store_variants(self._receiver, media, owner, processed)
        # Facts are read only once: the owner may have changed them, and posts must reveal nothing new.
        more = more_about(facts=None)
        raw_type = processed.raw_type(self._database.level)
        command = ReplaceVariants(
            owner, media, source_of(medium), processed.placeholder, variants, more, raw_type
        )
        await self._database.do(partition_of(media), command, delivered_to=ALL_DESTINATIONS)
        with self._database.read() as rows:
            now = media_rows.get(rows, owner, media)
        if now is not None and focus_of(now) != focus_of(medium):  # another one was chosen meanwhile
            self.request(owner, media)

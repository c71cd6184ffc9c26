"""Makes the vectors of the partitions that this node leads, one at a time, the newest photo first.

Its pictures are the site's own JPEG files, so no failure is final. If a photo is at fault, the others go on
without it. If the node is at fault, all of them wait.
"""

import math
import os
from collections.abc import Callable
from typing import Final, NamedTuple

import trio

from cluster.partition.commands import Refused
from cluster.replication.waiters import StorageFull
from node.blobs.worker_files import HINDERED, ORIGINAL, PhotoFiles, remove_folder
from node.features.picture_search.census import Census, WaitingPhoto
from node.features.picture_search.commands import StoreVector
from node.features.picture_search.installations import Installations
from node.features.picture_search.jobs import EncodePicture
from node.features.picture_search.model.files import Manifest, installed_model
from node.features.video.brake import BACKGROUND, Brake
from node.images.worker_pool import FAILED_TRIES, Pool, PoolSettings, WorkerHindered
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.supervision import Skipped
from node.social.feature_levels import Level
from node.social.picture_vectors import PictureVector
from storage.ids import partition_of
from storage.shard import DAMAGE

log = get_logger("picture_search")

# Loading the model takes a second, so the worker is seldom replaced. It still ends when it is idle.
VECTOR_POOL: Final = PoolSettings(workers=1, nice=15, policy=os.SCHED_BATCH, cpu_s=60, jobs_per_worker=5000)
IDLE_INTERVAL_S: Final = 10.0  # between two checks of the model, the feature level and the retries
UPLOADS_INTERVAL_S: Final = 0.2
PAUSE_S: Final = 0.1  # after a failure; doubles with each one in a row that may be the node's fault
PAUSE_S_MAX: Final = 30.0
RETRY_DELAY_S: Final = 5.0  # for one photo; doubles with each of its failures
RETRY_DELAY_S_MAX: Final = 3600.0
# Failed retries take at most a fifth of the time, so older photos get their turn.
RETRY_REST_RATIO: Final = 4
RETRIES_MAX: Final = 10_000  # photos; beyond that, the earliest failure is retried at once
NODE_FAULTS: Final = (WorkerHindered, StorageFull)


class _Retry(NamedTuple):
    at: float
    delay_s: float
    reason: str


class PictureIndexer:
    """`has_uploads` returns whether new photos or videos wait for their variants."""

    def __init__(self, node: Node, pool: Pool, has_uploads: Callable[[], bool]) -> None:
        self.census = Census(node.database, self.wake)
        self.pool = pool
        self.failures = 0  # attempts, since the start
        self.has_uploads = has_uploads
        self._brake = Brake(pool, has_uploads, BACKGROUND)
        self._node = node
        self._database = node.database
        self._data = node.directory.path.absolute()
        self._folder = node.directory.work.absolute() / "picture-vector"
        self._woken = trio.Event()
        self._retries: dict[WaitingPhoto, _Retry] = {}  # the latest failure last
        self._retries_from = -math.inf
        self._pause_s = PAUSE_S
        self._fault = ""  # of the node

    @property
    def error(self) -> str:
        """The reason of the latest failure that is not overcome yet; empty without one."""
        pending = filter(self._is_pending, reversed(self._retries))
        return self._fault or next(
            (f"post {photo.post}: {self._retries[photo].reason}" for photo in pending), ""
        )

    def wake(self, *_: object) -> None:
        self._woken.set()

    def check_model(self) -> Manifest | None:
        """Return the model, which operators may install or remove while the node runs."""
        manifest = installed_model(self._data)
        self.census.use_model(manifest.revision if manifest else "")
        return manifest

    async def run(self) -> None:
        """Run until cancelled."""
        while True:
            self._node.get(Installations).check_peers()  # here, so that an idle node needs no further timer
            is_on = self.check_model() is not None and self._database.level >= Level.VERSION_1_2
            if is_on and self.has_uploads():
                await trio.sleep(UPLOADS_INTERVAL_S)
                continue
            self._woken = trio.Event()
            photo = (self._due_retry() or await self._newest()) if is_on else None
            if photo is None:
                self._fault = ""
                with trio.move_on_after(IDLE_INTERVAL_S):
                    await self._woken.wait()
            elif not self.has_uploads():
                await self._attempt(photo)

    def _due_retry(self) -> WaitingPhoto | None:
        now = trio.current_time()
        due = (photo for photo, retry in self._retries.items() if retry.at <= now)
        return next(due, None) if now >= self._retries_from else None

    def _is_pending(self, photo: WaitingPhoto) -> bool:
        return self._node.engine.leads(partition_of(photo.post)) and self.census.is_waiting(photo)

    async def _newest(self) -> WaitingPhoto | None:
        photos, skipped = list[WaitingPhoto](), Skipped("picture search")
        for partition in range(self._node.partitions):
            if self._node.engine.leads(partition) and self._database.is_reachable(partition):
                with skipped.if_unavailable(partition):
                    photos += (tally.newest for tally in await self.census.tallies(partition) if tally.newest)
        return max(photos, default=None)

    async def _attempt(self, photo: WaitingPhoto) -> None:
        began, is_retry = trio.current_time(), photo in self._retries
        await trio.lowlevel.checkpoint()  # Thousands of obsolete retries may follow each other.
        try:
            if self._is_pending(photo):
                await self._index(photo)
                self._fault, self._pause_s = "", PAUSE_S
            self._forget(photo)
        except Refused as refusal:  # The photo was cropped or deleted meanwhile.
            log.debug("vector_refused", media=str(photo.media), code=refusal.code)
            self._defer(photo, reason=refusal.detail)
        except (*FAILED_TRIES, *HINDERED, *DAMAGE) as error:
            self.failures += 1
            log.warning("vector_failed", media=str(photo.media), reason=f"{type(error).__name__}: {error}")
            self._fault = str(error) if isinstance(error, NODE_FAULTS) else ""
            if not self._fault:
                self._defer(photo, reason=str(error))
            may_repeat = isinstance(error, (*NODE_FAULTS, *FAILED_TRIES, OSError))
            self._pause_s = min(2 * self._pause_s, PAUSE_S_MAX) if may_repeat else PAUSE_S
            await trio.sleep(self._pause_s)
            if is_retry:
                now = trio.current_time()
                self._retries_from = now + RETRY_REST_RATIO * (now - began)

    async def _index(self, photo: WaitingPhoto) -> None:
        database, folder, partition = self._database, self._folder, partition_of(photo.owner)
        await database.require_space()
        try:
            await self._node.get(PhotoFiles).bring(photo.picture, folder)
            encoded = await self._brake.run(EncodePicture(folder / ORIGINAL, folder, self._data))
        finally:
            with trio.CancelScope(shield=True):
                await trio.to_thread.run_sync(remove_folder, folder)
        vector = PictureVector(encoded.model, encoded.values)
        await database.do(partition, StoreVector(photo.owner, photo.media, photo.picture, vector))
        await database.require_visible(partition)

    def _defer(self, photo: WaitingPhoto, *, reason: str) -> None:
        earlier = self._retries.pop(photo, None)
        delay_s = min(2 * earlier.delay_s, RETRY_DELAY_S_MAX) if earlier else RETRY_DELAY_S
        self._retries[photo] = _Retry(trio.current_time() + delay_s, delay_s, reason)
        self.census.defer(photo)
        if len(self._retries) > RETRIES_MAX:
            self._forget(next(iter(self._retries)))

    def _forget(self, photo: WaitingPhoto) -> None:
        self._retries.pop(photo, None)
        self.census.resume(photo)

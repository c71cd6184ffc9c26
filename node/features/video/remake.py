"""Makes an old video again, with the present settings.

A new poster is made from the original, and the steps of its encoding begin anew. They are carried out like
those of new videos (`runner.py`), after all others and on any node. Until all of them are finished, the older
files are shown. Stopping a remake leaves the encoding that has begun: it ends by itself.
"""

from collections.abc import Callable
from pathlib import Path
from typing import Final

import trio

from node.blobs.receiver import UploadReceiver
from node.blobs.worker_files import store_variants
from node.features.video.commands import RemakeVideo
from node.features.video.recipes import VIDEO_SETTINGS, steps_again
from node.features.video.tasks import VideoTasks
from node.runtime.database import ALL_DESTINATIONS, Database
from node.social import encodings
from node.social import media as media_rows
from node.social.feature_levels import Level
from node.social.records import Media, Video
from storage.ids import partition_of

POLL_INTERVAL_S: Final = 1.0


class VideoRemaker:
    """`leads` returns whether this node leads a partition."""

    def __init__(
        self, database: Database, receiver: UploadReceiver, tasks: VideoTasks, leads: Callable[[int], bool]
    ) -> None:
        self._database = database
        self._receiver = receiver
        self._tasks = tasks
        self._leads = leads

    async def remake(self, owner: int, media: int, medium: Media, folder: Path) -> bool:
        """Make a video again in `folder`, which is the caller's. Returns once its encoding has ended: False
        if that failed, so that the video stays as it was. Raises Refused if it was deleted, and the errors of
        `VideoTasks`."""
        if _video_of(medium).remake is None:  # otherwise another leader has begun
            await self._begin(owner, media, medium, folder)
        while self._leads(partition_of(media)):
            with self._database.read() as rows:
                is_encoded = encodings.encoding(rows, media) is not None
                current = media_rows.get(rows, owner, media)
            if current is None:
                return True
            if not is_encoded:
                return _video_of(current).settings >= VIDEO_SETTINGS
            await trio.sleep(POLL_INTERVAL_S)
        return True  # the next leader goes on

    async def _begin(self, owner: int, media: int, medium: Media, folder: Path) -> None:
        await trio.to_thread.run_sync(lambda: folder.mkdir(mode=0o700, parents=True, exist_ok=True))
        inspected = await self._tasks.inspect(medium.original, medium.type, folder)
        variants = await store_variants(self._receiver, media, owner, inspected.poster)
        command = RemakeVideo(
            owner,
            media,
            medium.original,
            inspected.poster.placeholder,
            variants,
            VIDEO_SETTINGS,
            steps_again(inspected.facts),
            (inspected.facts.width, inspected.facts.height) if self._database.level >= Level.STRICT else None,
        )
        partition = partition_of(media)
        await self._database.do(partition, command, grows=False, delivered_to=ALL_DESTINATIONS)
        await self._database.visible(partition)


def _video_of(medium: Media) -> Video:
    return (medium.more or media_rows.NO_MORE).video or Video()

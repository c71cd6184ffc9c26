"""Videos that are being encoded, and those for which that failed, for admins."""

from itertools import islice
from typing import Final, Literal

import msgspec

from node.http.admin_routes import AdminRoutes
from node.http.request import Response, render
from node.runtime.node import Node
from node.social import encodings
from node.social.encodings import ENCODED, PLAIN, PREVIEW, STREAMS, progress_of
from node.social.keys import UserKey
from node.social.records import USERS, Encoding
from storage.rows import Reader

JOBS_MAX: Final = 1000

routes = AdminRoutes("admin_videos")


State = Literal["running", "failed"]


class VideoJob(msgspec.Struct, frozen=True):
    media_id: str
    owner: str
    state: State
    progress: int  # in percent, of all sizes together
    making: str  # "sound", "360p and 720p", …
    pieces: int  # of this step
    pieces_done: int
    failures: int  # of this step
    reason: str  # of the last failure


class VideoJobs(msgspec.Struct, frozen=True):
    jobs: tuple[VideoJob, ...]


@routes.add(
    "GET", "/v1/admin/media/jobs", "Videos that are being encoded, or failed", answers={200: VideoJobs}
)
def video_jobs(node: Node, rows: Reader) -> Response:
    found: list[VideoJob] = []
    for partition in range(node.partitions):
        for media, encoding in islice(encodings.encodings(rows, partition), JOBS_MAX - len(found)):
            found.append(_job(rows, media, encoding, "running"))
        for media, encoding in islice(encodings.failed_encodings(rows, partition), JOBS_MAX - len(found)):
            found.append(_job(rows, media, encoding, "failed"))
    return render(VideoJobs(tuple(found)))


def _job(rows: Reader, media: int, encoding: Encoding, state: State) -> VideoJob:
    step = encoding.steps[encoding.step]
    owner = USERS.get(rows, UserKey(encoding.owner))
    edges = " and ".join(f"{min(size)}p" for size in step.sizes)
    making = {STREAMS: f"sound and {edges}" if edges else "sound", PLAIN: "MP4", PREVIEW: "preview"}
    return VideoJob(
        str(media),
        owner.username if owner else "",
        state,
        progress_of(encoding),
        edges if step.kind in ENCODED else making[step.kind],
        step.pieces,
        encoding.recorded,
        len(encoding.failures),
        encoding.reason,
    )

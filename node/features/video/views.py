"""Videos that are being encoded, as the API shows them to admins."""

from itertools import islice
from typing import Final, Literal

import msgspec

from node.social import encodings
from node.social.encodings import ENCODED, PLAIN, PREVIEW, STREAMS, progress_of
from node.social.keys import UserKey
from node.social.records import USERS, Encoding
from storage.rows import Reader

JOBS_MAX: Final = 1000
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


def view_jobs(rows: Reader, partitions: int) -> VideoJobs:
    """Return up to JOBS_MAX running and failed encodings."""
    jobs: list[VideoJob] = []
    for partition in range(partitions):
        for media, encoding in islice(encodings.encodings(rows, partition), JOBS_MAX - len(jobs)):
            jobs.append(_job(rows, media, encoding, "running"))
        for media, encoding in islice(encodings.failed_encodings(rows, partition), JOBS_MAX - len(jobs)):
            jobs.append(_job(rows, media, encoding, "failed"))
    return VideoJobs(tuple(jobs))

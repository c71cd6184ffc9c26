"""Videos that are being encoded, as the API shows them to admins."""

from itertools import islice
from typing import Final, Literal, get_args

import msgspec

from node.social import encodings
from node.social.encodings import ENCODED, PLAIN, PREVIEW, STREAMS, progress_of
from node.social.keys import UserKey
from node.social.records import USERS, Encoding
from storage.rows import Reader

JOBS_MAX: Final = 1000  # listed running ones, and as many failed ones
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


class VideoJobs(msgspec.Struct, frozen=True, omit_defaults=True):
    jobs: tuple[VideoJob, ...]
    has_more: bool = False  # others are listed once these have ended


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
    """Return up to JOBS_MAX encodings of each state, so that a large import hides no failure."""
    jobs: list[VideoJob] = []
    has_more = False
    for state in get_args(State):
        find = encodings.encodings if state == "running" else encodings.failed_encodings
        scan = (entry for partition in range(partitions) for entry in find(rows, partition))
        jobs += [_job(rows, media, encoding, state) for media, encoding in islice(scan, JOBS_MAX)]
        has_more |= any(scan)
    return VideoJobs(tuple(jobs), has_more)

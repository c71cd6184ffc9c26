"""Media jobs, in the partition of the media's owner: pending, claimed by a worker, or failed.

A worker claims an attempt for a limited time. `CompleteJob` and `FailJob` name the attempt, and are refused
unless it is the claimed one, so it does no harm if two workers process the same job. A medium has three tries
with exponential backoff, measured by the times in the commands. Then its job becomes a dead letter, until an
admin retries or drops it. So does the encoding of a video (`video/commands.py`). An image that is rejected
for its content fails immediately, without a dead letter.

The job runner (`media/job_runner.py`) decides which attempts count as tries. It releases attempts that
failed for reasons outside of the image, and expired claims, so that such failures never make a dead letter.
As a safeguard, claiming over an expired claim counts as a try. So a worker that never releases its claims
cannot retry a job forever.

    waiting ──ClaimJob──▶ claimed ──CompleteJob──▶ (job deleted, medium ready)
       ▲                   │  │  └─FailJob, permanently──▶ (job deleted, medium failed)
       ├──ReleaseClaim─────┘  │
       ├──FailJob (or a claim over an expired one), with tries left
       └──RetryFailed── dead letter ◀──the same without tries left
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import findings as checks
from node.social import media as media_rows
from node.social.encodings import shown_progress, take_failed
from node.social.feature_levels import Level
from node.social.findings import PictureChecks
from node.social.keys import EncodingKey, FailedJobKey, JobDueKey, JobKey, PostKey
from node.social.media import FAILED, NO_MORE, READY, STORED, replace
from node.social.post_kinds import is_upload
from node.social.post_states import is_deleted
from node.social.publication import advance, update_ready
from node.social.records import (
    ENCODINGS,
    FAILED_JOBS,
    JOBS,
    JOBS_DUE,
    POSTS,
    VARIANTS,
    FailedJob,
    Job,
    Media,
    MediaMore,
    Post,
    VariantPair,
)
from storage.keys import U16, U64, Key
from storage.records import Codec
from storage.rows import PRESENT, Present, Reader, Table

TRIES_MAX: Final = 3  # unless the command sets another number
BACKOFF_MS: Final = 10_000  # before the second try; doubles with each; the command may set another
REASON_MAX: Final = 500  # characters of a failure's reason; longer ones are cut
MEDIA_ID_MAX: Final = (1 << 64) - 1  # ids have 64 bits
# Refusals which mean that an attempt has ended, or never began.
STALE: Final = frozenset({"not_found", "stale_attempt", "conflict"})
FAILED_UPLOAD_MS: Final = (
    5000  # for which a failed upload to an album stays, so that its request can read why
)


class FailedUploadKey(Key, kind=0xA9):
    """Uploads to albums that could not be processed, by the time at which they are deleted."""

    partition: U16
    due_ms: U64
    post: U64


FAILED_UPLOADS: Final = Table(FailedUploadKey, Codec(Present))


class ClaimJob(msgspec.Struct, array_like=True, frozen=True, tag=125):
    """Claims the job's next attempt. Returns `Claimed`.

    The job runner releases expired claims first. As a guard, claiming over one that was not released costs a
    try. The result is None if that was the last one: the job is then a dead letter.
    """

    media: int
    attempt: int  # the job's attempt + 1
    worker: str
    until_ms: int
    tries_max: int = TRIES_MAX


class Claimed(msgspec.Struct, array_like=True, frozen=True):
    owner: int
    original: bytes
    size: int
    mime: str


class CompleteJob(msgspec.Struct, array_like=True, frozen=True, tag=126):
    """The variants are stored and referenced in the partitions of their hashes."""

    media: int
    attempt: int
    width: int  # pixels, upright
    height: int
    placeholder: str
    variants: tuple[VariantPair, ...]  # in the order of VARIANTS
    more: MediaMore | None = None  # what else was found out; only from Level.VIDEOS on
    checks: PictureChecks | None = None  # only from `Level.MODERATION` on
    raw_type: str = ""  # of a raw file that was uploaded as TIFF; only from level 12 on


class FailJob(msgspec.Struct, array_like=True, frozen=True, tag=127):
    media: int
    attempt: int
    reason: str
    permanent: bool  # the image itself is refused: no retry would help
    tries_max: int = TRIES_MAX
    backoff_ms: int = BACKOFF_MS


class ReleaseClaim(msgspec.Struct, array_like=True, frozen=True, tag=128):
    """The worker's node stops: the job is due again and the attempt costs no try."""

    media: int
    attempt: int


class RetryFailed(msgspec.Struct, array_like=True, frozen=True, tag=129):
    """Sent by an admin: a dead letter gets three new tries."""

    media: int


class DropFailed(msgspec.Struct, array_like=True, frozen=True, tag=130):
    """Sent by an admin: deletes the dead letter; the medium stays failed."""

    media: int


def make_job(apply: Apply, owner: int, media_id: int, attempt: int = 0) -> None:
    """Create a job that is due at once for a stored medium."""
    _write(apply, media_id, None, Job(attempt, "", 0, apply.now, "", owner, attempt))


def _write(apply: Apply, media_id: int, before: Job | None, after: Job) -> None:
    if before is not None and before.due_ms != after.due_ms:
        JOBS_DUE.delete(apply, JobDueKey(apply.partition, before.due_ms, media_id))
    if before is None or before.due_ms != after.due_ms:
        JOBS_DUE.put(apply, JobDueKey(apply.partition, after.due_ms, media_id), PRESENT)
    JOBS.put(apply, JobKey(media_id), after)


def _remove(apply: Apply, media_id: int, job: Job) -> None:
    JOBS_DUE.delete(apply, JobDueKey(apply.partition, job.due_ms, media_id))
    JOBS.delete(apply, JobKey(media_id))


def claim_job(apply: Apply, command: ClaimJob) -> Claimed | None:
    job = JOBS.get(apply, JobKey(command.media))
    if job is None:
        raise Refused("not_found", f"medium {command.media} has no job")
    if command.attempt != job.attempt + 1:
        raise Refused(
            "stale_attempt", f"medium {command.media}: attempt {command.attempt}, next is {job.attempt + 1}"
        )
    if job.due_ms > apply.now:
        raise Refused("conflict", f"medium {command.media}: not due for {job.due_ms - apply.now} ms")
    if job.worker and job.attempt - job.free >= command.tries_max:
        _make_dead_letter(apply, command.media, job, f"worker {job.worker} was not heard of again")
        return None
    medium = _medium(apply, job, command.media)
    claimed = replace(
        job,
        attempt=command.attempt,
        worker=command.worker,
        until_ms=command.until_ms,
        due_ms=command.until_ms,
    )
    _write(apply, command.media, job, claimed)
    return Claimed(job.owner, medium.original, medium.size, medium.type)


def complete_job(apply: Apply, command: CompleteJob) -> None:
    job = _claimed(apply, command.media, command.attempt)
    if len(command.variants) != len(VARIANTS):
        raise Refused("invalid_field", f"variants: {len(command.variants)}, want {', '.join(VARIANTS)}")
    medium = _medium(apply, job, command.media)
    ready = replace(
        medium,
        state=READY,
        type=command.raw_type or medium.type,
        width=command.width,
        height=command.height,
        placeholder=command.placeholder,
        variants=command.variants,
        failure="",
    )
    if command.more is not None and apply.level >= Level.VIDEOS:
        ready = media_rows.with_more(ready, **found_out(command.more))
    if apply.level >= Level.VERSION_1_1 and medium.more and medium.more.facts is not None:
        ready = media_rows.with_more(ready, facts=medium.more.facts)  # those of an archive
    _remove(apply, command.media, job)
    checks.processed(apply, job.owner, command.media, ready, command.checks)
    advance(apply, job.owner, command.media, medium, ready)


def found_out(more: MediaMore) -> dict[str, Any]:
    """Return the fields that a worker has filled. The medium's others stay as they are."""
    return {
        name: value for name, value in msgspec.structs.asdict(more).items() if value != getattr(NO_MORE, name)
    }


def fail_job(apply: Apply, command: FailJob) -> None:
    job = _claimed(apply, command.media, command.attempt)
    reason = command.reason[:REASON_MAX]
    if command.permanent:
        _remove(apply, command.media, job)
        _fail_medium(apply, command.media, job, reason)
        return
    tries = job.attempt - job.free
    if tries >= command.tries_max:
        _make_dead_letter(apply, command.media, job, reason)
        return
    due = apply.now + (command.backoff_ms << (tries - 1))
    waiting = replace(job, worker="", until_ms=0, due_ms=due, reason=reason)
    _write(apply, command.media, job, waiting)


def release_claim(apply: Apply, command: ReleaseClaim) -> None:
    job = _claimed(apply, command.media, command.attempt)
    waiting = replace(job, worker="", until_ms=0, due_ms=apply.now, free=job.free + 1)
    _write(apply, command.media, job, waiting)


def retry_failed(apply: Apply, command: RetryFailed) -> None:
    letter = _remove_dead_letter(apply, command.media)
    medium = media_rows.get(apply, letter.owner, command.media)
    if medium is None:
        raise AssertionError(f"medium {command.media} of a dead letter has no row")
    encoding = take_failed(apply, command.media)
    if encoding is not None and medium.more is not None and medium.more.video is not None:
        ENCODINGS.put(apply, EncodingKey(apply.partition, command.media), encoding)
        progress = 0 if shown_progress(encoding) is not None else None
        video = replace(medium.more.video, progress=progress, failure="")
        update_ready(apply, letter.owner, command.media, medium, media_rows.with_more(medium, video=video))
        return
    make_job(apply, letter.owner, command.media, letter.attempts)
    advance(apply, letter.owner, command.media, medium, replace(medium, state=STORED, failure=""))


def drop_failed(apply: Apply, command: DropFailed) -> None:
    _remove_dead_letter(apply, command.media)
    take_failed(apply, command.media)


def _remove_dead_letter(apply: Apply, media_id: int) -> FailedJob:
    key = FailedJobKey(apply.partition, media_id)
    letter = FAILED_JOBS.get(apply, key)
    if letter is None:
        raise Refused("not_found", f"no failed job of medium {media_id}")
    FAILED_JOBS.delete(apply, key)
    return letter


def _claimed(apply: Apply, media_id: int, attempt: int) -> Job:
    job = JOBS.get(apply, JobKey(media_id))
    if job is None:
        raise Refused("not_found", f"medium {media_id} has no job")
    if attempt != job.attempt or not job.worker:
        raise Refused("stale_attempt", f"medium {media_id}: attempt {attempt} is not the claimed one")
    return job


def _medium(apply: Apply, job: Job, media_id: int) -> Media:
    medium = media_rows.get(apply, job.owner, media_id)
    if medium is None:
        raise AssertionError(f"medium {media_id} of a job has no row")
    return medium


def _make_dead_letter(apply: Apply, media_id: int, job: Job, reason: str) -> None:
    _remove(apply, media_id, job)
    letter = FailedJob(job.owner, job.attempt, reason, apply.now)
    FAILED_JOBS.put(apply, FailedJobKey(apply.partition, media_id), letter)
    _fail_medium(apply, media_id, job, reason)


def _fail_medium(apply: Apply, media_id: int, job: Job, reason: str) -> None:
    medium = _medium(apply, job, media_id)
    advance(apply, job.owner, media_id, medium, replace(medium, state=FAILED, failure=reason))
    if apply.level >= Level.VERSION_1_1:
        for post_id in medium.posts:
            note_failed_upload(apply, post_id, POSTS.get(apply, PostKey(post_id)))


def note_failed_upload(apply: Apply, post_id: int, post: Post | None) -> None:
    """Have the post deleted soon, if it is a failed upload to an album (`albums/upload_commands.py`)."""
    if post is not None and is_failed_upload(post):
        FAILED_UPLOADS.put(
            apply, FailedUploadKey(apply.partition, apply.now + FAILED_UPLOAD_MS, post_id), PRESENT
        )


def is_failed_upload(post: Post) -> bool:
    return is_upload(post) and post.status == FAILED and len(post.media) == 1 and not is_deleted(post)


# --- reads ---------------------------------------------------------------------------------------------
class DueJob(NamedTuple):
    media: int
    job: Job


def jobs_due(
    rows: Reader,
    partition: int,
    now: int,
    limit: int,
    *,
    passing: Callable[[int], bool] = lambda media: False,
    beyond: JobDueKey | None = None,
) -> list[DueJob]:
    """Jobs that `ClaimJob` would accept now (due, or with an expired claim), oldest first. Skips media that
    are `passing`, and everything up to `beyond`."""
    keys: list[JobKey] = []
    for key, _ in JOBS_DUE.scan(rows, partition, beyond=beyond):
        if key.due_ms > now or len(keys) == limit:
            break
        if not passing(key.media):
            keys.append(JobKey(key.media))
    jobs = JOBS.get_many(rows, keys)
    return [DueJob(key.media, jobs[key]) for key in keys]


def is_for_album(rows: Reader, media_id: int) -> bool:
    """Return whether only an upload to an album waits for the medium's job."""
    job = JOBS.get(rows, JobKey(media_id))
    medium = media_rows.get(rows, job.owner, media_id) if job else None
    post = POSTS.get(rows, PostKey(medium.posts[0])) if medium and len(medium.posts) == 1 else None
    return post is not None and is_upload(post)


def next_due_ms(rows: Reader, partition: int, after_ms: int | None = None) -> int | None:
    """Return the time at which the partition's next job after `after_ms` is due; None without one."""
    beyond = None if after_ms is None else JobDueKey(partition, after_ms, MEDIA_ID_MAX)
    for key, _ in JOBS_DUE.scan(rows, partition, beyond=beyond):
        return key.due_ms
    return None


def failed_job(rows: Reader, partition: int, media_id: int) -> FailedJob | None:
    return FAILED_JOBS.get(rows, FailedJobKey(partition, media_id))


def failed_jobs(rows: Reader, partition: int, beyond: int, limit: int) -> list[tuple[int, FailedJob]]:
    """Dead letters of a partition ordered by medium id, after the id `beyond` (0: from the first)."""
    after = FailedJobKey(partition, beyond) if beyond else None
    scan = FAILED_JOBS.scan(rows, partition, beyond=after)
    return [(key.media, letter) for _, (key, letter) in zip(range(limit), scan, strict=False)]


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    ClaimJob: claim_job,
    CompleteJob: complete_job,
    FailJob: fail_job,
    ReleaseClaim: release_claim,
    RetryFailed: retry_failed,
    DropFailed: drop_failed,
}

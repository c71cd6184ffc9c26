"""Runs the media jobs of the partitions that this node leads.

A job is a row (`node/social/media_jobs.py`). The runner claims it with a command, has a worker process make
the variants, stores each as a blob, and reports with a command. So a job survives the loss of a worker, of
the node, and of the waiting client. The runner starts with a partition when the node becomes its leader, and
cancels its jobs when it loses the leadership. It finds jobs in the rows, and in the commits that write them;
it sleeps until the next one is due.

Only a fault of the image counts against a job: the image is refused permanently, or costs a try if it crashes
a worker and a valid image does not (`images/canary_image.py`). Anything else that interrupts a job (a killed
or frozen process, a slow machine, an original that no node can supply, a full disk, no majority) proves
nothing about the image: the runner releases the claim and retries forever, at growing intervals. An expired
claim costs no try, either. It is released at once when this node becomes leader and cannot reach the claim's
worker.

Jobs wait for a worker unclaimed, with their originals fetched, so a job without an available original blocks
no other. An original that is stored as parts becomes one file once a worker is free.

Uploads to albums come in hundreds, so they have workers of their own, and no post waits for them.
"""

import math
import shutil
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import trio

from cluster.blob_replication.fetching import Fetching, Links
from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.raft.ready import LeaderStatus
from node.blobs.receiver import UploadReceiver
from node.blobs.step_retries import JOB_RETRIES, with_retries
from node.blobs.worker_files import (
    CLUSTER_ERRORS,
    HINDERED,
    PhotoFiles,
    join_parts,
    remove_folder,
    store_variants,
)
from node.features.checks.publishing import has_links
from node.features.checks.site_checks import SiteChecks
from node.features.media.imported_facts import facts_as_shown, shown_by_imports
from node.features.media.rights_commands import rights_of
from node.features.media.text_commands import CompleteDescribedJob, FileTexts
from node.features.video import support as video_support
from node.features.video.commands import CompleteVideo
from node.features.video.recipes import VIDEO_SETTINGS, steps
from node.features.video.tasks import INSPECTIONS_PARALLEL_MAX, Medium, VideoTasks
from node.images.canary_image import good_picture
from node.images.jobs import Loop, MakeLoop
from node.images.probe import MP4, VIDEO
from node.images.variant_specs import CENTRE, ImageRefused, Point, Processed, more_about
from node.images.worker_pool import FAILED_TRIES, Pool, WorkerDied, WorkerHindered
from node.runtime import supervision
from node.runtime.database import ALL_DESTINATIONS, Database
from node.runtime.logs import get_logger
from node.social import media as media_rows
from node.social import media_jobs, newcomers
from node.social.album_uses import guest_of
from node.social.feature_levels import Level
from node.social.keys import JobDueKey, JobKey, UserKey
from node.social.media_jobs import STALE, DueJob
from node.social.records import JOBS, USERS, Job, MediaMore, PhotoDescription, PhotoEdit, Video
from storage import presence
from storage.blobs import Blobs
from storage.ids import partition_of
from storage.rows import Reader
from storage.system_entries import contents

log = get_logger("media")

# How long a job waits if its node was lost and returned before another became leader. A longer job continues
# as long as its node leads: no other node claims it.
CLAIM_MS: Final = 2 * 60 * 1000
JOBS_LOOKED_AT_MAX: Final = 16  # per partition and check, besides running and delayed jobs
JOBS_RUNNING_MAX: Final = 256  # of the node; most wait for a worker, and further ones stay rows meanwhile
ALBUM_JOBS_RUNNING_MAX: Final = JOBS_RUNNING_MAX // 2  # the others are kept for posts
FETCHES_MAX: Final = 32  # originals at once: half of FETCHES_MAX in cluster/blob_replication/fetching.py
# Delayed jobs that run at once: fewer than FETCHES_MAX, to leave room for new ones.
RETRIES_PARALLEL_MAX: Final = 16
RELEASE_TIMEOUT_S: Final = 2.0  # for releasing claims when the node stops
# Until the next check of a partition that has, or may have, more due jobs than were started.
POLL_INTERVAL_MS: Final = 1000
RETRY_DELAY_MS: Final = 1000  # before the first retry of a delayed job; doubles with each
RETRY_DELAY_MS_MAX: Final = 64 * RETRY_DELAY_MS
CLUSTER_RETRY_DELAY_MS_MAX: Final = 4 * RETRY_DELAY_MS  # if the cluster must recover: it does so as a whole
CLAIMS_RELEASED_MAX: Final = 1000  # per partition when this node becomes leader; further ones expire
CLAIMS_WITHIN_MS: Final = 10 * 60 * 1000  # a claim expires at most this much later
WAITING_MAX: Final = 1000  # delayed jobs that the node remembers; others are retried in turn
_JOB, _JOB_DUE = JobKey.KIND, JobDueKey.KIND  # the third byte of such a key


class Tries(msgspec.Struct, frozen=True):
    """The number of tries of a job, and the delay after its first failure; it doubles with each."""

    most: int = media_jobs.TRIES_MAX
    backoff_ms: int = media_jobs.BACKOFF_MS


class Wait(NamedTuple):
    """A delayed job: the number of delays in a row, and the time of its next retry."""

    times: int
    until_ms: int


class JobRunnerStatistics(msgspec.Struct, frozen=True):
    running: int
    hindered: int  # jobs that are retried for reasons outside their images
    waiting: int  # partitions with a job that is due or will be
    done: int
    refused: int
    failed: int
    repeated: int  # attempts that were not the first of their job


class JobRunner:
    """Runs the media jobs of a node. Start `run` in the node's nursery. `worker` names this boot of the node
    in claims.

    `rows_changed` and `leader_changed` receive the engine's events.
    """

    row_kinds = (_JOB, _JOB_DUE)

    def __init__(
        self,
        database: Database,
        intake: UploadReceiver,
        blobs: Blobs,
        fetching: Fetching,
        pool: Pool,
        album_pool: Pool,
        folder: Path,
        worker: str,
        slots: int,
        tries: Tries,
        videos: VideoTasks,
        checks: SiteChecks,
        prepare: Callable[[Medium, int], None],
        new_account_ms: int,
    ) -> None:
        self._new_account_ms = new_account_ms
        self._prepare = prepare  # a video of so many milliseconds, which can be copied and is published soon
        self._videos = videos
        self._lists = checks.lists  # of forbidden pictures
        self._texts = checks.texts
        self._tries = tries
        self._database = database
        self._engine = database.router.engine
        self._leads = self._engine.leads
        self._homes: frozenset[int] = frozenset()  # partitions that may have jobs; set by `run`
        self._intake = intake
        self._pool = pool
        self.album_pool = album_pool
        # One job stores its variants while the next is processed.
        self._album_slots = trio.CapacityLimiter(album_pool.settings.workers + 1)
        self._for_albums: set[int] = set()  # the media of such running jobs
        self._folder = folder  # on the file system of the blobs; emptied at the start
        self._worker = worker
        self._slots = trio.CapacityLimiter(slots)
        self._video_slots = trio.CapacityLimiter(INSPECTIONS_PARALLEL_MAX)
        self._photos = PhotoFiles(database, blobs, fetching, FETCHES_MAX)
        self._due: dict[int, int] = {}  # partition → time of the next check, ms
        self._running: dict[int, trio.CancelScope] = {}  # by medium
        # By partition and medium. Kept out of the rows, because another leader may succeed where this node
        # fails.
        self._waits: dict[int, dict[int, Wait]] = {}
        # The last job of a check that could not start all. The next check continues after it, so that delayed
        # jobs that are not remembered cannot hide the others.
        self._beyond: dict[int, JobDueKey] = {}
        self._led: set[int] = set()
        self._taken_up: set[int] = set()  # those of them whose old claims are to be released
        self._is_reachable: Callable[[bytes], bool] = _nobody_is  # returns whether another node is reachable
        self._woken = trio.Event()
        self._finished: dict[int, list[trio.Event]] = {}
        self._done = self._refused = self._failed = self._repeated = 0

    def attach(self, links: Links) -> None:
        """Connect the runner to the links of a node that has peers."""
        self._is_reachable = links.reachable

    def wake(self, media: int) -> None:
        """Check for a job of this medium, which was created or is due again. The partition's leader also
        learns of it from the rows, but only after the commit."""
        partition = partition_of(media)
        self._waits.get(partition, {}).pop(media, None)
        if partition in self._led:
            self._schedule_check(partition, 0)

    def _schedule_check(self, partition: int, due_ms: int) -> None:
        self._due[partition] = min(due_ms, self._due.get(partition, due_ms))
        self._woken.set()

    def leader_changed(self, partition: int, _: LeaderStatus) -> None:
        """React to a change of leadership: this node became leader of a partition, or is no longer."""
        if partition not in self._homes or (partition in self._led) == self._leads(partition):
            return
        if self._leads(partition):
            self._led.add(partition)
            self._taken_up.add(partition)
            self._schedule_check(partition, 0)
            return
        self._led.discard(partition)
        self._taken_up.discard(partition)
        self._due.pop(partition, None)
        self._waits.pop(partition, None)
        self._beyond.pop(partition, None)
        for media, scope in self._running.items():
            if partition_of(media) == partition:
                scope.cancel()

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        """Process the rows that a commit wrote or removed."""
        for key in keys:
            if key[2] == _JOB_DUE:
                due = JobDueKey.decode(key)
                if due.partition in self._led:
                    self._schedule_check(due.partition, due.due_ms)
            elif key[2] == _JOB and self._finished:
                self._job_changed(JobKey.decode(key).media)

    def _job_changed(self, media: int) -> None:
        """React to a job's row. If another node runs the job, its row shows that an attempt has ended."""
        if media not in self._finished or media in self._running:
            return
        with self._database.read() as rows:
            job = JOBS.get(rows, JobKey(media))
        if job is None or (job.attempt and not job.worker):
            self._tell_finished(media)

    def _tell_finished(self, media: int) -> None:
        for event in self._finished.get(media, ()):
            event.set()

    @contextmanager
    def expected(self, media: int) -> Iterator[trio.Event]:
        """Yield an event that is set when an attempt at this medium's job has ended. Register before `wake`,
        then check whether there is a job: it may have ended earlier."""
        event = trio.Event()
        waiters = self._finished.setdefault(media, [])
        waiters.append(event)
        try:
            yield event
        finally:
            waiters.remove(event)
            if not waiters and self._finished.get(media) is waiters:
                del self._finished[media]

    def statistics(self) -> JobRunnerStatistics:
        counts = self._done, self._refused, self._failed, self._repeated
        return JobRunnerStatistics(len(self._running), self._hindered, len(self._due), *counts)

    def running_for_posts(self) -> int:
        return len(self._running) - len(self._for_albums)

    @property
    def _hindered(self) -> int:
        return sum(map(len, self._waits.values()))

    # --- the loop --------------------------------------------------------------------------------------
    async def run(self, partitions: Iterable[int]) -> None:
        """Run until cancelled."""
        await trio.to_thread.run_sync(_empty, self._folder)
        self._homes = frozenset(partitions)
        for partition in self._homes:
            self.leader_changed(partition, self._engine.leader_status(partition))
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            while True:
                self._woken = trio.Event()
                looked_at = await self._looked_at()
                for stale in self._stale():
                    nursery.start_soon(self._give_back, stale)
                for due in self._take_due(looked_at):
                    scope = self._running[due.media] = trio.CancelScope()
                    nursery.start_soon(self._carry_out, due, scope)
                next_ms = min(self._due.values(), default=None)
                wait_s = math.inf if next_ms is None else max(0.05, (next_ms - now_ms()) / 1000)
                with trio.move_on_after(wait_s):
                    await self._woken.wait()

    def _stale(self) -> list[DueJob]:
        """Claims whose workers are unreachable, in partitions that this node has just begun to lead. They
        cost no try."""
        taken_up, self._taken_up = self._taken_up, set()
        stale: list[DueJob] = []
        with self._database.read() as rows:
            for partition in taken_up:
                if media_jobs.next_due_ms(rows, partition) is not None:
                    until = now_ms() + CLAIMS_WITHIN_MS
                    claimed = media_jobs.jobs_due(rows, partition, until, CLAIMS_RELEASED_MAX)
                    stale += [due for due in claimed if self._is_gone(due.job.worker)]
        return stale

    def _is_gone(self, worker: str) -> bool:
        if not worker or worker == self._worker:
            return False
        node = _node_of(worker)
        return node == _node_of(self._worker) or not self._is_reachable(node)

    async def _give_back(self, due: DueJob) -> None:
        """Release a claim; retry until that succeeds or the claim expires. A node also starts on a full disk,
        and its claim would keep the job from the present leader."""
        is_own = due.job.worker == self._worker
        while now_ms() < due.job.until_ms and (is_own or partition_of(due.media) in self._led):
            try:
                await self._tell(due.media, media_jobs.ReleaseClaim(due.media, due.job.attempt))
                break
            except CLUSTER_ERRORS as error:
                log.warning("claim_not_given_back", media=str(due.media), reason=str(error))
                await trio.sleep(RETRY_DELAY_MS / 1000)
        self._look_again(due.media)

    def _look_again(self, media: int, due_ms: int = 0) -> None:
        if partition_of(media) in self._led:
            self._schedule_check(partition_of(media), due_ms)

    async def _looked_at(self) -> list[int]:
        """Return the partitions that are due for a check, once the rows show the change that woke the runner:
        under load a command is answered before its commit. A partition woken from now on is checked again."""
        now = now_ms()
        turn = [partition for partition, at in self._due.items() if at <= now]
        for partition in turn:
            del self._due[partition]
        await self._engine.visible(*turn)
        return [partition for partition in turn if partition in self._led]

    def _take_due(self, partitions: list[int]) -> list[DueJob]:
        """Jobs to start now. Partitions without any are not checked until they are woken or due."""
        now = now_ms()
        begin: list[DueJob] = []
        again_room = RETRIES_PARALLEL_MAX - sum(map(self._is_hindered, self._running))
        with self._database.read() as rows:
            for partition in partitions:
                room = JOBS_RUNNING_MAX - len(self._running) - len(begin)
                again = self._over(rows, partition, now, min(again_room, room))
                again_room -= len(again)
                limit = min(JOBS_LOOKED_AT_MAX, room - len(again))
                beyond = self._beyond.pop(partition, None)
                is_crowded = len(self._for_albums) + len(begin) >= ALBUM_JOBS_RUNNING_MAX
                passing = partial(self._is_taken_or_for_album, rows) if is_crowded else self._is_taken
                due = media_jobs.jobs_due(rows, partition, now, limit, passing=passing, beyond=beyond)
                if due and len(due) == limit:
                    self._beyond[partition] = JobDueKey(partition, due[-1].job.due_ms, due[-1].media)
                begin += due + again
                times = [wait.until_ms for media, wait in self._waits_of(partition)]
                if len(due) == limit or beyond is not None or is_crowded:
                    times.append(now + POLL_INTERVAL_MS)
                elif (next_ms := media_jobs.next_due_ms(rows, partition, now)) is not None:
                    times.append(next_ms)
                if times:
                    self._schedule_check(partition, max(min(times), now + POLL_INTERVAL_MS))
        return begin

    def _over(self, rows: Reader, partition: int, now: int, limit: int) -> list[DueJob]:
        """Delayed jobs that are due for a retry, longest due first."""
        waits = [(wait.until_ms, media) for media, wait in self._waits_of(partition) if wait.until_ms <= now]
        due = []
        for _, media in sorted(waits)[:limit]:
            job = JOBS.get(rows, JobKey(media))
            if job is None or job.due_ms > now:  # deleted, or its claim is not released yet
                del self._waits[partition][media]
            else:
                due.append(DueJob(media, job))
        return due

    def _waits_of(self, partition: int) -> list[tuple[int, Wait]]:
        """Return the retry times of delayed jobs that are not running."""
        waits = self._waits.get(partition, {})
        return [(media, wait) for media, wait in waits.items() if media not in self._running]

    def _is_hindered(self, media: int) -> bool:
        return media in self._waits.get(partition_of(media), ())

    def _is_taken(self, media: int) -> bool:
        return media in self._running or self._is_hindered(media)

    def _is_taken_or_for_album(self, rows: Reader, media: int) -> bool:
        return self._is_taken(media) or media_jobs.is_for_album(rows, media)

    def _pool_of(self, media: int) -> Pool:
        return self.album_pool if media in self._for_albums else self._pool

    # --- one job ---------------------------------------------------------------------------------------
    async def _carry_out(self, due: DueJob, scope: trio.CancelScope) -> None:
        media = due.media
        due_ms = 0
        wait = None
        folder = self._folder / f"{media}-{due.job.attempt + 1}"
        try:
            with scope:
                try:
                    async with await self._bring(due, folder):
                        await trio.to_thread.run_sync(join_parts, folder)
                        await self._claim(due, folder)
                finally:
                    with trio.CancelScope(shield=True):
                        await trio.to_thread.run_sync(remove_folder, folder)
        except Refused as refusal:  # another worker was faster, or the medium was deleted
            log.debug("job_passed", media=str(media), code=refusal.code)
        except HINDERED as error:
            wait = self._next_wait(media, error)
            due_ms = wait.until_ms
            reason = f"{type(error).__name__}: {error}"
            log.warning("job_hindered", media=str(media), times=wait.times, reason=reason)
        except Exception as error:  # noqa: BLE001  # the other media go on
            supervision.report("media job", error, media=str(media))
            wait = self._next_wait(media, error)
            due_ms = wait.until_ms
        finally:
            del self._running[media]
            self._for_albums.discard(media)
            self._remember(media, wait)
            self._look_again(media, due_ms)
            self._tell_finished(media)

    async def _bring(self, due: DueJob, folder: Path) -> trio.CapacityLimiter:
        """Put the original into the job's folder for a worker: as `original`, or as numbered parts. Returns
        the limiter for jobs of its kind, so that photos do not wait for videos or albums."""
        with self._database.read() as rows:
            medium = media_rows.get(rows, due.job.owner, due.media)
            if media_jobs.is_for_album(rows, due.media):
                self._for_albums.add(due.media)
        if medium is None:
            raise Refused("not_found", f"medium {due.media} is gone")
        if medium.type.startswith(VIDEO):  # its worker gets the parts that it asks for
            await trio.to_thread.run_sync(lambda: folder.mkdir(mode=0o700, parents=True, exist_ok=True))
            return self._video_slots
        await self._photos.bring(medium.original, folder)
        return self._album_slots if due.media in self._for_albums else self._slots

    def _next_wait(self, media: int, error: Exception) -> Wait:
        times = self._waits.get(partition_of(media), {}).get(media, Wait(0, 0)).times
        delay_ms_max = CLUSTER_RETRY_DELAY_MS_MAX if isinstance(error, CLUSTER_ERRORS) else RETRY_DELAY_MS_MAX
        return Wait(times + 1, now_ms() + min(delay_ms_max, RETRY_DELAY_MS << min(times, 20)))

    def _remember(self, media: int, wait: Wait | None) -> None:
        partition = partition_of(media)
        waits = self._waits.get(partition, {})
        waits.pop(media, None)
        if wait is not None and partition in self._led and self._hindered < WAITING_MAX:
            self._waits.setdefault(partition, waits)[media] = wait

    async def _claim(self, due: DueJob, folder: Path) -> None:
        media, job = due.media, due.job
        if job.worker:  # it expired, but not because of the image
            await self._tell(media, media_jobs.ReleaseClaim(media, job.attempt))
        until = now_ms() + CLAIM_MS
        mine = msgspec.structs.replace(job, attempt=job.attempt + 1, worker=self._worker, until_ms=until)
        command = media_jobs.ClaimJob(media, mine.attempt, self._worker, until, self._tries.most)
        is_open = True
        try:
            claimed = await self._database.do(partition_of(media), command, media_jobs.Claimed | None)
            if claimed.result is not None:  # never happens: expired claims were released above
                await self._attempt(media, mine, claimed.result, folder)
            is_open = False
        except Refused as refusal:
            is_open = refusal.code not in STALE
            raise
        finally:
            if is_open:  # it may still be open; releasing a stale claim does no harm
                await self._let_go(DueJob(media, mine))

    async def _let_go(self, claim: DueJob) -> None:
        """Release the claim, because the node stops, the job is delayed or the leadership was lost: no fault
        of the image."""
        with trio.CancelScope(shield=True, deadline=trio.current_time() + RELEASE_TIMEOUT_S):
            try:
                await self._tell(claim.media, media_jobs.ReleaseClaim(claim.media, claim.job.attempt))
                return
            except CLUSTER_ERRORS:
                pass  # `_give_back` logs a lasting error
        self._nursery.start_soon(self._give_back, claim)

    async def _attempt(self, media: int, job: Job, claimed: media_jobs.Claimed, folder: Path) -> None:
        """Run an attempt. Returns when its end is reported. The attempt counts if the report was accepted."""
        self._repeated += job.attempt > 1
        report = await self._outcome(media, job, claimed, folder)
        if not await with_retries(JOB_RETRIES, partial(self._tell, media, report)):
            return
        if not isinstance(report, media_jobs.FailJob):
            self._done += 1
        elif report.permanent:
            self._refused += 1
        else:
            self._failed += 1

    async def _outcome(
        self, media: int, job: Job, claimed: media_jobs.Claimed, folder: Path
    ) -> media_jobs.CompleteJob | CompleteDescribedJob | CompleteVideo | media_jobs.FailJob:
        """Return the result of an attempt. Raises the errors in HINDERED."""
        owner = claimed.owner
        try:
            if claimed.mime.startswith(VIDEO):
                if missing := video_support.missing():  # the upload came to another node, which has it
                    reason = f"This video cannot be processed, because {missing}"
                    return media_jobs.FailJob(media, job.attempt, reason, False, tries_max=1)
                return await self._inspect_video(media, job, claimed, folder)
            # After any failure, no other image may influence the result, so the job gets a worker of its own.
            lists = await self._lists.current()
            with self._database.read() as rows:
                medium = media_rows.get(rows, owner, media)  # an imported photo may have a focus and an edit
                shown = shown_by_imports(rows, medium) if medium else set()
                keeps_credits = rights_of(rows, owner).keeps_credits
                if keeps_credits and medium is not None:  # a guest has not chosen to be named in files
                    keeps_credits = all(guest_of(rows, post) is None for post in medium.posts)
            focus = media_rows.focus_of(medium) if medium else CENTRE
            edit = PhotoEdit(credits=True) if keeps_credits else None
            if medium is not None and medium.more is not None and medium.more.edition:
                edit = medium.more.edit
            files = self._lists.files(lists)
            processed = await self._process(
                self._pool_of(media), folder, files, focus, edit, alone=bool(job.reason)
            )
            variants = await store_variants(self._intake, media, owner, processed)
        except ImageRefused as refusal:
            return media_jobs.FailJob(media, job.attempt, refusal.reason, permanent=True)
        except FAILED_TRIES as error:
            await self._check_workers(self._pool_of(media), folder, error)
            log.warning("job_failed", media=str(media), attempt=job.attempt, reason=str(error))
            tries = self._tries
            return media_jobs.FailJob(media, job.attempt, str(error), False, tries.most, tries.backoff_ms)
        has_all_facts = self._engine.level >= Level.VERSION_1_1
        facts = facts_as_shown(processed, shown) if has_all_facts else processed.standard_facts
        if self._engine.level >= Level.VERSION_1_2 and facts.taken == processed.facts.taken:
            facts = msgspec.structs.replace(facts, exact_time=processed.exact_time)
        more, listed = more_about(self._texts.allowed_facts(facts)), processed.listed
        if has_all_facts:
            more = msgspec.structs.replace(more, raw_preview=processed.raw_preview)
        if self._engine.level >= Level.STRICT:
            description = None if processed.description == PhotoDescription() else processed.description
            more = msgspec.structs.replace(
                more, description=description, edit=edit, animated=processed.animated
            )
            if processed.animated and (loop := await self._make_loop(media, owner, folder, files)):
                video = Video(duration_ms=loop.duration_ms, plain=loop.digest, settings=VIDEO_SETTINGS)
                more, listed = (
                    msgspec.structs.replace(more, video=video),
                    listed if listed.match else loop.listed,
                )
        done = media_jobs.CompleteJob(
            media, job.attempt, processed.width, processed.height, processed.placeholder, variants,
            more,
            self._lists.result(lists, listed),
            processed.raw_type(self._engine.level),
        )  # fmt: skip
        texts = self._allowed_texts(owner, more) if self._engine.level >= Level.VERSION_1_3 else FileTexts()
        return done if texts == FileTexts() else CompleteDescribedJob(done, texts)

    def _allowed_texts(self, owner: int, more: MediaMore) -> FileTexts:
        """Return the texts of a file that a post may publish. A job cannot count a new account's links."""
        caption = self._texts.allowed(media_rows.caption_in_file(more))
        if has_links(caption):
            with self._database.read() as rows:
                account = USERS.get(rows, UserKey(owner))
            if account is None or newcomers.is_new(account, now_ms(), self._new_account_ms):
                caption = ""
        keywords = more.description.keywords if more.description else ()
        return FileTexts(caption, tuple(filter(self._texts.allowed, keywords)))

    async def _make_loop(self, media: int, owner: int, folder: Path, lists: tuple[Path, ...]) -> Loop | None:
        """Store the video of an animation. Returns None if it stays a still photo, which its owner sees."""
        if video_support.missing():
            return None
        try:
            loop = await self._pool_of(media).run(MakeLoop(folder / "original", folder / "loop", lists))
        except (ImageRefused, *FAILED_TRIES) as error:
            log.info("loop_not_made", media=str(media), reason=str(error))
            return None
        await self._intake.place(loop.path, loop.digest, loop.size, MP4.mime, owner, media, JOB_RETRIES)
        return loop

    async def _inspect_video(
        self, media: int, job: Job, claimed: media_jobs.Claimed, folder: Path
    ) -> CompleteVideo:
        """Return the first result for a video, with which its post is published."""
        lists = await self._lists.current()
        inspected = await self._videos.inspect(
            claimed.original, claimed.mime, folder, lists=self._lists.files(lists)
        )
        if inspected.loses_sound and not inspected.listed.match:  # a match must reach the moderators
            raise ImageRefused(
                "This video has sound that cannot be decoded; export it with AAC, or without sound."
            )
        facts, poster = inspected.facts, inspected.poster
        size = facts.width, facts.height
        video = Video(duration_ms=facts.duration_ms, has_sound=facts.has_sound, settings=VIDEO_SETTINGS)
        if self._engine.level >= Level.VERSION_1_2:
            video = msgspec.structs.replace(video, taken=inspected.taken)
        if facts.can_copy:  # players get segments of the original while it is being copied
            self._prepare(Medium(media, claimed.owner, claimed.original, claimed.mime), facts.duration_ms)
            video = msgspec.structs.replace(video, early=size)
        variants = await store_variants(self._intake, media, claimed.owner, poster)
        todo, checks = steps(facts), self._lists.result(lists, inspected.listed)
        return CompleteVideo(media, job.attempt, *size, poster.placeholder, variants, video, todo, checks)

    async def _process(
        self,
        pool: Pool,
        folder: Path,
        lists: tuple[Path, ...],
        focus: Point,
        edit: PhotoEdit | None,
        *,
        alone: bool,
    ) -> Processed:
        original, into = folder / "original", folder / "variants"
        try:
            return await pool.process(original, into, alone=alone, lists=lists, focus=focus, edit=edit)
        except ImageRefused:
            if alone:
                raise
        # A refusal is permanent, so it must come from a worker that no earlier image can have corrupted.
        return await pool.process(original, into, alone=True, lists=lists, focus=focus, edit=edit)

    async def _check_workers(self, pool: Pool, folder: Path, error: Exception) -> None:
        """Test the workers with a valid image. Raises WorkerHindered if it fails too: then this node is at
        fault."""
        control = folder / "control"
        await trio.to_thread.run_sync(control.write_bytes, good_picture())
        try:
            await pool.process(control, folder / "of-control", alone=True)
        except (ImageRefused, WorkerDied) as also:
            raise WorkerHindered(f"{error}; and of a good picture: {also}") from error

    async def _tell(self, media: int, command: msgspec.Struct) -> bool:
        """Report the end of an attempt; return whether the report was accepted."""
        try:
            # Published blobs can be fetched before any client is notified.
            await self._database.do(partition_of(media), command, grows=False, delivered_to=ALL_DESTINATIONS)
            return True
        except Refused as refusal:  # a stale attempt: the job continued elsewhere
            log.info("job_report_refused", media=str(media), code=refusal.code, detail=refusal.detail)
            return False

    def attempt_of(self, media: int) -> int | None:
        """Return the newest attempt at a medium's job, for operators; None without a job."""
        with self._database.read() as rows:
            job = JOBS.get(rows, JobKey(media))
        return job.attempt if job else None


def _node_of(worker: str) -> bytes:
    """Return the node id in a worker's name; empty if no node uses such a name."""
    try:
        return bytes.fromhex(worker.rpartition("/")[0])
    except ValueError:
        return b""


def _nobody_is(_: bytes) -> bool:
    """Return False: a single node has no peers."""
    return False


def _empty(folder: Path) -> None:
    for entry in contents(folder):
        if presence.is_dir(entry):
            shutil.rmtree(entry)
        else:
            entry.unlink()

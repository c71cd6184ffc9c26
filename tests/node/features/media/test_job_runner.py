"""Media jobs in a real node without listeners: with many concurrent writes, and with failures that the image
did not cause."""

import errno
import os
import signal
from contextlib import asynccontextmanager
from functools import partial

import msgspec
import pytest
import trio
import trio.testing

from cluster.clock import now_ms, now_s
from cluster.routing.router import Unavailable
from node.app import open_node
from node.blobs import step_retries
from node.blobs.receiver import UploadReceiver
from node.blobs.services import BlobServices
from node.features.accounts import commands as accounts
from node.features.media import job_runner as module
from node.features.media.job_runner import CLAIM_MS, JOBS_LOOKED_AT_MAX, JobRunner
from node.features.posts import commands as posts
from node.images.variant_specs import ImageRefused
from node.images.worker_pool import Pool, PoolSettings, WorkerDied, WorkerHindered
from node.runtime.settings_sources import load
from node.social import media_jobs as jobs
from node.social.keys import JobKey
from node.social.records import JOBS
from storage.directory import DataDirectory
from storage.part_list import PART_BYTES
from tests.node.node_fixture import SMALL, large_picture, picture, running

# Above `ApplySettings.early_results_from` (`cluster/replication/applier.py`), concurrent commands are
# answered before they are committed.
USERS = 60


async def single_chunk(data):
    yield data


@asynccontextmanager
async def node(path, *flags):
    settings = load(flags=[*SMALL, *flags], environment={})
    with DataDirectory.open(path, now=now_s(), shard_count=1) as directory:
        async with open_node(directory, settings, trio.Event()) as services:
            yield services


async def sign_up(services, home):
    sign_up = accounts.SignUp("ada", "", "no hash", b"", 0)
    return (await services.database.do(home, sign_up, accounts.SignedUp)).result.user


async def create(services, home, author, stored):
    """Post the stored picture, wake the job runner at once, and return the medium."""
    command = posts.CreatePhoto(author, "", "", (), "", stored.hash, "image/jpeg", stored.size, stored.media)
    made = await services.database.do(home, command, posts.Created)
    services.get(JobRunner).wake(made.result.media[0])
    return made.result.media[0]


@pytest.mark.slow
async def test_a_job_that_is_announced_before_its_commit_is_not_missed(tmp_path):
    async with node(tmp_path / "node", "storage.commit_delay_ms=1000") as services:
        # Each user is in another partition, so no other job wakes the runner for it.
        authors = [await sign_up(services, home) for home in range(USERS)]
        received = await services.get(UploadReceiver).receive(single_chunk(picture(size=(8, 8))), 1 << 20)
        stored = await services.get(UploadReceiver).store(received, authors[0])
        async with trio.open_nursery() as nursery:
            for home, author in enumerate(authors):
                nursery.start_soon(create, services, home, author, stored)
        with trio.fail_after(20):
            while services.get(JobRunner).statistics().done < USERS:
                await trio.sleep(0.01)


@pytest.fixture
def short_retry_delays(monkeypatch):
    """Retry jobs after milliseconds."""
    for name in ("RETRY_DELAY_MS", "RETRY_DELAY_MS_MAX", "CLUSTER_RETRY_DELAY_MS_MAX", "POLL_INTERVAL_MS"):
        monkeypatch.setattr(module, name, 5)
    monkeypatch.setattr(step_retries, "RETRY_DELAY_S", 0)


async def post_photo(services, home=1):
    """Create an account and post a photo. Return the medium."""
    ada = await sign_up(services, home)
    received = await services.get(UploadReceiver).receive(single_chunk(picture()), 1 << 20)
    return await create(services, home, ada, await services.get(UploadReceiver).store(received, ada))


async def until(condition):
    with trio.fail_after(20):
        while not condition():
            await trio.sleep(0.01)


def reports_wrong_hashes(process):
    async def lying(source, into, **options):
        processed = await process(source, into, **options)
        wrong = tuple(msgspec.structs.replace(file, digest=bytes(32)) for file in processed.variants)
        return msgspec.structs.replace(processed, variants=wrong)

    return lying


def crashes_on_this_image(process):
    async def dying(source, into, **options):
        if source.name == "original":
            raise WorkerDied("killed by signal 11 (Segmentation fault)")
        return await process(source, into, **options)

    return dying


@pytest.mark.parametrize(
    "make_faulty, words",
    [
        pytest.param(reports_wrong_hashes, "hash", marks=pytest.mark.slow),
        (crashes_on_this_image, "signal 11"),
    ],
)
async def test_failures_that_only_this_image_causes_count_as_attempts(
    tmp_path, monkeypatch, make_faulty, words
):
    async with node(tmp_path / "node", "media.job_backoff_s=0.01") as services:
        monkeypatch.setattr(services.get(Pool), "process", make_faulty(services.get(Pool).process))
        medium = await post_photo(services)
        await until(lambda: failed(services, medium))
        letter = failed(services, medium)
        assert letter.attempts == jobs.TRIES_MAX and words in letter.reason


def cannot_start_workers(process, is_over):
    async def failing(source, into, **options):
        if is_over():
            return await process(source, into, **options)
        raise OSError(errno.EMFILE, "too many open files")

    return failing


def crashes_on_every_image(process, is_over):
    async def dying(source, into, **options):
        if is_over():
            return await process(source, into, **options)
        raise WorkerDied("killed by signal 11 (Segmentation fault)")

    return dying


def kills_workers(process, is_over):
    async def shot(source, into, **options):
        async with trio.open_nursery() as nursery:
            if not is_over():
                nursery.start_soon(kill_next)
            try:
                return await process(source, into, **options)
            except WorkerHindered as error:
                return error  # returned, because the nursery would wrap it in an exception group
            finally:
                nursery.cancel_scope.cancel()

    async def raising(*words, **names):
        found = await shot(*words, **names)
        if isinstance(found, Exception):
            raise found
        return found

    async def kill_next():
        pool = process.__self__
        await until(lambda: pool.statistics().busy)
        os.kill(pool.statistics().worker_pids[0], signal.SIGKILL)

    return raising


@pytest.mark.parametrize(
    "make_faulty",
    [cannot_start_workers, crashes_on_every_image, pytest.param(kills_workers, marks=pytest.mark.slow)],
)
async def test_failures_of_the_node_do_not_count_as_attempts(
    tmp_path, monkeypatch, short_retry_delays, make_faulty
):
    async with node(tmp_path / "node", "media.job_backoff_s=0.01") as services:
        seen = []

        def is_over():
            (medium,) = services.get(JobRunner)._running
            seen.append(job_of(services, medium))
            return seen[-1].free >= 2 * jobs.TRIES_MAX

        monkeypatch.setattr(services.get(Pool), "process", make_faulty(services.get(Pool).process, is_over))
        medium = await post_photo(services)
        await until(lambda: services.get(JobRunner).statistics().done)
        assert all(job.attempt - job.free == 1 for job in seen)
        assert services.get(JobRunner).statistics().failed == 0 and not failed(services, medium)
        await until(lambda: not services.get(JobRunner).statistics().hindered)


@pytest.mark.slow
@pytest.mark.parametrize("photo", [picture(), large_picture(PART_BYTES + 1000)], ids=["file", "parts"])
async def test_a_job_waits_for_a_missing_original(tmp_path, short_retry_delays, photo):
    async with node(tmp_path / "node") as services:
        ada = await sign_up(services, 1)
        received = await services.get(UploadReceiver).receive(single_chunk(photo), len(photo))
        stored = await services.get(UploadReceiver).store(received, ada)
        file = next((tmp_path / "node" / "blobs").glob("*/*/*"))
        file.rename(tmp_path / "away")
        medium = await create(services, 1, ada, stored)

        def times():
            wait = services.get(JobRunner)._waits.get(1, {}).get(medium)
            return wait.times if wait else 0

        await until(lambda: times() > 2 * jobs.TRIES_MAX)
        assert services.get(JobRunner).statistics().hindered == 1
        assert job_of(services, medium).attempt == 0, "the job was claimed without its original"
        (tmp_path / "away").rename(file)
        await until(lambda: services.get(JobRunner).statistics().done)


async def lost_photos(services, tmp_path, count, author, home=1):
    """Create media whose originals no node has. Each needs its own request for the original."""
    media = []
    for number in range(count):
        received = await services.get(UploadReceiver).receive(
            single_chunk(picture(size=(8 + number, 8 + home))), 1 << 20
        )
        stored = await services.get(UploadReceiver).store(received, author)
        (file,) = (tmp_path / "node" / "blobs").glob(f"*/*/{stored.hash.hex()}.*")
        file.unlink()
        media.append(await create(services, home, author, stored))
    return media


@pytest.mark.slow
async def test_delayed_jobs_do_not_block_others_of_their_partition(tmp_path, monkeypatch):
    batches = []

    def looked(*words, **names):
        batches.append(jobs_due(*words, **names))
        return batches[-1]

    jobs_due = jobs.jobs_due
    async with node(tmp_path / "node") as services:
        monkeypatch.setattr(jobs, "jobs_due", looked)
        ada = await sign_up(services, 1)
        lost = await lost_photos(services, tmp_path, JOBS_LOOKED_AT_MAX + 2, ada)
        await until(lambda: services.get(JobRunner).statistics().hindered == len(lost))
        for _ in range(3):  # repeated, because later jobs are found in another way than the first one
            received = await services.get(UploadReceiver).receive(single_chunk(picture()), 1 << 20)
            await create(services, 1, ada, await services.get(UploadReceiver).store(received, ada))
        await until(lambda: services.get(JobRunner).statistics().done == 3)
        assert all(job_of(services, medium) for medium in lost)
        # Delayed jobs are skipped, not read again each time, which would block the event loop if there are
        # many.
        assert max(map(len, batches)) <= JOBS_LOOKED_AT_MAX


@pytest.mark.proof
async def test_more_delayed_jobs_than_can_be_remembered_block_no_others(
    tmp_path, monkeypatch, short_retry_delays
):
    for name, most in (("WAITING_MAX", 5), ("JOBS_LOOKED_AT_MAX", 2)):
        monkeypatch.setattr(module, name, most)
    async with node(tmp_path / "node") as services:
        people = [await sign_up(services, home) for home in (1, 2)]
        for home, author in zip((1, 2), people, strict=True):
            await lost_photos(services, tmp_path, 9, author, home)
        for home, author in zip((1, 2), people, strict=True):
            received = await services.get(UploadReceiver).receive(single_chunk(picture()), 1 << 20)
            await create(services, home, author, await services.get(UploadReceiver).store(received, author))
        await until(lambda: services.get(JobRunner).statistics().done == 2)
        await until(lambda: services.get(JobRunner).statistics().hindered == 5)
        most = 0
        for _ in range(50):
            await trio.sleep(0.005)
            most = max(most, services.get(JobRunner).statistics().hindered)
        assert most == 5, "the limit applies to the node, not to each partition"


@pytest.mark.slow
async def test_only_a_few_delayed_jobs_are_retried_at_once(tmp_path, monkeypatch, short_retry_delays):
    """Nodes with the originals do not respond. Workers and fetches must remain available for other jobs."""
    monkeypatch.setattr(module, "RETRIES_PARALLEL_MAX", 2)
    async with node(tmp_path / "node", "media.workers=1") as services:
        job_runner, fetching = services.get(JobRunner), 0

        async def silent(digest):
            nonlocal fetching
            fetching += 1
            try:
                await trio.sleep_forever()
            finally:
                fetching -= 1

        ada = await sign_up(services, 1)
        lost = await lost_photos(services, tmp_path, 8, ada)
        await until(lambda: job_runner.statistics().hindered == len(lost))
        monkeypatch.setattr(services.get(BlobServices).fetching, "fetch", silent)
        await until(lambda: fetching == 2)
        await post_photo(services, 2)
        await until(lambda: job_runner.statistics().done == 1)
        await until(lambda: job_runner.statistics().running == 2)  # the finished job is not counted any more
        assert fetching == 2


@pytest.mark.slow
async def test_unresponsive_nodes_block_no_worker_and_not_all_fetches(tmp_path, monkeypatch):
    monkeypatch.setattr(module, "FETCHES_MAX", 3)
    async with node(tmp_path / "node", "media.workers=1") as services:
        fetching = 0

        async def silent(digest):
            nonlocal fetching
            fetching += 1
            await trio.sleep_forever()

        monkeypatch.setattr(services.get(BlobServices).fetching, "fetch", silent)
        ada = await sign_up(services, 1)
        await lost_photos(services, tmp_path, 5, ada)
        await until(lambda: fetching == 3)
        await post_photo(services, 2)
        await until(lambda: services.get(JobRunner).statistics().done == 1)
        await until(lambda: services.get(JobRunner).statistics().running == 5)
        assert fetching == 3


@pytest.mark.slow
async def test_the_number_of_running_jobs_is_limited(tmp_path, monkeypatch, short_retry_delays):
    monkeypatch.setattr(module, "JOBS_RUNNING_MAX", 3)
    async with node(tmp_path / "node") as services:
        go, most, process = trio.Event(), 0, services.get(Pool).process

        async def held(source, into, **names):
            nonlocal most
            await go.wait()
            most = max(most, services.get(JobRunner).statistics().running)
            return await process(source, into, **names)

        monkeypatch.setattr(services.get(Pool), "process", held)
        for home in range(5):
            await post_photo(services, home)
        await until(lambda: services.get(JobRunner).statistics().running == 3)
        go.set()
        await until(lambda: services.get(JobRunner).statistics().done == 5)
        assert most == 3


@pytest.mark.slow
async def test_a_refused_report_is_not_counted_as_done(tmp_path, monkeypatch):
    async with node(tmp_path / "node") as services:
        process, taken_away = services.get(Pool).process, 0

        async def overtaken(source, into, **names):
            nonlocal taken_away
            processed = await process(source, into, **names)
            if not taken_away:
                taken_away = 1
                (medium,) = services.get(JobRunner)._running
                attempt = job_of(services, medium).attempt
                await services.database.do(1, jobs.ReleaseClaim(medium, attempt), grows=False)
            return processed

        monkeypatch.setattr(services.get(Pool), "process", overtaken)
        medium = await post_photo(services)
        await until(lambda: not job_of(services, medium) and not services.get(JobRunner).statistics().running)
        assert services.get(JobRunner).statistics().done == 1


async def test_the_retry_delay_of_delayed_jobs_grows_up_to_a_limit(tmp_path, monkeypatch):
    async with node(tmp_path / "node") as services:
        job_runner, waits = services.get(JobRunner), []
        monkeypatch.setattr(module, "now_ms", lambda: 0)
        for error in (OSError(), Unavailable(1, 0, settled=True)):
            for _ in range(9):
                wait = job_runner._next_wait(1, error)
                waits.append(wait.until_ms)
                job_runner._led.add(0)
                job_runner._remember(1, wait)
            job_runner._remember(1, None)
            assert not job_runner.statistics().hindered
    seconds = [wait / 1000 for wait in waits]
    assert seconds == [1, 2, 4, 8, 16, 32, 64, 64, 64, 1, 2, 4, 4, 4, 4, 4, 4, 4]


@pytest.mark.slow
async def test_a_refusal_is_confirmed_by_a_new_worker(tmp_path, monkeypatch):
    async with node(tmp_path / "node") as services:
        process = services.get(Pool).process

        async def make_faulty(source, into, **options):
            if not options.get("alone"):
                raise ImageRefused("This JPEG image is damaged")
            return await process(source, into, **options)

        monkeypatch.setattr(services.get(Pool), "process", make_faulty)
        await post_photo(services)
        await until(lambda: services.get(JobRunner).statistics().done)
        assert not services.get(JobRunner).statistics().refused


@pytest.mark.slow
async def test_expired_claims_do_not_count_as_attempts(tmp_path, monkeypatch):
    """As many claims as there are attempts expire, all by this start of the node, as if its commands were
    lost."""
    async with node(tmp_path / "node") as services:
        monkeypatch.setattr(services.get(JobRunner), "_take_due", lambda partitions: [])
        medium = await post_photo(services)
        for attempt in range(1, jobs.TRIES_MAX + 1):
            claim = jobs.ClaimJob(medium, attempt, services.get(JobRunner)._worker, now_ms())
            await services.database.do(1, claim, jobs.Claimed)
            await trio.sleep(0.002)  # until the claim has expired
        monkeypatch.undo()
        services.get(JobRunner).wake(medium)
        await until(lambda: services.get(JobRunner).statistics().done)


@pytest.mark.slow
async def test_a_claim_that_cannot_be_released_now_is_released_later(
    tmp_path, monkeypatch, short_retry_delays
):
    """The connection is lost during a job, so neither its result nor the release of the claim can be sent."""
    async with node(tmp_path / "node") as services:
        do, cut = services.database.do, 0

        async def broken(partition, command, *words, **names):
            nonlocal cut
            if isinstance(command, jobs.CompleteJob | jobs.ReleaseClaim) and cut < 8:
                cut += 1
                raise Unavailable(partition, 0, settled=True)
            return await do(partition, command, *words, **names)

        monkeypatch.setattr(services.database, "do", broken)
        medium = await post_photo(services)
        await until(lambda: services.get(JobRunner).statistics().done)
        assert cut == 8 and not job_of(services, medium)


def failed(services, medium):
    with services.database.read() as rows:
        return jobs.failed_job(rows, 1, medium)


def job_of(services, medium):
    with services.database.read() as rows:
        return JOBS.get(rows, JobKey(medium))


@pytest.mark.slow
async def test_the_claim_of_an_unreachable_node_is_released_and_does_not_count_as_an_attempt(
    tmp_path, monkeypatch
):
    with monkeypatch.context() as asleep:
        asleep.setattr(JobRunner, "run", lambda self, partitions: trio.sleep_forever())
        async with node(tmp_path / "node") as services:
            home = services.partition_of_name("ada")  # the partition in which sign-up stores the name
            ada = await sign_up(services, home)
            received = await services.get(UploadReceiver).receive(single_chunk(picture()), 1 << 20)
            medium = await create(
                services, home, ada, await services.get(UploadReceiver).store(received, ada)
            )
            claim = jobs.ClaimJob(medium, 1, "ab" * 16 + "/7", now_ms() + CLAIM_MS)
            await services.database.do(home, claim, jobs.Claimed)
    seen = []
    async with node(tmp_path / "node") as services:
        process = services.get(Pool).process

        async def looked_at(source, into, **names):
            seen.append(job_of(services, medium))
            return await process(source, into, **names)

        monkeypatch.setattr(services.get(Pool), "process", looked_at)
        with trio.fail_after(20):
            while not services.get(JobRunner).statistics().done:
                await trio.sleep(0.01)
    assert [(job.attempt, job.free) for job in seen] == [(2, 1)]


@pytest.mark.slow
async def test_a_job_is_released_when_another_node_leads_and_resumed_later(tmp_path, monkeypatch):
    async with node(tmp_path / "node") as services:
        ada = await sign_up(services, 1)
        received = await services.get(UploadReceiver).receive(single_chunk(picture()), 1 << 20)
        stored = await services.get(UploadReceiver).store(received, ada)
        began = trio.Event()

        async def never(source, into, **names):
            began.set()
            await trio.sleep_forever()

        with monkeypatch.context() as stuck:
            stuck.setattr(services.get(Pool), "process", never)
            medium = await create(services, 1, ada, stored)
            with trio.fail_after(10):
                await began.wait()
            stuck.setattr(services.get(JobRunner), "_leads", lambda partition: False)
            services.get(JobRunner).leader_changed(1, services.engine.leader_status(1))
            with trio.fail_after(10):
                while services.get(JobRunner).statistics().running:
                    await trio.sleep(0.01)
            job = job_of(services, medium)
            # released, and not counted as an attempt
            assert (job.worker, job.attempt, job.free) == ("", 1, 1)
            services.get(JobRunner).wake(medium)
            await trio.testing.wait_all_tasks_blocked(0.05)
            assert not services.get(JobRunner).statistics().running
        services.get(JobRunner).leader_changed(1, services.engine.leader_status(1))
        with trio.fail_after(20):
            while not services.get(JobRunner).statistics().done:
                await trio.sleep(0.01)


@pytest.mark.slow
@pytest.mark.parametrize("takes_effect", [False, True])
async def test_commands_that_time_out_repeat_no_job(tmp_path, monkeypatch, short_retry_delays, takes_effect):
    async with node(tmp_path / "node") as services:
        ada, receiver = await sign_up(services, 1), services.get(UploadReceiver)
        stored = await receiver.store(await receiver.receive(single_chunk(picture()), 1 << 20), ada)
        do, untried = services.database.do, {"Reserve", "Reference", "CompleteJob"}

        async def times_out_once(partition, command, *arguments, **options):
            if (name := type(command).__name__) not in untried:
                return await do(partition, command, *arguments, **options)
            untried.remove(name)
            if takes_effect:
                await do(partition, command, *arguments, **options)
            raise Unavailable(partition, 10_000, settled=False)

        monkeypatch.setattr(services.database, "do", times_out_once)
        media, runner = await create(services, 1, ada, stored), services.get(JobRunner)
        await until(lambda: not untried and runner.attempt_of(media) is None)
        assert runner.statistics().repeated == 0


@pytest.mark.slow
async def test_a_larger_machine_uses_all_its_workers_by_default(tmp_path, monkeypatch):
    begun = trio.Semaphore(0)

    async def held(*_arguments, **_options):
        begun.release()
        await trio.sleep_forever()

    monkeypatch.setattr("node.app.PoolSettings", partial(PoolSettings, workers=4))
    monkeypatch.setattr(JobRunner, "_process", held)
    async with running(tmp_path / "node", "media.workers=0") as site:
        ada = await site.sign_up("ada")
        for width in range(20, 24):
            answer = await ada.ask("POST", "/v1/photos", files={"photo": picture(size=(width, 20))})
            assert answer.status_code == 201
            with trio.fail_after(30):
                await begun.acquire()

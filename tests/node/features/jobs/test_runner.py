"""The runner with jobs of the tests' own, on real nodes. These have no mail server, so mails stay queued."""

from collections import Counter
from contextlib import asynccontextmanager

import pytest
import trio
import trio.testing

from cluster.clock import now_ms
from cluster.replication.holdings import NotHeld
from node.features.copies.state import Copies
from node.features.jobs import feature, runner
from node.features.jobs.runner import Jobs
from node.features.mail.queue_commands import MAILS_DUE, Letter, MailDueKey, QueueMail, ReportMail
from node.runtime import supervision
from node.runtime.backoff import Backoff
from storage.ids import partition_of
from storage.records import RecordDamaged
from tests.node.cluster_fixture import (
    apply_layout,
    distributed_cluster,
    invited,
    ready,
    rows_moved,
    running_cluster,
)
from tests.node.node_fixture import running

HOUR_MS = 3_600_000


@pytest.fixture
def nodes(monkeypatch):
    """The `Node` objects of all nodes that the test starts."""
    started, install = [], feature.install
    monkeypatch.setattr(feature, "install", lambda app: (started.append(app.node), install(app)))
    monkeypatch.setattr(runner, "RETRY", Backoff(5, 60_000))
    monkeypatch.setattr(runner, "CATCH_UP_S", 0.02)
    return started


@pytest.fixture
async def node(tmp_path, nodes):
    async with running(tmp_path / "node"):
        yield nodes[0]


@asynccontextmanager
async def started(node, **options):
    jobs = Jobs(node, "test", **options)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(supervision.supervised, jobs.run)
        yield jobs
        nursery.cancel_scope.cancel()


async def until(condition):
    with trio.fail_after(30):
        while not condition():
            await trio.sleep(0.005)


def each_partition(_rows, partition):
    return {partition: 0}


def led_by(node):
    return set(filter(node.engine.leads, range(node.partitions)))


def metric(node, name, **labels):
    return node.metrics.registry.get_sample_value(f"heliograph_{name}", {"kind": "test", **labels})


class Work:
    """Notes its jobs, and keeps them running until `may_end` is set."""

    def __init__(self, *, ends):
        self.begun, self.running, self.may_end = [], set(), trio.Event()
        if ends:
            self.may_end.set()

    async def __call__(self, job):
        assert job not in self.running
        self.begun.append(job)
        self.running.add(job)
        try:
            await self.may_end.wait()
        finally:
            self.running.remove(job)


def test_a_delay_grows_up_to_its_maximum():
    backoff = Backoff(first_ms=10, max_ms=100, factor=3)
    assert [backoff.delay_ms(failures) for failures in (1, 2, 3, 4, 10**9)] == [10, 30, 90, 100, 100]
    assert [backoff.delay_ms(2, requested) for requested in (5, 50, 500)] == [30, 50, 100]


async def test_a_job_starts_at_the_earliest_of_its_times(node):
    work = Work(ends=True)
    async with started(node, work=work) as jobs:
        jobs.add(0, "later", now_ms() + HOUR_MS)
        for delay_ms in (HOUR_MS, 30, HOUR_MS):
            jobs.add(0, "soon", now_ms() + delay_ms)
        await until(lambda: metric(node, "job_runs_total", outcome="done"))
        assert work.begun == ["soon"] and metric(node, "jobs", state="waiting") == 1


async def test_jobs_wait_for_room_and_for_their_own_end(node):
    work = Work(ends=False)
    async with started(node, work=work, parallel=2) as jobs:
        jobs.add(0, "a")
        await until(lambda: work.running)
        for job in "aabc":
            jobs.add(0, job)
        await until(lambda: len(work.running) > 1)
        assert work.running == {"a", "b"} and metric(node, "jobs", state="running") == 2
        work.may_end.set()
        await until(lambda: not jobs.running and not metric(node, "jobs", state="waiting"))
        assert Counter(work.begun) == {"a": 2, "b": 1, "c": 1}


async def test_a_job_that_raises_is_repeated_and_lets_others_pass(node):
    errors, done = [KeyError("a row"), ExceptionGroup("", [NotHeld(1)]), RecordDamaged("a page")], []

    async def work(job):
        if job == "unlucky" and errors:
            raise errors.pop()
        done.append(job)

    async with started(node, work=work, parallel=1) as jobs:
        jobs.add(0, "unlucky")
        jobs.add(0, "other")
        await until(lambda: len(done) == 2)
    assert done == ["other", "unlucky"] and supervision.failures.pop("test") == 1
    assert [metric(node, "job_runs_total", outcome=outcome) for outcome in ("postponed", "failed")] == [2, 1]


@pytest.mark.slow
async def test_damaged_rows_delay_only_their_partition(node):
    work, damaged = Work(ends=True), {0}

    def due(_rows, partition):
        if partition in damaged:
            raise RecordDamaged("a page")
        return {partition: 0}

    async with started(node, work=work, due=due):
        await until(lambda: set(work.begun) == led_by(node) - damaged)
        damaged.clear()
        await until(lambda: 0 in work.begun)


async def test_jobs_beyond_the_limit_are_left_to_the_rows(node, monkeypatch):
    monkeypatch.setattr(runner, "JOBS_MAX", 1)
    work, stored = Work(ends=False), ["a"]
    async with started(
        node, work=work, due=lambda _, number: {} if number else dict.fromkeys(stored, 0)
    ) as jobs:
        await until(lambda: work.running)
        stored.append("b")
        jobs.add(0, "b")
        assert metric(node, "jobs", state="waiting") == 0
        await until(lambda: work.running == {"a", "b"})


async def test_a_site_that_becomes_a_copy_cancels_its_jobs_until_it_is_adopted(node):
    work = Work(ends=False)
    async with started(node, work=work, due=each_partition):
        await until(lambda: work.running == led_by(node))
        await node.get(Copies).become_copy("a test")
        await until(lambda: not work.running)
        await node.get(Copies).adopt()
        await until(lambda: work.running == led_by(node))


async def test_a_lasting_job_starts_again_until_its_row_is_deleted(node):
    work, stored = Work(ends=False), ["a", "b"]
    options = {"due": lambda _, number: {} if number else dict.fromkeys(stored, 0), "queue": MailDueKey}
    async with started(node, work=work, lasting=True, parallel=1, **options) as jobs:
        await until(lambda: work.running)
        stored.remove("a")
        jobs.read_again(0)
        await until(lambda: work.running == {"b"})
        work.may_end.set()
        await until(lambda: len(work.begun) > 2)
    assert work.begun[:3] == ["a", "b", "b"]


@pytest.mark.slow
async def test_lasting_jobs_move_with_the_leaders_and_others_wait_for_a_majority(tmp_path, nodes):
    here, there, single = Work(ends=False), Work(ends=False), Work(ends=True)
    async with (
        running_cluster(tmp_path, "a") as (a,),
        started(nodes[0], work=here, due=each_partition, lasting=True),
        started(nodes[0], work=single, take_over_ms=0) as jobs,
    ):
        await until(lambda: len(here.running) == nodes[0].partitions)
        async with (
            running(tmp_path / "b", token=await invited(a)) as b,
            running(tmp_path / "c", token=await invited(a)) as c,
            started(nodes[1], work=there, due=each_partition, lasting=True),
        ):
            await ready(b)
            await ready(c)
            await apply_layout(a)
            await rows_moved([a])
            await until(lambda: there.running and [here.running, there.running] == [*map(led_by, nodes[:2])])
        await until(lambda: not nodes[0].database.is_reachable(0))
        jobs.add(0, "waits")
        await trio.testing.wait_all_tasks_blocked()
        assert not single.begun and metric(nodes[0], "jobs_overdue") == 1
        async with running(tmp_path / "b"):
            await until(lambda: single.begun)


@pytest.mark.slow
async def test_another_node_takes_over_a_queue_also_without_its_rows(tmp_path, nodes):
    done = []

    def due(rows, partition):
        return {(row.user, key.mail): key.due_ms for key, row in MAILS_DUE.scan(rows, partition)}

    async with distributed_cluster(tmp_path, "abc", replication_factor=1) as (a, *_):
        user = int((await a.node.sign_up("ada")).id)
        home = partition_of(user)
        await until(lambda: any(home in node.database.holdings.absent for node in nodes))
        node = next(node for node in nodes if home in node.database.holdings.absent)

        async def work(job):
            await node.database.do(home, ReportMail(*job, 0, "sent"))
            done.append(job)

        async with started(node, queue=MailDueKey, due=due, work=work, take_over_ms=50) as jobs:
            for count in (1, 2):
                await nodes[0].database.do(home, QueueMail(user, "ada@example.org", Letter("", ""), HOUR_MS))
                await until(lambda count=count: len(set(done)) == count and not jobs.running)

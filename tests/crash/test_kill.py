"""A node that is killed (signal 9) under load repeatedly loses no acknowledged write.

The clients use HTTP. A killed process loses nothing from the page cache; `test_cuts.py` tests the loss of
data on disks.
"""

import statistics
import time

import pytest
import trio

from tests.crash.load_clients import LoadClients, photograph
from tests.crash.node_process import NodeProcess
from tests.proof_scale import share

pytestmark = pytest.mark.proof

KILLS = share(50)
PEOPLE = 6
# number of kills between two checks of all posts; otherwise, only new posts are checked completely
EVERY_POST_EVERY = 10
LOAD_S = (0.1, 1.5)  # how long the clients send requests before the kill
JOB_TIMEOUT_S = 60


async def test_no_acknowledged_write_is_lost_in_fifty_kills_under_load(tmp_path, tell):
    data = tmp_path / "node"
    clients = LoadClients(PEOPLE, seed=20)
    starts = []
    under_way = jobs = 0
    node = NodeProcess(data)
    try:
        await clients.connected(node.url, clients.sign_up)
        for turn in range(KILLS):
            seconds = clients.rng.uniform(*LOAD_S)
            victim = node

            async def act(seconds=seconds, victim=victim, jobs=jobs):
                await clients.live(seconds, victim.kill if jobs else lambda: kill_during_job(victim))

            await clients.connected(node.url, act)
            under_way += sum(person.pending is not None for person in clients.people)
            jobs += any((data / "work").iterdir())
            node = await trio.to_thread.run_sync(NodeProcess, data)
            starts.append(node.started_s)
            await clients.connected(node.url, clients.check_at_once)
            await clients.connected(node.url, clients.carry_on)
            settled = await trio.to_thread.run_sync(node.settle)
            every = turn % EVERY_POST_EVERY == EVERY_POST_EVERY - 1

            async def look(every=every):
                await clients.check(every)

            await clients.connected(node.url, look)
            assert settled["dead_letters"] == 0
            assert settled["boots"] == turn + 2
            assert node.metric('heliograph_media_jobs_total{result="failed"}') == 0
            assert not list((data / "staging").iterdir()) and not list((data / "work").iterdir())
            assert not list((data / "quarantine").iterdir())
        assert await trio.to_thread.run_sync(node.stop) == 0
    finally:
        node.kill()
    assert under_way > KILLS and jobs > 0, "no request or job was pending during the kills"
    tell(
        f"{KILLS} kills, {clients.facts.acknowledged} deeds acknowledged, {under_way} asked again, "
        f"media jobs under way at {jobs}; start-up: median {statistics.median(starts):.2f} s, "
        f"longest {max(starts):.2f} s"
    )


def has_job(data):
    """Whether a media job has its original in the working directory."""
    return any((folder / "original").exists() for folder in (data / "work").iterdir())


def kill_during_job(node):
    deadline = time.monotonic() + JOB_TIMEOUT_S
    while not has_job(node.data):
        assert time.monotonic() < deadline, "no job began"
        time.sleep(0.005)
    node.kill()


async def test_a_media_job_survives_more_kills_than_it_has_attempts(tmp_path):
    """A kill of the whole node does not count as one of the three attempts."""
    data = tmp_path / "node"
    clients = LoadClients(1, seed=5)
    (author,) = clients.people
    picture = photograph(clients.rng, 6000, 5000)
    node = NodeProcess(data)
    try:
        made = []

        async def begin():
            await clients.sign_up()
            form = {"content_type": "image/jpeg", "size": len(picture)}
            promise = (await author.ask("POST", "/v1/posts", json=form)).json()
            url = promise["upload_url"].removeprefix(node.url)
            assert (await author.client.put(url, content=picture)).status_code == 200
            made.append(promise["post_id"])

        await clients.connected(node.url, begin)
        for _ in range(5):
            await trio.to_thread.run_sync(kill_during_job, node)
            assert has_job(data), "the job finished before the kill"
            node = await trio.to_thread.run_sync(NodeProcess, data)
        await trio.to_thread.run_sync(node.settle)

        async def look():
            post = await author.get(f"/v1/posts/{made[0]}")
            assert post["upload_status"] == "complete", post

        await clients.connected(node.url, look)
        assert node.metric('heliograph_media_jobs_total{result="failed"}') == 0
    finally:
        node.kill()
